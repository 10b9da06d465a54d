//! Parents and children, process groups and sessions, and the signals between processes.

use std::cell::{Cell, RefCell};
use std::ffi::c_int;
use std::rc::{Rc, Weak};
use std::task::Waker;
use std::time::Duration;

use libc::pid_t;

use super::output::OutputRecord;
use crate::engine::executables::AbsentFeature;
use crate::engine::with_world;
use crate::linux::kernel::abi::Flags;
use crate::linux::kernel::failure::{Result, ensure};
use crate::linux::kernel::file::{File, IN};
use crate::linux::kernel::prctl::Switches;
use crate::linux::kernel::signal::stops;
use crate::linux::kernel::usage::Counters;
use crate::linux::kernel::{Caller, Kernel, Memory, Process, Signal};
use crate::model::network::Waiters;

/// The parent of the first process and of orphans. It waits for them at once, and cannot be signalled. In a container
/// without an init, the first process has this pid itself.
pub(in crate::linux::kernel) const INIT: pid_t = 1;

/// What a process of an executable has beyond a linked one.
#[derive(Default)]
pub(crate) struct Family {
    /// The number of its address space; 0 for linked processes, which share one.
    pub(crate) space: Cell<u64>,
    pub(crate) parent: Cell<pid_t>,
    pub(crate) group: Cell<pid_t>,
    pub(crate) session: Cell<pid_t>,
    pub(crate) program: RefCell<Vec<u8>>,
    /// The path that was passed to `execve`. Unlike `program`, it may be a symbolic link or a script.
    pub(crate) started_as: RefCell<Vec<u8>>,
    /// The process's initial environment variables, each followed by a zero byte.
    pub(crate) environment: RefCell<Vec<u8>>,
    pub(in crate::linux::kernel) groups: RefCell<Vec<u32>>,
    pub(in crate::linux::kernel) has_executed: Cell<bool>,
    /// The signal that its parent gets when it ends, and the one that it gets when its parent does.
    pub(super) exit_signal: c_int,
    pub(in crate::linux::kernel) death_signal: Cell<c_int>,
    /// Whether it adopts the orphans among its descendants.
    pub(in crate::linux::kernel) is_subreaper: Cell<bool>,
    pub(in crate::linux::kernel) switches: Switches,
    pub(crate) output: OutputRecord,
    pub(super) pidfds: RefCell<Vec<Weak<File>>>,
    pub(crate) memory: RefCell<Option<Weak<dyn Memory>>>,
    pub(in crate::linux::kernel) counters: Counters,
    pub(in crate::linux::kernel) counters_of_children: Counters,
    is_stopped: Cell<bool>,
    pub(super) was_inspected: Cell<bool>,
    /// The change for which its parent has not waited yet.
    pub(super) change: Cell<Option<Change>>,
    /// Its threads that wait for a child, or for being continued.
    pub(super) waiters: RefCell<Waiters>,
    /// The CPU time used by the process's threads.
    pub(crate) used: Cell<Duration>,
    /// The CPU time used by the children that the process has waited for.
    pub(crate) used_by_children: Cell<Duration>,
}

/// A change of a child: `CLD_EXITED` or one of its relatives, and the exit code or signal.
#[derive(Clone, Copy)]
pub(super) struct Change {
    pub(super) code: c_int,
    pub(super) value: c_int,
}

impl Family {
    /// Returns that of a process that leads its own group and session.
    pub(in crate::linux::kernel) fn leader(pid: pid_t, space: u64) -> Family {
        Family {
            space: space.into(),
            parent: INIT.into(),
            group: pid.into(),
            session: pid.into(),
            ..Family::default()
        }
    }

    pub(super) fn wake(&self) {
        let mut wakers = Vec::new();
        self.waiters.borrow_mut().drain_into(&mut wakers);
        wakers.into_iter().for_each(Waker::wake);
    }
}

impl Process {
    /// Records that it has asked for a feature that is not simulated, unless another process was first.
    pub(crate) fn note_absent(&self, feature: &str) {
        let program = self.name();
        with_world(|world| {
            if world.executables.report.absent.iter().all(|known| known.feature != feature) {
                let node = world.node_name(self.node).to_owned();
                world.executables.report.absent.push(AbsentFeature {
                    node,
                    program,
                    feature: feature.to_owned(),
                });
            }
        });
    }

