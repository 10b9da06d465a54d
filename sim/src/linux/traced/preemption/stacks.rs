//! Where threads are: for the stalls in a trace, and for the report of a program that does not end.

use std::cell::Cell;
use std::time::Duration;

use super::stalls::Place;
use crate::engine::with_world;
use crate::linux::kernel::{self, Call, Process};
use crate::linux::traced::PAGE;
use crate::linux::traced::machine::Machine;
use crate::linux::traced::space::Space;
use crate::linux::traced::thread::Thread;
use crate::linux::traced::tracee::{Registers, words};
use crate::process::ThreadState;
use crate::process::exec::Inspect;

/// The bytes of a stack that are copied.
const STACK: usize = 64 << 10;
/// The most places of a node that are looked up for a trace. A reduced run needs few.
const LOOKUPS: u32 = 2000;

/// What a node keeps to describe its stalls.
#[derive(Default)]
pub(crate) struct Sightings {
    lookups: Cell<u32>,
    /// The end of the last stall, until another thread is seen in the program's own code.
    stalled_until: Cell<u64>,
}

impl Space {
    /// Returns as many of `length` bytes as can be read.
    pub(super) fn readable(&self, address: u64, length: usize) -> Vec<u8> {
        let mut bytes = Vec::new();
        while bytes.len() < length {
            let at = address.wrapping_add(bytes.len() as u64);
            let piece = (length - bytes.len()).min((PAGE - at % PAGE) as usize);
            if self.tracee.read(at, piece, &mut bytes).is_err() {
                break;
            }
        }
        bytes
    }

    fn state_of(&self, process: &Process, thread: &kernel::Thread, registers: [u64; 27]) -> ThreadState {
        use std::mem::offset_of;
        let [rip, rsp, rbp, call] = [
            offset_of!(Registers, rip),
            offset_of!(Registers, rsp),
            offset_of!(Registers, rbp),
            offset_of!(Registers, orig_rax),
        ]
        .map(|offset| registers[offset / 8]);
        ThreadState {
            pid: process.pid,
            tid: thread.tid,
            name: String::from_utf8_lossy(&thread.name.get()).trim_end_matches('\0').to_owned(),
            call: Call::name(call as i64),
            rip,
            rsp,
            rbp,
            stack: self.readable(rsp, STACK),
            code: self.code.borrow().mappings(),
        }
    }
}

impl Inspect for Machine {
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

    fn call_handler(&self, pid: i32, signal: i32) -> bool {
        self.kernel.call_handler(pid, signal)
    }
}

impl Thread {
    /// Describes this thread's place; with `is_own` only if that is in the program's own code.
    fn place(&self, is_own: bool) -> Option<String> {
        let lookups = &self.machine.sightings.lookups;
        let locate = self.machine.handle.program.locate.filter(|_| lookups.get() < LOOKUPS)?;
        lookups.update(|count| count + 1);
        locate(&self.space.state_of(&self.process, &self.kernel, words(self.registers)), is_own)
    }

    fn annotate(&self, what: &str, text: &str) {
        with_world(|world| {
            world.annotate("thread", self.process.node, |line| {
                line.text("what", what).text("message", &format!("thread {} {text}", self.kernel.tid));
            });
        });
    }

    pub(super) fn trace_stall(&self, time: Duration, place: Place) {
        if with_world(|world| world.trace.is_none()) {
            return;
        }
        let name = |number| Call::name(number).unwrap_or("a call");
        let what = match place {
            Place::Instruction { .. } => format!("is preempted for {time:.0?}"),
            Place::Call { number, .. } => format!("is preempted for {time:.0?} before {}", name(number)),
            Place::WakeUp { number: libc::SYS_clone, .. } => format!("starts {time:.0?} late"),
            Place::WakeUp { number, .. } => format!("returns {time:.0?} late from {}", name(number)),
        };
        let at = self.place(false).map(|place| format!(" in {place}")).unwrap_or_default();
        self.annotate("preempted", &(what + &at));
        self.machine.sightings.stalled_until.set(self.machine.now().saturating_add(time.as_nanos() as u64));
    }

    pub(super) fn trace_continuation(&self) {
        let until = &self.machine.sightings.stalled_until;
        if until.get() > self.machine.now()
            && let Some(place) = self.place(true)
        {
            until.set(0);
            self.annotate("continues", &format!("runs in {place}"));
        }
    }
}
