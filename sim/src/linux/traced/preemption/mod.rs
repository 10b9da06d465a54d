//! Preempts the threads of unmodified executables to expose races.
//!
//! [`sites`] finds the instructions in a binary that may access shared memory, and [`code`]
//! sets breakpoints on some of them. [`stalls`] decides whether to stall (briefly suspend) a thread
//! at a breakpoint or system call, and [`handoffs`] adds stalls when threads wake each other.
//! [`loops`] pauses the threads that spin behind a stall. [`stacks`] and [`tracepoints`] tell the test where threads are.
//!
//! JIT-compiled code cannot be analysed in advance. A thread is stopped there by a hardware
//! breakpoint on a return address, and then *walks*: it is single-stepped a random number of times.

mod code;
mod handoffs;
mod loops;
mod sites;
mod stacks;
mod stalls;
mod tracepoints;

pub(super) use code::Code;
pub(super) use sites::Offsets;
pub(super) use stalls::Stalls;
pub(super) use tracepoints::Sightings;

use std::cell::Cell;
use std::time::Duration;

use self::sites::Owner;
use self::stalls::{Interest, Place, Visit};
use super::arch::{self, Instruction};
use super::image;
use super::thread::Thread;
use super::turn::Turn;
use super::workarounds::is_compiler;
use crate::engine::{CONTEXT, with_world};
use crate::linux::kernel::{Result, Switch};
use crate::linux::quirks::python;
use crate::model::random::mix;
use crate::schedule::strategy::Dice;

/// The calls of a thread after which it sets breakpoints less often, so that long runs stay cheap.
const DENSE_CALLS: u64 = 1024;
/// After this many breakpoint hits, a run starts to [avoid ptrace stops](Thread::saves_stops).
const DENSE_BREAKPOINTS: u64 = 256;
/// From then on, it sets this many times fewer breakpoints.
const THINNING: u64 = 4;
/// How often a new thread sets more breakpoints. Its creator may have used up those of the code that they share.
const AT_START: usize = 32;
/// The steps that a new thread may make in generated code. It earns more with its calls.
const FIRST_STEPS: u64 = 768;
/// The bytes of a stack that are searched for a return into generated code.
const SEARCHED_STACK: usize = 4096;
/// The nanoseconds below which a sleep is probably the polling of a runtime.
const SHORTEST_TIMER: u64 = 500_000;

/// What a thread keeps for its preemption.
#[derive(Default)]
pub(super) struct Preemption {
    calls: u64,
    /// When its last call began, and whether a timer has ended it.
    called_at: Cell<u64>,
    pub(super) has_timed_out: bool,
    /// Whether the thread has been stalled since its last system call returned.
    was_stalled: Cell<bool>,
    /// Its steps in generated code.
    walked: u64,
    /// The address of a breakpoint that is set again at the thread's next stop, which saves a single step over it.
    passed: Option<u64>,
    /// The single steps that it makes when it continues.
    pub(super) steps: usize,
    /// The address in generated code at which it stops.
    pub(super) target: Option<u64>,
}

impl Thread {
    /// Returns the generator of random stalls, if this thread may be stalled. JIT compiler threads are exempt: while one is
    /// stalled, hot loops keep running in the slow interpreter.
    fn stalls(&self) -> Option<&Stalls> {
        self.machine.stalls.as_ref().filter(|_| !is_compiler(&self.kernel))
    }

    /// Returns the node's stalls, if another thread may use this one's memory at the same time.
    fn parallel_stalls(&self) -> Option<&Stalls> {
        self.stalls().filter(|_| {
            self.machine.handle.program.processors > 1
                && (self.process.has_several_threads() || self.space.code.borrow().shares_memory)
        })
    }

    /// Sets the first breakpoints in new code, and sometimes more.
    pub(super) fn set_breakpoints(&mut self) {
        let Some(policy) = self.parallel_stalls().map(Stalls::policy) else { return };
        let thinning = self.thinning();
        let (mut code, calls) = (self.space.code.borrow_mut(), self.preemption.calls);
        self.preemption.calls += 1;
        code.seed(&self.space.tracee, policy.key, policy.breakpoints / thinning as usize);
        let mut dice = Dice::new(policy.key ^ mix(mix(self.kernel.tid as u64) ^ calls));
        let is_due = dice.below(thinning * policy.more_one_in * (1 + calls / DENSE_CALLS).min(8)) == 0;
        for _ in 0..if calls == 0 { AT_START / thinning as usize } else { is_due.into() } {
            code.insert_more(&self.space.tracee, &mut dice);
        }
        drop(code);
        if is_due {
            self.aim_at_generated_code();
        }
    }

