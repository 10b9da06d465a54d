//! The one node of `stormglass exec`, on which the program and the commands around it run one after the other.

use std::cell::RefCell;
use std::path::PathBuf;
use std::pin::pin;
use std::rc::Rc;

use futures::future::{Either, select};
use stormglass_harness::Stage;
use stormglass_harness::internal::verdict::{
    Expectation, Hang, MissingEvidence, Process, ProcessEnd, ProcessKind, ProcessLog,
};
use stormglass_harness::internal::{Failure, span};
use stormglass_sim::NodeId;

use super::hang::Watch;
use super::named_paths::NamedPaths;
use super::script_message::ScriptMessage;
use super::steps::{Step, SweepRun};
use super::story::{Command, LONG};
use super::test_count::TestCount;
use crate::assertions::Listener;
use crate::output;

const NODE: &str = "host";

pub(super) struct Host<'a> {
    pub(super) command: &'a Command,
    pub(super) stage: &'a Stage,
    pub(super) shows_output: bool,
    pub(super) seed: u64,
    listener: Rc<Listener>,
}

/// A step that has started.
pub(super) struct Running<'a> {
    host: &'a Host<'a>,
    step: Step,
    pub(super) node: NodeId,
    log: ProcessLog,
    watch: Rc<Watch>,
    end: Rc<RefCell<Option<ProcessEnd>>>,
    tests: Rc<RefCell<TestCount>>,
    named: NamedPaths,
    message: ScriptMessage,
}

/// A step that has exited or hangs.
pub(super) struct Ended {
    step: Step,
    log: ProcessLog,
    result: Result<ProcessEnd, Hang>,
}

impl<'a> Host<'a> {
    pub(super) fn new(command: &'a Command, stage: &'a Stage, shows_output: bool, seed: u64) -> Self {
        Host { command, stage, shows_output, seed, listener: Listener::new(stage, NODE) }
    }

    pub(super) async fn run(&self, step: Step) -> Ended {
        self.start(step).end().await
    }

    pub(super) fn start(&self, step: Step) -> Running<'_> {
        let (Host { command, stage, .. }, role) = (self, step.role());
        let (world, watch) = (stage.world(), Rc::<Watch>::default());
        let is_job = step == Step::Program && !command.is_swept();
        let expectation = if is_job { Expectation::Job } else { Expectation::Workload };
        let process = Process::new(role, role, ProcessKind::Command, expectation);
        let log = ProcessLog::new(stage, process.expecting(&command.expected_errors));
        let (end, tests) =
            (Rc::<RefCell<Option<ProcessEnd>>>::default(), Rc::<RefCell<TestCount>>::default());
        let (slot, counter) = (end.clone(), tests.clone());
        let named = NamedPaths::default();
        let program = named.listen(watch.listen(command.program(step), world));
        let message = ScriptMessage::default();
        let is_script = !matches!(step, Step::Program | Step::SecondRun);
        let program = if is_script { message.listen(program, world) } else { program };
        let program = output::on_end(program, &log, move |end| _ = slot.replace(Some(end)));
        let program = output::sanitizers::watch(program, stage, role, role);
        let program = self.listener.listen(program.on_line(move |_, line| counter.borrow_mut().read(line)));
        let program = if self.shows_output { output::with_output(program) } else { program };
        let node = match world.id(NODE) {
            Some(node) => {
                world.replace_program(node, program);
                world.restart(node);
                node
            }
            None => world.exec(NODE, program),
        };
        if command.steps.is_some() {
            world.note_on(node, &format!("{role} starts"));
        }
        log.runs_on(node);
        if let Some(input) = command.input_bytes().filter(|_| matches!(step, Step::Program | Step::SecondRun))
        {
            world.write_stdin(node, input);
            world.close_stdin(node);
        }
        Running { host: self, step, node, log, watch, end, tests, named, message }
    }
}

