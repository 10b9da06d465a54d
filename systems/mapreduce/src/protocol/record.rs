//! The records of the checkpoint (§3.3: "periodic checkpoints of the master data structures"). Here each
//! change is written when it happens.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::message::{Attempt, Counters, Culprit, JobId, Task, WorkerId};

/// A change of the coordinator's state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum LogRecord {
    /// A coordinator was started.
    Started {
        /// The [fingerprint](super::Job::fingerprint) of its job.
        job: u64,
        /// The id of its job.
        id: JobId,
        /// The number of starts so far, from 1.
        epoch: u32,
    },
    /// A worker joined.
    Joined {
        /// The worker.
        worker: WorkerId,
        /// The address at which its map output can be fetched.
        address: String,
    },
    /// An attempt was assigned to a worker.
    Assigned {
        /// The task.
        task: Task,
        /// The attempt.
        attempt: Attempt,
        /// The worker.
        worker: WorkerId,
    },
    /// An attempt completed first: its output is that of the task.
    Completed {
        /// The task.
        task: Task,
        /// The attempt.
        attempt: Attempt,
        /// The worker.
        worker: WorkerId,
        /// The counters of the attempt.
        counters: Counters,
        /// The duration of the attempt.
        took: Duration,
    },
    /// An attempt failed.
    Failed {
        /// The task.
        task: Task,
        /// The attempt.
        attempt: Attempt,
        /// The input on which the application failed; `None` for any other failure.
        culprit: Option<Culprit>,
        /// The reason, for people.
        why: String,
    },
    /// An attempt was cancelled, because its worker is needed for another task.
    Revoked {
        /// The task.
        task: Task,
        /// The attempt.
        attempt: Attempt,
    },
    /// A worker was declared dead. Its attempts are void, and so are the map tasks that it completed.
    Buried {
        /// The worker.
        worker: WorkerId,
        /// Whether it fell silent during an attempt, for which the task may be to blame. `false` if the
        /// worker was unreachable for reducers, or was not heard since the coordinator was started.
        at_work: bool,
    },
    /// The output of a completed reduce task was found missing or changed, so the task is repeated.
    OutputLost {
        /// The reduce task.
        reduce: u32,
    },
}
