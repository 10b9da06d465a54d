//! What an observer sees of coordinator, workers and store, and the state that it keeps.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::time::Duration;

use stormglass_base::probe::{self, Property, Violation};

use crate::message::{Attempt, JobId, Task, WorkerId};
use crate::protocol::{LogRecord, Memory};

/// The result of a sequential run of the job.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Expected {
    /// The content of each output.
    pub output: BTreeMap<u32, Vec<u8>>,
    /// The counters.
    pub counters: BTreeMap<String, u64>,
}

/// One observed event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Observation {
    /// The story states the expected result.
    Expects(Expected),
    /// A coordinator is about to serve.
    Started {
        /// The id of the job.
        job: JobId,
        /// The number of map tasks.
        maps: u32,
        /// The number of reduce tasks.
        reduces: u32,
        /// Whether backup tasks are allowed.
        backups: bool,
        /// The time after which a silent worker is declared dead.
        dead_after: Duration,
        /// The state restored from the checkpoint.
        memory: Memory,
    },
    /// The coordinator's state has changed, durably if it has a checkpoint.
    Recorded(LogRecord),
    /// The coordinator received a message of a worker.
    Heard {
        /// The worker.
        worker: WorkerId,
        /// The time by the coordinator's monotonic clock.
        at: Duration,
    },
    /// The coordinator is about to declare a worker dead for its silence.
    GivenUp {
        /// The worker.
        worker: WorkerId,
        /// The time by the coordinator's monotonic clock.
        at: Duration,
    },
    /// The coordinator tells a reducer where the output of a map task is.
    Located {
        /// The map task.
        map: u32,
        /// The attempt that made the output.
        attempt: Attempt,
    },
    /// A worker has executed an attempt and is about to publish its output.
    CarriedOut {
        /// The id of the job. Attempts for an earlier job, which a worker may still execute, are not checked.
        job: JobId,
        /// What.
        task: Task,
        /// The attempt.
        attempt: Attempt,
        /// For a reduce task, the merged parts, by map task and attempt.
        consumed: Vec<(u32, Attempt)>,
        /// For a reduce task, its output.
        output: Vec<u8>,
    },
    /// The store is about to give an attempt's output its final name.
    Committing {
        /// The reduce task.
        reduce: u32,
    },
    /// The content of an output file has changed.
    Visible {
        /// The reduce task.
        reduce: u32,
        /// The content; `None`: the file does not exist.
        content: Option<Vec<u8>>,
    },
    /// The story has given an input other content.
    InputReplaced,
    /// The story is about to remove or change an output file.
    Damaging {
        /// The reduce task.
        reduce: u32,
    },
    /// The coordinator is about to repeat a reduce task, because the store has not found its output intact.
    FoundLost {
        /// The reduce task.
        reduce: u32,
    },
    /// The coordinator reports that the job is done.
    JobDone {
        /// The counters of the job.
        counters: BTreeMap<String, u64>,
    },
}

/// Numbers of observed events, by which a story can check that a run was not idle.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    /// Starts of a coordinator.
    pub started: u64,
    /// Assigned attempts.
    pub assigned: u64,
    /// Backup tasks: attempts that were assigned while another was running.
    pub backups: u64,
    /// Assigned attempts of map tasks.
    pub maps: u64,
    /// Failed attempts.
    pub failed: u64,
    /// Completed map tasks whose output was lost with its worker.
    pub voided: u64,
    /// Completed reduce tasks whose output was lost.
    pub lost_outputs: u64,
    /// Workers declared dead.
    pub buried: u64,
    /// Jobs done.
    pub done: u64,
}

#[derive(Debug, Clone, Default)]
struct TaskState {
    running: Vec<(Attempt, WorkerId)>,
    winner: Option<(Attempt, WorkerId)>,
}

/// Everything observed so far, indexed for the properties.
#[derive(Debug, Default)]
pub struct Ghost {
    job: Option<JobId>,
    expected: Option<Expected>,
    maps: u32,
    reduces: u32,
    backups: bool,
    dead_after: Duration,
    tasks: BTreeMap<Task, TaskState>,
    /// All attempts that were assigned.
    attempts: BTreeSet<Attempt>,
    carried_out: BTreeSet<(Task, Attempt)>,
    outputs: BTreeSet<(u32, Vec<u8>)>,
    committing: BTreeSet<u32>,
    visible: BTreeMap<u32, Vec<u8>>,
    has_replaced_input: bool,
    damaged: BTreeSet<u32>,
    found_lost: BTreeSet<u32>,
    heard: BTreeMap<WorkerId, Duration>,
    addresses: BTreeMap<WorkerId, String>,
    buried: Vec<String>,
    /// The workers that were dead when the coordinator started.
    dead_at_start: BTreeSet<WorkerId>,
    counts: Counts,
    completions: u64,
}

