//! Clients that perform generated operations: each reads one as a JSON line, and prints its answer.
//!
//! An adapter that ends, or does not answer in time, is started again, and the outcome of its operation is unknown.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use serde_json::{Value, json};
use stormglass_harness::internal::cluster::availability::{Probe, Task};
use stormglass_harness::internal::cluster::{self, Driver, Ending, Keep, Pace, Purpose};
use stormglass_harness::internal::verdict::{End, Expectation, Process, Subject};
use stormglass_harness::internal::workloads::generator::Bias;
use stormglass_sim::NodeId;
use stormglass_sim::process::{Exit, Job, Program, Stream};
use stormglass_sim::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use stormglass_sim::time::timeout;

use super::Run;
use super::adapter_errors::Errors;
use super::adapter_startup::Startup;
use crate::output;
use crate::story_file::member::Member;
use crate::story_file::operations::{Generator, Line, Log, Role, generator, object_of};

/// What the adapters of a run share.
pub(super) struct Workload {
    pub(super) driver: Rc<Driver>,
    generator: RefCell<Generator>,
    /// Maps each custom `[workload]` operation that was attempted to whether it was ever answered.
    own: RefCell<BTreeMap<&'static str, bool>>,
    /// The adapters' errors so far. The first client that finishes its operations turns them into notes, and leaves `None`.
    errors: RefCell<Option<Errors>>,
}

impl Workload {
    /// Returns `None` for a story without adapters.
    pub(super) fn new(run: &Run) -> Option<Rc<Workload>> {
        run.setup.clients.iter().find_map(|client| client.adapter)?;
        let generator = generator(run.setup.check.as_ref()?, &run.setup.weights, true).ok()?.into();
        Some(Rc::new(Workload {
            driver: Driver::new(&run.phases),
            generator,
            own: RefCell::default(),
            errors: Some(Errors::default()).into(),
        }))
    }
}

pub(super) enum Operation {
    Generated(Value),
    /// A custom operation from the `[workload]` table, which the history omits.
    Own(&'static str),
}

pub(super) struct Adapter {
    run: Rc<Run>,
    workload: Rc<Workload>,
    member: &'static Member,
    pub(super) host: NodeId,
    program: Program,
    /// Its process, if it runs on a server.
    job: Option<Job>,
    /// The lines that it prints, and `None` at each of its ends.
    lines: UnboundedReceiver<Option<Vec<u8>>>,
    has_ended: bool,
}

impl cluster::Adapter for Adapter {
    type Op = Operation;

    fn next(&mut self, random: u64, bias: Bias) -> Operation {
        match self.run.setup.weights.draw_own(random) {
            Some(name) => Operation::Own(name),
            None => Operation::Generated(self.workload.generator.borrow_mut().next(
                &self.member.host.name,
                random,
                bias,
            )),
        }
    }

    fn note_unknown(&mut self, operation: &Operation) {
        if let Operation::Generated(_) = operation {
            self.workload.generator.borrow_mut().note_unknown();
        }
    }

    fn final_reads(&self) -> Vec<Operation> {
        self.workload.generator.borrow().final_reads().into_iter().map(final_read).collect()
    }

    async fn perform(&mut self, operation: &Operation, limit: Duration) -> Ending {
        match operation {
            Operation::Generated(operation) => {
                self.perform_generated(operation, Purpose::Workload, limit).await
            }
            Operation::Own(name) => {
                let is_answered = self.perform_own(name, limit).await;
                *self.workload.own.borrow_mut().entry(name).or_default() |= is_answered;
                if is_answered { Ending::Answered } else { Ending::Unknown }
            }
        }
    }

    async fn probe(&mut self, probe: &Probe, random: u64, keep: Keep, limit: Duration) {
        let Some(operation) = self.workload.generator.borrow_mut().probe(&probe.task, random) else { return };
        let is_running = self.run.log.clone().is_some_and(|log| self.prepare(&log)) && !self.has_ended;
        if is_running && probe.task == (Task::Reach { is_fresh: true }) {
            self.kill().await;
        }
        self.perform_generated(&operation, Purpose::Probe(keep), limit).await;
    }

    fn needs_restart(&self) -> bool {
        self.has_ended
    }

    fn continuation(&self, read: &Operation) -> Option<Operation> {
        let Operation::Generated(read) = read else { return None };
        self.workload.generator.borrow().continuation(&self.member.host.name, read).map(final_read)
    }

