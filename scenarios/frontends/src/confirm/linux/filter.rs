//! The seccomp filter for the programs under test. It blocks system calls that could reach the host
//! despite the namespaces.

use libc::{BPF_ABS, BPF_JEQ, BPF_JGE, BPF_JMP, BPF_JSET, BPF_LD, BPF_RET, BPF_W, sock_filter};

/// Offsets in `struct seccomp_data`.
const NUMBER: u32 = 0;
const ARCHITECTURE: u32 = 4;
const FIRST_ARGUMENT: u32 = 16;

/// `AUDIT_ARCH_X86_64` or `AUDIT_ARCH_AARCH64`.
const NATIVE: u32 = if cfg!(target_arch = "x86_64") { 0xc000_003e } else { 0xc000_00b7 };
const FIRST_X32_CALL: u32 = 0x4000_0000;

/// The system calls that fail as if the kernel did not implement them.
const UNAVAILABLE: [i64; 12] = [
    // These calls access the user's keyrings or the state of the host's kernel.
    libc::SYS_add_key,
    libc::SYS_request_key,
    libc::SYS_keyctl,
    libc::SYS_syslog,
    libc::SYS_bpf,
    libc::SYS_perf_event_open,
    libc::SYS_open_by_handle_at,
    // These two calls are blocked because a seccomp filter cannot inspect what they are asked to do.
    libc::SYS_io_uring_setup,
    libc::SYS_clone3,
    // These calls create or enter namespaces, or change mounts.
    libc::SYS_unshare,
    libc::SYS_setns,
    libc::SYS_mount,
];

/// The socket address families that programs may use, because a network namespace isolates them.
/// Other families, such as VSOCK, could reach outside the namespace.
const FAMILIES: [i32; 4] = [libc::AF_UNIX, libc::AF_INET, libc::AF_INET6, libc::AF_NETLINK];

fn load(offset: u32) -> sock_filter {
    sock_filter { code: (BPF_LD | BPF_W | BPF_ABS) as u16, jt: 0, jf: 0, k: offset }
}

fn answer(action: u32) -> sock_filter {
    sock_filter { code: BPF_RET as u16, jt: 0, jf: 0, k: action }
}

fn fail(errno: i32) -> sock_filter {
    answer(libc::SECCOMP_RET_ERRNO | errno as u32)
}

/// Returns BPF instructions that run `body` only if comparing the accumulator with `value` yields
/// true. `comparison` is a jump condition such as `BPF_JEQ`.
fn when(comparison: u32, value: u32, body: &[sock_filter]) -> Vec<sock_filter> {
    let jump = sock_filter { code: (BPF_JMP | comparison) as u16, jt: 0, jf: body.len() as u8, k: value };
    [&[jump], body].concat()
}

pub(super) fn program() -> Vec<sock_filter> {
    let allow = answer(libc::SECCOMP_RET_ALLOW);
    let unavailable = fail(libc::ENOSYS);

    let mut socket = vec![load(FIRST_ARGUMENT)];
    socket.extend(FAMILIES.into_iter().flat_map(|family| when(BPF_JEQ, family as u32, &[allow])));
    socket.push(fail(libc::EAFNOSUPPORT));

    let mut clone = vec![load(FIRST_ARGUMENT)];
    clone.extend(when(BPF_JSET, (libc::CLONE_NEWUSER | libc::CLONE_NEWNS) as u32, &[fail(libc::EPERM)]));
    clone.push(allow);

    let mut native = vec![load(NUMBER)];
    native.extend(when(BPF_JGE, FIRST_X32_CALL, &[unavailable]));
    native.extend(UNAVAILABLE.into_iter().flat_map(|call| when(BPF_JEQ, call as u32, &[unavailable])));
    native.extend(when(BPF_JEQ, libc::SYS_socket as u32, &socket));
    native.extend(when(BPF_JEQ, libc::SYS_socketpair as u32, &socket));
    native.extend(when(BPF_JEQ, libc::SYS_clone as u32, &clone));
    native.push(allow);

    [vec![load(ARCHITECTURE)], when(BPF_JEQ, NATIVE, &native), vec![unavailable]].concat()
}
