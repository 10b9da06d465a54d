//! Runs the instructions of a thread, and hides the stops of a [debugger](crate::process::debugger) from the rest of
//! the simulator. The debugger's traps are only set while the real process runs.

use std::cell::Cell;
use std::ffi::c_int;

use super::arch;
use super::thread::Thread;
use super::tracee::{Stop, Tracee};
use crate::linux::kernel::{Result, refuse};
use crate::linux::syscall::Registers;
use crate::process::debugger::{OBSERVER, Traps};

/// The debugger's stops within a turn after which the simulator begins to look for a spin loop.
const STOPS_BEFORE_TICKS: u64 = 256;

/// A thread whose registers are in its real process.
pub(super) struct Turn<'a> {
    thread: &'a Thread,
    pub(super) tracee: &'a Tracee,
    has_begun: Cell<bool>,
    hidden_stops: Cell<u64>,
}

impl Turn<'_> {
    pub(super) fn of(thread: &Thread) -> Turn<'_> {
        Turn { thread, tracee: &thread.space.tracee, has_begun: Cell::new(false), hidden_stops: Cell::new(0) }
    }

    /// Runs one instruction, and updates `registers`. Returns the stop that it would have caused anyway.
    pub(super) fn step(&self, registers: &mut Registers) -> Result<Option<Stop>> {
        if self.thread.machine.stops.is_observed {
            self.ask_observer(registers)?;
        }
        self.tracee.step(registers)
    }

    /// Runs until the next stop of the simulation.
    pub(super) fn run(&self) -> Result<Stop> {
        if !self.thread.machine.stops.is_observed {
            return self.tracee.run();
        }
        loop {
            let mut registers = self.tracee.registers()?;
            let traps = self.ask_observer(&registers)?;
            if let Some(stop) = self.run_to_trap(&traps, &mut registers)? {
                return Ok(stop);
            }
            self.tracee.set_registers(&registers)?;
            // Single steps swallow the ticks of the real timer.
            self.hidden_stops.update(|stops| stops + 1);
            if self.hidden_stops.get() >= STOPS_BEFORE_TICKS && self.hidden_stops.get().is_power_of_two() {
                return Ok(Stop::Tick);
            }
        }
    }

    fn ask_observer(&self, registers: &Registers) -> Result<Traps> {
        // The instruction under a breakpoint of the simulator runs in a later turn, and is shown then.
        if self.thread.space.code.borrow().has_breakpoint(registers.pc) {
            return Ok(Traps::default());
        }
        self.thread.record_stop(registers);
        let begins_turn = !self.has_begun.replace(true);
        OBSERVER
            .with_borrow_mut(|observer| {
                observer.as_mut()?.before_instruction(&self.thread.view()?, begins_turn)
            })
            .map_or_else(|| refuse("the debugger has abandoned the run"), Ok)
    }

    /// Returns a stop of the simulation, or else updates `registers` to those at one of the traps.
    fn run_to_trap(&self, traps: &Traps, registers: &mut Registers) -> Result<Option<Stop>> {
        let tracee = self.tracee;
        let watches = !traps.watchpoints.is_empty();
        // Single steps also replace watchpoints for which the CPU has no room.
        if traps.steps
            || traps.breakpoints.contains(&registers.pc)
            || watches && !arch::set_watchpoints(tracee, &traps.watchpoints)
        {
            return tracee.step(registers);
        }
        let inserted = Vec::from_iter(traps.breakpoints.iter().filter_map(|it| tracee.insert_trap(*it)));
        let stop = tracee.run()?;
        inserted.iter().try_for_each(|trap| tracee.remove_trap(trap))?;
        if watches {
            arch::set_watchpoints(tracee, &[]);
        }
        if stop != Stop::Fault(libc::SIGTRAP) && stop != Stop::Breakpoint {
            return Ok(Some(stop));
        }
        *registers = tracee.registers()?;
        if tracee.signal_info()?[1] as c_int == libc::TRAP_HWBKPT {
            return Ok(tracee.breakpoints().contains(&registers.pc).then_some(Stop::Breakpoint));
        }
        registers.pc = registers.pc.wrapping_sub(arch::PAST_BREAKPOINT);
        Ok(inserted.iter().all(|trap| trap.address != registers.pc).then_some(stop))
    }
}
