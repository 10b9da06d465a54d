//! The story of `stormglass exec`: one program, alone in a world.

use std::cell::RefCell;
use std::path::PathBuf;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures::future::{Either, select};
use serde::{Deserialize, Serialize};
use stormglass_harness::internal::verdict::{
    COMMAND_CLAIM, Expectation, Hang, MissingEvidence, Process, ProcessEnd, ProcessKind, ProcessLog,
};
use stormglass_harness::internal::{EXEC, RunRequest, RunResult, StoryKind, secrets, seed_of, span};
use stormglass_harness::{Stage, Story};
use stormglass_sim::Config;
use stormglass_sim::process::Program;

use super::build_tools::Builder;
use super::hang::Watch;
use super::keep::KeptOutputs;
use super::test_count::TestCount;
use crate::assertions::Listener;
use crate::certificates::Certificates;
use crate::{output, stack};

/// The name by which failure messages and failure identities refer to the program under test.
const NAME: &str = "the program";
/// Thread stalls longer than this are pointed out to the user, because in reality they occur only
/// on a busy machine.
const LONG: Duration = Duration::from_millis(16);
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
        let (command, shows_output, seed) = (self.clone(), request.shows_logs, request.seed);
        Story::new(EXEC, COMMAND_CLAIM, move |stage| command.clone().run(stage, shows_output, seed))
            .named(name)
            .with_profile(StoryKind::Command)
            .epoch(self.date.unwrap_or(self.day.unwrap_or(Config::default().epoch) + time_of_day(seed)))
            .timeout(self.timeout)
            .limit(self.deadline.saturating_add(Duration::from_secs(60)))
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

    fn program(&self) -> Program {
        let mut program = Program::new(&self.program)
            .args(&self.arguments)
            .current_dir(&self.folder)
            .hidden(&self.hidden)
            .processors(self.processors)
            .memory(self.memory)
            .strict(self.is_strict)
            .max_stall(self.max_stall)
            .locate_with(stack::locate);
        program = self.environment.iter().fold(program, |program, it| program.env(&it.name, &it.value));
        program = self.readable.iter().fold(program, Program::readable);
        program = self.user.into_iter().fold(program, Program::user);
        if self.input.is_some() { program.piped_stdin() } else { program }
    }

    async fn run(self, stage: Stage, shows_output: bool, seed: u64) {
        let (world, watch) = (stage.world(), Rc::<Watch>::default());
        let ended = Rc::<RefCell<Option<ProcessEnd>>>::default();
        let process = Process::new(NAME, NAME, ProcessKind::Command, Expectation::Job);
        let log = ProcessLog::new(&stage, process.expecting(&self.expected_errors));
        let slot = ended.clone();
        let program =
            output::on_end(watch.listen(self.program(), world), &log, move |end| _ = slot.replace(Some(end)));
        let program = output::sanitizers::watch(program, &stage, NAME, NAME);
        let tests = Rc::<RefCell<TestCount>>::default();
        let counter = tests.clone();
        let program = program.on_line(move |_, line| counter.borrow_mut().read(line));
        let program = Listener::new(&stage, "host").listen(program);
        let program = if shows_output { output::with_output(program) } else { program };
        let node = world.exec("host", program);
        log.runs_on(node);
        if let Some(input) = self.input_bytes() {
            world.write_stdin(node, input);
            world.close_stdin(node);
        }
        let result = match select(world.wait(node), pin!(watch.until_hang(world, node, self.deadline))).await
        {
            Either::Left((exit, _)) => {
                Ok(ended.take().unwrap_or_else(|| ProcessEnd::new(exit, String::new())))
            }
            Either::Right((cause, _)) => Err(watch.report(world, node, cause).await),
        };
        let is_unsuccessful = !result.as_ref().is_ok_and(|end| end.exit.is_success());
        if let Some(Err(why)) =
            self.keep.as_ref().map(|it| it.copy(world, node, &self.folder, seed, is_unsuccessful))
        {
            return stage.context().evidence.end_broken("the files are kept", why);
        }
        let stall = world.longest_stall(node);
        let evidence = &stage.context().evidence;
        evidence.set_longest_stall(stall);
        if tests.borrow().is_zero() {
            evidence.add_gap(MissingEvidence::NoTests);
        }
        if self.lacks_input && world.has_read_empty_stdin() {
            evidence.add_gap(MissingEvidence::InputMissing);
        }
        let mut hints = String::new();
        if watch.recent.doubts_certificate() {
            hints += "\na certificate is not valid at the time of the program: --date sets that";
        }
        if stall > LONG {
            hints += &format!("\nlongest stall: {}", span(stall));
        }
        match result {
            Ok(end) => log.ended(self.describe(end, shows_output, &hints)),
            Err(hang) => log.hangs(Hang { output: hang.output + &hints, ..hang }),
        }
    }

    /// Appends the names of the failed tests and `hints` to `end.output`. If `self.test` is among
    /// the failed tests, only that test is used to identify the failure.
    fn describe(&self, mut end: ProcessEnd, shows_output: bool, hints: &str) -> ProcessEnd {
        if shows_output {
            end.output.clear();
        }
        end.output.extend(end.symptoms.tests.iter().flat_map(|name| ["\nfailed test: ", name]));
        end.output += hints;
        if let Some(test) = &self.test {
            end.symptoms.keep_only_test(test);
        }
        end
    }
}
