//! Schedules the commands of an Antithesis test template.
//!
//! ```text
//! one `first_` ► drivers and `anytime_`, in the storm ► recovery ► one `eventually_` or `finally_`
//! ```

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use futures::FutureExt;
use stormglass_harness::internal::Remark;
use stormglass_harness::internal::verdict::{Expectation, MissingEvidence, Process, ProcessKind, ProcessLog};
use stormglass_sim::process::{Exit, Job};
use stormglass_sim::task;
use stormglass_sim::time::{sleep, timeout};

use super::Run;
use super::nodes::{Node, POLL};
use crate::output;
use crate::story_file::templates::{FOLDER, Prefix, Template, TestCommand};

/// The maximum number of `parallel_driver_` commands that run at once.
const MAX_PARALLEL: u64 = 4;

/// The longest pause after a command, in milliseconds. Starting a program takes much CPU time and
/// almost no virtual time, so commands must be paced.
const MAX_DRIVER_PAUSE: u64 = 600;
const MAX_ANYTIME_PAUSE: u64 = 2000;

struct Running {
    command: &'static TestCommand,
    job: Job,
}

pub(super) struct Composer {
    run: Rc<Run>,
    nodes: Rc<[Rc<Node>]>,
    template: &'static Template,
    running: RefCell<Vec<Running>>,
    /// Whether any test command was killed, either by a fault or by `end_storm`.
    was_interrupted: Rc<Cell<bool>>,
}

/// Returns the name of the event that records a success of `command`. The event must occur in at
/// least one run of a campaign.
fn success_of(command: &TestCommand) -> String {
    format!("the test command {} exits with 0", command.name)
}

impl Composer {
    /// Chooses a template, runs its `first_` command, and starts the commands of the storm.
    pub(super) async fn start(run: &Rc<Run>, nodes: &Rc<[Rc<Node>]>) -> Option<Rc<Composer>> {
        let templates = &run.setup.templates;
        if templates.are_skipped {
            run.stage.context().evidence.note(Remark::TemplatesSkipped { folder: FOLDER });
        }
        if templates.selected.is_empty() {
            return None;
        }
        for command in templates.selected.iter().flat_map(|template| &template.commands) {
            run.stage.context().evidence.count_event(&success_of(command), 0);
        }
        let composer = Rc::new(Composer {
            run: run.clone(),
            nodes: nodes.clone(),
            template: run.world.stream("test template").pick(&templates.selected)?,
            running: RefCell::default(),
            was_interrupted: Rc::default(),
        });
        composer.wait_for_setup().await;
        composer.run_alone(Prefix::First).await;
        composer.spare_test_nodes();
        drop(task::spawn(composer.clone().drive()));
        for command in composer.template.with(&[Prefix::Anytime]) {
            drop(task::spawn(composer.clone().repeat(command)));
        }
        Some(composer)
    }

    async fn wait_for_setup(&self) {
        while !self.run.listeners.borrow().values().any(|listener| listener.has_completed_setup.get()) {
            if self.run.world.now() >= self.run.setup.deadline {
                return self.run.stage.context().evidence.note(Remark::SetupNotAnnounced);
            }
            sleep(POLL).await;
        }
    }

    /// Gives nodes that have test commands but no listening port only the faults that clients get.
    /// Crashing such a node would destroy its record of what the system has acknowledged.
    fn spare_test_nodes(&self) {
        let setup = self.run.setup;
        if setup.templates.has_explicit_targets {
            return;
        }
        let storm = &setup.storm;
        let commands = || setup.templates.selected.iter().flat_map(|template| &template.commands);
        let running = storm.nodes.iter().filter(|at| !self.nodes[**at].service.is_done.get());
        let (spared, servers): (Vec<usize>, Vec<usize>) = running.partition(|at| {
            commands().any(|it| it.nodes.contains(at)) && !self.run.world.has_listened(self.nodes[**at].id)
        });
        for node in spared.iter().filter(|_| !servers.is_empty()).map(|at| &self.nodes[*at]) {
            node.service.acts_as_client.set(true);
            self.run.stage.context().evidence.note(Remark::TestNodeIsClient { node: node.name() });
        }
    }

