//! Executables as nodes: what a test sees of them. [`traced`] runs them.

mod descendants;
mod external;
mod guest;
mod handle;
mod inspection;
mod job;
mod program;

pub use crate::engine::executables::{PipeEvent, Plumbing};
pub use crate::model::exit::Exit;
pub use descendants::ChildEnd;
pub use external::{External, Launch};
pub use guest::Guest;
pub use inspection::{MappedCode, ProcessCode, ThreadState};
pub use job::Job;
pub use program::{Program, Stream};

pub use crate::model::container::{self, REPORTS};

use std::cell::RefCell;
use std::path::{Path, PathBuf};
use std::rc::Rc;

pub(crate) use handle::Handle;
pub(crate) use inspection::Inspect;

use crate::engine::lifecycle::NodeStatus;
use crate::engine::{with_shared_world, with_world};
use crate::linux::traced;
use crate::{NodeId, World, guard, world};

thread_local! {
    pub(crate) static CORES: RefCell<Option<PathBuf>> = const { RefCell::new(None) };
}

/// Makes the worlds of this thread write core files into a folder: of each process of an executable that ends with an error or a
/// signal, and of those that are running when the world ends. `NODE-PID.core` is the file, and `NODE-PID.program` a link to its
/// program.
pub fn write_cores_to(folder: &Path) {
    CORES.set(Some(folder.to_owned()));
}

/// Checks that the host can run executables as nodes, by starting and ending a traced process.
///
/// # Errors
/// The reason why it cannot: the platform is not Linux on x86-64 or arm64, or the host forbids tracing.
pub fn check_tracing() -> Result<(), String> {
    guard::unguarded(traced::check)
}

impl World {
    /// Creates a node that runs an executable, and starts it. Every restart runs it again.
    ///
    /// The program may be statically or dynamically linked, have threads, and start other programs.
    /// It reads programs and libraries from the host; all writes go to the node's disk. As in a
    /// container, the node goes down when its first process exits. If that process fails,
    /// [`errors`](World::errors) has the last lines of its standard error.
    ///
    /// ```
    /// use stormglass_sim::process::{Exit, Program, check_tracing};
    /// use stormglass_sim::{Seed, Sim};
    ///
    /// # if check_tracing().is_err() { return; }
    /// let outcome = Sim::new(Seed(1)).run(|world| async move {
    ///     let script = "sleep 3600; exit $(cat /etc/code)";
    ///     let node = world.exec("job", Program::new("sh").args(["-c", script]).file("/etc/code", "7"));
    ///     (world.wait(node).await, world.now().as_secs())
    /// });
    /// assert_eq!(outcome.unwrap(), (Exit::Code(7), 3600));
    /// ```
    ///
    /// Where [`check_tracing`] fails, the run ends with a finding that says why.
    ///
    /// # Panics
    /// If a node with this name exists, if [`Program::find`] fails, or if a file cannot be written to the node's disk.
    #[track_caller]
    pub fn exec(self, name: &str, program: Program) -> NodeId {
        self.add_executable(name, program, true)
    }

    /// Creates a node for an executable, which [`restart`](World::restart) starts.
    #[doc(hidden)]
    #[track_caller]
    pub fn exec_later(self, name: &str, program: Program) -> NodeId {
        self.add_executable(name, program, false)
    }

    /// Makes later starts of a node run nothing, as for a job that is done.
    #[doc(hidden)]
    pub fn retire(self, node: NodeId) {
        drop(with_world(|world| world.nodes[node.index()].factory.take()));
    }

    #[track_caller]
    fn add_executable(self, name: &str, program: Program, starts: bool) -> NodeId {
        // This comes first, because another platform would fail to find the program, which is not the reason.
        if !cfg!(has_kernel) {
            return self.refuse_node(name, super::NO_EXECUTABLES);
        }
        crate::guard::trial::abandon(&"an executable");
        crate::guard::progress::forbid_reuse();
        let handle = match Handle::new(program) {
            Ok(handle) => Rc::new(handle),
            Err(why) => panic!("node '{name}' cannot start: {why}"),
        };
        let of_factory = handle.clone();
        let node = world::add_node(name, handle.program.address, None);
        with_world(|world| {
            world
                .executables
                .containers
                .by_node
                .extend(handle.program.container.clone().map(|it| (node, it)));
            world.add_file_system(node);
            let state = &mut world.nodes[node.index()];
            state.life = NodeStatus::Down;
            state.factory = Some(Rc::new(move |node| external::start(node, &of_factory)));
        });
        if starts {
            // The program runs once the caller waits.
            self.restart(node);
        }
        if let Err(why) = self.disk(node, |disk| handle.install(disk)) {
            panic!("node '{name}' cannot start: {why}");
        }
        with_world(|world| world.nodes[node.index()].executable = Some(handle));
        node
    }

    /// Appends bytes to the standard input of an executable. Never waits: what the program has not read is kept until the
    /// node stops. Does nothing if the node is down or the input is closed.
    ///
    /// # Panics
    /// If the node does not run a program with [`Program::piped_stdin`].
    #[track_caller]
    pub fn write_stdin(self, node: NodeId, bytes: impl AsRef<[u8]>) {
        self.executable(node).change_input(|input| input.push(bytes.as_ref()));
    }

    /// Ends the standard input of an executable, after what was written to it. A restart opens a new one.
    ///
    /// # Panics
    /// If the node does not run a program with [`Program::piped_stdin`].
    #[track_caller]
    pub fn close_stdin(self, node: NodeId) {
        self.executable(node).change_input(|input| input.is_closed = true);
    }

    #[track_caller]
    pub(super) fn executable(self, node: NodeId) -> Rc<Handle> {
        match with_shared_world(|world| world.nodes[node.index()].executable.clone()?.downcast().ok()) {
            Some(handle) => handle,
            None => panic!("node '{}' does not run an executable", self.name(node)),
        }
    }
}
