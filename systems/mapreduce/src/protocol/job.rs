//! The parameters of a coordinator, and the values that it returns.

use std::collections::BTreeSet;
use std::time::Duration;

use stormglass_base::fnv::fnv64;

use super::record::LogRecord;
use crate::message::{Attempt, Bytes, Input, JobId, Reply, Split, Task, WorkerId};

/// A job: an application, its input, and the number of output files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Job {
    /// A random id. A job that is resumed from a checkpoint keeps the id of its first start.
    pub id: JobId,
    /// The name of the application.
    pub app: String,
    /// The arguments of the application.
    pub args: Vec<Bytes>,
    /// The input files.
    pub inputs: Vec<Input>,
    /// The pieces of the input: one map task each.
    pub splits: Vec<Split>,
    /// The number of reduce tasks and output files, at least 1.
    pub reduces: u32,
}

impl Job {
    /// Returns a hash of the job without its id. A checkpoint with another fingerprint must not be resumed.
    ///
    /// It is computed from the `Debug` text, so the names of the fields are part of the checkpoint's format.
    pub fn fingerprint(&self) -> u64 {
        fnv64(format!("{:?}", Job { id: 0, ..self.clone() }).as_bytes())
    }

    /// If a map task combines several small files, returns each nonempty one with a [`Split`] that covers all of it.
    /// Returns `None` for an ordinary task, which reads from one file.
    pub(crate) fn several_files(&self, map: u32) -> Option<Vec<(Split, Input)>> {
        let split = self.splits.get(map as usize)?;
        let end = self.splits.get(map as usize + 1).map_or(self.inputs.len(), |next| next.input as usize);
        let files = self.inputs.get(split.input as usize..end)?;
        let is_several = split.offset == 0
            && split.length > files.first()?.length
            && split.length == files.iter().map(|file| file.length).sum::<u64>();
        let whole =
            |(input, file): (u32, &Input)| (Split { input, offset: 0, length: file.length }, file.clone());
        is_several
            .then(|| (split.input..).zip(files).filter(|(_, file)| file.length > 0).map(whole).collect())
    }
}

/// Time limits, retries and backup tasks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Policy {
    /// The time after which a silent worker is declared dead.
    pub dead_after: Duration,
    /// The interval between the pings of a worker.
    pub ping_every: Duration,
    /// When slow tasks get a backup task (§3.6); `None`: never.
    pub backups: Option<Backups>,
    /// The number of failed fetches, reported by at least two workers, after which a worker is declared dead
    /// although it answers the coordinator. A worker that alone reports this number gets another task. At
    /// least 1.
    pub complaints: u32,
    /// The number of failures on the same record or key after which that input is skipped (§4.6); `None`:
    /// never.
    pub skip_after: Option<u32>,
    /// The number of failures of one task, or of workers that fell silent during it, after which the job
    /// fails. Counted since the last start of the coordinator.
    pub max_failures: u32,
}

impl Policy {
    /// Returns the longest interval at which to check for dead workers, such that a longer pause shows that
    /// the coordinator itself was stopped.
    pub fn look_every(&self) -> Duration {
        self.dead_after / 8
    }
}

impl Default for Policy {
    /// A worker is dead after 10 s, as in the labs. There are backup tasks, no input is skipped, and a job
    /// fails when a task has failed ten times.
    fn default() -> Self {
        Policy {
            dead_after: Duration::from_secs(10),
            ping_every: Duration::from_secs(1),
            backups: Some(Backups::default()),
            complaints: 3,
            skip_after: None,
            max_failures: 10,
        }
    }
}

/// When a running task gets a second attempt: if no idle task is left, and the first has run for longer than
/// both limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Backups {
    /// The absolute limit.
    pub least: Duration,
    /// The limit in percent of the mean duration of map tasks or reduce tasks.
    pub percent_of_mean: u32,
}

impl Default for Backups {
    /// 10 s, the least that the labs allow, and 150 % of the mean.
    fn default() -> Self {
        Backups { least: Duration::from_secs(10), percent_of_mean: 150 }
    }
}

/// The time by the coordinator's clocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Now {
    /// The monotonic clock: time since some moment.
    pub monotonic: Duration,
    /// The wall clock: time since 1970, which can be set back.
    pub wall: Duration,
}

/// The coordinator's duties after a request, in the order of the fields.
#[derive(Debug, Default, PartialEq, Eq)]
#[must_use = "the records must be durable before the reply is sent"]
pub struct Effects {
    /// First: make these records durable, and all earlier ones.
    pub persist: Vec<LogRecord>,
    /// Then: send this reply.
    pub reply: Option<Reply>,
}

/// The part of a coordinator's state that an observer checks.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Memory {
    /// The completed tasks, with the attempt and worker whose output is used.
    pub winners: Vec<(Task, Attempt, WorkerId)>,
    /// The running attempts.
    pub running: Vec<(Task, Attempt, WorkerId)>,
    /// The workers that were declared dead.
    pub buried: BTreeSet<WorkerId>,
}

/// The progress of a job.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Progress {
    /// Completed map tasks, and all map tasks.
    pub maps: (u32, u32),
    /// Completed reduce tasks, and all reduce tasks.
    pub reduces: (u32, u32),
    /// Running tasks.
    pub running: u32,
    /// Tasks that have run for more than twice the mean duration and have no backup task.
    pub stragglers: u32,
    /// Workers that are alive.
    pub workers: u32,
    /// Backup tasks assigned so far.
    pub backups: u32,
    /// Tasks repeated so far, because they failed or their worker died.
    pub retries: u32,
    /// Workers declared dead so far.
    pub buried: u32,
}
