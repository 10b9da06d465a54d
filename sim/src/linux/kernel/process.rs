//! Processes and their threads, as the kernel knows them.

use std::cell::{Cell, RefCell};
use std::ffi::c_int;
use std::rc::Rc;

use libc::pid_t;
use rustc_hash::FxHashMap;

use super::clock::Clock;
use super::credentials::Identity;
use super::descriptors::Descriptor;
use super::failure::{Result, errno};
use super::file::{File, Kind};
use super::fs::{Device, FsContext};
use super::limits::Limits;
use super::preemption::Pace;
use super::programs::{Family, INIT};
use super::signal::{Signals, ThreadSignals};
use super::timer::Timers;
use super::{Caller, Kernel, on_node};
use crate::NodeId;
use crate::engine::with_world;

/// The first tid of a thread other than a main thread, above all pids.
const FIRST_THREAD: pid_t = 1 << 21;

pub(crate) struct Process {
    pub(crate) node: NodeId,
    pub(crate) pid: pid_t,
    /// The arguments, each followed by a zero byte.
    pub(super) command_line: RefCell<Vec<u8>>,
    pub(crate) family: Family,
    /// The uptime at its start.
    pub(super) started: std::time::Duration,
    pub(super) descriptors: Rc<RefCell<FxHashMap<c_int, Descriptor>>>,
    pub(super) fs: Rc<FsContext>,
    pub(super) io: Cell<super::io::IoCounts>,
    pub(crate) identity: Cell<Identity>,
    pub(crate) limits: Limits,
    pub(crate) signals: Signals,
    pub(super) timers: Timers,
    /// The threads that have not ended, oldest first.
    pub(crate) threads: RefCell<Vec<Rc<Thread>>>,
    pub(super) has_ended: Cell<bool>,
}

#[derive(Default)]
pub(crate) struct Thread {
    pub(crate) tid: pid_t,
    /// The name, filled with zero bytes.
    pub(crate) name: Cell<[u8; 16]>,
    /// The tid that the libc of a linked process has noted, and passes to calls for a `pthread_t`.
    pub(crate) alias: Cell<pid_t>,
    /// The thread's CPU time. Only tracked for executables.
    pub(super) used: Cell<std::time::Duration>,
    /// By how much its sleeps may end late; `None` for the default.
    pub(super) slack: Cell<Option<std::time::Duration>>,
    pub(super) niceness: Cell<c_int>,
    pub(super) policy: Cell<c_int>,
    pub(super) io_priority: Cell<u32>,
    /// The complement of its affinity.
    pub(super) avoided_processors: Cell<u64>,
    /// Only tracked for executables.
    pub(crate) history: Cell<crate::activity::ThreadHistory>,
    pub(crate) is_waiting: Cell<bool>,
    /// The address in its last call of `futex`, if it belongs to an executable.
    pub(crate) last_futex: Cell<u64>,
    pub(crate) waits: Cell<u64>,
    pub(crate) polls: super::poll::Series,
    pub(super) spurious: super::spurious::SpuriousWakeUps,
    pub(crate) signals: ThreadSignals,
    pub(crate) pace: Pace,
    pub(crate) inspection: super::programs::inspection::Inspection,
}

impl Process {
    /// Returns whether it has a signal handler, or a file in which something outside of it can cause an event.
    pub(crate) fn expects_events(&self) -> bool {
        let is_open_to_others = |descriptor: &Descriptor| match &descriptor.file.kind {
            Kind::Socket(socket) => !socket.is_unix(),
            Kind::Inotify(_) | Kind::Pid(_) | Kind::Signals(_) | Kind::Terminal(_) | Kind::Timer(_) => true,
            Kind::Counter(_)
            | Kind::Device(_)
            | Kind::Epoll(_)
            | Kind::Inode(_)
            | Kind::Pipe(_)
            | Kind::Pseudo(_) => false,
        };
        self.signals.caught() != 0 || self.descriptors.borrow().values().any(is_open_to_others)
    }

    pub(super) fn new(node: NodeId, pid: pid_t, command_line: Vec<u8>) -> Process {
        let streams = [
            (Device::EmptyInput, libc::O_RDONLY),
            (Device::Output, libc::O_WRONLY),
            (Device::Errors, libc::O_WRONLY),
        ];
        let streams = streams.map(|(device, flags)| Descriptor {
            file: on_node(node, || File::new(Kind::Device(device), flags)),
            close_on_exec: false,
        });
        Process {
            node,
            pid,
            command_line: command_line.into(),
            family: Family::leader(pid, 0),
            started: on_node(node, || Clock::Monotonic.now()),
            descriptors: Rc::new(RefCell::new((0..).zip(streams).collect())),
            fs: Rc::default(),
            io: Cell::default(),
            identity: Cell::default(),
            limits: Limits::default(),
            signals: Signals::default(),
            timers: Timers::default(),
            threads: RefCell::default(),
            has_ended: Cell::new(false),
        }
    }

    /// Returns whether this process represents the test itself instead of a node. The test uses the
    /// host's files.
    pub(crate) fn is_test(&self) -> bool {
        self.node == NodeId::WORLD
    }

    pub(crate) fn end_thread(&self, thread: &Rc<Thread>) {
        self.threads.borrow_mut().retain(|other| !Rc::ptr_eq(other, thread));
    }
}