    pub(crate) fn is_linked(&self) -> bool {
        self.family.space.get() == 0
    }

    /// Returns the path of its program.
    pub(crate) fn name(&self) -> String {
        String::from_utf8_lossy(&self.family.program.borrow()).into_owned()
    }

    /// Returns the program's path for reports.
    ///
    /// Prefers the path passed to `execve`, because resolving links can mislead: Debian's `redis-server` links to
    /// `redis-check-rdb`. Falls back to the resolved path if the given one is relative, or in `/proc` or `/dev`.
    pub(crate) fn command(&self) -> String {
        let path = self.family.started_as.borrow();
        let is_clear = path.starts_with(b"/") && !path.starts_with(b"/proc/") && !path.starts_with(b"/dev/");
        if is_clear { String::from_utf8_lossy(&path).into_owned() } else { self.name() }
    }

    /// Returns the path of its program.
    pub(crate) fn program(&self) -> Vec<u8> {
        self.family.program.borrow().clone()
    }

    pub(crate) fn has_threads(&self) -> bool {
        !self.threads.borrow().is_empty()
    }

    /// Returns whether a signal or a tracer has stopped it. The entrance must not run its threads then.
    pub(crate) fn is_stopped(&self) -> bool {
        self.family.is_stopped.get() || self.is_inspected()
    }

    pub(crate) fn wake_when_continued(&self, waker: &Waker) {
        self.family.waiters.borrow_mut().add(waker);
    }

    /// Returns the letter with which `ps` shows its state.
    pub(crate) fn state(&self) -> char {
        match self.threads.borrow().first() {
            None => 'Z',
            Some(_) if self.is_stopped() => 'T',
            Some(thread) if thread.is_waiting.get() => 'S',
            Some(_) => 'R',
        }
    }

    pub(crate) fn stack_limit(&self) -> u64 {
        self.limits.stack()
    }
}

fn inherit<T: Clone>(value: &Rc<T>, is_shared: bool) -> Rc<T> {
    if is_shared { value.clone() } else { Rc::new(T::clone(value)) }
}

impl Kernel {
    /// Returns whether another living process has the same table of descriptors, by `CLONE_FILES`.
    pub(crate) fn shares_descriptors(&self, process: &Process) -> bool {
        let shares = |other: &Rc<Process>| {
            other.pid != process.pid
                && !other.has_ended.get()
                && Rc::ptr_eq(&other.descriptors, &process.descriptors)
        };
        self.programs.processes.borrow().values().any(shares)
    }

    /// Creates a child without threads, in the space of its parent or in a copy of it.
    pub(crate) fn fork(&self, parent: &Process, space: u64, flags: Flags) -> Rc<Process> {
        let from = &parent.family;
        if space != from.space.get() {
            self.files.copy_space(from.space.get(), space);
            self.programs.segments.copy_space(from.space.get(), space);
        }
        let family = Family {
            space: space.into(),
            parent: parent.pid.into(),
            group: from.group.clone(),
            session: from.session.clone(),
            program: from.program.clone(),
            started_as: from.started_as.clone(),
            environment: from.environment.clone(),
            groups: from.groups.clone(),
            switches: from.switches.clone(),
            output: from.output.inherited(),
            exit_signal: flags.0 & libc::CSIGNAL,
            ..Family::default()
        };
        self.programs.add(Process {
            family,
            descriptors: inherit(&parent.descriptors, flags.has(libc::CLONE_FILES)),
            fs: inherit(&parent.fs, flags.has(libc::CLONE_FS)),
            identity: parent.identity.clone(),
            limits: parent.limits.clone(),
            signals: parent.signals.inherited(),
            ..Process::new(parent.node, self.programs.next_pid(), parent.command_line.borrow().clone())
        })
    }

