//! Further programs on a node that runs an executable, and the replacement of its own.

use std::future::poll_fn;
use std::rc::Rc;

use super::{Exit, Handle, Program, external};
use crate::engine::with_world;
use crate::{NodeId, World};

/// A program that [`World::run_on`] has started. Dropping the job leaves it running.
#[derive(Clone)]
pub struct Job {
    handle: Rc<Handle>,
    host: Rc<Handle>,
}

impl Job {
    /// Waits until the program has ended. If its node goes down first, the result is [`Exit::Stopped`].
    pub fn wait(&self) -> impl Future<Output = Exit> + use<> {
        let end = self.handle.end();
        poll_fn(move |cx| end.poll(cx))
    }

    /// Appends bytes to its standard input.
    ///
    /// # Panics
    /// Without [`Program::piped_stdin`].
    #[track_caller]
    pub fn write_stdin(&self, bytes: impl AsRef<[u8]>) {
        self.handle.change_input(|input| input.push(bytes.as_ref()));
    }

    /// Kills the program and the processes of its group, as soon as its node runs. It ends with [`Exit::Stopped`].
    pub fn kill(&self) {
        self.handle.is_killed.set(true);
        self.host.wake();
    }
}

impl World {
    /// Returns whether a node runs an executable.
    pub fn is_executable(self, node: NodeId) -> bool {
        with_world(|world| world.nodes[node.index()].executable.is_some())
    }

    /// Starts another program on the node of an executable, as `ssh` would. It has its own arguments, environment and streams, and
    /// the user, working directory and files of the node: see [`Program::with_files_of`].
    ///
    /// # Panics
    /// If the node does not run an executable, or if [`Program::find`] fails.
    #[track_caller]
    pub fn run_on(self, node: NodeId, mut program: Program) -> Job {
        let host = self.executable(node);
        if program.container.is_none() && host.program.container.is_some() {
            program.container.clone_from(&host.program.container);
            program.options.environment.splice(..0, host.program.options.environment.iter().cloned());
        }
        program.other_programs.push(host.path.clone());
        let job = Job { host, handle: self.handle_for(node, program) };
        if self.is_up(node) {
            job.host.jobs.borrow_mut().push(job.handle.clone());
            job.host.wake();
        } else {
            job.handle.finish(Exit::Stopped);
        }
        job
    }

    /// Sets the program that a node runs from its next start on, as an upgrade does. Its disk stays as it is.
    ///
    /// # Panics
    /// If the node is up or has no executable, or if [`Program::find`] fails.
    #[track_caller]
    pub fn replace_program(self, node: NodeId, program: Program) {
        assert!(!self.is_up(node), "node '{}' must be down to get another program", self.name(node));
        let (old, new) = (self.executable(node), self.handle_for(node, program));
        new.last_pid.set(old.last_pid.get());
        new.end().exit.set(old.end().exit.get());
        with_world(|world| {
            let state = &mut world.nodes[node.index()];
            state.executable = Some(new.clone());
            state.factory = Some(Rc::new(move |node| external::start(node, &new)));
        });
    }

    /// Writes the [files](Program::file) of a node's program to its disk again, as is needed after a [`wipe`](World::wipe).
    ///
    /// # Errors
    /// If a fault of the disk prevents that.
    ///
    /// # Panics
    /// If the node does not run an executable.
    #[track_caller]
    pub fn reinstall(self, node: NodeId) -> Result<(), String> {
        let handle = self.executable(node);
        self.disk(node, |disk| handle.install(disk))
    }

    /// Returns the paths of the [files](Program::file) of a node's program.
    ///
    /// # Panics
    /// If the node does not run an executable.
    #[doc(hidden)]
    pub fn installed_files(self, node: NodeId) -> Vec<std::path::PathBuf> {
        let program = &self.executable(node).program;
        program.files.iter().map(|file| program.on_node(&file.path)).collect()
    }

    #[track_caller]
    fn handle_for(self, node: NodeId, program: Program) -> Rc<Handle> {
        match Handle::new(program) {
            Ok(handle) => Rc::new(handle),
            Err(why) => panic!("node '{}' cannot start a program: {why}", self.name(node)),
        }
    }
}

impl Program {
    /// Gives the node the files of another program too, and lets it read what that one may, so that [`World::run_on`] and
    /// [`World::replace_program`] can start it.
    pub fn with_files_of(mut self, other: &Program) -> Program {
        let is_new = |file: &&super::program::File| self.files.iter().all(|own| own.path != file.path);
        let files: Vec<_> = other.files.iter().filter(is_new).cloned().collect();
        self.files.extend(files);
        if self.modes != other.modes {
            self.modes.extend_from_slice(&other.modes);
        }
        if let Some((own, other)) = self.container.as_mut().zip(other.container.as_ref()) {
            let mut mounts = other.mounts.clone();
            mounts.retain(|mount| own.mounts.iter().all(|own| own.target != mount.target));
            Rc::make_mut(own).mounts.extend(mounts);
        }
        self.readable.extend(other.readable.iter().cloned().chain([other.folder().to_owned()]));
        self.other_programs.extend(other.other_programs.iter().cloned().chain(other.find()));
        self
    }
}
