//! A thread of an executable: a set of registers, and a task that runs it in the real process of its address space.

use std::ffi::c_int;
use std::rc::Rc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures::channel::oneshot;

use super::describe;
use super::machine::Machine;
use super::pace::Pace;
use super::preemption::Preemption;
use super::space::{Space, Vectors};
use super::spin::{self, Halt};
use super::tracee::{BREAKPOINTS, Stop};
use super::turn::Turn;
use crate::engine::executables::EndlessLoop;
use crate::engine::with_world;
use crate::linux::kernel::{self, Caller, Delivery, Failure, Memory, Process, Result};
use crate::linux::syscall::Registers;
use crate::process::Exit;
use crate::process::debugger::Ending;

/// The stops of a node between two samples of what it costs.
const SAMPLE: u64 = 256;
/// The virtual time after which an endless loop ends the run although others have run meanwhile.
const LONGEST_LOOP: Duration = Duration::from_secs(60);

pub(super) struct Thread {
    pub(super) machine: Rc<Machine>,
    pub(super) process: Rc<Process>,
    pub(super) kernel: Rc<kernel::Thread>,
    pub(super) space: Rc<Space>,
    pub(super) registers: Registers,
    pub(super) vectors: Vectors,
    pub(super) leftovers: Leftovers,
    pub(super) pace: Pace,
    pub(super) preemption: Preemption,
}

/// What is released when a thread ends or executes another program.
#[derive(Default)]
pub(super) struct Leftovers {
    /// The word that is cleared, for a thread that joins it.
    pub(super) tid_address: u64,
    /// The list of the robust locks that it holds.
    pub(super) robust_list: u64,
    /// Dropping this lets the caller of `vfork` continue.
    pub(super) _lender: Option<oneshot::Sender<()>>,
}

/// Why a thread does not continue.
pub(super) enum End {
    /// It has called `exit` with this code.
    Thread(c_int),
    Process(Exit),
    /// The run ends with this finding.
    Refused(String),
    Computes(String),
    Exceeds(String),
}

impl From<Failure> for End {
    fn from(failure: Failure) -> End {
        End::Refused(describe(failure))
    }
}

pub(super) type Next<T = ()> = std::result::Result<T, End>;

impl Thread {
    pub(super) fn caller<'a>(&'a self, memory: &'a dyn Memory) -> Caller<'a> {
        Caller { kernel: &self.machine.kernel, process: &self.process, thread: &self.kernel, memory }
    }

    pub(super) async fn run(mut self) -> End {
        self.wake_up(libc::SYS_clone).await;
        self.set_breakpoints();
        loop {
            let Err(end) = self.run_once().await else { continue };
            self.show_end(&end);
            if let End::Process(Exit::Signal(signal)) = end {
                for observer in &self.machine.handle.program.on_fatal_signal {
                    observer(signal, &self.space.state_of(&self.process, &self.kernel, self.registers));
                }
            }
            return match end {
                End::Process(_) => {
                    self.machine.remember_code(self.process.pid, &self.space);
                    self.space.meter.expire();
                    self.measure().map_or(end, End::Exceeds)
                }
                _ => end,
            };
        }
    }

    /// Writes a core file of a failure, and tells the debugger if the process ends.
    fn show_end(&self, end: &End) {
        let Some(view) = self.view() else { return };
        let cores = &self.machine.cores;
        match *end {
            End::Process(Exit::Signal(signal)) => cores.write(&view, signal),
            // Commands of a script may fail as a matter of course.
            End::Process(Exit::Code(1..)) if self.machine.is_first(&self.process) => cores.write(&view, 0),
            End::Refused(_) | End::Computes(_) => cores.write(&view, 0),
            _ => {}
        }
        view.report_end(match *end {
            End::Thread(_) if self.process.has_several_threads() => return,
            End::Thread(code) => Ending::Exit(Exit::Code(code)),
            End::Process(exit) => Ending::Exit(exit),
            End::Refused(_) | End::Computes(_) | End::Exceeds(_) => Ending::EndOfRun,
        });
    }

    /// Returns the addresses of the endless loops in which this process pauses.
    fn known_loops(&self) -> Vec<u64> {
        with_world(|world| {
            let is_own = |it: &&EndlessLoop| {
                (it.node, it.pid) == (self.process.node.index(), self.process.pid) && it.since <= world.events
            };
            world.executables.loops.iter().filter(is_own).map(|it| it.address).collect()
        })
    }

