//! The instructions of the [image](crate::linux::traced::image).

/// The bytes of the code at `CALL`.
pub(crate) const CALL_LENGTH: u64 = 8;
/// The ELF hash of the version that the symbols of the vDSO have.
pub(crate) const VERSION_HASH: u32 = 0x075f_cb89;
/// The offset in the vDSO of the code to which a handler returns.
pub(super) const SIGNAL_RETURN: u64 = 0x800;

/// The code with which the tracer makes real calls.
macro_rules! launcher_code {
    () => {
        concat!(
            // Linux ignores the operand of `svc`. It is 1 here, so that the simulator's own trap leaves this code alone.
            // CALL
            "svc 1; brk 0\n",
            // MAP_FILE
            "mov x19, x0; mov x20, x1; mov x21, x2\n",
            "mov x0, {socket}; ldr x1, 4f; mov x2, {dont_wait}; mov x8, {recvmsg}; svc 1\n",
            "mov x0, x19; mov x1, x20; mov x2, x21; mov x4, {received}; mov x8, {mmap}; svc 1\n",
            "mov x19, x0; mov x0, {received}; mov x8, {close}; svc 1\n",
            "mov x0, x19; brk 0\n",
            "4: .quad {message}\n",
        )
    };
}
pub(crate) use launcher_code;

/// The version and the names of four functions at the labels 31 to 35, and their code at 40, 50, 60 and 70.
macro_rules! vdso_code {
    () => {
        concat!(
            "31: .asciz \"LINUX_2.6.39\"\n",
            "32: .asciz \"__kernel_clock_gettime\"\n",
            "33: .asciz \"__kernel_gettimeofday\"\n",
            "34: .asciz \"__kernel_clock_getres\"\n",
            "35: .asciz \"__kernel_rt_sigreturn\"\n",
            "36: .balign 4, 0\n",
            // clock_gettime. Bit n of the masks is the clock n: those that are read here, and the wall clocks.
            "40: cmp w0, 7; b.hi 42f; mov w2, 0xf3; lsr w2, w2, w0; tbz w2, 0, 42f\n",
            "mov w2, 0x21; lsr w2, w2, w0; mov x3, 1; b 80f\n",
            "42: mov x8, {clock_gettime}; svc 1; ret\n",
            // gettimeofday
            "50: cbz x1, 52f; str xzr, [x1]\n",
            "52: mov x1, x0; mov w2, 1; mov x3, 1000; cbnz x1, 80f; ret\n",
            // clock_getres, whose number is the next one. There is no `getcpu`, which would use the operand in the comment.
            "60: mov x8, {clock_gettime} + 1; svc 1; ret /* {processor} */\n",
            // Stores the wall clock at x1 if w2 is odd, or else the monotonic one. The fraction is in units of x3 nanoseconds.
            "79: mov x8, {more}; svc 1\n",
            "80: ldr x9, 90f; ldr x4, [x9, {readings}]; subs x4, x4, 1; str x4, [x9, {readings}]; b.mi 79b\n",
            "ldr x4, [x9, {now}]; ldr x5, [x9, {tick}]; add x4, x4, x5; str x4, [x9, {now}]\n",
            "ldr x6, 91f; cmp x5, x6; b.hs 81f; add x5, x5, x5, lsr 3; str x5, [x9, {tick}]\n",
            "81: tbz w2, 0, 82f; ldr x5, [x9, {wall_offset}]; add x4, x4, x5\n",
            "82: ldr x6, 92f; udiv x5, x4, x6; msub x4, x5, x6, x4; udiv x4, x4, x3\n",
            "stp x5, x4, [x1]; mov x0, 0; ret\n",
            "90: .quad {shared}; 91: .quad {grown}; 92: .quad 1000000000\n",
            // rt_sigreturn, at `SIGNAL_RETURN`. Unwinders recognise a signal frame by exactly these two instructions.
            ".org 20b + 0x800; 70: mov x8, 139; svc 0\n",
        )
    };
}
pub(crate) use vdso_code;

/// The functions of the [SDK library](crate::linux::traced::sdk_library), which begin at the label 2.
macro_rules! sdk_library_code {
    () => {
        concat!(
            // This is `bti c`, without which no call may arrive in a library that was built with branch protection.
            "hint 34\n",
            "sub sp, sp, 16; mov x0, sp; mov x1, 8; mov x2, 0; mov x8, {getrandom}; svc 1\n",
            "ldr x0, [sp], 16; ret\n",
            ".org 2b + {SEND_MESSAGE}\n",
            "hint 34\n",
            "mov x9, x0; mov x10, x1; adr x1, 9f + 1; ldr w2, 8f; mov x8, {openat}; svc 1\n",
            // If the file cannot be opened, the message goes to stderr, where it is collected too.
            "mov x11, x0; mov x12, 2; cmp x0, 0; csel x12, x0, x12, ge\n",
            "mov x0, x12; mov x1, x9; mov x2, x10; mov x8, {write}; svc 1\n",
            "mov x0, x12; adr x1, 9f; mov x2, 1; mov x8, {write}; svc 1\n",
            "mov x0, x11; mov x8, {close}; svc 1; ret\n",
            "8: .long {flags}\n",
        )
    };
}
pub(crate) use sdk_library_code;
