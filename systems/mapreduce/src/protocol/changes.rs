//! The effect of each [`LogRecord`] on the coordinator's state.

use std::collections::BTreeMap;
use std::time::Duration;

use super::coordinator::{Coordinator, Worker};
use super::record::LogRecord;
use super::task_table::{Running, TaskState, Winner};
use crate::bugs::Bug;
use crate::message::{Attempt, Culprit, Task, WorkerId};

impl Coordinator {
    /// Changes the state as a record says.
    pub(super) fn apply(&mut self, record: &LogRecord, time: Duration) {
        match record {
            LogRecord::Started { id, epoch, .. } => (self.job.id, self.epoch) = (*id, *epoch),
            LogRecord::Joined { worker, address } => {
                let joined = Worker {
                    address: address.clone(),
                    heard: time,
                    current: None,
                    heard_since_start: false,
                    complaints: BTreeMap::new(),
                    left: false,
                };
                self.workers.insert(*worker, joined);
            }
            LogRecord::Assigned { task, attempt, worker } => {
                let running = Running { attempt: *attempt, worker: *worker, since: time };
                self.backups += u32::from(self.state(*task).is_some_and(|state| !state.running.is_empty()));
                let (table, number) = self.table(*task);
                table.start(number, running);
                if let Some(worker) = self.workers.get_mut(worker) {
                    worker.current = Some((*task, *attempt));
                }
            }
            LogRecord::Completed { task, attempt, worker, counters, took } => {
                self.count(counters);
                let winner = Winner { attempt: *attempt, worker: *worker, counters: counters.clone() };
                let (table, number) = self.table(*task);
                let ended = table.complete(number, winner, Some(*took));
                ended.iter().for_each(|running| self.release(running));
            }
            LogRecord::Failed { task, attempt, culprit, why } => {
                self.apply_failure(*task, *attempt, culprit, why);
            }
            LogRecord::Revoked { task, attempt } => self.revoke(*task, *attempt),
            LogRecord::Buried { worker, at_work } => self.remove_worker(*worker, *at_work),
            LogRecord::OutputLost { reduce } => self.reopen_reduce(*reduce),
        }
    }

    /// Makes a completed reduce task idle, so that it is repeated. Once all reduce tasks are complete, the map tasks of
    /// workers that die are no longer repeated. This task needs their outputs again, so they become idle too.
    fn reopen_reduce(&mut self, reduce: u32) {
        if self.reduces.is_complete() {
            let dead = self.dead.clone();
            self.reopen_maps(|worker| dead.contains(&worker));
        }
        self.reduces.reopen(reduce);
        self.retries += 1;
        let mut failures = 0;
        self.reduces.update(reduce, |state| {
            state.failures += 1;
            failures = state.failures;
        });
        self.fail_job_after(Task::Reduce(reduce), failures, "its output file was removed or changed", false);
    }

    /// Makes the completed map tasks of dead workers idle.
    fn reopen_maps(&mut self, is_dead: impl Fn(WorkerId) -> bool) {
        if self.bugs.has(Bug::DeadMapsKept) {
            return;
        }
        let is_lost = |state: &TaskState| state.winner.as_ref().is_some_and(|winner| is_dead(winner.worker));
        let lost: Vec<u32> =
            self.maps.all().filter(|(_, state)| is_lost(state)).map(|(map, _)| map).collect();
        for map in lost {
            self.maps.reopen(map);
            self.retries += 1;
        }
    }

    fn apply_failure(&mut self, task: Task, attempt: Attempt, culprit: &Option<Culprit>, why: &str) {
        let skip_after = self.policy.skip_after;
        let mut failures = 0;
        self.revoke(task, attempt);
        let (table, number) = self.table(task);
        table.update(number, |state| {
            state.culprits.extend(culprit.clone());
            let is_skipped = skip_after.zip(culprit.as_ref()).is_some_and(|(after, culprit)| {
                state.culprits.iter().filter(|known| *known == culprit).count() == after as usize
            });
            // From now on the next attempt skips this input, and has not failed yet.
            state.failures = if is_skipped { 0 } else { state.failures + 1 };
            failures = state.failures;
        });
        self.retries += 1;
        self.fail_job_after(task, failures, why, culprit.is_some());
    }

    /// Fails the job if a task has failed too often. `application` says whether the application was the last
    /// cause.
    fn fail_job_after(&mut self, task: Task, failures: u32, why: &str, application: bool) {
        if failures >= self.policy.max_failures {
            let why = || format!("{task} has failed {failures} times, the last time: {why}");
            self.failed.get_or_insert_with(|| (why(), application));
        }
    }

    /// Ends a running attempt and frees its worker.
    fn revoke(&mut self, task: Task, attempt: Attempt) {
        let (table, number) = self.table(task);
        let running = table.get(number).map_or(Vec::new(), |state| state.running.clone());
        table.retain_running(number, |running| running.attempt != attempt);
        running.iter().filter(|running| running.attempt == attempt).for_each(|running| self.release(running));
    }

    /// Allows the worker of an ended attempt to get another task.
    fn release(&mut self, ended: &Running) {
        if let Some(worker) = self.workers.get_mut(&ended.worker) {
            worker.current = worker.current.filter(|(_, attempt)| *attempt != ended.attempt);
        }
    }

    /// Removes a dead worker. Its running attempts and completed map tasks are void; the output of completed
    /// reduce tasks is in the store (§3.3).
    fn remove_worker(&mut self, id: WorkerId, at_work: bool) {
        self.workers.remove(&id);
        self.dead.insert(id);
        // The outputs that reducers could not fetch may have been this worker's.
        self.reduces.clear_avoided();
        if !self.reduces.is_complete() {
            self.reopen_maps(|worker| worker == id);
        }
        for task in self.tasks_of(id) {
            let (table, number) = self.table(task);
            table.retain_running(number, |running| running.worker != id);
            let mut deaths = 0;
            table.update(number, |state| {
                state.deaths += u32::from(at_work);
                deaths = state.deaths;
            });
            self.retries += 1;
            self.fail_job_after(task, deaths, "its worker died", false);
        }
    }

    fn tasks_of(&self, id: WorkerId) -> Vec<Task> {
        let has_attempt = |state: &TaskState| state.running.iter().any(|running| running.worker == id);
        let maps = self.maps.all().filter(|(_, state)| has_attempt(state)).map(|(map, _)| Task::Map(map));
        let reduces = self.reduces.all().filter(|(_, state)| has_attempt(state));
        maps.chain(reduces.map(|(reduce, _)| Task::Reduce(reduce))).collect()
    }

    /// Forgets failures at a start: the cause may have been repaired.
    pub(super) fn reset_failures(&mut self) {
        self.failed = None;
        self.maps.reset_failures();
        self.reduces.reset_failures();
    }
}
