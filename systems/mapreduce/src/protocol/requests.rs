//! The coordinator's handling of each request.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::coordinator::{Coordinator, Worker};
use super::record::LogRecord;
use super::task_table::{TaskState, TaskTable};
use crate::bugs::{self, Bug};
use crate::message::{
    Assignment, Attempt, Culprit, Done, Failed, JobInfo, Join, Joined, Kept, Locate, Located, Ping, Place,
    Pong, SEVERAL_FILES, Task, WorkerId,
};

/// A worker counts as a straggler once its task has taken this many times the mean duration.
const STRAGGLING: u32 = 10;

impl Coordinator {
    pub(super) fn record(&mut self, record: LogRecord, time: Duration, persist: &mut Vec<LogRecord>) {
        self.apply(&record, time);
        persist.push(record);
    }

    pub(super) fn join(&mut self, time: Duration, join: &Join, persist: &mut Vec<LogRecord>) -> Joined {
        if self.dead.contains(&join.worker) {
            return Joined::Buried;
        }
        if !self.is_alive(join.worker) {
            // An earlier worker at this address has ended, and its files were deleted.
            self.declare_dead_at(&join.address, time, persist);
            let (worker, address) = (join.worker, join.address.clone());
            self.record(LogRecord::Joined { worker, address }, time, persist);
        }
        Joined::Welcome(JobInfo {
            job: self.job.id,
            app: self.job.app.clone(),
            args: self.job.args.clone(),
            maps: self.job.splits.len() as u32,
            reduces: self.job.reduces,
            ping_every: self.policy.ping_every,
        })
    }

    /// Declares all workers dead that joined with this address.
    pub(super) fn declare_dead_at(&mut self, address: &str, time: Duration, persist: &mut Vec<LogRecord>) {
        let dead = self.workers.iter().filter(|(_, worker)| worker.address == address);
        let dead: Vec<(WorkerId, bool)> = dead.map(|(id, worker)| (*id, worker.heard_since_start)).collect();
        for (worker, at_work) in dead {
            self.record(LogRecord::Buried { worker, at_work }, time, persist);
        }
    }

    pub(super) fn ask(&mut self, time: Duration, id: WorkerId, persist: &mut Vec<LogRecord>) -> Assignment {
        let has_ended = self.is_done() || self.failed.is_some();
        let Some(worker) = self.workers.get_mut(&id) else {
            return if has_ended { Assignment::Exit } else { Assignment::UnknownWorker };
        };
        if has_ended {
            worker.left = true;
            return Assignment::Exit;
        }
        // The reply with this assignment was lost.
        if let Some((task, attempt)) = worker.current {
            return self.assignment(task, attempt);
        }
        let Some(task) = self.choose(time, id) else { return Assignment::Wait };
        let attempt = Attempt { epoch: self.epoch, number: self.attempts };
        self.attempts += 1;
        self.record(LogRecord::Assigned { task, attempt, worker: id }, time, persist);
        self.assignment(task, attempt)
    }

    /// Chooses an idle task, preferably one whose input is on the worker's own disk (§3.4), or else a backup
    /// task (§3.6).
    fn choose(&mut self, time: Duration, id: WorkerId) -> Option<Task> {
        let all_assigned = self.maps.idle().is_empty();
        let may_reduce =
            self.maps.is_complete() || bugs::starts_reducing(self.bugs, all_assigned, self.reducing);
        if !may_reduce && !all_assigned {
            return self.idle_map(id).map(Task::Map);
        }
        self.reducing = may_reduce;
        let worker = self.workers.get(&id)?;
        let mut idle = self.reduces.idle().iter().filter(|_| may_reduce);
        match idle.find(|reduce| self.may_get(worker, &self.reduces, **reduce)) {
            Some(reduce) => Some(Task::Reduce(*reduce)),
            None => self.choose_backup(time, id),
        }
    }

