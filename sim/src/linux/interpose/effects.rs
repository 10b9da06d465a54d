//! Recognises the system calls that would change the host's files, processes, network or settings.
//!
//! This matters for code whose calls do not go to the simulated kernel: native nodes, the test
//! itself, and destructors that run after a world has ended.

use std::ffi::{c_char, c_int, c_long};

use super::entrance::Origin;
use super::files::{FACTORY, FILES, change_by_open, permission};
use super::{refuse_confined, unguarded};
use crate::guard::changes::Change::{self, Add, Remove, Write};
use crate::guard::changes::Permission;
use crate::linux::syscall::{Call, SYS_RENAMEAT};

/// The last call that the table below has considered: `mseal`. Programs do without later ones, as on an older Linux.
const LAST: c_long = 462;
const SYS_FCHMODAT2: c_long = 452;
const HERE: u64 = libc::AT_FDCWD as u64;

/// The calls that no code of a world may make.
const FORBIDDEN: &str = "fork vfork clone clone3 execve execveat ptrace pidfd_send_signal process_vm_writev socket \
    io_uring_setup open_by_handle_at shmget shmctl semget semctl msgget msgctl mq_open mq_unlink mount umount2 move_mount \
    mount_setattr fsconfig pivot_root swapon swapoff quotactl acct settimeofday clock_settime adjtimex clock_adjtime \
    sethostname setdomainname reboot init_module finit_module delete_module kexec_load kexec_file_load bpf add_key keyctl";

fn is_forbidden(number: c_long) -> bool {
    Call::name(number).is_some_and(|name| FORBIDDEN.split(' ').any(|forbidden| forbidden == name))
}

/// Decides about a call.
///
/// # Safety
/// The arguments must be valid for the call.
unsafe fn decide(call: Call) -> Permission {
    // A null path means the open file itself.
    // SAFETY: `path` is an argument of the call, so it is null or ends in a zero byte.
    let file = |folder: u64, path: u64, change: Change| unsafe {
        permission(folder as c_int, path as *const c_char, change)
    };
    // SAFETY: `path` is an argument of the call, so it is null or ends in a zero byte.
    let open = |folder, path: u64, flags: u64| match unsafe {
        change_by_open(path as *const c_char, flags as c_int)
    } {
        Some(change) => file(folder, path, change),
        None => Permission::Granted,
    };
    let [a, b, c, d, ..] = call.arguments;
    match call.number {
        libc::SYS_openat => open(a, b, c),
        // SAFETY: null, or the caller's description, which begins with the flags.
        libc::SYS_openat2 => open(a, b, unsafe { (c as *const u64).as_ref() }.map_or(0, |flags| *flags)),
        libc::SYS_mkdirat | libc::SYS_mknodat => file(a, b, Add),
        libc::SYS_symlinkat => file(b, c, Add),
        libc::SYS_linkat => file(c, d, Add),
        libc::SYS_truncate | libc::SYS_setxattr | libc::SYS_lsetxattr => file(HERE, a, Write),
        libc::SYS_removexattr | libc::SYS_lremovexattr => file(HERE, a, Write),
        libc::SYS_fchmodat | SYS_FCHMODAT2 | libc::SYS_fchownat | libc::SYS_utimensat => file(a, b, Write),
        #[cfg(target_arch = "x86_64")]
        libc::SYS_utime => file(HERE, a, Write),
        #[cfg(target_arch = "x86_64")]
        libc::SYS_futimesat => file(a, b, Write),
        libc::SYS_fchmod | libc::SYS_fchown | libc::SYS_fsetxattr | libc::SYS_fremovexattr => {
            file(a, 0, Write)
        }
        libc::SYS_unlinkat => file(a, b, Remove),
        SYS_RENAMEAT | libc::SYS_renameat2 => match file(a, b, Remove) {
            Permission::Granted => file(c, d, Write),
            other => other,
        },
        // Signal 0 asks only whether the process exists.
        libc::SYS_kill if b as c_int == 0 => Permission::Granted,
        // A signal to this program is how `abort` ends it.
        libc::SYS_kill | libc::SYS_tgkill | libc::SYS_rt_sigqueueinfo | libc::SYS_rt_tgsigqueueinfo => {
            if a as u32 == unguarded(std::process::id) { Permission::Granted } else { Permission::Refused }
        }
        // libc lists the network interfaces in this way.
        libc::SYS_socket if a as c_int == libc::AF_NETLINK => Permission::Granted,
        // libc looks for local services, such as a cache of user names, and does without them.
        libc::SYS_socket if a as c_int == libc::AF_UNIX => Permission::Denied,
        // The frequent calls need no search.
        libc::SYS_read | libc::SYS_write | libc::SYS_futex | libc::SYS_mmap | libc::SYS_munmap => {
            Permission::Granted
        }
        number if is_forbidden(number) => Permission::Refused,
        _ => Permission::Granted,
    }
}

/// Returns the error number with which a call fails, and reports a refusal. `None` if it is passed to Linux.
///
/// # Safety
/// The arguments must be valid for the call.
pub(super) unsafe fn error(call: Call, origin: Origin) -> Option<c_int> {
    let [first, second, ..] = call.arguments;
    match call.number {
        libc::SYS_rt_sigaction if first as c_int == libc::SIGSYS && second != 0 => return Some(libc::EINVAL),
        number if number > LAST => return Some(libc::ENOSYS),
        _ => {}
    }
    // SAFETY: the newer call has the same pointers, which are valid for the older one.
    let permission = unsafe { decide(call.modern()) };
    if permission == Permission::Granted {
        return None;
    }
    let name = Call::name(call.number).unwrap_or_default();
    let is_for_files = origin == Origin::Function && !name.contains("kill") && !is_forbidden(call.number);
    match permission {
        Permission::Granted | Permission::Denied => {}
        Permission::Refused if is_for_files => refuse_confined(FILES),
        Permission::RefusedOnThreads if is_for_files => refuse_confined(FACTORY),
        Permission::Refused | Permission::RefusedOnThreads => {
            refuse_confined(
                format!(
                    "the system call {name}: it would change the host; create the node with World::process"
                )
                .leak(),
            );
        }
    }
    Some(libc::EACCES)
}
