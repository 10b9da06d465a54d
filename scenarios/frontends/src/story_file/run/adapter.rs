//! Clients that perform generated operations: each reads one as a JSON line, and prints its answer.
//!
//! An adapter that ends, or does not answer in time, is started again, and the outcome of its operation is unknown.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use serde_json::{Value, json};

use stormglass_harness::internal::verdict::{End, Expectation, Process, Subject};
use stormglass_sim::NodeId;
use stormglass_sim::process::{Exit, Job, Program, Stream};
use stormglass_sim::sync::Semaphore;
use stormglass_sim::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use stormglass_sim::time::{sleep, timeout};

use super::Run;
use crate::output;
use crate::story_file::faults::STORM;
use crate::story_file::member::{Member, Pace};
use crate::story_file::operations::phases::{BURST, Load, Phases};
use crate::story_file::operations::{Generator, Line, Log, Role, object_of};
use crate::story_file::setup::Setup;

/// The least time for a final read, which may return much, and the pause before it is tried again.
pub(crate) const FINAL_TIMEOUT: Duration = Duration::from_secs(10);
pub(crate) const RETRY: Duration = Duration::from_secs(1);

/// The minimum delay before an adapter is restarted. It limits the CPU time spent on restarts.
pub(crate) const RESTART: Duration = Duration::from_millis(300);

/// How long to retry an unanswered final read under `Damage::HalfOrMore`. Servers with damaged data
/// may refuse to run, so the answer may never come.
const DAMAGED_TIMEOUT: Duration = Duration::from_secs(15);

/// How many nodes of one `[[node]]` table have lost data to faults.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Damage {
    /// No node has lost data. Every adapter must complete its final reads.
    #[default]
    None,
    /// Fewer than half have lost data. They may never recover, so only one adapter must complete
    /// its final reads.
    Minority,
    /// At least half have lost data. There may be no quorum, so all adapters may give up.
    HalfOrMore,
}

/// What the adapters of a run share.
pub(super) struct Workload {
    generator: RefCell<Generator>,
    /// How the load varies during this run. It is drawn on first use, after the startup that
    /// several seeds share, so that each seed gets its own phases.
    phases: OnceCell<Option<Phases>>,
    /// Maps each custom `[workload]` operation that was attempted to whether it was ever answered.
    own: RefCell<BTreeMap<&'static str, bool>>,
    is_paused: Cell<bool>,
    /// The number of adapters that have not paused yet.
    busy: Cell<usize>,
    /// Closed when the final reads begin.
    gate: Semaphore,
    damage: Cell<Damage>,
    /// Whether some adapter has completed its final reads.
    pub(super) has_final_reads: Cell<bool>,
    /// The number of final reads that were answered so far.
    pub(super) final_reads: Cell<u64>,
}

impl Workload {
    /// Returns `None` for a story without adapters.
    pub(super) fn new(setup: &Setup) -> Option<Rc<Workload>> {
        setup.clients.iter().find_map(|client| client.adapter)?;
        let generator = Generator::new(setup.check.as_ref()?).ok()?.into();
        Some(Rc::new(Workload {
            generator,
            phases: OnceCell::new(),
            own: RefCell::default(),
            is_paused: Cell::default(),
            busy: Cell::default(),
            gate: Semaphore::new(0),
            damage: Cell::default(),
            final_reads: Cell::default(),
            has_final_reads: Cell::default(),
        }))
    }

    fn load(&self, run: &Run) -> Load {
        let duration = run.setup.storm.as_ref().map_or(STORM, |storm| storm.after + storm.lasts);
        let phases = self.phases.get_or_init(|| Phases::draw(run.world, duration, &run.setup.weights));
        let load = if run.stage.storm_wants_reads() && !run.setup.weights.is_steady {
            Load::for_stale_reads(&run.setup.weights)
        } else {
            phases.as_ref().map(|phases| phases.at(run.world.now())).unwrap_or_default()
        };
        // The `progress` check needs clients that keep writing, so if it is enabled, replace a load
        // that has few writes with the default load.
        let lacks_writes = load.is_silent || load.bias.read_percent.is_some_and(|percent| percent > 50);
        let mut load = if lacks_writes && run.setup.progress.is_some() { Load::default() } else { load };
        load.bias.read_percent = load.bias.read_percent.or(run.setup.weights.read_percent);
        load
    }

    /// Ends the ordinary operations.
    pub(super) fn pause(&self) {
        self.is_paused.set(true);
    }

    /// Begins the final reads.
    pub(super) fn finish(&self, damage: Damage) {
        self.damage.set(damage);
        self.gate.close();
    }
}

pub(super) struct Adapter {
    run: Rc<Run>,
    member: &'static Member,
    pub(super) host: NodeId,
    program: Program,
    /// Its process, if it runs on a server.
    job: Option<Job>,
    /// The lines that it prints, and `None` at each of its ends.
    lines: UnboundedReceiver<Option<Vec<u8>>>,
    has_ended: bool,
}

impl Adapter {
    pub(super) fn start(run: &Rc<Run>, member: &'static Member, server: Option<NodeId>) -> Adapter {
        let (sender, lines) = unbounded_channel();
        let ends = sender.clone();
        let program =
            run.program(member, &member.run).piped_stdin().on_exit(move |_| _ = ends.send(None)).on_line(
                move |stream, line| {
                    if let Some(line) = object_of(line).filter(|_| stream == Stream::Stdout) {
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
                log.ended(End { is_supervised: true, ..end });
            }
        });
        let job = server.map(|server| run.world.run_on(server, program.clone()));
        let host = server.unwrap_or_else(|| run.world.exec(&member.host.name, program.clone()));
        Adapter { run: run.clone(), member, host, program, job, lines, has_ended: false }
    }

