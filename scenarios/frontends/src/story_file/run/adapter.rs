//! Clients that perform generated operations: each reads one as a JSON line, and prints its answer.
//!
//! An adapter that ends, or does not answer in time, is started again, and the outcome of its operation is unknown.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use serde_json::{Value, json};
use stormglass_check::printed::{Line, Role, error_text};
use stormglass_harness::internal::cluster::{
    self, Driver, ErrorSource, OpEnding, Pace, ProbeEnd, ProbeLog, Purpose, RehearsalStep,
};
use stormglass_harness::internal::recovery::{
    Attempt, DataAccess, OpCategory, OperationKind, Probe, ProbeOp, RequestClass,
};
use stormglass_harness::internal::verdict::{
    Expectation, MissingEvidence, Process, ProcessEnd, ProcessKind, ProcessLog,
};
use stormglass_harness::internal::workloads::generator::Bias;
use stormglass_sim::NodeId;
use stormglass_sim::process::{Exit, Job, Program, Stream};
use stormglass_sim::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use stormglass_sim::time::timeout;

use super::Run;
use super::adapter_startup::Startup;
use super::directed::{Directed, servers_of};
use crate::output;
use crate::story_file::member::Member;
use crate::story_file::operations::{Generator, Log, generator, object_of};

/// The least time between two looks at a paused adapter. The timeout of a call that is to be abandoned may be zero.
const PAUSE_POLL: Duration = Duration::from_millis(100);

/// What the adapters of a run share.
pub(super) struct Workload {
    pub(super) driver: Rc<Driver>,
    generator: RefCell<Generator>,
    /// Maps each custom `[workload]` operation that was attempted to whether it was ever answered.
    own: RefCell<BTreeMap<&'static str, bool>>,
}

impl Workload {
    /// Returns `None` for a story without adapters.
    pub(super) fn new(run: &Run) -> Option<Rc<Workload>> {
        run.setup.clients.iter().find_map(|client| client.adapter)?;
        let generator = generator(run.setup.check.as_ref()?, &run.setup.weights, true).ok()?.into();
        Some(Rc::new(Workload { driver: Driver::new(&run.phases), generator, own: RefCell::default() }))
    }

    pub(super) fn has_large_values(&self) -> bool {
        self.generator.borrow().has_large_values()
    }

    /// Returns the kinds of operations besides plain reads and writes.
    pub(super) fn kinds(&self, run: &Run) -> Vec<OperationKind> {
        let own = run
            .setup
            .weights
            .own_names()
            .map(|name| OperationKind { name: name.into(), category: OpCategory::BuiltIn });
        self.generator.borrow().kinds().into_iter().chain(own).collect()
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
    /// Why the current operation has no answer, as far as the adapter's other output shows.
    silence: Rc<RefCell<Option<String>>>,
}

/// An operation that has ended.
struct Performed {
    attempt: Attempt,
    /// What the adapter has printed for it.
    line: Option<Vec<u8>>,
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
        self.run.show_phase(&format!("{} begins its final reads", self.member.host.name));
        self.workload.generator.borrow().final_reads().into_iter().map(final_read).collect()
    }

    async fn perform(&mut self, operation: &Operation, limit: Duration) -> OpEnding {
        let performed = match operation {
            Operation::Generated(operation) => {
                self.perform_generated(operation, None, Purpose::Workload, limit).await
            }
            Operation::Own(name) => self.perform_own(name, limit).await,
        };
        let Some(Performed { attempt, .. }) = performed else { return OpEnding::Failed };
        self.count(&attempt);
        attempt.ending
    }

    fn class_of(&self, operation: &Operation) -> RequestClass {
        match operation {
            Operation::Generated(request) => {
                self.log().class_of(&self.run.setup.weights.recorded_call(request))
            }
            Operation::Own(name) => RequestClass::Read((*name).to_owned()),
        }
    }

    fn op_of_probe(&mut self, probe: &Probe, random: u64) -> Option<Operation> {
        let is_asked = |name: &&str| matches!(&probe.task, ProbeOp::Operation(asked) if asked == name);
        match self.run.setup.weights.own_names().find(is_asked) {
            Some(name) => Some(Operation::Own(name)),
            None => self.workload.generator.borrow_mut().probe(&probe.task, random).map(Operation::Generated),
        }
    }

