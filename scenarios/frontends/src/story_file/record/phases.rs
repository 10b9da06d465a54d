//! The phases of a recording: the opening probes, the workload, the recovery, its probes, and the final reads.
#![expect(clippy::disallowed_methods, reason = "a recording runs outside every world")]

use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::{self, sleep};
use std::time::Duration;

use stormglass_check::Deadline;
use stormglass_check::recording::Phase;
use stormglass_harness::internal::cluster::RESTART;
use stormglass_harness::internal::recovery::{Probe, ProbeOp, ProbeRounds, ProbeScope, ProbeStep};
use stormglass_harness::internal::workloads::generator::OpMix;
use stormglass_harness::internal::{Progress, Stopwatch};

use super::adapter::Adapter;
use super::session::{Job, Session, TICK};

/// How often the progress is printed if stderr is no terminal.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

/// The most rounds of opening probes, and the pause between them.
const SURVEYS: u32 = 3;
const SURVEY_PAUSE: Duration = Duration::from_millis(400);

/// The least time for which adapters may keep exiting, because their cluster is not up yet.
const MIN_STARTUP: Duration = Duration::from_secs(10);

/// The thread of an adapter. It lasts for the whole recording, because its process ends with it.
struct Worker {
    jobs: Sender<Job>,
    done: Receiver<()>,
}

struct Phases<'a> {
    session: &'a Session<'a>,
    workers: Vec<Worker>,
    progress: Progress,
}

pub(super) fn run(session: &Session<'_>) -> Result<(), String> {
    thread::scope(|scope| {
        let start = |launch| {
            let (jobs, queue) = channel();
            let (report, done) = channel();
            scope.spawn(move || {
                let mut adapter = Adapter::new(launch);
                for job in queue {
                    session.execute(&mut adapter, job);
                    _ = report.send(());
                }
            });
            Worker { jobs, done }
        };
        let workers = session.plan.adapters.iter().map(start).collect();
        Phases { session, workers, progress: Progress::of_messages(PROGRESS_INTERVAL) }.run()
    })?;
    session.finish()
}

impl Phases<'_> {
    fn run(&self) -> Result<(), String> {
        let session = self.session;
        if !self.open() {
            session.end_if_never_started();
            return Ok(());
        }
        session.state().journal.begin(Phase::Workload)?;
        self.execute(&Job::Work(Deadline::after(session.times.time)), |_| true);
        self.pause();
        // A probe that overwrites a key would hide the loss of its value.
        if matches!(session.plan.mix, OpMix::Registers | OpMix::CasRegisters | OpMix::RwRegister) {
            self.read_back()?;
        }
        session.state().journal.begin(Phase::Recovered)?;
        self.probe();
        // Replicas that may lag get as much time for the writes of the probes as for the others.
        let rules = &session.plan.rules;
        if rules.needs_complete_history() || rules.due_writes(&[]).is_some() {
            self.pause();
        }
        self.read_back()
    }

    fn pause(&self) {
        if !self.session.has_ended() {
            self.show("waiting for the recovery");
            sleep(self.session.times.recovery);
        }
    }

    fn read_back(&self) -> Result<(), String> {
        let session = self.session;
        session.state().journal.begin(Phase::FinalReads)?;
        let due = session.plan.rules.due_writes(&session.state().journal.recording.operations).map(Arc::new);
        self.execute(&Job::ReadBack(due), |index| session.state().journal.recording.needs_read_back(index));
        Ok(())
    }

    /// Finds out what works before the faults. Returns whether anything does.
    fn open(&self) -> bool {
        let session = self.session;
        let deadline = Deadline::after(session.times.time);
        let startup = Deadline::after(session.times.final_timeout.max(MIN_STARTUP));
        // The cluster may still be starting.
        loop {
            self.execute(&Job::Probe(ProbeOp::Read), |_| true);
            if session.state().answered > 0 {
                break;
            }
            if startup.has_passed() {
                session.end_if_never_started();
            }
            if !session.wait(RESTART, deadline) {
                return false;
            }
        }
        // A server that is still starting, or fails once, must not be taken for a follower.
        for _ in 1..SURVEYS {
            if self.survey() || !session.wait(SURVEY_PAUSE, deadline) {
                return true;
            }
        }
        self.survey();
        true
    }

    /// Has each adapter write and read. Returns whether all of these succeeded, except for adapters that have timed out.
    fn survey(&self) -> bool {
        let session = self.session;
        let unanswered = || {
            let state = session.state();
            state.journal.recording.operations.len() - state.answered
        };
        let is_responsive =
            |index: usize| !session.state().timed_out.contains(&session.plan.adapters[index].name);
        let before = unanswered();
        let ProbeScope { kinds, is_read_only, .. } =
            session.state().journal.recording.availability.scope.clone();
        // Only a second success of each shows that several servers work at the same time.
        for task in [ProbeOp::Write, ProbeOp::Write, ProbeOp::Read] {
            if task == ProbeOp::Read || !is_read_only {
                self.execute(&Job::Probe(task), is_responsive);
            }
        }
        // These work on the key of the latest write, so the adapters take turns.
        for index in (0..self.workers.len()).filter(|index| !is_read_only && is_responsive(*index)) {
            for task in kinds.iter().flat_map(|kind| [ProbeOp::Write, ProbeOp::Operation(kind.name.clone())])
            {
                self.execute(&Job::Probe(task), |other| other == index);
            }
        }
        unanswered() == before
    }

    /// Performs the probes that the recovery rule asks for.
    fn probe(&self) {
        let session = self.session;
        let targets = &session.plan.setup.adapters;
        let clock = Stopwatch::start();
        let timeout = session.times.final_timeout;
        let mut probes =
            ProbeRounds::new(&session.state().journal.recording.availability, Duration::ZERO, timeout);
        let has_outage =
            || session.state().journal.recording.availability.outages().iter().any(|it| it.prevents_pass);
        while !session.has_ended() {
            let next = probes.next(&session.state().journal.recording.availability, clock.elapsed());
            match next {
                Some(ProbeStep::Probe(Probe { client, task, .. })) => {
                    let chosen = targets.iter().position(|it| it.client == client);
                    self.execute(&Job::Probe(task), |index| Some(index) == chosen);
                }
                Some(ProbeStep::Pause(pause)) if clock.elapsed() < timeout || !has_outage() => sleep(pause),
                _ => return,
            }
        }
    }

    /// Gives a job to the chosen adapters, and waits for them.
    fn execute(&self, job: &Job, is_chosen: impl Fn(usize) -> bool) {
        let chosen = self.workers.iter().enumerate().filter(|(index, _)| is_chosen(*index));
        let busy = Vec::from_iter(chosen.filter(|(_, worker)| worker.jobs.send(job.clone()).is_ok()));
        for (_, worker) in busy {
            while worker.done.recv_timeout(TICK) == Err(RecvTimeoutError::Timeout) {
                match job {
                    Job::Probe(_) => self.show("probing"),
                    Job::Work(end) => self.show(&format!("{:.0} s left", end.left().as_secs_f64())),
                    Job::ReadBack(_) => self.show("final reads"),
                }
            }
        }
    }

    fn show(&self, phase: &str) {
        let state = self.session.state();
        let operations = state.journal.recording.operations.len();
        self.progress.message(format!("{operations} operations, {} answered; {phase}", state.answered));
    }
}
