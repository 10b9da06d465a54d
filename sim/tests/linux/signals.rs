//! Signals that a process sends to itself.

use std::ptr::{null, null_mut};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::thread;
use std::time::Duration;

use libc::*;

use crate::calls::{Answer, Fd, Plain, Poller, milliseconds};
use crate::sockets::socket::Socket;

static HANDLED: AtomicUsize = AtomicUsize::new(0);

extern "C" fn count(_: c_int) {
    HANDLED.fetch_add(1, SeqCst);
}

fn set_of(signals: &[c_int]) -> sigset_t {
    let mut set = sigset_t::zeroed();
    signals.iter().for_each(|&signal| _ = call!(sigaddset(&raw mut set, signal)));
    set
}

fn members(set: sigset_t) -> Vec<c_int> {
    (1..32).filter(|&signal| call!(sigismember(&raw const set, signal)) == Ok(1)).collect()
}

/// Changes the mask of this thread, and returns the one before.
pub(crate) fn mask(how: c_int, signals: &[c_int]) -> Vec<c_int> {
    let mut old = sigset_t::zeroed();
    assert_eq!(call!(pthread_sigmask(how, &set_of(signals), &raw mut old)), Ok(0));
    members(old)
}

fn pending() -> Vec<c_int> {
    let mut set = sigset_t::zeroed();
    call!(sigpending(&raw mut set)).map(|_| members(set)).unwrap()
}

pub(crate) fn take(signals: &[c_int], limit: i64) -> Answer<siginfo_t> {
    let mut info = siginfo_t::zeroed();
    call!(sigtimedwait(&set_of(signals), &raw mut info, &milliseconds(limit))).map(|_| info)
}

fn handle(signal: c_int, flags: c_int) -> Answer {
    let action =
        sigaction { sa_sigaction: count as *const () as usize, sa_flags: flags, ..sigaction::zeroed() };
    call!(sigaction(signal, &raw const action, null_mut()))
}

fn to_process(signal: c_int) -> Answer {
    call!(kill(std::process::id() as pid_t, signal))
}

probe!(a_blocked_signal_waits_and_comes_once, |t| {
    handle(SIGUSR1, 0).unwrap();
    t.say("at once", (call!(raise(SIGUSR1)), HANDLED.load(SeqCst)));
    mask(SIG_BLOCK, &[SIGUSR1, SIGKILL]);
    t.say("blocked", (to_process(SIGUSR1), to_process(SIGUSR1), pending(), HANDLED.load(SeqCst)));
    t.say("let through", (mask(SIG_SETMASK, &[]), pending(), HANDLED.load(SeqCst)));
    t.say("invalid", [handle(SIGKILL, 0), handle(65, 0), to_process(65), to_process(0)]);
});

probe!(ignoring_discards_what_is_pending, |t| {
    mask(SIG_BLOCK, &[SIGHUP, SIGWINCH]);
    t.say("sent", (to_process(SIGHUP), to_process(SIGWINCH), pending()));
    call!(signal(SIGHUP, SIG_IGN)).unwrap();
    t.say("ignored", pending());
    t.say("harmless by default", (mask(SIG_SETMASK, &[]), pending()));
});

probe!(a_handler_for_one_time_leaves_the_default, |t| {
    handle(SIGTERM, SA_RESETHAND).unwrap();
    t.say("first", (call!(raise(SIGTERM)), HANDLED.load(SeqCst)));
    t.say("survived", call!(raise(SIGTERM)));
});

probe!(real_time_signals_queue_up, |t| {
    let signals = [SIGRTMIN() + 1, SIGRTMIN(), SIGUSR2];
    mask(SIG_BLOCK, &signals);
    signals.iter().chain(&signals).for_each(|&signal| _ = to_process(signal));
    t.say("the lowest first", [(); 6].map(|()| take(&signals, 0).map(|it| (it.si_signo, it.si_code))));
});

