//! Lets `stormglass confirm` run a world's executables on the real kernel instead of the simulated
//! one. The world only tracks their state. This is not a stable interface.

use std::cell::Cell;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::rc::Rc;

use super::handle::End;
use super::{Exit, Handle, Stream};
use crate::engine::executor::Runnable;
use crate::engine::lifecycle::NodeStatus;
use crate::engine::{CONTEXT, events, observed, with_world};
use crate::linux::traced;
use crate::model::collect::CollectByInsert;
use crate::process::options::write_file;
use crate::{NodeId, World};

/// A marker file on the simulated disk that stands for the node's data on the real disk. If it
/// disappears, the disk has been wiped.
const DATA: &str = "/external-data";

thread_local! {
    static IS_EXTERNAL: Cell<bool> = const { Cell::new(false) };
}

/// Creates the main task of a node that runs an executable.
pub(super) fn start(node: NodeId, handle: &Rc<Handle>) -> Pin<Box<dyn Runnable>> {
    if !IS_EXTERNAL.get() {
        return traced::start(node, handle);
    }
    handle.begin();
    let main = Main(External::new(node, handle.clone()));
    Box::pin(futures::future::maybe_done(async move {
        let _main = main;
        std::future::pending::<()>().await;
    }))
}

/// A drop guard that marks a node's main program as stopped when a fault takes the node down.
struct Main(External);

impl Drop for Main {
    fn drop(&mut self) {
        let life = CONTEXT.try_with(|context| context.world.borrow().nodes[self.0.node.index()].life);
        // Do nothing if the node is still up: then the guard is being dropped with the whole world,
        // not because of a fault.
        if life.is_ok_and(|life| life != NodeStatus::Up) && !self.0.has_ended() {
            self.0.handle.finish(Exit::Stopped);
        }
    }
}

/// One execution of a program that runs outside the simulator.
#[doc(hidden)]
#[derive(Clone)]
pub struct External {
    node: NodeId,
    handle: Rc<Handle>,
    end: Rc<End>,
}

/// What is needed to start a program.
#[doc(hidden)]
pub struct Launch {
    /// The arguments, beginning with the path of the program.
    pub arguments: Vec<OsString>,
    /// The environment variables, as `NAME=value`.
    pub environment: Vec<OsString>,
    pub folder: PathBuf,
    pub user: u32,
    pub memory: u64,
    pub has_input: bool,
    /// The node's initial files, as a map from absolute path to contents.
    pub files: std::collections::BTreeMap<PathBuf, Rc<[u8]>>,
    pub modes: Vec<super::program::Mode>,
    pub readable: Vec<PathBuf>,
    /// All programs that the node may start.
    pub programs: Vec<PathBuf>,
}

impl PartialEq for External {
    fn eq(&self, other: &External) -> bool {
        Rc::ptr_eq(&self.end, &other.end)
    }
}

impl External {
    fn new(node: NodeId, handle: Rc<Handle>) -> External {
        External { node, end: handle.end(), handle }
    }

    pub fn launch(&self) -> Launch {
        let program = &self.handle.program;
        Launch {
            arguments: self.handle.arguments(),
            environment: self.handle.environment(),
            folder: program.folder().to_owned(),
            user: program.user,
            memory: program.memory,
            has_input: program.has_input,
            files: program
                .files
                .iter()
                .map(|it| (program.on_node(&it.path), it.content.clone()))
                .collect_by_insert(),
            modes: program.modes.clone(),
            readable: program.readable.clone(),
            programs: [std::slice::from_ref(&self.handle.path), &program.other_programs].concat(),
        }
    }

    /// Returns the other programs that should be running alongside the node's main program.
    pub fn jobs(&self) -> Vec<External> {
        self.handle.jobs.borrow().iter().map(|job| External::new(self.node, job.clone())).collect()
    }

    pub fn has_ended(&self) -> bool {
        self.end.exit.get().is_some()
    }

    /// Returns whether the test has asked to kill this job.
    pub fn is_killed(&self) -> bool {
        self.handle.is_killed.get()
    }

    /// Passes the pending standard input to `write`, which returns how many bytes it consumed.
    /// Returns whether more input may follow.
    pub fn feed(&self, write: impl FnOnce(&[u8]) -> usize) -> bool {
        let mut input = self.handle.input.borrow_mut();
        if !input.bytes.is_empty() {
            let count = write(input.bytes.make_contiguous());
            input.bytes.drain(..count);
        }
        !input.is_closed || !input.bytes.is_empty()
    }

    pub fn deliver_output(&self, stream: Stream, bytes: &[u8]) {
        self.handle.program.on_output.iter().for_each(|reader| reader(stream, bytes));
    }

    pub fn deliver_line(&self, stream: Stream, line: &[u8]) {
        events::announce_line(self.node, line);
        self.handle.program.on_line.iter().for_each(|reader| reader(stream, line));
    }

    pub fn deliver_report(&self, file: u64, bytes: &[u8]) {
        self.handle.program.on_report.iter().for_each(|reader| reader(file, bytes));
    }

    /// Records the program's exit. If this is the node's main program, the node goes down.
    pub fn finish(&self, exit: Exit) {
        if self.has_ended() {
            return;
        }
        self.end.exit.set(Some(exit));
        let first = World::here().executable(self.node);
        first.jobs.borrow_mut().retain(|job| !Rc::ptr_eq(job, &self.handle));
        if Rc::ptr_eq(&first, &self.handle) {
            observed::record_ending(self.node, exit);
            World::here().stop(self.node);
        }
        self.handle.finish(exit);
    }
}

#[doc(hidden)]
impl World {
    /// Makes the caller responsible for running all executables that this thread starts from now
    /// on.
    pub fn run_executables_externally(self) {
        IS_EXTERNAL.set(true);
    }

    /// Returns a node's main program, or `None` if it should not be running.
    pub fn external_program(self, node: NodeId) -> Option<External> {
        let is_started = self.is_executable(node) && self.is_up(node);
        is_started.then(|| External::new(node, self.executable(node))).filter(|it| !it.has_ended())
    }

    /// Returns whether a node has been asked to terminate since it last started.
    pub fn was_terminated(self, node: NodeId) -> bool {
        with_world(|world| world.nodes[node.index()].observed.was_terminated)
    }

    /// Marks the node's disk as holding data outside the simulator. Returns `true` if it was not
    /// marked yet, which means that the disk is new or has been wiped.
    pub fn claim_external_disk(self, node: NodeId) -> bool {
        self.disk(node, |disk| {
            disk.metadata(DATA).is_err() && write_file(disk, Path::new(DATA), b"data").is_ok()
        })
    }

    /// Adds a message that was sent over the real network to the world's message counts.
    pub fn count_external_message(self, from: NodeId, to: NodeId, bytes: u64) {
        with_world(|world| {
            let link = world.net.link_mut(from, to);
            link.messages += 1;
            link.bytes += bytes;
            link.delivered += u64::from(!link.cut);
            if link.cut {
                world.activity.add_blocked_message([from, to]);
            }
        });
    }
}
