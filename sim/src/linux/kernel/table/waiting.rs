//! The calls for clocks, timers, events, futexes and signals.

use super::row::calls;
use crate::linux::kernel::abi::{Flags, Ptr};
use crate::linux::kernel::poll::milliseconds;

calls! { |sys|
    Full clock_gettime(clock, out).await;
    Full clock_getres(clock, out);
    Full gettimeofday(out, zone).await;
    #[cfg(target_arch = "x86_64")]
    Full time(out).await;
    /// Reading only. The clock claims to be synchronised, also under a fault.
    Partial adjtimex(timex) => sys.clock_adjtime(libc::CLOCK_REALTIME, timex);
    /// Reading only. The clock claims to be synchronised, also under a fault.
    Partial clock_adjtime(clock, timex);
    Full nanosleep(time, rest) => sys.clock_nanosleep(libc::CLOCK_MONOTONIC, Flags::NONE, time, rest).await;
    /// Sleeping on a CPU-time clock is unsupported.
    Partial clock_nanosleep(clock, flags, time, rest).await;
    #[cfg(target_arch = "x86_64")]
    Full alarm(seconds);
    /// Linked processes have only `ITIMER_REAL`.
    Partial setitimer(which, new, old);
    Full getitimer(which, out);
    Full timer_create(clock, event, out);
    Full timer_settime(id, flags, new, old) => sys.set_timer(&*sys.timer_by_id(id)?, flags, new, old);
    Full timer_gettime(id, out) => sys.get_timer(&*sys.timer_by_id(id)?, out);
    Full timer_getoverrun(id);
    Full timer_delete(id);
    Full timerfd_create(clock, flags);
    /// `TFD_TIMER_CANCEL_ON_SET` is unsupported.
    Partial timerfd_settime(fd, flags, new, old) => sys.set_timer(&*sys.timer_of_file(fd)?, flags, new, old);
    Full timerfd_gettime(fd, out) => sys.get_timer(&*sys.timer_of_file(fd)?, out);

    Full eventfd2(count, flags);
    Full epoll_create1(flags);
    Full epoll_ctl(epoll, operation, fd, event);
    Full epoll_pwait(epoll, out, room, timeout, mask) => sys.epoll_wait(epoll, out, room, milliseconds(timeout), mask).await;
    Full epoll_pwait2(epoll, out, room, timeout: Ptr<_>, mask) =>
        sys.epoll_wait(epoll, out, room, sys.memory.duration(timeout)?, mask).await;
    #[cfg(target_arch = "x86_64")]
    Full poll(fds, count, timeout) => sys.poll(fds, count, milliseconds(timeout)).await;
    Full ppoll(fds, count, timeout, mask).await;
    #[cfg(target_arch = "x86_64")]
    Full select(count, read, write, except, timeout) => sys.select(count, [read, write, except], timeout).await;
    Full pselect6(count, read, write, except, timeout, mask) => sys.pselect6(count, [read, write, except], timeout, mask).await;
    /// Requeueing to a priority-inheritance lock is unsupported. Linked processes cannot use
    /// priority-inheritance locks at all.
    Partial futex(word, operation, value, timeout, second, last).await;

    Full rt_sigaction(signal, new, old);
    Full rt_sigprocmask(how, new, old);
    Full rt_sigpending(out);
    Full rt_sigsuspend(mask).await;
    #[cfg(target_arch = "x86_64")]
    Full pause() => sys.rt_sigsuspend(Ptr::NULL).await;
    Full rt_sigtimedwait(set, info, timeout).await;
    /// `SS_AUTODISARM` is unsupported.
    Partial sigaltstack(new, old);
    Full signalfd4(fd, set, _size: usize, flags) => sys.signalfd4(fd, set, flags);
    Full kill(pid, signal) => sys.kill(pid, signal, Ptr::NULL);
    Full rt_sigqueueinfo(pid, signal, info) => sys.kill(pid, signal, info);
    Full tkill(tid, signal) => sys.tgkill(None, tid, signal, Ptr::NULL);
    Full tgkill(pid, tid, signal) => sys.tgkill(Some(pid), tid, signal, Ptr::NULL);
    Full rt_tgsigqueueinfo(pid, tid, signal, info) => sys.tgkill(Some(pid), tid, signal, info);
}