impl Kernel {
    /// Creates the process of a node that starts.
    pub(crate) fn start_process(&self, node: NodeId, command_line: Vec<u8>) -> Rc<Process> {
        let starts = with_world(|world| world.nodes[node.index()].starts);
        // Distinct for each start, and in the usual range.
        let pid = (node.index() as u64 * 1000 + starts + u64::from(node == NodeId::WORLD)) as pid_t;
        Rc::new(Process::new(node, pid, command_line))
    }

    /// Adds a thread to a process. The tid of the first one is the pid.
    pub(crate) fn start_thread(&self, process: &Process, creator: Option<&Thread>) -> Rc<Thread> {
        let is_first = process.threads.borrow().is_empty();
        self.started_threads.update(|count| count + pid_t::from(!is_first));
        let tid = match process.is_linked() {
            _ if is_first => process.pid,
            true => FIRST_THREAD + self.started_threads.get(),
            false => self.programs.next_pid(),
        };
        let thread = Rc::new(Thread { tid, ..Thread::default() });
        if !process.is_linked() {
            let began_at = std::time::Duration::from_nanos(with_world(|world| world.now));
            thread.history.set(crate::activity::ThreadHistory { began_at, has_served: false });
        }
        if let Some(creator) = creator {
            thread.name.set(creator.name.get());
            thread.slack.set(creator.slack.get());
            thread.niceness.set(creator.niceness.get());
            thread.policy.set(creator.policy.get() & !libc::SCHED_RESET_ON_FORK);
            thread.io_priority.set(creator.io_priority.get());
            thread.avoided_processors.set(creator.avoided_processors.get());
            thread.signals.mask.set(creator.signals.mask.get());
        } else {
            thread.set_name(with_world(|world| world.nodes[process.node.index()].name.clone()).as_bytes());
        }
        process.threads.borrow_mut().push(thread.clone());
        thread
    }

    /// Releases what a process holds. Its threads never run again.
    pub(crate) fn end_process(&self, process: &Rc<Process>) {
        if process.has_ended.replace(true) {
            return;
        }
        process.timers.cancel_all();
        if process.is_linked() {
            self.files.end_process(process);
            self.close_all(process);
        } else {
            self.release_terminal(process);
            self.leave_space(process);
            let (numbers, descriptors) = (
                process.open_fds(),
                &mut if self.shares_descriptors(process) {
                    FxHashMap::default()
                } else {
                    process.descriptors.take()
                },
            );
            for descriptor in numbers.iter().filter_map(|number| descriptors.remove(number)) {
                self.files.closed(process, &descriptor.file);
            }
        }
        self.futexes.forget(process.pid);
        process.threads.take();
    }
}

impl Thread {
    /// Returns the number of a thread among those that linked processes have started, from 1; `None` for a main thread.
    pub(crate) fn number(&self) -> Option<pid_t> {
        (self.tid > FIRST_THREAD).then(|| self.tid - FIRST_THREAD)
    }

    /// Sets as much of a name as fits.
    pub(crate) fn set_name(&self, name: &[u8]) {
        let mut padded = [0; 16];
        padded[..15].iter_mut().zip(name).for_each(|(to, from)| *to = *from);
        self.name.set(padded);
    }
}

impl Process {
    /// Returns whether it comes from [`Caller::init`]. In a container, pid 1 may be a real process.
    pub(super) fn is_stand_in(&self) -> bool {
        self.pid == INIT && !self.is_linked() && self.threads.borrow().is_empty()
    }
}

/// A thread with its process.
pub(super) struct Task {
    pub(super) process: Rc<Process>,
    pub(super) thread: Rc<Thread>,
}

impl Caller<'_> {
    /// Returns the processes of the node. A linked process sees only itself.
    pub(super) fn processes(&self) -> Vec<Rc<Process>> {
        if self.process.is_linked() { vec![self.process.clone()] } else { self.kernel.programs.all() }
    }

    /// Returns a stand-in for the process with pid 1, which runs no program and cannot be changed.
    pub(super) fn init(&self) -> Rc<Process> {
        let init = Process::new(self.process.node, INIT, b"init\0".to_vec());
        init.family.parent.set(0);
        init.family.space.set(u64::MAX);
        init.family.program.replace(b"init".to_vec());
        Rc::new(init)
    }

    pub(super) fn tasks(&self) -> Vec<Task> {
        let tasks_of = |process: Rc<Process>| {
            let threads = process.threads.borrow().clone();
            threads.into_iter().map(move |thread| Task { process: process.clone(), thread })
        };
        self.processes().into_iter().flat_map(tasks_of).collect()
    }

    /// Returns the thread with a tid; for 0 the caller.
    pub(super) fn task(&self, tid: pid_t) -> Result<Task> {
        let tid = if tid == 0 { self.thread.tid } else { tid };
        let init = (tid == INIT && !self.process.is_linked()).then(|| self.init());
        let found = self.processes().into_iter().chain(init).find_map(|process| {
            let thread =
                process.threads.borrow().iter().find(|it| [it.tid, it.alias.get()].contains(&tid)).cloned();
            // A main thread that has ended keeps its tid until its process is waited for.
            let thread = thread
                .or_else(|| (process.pid == tid).then(|| Rc::new(Thread { tid, ..Thread::default() })))?;
            Some(Task { process, thread })
        });
        found.map_or(errno(libc::ESRCH), Ok)
    }

    /// Returns the process with a pid or with a thread of that tid; for 0 the caller's.
    pub(super) fn process_of(&self, pid: pid_t) -> Result<Rc<Process>> {
        self.task(pid).map(|task| task.process)
    }
}
