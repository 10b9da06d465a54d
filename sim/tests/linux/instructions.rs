//! Instructions that pass by libc.

use std::arch::asm;
use std::arch::x86_64::_rdtsc;
use std::time::{Duration, SystemTime};

use libc::*;

use crate::calls::{Fd, Plain, c, of};

fn instruction(number: c_long, [a, b, c]: [usize; 3]) -> c_long {
    let result;
    // SAFETY: the callers pass valid arguments.
    unsafe {
        asm!("syscall", inlateout("rax") number => result, in("rdi") a, in("rsi") b, in("rdx") c, lateout("rcx") _, lateout("r11") _);
    }
    result
}

probe!(instructions_and_libc_reach_the_same_kernel, |t| {
    let path = c("file");
    let file = Fd::own(instruction(SYS_creat, [path.as_ptr() as usize, 0o600, 0]) as usize);
    t.say(
        "write",
        (
            instruction(SYS_write, [file.number() as usize, b"abc".as_ptr() as usize, 3]),
            of(std::fs::read("file")),
        ),
    );
    t.say("remove", [(); 2].map(|()| instruction(SYS_unlink, [path.as_ptr() as usize, 0, 0])));
    t.say("process", instruction(SYS_getpid, [0; 3]) == i64::from(std::process::id()));
    let mut time = timespec::zeroed();
    instruction(SYS_clock_gettime, [CLOCK_REALTIME as usize, &raw mut time as usize, 0]);
    t.say("time", SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs().abs_diff(time.tv_sec as u64) < 60);
});

probe!(an_instruction_waits_for_another_thread, |t| {
    let ([reader, writer], mut byte) = (Fd::pipe(0), 0_u8);
    let writing = std::thread::spawn(move || writer.write("x"));
    t.say("read", (instruction(SYS_read, [reader.number() as usize, &raw mut byte as usize, 1]), byte));
    t.say("written", writing.join().unwrap());
});

probe!(the_counter_of_cycles_advances_in_a_sleep, |t| {
    // SAFETY: every x86-64 CPU has `rdtsc`.
    let cycles = || unsafe { _rdtsc() };
    let before = cycles();
    std::thread::sleep(Duration::from_millis(10));
    t.say("a hundred megahertz at least", cycles() - before > 1_000_000);
});
