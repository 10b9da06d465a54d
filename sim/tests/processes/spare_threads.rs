//! The spare threads of a fork server behave like real ones.
#![cfg(all(target_env = "gnu", target_arch = "x86_64"))]

use std::ffi::c_void;
use std::hint::black_box;
use std::ptr::{null_mut, without_provenance_mut};
use std::time::Duration;

use stormglass_sim::guard::{self, ForkPurpose, ForkServer};
use stormglass_sim::{Seed, Sim, process};

use crate::in_fork;

const LIMIT: Duration = Duration::from_secs(60);
const STACK: usize = 8 << 20;

/// Runs a process three times, in forks that may be reused. Returns the first finding, which must be the same each time.
fn finding_of(main: fn()) -> String {
    let run = move || {
        let outcome =
            Sim::new(Seed(1)).run(|world| async move { _ = world.wait(world.process("node", main)).await });
        outcome.findings.first().map(ToString::to_string).unwrap_or_default().into_bytes()
    };
    let finding = in_fork(LIMIT, || {
        let answer = |_: &[u8]| guard::on_fresh_thread(1, STACK, run);
        let server =
            ForkServer::start(ForkPurpose::Threads(process::prepare_fork_server), STACK, &answer).unwrap();
        let [first, second, third] = [(); 3].map(|()| server.in_reused_fork(LIMIT, &[]).unwrap());
        server.stop();
        assert!(first == second && first == third);
        first
    });
    String::from_utf8(finding.unwrap()).unwrap()
}

type Start = extern "C" fn(*mut c_void) -> *mut c_void;

/// Starts a thread with the size of stack that spare ones have, and waits until it has ended.
fn ended_thread(start: Start) -> libc::pthread_t {
    // SAFETY: the attributes are initialised before their use, and the argument is only a number.
    unsafe {
        let (mut attributes, mut thread) = (std::mem::zeroed(), 0);
        libc::pthread_attr_init(&raw mut attributes);
        libc::pthread_attr_setstacksize(&raw mut attributes, 2 << 20);
        assert_eq!(
            libc::pthread_create(&raw mut thread, &raw const attributes, start, without_provenance_mut(7)),
            0
        );
        // This outlasts the stalls of a preempted thread.
        std::thread::sleep(Duration::from_millis(100));
        thread
    }
}

#[test]
fn every_way_to_join_gets_the_result() {
    extern "C" fn returns(argument: *mut c_void) -> *mut c_void {
        argument
    }
    extern "C" fn exits(argument: *mut c_void) -> *mut c_void {
        // SAFETY: no frame of this thread has a destructor.
        unsafe { libc::pthread_exit(argument) }
    }
    let main = || {
        let mut results = [null_mut(); 4];
        let [first, second, third, fourth] = &mut results;
        let deadline = libc::timespec { tv_sec: 0, tv_nsec: 0 };
        // SAFETY: each thread is joined once.
        unsafe {
            assert_eq!(libc::pthread_join(ended_thread(returns), first), 0);
            assert_eq!(libc::pthread_join(ended_thread(exits), second), 0);
            assert_eq!(libc::pthread_tryjoin_np(ended_thread(returns), third), 0);
            assert_eq!(libc::pthread_timedjoin_np(ended_thread(returns), fourth, &raw const deadline), 0);
        }
        assert_eq!(results.map(<*mut c_void>::addr), [7; 4]);
    };
    assert_eq!(finding_of(main), "");
}

#[test]
fn real_threads_take_over_when_the_spare_ones_are_used_up() {
    let main = || {
        let threads: Vec<_> = (0..100).map(|number| std::thread::spawn(move || number)).collect();
        assert!(threads.into_iter().map(|thread| thread.join().unwrap()).eq(0..100));
    };
    assert_eq!(finding_of(main), "");
}

#[test]
fn a_stack_overflow_is_reported_in_every_run() {
    fn recurse(depth: u64) -> u64 {
        if black_box(true) { black_box(recurse(depth + 1)) + black_box([depth; 64])[0] } else { 0 }
    }
    let finding = finding_of(|| _ = std::thread::spawn(|| recurse(0)).join());
    assert!(finding.contains("has overflowed its stack"), "{finding}");
}
