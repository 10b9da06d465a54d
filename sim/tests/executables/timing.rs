//! Tests the timing model, and how deadlines react when the wall clock is set.

use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::ptr::null_mut;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Condvar, Mutex, mpsc};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use stormglass_sim::chance::Overrides;
use stormglass_sim::process::{Program, Timing};
use stormglass_sim::time::ClockFault;
use stormglass_sim::{Config, Schedule, Seed, Sim, time};

use crate::programs::node;
use crate::{Lines, output, run};

#[derive(Debug)]
struct Timed {
    millis: u128,
    is_reported: bool,
}

fn timed(program: &Program, timing: Timing, config: Config) -> Timed {
    let mut sim = Sim::with(Seed(1), config);
    let outcome = sim.run(|world| async move {
        world.set_timing(timing);
        assert!(world.wait(world.exec("job", program.clone())).await.is_success());
        world.now().as_millis()
    });
    Timed { millis: outcome.unwrap(), is_reported: sim.executables().throttled.contains("job") }
}

/// Checks that a program runs unthrottled.
#[track_caller]
fn assert_useful(program: &Program) {
    let now = timed(program, Timing::default(), Config::default());
    assert!(now.millis < 100 && !now.is_reported, "{now:?}");
}

fn poll_nothing() {
    // SAFETY: an empty array is not accessed.
    unsafe { libc::poll(null_mut(), 0, 0) };
}

fn draw_byte() {
    // SAFETY: there is room for one byte.
    unsafe { libc::getrandom([0_u8].as_mut_ptr().cast(), 1, 0) };
}

#[test]
fn handoffs_are_useful_work() {
    needs_tracing!();
    assert_useful(&node(|| {
        let (ask, asked) = mpsc::channel();
        let (mut answer, mut answered) = UnixStream::pair().unwrap();
        thread::spawn(move || asked.iter().try_for_each(|()| answer.write_all(b"x")));
        for _ in 0..2000 {
            ask.send(()).unwrap();
            answered.read_exact(&mut [0]).unwrap();
        }
    }));
}

#[test]
fn small_transfers_are_useful_work() {
    needs_tracing!();
    assert_useful(&node(|| (0..32_000).for_each(|_| draw_byte())));
}

#[test]
fn polls_between_pieces_of_work_stay_quick() {
    needs_tracing!();
    assert_useful(&node(|| {
        for _ in 0..1000 {
            poll_nothing();
            draw_byte();
        }
    }));
}

#[test]
fn polling_is_throttled_and_reported_unless_that_is_switched_off() {
    needs_tracing!();
    let program = node(|| (0..1000).for_each(|_| poll_nothing()));
    let on = timed(&program, Timing::default(), Config::default());
    assert!(on.millis > 500 && on.is_reported, "{on:?}");
    let off = timed(&program, Timing::default().without_throttle(), Config::default());
    assert!(off.millis < 50 && !off.is_reported, "{off:?}");
}

#[test]
fn the_priority_of_compiler_threads_can_be_switched_off() {
    needs_tracing!();
    let program = node(|| {
        let (ask, asked) = mpsc::channel();
        let compile = move || asked.recv().map(|()| (0..9000).map(|_| std::process::id()).max());
        thread::Builder::new().name("C2 CompilerThread0".into()).spawn(compile).unwrap();
        thread::sleep(Duration::from_millis(1));
        ask.send(()).unwrap();
    });
    let millis = |timing| timed(&program, timing, Config::default()).millis;
    assert!(millis(Timing::default()) > millis(Timing::default().without_workarounds()) + 5);
}

/// Waits until the wall clock reaches `deadline`. `way` selects the mechanism: `clock_nanosleep`
/// (0), `sem_timedwait` (1), a timerfd (2) or a POSIX timer (3).
fn wait_until(way: usize, deadline: libc::timespec) {
    use libc::*;
    let setting = itimerspec { it_value: deadline, it_interval: timespec { tv_sec: 0, tv_nsec: 0 } };
    // SAFETY: all pointers are to live values, for which zero bytes are valid.
    unsafe {
        match way {
            0 => _ = clock_nanosleep(CLOCK_REALTIME, TIMER_ABSTIME, &deadline, null_mut()),
            1 => _ = sem_timedwait(&mut std::mem::zeroed(), &deadline),
            2 => {
                let fd = timerfd_create(CLOCK_REALTIME, 0);
                timerfd_settime(fd, TFD_TIMER_ABSTIME, &setting, null_mut());
                read(fd, [0_u64].as_mut_ptr().cast(), 8);
            }
            _ => {
                let mut signals = std::mem::zeroed();
                sigaddset(&mut signals, SIGUSR1);
                pthread_sigmask(SIG_BLOCK, &signals, null_mut());
                let mut event: sigevent = std::mem::zeroed();
                event.sigev_notify = SIGEV_THREAD_ID;
                event.sigev_signo = SIGUSR1;
                event.sigev_notify_thread_id = gettid();
                let mut timer = null_mut();
                timer_create(CLOCK_REALTIME, &mut event, &mut timer);
                timer_settime(timer, TIMER_ABSTIME, &setting, null_mut());
                sigwaitinfo(&signals, null_mut());
            }
        }
    }
}

