//! Instructions that pass by libc.

use std::time::{Duration, SystemTime};

use libc::*;

use crate::calls::{Fd, Plain, c, of};
use crate::cpu;

fn instruction(number: c_long, [a, b, c]: [usize; 3]) -> c_long {
    // SAFETY: the callers pass valid arguments. The fourth is the mode of a new file.
    unsafe { cpu::system_call(number, [a, b, c, 0o600]) }
}

probe!(instructions_and_libc_reach_the_same_kernel, |t| {
    let path = c("file");
    let file = Fd::own(instruction(
        SYS_openat,
        [AT_FDCWD as usize, path.as_ptr() as usize, (O_CREAT | O_WRONLY) as usize],
    ) as usize);
    t.say(
        "write",
        (
            instruction(SYS_write, [file.number() as usize, b"abc".as_ptr() as usize, 3]),
            of(std::fs::read("file")),
        ),
    );
    t.say(
        "remove",
        [(); 2].map(|()| instruction(SYS_unlinkat, [AT_FDCWD as usize, path.as_ptr() as usize, 0])),
    );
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
    let before = cpu::count();
    std::thread::sleep(Duration::from_millis(10));
    t.say("at its frequency", cpu::count() - before > cpu::frequency() / 101);
});

probe!(an_argument_that_looks_like_a_restart_code_is_only_an_argument, |t| {
    t.say(
        "closed",
        [-512, -513, -514, -515, -516_isize].map(|fd| instruction(SYS_close, [fd as usize, 0, 0])),
    );
});
