//! The story of `stormglass exec`: one program, alone in a world.

use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use stormglass_harness::internal::verdict::COMMAND_CLAIM;
use stormglass_harness::internal::{
    EXEC, Project, RunRequest, RunResult, SharedStarts, StoryKind, secrets, seed_of,
};
use stormglass_harness::{Stage, Story};
use stormglass_sim::Config;
use stormglass_sim::process::Program;

use super::build_tools::Builder;
use super::goroutines;
use super::host::Host;
use super::keep::KeptOutputs;
use super::stale::{self, StaleProgram};
use super::steps::{SUCCEEDED, Step, Steps};
use crate::certificates::Certificates;
use crate::stack;

/// The most steps of a run, each of which has the whole deadline.
const MAX_STEPS: u32 = 6;
/// Thread stalls longer than this are pointed out to the user, because in reality they occur only
/// on a busy machine.
pub(super) const LONG: Duration = Duration::from_millis(16);
/// In nanoseconds.
const SECOND: u64 = 1_000_000_000;
const DAY: u64 = 86_400 * SECOND;

/// A program with all that decides its runs.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Command {
    pub(super) program: PathBuf,
    pub(super) arguments: Vec<String>,
    pub(super) folder: PathBuf,
    pub(super) environment: Vec<Variable>,
    pub(super) readable: Vec<PathBuf>,
    /// The folder of the findings, which the program must not see change.
    pub(super) hidden: PathBuf,
    /// The standard input, with one character for each byte.
    pub(super) input: Option<String>,
    /// Whether reading the standard input of `stormglass exec` timed out before end of file. The
    /// program then gets no input.
    #[serde(default)]
    pub(super) lacks_input: bool,
    pub(super) builder: Option<Builder>,
    pub(super) processors: u32,
    pub(super) memory: u64,
    pub(super) user: Option<u32>,
    pub(super) is_strict: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) expected_errors: Vec<String>,
    /// The wall clock at its start; by default a time of `day` that depends on the seed.
    pub(super) date: Option<Duration>,
    /// The midnight of a day on which its certificates are valid; by default the first of 2020.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) day: Option<Duration>,
    /// The virtual time in which it must end.
    pub(super) deadline: Duration,
    pub(super) timeout: Duration,
    pub(super) max_stall: Duration,
    /// The test whose failure is the run's, if several fail.
    pub(super) test: Option<String>,
    pub(super) keep: Option<KeptOutputs>,
    /// The file for the stacks of the goroutines at the failure, if they are wanted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) goroutines: Option<PathBuf>,
    /// The programs that it must not start, because their sources have changed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) stale: Vec<StaleProgram>,
    /// Whether the trace leaves out where in its source a thread is preempted.
    #[serde(skip)]
    pub(super) omits_places: bool,
    /// The commands around the program, if it has any or is swept.
    pub(super) steps: Option<Steps>,
}

/// An environment variable.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Variable {
    pub(super) name: String,
    pub(super) value: String,
    /// Whether the value is the user's, and so may be secret.
    #[serde(default)]
    pub(super) is_given: bool,
}

/// Returns the length of the longest stall of a failed run, if that is long.
pub(super) fn long_stall(outcome: &RunResult) -> Option<Duration> {
    Some(Duration::from_nanos(outcome.tested.longest_stall_ns)).filter(|stall| *stall > LONG)
}

/// Returns the time of day at which a seed starts. A quarter of the seeds start shortly before midnight, when a second, a
/// minute and an hour end too: by half a millisecond to eight seconds.
fn time_of_day(seed: u64) -> Duration {
    let [time, kind, scale] = ["clock", "kind", "scale"].map(|what| seed_of(&format!("{what} {seed}")));
    let least = 1 << (19 + scale % 14);
    Duration::from_nanos(if kind % 4 == 0 { DAY - least - time % least } else { time % DAY })
}

