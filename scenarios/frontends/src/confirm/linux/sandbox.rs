//! Starts the supervisor, the nodes and their programs in their namespaces.
//!
//! The closures of `pre_exec` run in a fork of a process that has threads. They and the functions
//! that they call only make system calls: they neither allocate nor take a lock.
#![expect(unsafe_code, reason = "namespaces are entered between fork and exec")]

use std::ffi::{CStr, CString};
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use rustix::fs::{Mode, OFlags};
use rustix::mount::{self, MountFlags, MountPropagationFlags, UnmountFlags};
use rustix::process::{self, Pid, PidfdFlags, Resource, Rlimit, Signal, WaitOptions};
use rustix::thread::{self, ThreadNameSpaceType as Namespace, UnshareFlags};

use super::{Attempt, filter};

/// The mount point of the tmpfs that holds the nodes' disks. Nodes may not read the host's `/sys`,
/// so mounting over it hides nothing that they need.
pub(super) const SCRATCH: &str = "/sys";

const INERT: MountFlags = MountFlags::NOSUID.union(MountFlags::NODEV).union(MountFlags::NOEXEC);

pub(super) fn check(result: impl Into<i64>) -> io::Result<()> {
    if result.into() < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

fn unshare(namespaces: UnshareFlags) -> io::Result<()> {
    // SAFETY: the only unsafe flag is `FILES`, which unshares the file descriptor table. It is
    // masked out here.
    Ok(unsafe { thread::unshare_unsafe(namespaces - UnshareFlags::FILES) }?)
}

/// Runs `work` on a new thread, so that `work` can change namespaces without affecting the caller.
fn on_thread<T: Send>(work: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
    std::thread::scope(|scope| scope.spawn(work).join()).unwrap_or_else(|it| std::panic::resume_unwind(it))
}

/// Runs `work` in a new network namespace.
pub(super) fn in_new_network<T: Send>(work: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
    on_thread(|| unshare(UnshareFlags::NEWNET).and_then(|()| work()))
}

/// Runs `work` in the network namespace of a node.
pub(super) fn in_network<T: Send>(
    network: &File,
    work: impl FnOnce() -> io::Result<T> + Send,
) -> io::Result<T> {
    on_thread(|| {
        thread::move_into_link_name_space(network.as_fd(), None)?;
        work()
    })
}

/// Closes all file descriptors numbered `first` or higher. With `CLOSE_RANGE_CLOEXEC` in `flags`,
/// they stay open until the next exec.
///
/// # Safety
/// Without that flag, the process must not use or drop any of these descriptors again.
unsafe fn close_from(first: u32, flags: u32) -> io::Result<()> {
    // SAFETY: the call takes no pointers.
    check(unsafe { libc::syscall(libc::SYS_close_range, first, u32::MAX, flags) })
}

/// The settings for a new user namespace that maps only the caller's user and group.
struct UserNamespace {
    /// The caller's `/proc`, through which the ID maps are written. It is opened in advance because
    /// a node's own `/proc` is read-only.
    procfs: File,
    users: String,
    groups: String,
}

impl UserNamespace {
    fn with_id(id: u32) -> io::Result<UserNamespace> {
        Ok(UserNamespace {
            procfs: File::open("/proc")?,
            users: format!("{id} {} 1", process::geteuid().as_raw()),
            groups: format!("{id} {} 1", process::getegid().as_raw()),
        })
    }

    fn enter(&self) -> io::Result<()> {
        unshare(UnshareFlags::NEWUSER)?;
        self.write(c"self/setgroups", "deny")?;
        self.write(c"self/uid_map", &self.users)?;
        self.write(c"self/gid_map", &self.groups)
    }

    fn write(&self, path: &CStr, text: &str) -> io::Result<()> {
        let file = rustix::fs::openat(&self.procfs, path, OFlags::WRONLY | OFlags::CLOEXEC, Mode::empty())?;
        Ok(rustix::io::write(file, text.as_bytes()).map(drop)?)
    }
}

/// Starts a command as pid 1 in new namespaces. The returned child is an intermediate process that
/// only waits for the command.
pub(super) fn spawn_supervisor(mut command: Command) -> io::Result<Child> {
    let user = UserNamespace::with_id(0)?;
    let enter = move || {
        // SAFETY: the descriptors stay open until exec.
        // This call also rejects kernels that are too old to support `CLOSE_RANGE_CLOEXEC`.
        unsafe { close_from(3, libc::CLOSE_RANGE_CLOEXEC) }?;
        user.enter()?;
        unshare(UnshareFlags::NEWNS | UnshareFlags::NEWNET | UnshareFlags::NEWPID)?;
        // SAFETY: this process has one thread, and after the fork both parent and child only make
        // system calls.
        let child = unsafe { libc::syscall(libc::SYS_clone, libc::SIGCHLD as usize, 0_usize) };
        check(child)?;
        process::set_parent_process_death_signal(Some(Signal::KILL))?;
        if child == 0 {
            return Ok(());
        }
        // SAFETY: the parent only waits for the child and exits, so it uses no closed descriptor.
        unsafe {
            _ = close_from(0, 0);
            _ = rustix::io::retry_on_intr(|| process::wait(WaitOptions::empty()));
            libc::_exit(0)
        }
    };
    // SAFETY: the closure only makes system calls.
    unsafe { command.pre_exec(enter) }.spawn()
}

/// Returns whether this process is pid 1 in a user namespace that has a single user.
pub(super) fn is_supervisor() -> bool {
    let users = fs::read_to_string("/proc/self/uid_map").unwrap_or_default();
    process::getpid().is_init() && matches!(Vec::from_iter(users.split_whitespace())[..], ["0", _, "1"])
}

/// Makes all host files read-only in the supervisor's mount namespace. Also mounts a private
/// `/proc` and the tmpfs for the nodes' disks, and sets resource limits.
pub(super) fn protect_host() -> io::Result<()> {
    mount::mount_change("/", MountPropagationFlags::PRIVATE | MountPropagationFlags::REC)
        .attempt("make the mounts private")?;
    // This array is a `struct mount_attr`, in which only the first field, `attr_set`, is used.
    let attributes = [libc::MOUNT_ATTR_RDONLY | libc::MOUNT_ATTR_NOSUID, 0, 0, 0];
    // SAFETY: the path and the attributes are valid during the call, which only reads them.
    let result = unsafe {
        libc::syscall(
            libc::SYS_mount_setattr,
            libc::AT_FDCWD,
            c"/".as_ptr(),
            libc::AT_RECURSIVE,
            attributes.as_ptr(),
            size_of_val(&attributes),
        )
    };
    check(result).attempt("make the host's files read-only")?;
    mount::mount("proc", "/proc", "proc", INERT, None).attempt("mount /proc")?;
    mount::mount("tmpfs", SCRATCH, "tmpfs", INERT, None).attempt("mount a tmpfs")?;
    // Disable core dumps. Unlike 0, a limit of 1 also stops Linux from piping them to the host's
    // crash handler.
    _ = process::setrlimit(Resource::Core, Rlimit { current: Some(1), maximum: Some(1) });
    let maximum = process::getrlimit(Resource::Nofile).maximum;
    Ok(process::setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })?)
}

