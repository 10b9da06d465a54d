//! The part of `ptrace` that stops a process and reads its registers. LeakSanitizer does so at the exit of a program.

use std::cell::Cell;

use libc::pid_t;

use crate::linux::kernel::abi::bytes_of;
use crate::linux::kernel::credentials::Capability;
use crate::linux::kernel::failure::{Result, absent, ensure};
use crate::linux::kernel::memory::Buffer;
use crate::linux::kernel::process::Task;
use crate::linux::kernel::{Caller, Kernel, Process, Signal, Thread};
use crate::linux::syscall::Registers;

const GETREGS: u64 = 12;
const ATTACH: u64 = 16;
const DETACH: u64 = 17;
const GETREGSET: u64 = 0x4204;

#[derive(Default)]
pub(crate) struct Inspection {
    /// The pid of the process that has attached the thread; 0 for none.
    tracer: Cell<pid_t>,
    /// Whether the tracer has still to wait for the stop.
    is_unreported: Cell<bool>,
    /// The general-purpose registers at its last stop.
    pub(crate) registers: Cell<Registers>,
}

impl Kernel {
    pub(crate) fn for_each_thread(&self, mut each: impl FnMut(&Process, &Thread)) {
        for process in self.programs.all() {
            process.threads.borrow().iter().for_each(|thread| each(&process, thread));
        }
    }

    /// Returns whether another thread is outside of a wait.
    pub(crate) fn runs_other_than(&self, thread: &Thread) -> bool {
        let runs = |other: &std::rc::Rc<Thread>| other.tid != thread.tid && !other.is_waiting.get();
        self.programs.all().iter().any(|process| process.threads.borrow().iter().any(runs))
    }

    /// Sends a signal to a process if that has a handler for it. Returns whether it has.
    pub(crate) fn call_handler(&self, pid: pid_t, signal: i32) -> bool {
        let process = self.programs.get(pid).filter(|it| it.signals.caught() >> (signal - 1) & 1 == 1);
        process.inspect(|process| process.send(Signal::of_kernel(signal), None)).is_some()
    }

    /// Returns the name of the parent of a process, unless that has ended.
    pub(crate) fn parent_name(&self, process: &Process) -> Option<String> {
        self.programs.get(process.family.parent.get()).map(|parent| parent.name())
    }
}

impl Process {
    /// Returns whether one of its threads is attached. All of them stand still then.
    pub(super) fn is_inspected(&self) -> bool {
        self.family.was_inspected.get()
            && self.threads.borrow().iter().any(|it| it.inspection.tracer.get() != 0)
    }

    /// Releases the threads that a process has attached.
    pub(super) fn detach_from(&self, tracer: pid_t) {
        for thread in self.threads.borrow().iter().filter(|it| it.inspection.tracer.get() == tracer) {
            thread.inspection.tracer.set(0);
            self.family.wake();
        }
    }
}

impl Caller<'_> {
    pub(in crate::linux::kernel) fn ptrace(
        &self,
        request: u64,
        tid: pid_t,
        address: u64,
        data: u64,
    ) -> Result<()> {
        if !matches!((request, data), (ATTACH | GETREGS | GETREGSET, _) | (DETACH, 0)) {
            return absent(format!("ptrace with the request {request}"), libc::EIO);
        }
        let Task { process, thread } = self.task(tid)?;
        let Inspection { tracer, is_unreported, registers } = &thread.inspection;
        let registers = registers.get().words();
        ensure(request == ATTACH || tracer.get() == self.process.pid, libc::ESRCH)?;
        match request {
            ATTACH => {
                self.process.check_control(&process, Capability::SysPtrace)?;
                ensure(
                    process.pid != self.process.pid && process.has_threads() && tracer.get() == 0,
                    libc::EPERM,
                )?;
                tracer.set(self.process.pid);
                is_unreported.set(true);
                process.family.was_inspected.set(true);
            }
            DETACH => {
                tracer.set(0);
                process.family.wake();
            }
            GETREGS => self.memory.put(data, &registers)?,
            _ => {
                // Reject other register sets with the error that Linux returns when the CPU lacks
                // them.
                ensure(address == libc::NT_PRSTATUS as u64, libc::EINVAL)?;
                let room: Buffer = self.memory.get(data)?;
                self.memory.scatter(&[room], bytes_of(&registers))?;
                self.memory
                    .put(data, &Buffer { length: room.length.min(size_of_val(&registers)), ..room })?;
            }
        }
        Ok(())
    }

    /// Returns, once, whether the caller has stopped a thread by attaching it.
    pub(super) fn take_stop_of(&self, tid: pid_t) -> bool {
        let take = |it: &Inspection| it.tracer.get() == self.process.pid && it.is_unreported.take();
        self.task(tid).is_ok_and(|task| take(&task.thread.inspection))
    }
}
