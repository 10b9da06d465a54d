//! The system calls of a thread: their way into the kernel, and those that need its registers or its real process.

use std::ffi::c_int;

use super::clock::pass;
use super::record::Recorder;
use super::thread::{End, Next, Thread};
use super::{arch, describe, image};
use crate::engine::events::holds_of_output;
use crate::linux::kernel::abi::{Argument, DirFd, Flags, Ptr};
use crate::linux::kernel::{Call, Failure, Memory, Result, absent, refuse};
use crate::linux::syscall::{SYS_ALARM, SYS_EPOLL_WAIT, SYS_FORK, SYS_POLL, SYS_SELECT, SYS_TIME, SYS_VFORK};
use crate::process::Exit;

impl Thread {
    /// Answers the call at which the thread has stopped. Returns the failure if a signal has interrupted it.
    pub(super) async fn system_call(&mut self) -> Next<Option<Failure>> {
        let Some(call @ Call { arguments: [first, ..], .. }) = self.registers.call() else {
            return Err(End::Refused("a system call of 32-bit code: it is not simulated".to_owned()));
        };
        if call.number == image::MORE_READINGS {
            self.pace.refills += 1;
            return Ok(None);
        }
        self.kernel.signals.stack_pointer.set(self.registers.sp);
        self.space.apply_limits(&self.process)?;
        self.before_call(call.number).await;
        self.catch_up(call).await;
        // The time so far is that of the program that is replaced.
        if call.number == libc::SYS_execve
            && let Some(limit) = self.measure()
        {
            return Err(End::Exceeds(limit));
        }
        if call.number == libc::SYS_futex {
            self.kernel.last_futex.set(first);
        }
        let space = self.space.clone();
        let memory = Recorder::new(&space, call);
        let result = match call.number {
            libc::SYS_exit | libc::SYS_exit_group => Ok(0),
            _ => self.answer(call, &memory).await,
        };
        memory.record(&self.process, self.kernel.tid, call, &result);
        let has_waited = self.note_call(call, &result);
        crate::engine::with_world(|world| {
            world.executables.connections.printer = Some(self.kernel.history.get())
        });
        for released in holds_of_output(|| self.machine.deliver_output(&self.process)) {
            _ = released.await;
        }
        // Another thread must not take the signal that has interrupted the call.
        if has_waited && !self.caller(&*space).has_signal() {
            self.wake_up(call.number).await;
        }
        self.after_call(call, &result).await;
        self.yield_to_compilers(call, &result).await;
        self.set_breakpoints();
        *self.registers.result() = match result {
            _ if call.number == libc::SYS_exit => return Err(End::Thread(first as c_int & 0xff)),
            _ if call.number == libc::SYS_exit_group => {
                // Its parent may ask for its largest size.
                self.process.memory_use();
                return Err(End::Process(Exit::Code(first as c_int & 0xff)));
            }
            Ok(value) => value as u64,
            Err(Failure::Absent { ref feature, errno }) if self.machine.tolerates(&self.process, feature) => {
                -i64::from(errno) as u64
            }
            Err(Failure::Errno(number)) => -i64::from(number) as u64,
            Err(Failure::Restart) => -i64::from(libc::EINTR) as u64,
            Err(failure) => {
                return Err(End::Refused(format!(
                    "{} (called by {})",
                    describe(failure),
                    self.process.name()
                )));
            }
        };
        Ok(result.err().filter(|failure| matches!(failure, Failure::Restart | Failure::Errno(libc::EINTR))))
    }

    /// Waits until the node's clock shows what the program has read, if a call depends on time.
    async fn catch_up(&self, Call { number, arguments: [_, operation, _, timeout, ..] }: Call) {
        let reads = matches!(number, libc::SYS_clock_gettime | libc::SYS_gettimeofday | SYS_TIME);
        let depends = match number {
            libc::SYS_futex => {
                timeout != 0
                    && matches!(operation as c_int & 0x7f, libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET)
            }
            SYS_EPOLL_WAIT | libc::SYS_epoll_pwait => timeout as c_int > 0,
            libc::SYS_nanosleep
            | libc::SYS_clock_nanosleep
            | libc::SYS_epoll_pwait2
            | libc::SYS_rt_sigtimedwait => true,
            SYS_POLL | libc::SYS_ppoll | SYS_SELECT | libc::SYS_pselect6 => true,
            libc::SYS_timerfd_settime | libc::SYS_timer_settime | libc::SYS_setitimer | SYS_ALARM => true,
            _ => reads,
        };
        while depends && !self.machine.clock.lead().is_zero() {
            pass(self.machine.clock.lead()).await;
            // A reading must also follow those that other threads have made meanwhile.
            if !reads {
                break;
            }
        }
    }

    /// Answers the calls that need registers or a real process here, and any other in the kernel.
    async fn answer(&mut self, call: Call, memory: &dyn Memory) -> Result {
        let [a, b, c, d, e, _] = call.arguments;
        match call.number {
            libc::SYS_rt_sigreturn => {
                self.leave_handler().or_else(|_| refuse("a return from a damaged signal frame"))
            }
            #[cfg(target_arch = "x86_64")]
            libc::SYS_arch_prctl => self.arch_prctl(a, b, memory),
            libc::SYS_clone => {
                let [child_tid, tls] = if arch::CLONE_TAKES_TLS_FIRST { [e, d] } else { [d, e] };
                self.clone_task(Flags::from_register(a), b, c.into(), child_tid.into(), tls).await
            }
            SYS_FORK | SYS_VFORK => {
                let lends = if call.number == SYS_VFORK { libc::CLONE_VM | libc::CLONE_VFORK } else { 0 };
                self.clone_task(Flags(lends | libc::SIGCHLD), 0, Ptr::NULL, Ptr::NULL, 0).await
            }
            libc::SYS_execve => {
                self.execveat(DirFd::CWD, a.into(), b.into(), c.into(), Flags::NONE, memory).await
            }
            libc::SYS_execveat => {
                self.execveat(
                    DirFd::from_register(a),
                    b.into(),
                    c.into(),
                    d.into(),
                    Flags::from_register(e),
                    memory,
                )
                .await
            }
            libc::SYS_set_tid_address => {
                self.leftovers.tid_address = a;
                Ok(self.kernel.tid.into())
            }
            libc::SYS_set_robust_list => {
                self.leftovers.robust_list = a;
                Ok(0)
            }
            libc::SYS_get_robust_list if ![0, self.kernel.tid].contains(&(a as c_int)) => {
                absent("the robust list of another thread", libc::EPERM)
            }
            libc::SYS_get_robust_list => {
                memory.put(b, &self.leftovers.robust_list)?;
                memory.put(c, &size_of::<[u64; 3]>()).map(|()| 0)
            }
            _ => match self.call_kernel(call, memory).await {
                Err(Failure::Native) => memory.change(call.number, call.arguments),
                result => result,
            },
        }
    }
}