/// The namespaces of a running node. The node's init process keeps them alive.
pub(super) struct Sandbox {
    init: Child,
    pidfd: OwnedFd,
}

impl Sandbox {
    pub(super) fn new(name: String, root: &Path, network: &File) -> io::Result<Sandbox> {
        let root = CString::new(root.as_os_str().as_bytes())?;
        let network = network.try_clone()?;
        let become_init = move || {
            thread::move_into_link_name_space(network.as_fd(), None)?;
            unshare(UnshareFlags::NEWNS | UnshareFlags::NEWIPC | UnshareFlags::NEWUTS)?;
            rustix::system::sethostname(name.as_bytes())?;
            mount::mount_bind_recursive(&*root, &*root)?;
            process::chdir(&*root)?;
            // Mount procfs read-only. Otherwise, if root runs `confirm`, programs could change the
            // host's kernel settings.
            mount::mount(c"proc", c"proc", c"proc", INERT | MountFlags::RDONLY, None)?;
            process::pivot_root(c".", c".")?;
            mount::unmount(c".", UnmountFlags::DETACH)?;
            process::setsid()?;
            relay_signals()
        };
        // "/" is a placeholder: the child stays in `become_init` and never calls exec. `spawn`
        // still returns, because the child closes the descriptor on which `spawn` waits.
        let mut command = Command::new("/");
        command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        // SAFETY: the closure only makes system calls.
        unsafe { command.pre_exec(become_init) };
        let init = on_thread(|| unshare(UnshareFlags::NEWPID).and_then(|()| command.spawn()))?;
        Ok(Sandbox { pidfd: process::pidfd_open(Pid::from_child(&init), PidfdFlags::empty())?, init })
    }

