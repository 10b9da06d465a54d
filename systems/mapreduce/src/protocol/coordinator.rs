//! The coordinator's state (§3.2): assigns tasks, accepts one completion of each, and repeats those of dead
//! workers.
//!
//! The requests of workers are handled in `requests.rs`. Every change is a [`LogRecord`], applied in
//! `changes.rs` when it happens, and again after a restart.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::job::{Effects, Job, Memory, Now, Policy, Progress};
use super::record::LogRecord;
use super::task_table::{TaskState, TaskTable, Winner};
use crate::bugs::{self, Bug, Bugs};
use crate::message::{Attempt, Command, Counters, JobId, Reply, Task, WorkerId};

#[derive(Debug, Clone)]
pub(super) struct Worker {
    pub(super) address: String,
    /// When the last message of the worker arrived.
    pub(super) heard: Duration,
    pub(super) current: Option<(Task, Attempt)>,
    /// Whether a message arrived since the coordinator was started.
    pub(super) heard_since_start: bool,
    /// The number of failed fetches from this worker, by the worker that reported them.
    pub(super) complaints: BTreeMap<WorkerId, u32>,
    /// Whether the worker knows that the job has ended.
    pub(super) left: bool,
}

/// The coordinator's state.
#[derive(Debug, Clone)]
pub struct Coordinator {
    pub(super) job: Job,
    pub(super) policy: Policy,
    pub(super) bugs: Bugs,
    pub(super) epoch: u32,
    pub(super) attempts: u32,
    pub(super) maps: TaskTable,
    pub(super) reduces: TaskTable,
    pub(super) workers: BTreeMap<WorkerId, Worker>,
    pub(super) dead: BTreeSet<WorkerId>,
    /// For the address of each worker with copies of input files, the map tasks of these files.
    pub(super) local: BTreeMap<String, Vec<u32>>,
    /// Why the job has failed, and whether the application is the cause.
    pub(super) failed: Option<(String, bool)>,
    /// Whether reduce tasks could be assigned at the last request for a task.
    pub(super) reducing: bool,
    /// Whether inputs and outputs must still be checked before the job is done.
    is_unchecked: bool,
    pub(super) backups: u32,
    pub(super) retries: u32,
    /// The monotonic time of the last check for dead workers.
    ticked: Duration,
    /// The sum of the counters of all completions, which only [`Bug::CountsEveryCompletion`] uses.
    counted: BTreeMap<String, u64>,
}

impl Coordinator {
    /// Starts a job, or resumes it if there are records of earlier starts. All workers in the records count
    /// as heard at `now`.
    pub fn new(job: Job, policy: Policy, bugs: Bugs, records: &[LogRecord], now: Now) -> Coordinator {
        let mut local: BTreeMap<String, Vec<u32>> = BTreeMap::new();
        for (map, split) in (0..).zip(&job.splits) {
            let copies = job.inputs.get(split.input as usize).map_or(&[][..], |input| &input.copies);
            copies.iter().for_each(|address| local.entry(address.clone()).or_default().push(map));
        }
        let mut coordinator = Coordinator {
            maps: TaskTable::new(job.splits.len() as u32),
            reduces: TaskTable::new(job.reduces.max(1)),
            job,
            policy,
            bugs,
            epoch: 0,
            attempts: 0,
            workers: BTreeMap::new(),
            dead: BTreeSet::new(),
            local,
            failed: None,
            reducing: false,
            is_unchecked: false,
            backups: 0,
            retries: 0,
            ticked: now.monotonic,
            counted: BTreeMap::new(),
        };
        let time = coordinator.time(now);
        records.iter().for_each(|record| coordinator.apply(record, time));
        bugs::complete_running(&mut coordinator, bugs);
        coordinator.epoch += 1;
        coordinator.reset_failures();
        coordinator
    }

    /// Returns the record of this start. It must be durable before the first request is executed; otherwise
    /// two attempts could get the same id.
    pub fn started(&self) -> LogRecord {
        LogRecord::Started { job: self.job.fingerprint(), id: self.job.id, epoch: self.epoch }
    }

