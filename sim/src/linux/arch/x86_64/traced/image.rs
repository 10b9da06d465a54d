//! The instructions of the [image](crate::linux::traced::image).

/// The bytes of the code at `CALL`.
pub(crate) const CALL_LENGTH: u64 = 3;
/// The ELF hash of the version that the symbols of the vDSO have.
pub(crate) const VERSION_HASH: u32 = 0x03ae_75f6;

/// The code with which the tracer makes real calls.
macro_rules! launcher_code {
    () => {
        concat!(
            // CALL
            "syscall; int3\n",
            // MAP_FILE
            "mov r12, rdi; mov r13, rsi; mov r14, rdx\n",
            "mov edi, {socket}; movabs rsi, {message}; mov edx, {dont_wait}; mov eax, {recvmsg}; syscall\n",
            "mov rdi, r12; mov rsi, r13; mov rdx, r14; mov r8d, {received}; mov eax, {mmap}; syscall\n",
            "mov r12, rax; mov edi, {received}; mov eax, {close}; syscall\n",
            "mov rax, r12; int3\n",
        )
    };
}
pub(crate) use launcher_code;

/// The version and the names of four functions at the labels 31 to 35, and their code at 40, 50, 60 and 70.
macro_rules! vdso_code {
    () => {
        concat!(
            "31: .asciz \"LINUX_2.6\"\n",
            "32: .asciz \"__vdso_clock_gettime\"\n",
            "33: .asciz \"__vdso_gettimeofday\"\n",
            "34: .asciz \"__vdso_time\"\n",
            "35: .asciz \"__vdso_getcpu\"\n",
            "36:\n",
            // clock_gettime. Bit n of the masks is the clock n: those that are read here, and the wall clocks.
            "40: cmp edi, 7; ja 42f; mov eax, 0xf3; bt eax, edi; jnc 42f\n",
            "mov r8d, 0x21; mov ecx, edi; shr r8d, cl; call 80f\n",
            "mov [rsi], rax; mov [rsi + 8], rdx; xor eax, eax; ret\n",
            "42: mov eax, {clock_gettime}; syscall; ret\n",
            // gettimeofday
            "50: test rsi, rsi; jz 52f; mov qword ptr [rsi], 0\n",
            "52: test rdi, rdi; jz 53f; mov r8d, 1; call 80f; mov [rdi], rax\n",
            "mov eax, edx; xor edx, edx; mov ecx, 1000; div ecx; mov [rdi + 8], rax\n",
            "53: xor eax, eax; ret\n",
            // time
            "60: mov r8d, 1; call 80f; test rdi, rdi; jz 62f; mov [rdi], rax\n",
            "62: ret\n",
            // getcpu
            "70: test rdi, rdi; jz 72f; movabs r9, {shared}; mov eax, [r9 + {processor}]; mov [rdi], eax\n",
            "72: xor eax, eax; test rsi, rsi; jz 73f; mov [rsi], eax\n",
            "73: ret\n",
            // Reads the wall clock if r8 is odd, or else the monotonic one: seconds in rax, nanoseconds in rdx.
            "79: mov eax, {more}; syscall\n",
            "80: movabs r9, {shared}; sub qword ptr [r9 + {readings}], 1; js 79b\n",
            "mov rax, [r9 + {now}]; add rax, [r9 + {tick}]; mov [r9 + {now}], rax\n",
            "mov rcx, [r9 + {tick}]; cmp rcx, {grown}; jae 81f; shr rcx, 3; add [r9 + {tick}], rcx\n",
            "81: test r8d, 1; jz 82f; add rax, [r9 + {wall_offset}]\n",
            "82: xor edx, edx; mov ecx, 1000000000; div rcx; ret\n",
        )
    };
}
pub(crate) use vdso_code;

/// The functions of the [SDK library](crate::linux::traced::sdk_library), which begin at the label 2.
macro_rules! sdk_library_code {
    () => {
        concat!(
            "push rax; mov rdi, rsp; mov esi, 8; xor edx, edx; mov eax, {getrandom}; syscall; pop rax; ret\n",
            ".org 2b + {SEND_MESSAGE}\n",
            "mov r8, rdi; mov r9, rsi; lea rsi, [rip + 9f + 1]; mov edx, {flags}; mov eax, {openat}; syscall\n",
            // If the file cannot be opened, the message goes to stderr, where it is collected too.
            "mov r10d, eax; mov edi, 2; test eax, eax; cmovns edi, eax\n",
            "mov rsi, r8; mov rdx, r9; mov eax, {write}; syscall\n",
            "lea rsi, [rip + 9f]; mov edx, 1; mov eax, {write}; syscall\n",
            "mov edi, r10d; mov eax, {close}; syscall; ret\n",
        )
    };
}
pub(crate) use sdk_library_code;
