//! Simulates the CPU's time-stamp counter: a linked process reads its node's monotonic clock, in
//! nanoseconds.
//!
//! Linux is told to raise a signal at `rdtsc` and `rdtscp`. The handler cannot read the node's
//! clock itself, because that may switch threads while the only signal stack is in use. Instead, it
//! redirects the interrupted code to a routine that reads the clock with a system call.

use std::arch::naked_asm;
use std::ffi::{c_int, c_void};
use std::mem::zeroed;
use std::ptr::{null, null_mut};
use std::sync::OnceLock;

use libc::{REG_RAX, REG_RCX, REG_RDX, REG_RIP, siginfo_t, ucontext_t};

use crate::linux::interpose::process::process;
use crate::linux::interpose::spawn::{set_counter_mode, with_counter};
use crate::linux::linked::faults::pass_on;

/// The bytes below the stack pointer that a function may use.
const RED_ZONE: usize = 128;

/// The action for other faults.
static PREVIOUS: OnceLock<libc::sigaction> = OnceLock::new();

/// Makes the instructions fault on this thread and on those that it starts. The error says what the host forbids.
pub(crate) fn trap_counter() -> Result<(), &'static str> {
    // SAFETY: zero is valid for all parts, and the handler has the type that the flags announce.
    unsafe {
        let mut action: libc::sigaction = zeroed();
        libc::sigaction(libc::SIGSEGV, null(), &raw mut action);
        if PREVIOUS.set(action).is_ok() {
            action.sa_sigaction = handle as *const () as usize;
            // A process that aborts in a handler never returns from it, which would leave the signal blocked.
            action.sa_flags = libc::SA_SIGINFO | libc::SA_ONSTACK | libc::SA_NODEFER;
            libc::sigaction(libc::SIGSEGV, &raw const action, null_mut());
        }
    }
    set_counter_mode(libc::PR_TSC_SIGSEGV).then_some(()).ok_or("trap `rdtsc`")
}

/// Returns the length of the instruction that has faulted, if it reads the counter.
///
/// # Safety
/// The address must be that of an instruction.
unsafe fn length(address: usize) -> Option<usize> {
    // SAFETY: a byte is only read if those before it say that the instruction has it.
    let byte = |index| unsafe { (address as *const u8).add(index).read() };
    match (byte(0) == 0x0f).then(|| byte(1))? {
        0x31 => Some(2),
        0x01 if byte(2) == 0xf9 => Some(3),
        _ => None,
    }
}

extern "C" fn handle(signal: c_int, info: *mut siginfo_t, context: *mut c_void) {
    // SAFETY: Linux passes the cause and the interrupted code's state.
    let (cause, registers) =
        unsafe { ((*info).si_code, &mut (*context.cast::<ucontext_t>()).uc_mcontext.gregs) };
    let address = registers[REG_RIP as usize] as usize;
    // SAFETY: `SI_KERNEL` means that the CPU fetched the instruction, so `address` is readable.
    let Some(length) = (cause == libc::SI_KERNEL).then(|| unsafe { length(address) }).flatten() else {
        return pass_on(PREVIOUS.get(), signal, info, context);
    };
    if length == 3 {
        // The three-byte instruction is `rdtscp`, which also returns the CPU's index in `rcx`.
        registers[REG_RCX as usize] = 0;
    }
    if process().is_some() {
        registers[REG_RAX as usize] = (address + length) as i64;
        registers[REG_RIP as usize] = read_clock as *const () as i64;
    } else {
        // SAFETY: every x86-64 CPU has the instruction.
        let count = with_counter(|| unsafe { std::arch::x86_64::_rdtsc() });
        registers[REG_RAX as usize] = (count & 0xffff_ffff) as i64;
        registers[REG_RDX as usize] = (count >> 32) as i64;
        registers[REG_RIP as usize] += length as i64;
    }
}

/// Puts the monotonic clock into `edx:eax`, and changes no other register and no flag. It returns to the address in `rax`.
#[unsafe(naked)]
unsafe extern "C" fn read_clock() {
    naked_asm!(
        "lea rsp, [rsp - {red_zone}]
         push rax
         pushfq
         push rcx
         push rsi
         push rdi
         push r11
         sub rsp, 16
         mov eax, {call}
         mov edi, {clock}
         mov rsi, rsp
         syscall
         pop rax
         imul rax, rax, 1000000000
         pop rdx
         add rdx, rax
         mov eax, edx
         shr rdx, 32
         pop r11
         pop rdi
         pop rsi
         pop rcx
         popfq
         ret {red_zone}",
        call = const libc::SYS_clock_gettime,
        clock = const libc::CLOCK_MONOTONIC,
        red_zone = const RED_ZONE,
    );
}
