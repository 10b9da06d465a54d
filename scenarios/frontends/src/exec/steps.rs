//! The commands around the program of `stormglass exec`, and their order in a run.
//!
//! ```text
//! setup ► program ► repair ► check ► program again ► check again
//!            ▲ one fault     └───────── only in a sweep ─────────┘
//! ```

use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use stormglass_harness::internal::sweep::Sweeper;
use stormglass_harness::internal::verdict::ProcessEnd;
use stormglass_harness::internal::{Failure, FailureSignature};
use stormglass_sim::fs::FileSystem;
use stormglass_sim::process::Exit;

use super::host::{Ended, Host};
use super::sweep::files::Files;
use crate::stack;

/// The variable that tells the check that the program has exited with 0.
pub(super) const SUCCEEDED: &str = "STORMGLASS_SUCCEEDED";

/// The exit codes with which a shell reports SIGILL, SIGABRT, SIGBUS, SIGFPE and SIGSEGV.
const CRASH_CODES: [i32; 5] = [132, 134, 135, 136, 139];

/// The shell commands of the options.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Steps {
    pub(super) setup: Option<String>,
    pub(super) repair: Option<String>,
    pub(super) check: Option<String>,
    /// The programs of the host that these name.
    pub(super) tools: Vec<PathBuf>,
    /// Whether the disk is ext4. XFS allows more: there, a rename does not write the file's data first.
    pub(super) is_ext4: bool,
    pub(super) sweep: Option<SweepRun>,
    /// The hashes of the lines that the scripts have printed in a sweep's survey, which runs without faults.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) usual_lines: Vec<String>,
}

/// The runs of a sweep.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum SweepRun {
    /// Takes all steps without a fault, and lists the sites.
    Survey,
    /// Shows what the check says if the program has not run, with or without [`SUCCEEDED`].
    CheckFirst { has_succeeded: bool },
    /// Has the fault that an override gives it.
    Trial {
        /// Whether the check accepts work that is not finished. If not, it waits for the second run.
        checks_unfinished: bool,
        /// The ids of the failures that follow from running the program twice, such as "nothing to commit". Older stored
        /// sweeps have their keys.
        of_second_run: Vec<String>,
    },
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    Setup,
    Program,
    Repair,
    Check { has_succeeded: bool },
    SecondRun,
    SecondCheck,
}

impl Step {
    /// Returns the name by which failures and their identities refer to it.
    pub(super) fn role(self) -> &'static str {
        match self {
            Step::Setup => "the setup",
            Step::Program => "the program",
            Step::Repair => "the repair",
            Step::Check { .. } => "the check",
            Step::SecondRun => "the second run",
            Step::SecondCheck => "the check of the second run",
        }
    }

    /// Returns whether a failure is an exit of this step with an error.
    pub(super) fn has(self, failure: &Failure) -> bool {
        matches!(&failure.identity, FailureSignature::Exit { role, .. } | FailureSignature::Test { role, .. }
            | FailureSignature::Unexplained { role } if role == self.role())
    }
}

impl Steps {
    /// Returns the shell command of a step, unless it is the program or the user has given none.
    pub(super) fn script(&self, step: Step) -> Option<&str> {
        match step {
            Step::Setup => self.setup.as_deref(),
            Step::Repair => self.repair.as_deref(),
            Step::Check { .. } | Step::SecondCheck => self.check.as_deref(),
            Step::Program | Step::SecondRun => None,
        }
    }

    /// Takes the steps of one run. Returns `None` as soon as one has failed.
    pub(super) async fn run(&self, host: &Host<'_>) -> Option<()> {
        if self.sweep.is_some() && !self.is_ext4 {
            host.stage.world().set_file_system(FileSystem::Xfs);
        }
        if matches!(self.sweep, Some(SweepRun::Survey)) {
            host.stage.context().evidence.note_survey();
        }
        self.run_script(host, Step::Setup, &|| String::new()).await?;
        match &self.sweep {
            None => {
                host.run(Step::Program).await.conclude()?;
                self.run_script(host, Step::Check { has_succeeded: true }, &|| String::new()).await
            }
            Some(SweepRun::CheckFirst { has_succeeded }) => {
                self.run_script(host, Step::Check { has_succeeded: *has_succeeded }, &|| String::new()).await
            }
            Some(SweepRun::Survey) => self.run_trial(host, true, &[]).await,
            Some(SweepRun::Trial { checks_unfinished, of_second_run }) => {
                self.run_trial(host, *checks_unfinished, of_second_run).await
            }
        }
    }

    async fn run_trial(
        &self,
        host: &Host<'_>,
        checks_unfinished: bool,
        of_second_run: &[String],
    ) -> Option<()> {
        let (world, folder) = (host.stage.world(), &host.command.folder);
        let running = host.start(Step::Program);
        let node = running.node;
        world.sync_disk(node).expect("no fault has struck yet");
        let mut sweeper = Sweeper::new(host.stage, node, folder);
        let is_survey = matches!(self.sweep, Some(SweepRun::Survey));
        if is_survey {
            sweeper = sweeper.surveying(move || stack::of_disk_change(world, node));
        }
        let (first, mut whole, mut ended) = (Files::of(world, node), None, None);
        let has_succeeded = async { ended.insert(running.end().await).has_succeeded() };
        let fault = sweeper.follow(has_succeeded, &mut || whole = Some(Files::of(world, node))).await;
        let left = Files::of(world, node);
        let story = || match &fault {
            Some(fault) => format!("\nthe fault: {fault}{}", left.describe(&first, whole.as_ref(), folder)),
            None => "\nno fault has struck".to_owned(),
        };
        let has_succeeded = ended.as_ref().is_some_and(Ended::has_succeeded);
        match ended {
            Some(ended) if fault.is_none() => ended.conclude()?,
            // A program may give up after an error of its disk.
            Some(ended) => ended.judge(&story, &|end, _| gives_up(end))?,
            None => {}
        }
        self.run_script(host, Step::Repair, &story).await?;
        if has_succeeded || checks_unfinished {
            self.run_script(host, Step::Check { has_succeeded }, &story).await?;
        }
        let is_usual = |_: &ProcessEnd, failure: &Failure| {
            [failure.id(), failure.identity.former_key()].iter().any(|name| of_second_run.contains(name))
        };
        host.run(Step::SecondRun).await.judge(&story, &is_usual)?;
        // Even if the program has refused as it does when its work is done, that work must now be done.
        if self.check.is_some() {
            host.run(Step::SecondCheck).await.judge(&story, &is_usual)?;
        }
        Some(())
    }

    async fn run_script(&self, host: &Host<'_>, step: Step, story: &dyn Fn() -> String) -> Option<()> {
        if self.script(step).is_none() {
            return Some(());
        }
        host.run(step).await.judge(story, &|_, _| false)
    }
}

/// Returns whether a program has ended on purpose.
fn gives_up(end: &ProcessEnd) -> bool {
    matches!(end.exit, Exit::Code(code) if !CRASH_CODES.contains(&code))
}