    /// Sets the breakpoint again that the thread has passed before this stop.
    pub(super) fn restore_breakpoint(&mut self) {
        if let Some(address) = self.preemption.passed.take() {
            self.space.code.borrow_mut().insert_near(&self.space.tracee, address, Owner::Program, 0);
        }
    }

    /// Perhaps stalls before a system call.
    pub(super) async fn before_call(&self, number: i64) {
        self.visit_call(Place::Call { tid: self.kernel.tid, number }).await;
        self.preemption.called_at.set(self.machine.now());
    }

    /// May stall a thread that has just woken in a blocking system call, as if it had to wait for a
    /// free CPU.
    pub(super) async fn wake_up(&self, number: i64) {
        self.visit_call(Place::WakeUp { tid: self.kernel.tid, number }).await;
    }

    async fn visit_call(&self, place: Place) {
        let Some(stalls) = self.stalls() else { return };
        // While a new program still has the old descriptors, its parent must have the time to start another one.
        let must_last = matches!(place, Place::WakeUp { number: libc::SYS_execve, .. });
        let wakes = matches!(place, Place::WakeUp { .. });
        let has_slept = self.machine.now() >= self.preemption.called_at.get() + SHORTEST_TIMER;
        let is_timer = wakes && has_slept && self.preemption.has_timed_out;
        let aim = if wakes { self.late_wake() } else { None };
        let visit = stalls.visit(place, Interest { is_timer, aim, ..self.interest(wakes, must_last) });
        self.trace_other_side(self.registers);
        if let Some(time) = visit.stall {
            self.stall(time, place).await;
        }
    }

    async fn stall(&self, time: Duration, place: Place) {
        with_world(|world| Switch::Stall(time).record(world, self.process.node, self.kernel.tid));
        self.machine.handle.longest_stall.update(|longest| longest.max(time));
        self.preemption.was_stalled.set(true);
        self.trace_stall(time, place);
        self.space.naps.need_spares();
        self.space.code.borrow_mut().insert_at_loops(&self.space.tracee);
        self.preempt(time).await;
    }

    /// Returns whether the `SIGTRAP` at which the thread has stopped comes from a breakpoint of the simulator.
    pub(super) fn is_at_breakpoint(&self) -> bool {
        self.space.code.borrow().has_breakpoint(self.registers.pc.wrapping_sub(arch::PAST_BREAKPOINT))
    }

    pub(super) async fn reach_breakpoint(&mut self) -> Result<()> {
        self.registers.pc -= arch::PAST_BREAKPOINT;
        self.record_stop(&self.registers);
        let (space, address) = (self.space.clone(), self.registers.pc);
        let Some(owner) = space.code.borrow_mut().remove(&space.tracee, address) else { return Ok(()) };
        if self.pass_loop().await? || self.before_lock().await? {
            return Ok(());
        }
        let must_last =
            owner == Owner::Program && space.code.borrow().has_global_lock(address) && python::is_enabled();
        with_world(|world| world.executables.reached_breakpoints += 1);
        let mut interest = self.interest(owner == Owner::Program, must_last);
        interest.is_sparse = !interest.has_rival && self.saves_stops();
        let Some(Visit { index, mut dice, .. }) = self.visit_instruction(interest).await? else {
            return Ok(());
        };
        if index == 0 {
            space.code.borrow_mut().note_reached(address, owner);
        }
        if interest.is_sparse {
            return Ok(());
        }
        // Some breakpoints stay, for later rounds of a loop and for other threads.
        if owner == Owner::Program && dice.below(4) < if (1..16).contains(&index) { 3 } else { 1 } {
            if self.registers.pc == address && self.saves_stops() {
                self.preemption.passed = Some(address);
            } else {
                if self.registers.pc == address {
                    self.step()?;
                }
                space.code.borrow_mut().insert_near(&space.tracee, address, owner, 0);
            }
        }
        if space.code.borrow().has_generated() {
            self.aim_at_generated_code();
        } else if owner == Owner::Program && dice.below(32) == 0 && !self.saves_stops() {
            self.preemption.steps = dice.power(1, 6) as usize;
        }
        Ok(())
    }

    /// Returns whether to avoid ptrace stops: a thread that runs alone then drops its breakpoints, and none is
    /// single-stepped in compiled code. In a long run, those stops would cost as much as all system calls, and few
    /// lead to a stall.
    fn saves_stops(&self) -> bool {
        with_world(|world| world.executables.reached_breakpoints > DENSE_BREAKPOINTS)
    }

    /// Returns the factor by which this thread sets fewer breakpoints, and stalls more often at each. Generated code
    /// has few stops anyway.
    fn thinning(&self) -> u64 {
        let is_thinned = self.saves_stops() && !self.space.code.borrow().has_generated();
        if is_thinned { THINNING } else { 1 }
    }

