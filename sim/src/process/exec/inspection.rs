//! A look into a running executable, for the front ends. Not a stable interface.

use std::fs::File;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use crate::engine::{CONTEXT, with_world};
use crate::{NodeId, World, guard};

/// A thread at its last stop, with what is needed to unwind its stack.
#[doc(hidden)]
pub struct ThreadState {
    pub pid: i32,
    pub tid: i32,
    pub session: i32,
    pub name: String,
    /// The system call that it is in.
    pub call: Option<&'static str>,
    /// The program counter, the stack pointer and the frame pointer have their x86-64 names on every architecture.
    pub rip: u64,
    pub rsp: u64,
    pub rbp: u64,
    /// The register with the return address, if the architecture has one.
    pub link: Option<u64>,
    /// The memory from `rsp` on.
    pub stack: Vec<u8>,
    pub code: Vec<MappedCode>,
}

/// An executable mapping of a file.
#[doc(hidden)]
#[derive(Clone)]
pub struct MappedCode {
    pub addresses: Range<u64>,
    pub offset: u64,
    pub file: Rc<File>,
}

/// The programs and libraries that a process has mapped.
#[doc(hidden)]
#[derive(Clone)]
pub struct ProcessCode {
    pub pid: i32,
    pub code: Vec<MappedCode>,
}

/// Describes where a thread is; with the flag only if that is in the program's own code.
pub(crate) type Locate = fn(&ThreadState, bool) -> Option<String>;

/// A node that is up.
pub(crate) trait Inspect {
    fn threads(&self) -> Vec<ThreadState>;
    fn exited(&self) -> Vec<ProcessCode>;
    fn call_handler(&self, pid: i32, signal: i32) -> bool;
    fn collect_mapped_writes(&self, node: NodeId);
    fn ignores_stop(&self) -> bool;
}

#[doc(hidden)]
impl World {
    fn inspect<T: Default>(self, node: NodeId, look: impl FnOnce(&dyn Inspect) -> T) -> T {
        let machine = self.executable(node).machine.borrow().as_ref().and_then(std::rc::Weak::upgrade);
        guard::unguarded(|| machine.map(|machine| look(&*machine)).unwrap_or_default())
    }

    /// Returns the threads of all processes of a node.
    pub fn threads_of(self, node: NodeId) -> Vec<ThreadState> {
        self.inspect(node, |machine| machine.threads())
    }

    /// Returns the code of the processes of a node that have exited last.
    pub fn exited_processes_of(self, node: NodeId) -> Vec<ProcessCode> {
        self.inspect(node, |machine| machine.exited())
    }

    /// Returns the node that has printed the line which a reader is being given, unless it runs outside of the simulator.
    pub fn printing_node(self) -> Option<NodeId> {
        with_world(|world| world.executables.printing)
    }

    /// Returns whether the stop signal has no effect on the first process of a node.
    pub fn ignores_stop(self, node: NodeId) -> bool {
        self.inspect(node, |machine| machine.ignores_stop())
    }

    /// Sends a signal to a process if that has a handler for it. Returns whether it has.
    pub fn call_handler(self, node: NodeId, pid: i32, signal: i32) -> bool {
        self.inspect(node, |machine| machine.call_handler(pid, signal))
    }

    /// Shows a node's disk what its processes have stored in mapped files, as a read of these files would.
    pub fn collect_mapped_writes(self, node: NodeId) {
        self.inspect(node, |machine| machine.collect_mapped_writes(node));
    }

    /// Returns whether any program has tried to read standard input although it was given none.
    pub fn has_read_empty_stdin(self) -> bool {
        with_world(|world| world.executables.has_read_empty_stdin)
    }

    /// Returns the longest stall that a thread of a node has had.
    pub fn longest_stall(self, node: NodeId) -> Duration {
        self.executable(node).longest_stall.get()
    }

    /// Returns whether only the caller can make anything happen: no other task is ready, and no event is planned.
    pub fn is_at_rest(self) -> bool {
        CONTEXT.with(|context| context.executor.borrow().ready() == 0 && context.woken.borrow().is_empty())
            && with_world(|world| {
                world.wakers.is_empty() && world.queue.iter().all(|planned| world.timers.is_stale(planned))
            })
    }

    /// Returns the paths of the files on a node's disk at or below a path.
    pub fn files_under(self, node: NodeId, path: &Path) -> Vec<PathBuf> {
        match self.disk(node, |disk| disk.list(path)) {
            Ok(entries) => {
                entries.iter().flat_map(|it| self.files_under(node, &path.join(&it.name))).collect()
            }
            Err(_) => {
                Vec::from_iter(self.disk(node, |disk| disk.metadata(path)).ok().map(|_| path.to_owned()))
            }
        }
    }
}
