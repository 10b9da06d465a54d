//! What a test learns about the processes that a program starts.

use super::Exit;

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

/// The place of a process in a pipeline. Each start of a node numbers its pipes anew.
#[derive(Clone, Copy)]
#[doc(hidden)]
pub struct Plumbing {
    /// The pipe that is its standard input.
    pub input: Option<u64>,
    /// The pipe that is its standard output, if that leads into a pipeline.
    pub output: Option<u64>,
    /// Whether its parent has set up the latter, rather than passing on its own output.
    pub is_stage: bool,
}

/// A change in the pipelines of a program.
#[doc(hidden)]
pub enum PipeEvent {
    /// A process has begun a program, with these pipes as its standard input and output.
    Began { pid: i32, name: String, input: Option<u64>, output: Option<u64> },
    /// A process has written to a pipe that is its standard output or error.
    Wrote { pid: i32, pipe: u64, is_stdout: bool, bytes: Vec<u8> },
    /// A process has exited by itself, so it has had the chance to flush its buffers.
    Exited { pid: i32 },
}

impl PipeEvent {
    /// The number of the pipes that the test reads.
    pub const PROGRAM_OUTPUT: u64 = 0;
}
