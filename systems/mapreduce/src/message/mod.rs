//! Messages between workers, coordinator and store.
//!
//! Every message of a worker contains its id. A worker draws a new id, and deletes its files, when it starts
//! and when the coordinator has declared it dead (§3.3). So an id also identifies the files that the worker
//! has.

mod bytes;
mod data;
mod job;

use std::fmt;

use serde::{Deserialize, Serialize};

pub use self::bytes::Bytes;
pub use self::data::{Answer, CommitOutput, Fetch, Fetched, Piece, ReadInput, WriteOutput};
pub(crate) use self::data::{CheckInputs, CheckOutputs};
pub use self::job::{Input, JobInfo, Split};
pub(crate) use self::job::{ListFiles, SEVERAL_FILES};

/// The random id of a job. It differs even between two runs of the same command. Attempts have the same
/// numbers in all jobs, and a worker of an earlier job at the same address may not know yet that the job has
/// changed.
pub type JobId = u64;

/// The random id of a worker, see the [module](self).
pub type WorkerId = u64;

/// A task, by its number among the tasks of its kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Task {
    /// Reads a split, writes a part for each reduce task.
    Map(u32),
    /// Merges one part of every map task, writes one output file.
    Reduce(u32),
}

impl fmt::Display for Task {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Task::Map(map) => write!(f, "map {map}"),
            Task::Reduce(reduce) => write!(f, "reduce {reduce}"),
        }
    }
}

/// The id of one execution of a task. It is unique within a job, also across restarts of the coordinator.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Attempt {
    /// The number of starts of the coordinator, from 1.
    pub epoch: u32,
    /// The number of the attempt since that start, from 0.
    pub number: u32,
}

impl fmt::Display for Attempt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.epoch, self.number)
    }
}

/// The first request of a worker.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Join {
    /// The worker.
    pub worker: WorkerId,
    /// The address at which other workers fetch its map output.
    pub address: String,
}

/// The reply to [`Join`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Joined {
    /// The worker is registered.
    Welcome(JobInfo),
    /// The worker was declared dead, and its map tasks are repeated. It must delete its files and join under
    /// a new id.
    Buried,
}

/// A worker's request for a task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ask {
    /// The worker.
    pub worker: WorkerId,
}

/// The reply to [`Ask`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Assignment {
    /// Execute this map task.
    Map {
        /// The number of the task.
        map: u32,
        /// The attempt.
        attempt: Attempt,
        /// The input. If it has several files, the index is `u32::MAX`, and the worker asks for them.
        split: Split,
        /// The file of the split. Its path is empty if there are several.
        input: Input,
        /// The offsets of records to skip (§4.6), as in [`Culprit::Record`].
        skip: Vec<u64>,
    },
    /// Execute this reduce task.
    Reduce {
        /// The number of the task.
        reduce: u32,
        /// The attempt.
        attempt: Attempt,
        /// The keys to skip (§4.6).
        skip: Vec<Bytes>,
    },
    /// There is no task at the moment; ask again.
    Wait,
    /// The job has ended.
    Exit,
    /// The coordinator does not know this worker; it must join.
    UnknownWorker,
}

/// A regular message, by which the coordinator knows that the worker is alive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ping {
    /// The worker.
    pub worker: WorkerId,
    /// The running task and attempt.
    pub running: Option<(Task, Attempt)>,
}

/// The reply to [`Ping`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Pong {
    /// Continue.
    Continue,
    /// Cancel the running attempt, because another has completed.
    Cancel,
    /// The coordinator does not know this worker; it must join.
    UnknownWorker,
}

/// Counters by name (§4.9).
pub type Counters = Vec<(String, u64)>;

/// The report that an attempt is complete, with its output in place.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Done {
    /// The worker.
    pub worker: WorkerId,
    /// The task.
    pub task: Task,
    /// The attempt.
    pub attempt: Attempt,
    /// The counters of the attempt.
    pub counters: Counters,
}

/// The input on which the application failed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Culprit {
    /// The record at this offset of the file. A task's earlier files, if it has several, add their lengths.
    Record(u64),
    /// The values of this key.
    Key(Bytes),
}

impl fmt::Display for Culprit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Culprit::Record(offset) => write!(f, "the record at byte {offset}"),
            Culprit::Key(Bytes(key)) => {
                write!(f, "the key {:?}", String::from_utf8_lossy(&key[..key.len().min(80)]))
            }
        }
    }
}

/// The report that an attempt has failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failed {
    /// The worker.
    pub worker: WorkerId,
    /// The task.
    pub task: Task,
    /// The attempt.
    pub attempt: Attempt,
    /// The input on which the application failed: the "last gasp" message of §4.6. `None` for any other
    /// failure.
    pub culprit: Option<Culprit>,
    /// The reason, for people.
    pub why: String,
}

/// The reply to [`Done`]: whether the output of this attempt is used. Otherwise the worker can delete it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Kept(pub bool);

/// The reply to [`Failed`] and [`Gone`], which only confirms the report.
pub type Noted = ();

/// The report that a worker has ended, by the worker itself or by the process that started it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gone {
    /// The address with which it joined.
    pub address: String,
}

/// A reducer's question where the map outputs are.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Locate {
    /// The worker.
    pub worker: WorkerId,
    /// The reduce task.
    pub reduce: u32,
    /// The attempt.
    pub attempt: Attempt,
    /// The outputs that could not be fetched since the last question, by map task and attempt.
    pub lost: Vec<(u32, Attempt)>,
    /// Whether the reducer has fetched all available parts and waits for others.
    pub waits: bool,
}

/// The reply to [`Locate`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Located {
    /// The places of all available map outputs.
    Here {
        /// The outputs, by worker.
        places: Vec<Place>,
        /// The number of parts that the reducer needs in total.
        of: u32,
    },
    /// Cancel this attempt.
    Cancel,
}

/// The map outputs that one worker has.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Place {
    /// The address of the worker.
    pub address: String,
    /// The map tasks, each with the attempt that made the output.
    pub maps: Vec<(u32, Attempt)>,
}

/// A request of any type to the coordinator, as it is queued.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Command {
    /// See [`Join`].
    Join(Join),
    /// See [`Ask`].
    Ask(Ask),
    /// See [`Ping`].
    Ping(Ping),
    /// See [`Done`].
    Done(Done),
    /// See [`Failed`].
    Failed(Failed),
    /// See [`Locate`].
    Locate(Locate),
    /// See [`Gone`].
    Gone(Gone),
}

impl Command {
    /// Returns the worker that sent the request.
    pub fn worker(&self) -> Option<WorkerId> {
        match self {
            Command::Join(Join { worker, .. })
            | Command::Ask(Ask { worker })
            | Command::Ping(Ping { worker, .. })
            | Command::Done(Done { worker, .. })
            | Command::Failed(Failed { worker, .. })
            | Command::Locate(Locate { worker, .. }) => Some(*worker),
            Command::Gone(_) => None,
        }
    }
}

/// The reply to a [`Command`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reply {
    /// To [`Join`].
    Joined(Joined),
    /// To [`Ask`].
    Assignment(Box<Assignment>),
    /// To [`Ping`].
    Pong(Pong),
    /// To [`Done`].
    Kept(Kept),
    /// To [`Failed`] and [`Gone`].
    Noted(Noted),
    /// To [`Locate`].
    Located(Located),
}