impl Ghost {
    /// Returns the expected result, if the story has stated it.
    pub fn expected(&self) -> Option<&Expected> {
        self.expected.as_ref()
    }

    /// Returns the number of map tasks.
    pub fn maps(&self) -> u32 {
        self.maps
    }

    /// Returns the number of reduce tasks, which is that of output files.
    pub fn reduces(&self) -> u32 {
        self.reduces
    }

    /// Returns whether backup tasks are allowed.
    pub fn may_back_up(&self) -> bool {
        self.backups
    }

    /// Returns the time after which a silent worker is declared dead.
    pub fn dead_after(&self) -> Duration {
        self.dead_after
    }

    /// Returns the content of an output file, if it exists.
    pub fn visible(&self, reduce: u32) -> Option<&[u8]> {
        self.visible.get(&reduce).map(Vec::as_slice)
    }

    /// Returns whether an attempt of the task had exactly this output.
    pub fn was_made(&self, reduce: u32, content: &[u8]) -> bool {
        self.outputs.contains(&(reduce, content.to_vec()))
    }

    /// Returns whether an attempt has committed its output.
    pub fn was_committed(&self, reduce: u32) -> bool {
        self.committing.contains(&reduce)
    }

    /// Returns whether the story has given an input other content.
    pub fn has_replaced_input(&self) -> bool {
        self.has_replaced_input
    }

    /// Returns whether the story has removed or changed an output file.
    pub fn was_damaged(&self, reduce: u32) -> bool {
        self.damaged.contains(&reduce)
    }

    /// Returns whether the store has reported the output of a task as lost.
    pub fn was_found_lost(&self, reduce: u32) -> bool {
        self.found_lost.contains(&reduce)
    }

    /// Returns whether this attempt is running.
    pub fn is_running(&self, task: Task, attempt: Attempt) -> bool {
        self.tasks
            .get(&task)
            .is_some_and(|known| known.running.iter().any(|(running, _)| *running == attempt))
    }

    /// Returns the number of running attempts of a task.
    pub fn running(&self, task: Task) -> usize {
        self.tasks.get(&task).map_or(0, |known| known.running.len())
    }

    /// Returns whether an attempt with this id was assigned, to any worker and for any task.
    pub fn was_assigned(&self, attempt: Attempt) -> bool {
        self.attempts.contains(&attempt)
    }

    /// Returns the attempt whose output is that of the task.
    pub fn winner(&self, task: Task) -> Option<Attempt> {
        Some(self.tasks.get(&task)?.winner?.0)
    }

    /// Returns all completed tasks, with the attempt and the worker whose output is used.
    pub fn winners(&self) -> impl Iterator<Item = (Task, Attempt, WorkerId)> {
        self.tasks
            .iter()
            .filter_map(|(task, known)| known.winner.map(|(attempt, worker)| (*task, attempt, worker)))
    }

    /// Returns whether a worker has executed this attempt.
    pub fn was_carried_out(&self, task: Task, attempt: Attempt) -> bool {
        self.carried_out.contains(&(task, attempt))
    }

    /// Returns when the coordinator last received a message of a worker, by its monotonic clock since its
    /// last start.
    pub fn heard(&self, worker: WorkerId) -> Option<Duration> {
        self.heard.get(&worker).copied()
    }

    /// Returns the addresses of the workers that were declared dead, once for each time.
    pub fn buried(&self) -> &[String] {
        &self.buried
    }

    /// Returns the numbers of observed events.
    pub fn counts(&self) -> Counts {
        self.counts
    }

    /// Returns how often a task was completed. A map task whose output is lost completes again.
    pub fn completions(&self) -> u64 {
        self.completions
    }