probe!(a_file_takes_signals, |t| {
    mask(SIG_BLOCK, &[SIGINT, SIGHUP]);
    let file = Fd::own(call!(signalfd(-1, &set_of(&[SIGINT]), SFD_NONBLOCK)).unwrap());
    let poller = Poller::watching(&file, EPOLLIN);
    t.say("another signal", (to_process(SIGHUP), file.events(), file.read(128)));
    t.say("its own", (to_process(SIGINT), poller.next(), file.read(127)));
    call!(signalfd(file.number(), &set_of(&[SIGINT, SIGHUP]), 0)).unwrap();
    t.say("both", file.bytes(512).map(|bytes| bytes.chunks(128).map(|record| record[0]).collect::<Vec<_>>()));
});

/// Makes a call that waits, while another thread sends signals to this one. After the third, that thread calls `release`.
fn disturbed<T>(release: Option<&(dyn Fn() + Sync)>, wait: impl FnOnce() -> T) -> T {
    let (done, target, before) = (AtomicBool::new(false), call!(gettid()).unwrap(), HANDLED.load(SeqCst));
    thread::scope(|scope| {
        scope.spawn(|| {
            while !done.load(SeqCst) {
                if let Some(release) = release.filter(|_| HANDLED.load(SeqCst) >= before + 3) {
                    return release();
                }
                call!(syscall(SYS_tgkill, std::process::id(), target, SIGUSR1)).unwrap();
                thread::sleep(Duration::from_millis(1));
            }
        });
        let result = wait();
        done.store(true, SeqCst);
        result
    })
}

probe!(a_handler_interrupts_calls, |t| {
    let ([reader, writer], [socket, _peer]) = (Fd::pipe(0), Socket::tcp_pair());
    handle(SIGUSR1, 0).unwrap();
    t.say("read", disturbed(None, || [reader.read(1), socket.receive(1, 0)]));
    t.say(
        "a part was written",
        disturbed(None, || writer.write(vec![0; 1 << 21]).map(|count| count < 1 << 21)),
    );
    handle(SIGUSR1, SA_RESTART).unwrap();
    let [reader, writer] = Fd::pipe(0);
    t.say("restarted", disturbed(Some(&|| _ = writer.write("x")), || reader.read(1)));
    socket.set_timeout(SO_RCVTIMEO, 100_000);
    t.say("not with a timeout", disturbed(None, || socket.receive(1, 0)));
    t.say(
        "nor waits for events",
        disturbed(None, || (Poller::new().take_some(1, -1), call!(poll(null_mut(), 0, -1)))),
    );
    let mut left = timespec::zeroed();
    t.say(
        "nor a sleep",
        disturbed(None, || (call!(nanosleep(&milliseconds(900_000), &raw mut left)), left.tv_sec > 800)),
    );
});

probe!(a_mask_for_the_time_of_a_call, |t| {
    handle(SIGUSR1, 0).unwrap();
    mask(SIG_BLOCK, &[SIGUSR1]);
    let (none, poller, mut event) = (set_of(&[]), Poller::new(), epoll_event { events: 0, u64: 0 });
    let event = &raw mut event;
    let waits: [&dyn Fn() -> Answer; 4] = [
        &|| call!(sigsuspend(&raw const none)),
        &|| call!(ppoll(null_mut(), 0, null(), &raw const none)),
        &|| call!(pselect(0, null_mut(), null_mut(), null_mut(), null(), &raw const none)),
        &|| call!(epoll_pwait(poller.0.number(), event, 1, -1, &raw const none)),
    ];
    for wait in waits {
        t.say("interrupted", (call!(raise(SIGUSR1)), wait(), HANDLED.load(SeqCst), mask(SIG_BLOCK, &[])));
    }
});

probe!(threads_inherit_masks_and_have_their_own_signals, |t| {
    mask(SIG_BLOCK, &[SIGUSR1, SIGUSR2]);
    call!(raise(SIGUSR1)).unwrap();
    let other =
        thread::spawn(|| (mask(SIG_BLOCK, &[]), take(&[SIGUSR1, SIGUSR2], 20_000).map(|it| it.si_signo)));
    to_process(SIGUSR2).unwrap();
    t.say("taken", (other.join().unwrap(), pending()));
});