    /// Returns the id of the job.
    pub fn id(&self) -> JobId {
        self.job.id
    }

    /// Executes one request.
    pub fn step(&mut self, now: Now, command: &Command) -> Effects {
        let time = self.time(now);
        let mut persist = Vec::new();
        if let Some(worker) = command.worker().and_then(|id| self.workers.get_mut(&id)) {
            (worker.heard, worker.heard_since_start) = (time, true);
        }
        let reply = match command {
            Command::Join(join) => Reply::Joined(self.join(time, join, &mut persist)),
            Command::Ask(ask) => Reply::Assignment(Box::new(self.ask(time, ask.worker, &mut persist))),
            Command::Ping(ping) => Reply::Pong(self.ping(ping)),
            Command::Done(done) => Reply::Kept(self.done(time, done, &mut persist)),
            Command::Gone(gone) => {
                if !self.bugs.has(Bug::OnlySilenceTells) {
                    self.declare_dead_at(&gone.address, time, &mut persist);
                }
                Reply::Noted(())
            }
            Command::Failed(failed) => {
                self.task_failed(time, failed, &mut persist);
                Reply::Noted(())
            }
            Command::Locate(locate) => Reply::Located(self.locate(time, locate, &mut persist)),
        };
        Effects { persist, reply: Some(reply) }
    }

    /// Declares workers dead that have been silent for too long.
    pub fn tick(&mut self, now: Now) -> Effects {
        let time = self.time(now);
        let asleep = self.own_sleep(now.monotonic.saturating_sub(self.ticked));
        if asleep > Duration::ZERO {
            self.workers.values_mut().for_each(|worker| worker.heard = (worker.heard + asleep).min(time));
        }
        self.ticked = now.monotonic;
        let silent = |worker: &Worker| time.saturating_sub(worker.heard) > self.policy.dead_after;
        let dead = self.workers.iter().filter(|(_, worker)| silent(worker));
        let persist: Vec<LogRecord> = dead
            .map(|(id, worker)| LogRecord::Buried { worker: *id, at_work: worker.heard_since_start })
            .collect();
        persist.iter().for_each(|record| self.apply(record, time));
        Effects { persist, reply: None }
    }

    /// Returns how much of the pause between two checks must not count as silence of the workers, because the
    /// coordinator's own process was stopped or its machine slept. The usual interval does count, so that
    /// dead workers are found even if every pause is long.
    fn own_sleep(&self, pause: Duration) -> Duration {
        let was_asleep = pause > self.policy.dead_after / 2;
        let asleep = if was_asleep { pause - self.policy.look_every() } else { Duration::ZERO };
        bugs::own_sleep(self.bugs, pause, asleep)
    }

    /// Returns whether every output file is complete.
    pub fn is_done(&self) -> bool {
        if self.bugs.has(Bug::DoneAtAssignment) && self.maps.is_complete() && self.reduces.idle().is_empty() {
            return true;
        }
        self.reduces.is_complete() && !self.is_unchecked
    }

    /// Keeps the job from being done until its outputs were [`checked`](Coordinator::checked). No record says that
    /// they were, because they may change while no coordinator runs.
    pub fn require_check(&mut self) {
        self.is_unchecked = true;
    }

    /// Returns whether only the check of inputs and outputs keeps the job from being done.
    pub fn awaits_check(&self) -> bool {
        self.is_unchecked && self.reduces.is_complete() && self.failed.is_none()
    }

    /// Repeats the reduce tasks whose outputs the check has not found intact. If there are none, the job is done.
    pub fn checked(&mut self, now: Now, lost: &[u32]) -> Effects {
        let (time, mut persist) = (self.time(now), Vec::new());
        self.is_unchecked = !lost.is_empty();
        for &reduce in lost {
            self.record(LogRecord::OutputLost { reduce }, time, &mut persist);
        }
        Effects { persist, reply: None }
    }

    /// Stops the job for a reason other than its application, unless it has ended.
    pub fn stop(&mut self, why: String) {
        if !self.is_done() {
            self.failed.get_or_insert((why, false));
        }
    }