    async fn probe(
        &mut self,
        probe: &Probe,
        operation: &Operation,
        keep: ProbeLog,
        limit: Duration,
    ) -> ProbeEnd {
        let run = self.run.clone();
        let server = run.setup.nodes.iter().position(|node| Some(&node.host.name) == probe.server.as_ref());
        let directed = server.filter(|_| servers_of(&run, self.member).len() > 1);
        // A directed read may reach a replica that is allowed to be stale.
        let is_unchecked = directed.is_some() && probe.task == ProbeOp::Read;
        let purpose = Purpose::Probe(if is_unchecked { ProbeLog::InTrace } else { keep });
        let performed = match operation {
            Operation::Own(name) => self.perform_own(name, limit).await,
            Operation::Generated(request) => self.perform_generated(request, directed, purpose, limit).await,
        };
        let Some(Performed { attempt, line }) = performed else {
            return ProbeEnd { ending: OpEnding::Failed, step: None };
        };
        if let (Operation::Own(name), true) = (operation, attempt.ending.is_answer()) {
            run.stage.context().evidence.note_probed_operation(name);
        }
        match probe.server.as_ref().and_then(|name| run.world.id(name)) {
            Some(server) => self.log().meter.add_request(self.host, server, &attempt),
            None => self.count(&attempt),
        }
        let step = run.stage.context().is_rehearsal().then(|| RehearsalStep {
            request: match operation {
                Operation::Own(name) => json!({"op": name}).to_string(),
                Operation::Generated(request) => request.to_string(),
            },
            answer: line.as_deref().map(text_of).or(attempt.error).unwrap_or_default(),
            ok: attempt.ending.is_answer(),
        });
        ProbeEnd { ending: attempt.ending, step }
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

fn text_of(line: &[u8]) -> String {
    String::from_utf8_lossy(line).into_owned()
}

/// Returns why an operation has not succeeded, if its line says so.
fn error_of(parsed: &Line, line: &[u8]) -> Option<String> {
    (parsed.role != Role::Answer).then(|| parsed.error.as_ref().map_or_else(|| text_of(line), error_text))
}

/// Keeps the run from passing if an adapter has died of a reply, unless the story expects that.
fn note_death(log: &ProcessLog, end: &ProcessEnd) {
    let Some(origin) = output::adapter_death(end.exit, &end.symptoms) else { return };
    let (class, error) = (origin.class().to_owned(), origin.message.unwrap_or_default());
    // An adapter that is an embedded store may give up with an assertion when its own disk fails.
    let is_deliberate =
        log.has_disk_fault() && (end.symptoms.origin.is_assertion() || end.symptoms.origin.message.is_none());
    if !log.expects(&error) && !is_deliberate {
        log.stage().context().evidence.add_gap(MissingEvidence::AdapterDied {
            name: log.role(),
            error,
            class,
        });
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
        let silence = Rc::new(RefCell::new(None));
        let (ignored, last_words, stage) = (silence.clone(), silence.clone(), run.stage.clone());
        let program = run
            .program(member, &member.run)
            .piped_stdin()
            .on_exit(move |_| _ = ends.send(None))
            .on_line(move |stream, line| {
                if let Some(line) = object_of(line).filter(|_| stream == Stream::Stdout) {
                    of_lines.succeed();
                    _ = sender.send(Some(line.to_vec()));
                } else if stream == Stream::Stdout && line.trim_ascii().first().is_some_and(|it| *it != b'{')
                {
                    let line = text_of(line);
                    stage
                        .context()
                        .evidence
                        .quote_error("adapters", &format!("ignored, no JSON object: {line}"));
                    ignored.replace(Some(format!("the adapter printed no JSON object, only: {line}")));
                }
            });
        let process =
            Process::new(&member.host.name, &member.host.group, ProcessKind::Client, Expectation::Workload);
        let log = ProcessLog::new(&run.stage, process.expecting(&member.expected_errors));
        server.inspect(|server| log.runs_on(*server));
        let program = output::on_end(program, &log.clone(), move |end| {
            // An adapter is killed at each timeout.
            if end.exit != Exit::Stopped {
                let last_line = end
                    .output
                    .lines()
                    .last()
                    .map(|line| format!(": {}", line.trim_start_matches([' ', '|'])));
                last_words.replace(Some(format!(
                    "the adapter ended with {}{}",
                    end.exit,
                    last_line.unwrap_or_default()
                )));
                startup.count(&end);
                note_death(&log, &end);
                log.ended(ProcessEnd { is_supervised: true, ..end });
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
            silence,
        }
    }

    pub(super) async fn work(mut self, pace: Pace) {
        let workload = self.workload.clone();
        let orders = workload.driver.operate(&self.member.host.name, &mut self, pace).await;
        for (name, is_answered) in workload.own.take() {
            self.run.phases.record_rare_operation(name, is_answered);
        }

        workload.driver.finish(&self.member.host.name, &mut self, pace, orders).await;
    }

    fn log(&self) -> Rc<Log> {
        self.run.log.clone().expect("a story with adapters has a check")
    }

    /// Counts an operation for which the adapter has chosen the server.
    fn count(&self, attempt: &Attempt) {
        self.log().meter.add_operation(&self.member.host.name, attempt);
        self.log().meter.add_contacts(self.host, attempt);
    }

    /// Performs and records one operation, which may be `directed` to the server at this position.
    async fn perform_generated(
        &mut self,
        operation: &Value,
        directed: Option<usize>,
        purpose: Purpose,
        limit: Duration,
    ) -> Option<Performed> {
        let (world, name, log) = (self.run.world, self.member.host.name.as_str(), self.log());
        self.prepare(&log).then_some(())?;
        // On the client's node, so that the trace shows the operation there.
        let fields = self.run.setup.weights.recorded_call(operation);
        let open = world.as_node(self.host, || log.call(name, fields, None, purpose));
        let line = match directed {
            Some(server) => {
                Directed::start(&self.run, self.member, self.host, server).ask(operation, limit).await
            }
            None => self.ask(operation, limit).await,
        };
        let Some(line) = line else {
            let error_source = self.source_of_silence();
            return Some(Performed {
                attempt: Attempt { error: Some(self.why_silent()), error_source, ..log.abandon(&open) },
                line: None,
            });
        };
        let parsed = match Line::parse(name, &line, Role::Answer) {
            Ok(parsed) => parsed,
            // An adapter need not work with other arguments than its story gives it.
            Err(_) if directed.is_some() => return None,
            Err(why) => {
                log.reject(name, &line, &why);
                return None;
            }
        };
        let ended = parsed.check_answer(operation).and_then(|()| {
            let (role, error) = (parsed.role, error_of(&parsed, &line));
            let fields = self.run.setup.weights.recorded_end(operation, parsed.fields);
            let attempt = world.as_node(self.host, || log.end(&open, role, fields.clone()))?;
            if role == Role::Answer && directed.is_none() {
                self.workload.generator.borrow_mut().note_reply(name, operation, &fields);
            }
            Ok(Attempt { error, ..attempt })
        });
        let attempt = match ended {
            Ok(attempt) => attempt,
            Err(_) if directed.is_some() => return None,
            Err(why) => log.reject_answer(name, &open, &line, &why),
        };
        log.history.misfits.end_run_if_decided();
        Some(Performed { attempt, line: Some(line) })
    }

    /// Performs a custom operation from the `[workload]` table.
    async fn perform_own(&mut self, name: &'static str, limit: Duration) -> Option<Performed> {
        self.workload.own.borrow_mut().entry(name).or_default();
        self.prepare(&self.log()).then_some(())?;
        let (world, called_at) = (self.run.world, self.run.world.now());
        world.note_on(self.host, &format!("operation {name}"));
        let line = self.ask(&json!({"op": name}), limit).await;
        let error_source = if line.is_some() { ErrorSource::Program } else { self.source_of_silence() };
        let error = match &line {
            Some(line) => Line::parse(&self.member.host.name, line, Role::Answer)
                .map_or_else(Some, |it| error_of(&it, line)),
            None => Some(self.why_silent()),
        };
        self.workload.own.borrow_mut().extend(error.is_none().then_some((name, true)));
        let ending = if error.is_none() { OpEnding::Answered } else { OpEnding::Unknown };
        let attempt = Attempt {
            name: name.into(),
            access: DataAccess::Read,
            large_bytes: 0,
            during: called_at..world.now(),
            ending,
            error,
            error_source,
        };
        Some(Performed { attempt, line })
    }

    async fn ask(&mut self, operation: &Value, limit: Duration) -> Option<Vec<u8>> {
        self.send(&format!("{operation}\n"));
        self.receive(limit).await
    }

    fn source_of_silence(&self) -> ErrorSource {
        if self.silence.borrow().is_some() { ErrorSource::Program } else { ErrorSource::Simulator }
    }

    fn why_silent(&self) -> String {
        self.silence.take().unwrap_or_else(|| "no answer in time".to_owned())
    }

    /// Handles any output or exit of the adapter since its last operation. Returns whether the adapter can
    /// run now.
    fn prepare(&mut self, log: &Log) -> bool {
        let name = &self.member.host.name;
        self.silence.take();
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
            let limit = if was_paused { limit.max(PAUSE_POLL) } else { limit };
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
