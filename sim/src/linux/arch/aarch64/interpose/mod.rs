//! The [trap](super::trap) on arm64, where Linux has no syscall user dispatch.
//!
//! A seccomp filter cannot replace it: it stays for the life of a thread, and kills the programs that the thread starts.
//! But all instructions have one length, so each `svc` and each read of the counter can be replaced by a branch to a [`stub`].
//! Code that is loaded or generated afterwards is only trapped where it calls libc.

pub(crate) mod code;
mod stub;

use std::cell::Cell;
use std::ffi::{c_int, c_long};

use self::code::Object;
use self::stub::Stub;
use super::entrance::{Origin, answer};
use crate::linux::syscall::{Call, on_host};

const SVC: u32 = 0xd400_0001;
/// `mrs` for `CNTFRQ_EL0`, `CNTVCT_EL0` and `CNTVCTSS_EL0`, without the bits of the target register.
const READ_FREQUENCY: u32 = 0xd53b_e000;
const READ_COUNTER: [u32; 2] = [0xd53b_e040, 0xd53b_e0c0];
const TARGET: u32 = 0x1f;
/// `mov xzr, xzr`, which follows the call in [`on_host`].
const EXEMPTION: u32 = 0xaa1f_03ff;
const NANOS_PER_SECOND: u64 = 1_000_000_000;

thread_local! {
    static IS_ARMED: Cell<bool> = const { Cell::new(false) };
}

/// Rewrites the program and its libraries, or says why not.
pub(super) fn install() -> Result<(), &'static str> {
    for object in Object::all() {
        let sites = object.system_instructions(is_trapped);
        // A branch reaches 128 MiB, so a large program needs stubs on both of its sides.
        for group in sites.chunk_by(|one, next| one >> 24 == next >> 24) {
            let stub_of = |start: usize, index: usize| start + index * size_of::<Stub>();
            let stubs = |start| {
                // SAFETY: the sites are instructions of a loaded object.
                let stub = |(index, site): (_, &_)| unsafe { Stub::new(stub_of(start, index), *site) };
                group.iter().enumerate().map(stub).collect()
            };
            let start = code::add_near(group[0], group.len(), stubs)?;
            // SAFETY: each stub does what its site did, and returns behind it.
            unsafe { code::redirect(group, |index| stub_of(start, index)) }?;
        }
    }
    Ok(())
}

/// Returns whether the second of three instructions is replaced.
fn is_trapped([before, instruction, after]: [u32; 3]) -> bool {
    // `mov x8, NUMBER`
    let is_call = |number: c_long| before == 0xd280_0008 | (number as u32) << 5;
    // A stub needs a stack, which a thread of musl frees before it exits. Unwinders look for the code that ends a handler.
    let must_stay = is_call(libc::SYS_rt_sigreturn) || cfg!(target_env = "musl") && is_call(libc::SYS_exit);
    instruction == SVC && after != EXEMPTION && !must_stay
        || instruction & !TARGET == READ_FREQUENCY
        || READ_COUNTER.contains(&(instruction & !TARGET))
}

/// Traps the system calls that code of a world makes on this thread.
pub(crate) fn dispatch() {
    IS_ARMED.set(true);
}

/// Does the same for a thread that runs on the kernel thread of its world. It keeps its own thread-local variables.
pub(crate) fn dispatch_on_carrier() {
    dispatch();
}

/// Carries out a replaced instruction. The last of the registers stands for `xzr`.
///
/// # Safety
/// The registers must be those of code that is about to execute the instruction.
unsafe extern "C" fn handle(registers: &mut [u64; 32], instruction: u32) {
    // SAFETY: the calls below are that of the interrupted code, and one with room for a time.
    let make = |call| unsafe { answer(call, Origin::Trap).unwrap_or_else(|| on_host(call)) };
    // SAFETY: this thread's `errno` lives as long as the thread.
    let errno = unsafe { *libc::__errno_location() };
    let target = (instruction & TARGET) as usize;
    if instruction == SVC {
        let [a, b, c, d, e, f, _, _, number, ..] = *registers;
        registers[0] = make(Call::new((number as c_int).into(), [a, b, c, d, e, f])) as u64;
    } else if instruction & !TARGET == READ_FREQUENCY {
        registers[target] = NANOS_PER_SECOND;
    } else {
        let mut time = [0_u64; 2];
        make(Call::new(libc::SYS_clock_gettime, [libc::CLOCK_MONOTONIC as u64, &raw mut time as u64]));
        registers[target] = time[0] * NANOS_PER_SECOND + time[1];
    }
    // SAFETY: this thread's `errno` lives as long as the thread.
    unsafe { *libc::__errno_location() = errno };
}

/// Does nothing, because only the code of x86-64 is rewritten.
pub(crate) fn find_points(_has_compiled_points: bool, _: crate::linux::interpose::points::Search) {}

pub(crate) fn place_points() -> Result<(), &'static str> {
    Err("an ordinary build has them only on x86-64")
}

pub(crate) fn leave_stub(_: &mut libc::mcontext_t) {}
