//! Where threads are: for the stalls in a trace, and for the report of a program that does not end.

use crate::linux::kernel::{self, Call, Process};
use crate::linux::syscall::{Registers, page_size};
use crate::linux::traced::machine::Machine;
use crate::linux::traced::space::Space;
use crate::process::exec::Inspect;
use crate::process::{ProcessCode, ThreadState};

/// The bytes of a stack that are copied.
const STACK: usize = 64 << 10;

impl Space {
    /// Returns as many of `length` bytes as can be read.
    pub(in crate::linux::traced) fn readable(&self, address: u64, length: usize) -> Vec<u8> {
        let mut bytes = Vec::new();
        while bytes.len() < length {
            let at = address.wrapping_add(bytes.len() as u64);
            let piece = (length - bytes.len()).min((page_size() - at % page_size()) as usize);
            if self.tracee.read(at, piece, &mut bytes).is_err() {
                break;
            }
        }
        bytes
    }

    pub(in crate::linux::traced) fn state_of(
        &self,
        process: &Process,
        thread: &kernel::Thread,
        registers: Registers,
    ) -> ThreadState {
        ThreadState {
            pid: process.pid,
            tid: thread.tid,
            session: process.family.session.get(),
            name: String::from_utf8_lossy(&thread.name.get()).trim_end_matches('\0').to_owned(),
            call: registers.call_number().and_then(Call::name),
            rip: registers.pc,
            rsp: registers.sp,
            rbp: registers.frame_pointer(),
            link: registers.link(),
            stack: self.readable(registers.sp, STACK),
            code: self.code.borrow().mappings(),
        }
    }
}

impl Machine {
    /// Keeps the code of a process that exits, since another one may pass on its output later.
    pub(in crate::linux::traced) fn remember_code(&self, pid: i32, space: &Space) {
        const KEPT: usize = 32;
        let mut exited = self.exited.borrow_mut();
        exited.insert(0, ProcessCode { pid, code: space.code.borrow().mappings() });
        exited.truncate(KEPT);
    }
}

impl Inspect for Machine {
    fn exited(&self) -> Vec<ProcessCode> {
        self.exited.borrow().clone()
    }

    fn threads(&self) -> Vec<ThreadState> {
        let (spaces, mut states) = (self.spaces(), Vec::new());
        self.kernel.for_each_thread(|process, thread| {
            let space = spaces.iter().find(|space| space.number == process.family.space.get());
            states.extend(
                space.map(|space| space.state_of(process, thread, thread.inspection.registers.get())),
            );
        });
        states
    }

    fn collect_mapped_writes(&self, node: crate::NodeId) {
        self.kernel.collect_mapped_writes(node);
    }

    fn call_handler(&self, pid: i32, signal: i32) -> bool {
        self.kernel.call_handler(pid, signal)
    }

    fn ignores_stop(&self) -> bool {
        self.discards_stop_signal()
    }
}