    /// Starts a program on the node, as a child of the supervisor.
    pub(super) fn spawn(&self, mut command: Command, folder: &Path, user: u32) -> io::Result<Child> {
        let folder = CString::new(folder.as_os_str().as_bytes())?;
        let init = self.pidfd.try_clone()?;
        let user = UserNamespace::with_id(user)?;
        let filter = filter::program();
        let confine = move || {
            let shared = Namespace::MOUNT
                | Namespace::NETWORK
                | Namespace::INTER_PROCESS_COMMUNICATION
                | Namespace::HOST_NAME_AND_NIS_DOMAIN_NAME;
            thread::move_into_thread_name_spaces(init.as_fd(), shared)?;
            process::chdir(&*folder)?;
            // Start a new session to detach the program from the user's terminal.
            process::setsid()?;
            // Entering a nested user namespace drops all capabilities over the node's mounts and
            // network, even if the program runs as root.
            user.enter()?;
            thread::set_no_new_privs(true)?;
            let program = libc::sock_fprog { len: filter.len() as u16, filter: filter.as_ptr().cast_mut() };
            // SAFETY: the descriptors stay open until exec, and Linux only reads the filter.
            unsafe {
                close_from(3, libc::CLOSE_RANGE_CLOEXEC)?;
                check(libc::syscall(libc::SYS_seccomp, libc::SECCOMP_SET_MODE_FILTER, 0, &raw const program))
            }
        };
        // SAFETY: the closure only makes system calls.
        unsafe { command.pre_exec(confine) };
        on_thread(|| {
            thread::move_into_thread_name_spaces(self.pidfd.as_fd(), Namespace::PROCESS_ID)?;
            command.spawn()
        })
    }

    /// Sends a signal to all processes of the node.
    pub(super) fn signal_all(&mut self, signal: Signal) -> io::Result<()> {
        self.init.stdin.iter_mut().try_for_each(|pipe| pipe.write_all(&[signal.as_raw() as u8]))
    }

    /// Kills all processes of the node and waits for them. `programs` must include every unreaped
    /// child from [`spawn`](Self::spawn), because unreaped children keep the PID namespace alive.
    pub(super) fn destroy(mut self, programs: impl Iterator<Item = Child>) -> io::Result<()> {
        self.init.kill()?;
        programs.chain([self.init]).try_for_each(|mut child| child.wait().map(drop))
    }
}

/// Runs as pid 1 of a node, and reaps orphans. Each byte read from stdin is a signal number, which
/// is sent to all other processes of the node. Returns only with an error.
fn relay_signals() -> io::Result<()> {
    if !process::getpid().is_init() {
        return Err(io::ErrorKind::PermissionDenied.into());
    }
    let mut signal = 0_u8;
    // SAFETY: no closed descriptor is used again, and `read` writes at most one byte.
    unsafe {
        libc::signal(libc::SIGCHLD, libc::SIG_IGN);
        close_from(1, 0)?;
        while libc::syscall(libc::SYS_read, 0, &raw mut signal, 1_usize) == 1 {
            libc::syscall(libc::SYS_kill, -1, i32::from(signal));
        }
        libc::_exit(0)
    }
}