    /// Returns why the job has failed, if it has.
    pub fn failure(&self) -> Option<&str> {
        self.failed.as_ref().map(|(why, _)| why.as_str())
    }

    /// Returns whether the job has failed because of its application, and so would fail again.
    pub fn would_fail_again(&self) -> bool {
        self.failed.as_ref().is_some_and(|(_, application)| *application)
    }

    /// Returns whether all live workers know that the job has ended.
    pub fn all_left(&self) -> bool {
        self.workers.values().all(|worker| worker.left)
    }

    /// Returns the sum of the counters, with one attempt per task (§4.9).
    pub fn counters(&self) -> BTreeMap<String, u64> {
        if self.bugs.has(Bug::CountsEveryCompletion) {
            return self.counted.clone();
        }
        let mut sum = BTreeMap::new();
        let all = self.maps.all().chain(self.reduces.all());
        all.for_each(|(_, state)| add(&mut sum, &state.counters));
        sum
    }

    /// Returns the part of the state that an observer checks.
    pub fn memory(&self) -> Memory {
        let maps = self.maps.all().map(|(map, state)| (Task::Map(map), state));
        let all = maps.chain(self.reduces.all().map(|(reduce, state)| (Task::Reduce(reduce), state)));
        let mut memory = Memory { buried: self.dead.clone(), ..Memory::default() };
        for (task, state) in all {
            memory.winners.extend(state.winner.as_ref().map(|winner| (task, winner.attempt, winner.worker)));
            memory
                .running
                .extend(state.running.iter().map(|running| (task, running.attempt, running.worker)));
        }
        memory
    }

    /// Returns the progress of the job.
    pub fn progress(&self, now: Now) -> Progress {
        let time = self.time(now);
        let stragglers = |table: &TaskTable| {
            let limit = table.mean().and_then(|mean| time.checked_sub(mean * 2));
            limit.map_or(0, |since| table.without_backup_since(since).count())
        };
        Progress {
            maps: (self.maps.completed(), self.job.splits.len() as u32),
            reduces: (self.reduces.completed(), self.job.reduces),
            running: (self.maps.running() + self.reduces.running()) as u32,
            stragglers: (stragglers(&self.maps) + stragglers(&self.reduces)) as u32,
            workers: self.workers.len() as u32,
            backups: self.backups,
            retries: self.retries,
            buried: self.dead.len() as u32,
        }
    }

    fn time(&self, now: Now) -> Duration {
        if self.bugs.has(Bug::SilenceByWallClock) { now.wall } else { now.monotonic }
    }

    /// Returns the table of a task, and the task's number in it.
    pub(super) fn table(&mut self, task: Task) -> (&mut TaskTable, u32) {
        match task {
            Task::Map(map) => (&mut self.maps, map),
            Task::Reduce(reduce) => (&mut self.reduces, reduce),
        }
    }

    pub(super) fn state(&self, task: Task) -> Option<&TaskState> {
        match task {
            Task::Map(map) => self.maps.get(map),
            Task::Reduce(reduce) => self.reduces.get(reduce),
        }
    }

    pub(crate) fn is_completed(&self, task: Task) -> bool {
        self.state(task).is_some_and(|state| state.winner.is_some())
    }

    pub(crate) fn is_alive(&self, worker: WorkerId) -> bool {
        self.workers.contains_key(&worker)
    }

    /// Makes an attempt the winner of its task without a record, as only planted bugs do.
    pub(crate) fn replace_winner(
        &mut self,
        task: Task,
        attempt: Attempt,
        worker: WorkerId,
        counters: Counters,
    ) {
        let (table, number) = self.table(task);
        table.complete(number, Winner { attempt, worker, counters }, None);
    }

    /// Adds to the counters of [`Bug::CountsEveryCompletion`].
    pub(crate) fn count(&mut self, counters: &Counters) {
        add(&mut self.counted, counters);
    }
}

fn add(sum: &mut BTreeMap<String, u64>, counters: &Counters) {
    for (name, count) in counters {
        *sum.entry(name.clone()).or_default() += count;
    }
}
