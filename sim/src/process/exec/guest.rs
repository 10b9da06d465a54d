//! A user's own command on a node, for `stormglass inspect`. Not a stable interface.

use std::path::{Path, PathBuf};
use std::rc::Rc;

use super::{Exit, Handle, Program};
use crate::engine::with_world;
use crate::model::disk::FileType;
use crate::{NodeId, World};

/// A job, or the only program of its node.
#[doc(hidden)]
pub struct Guest(Rc<Handle>);

impl Guest {
    pub async fn wait(&self) -> Exit {
        std::future::poll_fn(|cx| self.0.end().poll(cx)).await
    }

    pub fn write_stdin(&self, bytes: impl AsRef<[u8]>) {
        self.0.change_input(|input| input.push(bytes.as_ref()));
    }

    pub fn close_stdin(&self) {
        self.0.change_input(|input| input.is_closed = true);
    }
}

#[doc(hidden)]
impl World {
    /// Returns the names of the nodes that run executables.
    pub fn executable_names(self) -> Vec<String> {
        with_world(|world| {
            world.nodes.iter().filter(|it| it.executable.is_some()).map(|it| it.name.to_string()).collect()
        })
    }

    pub fn working_directory(self, node: NodeId) -> PathBuf {
        self.executable(node).program.folder().to_owned()
    }

    /// Returns the regular files at or below a path whose content is on a node's disk.
    pub fn written_files(self, node: NodeId, path: &Path) -> Vec<PathBuf> {
        self.collect_mapped_writes(node);
        let mut files = self.files_under(node, Path::new(&*crate::fs::normalized(path)));
        files.retain(|file| {
            let inode = self.disk(node, |disk| disk.inode(disk.number(file).ok()?));
            inode.is_some_and(|it| it.file_type == FileType::Regular && !it.attributes.is_metacopy)
        });
        files
    }

    /// Runs a program on a node in any state: one that is paused continues, and one that is down starts with only this program.
    pub fn run_guest(self, node: NodeId, program: Program) -> Guest {
        if !self.is_up(node) {
            self.replace_program(node, program);
            self.restart(node);
            return Guest(self.executable(node));
        }
        self.resume(node);
        self.run_on(node, program);
        Guest(self.executable(node).jobs.borrow().last().expect("the node is up").clone())
    }

    /// Returns a program with a node's environment variables, user and files. `name` is looked up
    /// first in the directory of the node's executable.
    pub fn program_for(self, node: NodeId, name: &Path) -> Program {
        let own = self.executable(node);
        let mut program = own.program.clone();
        program.options.arguments.clear();
        program.on_output.clear();
        program.on_line.clear();
        program.on_exit.clear();
        program.on_child_end.clear();
        program.on_pipe_event.clear();
        program.other_programs.push(own.path.clone());
        (program.is_strict, program.is_guest) = (false, true);
        program.name = own.path.with_file_name(name);
        if program.container.is_some() || name.components().count() > 1 || program.find().is_err() {
            program.name = name.to_owned();
        }
        program
    }
}