impl Running<'_> {
    pub(super) async fn end(self) -> Ended {
        let (Running { step, node, watch, .. }, world) = (&self, self.host.stage.world());
        let hangs = pin!(watch.until_hang(world, *node, self.host.command.deadline));
        let mut result = match select(world.wait(*node), hangs).await {
            Either::Left((exit, _)) => {
                Ok(self.end.take().unwrap_or_else(|| ProcessEnd::new(exit, String::new())))
            }
            Either::Right((cause, _)) => Err(watch.report(world, *node, cause).await),
        };
        if *step == Step::Program {
            self.record(!result.as_ref().is_ok_and(|end| end.exit.is_success()));
        }
        match &mut result {
            Ok(end) => self.describe(end),
            Err(hang) => hang.output += &(self.hints() + &self.about_paths()),
        }
        Ended { step: *step, log: self.log.clone(), result }
    }

    /// Keeps the files of the program, and records what it has not tested.
    fn record(&self, has_failed: bool) {
        let Host { command, stage, seed, .. } = self.host;
        let (world, evidence) = (stage.world(), &stage.context().evidence);
        if let Some(Err(why)) =
            command.keep.as_ref().map(|it| it.copy(world, self.node, &command.folder, *seed, has_failed))
        {
            evidence.end_broken("the files are kept", why);
        }
        evidence.set_longest_stall(world.longest_stall(self.node));
        if self.tests.borrow().is_zero() {
            evidence.add_gap(MissingEvidence::NoTests);
        }
        if command.lacks_input && world.has_read_empty_stdin() {
            evidence.add_gap(MissingEvidence::InputMissing);
        }
    }

    fn hints(&self) -> String {
        let mut hints = String::new();
        if self.watch.recent.doubts_certificate() {
            hints += "\na certificate is not valid at the time of the program: --date sets that";
        }
        let stall = self.host.stage.world().longest_stall(self.node);
        if stall > LONG {
            hints += &format!("\nlongest stall: {}", span(stall));
        }
        hints
    }

    /// Saves the files that the output of a failed program names. Returns the lines that say where they are, and how to
    /// provide a path that it has missed.
    fn about_paths(&self) -> String {
        let Host { command, stage, seed, .. } = self.host;
        // A sweep lists the files itself.
        if command.is_swept() {
            return String::new();
        }
        let files = self.named.written(command, stage.world(), self.node);
        // A finding keeps no files. Its text is part of its digest, and so must not depend on what the host has.
        let Some(keep) = &command.keep else {
            let lost = |file: &PathBuf| {
                format!("\n{} exists only in the simulation: `exec` saves it", file.display())
            };
            return files.first().map(lost).unwrap_or_default();
        };
        let kept = keep.copy_named(stage.world(), self.node, &command.folder, *seed, &files);
        kept + &self.named.advice(command).unwrap_or_default()
    }

    /// Appends the names of the failed tests and the hints to the output. A finding is about one test, `Command::test`.
    /// If that test has failed, the other failed tests are left out of the failure's signature.
    fn describe(&self, end: &mut ProcessEnd) {
        if let Some(steps) = &self.host.command.steps
            && let Some(script) = steps.script(self.step)
        {
            let evidence = &self.host.stage.context().evidence;
            if end.exit.is_success() && matches!(steps.sweep, Some(SweepRun::Survey)) {
                evidence.add_usual_lines(self.message.hashes(script).into_iter());
            }
            let is_usual =
                |hash: &str| evidence.is_usual_line(hash) || steps.usual_lines.iter().any(|it| it == hash);
            self.message.add_to(&mut end.symptoms, script, &is_usual);
        }
        let mut lines = String::new();
        for name in &end.symptoms.tests {
            lines += &format!("\nfailed test: {name}");
            // The output of later tests may have displaced its message.
            let test = end.symptoms.report.failures.iter().find(|test| test.short_names.contains(name));
            let message = test.and_then(|test| test.assertion.as_ref()?.lines().next());
            if let Some(message) = message.filter(|it| !self.host.shows_output && !end.output.contains(it)) {
                lines += &format!("\n| {}", output::shown(message.as_bytes()));
            }
        }
        if self.host.shows_output {
            end.output.clear();
        }
        end.output += &(lines + &self.hints());
        if !end.exit.is_success() || !end.symptoms.tests.is_empty() {
            end.output += &self.about_paths();
        }
        if let Some(test) = &self.host.command.test {
            end.symptoms.keep_only_test(test);
        }
    }
}

impl Ended {
    pub(super) fn has_succeeded(&self) -> bool {
        self.result.as_ref().is_ok_and(|end| end.exit.is_success())
    }

    /// Hands the end of a program without a fault to the verdict. Returns `None` unless it has succeeded.
    pub(super) fn conclude(self) -> Option<()> {
        let has_succeeded = self.has_succeeded();
        match self.result {
            Ok(end) => self.log.ended(end),
            Err(hang) => self.log.hangs(hang),
        }
        has_succeeded.then_some(())
    }

    /// Reports the failures of the step that are not `is_excused`, each followed by `story`. Returns `None` if it has any.
    pub(super) fn judge(
        self,
        story: &dyn Fn() -> String,
        is_excused: &dyn Fn(&ProcessEnd, &Failure) -> bool,
    ) -> Option<()> {
        let role = self.step.role();
        let end = match self.result {
            Ok(end) if end.exit.is_success() => return Some(()),
            Ok(end) => end,
            Err(hang) => {
                self.log
                    .hangs(Hang { output: format!("\nthis is {role}{}{}", story(), hang.output), ..hang });
                return None;
            }
        };
        let mut failures = self.log.failures_of(&end, &story());
        failures.retain(|failure| !is_excused(&end, failure));
        let has_passed = failures.is_empty();
        if !has_passed {
            self.log.stage().context().evidence.report(failures);
        }
        has_passed.then_some(())
    }
}
