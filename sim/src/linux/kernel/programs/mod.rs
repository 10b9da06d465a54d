//! What only executables have: several processes on a node, other programs, and users. Each start of such a node has a
//! kernel of its own.

mod family;
pub(super) mod inspection;
mod ipc;
mod output;
mod pidfd;
mod segments;
mod semaphores;
mod streams;
mod wait;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use libc::pid_t;

pub(super) use family::{Family, INIT};
pub(crate) use streams::OuterEnd;

use super::credentials::Identity;
use super::failure::{Result, ensure};
use super::fs::Executable;
use super::raise_file_limit;
use super::{Kernel, Process, Thread};
use crate::NodeId;
use crate::model::container::Container;

/// The processes of a node that runs an executable.
#[derive(Default)]
pub(super) struct Programs {
    /// Also those that have ended, until their parent has waited for them.
    processes: RefCell<BTreeMap<pid_t, Rc<Process>>>,
    /// The last pid or tid.
    last_pid: Cell<pid_t>,
    /// The last number that a pipe has got.
    last_pipe: Cell<u64>,
    /// The user of the first process.
    pub(super) user: Cell<u32>,
    /// The number of CPUs that executables see. For linked processes it stays 0, which is reported
    /// as one CPU.
    pub(super) processors: Cell<u32>,
    pub(super) processor: std::cell::OnceCell<String>,
    /// The bytes of memory; `None` in the kernel of linked processes.
    pub(super) memory: Cell<Option<u64>>,
    segments: segments::Segments,
    semaphores: semaphores::Semaphores,
}

/// The settings of a node that starts.
pub(crate) struct Boot<'a> {
    pub(crate) node: NodeId,
    pub(crate) last_pid: pid_t,
    pub(crate) user: u32,
    pub(crate) processors: u32,
    /// The lines of `/proc/cpuinfo` that all CPUs share.
    pub(crate) processor: String,
    pub(crate) memory: u64,
    /// The programs whose installations it sees.
    pub(crate) programs: &'a [PathBuf],
    pub(crate) folder: &'a Path,
    /// The host files and folders that the node can read, in addition to the system directories.
    pub(crate) readable: &'a [PathBuf],
    pub(crate) hidden: Option<&'a Path>,
    pub(crate) container: Option<&'a Container>,
}

/// A program that a process executes.
pub(crate) struct Started<'a> {
    /// The path that the caller has given.
    pub(crate) given: &'a [u8],
    pub(crate) file: &'a Executable,
    pub(crate) arguments: &'a [Vec<u8>],
    pub(crate) environment: &'a [Vec<u8>],
}

impl Programs {
    pub(super) fn next_pid(&self) -> pid_t {
        self.last_pid.update(|last| last + 1);
        self.last_pid.get()
    }

    pub(super) fn all(&self) -> Vec<Rc<Process>> {
        self.processes.borrow().values().cloned().collect()
    }

    pub(super) fn get(&self, pid: pid_t) -> Option<Rc<Process>> {
        self.processes.borrow().get(&pid).cloned()
    }

    fn add(&self, process: Process) -> Rc<Process> {
        let process = Rc::new(process);
        self.processes.borrow_mut().insert(process.pid, process.clone());
        process
    }
}

impl Process {
    pub(crate) fn has_several_threads(&self) -> bool {
        self.threads.borrow().len() > 1
    }
}

impl Kernel {
    /// Fails if the limit of a process allows its user no further thread on the node.
    pub(crate) fn check_thread_limit(&self, process: &Process) -> Result<()> {
        let (user, all) = (process.identity.get().user, self.programs.processes.borrow());
        let own = all.values().filter(|other| other.identity.get().user == user);
        let count: usize = own.map(|other| other.threads.borrow().len().max(1)).sum();
        ensure(user == 0 || (count as u64) < process.limits.threads(), libc::EAGAIN)
    }

    /// Prepares the disk of the running node, and creates its first process, which has no program yet.
    pub(crate) fn boot(&self, boot: &Boot<'_>) -> Result<Rc<Process>> {
        raise_file_limit();
        self.programs.last_pid.set(boot.container.map_or(boot.last_pid, |it| it.has_init.into()));
        self.programs.user.set(boot.user);
        self.programs.processors.set(boot.processors);
        self.programs.processor.get_or_init(|| boot.processor.clone());
        self.programs.memory.set(Some(boot.memory));
        let pid = self.programs.next_pid();
        let process =
            Process { family: Family::leader(pid, u64::MAX), ..Process::new(boot.node, pid, Vec::new()) };
        process.identity.set(Identity::of(boot.user));
        if let Some(container) = boot.container {
            process.set_account(&container.account);
            process.family.parent.set(pid - 1);
            container.limits.iter().for_each(|limit| process.limits.set(limit));
        }
        self.files.mount(boot, &process)?;
        Ok(self.programs.add(process))
    }

    /// Ends all processes. Returns the last pid.
    pub(crate) fn shut_down(&self) -> pid_t {
        self.programs.processes.take().values().for_each(|process| self.end_process(process));
        self.programs.last_pid.get()
    }

    /// Makes a process, whose only thread is `thread`, run another program in a new address space. Returns its new thread.
    pub(crate) fn begin_program(
        &self,
        process: &Rc<Process>,
        thread: &Thread,
        space: u64,
        program: &Started<'_>,
    ) -> Rc<Thread> {
        let joined =
            |texts: &[Vec<u8>]| texts.iter().flat_map(|text| text.iter().chain(&[0])).copied().collect();
        self.leave_space(process);
        process.family.space.set(space);
        self.files.begin_space(space, program.file);
        process.command_line.replace(joined(program.arguments));
        process.family.environment.replace(joined(program.environment));
        process.family.program.replace(program.file.path.clone());
        process.family.started_as.replace(program.given.to_vec());
        process.family.has_executed.set(true);
        process.family.switches.is_undumpable.set(false);
        process.identity.update(Identity::after_exec);
        let closes =
            |number: &i32| process.descriptors.borrow().get(number).is_some_and(|it| it.close_on_exec);
        for number in process.open_fds().into_iter().filter(closes) {
            _ = self.close(process, number);
        }
        process.begin_output();
        process.signals.reset_handlers(thread.tid, process.pid);
        process.timers.keep_only_alarm();
        process.threads.take();
        let thread = self.start_thread(process, Some(thread));
        thread.set_name(program.given.rsplit(|byte| *byte == b'/').next().unwrap_or_default());
        thread
    }

    /// Releases what is mapped in the address space of a process, unless another one runs there.
    pub(super) fn leave_space(&self, process: &Process) {
        let space = process.family.space.get();
        let is_user =
            |it: &Rc<Process>| it.pid != process.pid && !it.has_ended.get() && it.family.space.get() == space;
        if !self.programs.processes.borrow().values().any(is_user) {
            self.files.end_space(process);
            self.programs.segments.end_space(space);
        }
    }
}
