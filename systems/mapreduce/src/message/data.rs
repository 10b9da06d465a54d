//! Messages that carry data: map output, input files and output files.

use serde::{Deserialize, Serialize};

use super::{Attempt, Bytes, JobId};

/// A reducer's request for one part of several map outputs, to the worker that has them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fetch {
    /// The job.
    pub job: JobId,
    /// The part, which is the number of the reduce task.
    pub part: u32,
    /// The map outputs, by map task and attempt, each with the offset in the part from which bytes are
    /// missing.
    pub wanted: Vec<(u32, Attempt, u64)>,
}

/// The reply to [`Fetch`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fetched {
    /// Pieces in the order of [`Fetch::wanted`]: at least one, and as many as fit into a message.
    pub pieces: Vec<Piece>,
}

/// A piece of a part.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Piece {
    /// Some bytes of the part.
    Bytes {
        /// The length of the whole part.
        of: u64,
        /// The bytes from the requested offset. The part may have more.
        bytes: Bytes,
    },
    /// The worker does not have this output: it was restarted, or its disk failed.
    NotHere,
}

/// A request to the store for a piece of an input file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadInput {
    /// The job.
    pub job: JobId,
    /// The index of the file among the job's inputs.
    pub input: u32,
    /// The offset of the first byte.
    pub offset: u64,
    /// The maximum number of bytes.
    pub length: u32,
}

/// The store's reply; the error is a message for people.
pub type Answer<T> = Result<T, String>;

/// A request to the store to write a piece of an attempt's output, under a temporary name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteOutput {
    /// The job.
    pub job: JobId,
    /// The reduce task.
    pub reduce: u32,
    /// The attempt.
    pub attempt: Attempt,
    /// The offset in the file.
    pub offset: u64,
    /// The bytes.
    pub bytes: Bytes,
}

/// A request to the store to make an attempt's output the output of its task, by an atomic rename (§3.3). An
/// output that another attempt has committed is kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommitOutput {
    /// The job.
    pub job: JobId,
    /// The reduce task.
    pub reduce: u32,
    /// The attempt.
    pub attempt: Attempt,
    /// The length of the output.
    pub length: u64,
}

/// The coordinator's question whether inputs are as they were at the start of the job. The store replies with what has
/// happened to the first one that is not.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct CheckInputs {
    pub(crate) job: JobId,
    /// The index of the first of these files among the job's inputs.
    pub(crate) first: u32,
    /// The length and the version of each.
    pub(crate) expected: Vec<(u64, u64)>,
}

/// The coordinator's question which outputs are missing, or differ from what was committed.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct CheckOutputs {
    pub(crate) job: JobId,
    pub(crate) reduces: u32,
}
