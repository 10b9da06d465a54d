//! The simulated Linux kernel for linked processes and executables. [`Caller::call`] dispatches a
//! system call by its number.
//!
//! The kernel does not know how a call was intercepted. That is the job of an *entrance* (`linked`
//! or `traced`), which identifies the calling thread, gives access to its [`Memory`], awaits the
//! call's future and runs signal handlers. The calls are grouped into files by topic, and [`table`]
//! lists them all. A call that is not simulated is reported by name as
//! [unsupported](failure::absent).
#![expect(unsafe_code, reason = "arguments are structs of C, and mapped files need real memory")]

pub(crate) mod abi;
mod aio;
mod caller;
mod clock;
mod credentials;
mod deadline;
mod descriptors;
mod epoll;
mod eventfd;
mod failure;
mod fcntl;
mod file;
mod fs;
mod futex;
mod identity;
mod io;
mod limits;
mod memory;
mod notifier;
mod pipe;
mod poll;
mod prctl;
mod preemption;
mod process;
mod programs;
mod scheduling;
mod shared;
mod signal;
mod socket;
mod splice;
mod spurious;
mod table;
mod terminal;
mod timer;
mod usage;

use std::cell::Cell;

pub(crate) use caller::Caller;
pub(crate) use clock::{is_spinning, monotonic_unless_spinning, pass};
pub(crate) use descriptors::{FIRST, raise_file_limit};
pub(crate) use failure::{Failure, Result, absent, ensure, errno, known_flags, refuse};
pub(crate) use fs::{Executable, Mapping, is_system, memory_file_number};
pub(crate) use futex::Key;
pub(crate) use identity::random_bytes;
pub(crate) use memory::Memory;
pub(crate) use notifier::is_notifier;
pub(crate) use preemption::Switch;
pub(crate) use process::{Process, Thread};
pub(crate) use programs::{Boot, OuterEnd, Started};
pub(crate) use shared::Shared;
pub(crate) use signal::{Action, Delivery, Signal};
pub(crate) use socket::address::encode as encode_address;
pub(crate) use table::{Blocking, argument_count};
pub(crate) use usage::MemoryUse;

use crate::NodeId;
use crate::engine::CONTEXT;
pub(crate) use crate::linux::syscall::{Arguments, Call};

/// What the processes of a world share.
#[derive(Default)]
pub(crate) struct Kernel {
    numbers: descriptors::Numbers,
    files: std::rc::Rc<fs::Files>,
    sockets: socket::Sockets,
    pub(crate) futexes: futex::Futexes,
    programs: programs::Programs,
    /// Set when a process receives from another node. The tracer clears it.
    pub(crate) has_heard_others: Cell<bool>,
    spinning: clock::Spinning,
    /// The number of threads other than main threads that have started.
    started_threads: Cell<libc::pid_t>,
}

fn running_node() -> NodeId {
    CONTEXT.with(|context| context.node.get())
}

/// Calls `f` as code of a node, whichever is running.
pub(crate) fn on_node<R>(node: NodeId, f: impl FnOnce() -> R) -> R {
    let before = CONTEXT.with(|context| context.node.replace(node));
    let result = f();
    CONTEXT.with(|context| context.node.set(before));
    result
}