    fn apply(&mut self, record: LogRecord) {
        match record {
            LogRecord::Started { .. } => {}
            LogRecord::Joined { worker, address } => _ = self.addresses.insert(worker, address),
            LogRecord::Assigned { task, attempt, worker } => {
                let known = self.tasks.entry(task).or_default();
                self.counts.backups += u64::from(!known.running.is_empty());
                self.counts.assigned += 1;
                self.attempts.insert(attempt);
                self.counts.maps += u64::from(matches!(task, Task::Map(_)));
                known.running.push((attempt, worker));
            }
            LogRecord::Completed { task, attempt, worker, .. } => {
                self.completions += 1;
                let known = self.tasks.entry(task).or_default();
                *known = TaskState { running: Vec::new(), winner: Some((attempt, worker)) };
            }
            LogRecord::Failed { task, attempt, .. } => {
                self.counts.failed += 1;
                self.tasks.entry(task).or_default().running.retain(|(running, _)| *running != attempt);
            }
            LogRecord::Revoked { task, attempt } => {
                self.tasks.entry(task).or_default().running.retain(|(running, _)| *running != attempt);
            }
            LogRecord::OutputLost { reduce } => {
                self.counts.lost_outputs += 1;
                for (task, known) in &mut self.tasks {
                    // A coordinator keeps the map tasks of dead workers while no reducer needs them.
                    known.winner.take_if(|(_, by)| match task {
                        Task::Map(_) => self.dead_at_start.contains(by),
                        Task::Reduce(number) => *number == reduce,
                    });
                }
            }
            LogRecord::Buried { worker, .. } => {
                self.counts.buried += 1;
                self.buried.extend(self.addresses.get(&worker).cloned());
                for (task, known) in &mut self.tasks {
                    known.running.retain(|(_, by)| *by != worker);
                    if matches!(task, Task::Map(_)) && known.winner.is_some_and(|(_, by)| by == worker) {
                        known.winner = None;
                        self.counts.voided += 1;
                    }
                }
            }
        }
    }
}

impl probe::Ghost for Ghost {
    type Observation = Observation;
    type Op = Infallible;
    type Outcome = Infallible;

    const PROPERTIES: &'static [(&'static str, Property<Ghost>)] = &super::ALL;

    fn observe(&mut self, seen: Observation) -> Result<(), Violation> {
        if matches!(seen, Observation::CarriedOut { job, .. } if Some(job) != self.job) {
            return Ok(());
        }
        let checked = self.check(&seen);
        self.record(seen);
        checked
    }

    fn record(&mut self, seen: Observation) {
        match seen {
            Observation::Expects(expected) => self.expected = Some(expected),
            Observation::Started { job, maps, reduces, backups, dead_after, memory } => {
                self.job = Some(job);
                (self.maps, self.reduces, self.backups, self.dead_after) =
                    (maps, reduces, backups, dead_after);
                self.counts.started += 1;
                self.heard.clear();
                // Changes that were durable but not yet observed when the coordinator crashed appear here
                // first.
                self.tasks.clear();
                if memory == Memory::default() {
                    // Without a checkpoint the job begins again.
                    self.attempts.clear();
                }
                self.dead_at_start = memory.buried;
                for (task, attempt, worker) in memory.winners {
                    self.tasks.entry(task).or_default().winner = Some((attempt, worker));
                }
                for (task, attempt, worker) in memory.running {
                    self.tasks.entry(task).or_default().running.push((attempt, worker));
                }
            }
            Observation::Recorded(record) => self.apply(record),
            Observation::Heard { worker, at } => _ = self.heard.insert(worker, at),
            Observation::GivenUp { .. } | Observation::Located { .. } => {}
            Observation::CarriedOut { task, attempt, output, .. } => {
                self.carried_out.insert((task, attempt));
                if let Task::Reduce(reduce) = task {
                    self.outputs.insert((reduce, output));
                }
            }
            Observation::Committing { reduce } => _ = self.committing.insert(reduce),
            Observation::Visible { reduce, content } => match content {
                Some(content) => _ = self.visible.insert(reduce, content),
                None => _ = self.visible.remove(&reduce),
            },
            Observation::InputReplaced => self.has_replaced_input = true,
            Observation::Damaging { reduce } => _ = self.damaged.insert(reduce),
            Observation::FoundLost { reduce } => _ = self.found_lost.insert(reduce),
            Observation::JobDone { .. } => self.counts.done += 1,
        }
    }

    fn returned(op: &Infallible, _: &Infallible) -> Observation {
        match *op {}
    }
}