    /// Chooses the slowest task that another worker executes alone, if it is slow enough for a backup task.
    fn choose_backup(&self, time: Duration, id: WorkerId) -> Option<Task> {
        let worker = self.workers.get(&id)?;
        let backups = self.policy.backups.filter(|_| !self.bugs.has(Bug::NoBackups))?;
        let table = if self.maps.is_complete() { &self.reduces } else { &self.maps };
        let limit = backups.least.max(table.mean()? * backups.percent_of_mean / 100);
        let mut slow = table.without_backup_since(time.checked_sub(limit)?);
        let has_task = |task: u32| {
            table.get(task).is_some_and(|state| state.running.iter().any(|running| running.worker == id))
        };
        let slow = slow.find(|task| !has_task(*task) && self.may_get(worker, table, *task))?;
        Some(if self.maps.is_complete() { Task::Reduce(slow) } else { Task::Map(slow) })
    }

    fn idle_map(&self, id: WorkerId) -> Option<u32> {
        let worker = self.workers.get(&id)?;
        let may_get = |map: &u32| self.may_get(worker, &self.maps, *map);
        let idle = self.maps.idle();
        let local = self.local.get(&worker.address).into_iter().flatten();
        let local = local.copied().find(|map| idle.contains(map) && may_get(map));
        local.or_else(|| idle.iter().copied().find(may_get))
    }

    fn may_get(&self, worker: &Worker, table: &TaskTable, task: u32) -> bool {
        table.get(task).is_some_and(|state| self.may_execute(worker, state))
    }

    /// Returns whether a worker may get a task: not if it should avoid the task and another worker need not.
    /// A straggler is no such alternative: what kept the first worker from the task may have passed long before it is free.
    fn may_execute(&self, worker: &Worker, state: &TaskState) -> bool {
        let avoids = |worker: &Worker| state.avoid.contains(&worker.address);
        !avoids(worker) || self.workers.values().all(|other| avoids(other) || self.is_straggler(other, state))
    }

    /// The limit doubles with each failure of the `avoided` task. Two workers that cannot reach each other would otherwise
    /// keep retrying their own tasks, and never try each other's.
    fn is_straggler(&self, worker: &Worker, avoided: &TaskState) -> bool {
        let (Some(backups), Some((task, attempt))) = (self.policy.backups, worker.current) else {
            return false;
        };
        let mean = self.maps.mean().max(self.reduces.mean()).unwrap_or_default();
        let first_limit = (mean * STRAGGLING).max(backups.least).max(self.policy.ping_every);
        let limit =
            first_limit.saturating_mul(2u32.saturating_pow(avoided.avoid.len().saturating_sub(1) as u32));
        let mut attempts = self.state(task).into_iter().flat_map(|state| &state.running);
        attempts
            .any(|running| running.attempt == attempt && worker.heard.saturating_sub(running.since) > limit)
    }

    fn assignment(&self, task: Task, attempt: Attempt) -> Assignment {
        let skipped = self.skipped(task);
        match task {
            Task::Map(map) => {
                let mut split = self.job.splits[map as usize];
                let mut input = self.job.inputs[split.input as usize].clone();
                if self.job.several_files(map).is_some() {
                    // Without a path, a worker of an earlier version cannot open a copy of the first file either.
                    split.input = SEVERAL_FILES;
                    input.path.clear();
                }
                let records = skipped.into_iter().filter_map(|culprit| match culprit {
                    Culprit::Record(offset) => Some(offset),
                    Culprit::Key(_) => None,
                });
                Assignment::Map { map, attempt, split, input, skip: records.collect() }
            }
            Task::Reduce(reduce) => {
                let keys = skipped.into_iter().filter_map(|culprit| match culprit {
                    Culprit::Key(key) => Some(key),
                    Culprit::Record(_) => None,
                });
                Assignment::Reduce { reduce, attempt, skip: keys.collect() }
            }
        }
    }

    /// Returns the input on which so many attempts have failed that further ones skip it.
    fn skipped(&self, task: Task) -> BTreeSet<Culprit> {
        let (Some(after), Some(state)) = (self.policy.skip_after, self.state(task)) else {
            return BTreeSet::new();
        };
        let failures = |culprit: &Culprit| state.culprits.iter().filter(|known| *known == culprit).count();
        state.culprits.iter().filter(|culprit| failures(culprit) >= after as usize).cloned().collect()
    }

