//! The threads of a node as they have last stopped. Core files and debuggers show these.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use libc::pid_t;

use super::space::{Space, Vectors};
use super::thread::Thread;
use crate::NodeId;
use crate::engine::with_world;
use crate::linux::kernel::{self, Process};
use crate::linux::syscall::Registers;
use crate::process::MappedCode;
use crate::process::debugger::{Debuggee, Description, Ending, OBSERVER, ProcessId, ThreadRegisters};
use crate::process::exec::CORES;

pub(super) struct Stops {
    pub(super) is_observed: bool,
    pub(super) is_recorded: bool,
    /// The number of starts of the node so far.
    start: u64,
    threads: RefCell<BTreeMap<pid_t, Stopped>>,
}

#[derive(Clone)]
pub(super) struct Stopped {
    pub(super) process: Rc<Process>,
    pub(super) thread: Rc<kernel::Thread>,
    pub(super) space: Rc<Space>,
    pub(super) registers: Registers,
    vectors: Vectors,
}

/// A process as one of its threads sees it.
pub(super) struct View<'a> {
    stops: &'a Stops,
    pub(super) current: Stopped,
}

impl Thread {
    pub(super) fn record_stop(&self, registers: &Registers) {
        if self.machine.stops.is_recorded {
            let stopped = Stopped {
                process: self.process.clone(),
                thread: self.kernel.clone(),
                space: self.space.clone(),
                registers: *registers,
                vectors: self.vectors.clone(),
            };
            self.machine.stops.threads.borrow_mut().insert(self.kernel.tid, stopped);
        }
    }

    /// Returns `None` unless a stop was recorded.
    pub(super) fn view(&self) -> Option<View<'_>> {
        let stops = &self.machine.stops;
        Some(View { stops, current: stops.threads.borrow().get(&self.kernel.tid)?.clone() })
    }
}

impl Stops {
    pub(super) fn new(node: NodeId) -> Stops {
        let is_observed = OBSERVER.with_borrow(Option::is_some);
        Stops {
            is_observed,
            is_recorded: is_observed || CORES.with_borrow(Option::is_some),
            start: with_world(|world| world.nodes[node.index()].starts),
            threads: RefCell::default(),
        }
    }

    pub(super) fn forget(&self, tid: pid_t) {
        self.threads.borrow_mut().remove(&tid);
    }

    /// Returns each process with its oldest thread.
    pub(super) fn processes(&self) -> Vec<View<'_>> {
        let mut views: Vec<View<'_>> = Vec::new();
        for thread in self.threads.borrow().values() {
            if views.iter().all(|view| view.current.process.pid != thread.process.pid) {
                views.push(View { stops: self, current: thread.clone() });
            }
        }
        views
    }
}

impl View<'_> {
    /// Returns the threads of the process, the current one first.
    pub(super) fn stopped_threads(&self) -> Vec<Stopped> {
        let Stopped { process, thread, .. } = &self.current;
        let all = self.stops.threads.borrow();
        let others = all.values().filter(|it| it.process.pid == process.pid && it.thread.tid != thread.tid);
        [&self.current].into_iter().chain(others).cloned().collect()
    }

    /// Tells the observer, if there is one.
    pub(super) fn report_end(&self, ending: Ending) {
        OBSERVER.with_borrow_mut(|observer| observer.iter_mut().for_each(|it| it.before_end(self, ending)));
    }
}

impl Debuggee for View<'_> {
    fn id(&self) -> ProcessId {
        let Stopped { process, space, .. } = &self.current;
        ProcessId {
            node: process.node,
            start: self.stops.start,
            pid: process.pid,
            address_space: space.number,
        }
    }

    fn describe(&self) -> Description {
        let Stopped { process, space, .. } = &self.current;
        with_world(|world| Description {
            node: world.node_name(process.node).to_owned(),
            program: process.command(),
            is_in_container: world.executables.containers.by_node.contains_key(&process.node),
            auxiliary_vector: space.auxiliary.borrow().clone(),
        })
    }

    fn now(&self) -> Duration {
        with_world(|world| Duration::from_nanos(world.now))
    }

    fn tid(&self) -> i32 {
        self.current.thread.tid
    }

    fn pc(&self) -> u64 {
        self.current.registers.pc
    }

    fn threads(&self) -> Vec<ThreadRegisters> {
        let registers = |it: Stopped| ThreadRegisters {
            tid: it.thread.tid,
            name: String::from_utf8_lossy(&it.thread.name.get()).trim_end_matches('\0').to_owned(),
            general: it.registers.words().to_vec(),
            vectors: it.space.copy_vectors(&it.vectors).unwrap_or_default(),
        };
        self.stopped_threads().into_iter().map(registers).collect()
    }

    fn read(&self, address: u64, length: usize) -> Vec<u8> {
        let mut bytes = self.current.space.readable(address, length);
        self.current.space.code.borrow().hide_breakpoints(address, &mut bytes);
        bytes
    }

    fn code(&self) -> Vec<MappedCode> {
        self.current.space.code.borrow().mappings()
    }
}