#[test]
fn absolute_deadlines_follow_the_wall_clock_and_relative_ones_do_not() {
    needs_tracing!();
    let program = node(|| {
        let start = Instant::now();
        let seconds = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs().cast_signed();
        let waits = [0, 1, 2, 3, 4].map(|way| {
            thread::spawn(move || {
                match way {
                    4 => thread::sleep(Duration::from_secs(10)),
                    _ => wait_until(way, libc::timespec { tv_sec: seconds + 10, tv_nsec: 0 }),
                }
                (start.elapsed() + Duration::from_millis(500)).as_secs()
            })
        });
        println!("{:?}", waits.map(|wait| wait.join().unwrap()));
    });
    for (step, end) in [(-5, 15), (5, 5), (100_000, 2)] {
        let lines = Lines::default();
        let program = lines.of(program.clone());
        run(|world| async move {
            let job = world.exec("job", program);
            time::sleep(Duration::from_secs(2)).await;
            world.skew(job, ClockFault::Step(step * 1_000_000_000));
            world.wait(job).await
        });
        assert_eq!(lines.take().pop().unwrap(), format!("{:?}", [end, end, end, end, 10]));
    }
}

#[test]
fn only_searching_schedules_wake_threads_spuriously() {
    needs_tracing!();
    let program = node(|| {
        let lock = Mutex::new(());
        for _ in 0..64 {
            drop(Condvar::new().wait_timeout(lock.lock().unwrap(), Duration::from_secs(100)));
        }
    });
    let full_waits = |config| timed(&program, Timing::default(), config).millis / 100_000;
    assert_eq!(full_waits(Config::default()), 64);
    let mut searching = Config { schedule: Schedule::Pos, ..Config::default() };
    assert!((50..64).contains(&full_waits(searching.clone())));
    searching.overrides.calm(Overrides::SWITCHES);
    assert_eq!(full_waits(searching), 64);
}

#[test]
fn a_rarely_active_thread_runs_between_two_critical_sections() {
    static IS_TORN: AtomicBool = AtomicBool::new(false);
    needs_tracing!();
    let program = node(|| {
        let (ask, asked) = mpsc::channel();
        let observer = thread::spawn(move || asked.iter().filter(|()| IS_TORN.load(SeqCst)).count());
        for round in 1..=640 {
            thread::sleep(Duration::from_millis(10));
            IS_TORN.store(true, SeqCst);
            // SAFETY: the pointer is to a live `u32`. The call imitates releasing a contended lock.
            unsafe { libc::syscall(libc::SYS_futex, &0_u32, libc::FUTEX_WAKE, 1) };
            IS_TORN.store(false, SeqCst);
            if round % 20 == 0 {
                ask.send(()).unwrap();
            }
        }
        drop(ask);
        assert!(observer.join().unwrap() >= 3);
    });
    output(program.processors(2));
}

#[test]
fn a_rarely_active_thread_runs_after_an_uncontended_unlock() {
    static IS_TORN: AtomicBool = AtomicBool::new(false);
    needs_tracing!();
    let program = node(|| {
        let (ask, asked) = mpsc::channel();
        let observer = thread::spawn(move || asked.iter().filter(|()| IS_TORN.load(SeqCst)).count());
        let mut mutex = libc::PTHREAD_MUTEX_INITIALIZER;
        for round in 1..=1280 {
            thread::sleep(Duration::from_millis(10));
            for is_torn in [true, false] {
                // SAFETY: the mutex is initialised and stays in place, and this thread unlocks what it has locked.
                unsafe {
                    libc::pthread_mutex_lock(&raw mut mutex);
                    IS_TORN.store(is_torn, SeqCst);
                    libc::pthread_mutex_unlock(&raw mut mutex);
                }
            }
            if round % 20 == 0 {
                ask.send(()).unwrap();
            }
        }
        drop(ask);
        assert!(observer.join().unwrap() >= 3);
    });
    output(program.processors(2));
}