    fn pick(&self, prefixes: &[Prefix]) -> Option<&'static TestCommand> {
        self.run.world.stream("test commands").pick(&self.template.with(prefixes)).copied()
    }

    fn is_storm_over(&self) -> bool {
        self.run.phases.is_calm()
    }

    /// Starts a command on a node that provides it. Returns `None` if all such nodes are down.
    fn launch(&self, command: &'static TestCommand) -> Option<Job> {
        let world = self.run.world;
        let hosts =
            Vec::from_iter(command.nodes.iter().map(|at| &self.nodes[*at]).filter(|it| world.is_up(it.id)));
        let node = world.stream("test nodes").pick(&hosts)?;
        let name = format!("{} on {}", command.name, node.name());
        world.note_on(node.id, &format!("starts {}", command.name));
        let stage = self.run.stage.clone();
        let log = ProcessLog::new(
            &stage,
            Process::new(&name, &command.name, ProcessKind::Client, Expectation::Workload),
        );
        log.runs_on(node.id);
        let was_interrupted = self.was_interrupted.clone();
        let program =
            output::on_end(self.run.program(node.member, &command.command), &log.clone(), move |end| {
                if end.exit == Exit::Stopped {
                    return was_interrupted.set(true);
                }
                if end.exit.is_success() {
                    stage.sometimes(&success_of(command));
                }
                log.ended(end);
            });
        let job = world.run_on(node.id, program);
        self.running.borrow_mut().push(Running { command, job: job.clone() });
        Some(job)
    }

    fn unfinished(&self) -> Vec<&'static TestCommand> {
        let mut running = self.running.borrow_mut();
        running.retain(|it| it.job.wait().now_or_never().is_none());
        running.iter().map(|it| it.command).collect()
    }

    async fn all_end(&self) {
        while !self.unfinished().is_empty() {
            sleep(POLL).await;
        }
    }

    async fn pause(&self, stream: &str, max_millis: u64) {
        sleep(POLL + Duration::from_millis(max_millis - self.run.world.stream(stream).below(max_millis)))
            .await;
    }

    /// Runs either one singleton driver, or parallel and serial drivers until the storm ends.
    async fn drive(self: Rc<Composer>) {
        let Some(mut command) = self.pick(&Prefix::DRIVERS) else { return };
        let width = 2 + self.run.world.stream("test commands").below(MAX_PARALLEL - 1) as usize;
        // Start the first driver unconditionally, because the `eventually_` or `finally_` command
        // may assume that a driver has run.
        if self.launch(command).is_none() {
            self.skip(&command.name);
        }
        while command.prefix != Prefix::Singleton {
            command = self.pick(&[Prefix::Parallel, Prefix::Serial]).expect("one of them has run");
            // Skip the pause one time in three: short commands overlap only if they start together.
            if self.run.world.stream("test commands").below(3) < 2 {
                self.pause("driver pauses", MAX_DRIVER_PAUSE).await;
            }
            while !self.has_room_for(command, width) && !self.is_storm_over() {
                sleep(POLL).await;
            }
            if self.is_storm_over() {
                return;
            }
            if self.run.stage.step_enabled("test commands") {
                self.launch(command);
            }
        }
    }

    fn has_room_for(&self, driver: &TestCommand, width: usize) -> bool {
        let mut others = self.unfinished();
        others.retain(|other| other.prefix != Prefix::Anytime);
        let are_parallel = others.iter().chain([&driver]).all(|it| it.prefix == Prefix::Parallel);
        others.is_empty() || are_parallel && others.len() < width
    }

    /// Repeats an `anytime_` command until the storm ends.
    async fn repeat(self: Rc<Composer>, command: &'static TestCommand) {
        while !self.is_storm_over() {
            if let Some(job) = self.launch(command) {
                job.wait().await;
            }
            self.pause("anytime pauses", MAX_ANYTIME_PAUSE).await;
        }
    }

    /// Waits for the commands started during the storm. If the template has an `eventually_`
    /// command, half of the runs kill the running commands instead.
    pub(super) async fn end_storm(&self) {
        let has_eventually = !self.template.with(&[Prefix::Eventually]).is_empty();
        if has_eventually && self.run.world.stream("test ending").below(2) == 1 {
            self.was_interrupted.set(true);
        } else if timeout(self.run.setup.deadline, self.all_end()).await.is_err() {
            self.unfinished().iter().for_each(|command| self.skip(&command.name));
            self.run.stage.context().evidence.note(Remark::TestCommandKilled);
        }
        self.running.borrow().iter().for_each(|it| it.job.kill());
        self.all_end().await;
    }

    /// Runs a `finally_` command if there is one and no earlier command was killed, which such a
    /// command may assume. Otherwise runs an `eventually_` command, if there is one.
    pub(super) async fn conclude(&self) {
        let has_finally = !self.template.with(&[Prefix::Finally]).is_empty();
        if has_finally && !self.was_interrupted.get() {
            self.run_alone(Prefix::Finally).await;
        } else if has_finally && self.template.with(&[Prefix::Eventually]).is_empty() {
            self.run.stage.context().evidence.add_gap(MissingEvidence::FinallySkipped);
        } else {
            self.run_alone(Prefix::Eventually).await;
        }
    }

    /// Runs one of the commands with this prefix to its end, if the template has any.
    async fn run_alone(&self, prefix: Prefix) {
        let Some(command) = self.pick(&[prefix]) else { return };
        let Some(job) = self.launch(command) else { return self.skip(&command.name) };
        let describe = || {
            format!(
                "{} has not finished (`deadline` gives more time){}",
                command.name,
                self.run.output.last_lines(&[])
            )
        };
        self.run.phases.within_deadline(&success_of(command), job.wait(), describe, Vec::new).await;
        if job.wait().await == Exit::Stopped {
            self.skip(&command.name);
        }
    }

    fn skip(&self, command: &str) {
        let check = format!("the test command {command}");
        self.run.stage.context().evidence.add_gap(MissingEvidence::CheckSkipped { check });
    }
}
