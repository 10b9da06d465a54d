//! Threads, and what they wait for.

use std::cell::UnsafeCell;
use std::ptr::null;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
use std::sync::{Barrier, Condvar, Mutex, mpsc};
use std::time::{Duration, Instant};
use std::{fs, thread};

use libc::*;

use crate::calls::{Answer, milliseconds, of};

const SHORT: Duration = Duration::from_millis(3);

fn futex(word: &AtomicU32, operation: c_int, value: u32, limit: *const timespec, bits: u32) -> Answer {
    call!(syscall(SYS_futex, word.as_ptr(), operation | FUTEX_PRIVATE_FLAG, value, limit, 0_usize, bits))
}

probe!(waits_of_std_time_out, |t| {
    let (start, lock, (_sender, receiver)) = (Instant::now(), Mutex::new(()), mpsc::channel::<()>());
    t.say("channel", receiver.recv_timeout(SHORT));
    t.say("condition", Condvar::new().wait_timeout_while(lock.lock().unwrap(), SHORT, |()| true).unwrap().1);
    t.say("the time has passed", start.elapsed() >= 2 * SHORT);
});

probe!(threads_meet_and_end, |t| {
    struct Farewell(mpsc::Sender<u8>);
    impl Drop for Farewell {
        fn drop(&mut self) {
            self.0.send(1).unwrap();
        }
    }
    thread_local!(static LAST: std::cell::Cell<Option<Farewell>> = const { std::cell::Cell::new(None) });
    let (barrier, (sender, receiver)) = (Barrier::new(4), mpsc::channel());
    let leaders = thread::scope(|scope| {
        let meet = || (LAST.set(Some(Farewell(sender.clone()))), barrier.wait().is_leader()).1;
        [(); 4].map(|()| scope.spawn(meet)).map(|it| u8::from(it.join().unwrap()))
    });
    t.say("leaders and farewells", (leaders.iter().sum::<u8>(), receiver.try_iter().sum::<u8>()));
});

probe!(a_thread_has_a_number_and_a_name, |t| {
    let own = call!(gettid());
    let describe = move || {
        (call!(gettid()) == own, std::process::id(), of(fs::read_to_string("/proc/thread-self/comm")))
    };
    let (is_same, process, name) =
        thread::Builder::new().name("a-rather-long-name".into()).spawn(describe).unwrap().join().unwrap();
    t.say("thread", (is_same, process == std::process::id(), name));
});

probe!(futexes, |t| {
    let word = AtomicU32::new(0);
    t.say("another value", futex(&word, FUTEX_WAIT, 1, null(), 0));
    t.say("timeouts", [FUTEX_WAIT, FUTEX_WAIT_BITSET].map(|wait| futex(&word, wait, 0, &milliseconds(1), 1)));
    t.say(
        "invalid",
        [futex(&word, FUTEX_WAIT, 0, &milliseconds(-1), 0), futex(&word, FUTEX_WAKE_BITSET, 1, null(), 0)],
    );
    thread::scope(|scope| {
        let waiting = scope.spawn(|| futex(&word, FUTEX_WAIT_BITSET, 0, null(), 2));
        thread::sleep(SHORT);
        t.say("other bits", futex(&word, FUTEX_WAKE_BITSET, 1, null(), 1));
        while futex(&word, FUTEX_WAKE, 9, null(), 0) == Ok(0) {
            thread::yield_now();
        }
        t.say("woken", (waiting.join().unwrap(), word.load(SeqCst)));
    });
});

/// A value of C that threads share.
struct Shared<T>(UnsafeCell<T>);

// SAFETY: only functions of libc that are made for threads use the value.
unsafe impl<T> Sync for Shared<T> {}

probe!(locks_of_libc, |t| {
    static LOCK: Shared<pthread_mutex_t> = Shared(UnsafeCell::new(PTHREAD_MUTEX_INITIALIZER));
    static CHANGE: Shared<pthread_cond_t> = Shared(UnsafeCell::new(PTHREAD_COND_INITIALIZER));
    call!(pthread_mutex_lock(LOCK.0.get())).unwrap();
    t.say("until the past", call!(pthread_cond_timedwait(CHANGE.0.get(), LOCK.0.get(), &milliseconds(1))));
    t.say(
        "taken",
        thread::spawn(|| call!(pthread_mutex_timedlock(LOCK.0.get(), &milliseconds(1)))).join().unwrap(),
    );
    let other = thread::spawn(|| {
        [
            call!(pthread_mutex_lock(LOCK.0.get())),
            call!(pthread_cond_signal(CHANGE.0.get())),
            call!(pthread_mutex_unlock(LOCK.0.get())),
        ]
    });
    t.say(
        "woken",
        [call!(pthread_cond_wait(CHANGE.0.get(), LOCK.0.get())), call!(pthread_mutex_unlock(LOCK.0.get()))],
    );
    t.say("the other", other.join().unwrap());
});
