//! What linked processes need of x86-64.

mod counter;
mod swap;
pub(super) mod switch;

use std::ffi::CStr;
use std::ops::Range;

pub(super) use self::counter::trap_counter;
pub(super) use self::swap::block_swapper;

/// Returns a word of memory, whatever its type is.
///
/// # Safety
/// The address must be aligned and readable.
#[inline(always)]
pub(super) unsafe fn load(address: usize) -> usize {
    let word;
    // SAFETY: by this function's contract. Unlike Rust, an instruction may read padding.
    unsafe {
        std::arch::asm!("mov {}, [{}]", out(reg) word, in(reg) address, options(nostack, readonly, preserves_flags));
    }
    word
}

pub(super) fn stack_pointer(state: &libc::mcontext_t) -> usize {
    state.gregs[libc::REG_RSP as usize] as usize
}

/// Goes back to the caller if a thread has called an `address` without code. The unwinder would read there, and fault too.
///
/// # Safety
/// The state must be that of a thread with a valid stack pointer, which is never resumed.
pub(super) unsafe fn leave_wild_call(state: &mut libc::mcontext_t, address: usize) {
    if state.gregs[libc::REG_RIP as usize] as usize == address {
        let stack = state.gregs[libc::REG_RSP as usize];
        // SAFETY: the call has just written its return address there.
        state.gregs[libc::REG_RIP as usize] = unsafe { (stack as *const i64).read() } - 1;
        state.gregs[libc::REG_RSP as usize] = stack + 8;
    }
}

/// Returns the code that replaces a function of the vDSO, if any. The error says what the host forbids.
pub(super) fn vdso_replacement(name: &CStr, function: Range<usize>) -> Result<Option<Vec<u8>>, &'static str> {
    // A function may be a single jump, with padding up to the next one.
    Ok(replacement(name).filter(|code| function.start + code.len() <= function.end.next_multiple_of(16)))
}

fn replacement(name: &CStr) -> Option<Vec<u8>> {
    let number = match name.to_bytes() {
        b"__vdso_clock_gettime" => libc::SYS_clock_gettime,
        b"__vdso_clock_getres" => libc::SYS_clock_getres,
        b"__vdso_gettimeofday" => libc::SYS_gettimeofday,
        b"__vdso_time" => libc::SYS_time,
        b"__vdso_getcpu" => libc::SYS_getcpu,
        // A caller that asks for the size of its state passes -1 as the fifth argument, gets an error, and does without.
        b"__vdso_getrandom" => {
            // `inc r8; jnz +4; push -ENOSYS; pop rax; ret`, then as below.
            let query = [0x49, 0xff, 0xc0, 0x75, 0x04, 0x6a, -libc::ENOSYS as u8, 0x58, 0xc3];
            return Some([&query[..], &system_call(libc::SYS_getrandom)].concat());
        }
        _ => return None,
    };
    Some(system_call(number))
}

/// `mov eax, number; syscall; ret`. Functions and system calls have their first three arguments in the same registers.
fn system_call(number: libc::c_long) -> Vec<u8> {
    [&[0xb8][..], &(number as u32).to_le_bytes(), &[0x0f, 0x05, 0xc3]].concat()
}
