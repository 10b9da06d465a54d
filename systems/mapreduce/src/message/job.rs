//! The description of a job: its input and what workers have to know.

use serde::{Deserialize, Serialize};

use super::{Bytes, JobId};

/// An input file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Input {
    /// The path, at the store and at the workers that have a copy.
    pub path: String,
    /// The length in bytes.
    pub length: u64,
    /// The file's [version](crate::store::version) at the store. With 0, only a change of its length is noticed.
    pub version: u64,
    /// The addresses of workers that have a copy on their own disk (§3.4), besides the store. Copies must not
    /// change.
    pub copies: Vec<String>,
}

/// A piece of an input file. Its records are the lines that begin in it.
///
/// Among the splits of a job, it may also stand for several whole files: its own and all before that of the
/// next split. Its offset is then 0, and its length the sum of theirs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Split {
    /// The index of the file among the job's inputs.
    pub input: u32,
    /// The offset of the first byte.
    pub offset: u64,
    /// The length in bytes.
    pub length: u64,
}

/// Takes the place of [`Split::input`] in the assignment of a task with several files, which the worker then
/// gets by [`ListFiles`]. No file has this index, so a worker of a version without such tasks reports a
/// failure, and does not silently read only the first file.
pub(crate) const SEVERAL_FILES: u32 = u32::MAX;

/// A worker's request for the files of a map task. A coordinator of another job replies `None`.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ListFiles {
    pub(crate) job: JobId,
    pub(crate) map: u32,
}

/// The description of a job for its workers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobInfo {
    /// The id of the job.
    pub job: JobId,
    /// The name of the application.
    pub app: String,
    /// The arguments of the application.
    pub args: Vec<Bytes>,
    /// The number of map tasks.
    pub maps: u32,
    /// The number of reduce tasks.
    pub reduces: u32,
    /// The interval between pings.
    pub ping_every: std::time::Duration,
}
