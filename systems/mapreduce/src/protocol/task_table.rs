//! The state of all map tasks or all reduce tasks: idle, running or completed (§3.2).

use std::collections::BTreeSet;
use std::time::Duration;

use crate::message::{Attempt, Counters, Culprit, WorkerId};

/// A running attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Running {
    pub(super) attempt: Attempt,
    pub(super) worker: WorkerId,
    pub(super) since: Duration,
}

/// The attempt whose output is that of the task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Winner {
    pub(super) attempt: Attempt,
    pub(super) worker: WorkerId,
    pub(super) counters: Counters,
}

#[derive(Debug, Clone, Default)]
pub(super) struct TaskState {
    /// The counters of the last winner. They stay if the winner's output is lost: reducers may have fetched
    /// all they need of it, so that the job ends before the task is repeated.
    pub(super) counters: Counters,
    pub(super) winner: Option<Winner>,
    pub(super) running: Vec<Running>,
    pub(super) failures: u32,
    /// The number of workers that fell silent during the task.
    pub(super) deaths: u32,
    /// The input on which the application failed, once per failure.
    pub(super) culprits: Vec<Culprit>,
    /// Addresses of workers that should not get the task: for a map task, because its output could not be
    /// fetched from them; for a reduce task, because they could not fetch its input.
    pub(super) avoid: Vec<String>,
}

impl TaskState {
    /// Returns whether this attempt of this worker is running.
    pub(super) fn is_running(&self, attempt: Attempt, worker: WorkerId) -> bool {
        self.running.iter().any(|running| (running.attempt, running.worker) == (attempt, worker))
    }
}

#[derive(Debug, Clone)]
pub(super) struct TaskTable {
    tasks: Vec<TaskState>,
    idle: BTreeSet<u32>,
    completed: u32,
    /// Tasks with one running attempt, by its start: the candidates for a backup task.
    without_backup: BTreeSet<(Duration, u32)>,
    /// The sum of the durations of completed attempts, and their number.
    took: (Duration, u32),
}

impl TaskTable {
    pub(super) fn new(count: u32) -> TaskTable {
        let tasks = (0..count).map(|_| TaskState::default()).collect();
        TaskTable {
            tasks,
            idle: (0..count).collect(),
            completed: 0,
            without_backup: BTreeSet::new(),
            took: (Duration::ZERO, 0),
        }
    }

    pub(super) fn get(&self, task: u32) -> Option<&TaskState> {
        self.tasks.get(task as usize)
    }

    pub(super) fn all(&self) -> impl Iterator<Item = (u32, &TaskState)> {
        (0..).zip(&self.tasks)
    }

    pub(super) fn idle(&self) -> &BTreeSet<u32> {
        &self.idle
    }

    pub(super) fn completed(&self) -> u32 {
        self.completed
    }

    pub(super) fn running(&self) -> usize {
        self.tasks.len() - self.idle.len() - self.completed as usize
    }

    pub(super) fn is_complete(&self) -> bool {
        self.completed as usize == self.tasks.len()
    }

    /// Returns the mean duration of completed attempts; `None` if there are none.
    pub(super) fn mean(&self) -> Option<Duration> {
        (self.took.1 > 0).then(|| self.took.0 / self.took.1)
    }

    /// Returns the tasks without a backup that have been running since `since` or longer, the longest first.
    pub(super) fn without_backup_since(&self, since: Duration) -> impl Iterator<Item = u32> {
        self.without_backup.range(..=(since, u32::MAX)).map(|(_, task)| *task)
    }

    pub(super) fn start(&mut self, task: u32, running: Running) {
        self.update(task, |state| state.running.push(running));
    }

    /// Completes a task. Returns the attempts that were running. `took` is the winner's duration, if it is
    /// known.
    pub(super) fn complete(&mut self, task: u32, winner: Winner, took: Option<Duration>) -> Vec<Running> {
        let mut ended = Vec::new();
        self.update(task, |state| {
            ended = std::mem::take(&mut state.running);
            state.counters.clone_from(&winner.counters);
            state.winner = Some(winner);
        });
        if let Some(took) = took {
            self.took = (self.took.0.saturating_add(took), self.took.1 + 1);
        }
        ended
    }

    /// Makes a completed task idle again.
    pub(super) fn reopen(&mut self, task: u32) {
        self.update(task, |state| state.winner = None);
    }

    /// Removes the running attempts for which `stays` returns `false`.
    pub(super) fn retain_running(&mut self, task: u32, stays: impl Fn(&Running) -> bool) {
        self.update(task, |state| state.running.retain(|running| stays(running)));
    }

    /// Sets the numbers of failures and deaths of all tasks to 0.
    pub(super) fn reset_failures(&mut self) {
        self.tasks.iter_mut().for_each(|state| (state.failures, state.deaths) = (0, 0));
    }

    /// Allows all workers to get any task.
    pub(super) fn clear_avoided(&mut self) {
        self.tasks.iter_mut().for_each(|state| state.avoid.clear());
    }

    /// Changes the state of a task, and the indexes accordingly.
    pub(super) fn update(&mut self, task: u32, change: impl FnOnce(&mut TaskState)) {
        let Some(state) = self.tasks.get_mut(task as usize) else { return };
        if let [running] = state.running.as_slice() {
            self.without_backup.remove(&(running.since, task));
        }
        let was_completed = state.winner.is_some();
        change(state);
        let is_completed = state.winner.is_some();
        self.completed = self.completed + u32::from(is_completed) - u32::from(was_completed);
        if let ([running], false) = (state.running.as_slice(), is_completed) {
            self.without_backup.insert((running.since, task));
        }
        if state.running.is_empty() && !is_completed {
            self.idle.insert(task);
        } else {
            self.idle.remove(&task);
        }
    }
}
