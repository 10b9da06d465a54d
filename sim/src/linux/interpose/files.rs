//! Intercepts the libc calls that would change host files.

use std::ffi::{CStr, OsStr, c_char, c_int};
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use super::{ROLE, ThreadRole, unguarded};
use crate::guard::changes::{self, Change, Permission, RealFile};

pub(super) const FILES: &str =
    "std::fs (a change of a file or folder): it would be on the host's disk; use sim::fs";
pub(super) const FACTORY: &str = "a change of a file or folder before the main future of a node runs: it would be on the host's \
     disk; move the call into the async block";

/// Devices of the machine to which nodes may write.
const WRITABLE: [&CStr; 6] =
    [c"/dev/null", c"/dev/zero", c"/dev/full", c"/dev/tty", c"/dev/stdout", c"/dev/stderr"];

/// Returns what `open` does to a file; `None` if it changes nothing.
///
/// # Safety
/// `path` must be null or end in a zero byte.
pub(super) unsafe fn change_by_open(path: *const c_char, flags: c_int) -> Option<Change> {
    let has = |flag| flags & flag == flag;
    let writes = flags & libc::O_ACCMODE != libc::O_RDONLY;
    let changes = writes || has(libc::O_CREAT) || has(libc::O_TRUNC);
    // SAFETY: not null, so it ends in a zero byte by this function's contract.
    if !changes || path.is_null() || WRITABLE.contains(&unsafe { CStr::from_ptr(path) }) {
        return None;
    }
    let keeps_content = !writes || has(libc::O_APPEND) || has(libc::O_TMPFILE);
    Some(if keeps_content && !has(libc::O_TRUNC) { Change::Add } else { Change::Write })
}

/// Decides whether the running code may change the host file at `path`, relative to the descriptor
/// `folder`. A null or empty path refers to that descriptor's own file.
///
/// # Safety
/// `path` must be null or end in a zero byte.
pub(super) unsafe fn permission(folder: c_int, path: *const c_char, change: Change) -> Permission {
    match ROLE.get() {
        ThreadRole::Outside | ThreadRole::Seeding => Permission::Granted,
        ThreadRole::Ended => Permission::Denied,
        ThreadRole::Inside | ThreadRole::Process => unguarded(|| {
            // SAFETY: not null, so it ends in a zero byte by this function's contract.
            let path = if path.is_null() { c"" } else { unsafe { CStr::from_ptr(path) } };
            changes::decide(change, &|| locate(folder, Path::new(OsStr::from_bytes(path.to_bytes()))))
        }),
    }
}

fn locate(folder: c_int, given: &Path) -> RealFile {
    let base = match folder {
        _ if given.is_absolute() => PathBuf::new(),
        libc::AT_FDCWD => std::env::current_dir().unwrap_or_default(),
        _ => fs::read_link(format!("/proc/self/fd/{folder}")).unwrap_or_default(),
    };
    let joined = base.join(given);
    let without_links = || Some(fs::canonicalize(joined.parent()?).ok()?.join(joined.file_name()?));
    let path = without_links().or_else(|| fs::canonicalize(&joined).ok()).unwrap_or_else(|| joined.clone());
    RealFile { path, on_disk: if folder == libc::AT_FDCWD { given.to_owned() } else { joined } }
}
