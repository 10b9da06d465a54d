//! The routines that stubs call. They keep all registers and flags, since a point may lie between any two instructions.

use std::arch::{asm, naked_asm};
use std::cell::Cell;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::LocalKey;

use crate::guard::role::ROLE;
use crate::linux::interpose::allocator_locks::LEFT_IN_ALLOCATOR;
use crate::linux::interpose::points::{LEFT, MAY_SPIN, on_last_point};

/// The 128 bytes below the stack pointer that a function may use, and below them four words for a stub.
pub(super) const RED_ZONE: usize = 128 + 32;

/// The parts of the CPU's state that `xsave` keeps: x87, SSE, AVX and AVX-512. They need 2,696 bytes.
const VECTOR_STATE: u32 = 0xe7;
const VECTOR_STATE_SIZE: usize = 3072;

/// The distances of two thread-local variables from the thread pointer, which are the same in all threads.
static ROLE_OFFSET: AtomicUsize = AtomicUsize::new(0);
static LEFT_OFFSET: AtomicUsize = AtomicUsize::new(0);

fn offset_of<T>(variable: &'static LocalKey<Cell<T>>) -> usize {
    let thread_pointer: usize;
    // SAFETY: by the ABI, the first word at the thread pointer is its own address.
    unsafe { asm!("mov {}, fs:[0]", out(reg) thread_pointer, options(nostack, readonly, preserves_flags)) };
    variable.with(|cell| cell.as_ptr().addr()).wrapping_sub(thread_pointer)
}

/// Must be called before any routine runs. Returns `None` if they cannot run on this CPU.
pub(super) fn prepare() -> Option<()> {
    ROLE_OFFSET.store(offset_of(&ROLE), Ordering::Relaxed);
    LEFT_OFFSET.store(offset_of(&LEFT), Ordering::Relaxed);
    is_x86_feature_detected!("xsave").then_some(())
}

/// Returns the instruction that sets [`MAY_SPIN`]: `mov byte ptr fs:[offset], 1`.
pub(super) fn note_spinning() -> Vec<u8> {
    [&[0x64, 0xc6, 0x04, 0x25][..], &(offset_of(&MAY_SPIN) as u32).to_le_bytes(), &[1]].concat()
}

/// Returns the instructions that count both points of an operation at once, and that change the flags. They end with the
/// opcode of a jump, which is taken if one of the two is the last point. Its distance must follow.
pub(super) fn count_two_points() -> Vec<u8> {
    let [role, left] = [offset_of(&ROLE), offset_of(&LEFT)].map(|offset| (offset as u32).to_le_bytes());
    // `cmp byte ptr fs:[role], 0; je +16; sub qword ptr fs:[left], 2; jbe`
    [
        &[0x64, 0x80, 0x3c, 0x25][..],
        &role,
        &[0, 0x74, 16, 0x64, 0x48, 0x83, 0x2c, 0x25],
        &left,
        &[2, 0x0f, 0x86],
    ]
    .concat()
}

/// Returns the instruction that undoes this counting: `add qword ptr fs:[left], 2`.
pub(super) fn uncount_two_points() -> Vec<u8> {
    [&[0x64, 0x48, 0x83, 0x04, 0x25][..], &(offset_of(&LEFT) as u32).to_le_bytes(), &[2]].concat()
}

/// Counts a point, unless the simulator is running, whose role begins with a zero byte.
///
/// The caller has moved the stack pointer below the red zone. Its next instruction is a `nop` of seven bytes, whose
/// displacement leads from that `nop` to the address at which a backtrace continues.
#[unsafe(naked)]
pub(super) unsafe extern "C" fn pass_point() {
    naked_asm!(
        "push rax
         push rcx
         mov rax, [rip + {role}]
         movzx ecx, byte ptr fs:[rax]
         jrcxz 2f
         mov rax, [rip + {left}]
         mov rcx, fs:[rax]
         lea rcx, [rcx - 1]
         mov fs:[rax], rcx
         jrcxz 3f
      2: pop rcx
         pop rax
         ret
      3: pop rcx
         pop rax
         jmp {last}",
        role = sym ROLE_OFFSET,
        left = sym LEFT_OFFSET,
        last = sym last_point,
    );
}

/// Calls [`on_last_point`]. The unwind information skips the stub, which has none.
#[unsafe(naked)]
unsafe extern "C" fn last_point() {
    naked_asm!(
        ".cfi_startproc",
        // Above `rbp` lie its old value, the address for backtraces, the flags, the return address and the red zone.
        "pushfq
         push rax
         push rbp
         mov rbp, rsp
         .cfi_def_cfa rbp, {frame}
         .cfi_offset rbp, -{frame}
         .cfi_offset rip, 8 - {frame}",
        ".irp register, rax, rcx, rdx, rsi, rdi, r8, r9, r10, r11",
        r"push \register",
        ".endr",
        "mov rax, [rbp + 24]
         movsxd rcx, dword ptr [rax + 3]
         add rax, rcx
         mov [rbp + 8], rax
         sub rsp, {size}
         and rsp, -64",
        // `xrstor` faults unless the rest of this header is zero.
        "xor edx, edx",
        ".irp offset, 512, 520, 528, 536, 544, 552, 560, 568",
        r"mov [rsp + \offset], rdx",
        ".endr",
        "mov eax, {state}
         xsave64 [rsp]
         call {on_last_point}
         xor edx, edx
         mov eax, {state}
         xrstor64 [rsp]
         lea rsp, [rbp - 72]",
        ".irp register, r11, r10, r9, r8, rdi, rsi, rdx, rcx, rax",
        r"pop \register",
        ".endr",
        "pop rbp
         lea rsp, [rsp + 8]
         popfq
         ret
         .cfi_endproc",
        frame = const 32 + RED_ZONE,
        size = const VECTOR_STATE_SIZE,
        state = const VECTOR_STATE,
        on_last_point = sym on_last_point,
    );
}

/// Calls the function in `r11` between two points. It must have no arguments on the stack.
#[unsafe(naked)]
pub(super) unsafe extern "C" fn call_between_points() {
    naked_asm!(
        ".cfi_startproc
         push rax
         .cfi_adjust_cfa_offset 8
         lea rsp, [rsp - {red_zone}]
         call {pass_point}
         .byte 0x0f, 0x1f, 0x80, 0, 0, 0, 0
         lea rsp, [rsp + {red_zone}]
         call r11
         lea rsp, [rsp - {red_zone}]
         call {pass_point}
         .byte 0x0f, 0x1f, 0x80, 0, 0, 0, 0
         lea rsp, [rsp + {red_zone} + 8]
         .cfi_adjust_cfa_offset -8
         ret
         .cfi_endproc",
        red_zone = const RED_ZONE,
        pass_point = sym pass_point,
    );
}

/// Calls the function in `r11` so that its points do not count. It must have no arguments on the stack, and not unwind.
#[unsafe(naked)]
pub(super) unsafe extern "C" fn call_without_points() {
    naked_asm!(
        ".cfi_startproc
         mov rax, [rip + {left}]
         push qword ptr fs:[rax]
         .cfi_adjust_cfa_offset 8
         mov r10, [rip + {granted}]
         mov fs:[rax], r10
         call r11
         mov rcx, [rip + {left}]
         pop qword ptr fs:[rcx]
         .cfi_adjust_cfa_offset -8
         ret
         .cfi_endproc",
        left = sym LEFT_OFFSET,
        granted = sym LEFT_IN_ALLOCATOR,
    );
}
