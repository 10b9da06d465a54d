//! The story of `stormglass exec`: one program, alone in a world.

use std::cell::RefCell;
use std::path::PathBuf;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures::future::{Either, select};
use serde::{Deserialize, Serialize};
use stormglass_harness::internal::verdict::End;
use stormglass_harness::internal::{EXEC, Profile, Unit, seed_of, span};
use stormglass_harness::{Outcome, Stage, Story, Verdict, Violation};
use stormglass_sim::Config;
use stormglass_sim::process::{Exit, Program};

use super::hang::Watch;
use super::keep::Keep;
use crate::assertions::Listener;
use crate::output::{self, has_failed};
use crate::stack;

const CLAIM: &str = "the program exits with 0";
/// How the lines of a witness begin that name a failed test, and a long stall.
const FAILED_TEST: &str = "failed test: ";
const LONG_STALL: &str = "longest stall: ";
/// A stall that a machine has only under load.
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
    pub(super) processors: u32,
    pub(super) memory: u64,
    pub(super) user: Option<u32>,
    pub(super) is_strict: bool,
    /// The wall clock at its start; by default a time of the first day of 2020 that depends on the seed.
    pub(super) date: Option<Duration>,
    /// The virtual time in which it must end.
    pub(super) deadline: Duration,
    pub(super) timeout: Duration,
    pub(super) max_stall: Duration,
    /// The test whose failure is the run's, if several fail.
    pub(super) test: Option<String>,
    pub(super) keep: Option<Keep>,
}

/// An environment variable.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Variable {
    pub(super) name: String,
    pub(super) value: String,
}

fn labelled<'a>(outcome: &'a Outcome, label: &'a str) -> impl Iterator<Item = &'a str> {
    outcome.fall.iter().flat_map(|it| it.witness.lines()).filter_map(move |line| line.strip_prefix(label))
}

/// Returns the length of the longest stall of a failed run, if that is long.
pub(super) fn long_stall(outcome: &Outcome) -> Option<&str> {
    labelled(outcome, LONG_STALL).next()
}

/// Returns the time of day at which a seed starts. A quarter of the seeds start shortly before midnight, when a second, a
/// minute and an hour end too: by half a millisecond to eight seconds.
fn time_of_day(seed: u64) -> Duration {
    let [time, kind, scale] = ["clock", "kind", "scale"].map(|what| seed_of(&format!("{what} {seed}")));
    let least = 1 << (19 + scale % 14);
    Duration::from_nanos(if kind % 4 == 0 { DAY - least - time % least } else { time % DAY })
}

impl Command {
    pub(crate) fn story(&self, name: &'static str, unit: &Unit) -> Story {
        let (command, shows_output, seed) = (self.clone(), unit.shows_logs, unit.seed);
        Story::new(EXEC, CLAIM, move |stage| command.clone().run(stage, shows_output, seed))
            .named(name)
            .with_profile(Profile::Command)
            .epoch(self.date.unwrap_or(Config::default().epoch + time_of_day(seed)))
            .timeout(self.timeout)
            .limit(self.deadline.saturating_add(Duration::from_secs(60)))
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
        let ended = Rc::<RefCell<Option<End>>>::default();
        let slot = ended.clone();
        let program =
            output::on_end(watch.listen(self.program(), world), move |end| _ = slot.replace(Some(end)));
        let program = Listener::new(&stage, "host").listen(program);
        let program = if shows_output { output::with_output(program) } else { program };
        let node = world.exec("host", program);
        if let Some(input) = self.input_bytes() {
            world.write_stdin(node, input);
            world.close_stdin(node);
        }
        let mut identities = Vec::new();
        let (verdict, violation) =
            match select(world.wait(node), pin!(watch.until_hang(world, node, self.deadline))).await {
                Either::Left((exit, _)) => {
                    let End { output, mut symptoms, .. } =
                        ended.take().unwrap_or_else(|| End::new(exit, String::new()));
                    let violation =
                        self.violation(exit, symptoms.tests.clone(), if shows_output { "" } else { &output });
                    if let Some(test) = self.test.as_ref().filter(|test| symptoms.tests.contains(test)) {
                        symptoms.tests = vec![test.clone()];
                    }
                    identities = symptoms.identities("the program", exit);
                    (Verdict::Safety, has_failed(exit).then_some(violation))
                }
                Either::Right((hang, _)) => (Verdict::Liveness, Some(watch.report(world, node, hang).await)),
            };
        if let Some(Err(why)) =
            self.keep.as_ref().map(|it| it.copy(world, node, &self.folder, seed, violation.is_some()))
        {
            return stage.end(Verdict::Broken, Violation::new("harness", "the files are kept", why));
        }
        let Some(mut violation) = violation else { return };
        if watch.recent.doubts_certificate() {
            violation.witness += "\na certificate is not valid at the time of the program: --date sets that";
        }
        if world.longest_stall(node) > LONG {
            violation.witness += &format!("\n{LONG_STALL}{}", span(world.longest_stall(node)));
        }
        stage.evidence(|evidence| evidence.identify(&violation, identities));
        stage.end(verdict, violation);
    }

    fn violation(&self, exit: Exit, mut tests: Vec<String>, last_lines: &str) -> Violation {
        tests.sort_by_key(|name| Some(name) != self.test.as_ref());
        let claim = match (tests.first(), exit) {
            (Some(name), _) => format!("{name} passes"),
            (None, Exit::Signal(_)) => format!("the program does not end with {exit}"),
            (None, _) => CLAIM.to_owned(),
        };
        let names = String::from_iter(tests.iter().flat_map(|name| ["\n", FAILED_TEST, name]));
        Violation::new("claim", claim, format!("the program ended with {exit}{last_lines}{names}"))
    }
}