    fn should_read_again(&self, read: &Operation) -> bool {
        let (Operation::Generated(read), Some(log)) = (read, &self.run.log) else { return false };
        let name = &self.member.host.name;
        (self.workload.generator.borrow().is_behind(name, read) || log.history.is_behind(name))
            && log.may_catch_up(self.run.setup.deadline)
    }
}

fn final_read(mut read: Value) -> Operation {
    read["final"] = true.into();
    Operation::Generated(read)
}

impl Adapter {
    pub(super) fn start(
        run: &Rc<Run>,
        workload: &Rc<Workload>,
        member: &'static Member,
        server: Option<NodeId>,
    ) -> Adapter {
        let (sender, lines) = unbounded_channel();
        let ends = sender.clone();
        let startup = Rc::new(Startup::new(run, member, server));
        let of_lines = startup.clone();
        let program =
            run.program(member, &member.run).piped_stdin().on_exit(move |_| _ = ends.send(None)).on_line(
                move |stream, line| {
                    if let Some(line) = object_of(line).filter(|_| stream == Stream::Stdout) {
                        of_lines.succeed();
                        _ = sender.send(Some(line.to_vec()));
                    }
                },
            );
        let process =
            Process::new(&member.host.name, &member.host.group, Subject::Client, Expectation::Workload);
        let log = run.stage.add_process(process);
        server.inspect(|server| log.runs_on(*server));
        let program = output::on_end(program, &log.clone(), move |end| {
            // An adapter is killed at each timeout.
            if end.exit != Exit::Stopped {
                startup.count(&end);
                log.ended(End { is_supervised: true, ..end });
            }
        });
        let job = server.map(|server| run.world.run_on(server, program.clone()));
        let host = server.unwrap_or_else(|| run.world.exec(&member.host.name, program.clone()));
        Adapter {
            run: run.clone(),
            workload: workload.clone(),
            member,
            host,
            program,
            job,
            lines,
            has_ended: false,
        }
    }

    pub(super) async fn work(mut self, pace: Pace) {
        let workload = self.workload.clone();
        let orders = workload.driver.operate(&self.member.host.name, &mut self, pace).await;
        for (name, is_answered) in workload.own.take() {
            self.run.phases.record_rare_operation(name, is_answered);
        }
        for note in workload.errors.take().into_iter().flat_map(Errors::into_notes) {
            self.run.stage.evidence(|evidence| evidence.note(note));
        }
        workload.driver.finish(&self.member.host.name, &mut self, pace, orders).await;
    }

    /// Performs and records one operation. Returns how it has ended.
    async fn perform_generated(&mut self, operation: &Value, purpose: Purpose, limit: Duration) -> Ending {
        let (world, name) = (self.run.world, self.member.host.name.as_str());
        let log = self.run.log.clone().expect("a story with adapters has a check");
        if !self.prepare(&log) {
            return Ending::Failed;
        }
        // On the client's node, so that the trace shows the operation there.
        let (fields, line) = (self.run.setup.weights.recorded_call(operation), format!("{operation}\n"));
        let open = world.as_node(self.host, || log.call(name, fields, None, purpose));
        self.send(&line);
        let attempt = match self.receive(limit).await {
            None => log.abandon(&open),
            Some(line) => {
                let ended = Line::answer(name, &line, operation).and_then(|line| {
                    let role = line.role;
                    self.workload.errors.borrow_mut().iter_mut().for_each(|it| it.add(operation, &line));
                    let fields = self.run.setup.weights.recorded_end(operation, line.fields);
                    if role == Role::Answer {
                        self.workload.generator.borrow_mut().note_reply(name, operation, &fields);
                    }
                    world.as_node(self.host, || log.end(open, role, fields))
                });
                let Ok(attempt) = ended.inspect_err(|why| log.reject(name, &line, why)) else {
                    return Ending::Unknown;
                };
                attempt
            }
        };
        log.meter.add_operation(name, &attempt);
        log.meter.add_contacts(self.host, &attempt);
        attempt.ending
    }

    /// Performs a custom operation from the `[workload]` table. Returns whether it was answered.
    async fn perform_own(&mut self, operation: &str, limit: Duration) -> bool {
        if !self.run.log.clone().is_some_and(|log| self.prepare(&log)) {
            return false;
        }
        self.run.world.note_on(self.host, &format!("operation {operation}"));
        self.send(&format!("{}\n", json!({"op": operation})));
        let answer = self.receive(limit).await.unwrap_or_default();
        Line::parse(&self.member.host.name, &answer, Role::Answer).is_ok_and(|line| line.role == Role::Answer)
    }

    /// Handles any output or exit of the adapter since its last operation. Returns whether the adapter can
    /// run now.
    fn prepare(&mut self, log: &Log) -> bool {
        let name = &self.member.host.name;
        while let Ok(event) = self.lines.try_recv() {
            match event {
                Some(line) => {
                    log.reject(name, &line, "an adapter prints exactly one JSON line for each operation")
                }
                None => self.has_ended = true,
            }
        }
        self.job.is_none() || self.run.world.is_up(self.host)
    }

    fn send(&mut self, line: &str) {
        let (world, has_ended) = (self.run.world, std::mem::take(&mut self.has_ended));
        match &mut self.job {
            Some(job) => {
                if has_ended {
                    *job = world.run_on(self.host, self.program.clone());
                }
                job.write_stdin(line);
            }
            None => {
                world.restart(self.host);
                world.write_stdin(self.host, line);
            }
        }
    }

    async fn kill(&mut self) {
        self.job.as_ref().map_or_else(|| self.run.world.stop(self.host), Job::kill);
        while let Some(Some(_)) = self.lines.recv().await {}
        self.has_ended = true;
    }

    /// Returns the next line; `None` if the adapter has ended, or was killed for having none.
    async fn receive(&mut self, limit: Duration) -> Option<Vec<u8>> {
        let world = self.run.world;
        let mut was_paused = false;
        let line = loop {
            if let Ok(line) = timeout(limit, self.lines.recv()).await {
                break line.flatten();
            }
            // Killing a paused client would end its pause.
            if !std::mem::replace(&mut was_paused, world.is_paused(self.host)) && !was_paused {
                self.kill().await;
                break None;
            }
        };
        self.has_ended = line.is_none();
        line
    }
}
