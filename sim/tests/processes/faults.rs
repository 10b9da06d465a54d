//! Tests linked processes that abort or cause a CPU fault, such as a segmentation fault.

use std::hint::black_box;
use std::time::Duration;

use stormglass_sim::time;

use crate::run;

/// Returns the finding of a process in which a thread calls `fail`.
fn finding(fail: fn()) -> String {
    let result = run(1, |world| async move {
        world.process("node", move || {
            _ = std::thread::Builder::new().name("worker".into()).spawn(fail).unwrap().join()
        });
        time::sleep(Duration::from_secs(1)).await;
    });
    let message = result.unwrap_err();
    assert!(
        message.starts_with("panic on node 'node'") && message.contains("thread 1 (worker) "),
        "{message}"
    );
    message
}

#[track_caller]
fn expect_with_place(message: &str, what: &str) {
    // Without debug information the place is the function.
    let has_place = message.contains("processes/faults.rs:") || message.contains("(processes::faults::");
    assert!(message.contains(what) && has_place, "{message}");
}

#[test]
fn an_abort_is_a_finding() {
    expect_with_place(&finding(|| std::process::abort()), "has aborted its process");
    // SAFETY: only a number.
    let raise = || _ = black_box(unsafe { libc::raise(libc::SIGABRT) });
    expect_with_place(&finding(raise), "has aborted its process");
}

#[test]
fn an_abort_has_the_message_of_std_or_libc() {
    let message = finding(|| drop(black_box(Vec::<u8>::with_capacity(1 << 60))));
    expect_with_place(&message, "memory allocation of 1152921504606846976 bytes failed");
    // SAFETY: glibc notices the second `free`, and its process is never resumed.
    let message = finding(|| unsafe {
        let block = libc::malloc(32);
        (0..2).for_each(|_| libc::free(black_box(block)));
    });
    expect_with_place(&message, "double free");
}

#[test]
fn a_panic_that_cannot_unwind_keeps_its_message() {
    extern "C" fn callback() {
        panic!("the reason");
    }
    expect_with_place(&finding(|| callback()), "has aborted its process: the reason (");
}

#[test]
fn a_wrong_address_is_a_finding() {
    // SAFETY: the write faults, and its process is never resumed.
    let message = finding(|| unsafe { black_box(std::ptr::dangling_mut::<u64>()).write_volatile(1) });
    expect_with_place(&message, "got SIGSEGV by a null pointer");
}

#[test]
fn the_place_of_a_trapped_call_is_known() {
    // SAFETY: has no pointers.
    let message = finding(|| unsafe {
        let target = [libc::getpid(), libc::gettid(), libc::SIGABRT, 0].map(|it| it as usize);
        crate::cpu::system_call(libc::SYS_tgkill, target);
    });
    assert!(message.contains("cpu/mod.rs:") || message.contains("(processes::cpu::"), "{message}");
}

#[test]
fn a_call_of_a_wrong_address_is_a_finding() {
    // SAFETY: the call faults, and its process is never resumed.
    let call = || _ = black_box(unsafe { std::mem::transmute::<usize, fn() -> u8>(black_box(1))() });
    let message = finding(call);
    // On arm64, an instruction must be aligned.
    expect_with_place(&message, if cfg!(target_arch = "aarch64") { "got SIGBUS" } else { "got SIGSEGV" });
}

/// Calls itself until the stack is full.
fn recurse(depth: u64) -> u64 {
    let frame = black_box([depth; 512]);
    if depth == u64::MAX { 0 } else { recurse(depth + 1) + frame[0] }
}

#[test]
fn a_stack_overflow_is_a_finding() {
    let message = finding(|| _ = recurse(0));
    assert!(message.ends_with("has overflowed its stack"), "{message}");
}
