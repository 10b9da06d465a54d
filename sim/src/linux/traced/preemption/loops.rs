//! Spin loops that a process enters repeatedly.
//!
//! [Proving](crate::linux::traced::spin) that a thread spins takes milliseconds, and the same loop may wait for each
//! of hundreds of stalls. So the end of a proven loop gets a breakpoint, and a thread that reaches it twice with the same
//! registers pauses. That needs no proof, because no real time decides it. It may be a mistake, since memory is not
//! compared, so such pauses end with the stalls of other threads.

use std::time::Duration;

use crate::linux::kernel::Result;
use crate::linux::traced::spin::state_of;
use crate::linux::traced::thread::Thread;

/// The time for which a thread pauses without a proof while no other thread is stalled.
const TRUSTED_TIME: Duration = Duration::from_millis(1);

impl Thread {
    fn trusts_loops(&self) -> bool {
        let stalls = self.machine.stalls.as_ref();
        stalls.is_some_and(|it| it.last_beyond(self.machine.now()) || self.pace.paused < TRUSTED_TIME)
    }

    /// Remembers the end of a loop in which the thread spins. Returns whether that has a breakpoint now.
    pub(in crate::linux::traced) fn watch_loop(&self, end: u64) -> bool {
        self.trusts_loops() && self.space.code.borrow_mut().add_loop(&self.space.tracee, end)
    }

    /// Pauses a thread that has stopped at a breakpoint, if it has gone round a known loop. Returns whether it is at the
    /// end of one.
    pub(super) async fn pass_loop(&mut self) -> Result<bool> {
        let (end, state) = (self.registers.pc, state_of(&self.registers));
        if !self.space.code.borrow().ends_loop(end) {
            return Ok(false);
        }
        let spins = self.pace.last_round.replace(state) == Some(state);
        if self.trusts_loops() && self.space.code.borrow_mut().count_pass(spins) {
            self.step()?;
            self.space.code.borrow_mut().insert_at_loop(&self.space.tracee, end);
            if spins {
                self.pause().await;
            }
        }
        Ok(true)
    }
}