    pub(super) fn ping(&self, ping: &Ping) -> Pong {
        let Some(worker) = self.workers.get(&ping.worker) else { return Pong::UnknownWorker };
        if ping.running.is_none() || worker.current == ping.running { Pong::Continue } else { Pong::Cancel }
    }

    /// Completes a task, if the attempt is running. A repeated report gets the same reply as the first.
    pub(super) fn done(&mut self, time: Duration, done: &Done, persist: &mut Vec<LogRecord>) -> Kept {
        if self.accepts(done) {
            let attempt = |state: &TaskState| {
                state
                    .running
                    .iter()
                    .find(|running| running.attempt == done.attempt)
                    .map(|running| running.since)
            };
            let since = self.state(done.task).and_then(attempt).unwrap_or(time);
            let Done { worker, task, attempt, counters } = done.clone();
            let took = time.saturating_sub(since);
            self.record(LogRecord::Completed { task, attempt, worker, counters, took }, time, persist);
        } else {
            bugs::use_ignored_completion(self, self.bugs, done);
        }
        let winner = self.state(done.task).and_then(|state| state.winner.as_ref());
        Kept(winner.is_some_and(|winner| (winner.attempt, winner.worker) == (done.attempt, done.worker)))
    }

    fn accepts(&self, done: &Done) -> bool {
        if self.bugs.has(Bug::LateCompletionAccepted) {
            return self.state(done.task).is_some_and(|state| state.winner.is_none());
        }
        self.is_running(done.task, done.attempt, done.worker)
    }

    fn is_running(&self, task: Task, attempt: Attempt, worker: WorkerId) -> bool {
        self.state(task).is_some_and(|state| state.is_running(attempt, worker))
    }

    pub(super) fn task_failed(&mut self, time: Duration, failed: &Failed, persist: &mut Vec<LogRecord>) {
        if self.is_running(failed.task, failed.attempt, failed.worker) {
            let Failed { task, attempt, culprit, why, .. } = failed.clone();
            self.record(LogRecord::Failed { task, attempt, culprit, why }, time, persist);
        }
    }

    pub(super) fn locate(
        &mut self,
        time: Duration,
        locate: &Locate,
        persist: &mut Vec<LogRecord>,
    ) -> Located {
        let task = Task::Reduce(locate.reduce);
        if !self.is_running(task, locate.attempt, locate.worker) {
            return Located::Cancel;
        }
        let cannot_fetch =
            !self.bugs.has(Bug::FetchFailureIgnored) && self.report_lost(time, locate, persist);
        if cannot_fetch || (locate.waits && self.is_needed_for_a_map(locate.worker)) {
            self.record(LogRecord::Revoked { task, attempt: locate.attempt }, time, persist);
            return Located::Cancel;
        }
        let mut places: BTreeMap<WorkerId, Vec<(u32, Attempt)>> = BTreeMap::new();
        for (map, state) in self.maps.all() {
            if let Some(winner) = &state.winner {
                places.entry(winner.worker).or_default().push((map, winner.attempt));
            }
        }
        let here = |(worker, maps)| {
            // The worker is alive unless a bug is planted.
            let address = self.workers.get(&worker).map_or_else(String::new, |worker| worker.address.clone());
            Place { address, maps }
        };
        Located::Here { places: places.into_iter().map(here).collect(), of: self.parts_to_fetch() }
    }

    fn parts_to_fetch(&self) -> u32 {
        let starts_early = self.bugs.has(Bug::ReducesAtAssignment);
        if starts_early { self.maps.completed() } else { self.job.splits.len() as u32 }
    }

    /// Returns whether a map task must be repeated that this worker may execute and no free worker may.
    fn is_needed_for_a_map(&self, id: WorkerId) -> bool {
        let Some(worker) = self.workers.get(&id) else { return false };
        let idle = self.maps.idle().iter().filter_map(|map| self.maps.get(*map));
        let mut idle = idle.filter(|state| self.may_execute(worker, state));
        let is_unavailable =
            |other: &Worker, state: &TaskState| other.current.is_some() || !self.may_execute(other, state);
        idle.any(|state| self.workers.values().all(|other| is_unavailable(other, state)))
    }
}