    /// Returns whether the rules for long-running servers apply. A program with `max_stall` is a
    /// test that is being searched for races, and has dense and long stalls instead.
    fn is_server(&self) -> bool {
        self.machine.handle.program.max_stall.is_none()
    }

    /// Chooses a word on the stack that looks like a return into generated code. If it is none, it is just never reached.
    fn aim_at_generated_code(&mut self) {
        let may_aim = self.machine.handle.program.may_use_debug_registers;
        if !may_aim || !self.space.code.borrow().has_generated() || !self.may_walk() {
            return;
        }
        let (stack, code) =
            (self.space.readable(self.registers.sp, SEARCHED_STACK), self.space.code.borrow());
        let mut words = stack.as_chunks().0.iter().map(|word| u64::from_le_bytes(*word));
        self.preemption.target = words.find(|word| code.is_generated(*word));
    }

    /// Ends a walk, or the way to a [target](Preemption::target), and perhaps walks on.
    pub(super) async fn arrive(&mut self) -> Result<()> {
        self.preemption.target = None;
        let (address, interest) = (self.registers.pc, self.interest(true, false));
        // A reading of the clock is not interrupted.
        if image::ADDRESSES.contains(&address) {
            return Ok(());
        }
        let Some(Visit { mut dice, .. }) = self.visit_instruction(interest).await? else { return Ok(()) };
        if !self.space.code.borrow().is_generated(address) {
            self.aim_at_generated_code();
        } else if self.may_walk() && dice.below(12) != 0 {
            self.preemption.steps = dice.power(2, 6) as usize;
            self.preemption.walked += self.preemption.steps as u64;
        }
        Ok(())
    }

    /// Steps are slow, and find nothing while the thread is alone.
    fn may_walk(&self) -> bool {
        self.preemption.walked < FIRST_STEPS + self.preemption.calls / 2 && self.has_rival()
    }

    /// Returns whether another thread is ready, or stalls.
    pub(super) fn has_rival(&self) -> bool {
        // A thread that has just been woken still counts as waiting.
        CONTEXT.with(|context| context.executor.borrow().ready() > 0 || !context.woken.borrow().is_empty())
            || self.machine.kernel.runs_other_than(&self.kernel)
    }

    fn interest(&self, is_high: bool, must_last: bool) -> Interest {
        // The rival of an interpreter's thread waits for the lock.
        Interest {
            is_high,
            must_last,
            has_rival: must_last || self.has_rival(),
            is_timer: false,
            is_sparse: false,
            thinning: 1,
            aim: None,
        }
    }

    fn instruction_at(&self, address: u64) -> Option<Instruction> {
        Instruction::decode(&self.space.readable(address, arch::LONGEST_INSTRUCTION), address)
    }

    /// Perhaps stalls before the next instruction. An unlocked update is split: it loads before the stall and stores after it.
    async fn visit_instruction(&mut self, interest: Interest) -> Result<Option<Visit>> {
        let place = Place::Instruction { pid: self.process.pid, address: self.registers.pc };
        let interest = Interest { thinning: self.thinning(), ..interest };
        let Some(visit) = self.parallel_stalls().map(|it| it.visit(place, interest)) else { return Ok(None) };
        self.trace_other_side(self.registers);
        let Some(time) = visit.stall else { return Ok(Some(visit)) };
        // Do not split a read-modify-write instruction if the thread is pinned to one CPU, where
        // instructions are atomic.
        let is_pinned = self.caller(&*self.space).affinity(&self.kernel).is_power_of_two();
        let update = self.instruction_at(self.registers.pc).filter(|_| !is_pinned);
        let target = update.and_then(|it| it.unlocked_update(self.registers)).unwrap_or_default();
        let loaded = self.space.readable(target.start, (target.end - target.start) as usize);
        let barriers = self.space.code.borrow().barriers;
        self.stall(time, place).await;
        self.space.code.borrow_mut().remove(&self.space.tracee, self.registers.pc);
        // The instruction runs on the value that it would have loaded. A `membarrier` would have waited for its end.
        if !loaded.is_empty()
            && self.space.code.borrow().barriers == barriers
            && self.instruction_at(self.registers.pc) == update
            && self.space.tracee.write(target.start, &loaded).is_ok()
        {
            self.step()?;
        }
        Ok(Some(visit))
    }

    /// Runs the next instruction, which is no system call. If it faults, it does so again when the thread continues.
    fn step(&mut self) -> Result<()> {
        let tracee = &self.space.tracee;
        self.space.code.borrow_mut().remove(tracee, self.registers.pc);
        self.space.load(&self.vectors)?;
        tracee.set_registers(&self.registers)?;
        let mut registers = self.registers;
        Turn::of(self).step(&mut registers)?;
        self.registers = registers;
        self.record_stop(&registers);
        Ok(())
    }
}