    /// Ends a process whose threads have ended. `status` is as `wait` returns it.
    pub(crate) fn exit(&self, process: &Rc<Process>, status: c_int) {
        self.end_process(process);
        self.programs.all().iter().for_each(|other| other.detach_from(process.pid));
        self.programs.semaphores.undo(process.pid);
        process.family.pidfds.take().iter().filter_map(Weak::upgrade).for_each(|file| file.notify(IN));
        let parent_of = |process: &Rc<Process>| self.programs.get(process.family.parent.get());
        let reaper =
            std::iter::successors(parent_of(process), parent_of).find(|it| it.family.is_subreaper.get());
        for child in self.programs.all().iter().filter(|it| it.family.parent.get() == process.pid) {
            child.family.parent.set(reaper.as_ref().map_or(INIT, |reaper| reaper.pid));
            if let Some(change) = child.family.change.get().filter(|_| child.has_ended.get()) {
                self.report_end(child, change);
            } else if let number @ 1.. = child.family.death_signal.get() {
                self.signal(
                    child,
                    Signal { number, code: libc::SI_USER, sender: process.pid, value: 0 },
                    None,
                );
            }
        }
        let change = match status & 0x7f {
            0 => Change { code: libc::CLD_EXITED, value: status >> 8 },
            signal => Change { code: libc::CLD_KILLED, value: signal },
        };
        self.report_end(process, change);
    }

    /// Tells the parent of a process that it has ended. It stays as a zombie if the parent may wait for it.
    fn report_end(&self, process: &Process, change: Change) {
        let parent = self.programs.get(process.family.parent.get());
        if parent.is_none_or(|parent| !parent.signals.waits_for_children()) {
            self.programs.processes.borrow_mut().remove(&process.pid);
        }
        self.tell_parent(process, change, process.family.exit_signal);
    }

    fn tell_parent(&self, process: &Process, change: Change, number: c_int) {
        process.family.change.set(Some(change));
        let Some(parent) = self.programs.get(process.family.parent.get()) else { return };
        parent.family.wake();
        if (1..=64).contains(&number) && (process.has_ended.get() || parent.signals.hears_of_stops()) {
            parent.send(
                Signal { number, code: change.code, sender: process.pid, value: change.value as u64 },
                None,
            );
        }
    }

    /// Stops a process if that is the default action of a signal. Returns whether it is.
    pub(crate) fn stop_by(&self, process: &Process, signal: c_int) -> bool {
        if stops(signal) && !process.family.is_stopped.replace(true) {
            self.tell_parent(process, Change { code: libc::CLD_STOPPED, value: signal }, libc::SIGCHLD);
        }
        stops(signal)
    }

    /// Sends a signal of the kernel to the members of a process group.
    pub(crate) fn signal_group(&self, group: pid_t, number: c_int) {
        for process in self.programs.all().iter().filter(|it| it.family.group.get() == group) {
            self.signal(process, Signal::of_kernel(number), None);
        }
    }

    pub(in crate::linux::kernel) fn signal(&self, process: &Process, signal: Signal, tid: Option<pid_t>) {
        // Unlike a handler, a stop does not interrupt a call.
        if process.has_ended.get()
            || (process.pid == INIT && process.takes_default_action(signal.number))
            || (process.takes_default_action(signal.number) && self.stop_by(process, signal.number))
        {
            return;
        }
        if matches!(signal.number, libc::SIGCONT | libc::SIGKILL) && process.family.is_stopped.replace(false)
        {
            process.family.wake();
            if signal.number == libc::SIGCONT {
                self.tell_parent(
                    process,
                    Change { code: libc::CLD_CONTINUED, value: libc::SIGCONT },
                    libc::SIGCHLD,
                );
            }
        }
        process.send(signal, tid);
    }
}

impl Caller<'_> {
    pub(in crate::linux::kernel) fn setpgid(&self, pid: pid_t, group: pid_t) -> Result {
        ensure(group >= 0, libc::EINVAL)?;
        let (process, session) = (self.process_of(pid)?, self.process.family.session.get());
        let (family, is_own) = (&process.family, process.pid == self.process.pid);
        ensure(is_own || family.parent.get() == self.process.pid, libc::ESRCH)?;
        ensure(family.session.get() == session && session != process.pid, libc::EPERM)?;
        ensure(is_own || !family.has_executed.get(), libc::EACCES)?;
        let group = if group == 0 { process.pid } else { group };
        let is_member =
            |it: &Rc<Process>| (it.family.group.get(), it.family.session.get()) == (group, session);
        ensure(group == process.pid || self.kernel.programs.all().iter().any(is_member), libc::EPERM)?;
        family.group.set(group);
        Ok(0)
    }

    pub(in crate::linux::kernel) fn setsid(&self) -> Result {
        let pid = self.process.pid;
        ensure(self.processes().iter().all(|it| it.family.group.get() != pid), libc::EPERM)?;
        self.process.family.group.set(pid);
        self.process.family.session.set(pid);
        Ok(pid.into())
    }
}
