//! The system calls that would change this machine: its files, its processes, its network and its settings.

use std::ffi::{c_char, c_int, c_long};

use libc::AT_FDCWD;

use super::call;
use crate::guard::changes::Change::{self, Add, Remove, Write};
use crate::guard::changes::Permission;
use crate::guard::interpose::files::{change_by_open, permission};
use crate::guard::interpose::{refuse_confined, suspend};

/// The last call that the table below has considered: `mseal`. Programs do without later ones, as on an older Linux.
const LAST: c_long = 462;

/// What a call would change.
enum Effect {
    /// The file at a path, which is relative to an open folder. A null path means that open file itself.
    File { folder: c_long, path: c_long, change: Change },
    /// A file that is opened, if the flags say so.
    Open { folder: c_long, path: c_long, flags: c_long },
    /// The process with this number, which is sent a signal.
    Signal(c_long),
    /// Something that no code of a world may change.
    Machine,
}

/// Defines the effects of calls, by their names in libc and with a pattern for their arguments.
macro_rules! effects {
    ($($($name:ident)|+: $arguments:pat => [$($effect:expr),+];)+) => {
        /// Returns the refusal of a call and the permission for all its effects; `None` if it has none.
        ///
        /// # Safety
        /// The arguments must be valid for the call.
        unsafe fn look_up(number: c_long, arguments: [c_long; 6]) -> Option<(&'static str, Permission)> {
            use Effect::{Machine, Open, Signal};
            $(
                let refusal = match number {
                    $(libc::$name => Some(concat!(
                        "the system call ", stringify!($name), ", by an instruction or a function of libc that is not ",
                        "simulated: it would change this machine; use std, or rustix with its feature `use-libc`"
                    )),)+
                    _ => None,
                };
                if let Some(refusal) = refusal {
                    let $arguments = arguments;
                    // SAFETY: by this function's contract.
                    let mut all = [$($effect),+].into_iter().map(|effect| unsafe { decide(effect) });
                    return Some((refusal, all.find(|it| *it != Permission::Granted).unwrap_or(Permission::Granted)));
                }
            )+
            None
        }
    };
}

effects! {
    SYS_open: [path, flags, ..] => [Open { folder: AT_FDCWD.into(), path, flags }];
    SYS_openat: [folder, path, flags, ..] => [Open { folder, path, flags }];
    // SAFETY: null, or the caller's description, which begins with the flags.
    SYS_openat2: [folder, path, how, ..] => [Open { folder, path, flags: unsafe { (how as *const c_long).as_ref() }.map_or(0, |it| *it) }];
    SYS_mkdir | SYS_mknod: [path, ..] => [file(path, Add)];
    SYS_mkdirat | SYS_mknodat: [folder, path, ..] => [file_at(folder, path, Add)];
    SYS_link | SYS_symlink: [_, path, ..] => [file(path, Add)];
    SYS_symlinkat: [_, folder, path, ..] => [file_at(folder, path, Add)];
    SYS_linkat: [_, _, folder, path, ..] => [file_at(folder, path, Add)];
    SYS_creat | SYS_truncate | SYS_chmod | SYS_chown | SYS_lchown | SYS_utime | SYS_utimes | SYS_setxattr | SYS_lsetxattr
        | SYS_removexattr | SYS_lremovexattr: [path, ..] => [file(path, Write)];
    SYS_fchmodat | SYS_fchmodat2 | SYS_fchownat | SYS_futimesat | SYS_utimensat: [folder, path, ..] => [file_at(folder, path, Write)];
    SYS_fchmod | SYS_fchown | SYS_fsetxattr | SYS_fremovexattr: [number, ..] => [file_at(number, 0, Write)];
    SYS_unlink | SYS_rmdir: [path, ..] => [file(path, Remove)];
    SYS_unlinkat: [folder, path, ..] => [file_at(folder, path, Remove)];
    SYS_rename: [from, to, ..] => [file(from, Remove), file(to, Write)];
    SYS_renameat | SYS_renameat2: [a, from, b, to, ..] => [file_at(a, from, Remove), file_at(b, to, Write)];

    SYS_kill | SYS_tgkill | SYS_rt_sigqueueinfo | SYS_rt_tgsigqueueinfo: [process, ..] => [Signal(process)];
    SYS_fork | SYS_vfork | SYS_clone | SYS_clone3 | SYS_execve | SYS_execveat | SYS_ptrace | SYS_pidfd_send_signal
        | SYS_process_vm_writev: _ => [Machine];
    SYS_socket | SYS_io_uring_setup | SYS_open_by_handle_at: _ => [Machine];
    SYS_shmget | SYS_shmctl | SYS_semget | SYS_semctl | SYS_msgget | SYS_msgctl | SYS_mq_open | SYS_mq_unlink: _ => [Machine];
    SYS_mount | SYS_umount2 | SYS_move_mount | SYS_mount_setattr | SYS_fsconfig | SYS_pivot_root | SYS_swapon | SYS_swapoff
        | SYS_quotactl | SYS_acct: _ => [Machine];
    SYS_settimeofday | SYS_clock_settime | SYS_adjtimex | SYS_clock_adjtime | SYS_sethostname | SYS_setdomainname | SYS_reboot
        | SYS_init_module | SYS_finit_module | SYS_delete_module | SYS_kexec_load | SYS_kexec_file_load | SYS_bpf
        | SYS_add_key | SYS_keyctl: _ => [Machine];
}

