//! The simulated Linux of linked processes and executables, entered by system call number: [`Caller::call`].
//!
//! It knows nothing about how a call arrives. An entrance describes the calling thread, reaches its [`Memory`], waits for the
//! future of the call, and runs the handlers of signals. Each call is in the file of its subject; [`table`] lists them all.
//! What is not simulated is [unsupported](failure::absent), and named.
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
pub(crate) use clock::is_spinning;
pub(crate) use descriptors::{FIRST, raise_file_limit};
pub(crate) use failure::{Failure, Result, errno};
pub(crate) use fs::is_system;
pub(crate) use futex::Key;
pub(crate) use memory::Memory;
pub(crate) use preemption::Switch;
pub(crate) use process::{Process, Thread};
pub(crate) use shared::Shared;
pub(crate) use signal::{Action, Delivery, Signal};
pub(crate) use socket::address::encode as encode_address;
pub(crate) use usage::MemoryUse;
#[cfg(target_arch = "x86_64")]
pub(crate) use {
    clock::pass,
    failure::{absent, ensure, known_flags, refuse},
    fs::{Executable, Mapping, memory_file_number},
    identity::random_bytes,
    programs::{Boot, OuterEnd, Started},
    table::argument_count,
};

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
