//! What a debugger needs of the simulator. Not a stable interface.
//!
//! An [`Observer`] is called between the instructions of executables, and the world stands still until it returns.
//! It can only read. Its stops take no virtual time and draw no decision, so the run stays the same.

use std::cell::RefCell;
use std::ops::Range;
use std::time::Duration;

use super::exec::{Exit, MappedCode};
use crate::NodeId;
pub use crate::engine::moment::{has_stopped, stop_at};

/// Whether executables can be observed on this platform.
pub const IS_SUPPORTED: bool = cfg!(all(has_kernel, target_arch = "x86_64"));

thread_local! {
    pub(crate) static OBSERVER: RefCell<Option<Box<dyn Observer>>> = const { RefCell::new(None) };
}

/// Shows the executables of this thread's worlds to an observer.
pub fn observe_with(observer: Box<dyn Observer>) {
    OBSERVER.set(Some(observer));
}

/// Follows the processes of all executables.
pub trait Observer {
    /// Is called before the first instruction of each turn, and then at least where the returned traps say. A turn
    /// lasts until the simulator takes over, for example at a system call. `None` abandons the run.
    fn before_instruction(&mut self, process: &dyn Debuggee, begins_turn: bool) -> Option<Traps>;

    /// Is called while the memory of an ending process can still be read. Further calls for it must be ignored.
    fn before_end(&mut self, process: &dyn Debuggee, ending: Ending);
}

/// Where the running thread stops next.
#[derive(Clone, Default)]
pub struct Traps {
    /// Whether it stops after one instruction.
    pub steps: bool,
    pub breakpoints: Vec<u64>,
    /// The address ranges to watch. A thread stops after an instruction that writes to one of them.
    pub watchpoints: Vec<Range<u64>>,
}

/// Why a process ends.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    Exit(Exit),
    /// It executes another program.
    Exec,
    Crash,
    PowerLoss,
    EndOfRun,
}

/// One program in one process. It is the same in every repetition of a run.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ProcessId {
    pub node: NodeId,
    /// The number of starts of the node so far.
    pub start: u64,
    pub pid: i32,
    pub address_space: u64,
}

/// What does not change while a process runs a program.
#[derive(Clone)]
pub struct Description {
    pub node: String,
    /// The path of the program on its node.
    pub program: String,
    pub is_in_container: bool,
    pub auxiliary_vector: Vec<u8>,
}

pub struct ThreadRegisters {
    pub tid: i32,
    pub name: String,
    /// The words of `user_regs_struct`.
    pub general: Vec<u64>,
    /// The floating-point and vector registers, in the format of `xsave`.
    pub vectors: Vec<u8>,
}

/// A stopped process, and its current thread.
pub trait Debuggee {
    fn id(&self) -> ProcessId;
    fn describe(&self) -> Description;
    fn now(&self) -> Duration;
    fn tid(&self) -> i32;
    fn pc(&self) -> u64;
    /// Returns the threads that have begun to run, the current one first.
    fn threads(&self) -> Vec<ThreadRegisters>;
    /// Returns as many of `length` bytes as can be read, without any breakpoints.
    fn read(&self, address: u64, length: usize) -> Vec<u8>;
    /// Returns the mapped program, and then its libraries.
    fn code(&self) -> Vec<MappedCode>;
}
