//! Clocks, sleeping and timers. A probe says that enough time has passed, never that little has.

use std::ptr::null_mut;
use std::time::{Duration, Instant};

use libc::*;

use crate::calls::{Answer, Fd, Plain, Poller, milliseconds};
use crate::signals::{mask, take};

const HOUR: i64 = 3_600_000;

fn now(clock: clockid_t) -> Answer<Duration> {
    let mut time = timespec::zeroed();
    call!(clock_gettime(clock, &raw mut time)).map(|_| Duration::new(time.tv_sec as u64, time.tv_nsec as u32))
}

fn setting(value: i64, interval: i64) -> itimerspec {
    itimerspec { it_value: milliseconds(value), it_interval: milliseconds(interval) }
}

/// Returns the value in quarters of an hour, rounded up, and the interval in seconds.
fn roughly(setting: itimerspec) -> [i64; 2] {
    [(setting.it_value.tv_sec + 899) / 900, setting.it_interval.tv_sec]
}

fn timer(clock: clockid_t, flags: c_int) -> Answer<Fd> {
    call!(timerfd_create(clock, flags)).map(Fd::own)
}

fn set(timer: &Fd, flags: c_int, new: itimerspec) -> Answer<[i64; 2]> {
    let mut old = itimerspec::zeroed();
    call!(timerfd_settime(timer.number(), flags, &raw const new, &raw mut old)).map(|_| roughly(old))
}

probe!(every_clock_advances_in_a_sleep, |t| {
    let clocks = [
        CLOCK_REALTIME,
        CLOCK_MONOTONIC,
        CLOCK_MONOTONIC_RAW,
        CLOCK_MONOTONIC_COARSE,
        CLOCK_BOOTTIME,
        CLOCK_TAI,
    ];
    let before = clocks.map(|clock| (clock, now(clock).unwrap()));
    std::thread::sleep(Duration::from_millis(30));
    t.say("later", before.map(|(clock, time)| now(clock).unwrap() >= time + Duration::from_millis(15)));
    t.say("others", [CLOCK_PROCESS_CPUTIME_ID, CLOCK_THREAD_CPUTIME_ID].map(|clock| now(clock).err()));
    t.say(
        "seconds",
        call!(time(null_mut())).unwrap().abs_diff(now(CLOCK_REALTIME).unwrap().as_secs() as usize) < 60,
    );
});

probe!(sleeping_until_a_time, |t| {
    for clock in [CLOCK_MONOTONIC, CLOCK_REALTIME] {
        let end = now(clock).unwrap().as_millis() as i64 + 5;
        let sleep = |until| call!(clock_nanosleep(clock, TIMER_ABSTIME, &milliseconds(until), null_mut()));
        t.say("slept", (sleep(1), sleep(end), now(clock).unwrap().as_millis() as i64 >= end));
    }
    let invalid =
        [(-1, 0), (0, -1), (0, 1_000_000_000)].map(|(tv_sec, tv_nsec)| timespec { tv_sec, tv_nsec });
    t.say("invalid", invalid.map(|time| call!(nanosleep(&raw const time, null_mut()))));
});

probe!(a_timer_file_expires_once, |t| {
    let timer = timer(CLOCK_MONOTONIC, TFD_NONBLOCK).unwrap();
    let poller = Poller::watching(&timer, EPOLLIN | EPOLLET);
    t.say("off", (timer.count(), timer.events(), timer.write([0; 8])));
    t.say("far", (set(&timer, 0, setting(HOUR, 7000)), timer.count()));
    let start = Instant::now();
    t.say(
        "near",
        (set(&timer, 0, setting(5, 0)), poller.next(), start.elapsed() >= Duration::from_millis(5)),
    );
    t.say("read", (timer.read(7), timer.count(), timer.count()));
    t.say("in the past", (set(&timer, TFD_TIMER_ABSTIME, setting(1, 0)), poller.next()));
    t.say("setting forgets", (set(&timer, 0, setting(0, 0)), timer.events(), timer.count()));
});

probe!(a_timer_file_counts_periods, |t| {
    let timer = timer(CLOCK_REALTIME, 0).unwrap();
    set(&timer, 0, setting(1, 1)).unwrap();
    std::thread::sleep(Duration::from_millis(20));
    t.say("counts", (timer.count().map(|count| count >= 19), timer.count().map(|count| count >= 1)));
    let start = now(CLOCK_REALTIME).unwrap().as_millis() as i64 - 5 * HOUR / 2;
    set(&timer, TFD_TIMER_ABSTIME, setting(start, HOUR)).unwrap();
    t.say("periods in the past", (timer.count(), set(&timer, 0, setting(0, 0))));
});

probe!(wrong_timers, |t| {
    t.say("create", [timer(99, 0), timer(CLOCK_PROCESS_CPUTIME_ID, 0), timer(CLOCK_MONOTONIC, 1)]);
    let timer = timer(CLOCK_BOOTTIME, 0).unwrap();
    t.say("set", [set(&timer, 0, setting(-1, 0)), set(&Fd::counter(0, 0), 0, setting(1, 0))]);
    let never = timespec { tv_sec: i64::MAX, tv_nsec: 0 };
    t.say("never", (set(&timer, 0, itimerspec { it_value: never, it_interval: never }), timer.gets_input()));
});

probe!(alarms, |t| {
    mask(SIG_BLOCK, &[SIGALRM]);
    t.say("what is left", [3600, 0, 0].map(|seconds| call!(alarm(seconds)).map(|left| left.div_ceil(900))));
    let period = timeval { tv_sec: 0, tv_usec: 2000 };
    let (often, mut old) = (itimerval { it_value: period, it_interval: period }, itimerval::zeroed());
    call!(syscall(SYS_setitimer, ITIMER_REAL, &raw const often, &raw mut old)).unwrap();
    t.say("repeatedly", [(); 3].map(|()| take(&[SIGALRM], 20_000).map(|it| (it.si_signo, it.si_code))));
    t.say("read", (call!(syscall(SYS_getitimer, ITIMER_REAL, &raw mut old)), old.it_interval.tv_usec));
    t.say("of no kind", call!(syscall(SYS_getitimer, 9, &raw mut old)));
});

probe!(a_timer_sends_a_signal, |t| {
    mask(SIG_BLOCK, &[SIGUSR1]);
    let (mut event, mut id, mut left) = (sigevent::zeroed(), null_mut(), itimerspec::zeroed());
    (event.sigev_notify, event.sigev_signo) = (SIGEV_SIGNAL, SIGUSR1);
    call!(timer_create(CLOCK_MONOTONIC, &raw mut event, &raw mut id)).unwrap();
    call!(timer_settime(id, 0, &setting(1, HOUR), null_mut())).unwrap();
    t.say("signal", take(&[SIGUSR1], 20_000).map(|it| (it.si_signo, it.si_code)));
    t.say("left", (call!(timer_gettime(id, &raw mut left)), roughly(left), call!(timer_getoverrun(id))));
    t.say("delete", [call!(timer_delete(id)), call!(timer_gettime(id, &raw mut left))]);
});