impl Command {
    pub(crate) fn story(&self, name: &'static str, request: &RunRequest) -> Story {
        secrets::add_public(&format!("{name} {} {}", self.program.display(), self.arguments.join(" ")));
        self.environment.iter().filter(|it| it.is_given).for_each(|it| secrets::add(&it.name, &it.value));
        let command = Command { omits_places: request.outputs.omits_places, ..self.clone() };
        let (shows_output, seed) = (request.outputs.shows_logs, request.recipe.seed);
        let steps = if self.steps.is_some() { MAX_STEPS } else { 1 };
        let mut story =
            Story::new(EXEC, COMMAND_CLAIM, move |stage| command.clone().run(stage, shows_output, seed))
                .epoch(self.date.unwrap_or(self.day.unwrap_or(Config::default().epoch) + time_of_day(seed)))
                .timeout(self.timeout)
                .limit(self.deadline.saturating_add(Duration::from_secs(60)).saturating_mul(steps));
        story.name = name;
        story.kind = StoryKind::Command;
        story.starts = self.is_swept().then_some(SharedStarts { seeds: 1, interleaved: 1 });
        story
    }

    /// Lets the clock start when the certificates in its folder, arguments and variables are valid, unless it has a date.
    pub(super) fn date_by_certificates(&mut self) {
        let mut certificates = Certificates::default();
        let values = self.environment.iter().map(|variable| &variable.value);
        for word in self.arguments.iter().chain(values) {
            certificates.add(word.as_bytes());
            let path = self.folder.join(word.rsplit('=').next().unwrap_or_default());
            if path.is_file() {
                certificates.search(&path, None);
            }
        }
        for folder in [&self.folder].into_iter().chain(&self.readable) {
            certificates.search(folder, Some(&self.hidden));
        }
        if let Some(validity) = certificates.validity().filter(|_| self.date.is_none()) {
            self.day = validity.first_day();
            self.date = self.day.is_none().then(|| validity.start());
        }
    }

    pub(super) fn input_bytes(&self) -> Option<Vec<u8>> {
        self.input.as_ref().map(|input| input.chars().map(|byte| byte as u8).collect())
    }

    pub(super) fn is_swept(&self) -> bool {
        self.steps.as_ref().is_some_and(|steps| steps.sweep.is_some())
    }

    /// Returns the program of a step.
    pub(super) fn program(&self, step: Step) -> Program {
        let script = self.steps.as_ref().and_then(|steps| steps.script(step));
        let program = match script {
            Some(script) => Program::new("/bin/sh").args(["-c", script]).next_to(&self.program),
            None => Program::new(&self.program).args(&self.arguments),
        };
        let mut program = program
            .current_dir(&self.folder)
            .hidden(&self.hidden)
            .processors(self.processors)
            .memory(self.memory)
            .strict(self.is_strict)
            .max_stall(self.max_stall);
        if !self.omits_places {
            program = program.locate_with(stack::locate);
        }
        if let Some(steps) = &self.steps {
            // A fault could tear a cache of bytecode, which is no data of the program.
            program = program.env("PYTHONDONTWRITEBYTECODE", "1");
            program = steps.tools.iter().map(PathBuf::as_path).fold(program, Program::next_to);
        }
        if matches!(step, Step::Check { has_succeeded: true } | Step::SecondCheck) {
            program = program.env(SUCCEEDED, "1");
        }
        program = self.environment.iter().fold(program, |program, it| program.env(&it.name, &it.value));
        program = self.readable.iter().fold(program, Program::readable);
        program = self.user.into_iter().fold(program, Program::user);
        if self.input.is_some() && script.is_none() { program.piped_stdin() } else { program }
    }

    async fn run(self, stage: Stage, shows_output: bool, seed: u64) {
        stale::forbid(&stage, self.folder.clone(), self.stale.clone());
        if let Some(file) = &self.goroutines {
            goroutines::watch(&stage, self.test.clone(), file.clone());
        }
        // Go's idle threads then wake almost as late as after a short stall, which the user must have allowed.
        if self.max_stall >= LONG {
            stage.world().end_startup();
        }
        let project =
            Project { folder: self.folder.clone(), programs: vec![self.folder.join(&self.program)] };
        stage.context().evidence.set_project(project);
        let host = Host::new(&self, &stage, shows_output, seed);
        // The evidence has the failure that ends the steps early.
        _ = self.steps.clone().unwrap_or_default().run(&host).await;
    }
}