    /// Runs the program until it stops.
    fn resume(&mut self, loops: &[u64]) -> Result<Halt> {
        let is_parked = std::mem::take(&mut self.pace.is_parked);
        let steps = std::mem::take(&mut self.preemption.steps);
        let (space, machine) = (&self.space, &self.machine);
        space.load(&self.vectors)?;
        let mut addresses = loops.iter().copied().chain(self.preemption.target);
        space.tracee.set_breakpoints(std::array::from_fn(|_| addresses.next().unwrap_or(0)))?;
        super::arch::note_stop(&space.tracee);
        space.tracee.set_registers(&self.registers)?;
        let page = machine.launcher.page();
        page.processor.store(self.kernel.processor().into(), Relaxed);
        let turn = Turn::of(self);
        let rival_steps = || self.has_rival().then_some(&space.rival_steps);
        let run = || match steps {
            0 => spin::run(&turn, self.pace.last_loop, is_parked, rival_steps, || self.measure()),
            _ => spin::walk(&turn, steps),
        };
        let run = || self.past_tracepoints(is_parked || steps > 0 || !loops.is_empty(), run);
        let halt = machine.clock.during(page, self.pace.tick(&machine.load), run)?;
        self.registers = space.tracee.registers()?;
        self.kernel.inspection.registers.set(self.registers);
        self.record_stop(&self.registers);
        let changes = &machine.load.changes;
        let is_sampled =
            matches!(halt, Halt::StillSpins) || changes.replace(changes.get() + 1).is_multiple_of(SAMPLE);
        // The samples also tell which programs have run, so even one that soon blocks needs its first.
        let is_sampled = is_sampled || !space.meter.has_sample();
        Ok(is_sampled.then(|| self.measure()).flatten().map_or(halt, Halt::Exceeds))
    }

    /// Runs the program until it stops, and does what the stop asks for.
    async fn run_once(&mut self) -> Next {
        let (loops, mut interrupted) = (self.known_loops(), None);
        let halt = self.resume(&loops)?;
        let is_at_breakpoint = self.is_at_breakpoint();
        self.restore_breakpoint();
        match halt {
            Halt::Stopped(Stop::Fault(libc::SIGTRAP)) if is_at_breakpoint => {
                self.reach_breakpoint().await?;
                return self.deliver(None).await;
            }
            Halt::Stopped(Stop::Fault(signal)) => self.fault(signal)?,
            Halt::Stopped(Stop::Breakpoint) if loops.contains(&self.registers.pc) => {
                if !self.pace.count_round() {
                    return Ok(());
                }
                if self.pace.paused > LONGEST_LOOP {
                    return Err(self.computes(&format!("{LONGEST_LOOP:?} of virtual time"), None));
                }
                self.pause().await;
            }
            Halt::Stopped(Stop::Breakpoint) | Halt::Walked => {
                self.arrive().await?;
                return self.deliver(None).await;
            }
            Halt::Stopped(_) => interrupted = self.system_call().await?,
            Halt::Spins { length, end } => {
                self.pace.last_loop = length;
                if self.watch_loop(end) { self.pause().await } else { self.park().await }
            }
            Halt::StillSpins => self.park().await,
            Halt::Computes(address) => {
                let address = address.filter(|_| loops.len() < BREAKPOINTS);
                return Err(self.computes(&format!("{:?} of CPU time", spin::LIMIT), address));
            }
            Halt::Exceeds(limit) => return Err(End::Exceeds(limit)),
        }
        if interrupted.is_none() {
            self.count_stop().await;
        }
        self.deliver(interrupted).await
    }

    /// Ends the run because this thread makes no call. Another run may pause at `address`.
    fn computes(&self, time: &str, address: Option<u64>) -> End {
        let Process { node, pid, .. } = *self.process;
        with_world(|world| {
            world.executables.report.has_busy_thread = true;
            let cost = world.executables.processor_time();
            world.executables.report.endless_loop = address.map(|address| EndlessLoop {
                node: node.index(),
                pid,
                since: world.events,
                address,
                cost,
            })
        });
        End::Computes(format!(
            "thread {} of {} has run for {time} without a system call",
            self.kernel.tid,
            self.process.name()
        ))
    }

    /// Answers an instruction that the simulator has made fault. Any other fault is a signal for the program.
    fn fault(&mut self, signal: c_int) -> Next {
        let info = self.space.tracee.signal_info()?;
        if self.emulate(signal, info[1] as c_int) {
            return Ok(());
        }
        let delivery = self.caller(&*self.space).fault(signal);
        self.react(delivery, Some(info))
    }

    /// Delivers the pending signals. `interrupted` is the failure of the call that one of them has ended.
    async fn deliver(&mut self, mut interrupted: Option<Failure>) -> Next {
        loop {
            let delivery = self.caller(&*self.space).next_delivery(interrupted.is_some());
            let restarts = match &delivery {
                Some(Delivery::Handle { action, .. }) => action.flags & libc::SA_RESTART as u64 != 0,
                _ => true,
            };
            if interrupted.take() == Some(Failure::Restart) && restarts {
                self.registers.restart_call();
            }
            match delivery {
                Some(delivery) => self.react(delivery, None)?,
                None => break,
            }
        }
        // The task is not polled while its process is stopped, nor ever again if its node was.
        if self.process.is_stopped() || self.machine.is_down() {
            crate::task::yield_now().await;
        }
        Ok(())
    }

    fn react(&mut self, delivery: Delivery, info: Option<[u64; 16]>) -> Next {
        self.pace.is_parked = false;
        match delivery {
            Delivery::End(signal) if self.machine.kernel.stop_by(&self.process, signal) => Ok(()),
            Delivery::End(signal) => Err(End::Process(Exit::Signal(signal))),
            Delivery::Handle { signal, action, mask } => match self.enter_handler(
                info.unwrap_or(signal.info(self.caller(&*self.space).user_of(signal))),
                action,
                mask,
            ) {
                Err(Failure::Errno(_)) => Err(End::Process(Exit::Signal(libc::SIGSEGV))),
                entered => Ok(entered?),
            },
        }
    }
}
