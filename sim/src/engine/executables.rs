//! Records which unsupported features a world's executables requested, and which host resources
//! they used.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Weak;
use std::task::Waker;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::containers::Containers;
use super::net::connections::ConnectionLog;
use crate::NodeId;

/// What the executables of a world have missed and used: see [`Sim::executables`](crate::Sim::executables).
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Report {
    /// The resource whose limit has ended the run, with a finding of the kind `Limit`.
    pub exceeded: Option<Resource>,
    /// The unsupported features that were requested, each with the first program that requested it.
    pub absent: Vec<AbsentFeature>,
    /// Each program's resource usage, highest CPU time first. These figures are not deterministic.
    pub usage: Vec<Usage>,
    /// The busy loop that ended the run. A retry may get further if it passes this loop to
    /// [`Sim::pause_in`](crate::Sim::pause_in).
    pub endless_loop: Option<EndlessLoop>,
    /// Whether the run ended with a `Livelock` finding because a thread computed for too long
    /// without a system call. The thread may have been slow rather than stuck.
    pub has_busy_thread: bool,
    /// The nodes that were slowed noticeably because they were busy: see [`Timing::throttle`].
    pub throttled: BTreeSet<String>,
}

/// Options that adjust the timing of executables: see
/// [`World::set_timing`](crate::World::set_timing).
///
/// All are on by default. Switch one off to learn whether it has caused a timeout. The run may then
/// take much more CPU time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Timing {
    /// Whether an executable that busy-polls or is never idle is slowed down, by charging more
    /// virtual time for its system calls.
    pub throttle: bool,
    /// Whether Go's monitor thread (`sysmon`) may wake late from short sleeps and poll timeouts.
    pub go_workarounds: bool,
    /// Whether the JIT compiler threads of a JVM have priority.
    pub jvm_workarounds: bool,
    /// Whether Python's bytecode caches are kept valid, and thread stalls last longer than Python's
    /// thread switch interval.
    pub python_workarounds: bool,
}

impl Timing {
    const DEFAULT: Timing =
        Timing { throttle: true, go_workarounds: true, jvm_workarounds: true, python_workarounds: true };

    /// Switches throttling off.
    #[must_use]
    pub fn without_throttle(self) -> Timing {
        Timing { throttle: false, ..self }
    }

    /// Switches the workarounds for all language runtimes off.
    #[must_use]
    pub fn without_workarounds(self) -> Timing {
        Timing { go_workarounds: false, jvm_workarounds: false, python_workarounds: false, ..self }
    }
}

impl Default for Timing {
    fn default() -> Timing {
        Timing::DEFAULT
    }
}

/// A resource of the host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource {
    /// See [`Sim::limit_cpu_time`](crate::Sim::limit_cpu_time).
    Time,
    /// See [`Program::memory`](crate::process::Program::memory).
    Memory,
}

/// A feature of Linux that is not simulated. The program has got the error of a kernel without it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub struct AbsentFeature {
    /// The name of the node.
    pub node: String,
    /// The path of the program.
    pub program: String,
    /// For example "the system call io_uring_setup".
    pub feature: String,
}

/// What all processes of a program on a node have cost.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Usage {
    /// The name of the node.
    pub node: String,
    /// The path of the program, or of the link or script by which it was started.
    pub program: String,
    /// The name of its table in a story file. It is empty for other programs.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub role: String,
    /// The program's real CPU time, including the time spent simulating its system calls.
    pub processor_time: Duration,
    /// The most bytes that one of its processes was seen to use.
    pub memory: u64,
}

/// An apparently endless loop in an executable. It makes no system calls, but changes the program's
/// state in each iteration.
///
/// A rerun can let virtual time pass in this loop (`Sim::pause_in`). The CPU time spent detecting
/// the loop then counts towards the rerun's limit.
#[derive(Clone, Copy, Debug, Eq, Serialize, Deserialize)]
pub struct EndlessLoop {
    /// The index of the node.
    pub(crate) node: usize,
    pub(crate) pid: i32,
    /// The number of the world's events before the thread entered it.
    pub(crate) since: u64,
    /// An instruction that it keeps reaching.
    pub(crate) address: u64,
    /// The CPU time used by the run that detected the loop. Comparisons ignore this
    /// nondeterministic field.
    pub(crate) cost: Duration,
}

impl PartialEq for EndlessLoop {
    fn eq(&self, other: &Self) -> bool {
        (self.node, self.pid, self.since, self.address) == (other.node, other.pid, other.since, other.address)
    }
}

pub(crate) struct Accounts {
    pub(crate) containers: Containers,
    pub(crate) connections: ConnectionLog,
    /// The host names that only the name server knows, and that can move between nodes.
    pub(crate) movable_names: BTreeMap<String, NodeId>,
    pub(crate) report: Report,
    pub(crate) time_limit: Option<Duration>,
    /// The simulator thread's CPU time at the last measurement. The increase since then is charged
    /// to an executable at the next measurement.
    pub(crate) own_time: Option<Duration>,
    /// The loops in which threads pause.
    pub(crate) loops: Vec<EndlessLoop>,
    /// Called before each turn of a thread, when a snapshot can be taken.
    pub(crate) before_turn: Option<fn()>,
    pub(crate) is_branch: bool,
    pub(crate) has_read_empty_stdin: bool,
    /// The node whose line of output the test is reading.
    pub(crate) printing: Option<crate::NodeId>,
    pub(crate) timing: Timing,
    /// The nanoseconds that reading the clock takes at least.
    pub(crate) min_clock_read_ns: u64,
    /// Whether the short sleeps of Go's monitor thread end late in this phase of the run.
    pub(crate) prolongs_naps: bool,
    pub(crate) reached_breakpoints: u64,
    /// The waits and timers to wake when a node's wall clock is set, keyed by node index.
    pub(crate) clock_watchers: BTreeMap<usize, Vec<Weak<RefCell<Waker>>>>,
    /// The schedule that takes over after the running step.
    pub(crate) next_schedule: Option<crate::Schedule>,
}

impl Accounts {
    /// Returns the CPU time of this run so far.
    pub(crate) fn processor_time(&self) -> Duration {
        self.report.usage.iter().map(|usage| usage.processor_time).sum()
    }

    pub(crate) const fn new() -> Accounts {
        let report = Report {
            exceeded: None,
            absent: Vec::new(),
            usage: Vec::new(),
            endless_loop: None,
            has_busy_thread: false,
            throttled: BTreeSet::new(),
        };
        Accounts {
            containers: Containers::new(),
            connections: ConnectionLog::new(),
            movable_names: BTreeMap::new(),
            report,
            time_limit: None,
            own_time: None,
            loops: Vec::new(),
            before_turn: None,
            is_branch: false,
            has_read_empty_stdin: false,
            printing: None,
            timing: Timing::DEFAULT,
            prolongs_naps: false,
            min_clock_read_ns: 0,
            reached_breakpoints: 0,
            clock_watchers: BTreeMap::new(),
            next_schedule: None,
        }
    }
}

/// The place of a process in a pipeline. Each start of a node numbers its pipes from the beginning.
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
