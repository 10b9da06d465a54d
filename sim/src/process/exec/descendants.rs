//! What a test learns about the processes that a program starts.

use super::Exit;
use crate::engine::executables::Plumbing;

/// The end of a process that a program has started, directly or not.
#[doc(hidden)]
pub struct ChildEnd {
    pub name: String,
    /// Its arguments, each followed by a zero byte, unless it is only a copy of its parent.
    pub command_line: Option<Vec<u8>>,
    pub pid: i32,
    /// The latest pid of its node. Processes that start later have higher ones.
    pub last_pid: i32,
    pub parent: Option<String>,
    pub parent_pid: i32,
    pub exit: Exit,
    /// Whether the program's latest output came from this process.
    pub has_printed_last: bool,
    pub plumbing: Plumbing,
    /// The ends of its own standard output and error, if the former goes into a pipeline.
    pub piped_output: Option<[Vec<u8>; 2]>,
}