fn file(path: c_long, change: Change) -> Effect {
    file_at(AT_FDCWD.into(), path, change)
}

fn file_at(folder: c_long, path: c_long, change: Change) -> Effect {
    Effect::File { folder, path, change }
}

/// # Safety
/// Paths must be null or end in a zero byte.
unsafe fn decide(effect: Effect) -> Permission {
    // SAFETY: only for calls that return a number.
    let ask = |number, a, b| suspend(|| unsafe { call(number, [a, b, 0, 0, 0, 0]) });
    match effect {
        // A simulated file, which Linux does not know.
        Effect::File { folder, path: 0, .. } if ask(libc::SYS_fcntl, folder, libc::F_GETFD.into()) < 0 => {
            Permission::Granted
        }
        // SAFETY: by this function's contract.
        Effect::File { folder, path, change } => unsafe {
            permission(folder as c_int, path as *const c_char, change)
        },
        // SAFETY: by this function's contract.
        Effect::Open { folder, path, flags } => unsafe {
            change_by_open(path as *const c_char, flags as c_int)
                .map_or(Permission::Granted, |change| decide(file_at(folder, path, change)))
        },
        // This is how `abort` ends the program.
        Effect::Signal(process) if process as c_int == ask(libc::SYS_getpid, 0, 0) as c_int => {
            Permission::Granted
        }
        Effect::Signal(_) | Effect::Machine => Permission::Refused,
    }
}

/// Returns the error number with which a call by code of a world fails, and reports a refusal. `None` if it is passed to Linux.
///
/// # Safety
/// The arguments must be valid for the call.
pub(super) unsafe fn error(number: c_long, arguments: [c_long; 6]) -> Option<c_int> {
    let first = arguments[0] as c_int;
    match number {
        // SAFETY: this crate's definition, which ends the node or the run.
        libc::SYS_exit_group => unsafe { libc::_exit(first) },
        libc::SYS_rt_sigaction if first == libc::SIGSYS && arguments[1] != 0 => return Some(libc::EINVAL),
        // Signal 0 asks only whether the process exists.
        libc::SYS_kill if arguments[1] as c_int == 0 => return None,
        // libc lists the network interfaces in this way.
        libc::SYS_socket if first == libc::AF_NETLINK => return None,
        // libc looks for local services, such as a cache of user names, and does without them.
        libc::SYS_socket if first == libc::AF_UNIX => return Some(libc::EACCES),
        _ if number > LAST => return Some(libc::ENOSYS),
        _ => {}
    }
    // SAFETY: by this function's contract.
    let (refusal, permission) = unsafe { look_up(number, arguments) }?;
    if matches!(permission, Permission::Refused | Permission::RefusedOnThreads) {
        refuse_confined(refusal);
    }
    (permission != Permission::Granted).then_some(libc::EACCES)
}
