//! Makes an idle worker of tokio wait for sockets and timers while another one stalls.
//!
//! The worker that has received an event runs its task, and the others stay asleep. On real machines two events often arrive
//! together, and then a second worker is woken. Here code takes no time, so nothing could overlap with the stalled task.

use crate::linux::linked::LINKED;
use crate::linux::linked::thread::Thread;

impl Thread {
    /// Runs after a turn of this thread, while the static variables of its process are in place. The thread itself cannot
    /// spawn a task, since it may have been preempted within tokio's scheduler.
    pub(in crate::linux::linked) fn wake_idle_worker(&self) {
        if !self.points.has_stalled.take() {
            return;
        }
        let is_awake = |other: &&Thread| {
            let waits_for_events = matches!(other.points.call.get(), Some(number) if is_epoll_wait(number));
            std::rc::Rc::ptr_eq(&other.running, &self.running)
                && !std::ptr::eq(*other, self)
                && other.points.runtime.borrow().is_some()
                && (waits_for_events || other.points.is_held.get())
        };
        let runtime = self.points.runtime.borrow().clone();
        if let Some(runtime) = runtime.filter(|_| !LINKED.threads.borrow().values().any(is_awake)) {
            drop(runtime.spawn(async {}));
        }
    }
}

fn is_epoll_wait(number: libc::c_long) -> bool {
    #[cfg(target_arch = "x86_64")]
    if number == libc::SYS_epoll_wait {
        return true;
    }
    number == libc::SYS_epoll_pwait
}
