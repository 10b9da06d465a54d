//! `stormglass demo`: tests the main systems, then finds, shrinks and replays a planted bug, and checks its history.

use std::process::{Command, Stdio};

use clap::Args;
use owo_colors::OwoColorize;
use stormglass_harness::internal::{
    CommandError, CommandResult, command_line, has_shard_variable, os, print_line, search, shell_word,
};
use stormglass_harness::{Story, Verdict};

/// The stories that the demo runs before it plants a bug. Those not in this build are skipped.
const STORIES: [&str; 3] = ["mapreduce/swarm", "raft/swarm", "shardkv/swarm"];

/// The folder that commands use by default.
const FINDINGS: &str = "findings";

struct PlantedBug {
    story: &'static str,
    name: &'static str,
    description: &'static str,
    /// The first seed that the demo tries. It is chosen so that the first failure shrinks to a short run, which for Raft
    /// is the one in the README.
    from: u64,
}

/// The demo plants the first of these bugs whose story is in the build.
const BUGS: [PlantedBug; 2] = [
    PlantedBug {
        story: "raft/generic",
        name: "reads-without-quorum",
        description: "a Raft leader answers reads without confirming that it is still the leader",
        from: 20,
    },
    PlantedBug {
        story: "kv/full_queue",
        name: "refuses-when-full",
        description: "a server gives a wrong answer when its queue is full",
        from: 0,
    },
];

/// The number of seeds after which the search for the planted bug gives up.
const SEARCH_SEEDS: u64 = 2000;

#[derive(Args)]
pub(crate) struct Demo {
    /// Number of seeds to run for each system before the bug is planted
    #[arg(long, value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..))]
    seeds: u64,
    /// Folder for the finding, its history and the HTML report
    #[arg(long, value_name = "DIR", default_value = FINDINGS)]
    findings: String,
}

impl Demo {
    pub(crate) fn execute(self, stories: &[Story]) -> CommandResult {
        let named = |name: &str| stories.iter().find(|story| story.name() == name);
        let bug = BUGS.iter().find_map(|bug| Some((bug, named(bug.story)?)));
        let (bug, story) =
            bug.ok_or_else(|| CommandError::usage("the demo needs the built-in system `raft` or `kv`"))?;
        let mut correct = Vec::from_iter(STORIES.into_iter().filter(|name| named(name).is_some()));
        if correct.is_empty() {
            correct.push("kv/swarm_durable");
        }
        std::fs::create_dir_all(&self.findings)
            .map_err(|error| CommandError::usage(format!("--findings {}: {error}", self.findings)))?;

        heading(
            "1. Test the systems. Each seed injects different faults of the network, machines and disks",
        )?;
        self.fuzz(&correct, 0..self.seeds, Verdict::Holds, None)?;
        heading(&format!("\n2. Plant a bug: {}", bug.description))?;
        let failure =
            search(story, Some(bug.name), bug.from..bug.from + SEARCH_SEEDS)?.failure.ok_or_else(|| {
                CommandError::Internal(format!("{SEARCH_SEEDS} seeds did not find the bug {}", bug.name))
            })?;
        let found = format!("Seed {} fails.", failure.seed);
        self.fuzz(
            &[bug.story, "--bug", bug.name],
            bug.from..failure.seed + 1,
            failure.verdict,
            Some(&found),
        )?;
        self.investigate(&failure.reference(), failure.verdict)?;
        Ok(0)
    }

    fn fuzz(
        &self,
        selection: &[&str],
        seeds: std::ops::Range<u64>,
        expected: Verdict,
        summary: Option<&str>,
    ) -> Result<(), CommandError> {
        let [from, seeds] = [seeds.start, seeds.end - seeds.start].map(|it| it.to_string());
        let mut words = [&["fuzz"], selection, &["--from", &from, "--seeds", &seeds]].concat();
        if self.findings != FINDINGS {
            words.extend(["--findings", &self.findings]);
        }
        if has_shard_variable() {
            words.extend(["--shard", "1/1"]);
        }
        show(&words, expected, summary)
    }

    fn investigate(&self, run: &str, verdict: Verdict) -> Result<(), CommandError> {
        let [finding, history, report, trace] =
            ["json", "jsonl", "html", "trace.jsonl"].map(|it| format!("{}/demo.{it}", self.findings));

        heading("\n3. Replay the seed, and export what the clients saw")?;
        let mut replay = vec!["replay", run, "--history", &history];
        if self.findings != FINDINGS {
            replay.extend(["--trace", &trace]);
        }
        show(&replay, verdict, Some("It fails again."))?;

        heading("\n4. Check that history without the simulator")?;
        show(&["check", &history], verdict, Some("The checker rejects it."))?;

        heading("\n5. Shrink the run to the faults and operations that the failure needs")?;
        show(&["shrink", run, "-o", &finding, "--html", &report], verdict, None)?;
        Ok(print_line(&format!(
            "\nThe bug was found, replayed and shrunk. Open {} to see the whole run.",
            report.bold()
        ))?)
    }
}

fn heading(title: &str) -> std::io::Result<()> {
    print_line(&title.bold().to_string())
}

/// Prints a command of this program, and runs it with the demo's own stdout and stderr. A `summary` replaces its
/// stdout, so that the failure is explained only once.
fn show(arguments: &[&str], expected: Verdict, summary: Option<&str>) -> Result<(), CommandError> {
    let line = command_line(&Vec::from_iter(arguments.iter().map(|word| shell_word(word))).join(" "));
    print_line(&format!("$ {line}").cyan().to_string())?;
    let mut command = Command::new(std::env::current_exe()?);
    os::pass_program_name(&mut command);
    if summary.is_some() {
        command.stdout(Stdio::null());
    }
    let status = command.args(arguments).status()?;
    if status.code() != Some(expected.exit_code().into()) {
        // If the command failed because stdout is closed, the demo ends as quietly.
        print_line("")?;
        return Err(CommandError::Internal(format!("`{line}` ended with {status}")));
    }
    Ok(summary.map_or(Ok(()), print_line)?)
}
