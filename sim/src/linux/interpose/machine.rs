//! Intercepts queries about the machine, so that a node sees its own CPUs, and its name as the hostname.

use std::ffi::{c_char, c_int, c_long};
use std::slice;

use libc::{cpu_set_t, pid_t, size_t, utsname};

use super::process::process;
use super::{fail, interpose, unguarded, world};
use crate::linux::syscall::RELEASE;

/// Returns the number of CPUs of the running node. A native node has one: a larger number would be capped by the host's
/// cgroup limits, which std reads, and so differ between machines.
fn processors() -> u32 {
    process().map_or(1, |calls| unguarded(calls.processors))
}

interpose! {
    fn sched_getaffinity(process: pid_t, size: size_t, set: *mut cpu_set_t) -> c_int, absent fail(libc::ENOSYS);
    if let Some(_hooks) = world() => {
        if size == 0 {
            return fail(libc::EINVAL);
        }
        // SAFETY: the caller provides `size` writable bytes, and `size` is at least 1.
        let mask = unsafe {
            set.cast::<u8>().write_bytes(0, size);
            slice::from_raw_parts_mut(set.cast::<u8>(), size)
        };
        // The first bit of the set is in its first byte, because all covered machines are little-endian.
        let bits = u64::MAX >> (64 - processors());
        mask.iter_mut().zip(bits.to_le_bytes()).for_each(|(to, from)| *to = from);
        0
    };

    fn sysconf(name: c_int) -> c_long, absent fail(libc::EINVAL).into();
    if let Some(_hooks) =
        world().filter(|_| matches!(name, libc::_SC_NPROCESSORS_ONLN | libc::_SC_NPROCESSORS_CONF)) => processors().into();

    fn gethostname(name: *mut c_char, size: size_t) -> c_int, absent fail(libc::ENOSYS);
    if let Some(hooks) = world() => {
        if size == 0 {
            return fail(libc::ENAMETOOLONG);
        }
        // SAFETY: the caller provides `size` writable bytes, and `size` is at least 1.
        let bytes = unsafe {
            name.cast::<u8>().write_bytes(0, size);
            slice::from_raw_parts_mut(name.cast::<u8>(), size)
        };
        let (room, end) = bytes.split_at_mut(size - 1);
        let length = unguarded(|| (hooks.host_name)(room));
        end[0] = 0;
        if length > room.len() { fail(libc::ENAMETOOLONG) } else { 0 }
    };

    fn uname(names: *mut utsname) -> c_int, absent fail(libc::ENOSYS);
    if let Some(hooks) = world() => {
        if names.is_null() {
            return fail(libc::EFAULT);
        }
        // SAFETY: not null, so the caller's pointer is valid for a write, and zero is valid for all parts.
        let names = unsafe {
            names.write_bytes(0, 1);
            &mut *names
        };
        set(&mut names.sysname, b"Linux");
        set(&mut names.release, RELEASE.as_bytes());
        set(&mut names.version, b"#1 SMP");
        set(&mut names.machine, std::env::consts::ARCH.as_bytes());
        set(&mut names.domainname, b"(none)");
        // Keep the terminating NUL.
        let mut name = [0; size_of::<utsname>()];
        let room = &mut name[..names.nodename.len() - 1];
        unguarded(|| (hooks.host_name)(room));
        set(&mut names.nodename, room);
        0
    };
}

/// Copies a short string into a zeroed field.
fn set(part: &mut [c_char], text: &[u8]) {
    part.iter_mut().zip(text).for_each(|(to, from)| *to = *from as c_char);
}
