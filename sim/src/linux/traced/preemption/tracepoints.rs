//! Both sides of a stall in the trace: where a thread has stopped, and where others run meanwhile.
//!
//! The others rarely stop in the program's own code. So a run with a trace sets *tracepoints* there for the time of a stall:
//! breakpoints that only write to the trace, and leave the course of the run as it is.

use std::cell::Cell;
use std::time::Duration;

use super::stalls::Place;
use crate::engine::with_world;
use crate::linux::kernel::{Call, Result};
use crate::linux::syscall::Registers;
use crate::linux::traced::arch;
use crate::linux::traced::spin::Halt;
use crate::linux::traced::thread::Thread;
use crate::linux::traced::tracee::Stop;

/// The most places of a node that are looked up, and the most stalls that get tracepoints. A reduced run needs few.
const LOOKUPS: u32 = 4000;
const WATCHED_STALLS: u32 = 16;
/// The tracepoints of a stall.
const TRACEPOINTS: usize = 4096;

/// What a node keeps to describe its stalls.
#[derive(Default)]
pub(crate) struct Sightings {
    lookups: Cell<u32>,
    stalls: Cell<u32>,
    last: Cell<Stall>,
}

#[derive(Clone, Copy, Default)]
struct Stall {
    pid: i32,
    end: u64,
    /// The memory that the thread is about to use, until another one does.
    address: Option<u64>,
    /// Whether the trace says where another thread runs.
    has_other_side: bool,
}

impl Thread {
    /// Describes this thread's place; with `is_own` only if that is in the program's own code.
    fn place(&self, registers: Registers, is_own: bool) -> Option<String> {
        let lookups = &self.machine.sightings.lookups;
        let locate = self.machine.handle.program.locate.filter(|_| lookups.get() < LOOKUPS)?;
        lookups.update(|count| count + 1);
        locate(&self.space.state_of(&self.process, &self.kernel, registers), is_own)
    }

    /// Returns the address that the next instruction uses, unless the thread is in a system call.
    fn next_address(&self, registers: Registers) -> Option<u64> {
        self.instruction_at(registers.pc)
            .filter(|_| registers.call_number().is_none())?
            .shared_address(registers)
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
        let at = self.place(self.registers, false).map(|place| format!(" in {place}")).unwrap_or_default();
        self.annotate("preempted", &(what + &at));
        let Sightings { stalls, last, .. } = &self.machine.sightings;
        last.set(Stall {
            pid: self.process.pid,
            end: self.machine.now().saturating_add(time.as_nanos() as u64),
            address: self.next_address(self.registers),
            has_other_side: false,
        });
        let can_describe = self.machine.handle.program.locate.is_some();
        if can_describe && stalls.get() < WATCHED_STALLS && self.parallel_stalls().is_some() {
            stalls.update(|count| count + 1);
            self.space.code.borrow_mut().insert_tracepoints(
                &self.space.tracee,
                self.registers.pc,
                TRACEPOINTS,
            );
        }
    }

    /// Notes the first place at which a thread is seen during a stall, and the first that uses the stalled one's memory.
    pub(super) fn trace_other_side(&self, registers: Registers) {
        let last = &self.machine.sightings.last;
        let stall = last.get();
        if stall.end <= self.machine.now() {
            return;
        }
        let conflicts = stall.pid == self.process.pid
            && stall.address.is_some()
            && stall.address == self.next_address(registers);
        if (conflicts || !stall.has_other_side)
            && let Some(place) = self.place(registers, true)
        {
            last.set(Stall { address: stall.address.filter(|_| !conflicts), has_other_side: true, ..stall });
            self.annotate(
                "continues",
                &format!("{} in {place}", if conflicts { "uses the same memory" } else { "runs" }),
            );
        }
    }

    /// Calls `run` until the thread stops for another reason than a tracepoint. If it `counts` steps or rounds, it meets none.
    pub(in crate::linux::traced) fn past_tracepoints(
        &self,
        counts: bool,
        run: impl Fn() -> Result<Halt>,
    ) -> Result<Halt> {
        let (code, tracee) = (&self.space.code, &self.space.tracee);
        if code.borrow().has_tracepoints()
            && (counts || self.machine.sightings.last.get().end <= self.machine.now())
        {
            code.borrow_mut().remove_tracepoints(tracee, ..);
        }
        loop {
            let halt = run()?;
            if !code.borrow().has_tracepoints() || !matches!(halt, Halt::Stopped(Stop::Fault(libc::SIGTRAP)))
            {
                return Ok(halt);
            }
            let mut registers = tracee.registers()?;
            registers.pc = registers.pc.wrapping_sub(arch::PAST_BREAKPOINT);
            if !code.borrow_mut().remove_tracepoints(tracee, registers.pc..=registers.pc) {
                return Ok(halt);
            }
            tracee.set_registers(&registers)?;
            self.trace_other_side(registers);
        }
    }
}