    pub(super) async fn work(mut self, pace: Pace, workload: Rc<Workload>) {
        let name = &self.member.host.name;
        let stream = self.run.world.stream(&format!("workload/{name}"));
        workload.busy.update(|busy| busy + 1);
        while self.run.stage.shares_start() {
            sleep(Duration::from_millis(10)).await;
        }
        loop {
            let pause = pace.pause.mul_f64(0.1 + stream.below(1_800_000) as f64 / 1e6);
            let is_prompted = self.wait(pause, workload.load(&self.run)).await;
            if workload.is_paused.get() {
                break;
            }
            let load = workload.load(&self.run);
            if load.is_silent && !is_prompted {
                continue;
            }
            let random = stream.next_u64();
            if let Some(own) = self.run.setup.weights.draw_own(random) {
                if self.run.stage.step_enabled(&format!("operations/{name}")) {
                    let is_answered = self.perform_own(own, pace.timeout).await;
                    *workload.own.borrow_mut().entry(own).or_default() |= is_answered;
                }
                continue;
            }
            let operation = workload.generator.borrow_mut().next(random, load.bias);
            if self.run.stage.step_enabled(&format!("operations/{name}"))
                && self.perform(&operation, pace.timeout).await == Role::Unknown
            {
                workload.generator.borrow_mut().unknown();
            }
        }
        workload.busy.update(|busy| busy - 1);
        _ = workload.gate.acquire().await;
        // An operation in flight could be acknowledged after the last read.
        while workload.busy.get() > 0 {
            sleep(RESTART).await;
        }
        // Require each custom operation to succeed once per campaign rather than once per run,
        // because all of its few attempts in one run may time out.
        for (name, is_answered) in workload.own.take() {
            let event = format!("the operation `{name}` is answered");
            self.run.stage.expect_event(&event);
            if is_answered {
                self.run.stage.sometimes(&event);
            } else {
                self.run.stage.evidence(|evidence| evidence.note(format!("no `{name}` was ever answered")));
            }
        }
        self.read_finally(pace, &workload).await;
    }

    async fn read_finally(&mut self, pace: Pace, workload: &Workload) {
        let reads = workload.generator.borrow().final_reads();
        for mut read in reads {
            read["final"] = true.into();
            let give_up_at = self.run.world.now() + DAMAGED_TIMEOUT.min(self.run.setup.deadline / 4);
            loop {
                let is_answered = self.perform(&read, pace.timeout.max(FINAL_TIMEOUT)).await == Role::Answer;
                if is_answered && !self.should_read_again() {
                    break;
                }
                sleep(RETRY).await;
                let may_give_up = match workload.damage.get() {
                    Damage::None => false,
                    Damage::Minority => workload.has_final_reads.get(),
                    Damage::HalfOrMore => {
                        // Time out only if the read is unanswered. A damaged server may refuse to
                        // answer, but a stale answer must still be retried and checked.
                        workload.has_final_reads.get() || !is_answered && self.run.world.now() >= give_up_at
                    }
                };
                if may_give_up {
                    return;
                }
            }
            workload.final_reads.update(|count| count + 1);
        }
        workload.has_final_reads.set(true);
    }

    /// Waits before the next operation. Returns whether the wait ended early because a fault began
    /// or ended.
    async fn wait(&self, pause: Duration, load: Load) -> bool {
        let pause = if load.is_burst { pause / BURST } else { pause };
        if self.has_ended || !load.follows_faults {
            sleep(if self.has_ended { pause.max(RESTART) } else { pause }).await;
            return false;
        }
        timeout(pause, self.run.stage.next_fault_change()).await.is_ok()
    }

    /// Returns whether the adapter's latest final read reached a replica that may still catch up.
    fn should_read_again(&self) -> bool {
        let name = &self.member.host.name;
        self.run.log.as_ref().is_some_and(|log| log.should_read_again(name, self.run.setup.deadline))
    }

    /// Performs and records one operation. Returns how it has ended.
    async fn perform(&mut self, operation: &Value, limit: Duration) -> Role {
        let (world, name) = (self.run.world, self.member.host.name.as_str());
        let log = self.run.log.clone().expect("a story with adapters has a check");
        if !self.prepare(&log) {
            return Role::Failure;
        }
        // On the client's node, so that the trace shows the operation there.
        let (fields, line) = (operation.as_object().cloned().unwrap_or_default(), format!("{operation}\n"));
        let open = world.as_node(self.host, || log.call(name, fields, None));
        self.send(&line);
        let Some(line) = self.receive(limit).await else { return Role::Unknown };
        let ended = Line::answer(name, &line, operation).and_then(|Line { role, fields, .. }| {
            world.as_node(self.host, || log.end(open, role, fields)).map(|()| role)
        });
        ended.unwrap_or_else(|why| reject(&log, name, &line, &why))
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
                self.job.as_ref().map_or_else(|| world.stop(self.host), Job::kill);
                while let Some(Some(_)) = self.lines.recv().await {}
                break None;
            }
        };
        self.has_ended = line.is_none();
        line
    }
}

fn reject(log: &Log, name: &str, line: &[u8], why: &str) -> Role {
    log.reject(name, line, why);
    Role::Unknown
}
