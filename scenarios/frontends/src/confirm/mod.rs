//! `stormglass confirm`: runs a finding on the real kernel, and counts how often it fails there.
//!
//! The story, its faults and its checks still run in a simulated world, but at the pace of the real
//! clock. The [`linux`] module runs the world's executables as real processes in namespaces.

#[cfg_attr(
    not(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64"))),
    path = "unsupported.rs"
)]
mod linux;
mod report;

use std::path::Path;

use clap::Args;
use serde::{Deserialize, Serialize};
use stormglass_harness::Verdict;
use stormglass_harness::internal::confirm::{Confirmation, RealRun};
use stormglass_harness::internal::{
    Catalog, CommandError, CommandResult, InputArgs, Limits, RunArgs, StoryKind, failure_details, is_bundle,
    print_json, print_line, print_note, printable,
};

pub(crate) use self::linux::serve;
use self::report::Report;
use crate::story_file;

#[derive(Args)]
#[command(
    after_help = "Exit codes: 1 or 2 reproduced (safety or liveness), 3 not reproduced, 64 invalid input, \
                  or this host cannot confine the programs.",
    mut_arg("what", |it| it.help("A finding of a story file, preferably from `shrink`, or STORY:SEED")),
    mut_arg("bug", |it| it.hide(true)),
    mut_arg("inputs", |it| it.hide(true))
)]
pub(crate) struct Confirm {
    #[command(flatten)]
    finding: RunArgs,
    /// Number of runs. Each lasts as long as the story does in virtual time
    #[arg(long, value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..))]
    runs: u32,
    /// Run only the clients and operations that `shrink` has left [default: the whole workload]
    #[arg(long)]
    reduced_workload: bool,
    /// Show on stderr what the programs print
    #[arg(long)]
    logs: bool,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    limits: Limits,
}

/// The description of one run, which `confirm` sends to the supervisor process that performs it.
#[derive(Serialize, Deserialize)]
struct Request {
    run: RealRun,
    /// The disk size in bytes for nodes that do not set `memory` in the story file. A node's disk
    /// is a tmpfs, so it is sized by the memory limit.
    memory: u64,
}

fn refusal(text: &str) -> CommandError {
    CommandError::usage(printable(text))
}

impl Confirm {
    pub(crate) fn execute(mut self, stories: &Catalog) -> CommandResult {
        let name = self.finding.name.what.clone();
        if is_bundle(Path::new(&name)) || self.finding.inputs == Some(InputArgs::Recorded) {
            return Err(refusal(
                "`confirm` runs the story and the programs of this host;\n    it cannot use a bundle or recorded inputs",
            ));
        }
        self.finding.inputs = Some(InputArgs::Current);
        let subject = self.finding.subject(stories)?;
        let folder = tempfile::tempdir()?;
        let (path, finding) = match &subject.file {
            Some(file) => file.clone(),
            None => {
                let path = folder.path().join("finding.json");
                let finding = subject.confirmed(self.limits)?;
                stormglass_harness::internal::recording::keep_quiet();
                std::fs::write(&path, finding.text_with_inputs(stories, &path)?)?;
                (path, finding)
            }
        };
        let Some(expected) =
            finding.expected.filter(|it| matches!(it.verdict, Verdict::Safety | Verdict::Liveness))
        else {
            return Err(refusal(&format!("{name} does not fail, so there is nothing to confirm")));
        };
        if subject.profile(stories) != StoryKind::StoryFile {
            return Err(refusal(&format!("{name}: `confirm` needs the finding of a story file")));
        }
        if let Some(node) = story_file::first_with_image(&subject.recipe.story) {
            return Err(refusal(&format!(
                "{node} runs in a container image, which `confirm` does not support"
            )));
        }
        if story_file::has_failover(&subject.recipe.story) {
            return Err(refusal("the story has a `failover`, which `confirm` does not support"));
        }
        let mut confirmation = Confirmation::prepare(&path, subject.recipe, self.limits)?;
        if !confirmation.has_replayed {
            print_note("the finding does not replay in the simulator, so these runs may have other faults");
        }
        if !self.reduced_workload {
            confirmation.restore_workload();
        }
        let mut request = Request { run: confirmation.run.clone(), memory: self.limits.memory };
        request.run.request.outputs.shows_logs = self.logs;

        let mut report = Report::new(&expected, &confirmation);
        self.show(&report.heading())?;
        for _ in 0..self.runs {
            let outcome = linux::run(&request)?;
            if outcome.verdict == Verdict::Broken {
                return Err(CommandError::Internal(format!(
                    "the run broke down{}",
                    failure_details(&outcome)
                )));
            }
            self.show(&report.add(&outcome))?;
        }
        self.show(&report.conclusion())?;
        if self.json {
            print_json(&report)?;
        }
        Ok(if report.is_reproduced() { expected.verdict } else { Verdict::Undecided }.exit_code())
    }

    fn show(&self, text: &str) -> std::io::Result<()> {
        if self.json { Ok(()) } else { print_line(&printable(text)) }
    }
}
