//! The processes that a test starts on a live node, and the pipes between a process and the test.

use std::ffi::c_int;
use std::rc::Rc;
use std::task::{Poll, Waker};

use super::Family;
use crate::engine::executables::PipeEvent;
use crate::linux::kernel::descriptors::Descriptor;
use crate::linux::kernel::file::{File, IN, Kind};
use crate::linux::kernel::pipe::{Channel, Pipe};
use crate::linux::kernel::{Kernel, Process};

/// The test's end of a standard stream. Nothing here waits.
pub(crate) struct OuterEnd(Rc<File>);

impl OuterEnd {
    /// Makes a standard stream of a process a pipe.
    pub(crate) fn connect(process: &Process, number: c_int) -> OuterEnd {
        let channel = Channel::new(None);
        channel.number.set((number != 0).then_some(PipeEvent::PROGRAM_OUTPUT));
        let [reader, writer] = [libc::O_RDONLY, libc::O_WRONLY].map(|access| channel.open(access));
        let (file, outer) = if number == 0 { (reader, writer) } else { (writer, reader) };
        process.descriptors.borrow_mut().insert(number, Descriptor { file, close_on_exec: false });
        OuterEnd(outer)
    }

    /// Makes glibc flush this stream after each line.
    pub(crate) fn flush_lines(&self) {
        self.pipe().channel.flushes_lines.set(true);
    }

    fn pipe(&self) -> &Pipe {
        let Kind::Pipe(pipe) = &self.0.kind else { unreachable!("it was opened as a pipe") };
        pipe
    }

    /// Takes all bytes out of the pipe, if it has any.
    pub(crate) fn read(&self) -> Option<Vec<u8>> {
        match (self.pipe().events() & IN != 0).then(|| self.pipe().read(usize::MAX))? {
            Poll::Ready(bytes) => bytes.ok(),
            Poll::Pending => None,
        }
    }

    /// Writes as many bytes as fit, and returns their number.
    pub(crate) fn write(&self, bytes: &[u8]) -> usize {
        self.pipe().push(bytes)
    }

    /// Wakes a task when the pipe has room.
    pub(crate) fn add_waiter(&self, waker: &Waker) {
        self.0.add_waiter(waker);
    }
}

impl Kernel {
    /// Returns a function that creates a sibling of `model` without a program, with its present user and working directory.
    pub(crate) fn sessions_like(model: &Process) -> impl Fn(&Kernel) -> Rc<Process> + use<> {
        let (node, fs, identity) = (model.node, (*model.fs).clone(), model.identity.clone());
        let (parent, limits) = (model.family.parent.get(), model.limits.clone());
        move |kernel| {
            let pid = kernel.programs.next_pid();
            let family = Family::leader(pid, u64::MAX);
            family.parent.set(parent);
            kernel.programs.add(Process {
                family,
                limits: limits.clone(),
                fs: Rc::new(fs.clone()),
                identity: identity.clone(),
                ..Process::new(node, pid, Vec::new())
            })
        }
    }

    /// Returns a process and the living members of the group that it leads.
    pub(crate) fn with_group(&self, leader: &Process) -> Vec<Rc<Process>> {
        let is_member = |it: &Rc<Process>| it.pid == leader.pid || it.family.group.get() == leader.pid;
        self.programs.all().into_iter().filter(|it| is_member(it) && !it.has_ended.get()).collect()
    }
}
