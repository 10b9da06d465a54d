//! Changes the code of a file when it is mapped.
#![expect(unsafe_code, reason = "borrows a descriptor")]
#![expect(
    clippy::disallowed_types,
    reason = "the worlds of a process share the results, and none waits for the lock"
)]

use std::collections::BTreeMap;
use std::ffi::c_int;
use std::fs::File;
use std::ops::Range;
use std::os::fd::BorrowedFd;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::sync::Mutex;

use super::arch::{self, Patch};
use super::tracee::Tracee;
use crate::linux::elf::{code_ranges, function_offset};
use crate::linux::kernel::Result;
use crate::linux::quirks::buffering::UNSYNC_SYMBOL;

/// The bytes on each side of a match that may be decoded to tell code from data.
pub(super) const WINDOW: usize = 512;
/// The bytes that are searched at once.
const PIECE: u64 = 1 << 16;

/// A place in some code, and what replaces it.
#[derive(Clone, Copy)]
pub(super) struct Site {
    pub(super) offset: u64,
    pub(super) patch: Patch,
}

/// The reason for a change.
#[derive(Clone, Copy)]
pub(super) enum Purpose {
    /// The instructions whose results depend on the host must fault.
    HostInstructions,
    /// A program in C++ must not keep its lines in a buffer.
    FlushedLines,
}

/// Patches a private mapping of code, which begins at `offset` in a real file.
pub(super) fn apply(
    tracee: &Tracee,
    purpose: Purpose,
    fd: c_int,
    offset: u64,
    mapping: &Range<u64>,
) -> Result<()> {
    let offsets = offset..offset + (mapping.end - mapping.start);
    let mut sites = sites_of(fd, purpose).into_iter().filter(|site| offsets.contains(&site.offset));
    sites.try_for_each(|site| tracee.patch(mapping.start + site.offset - offset, site.patch).map(drop))
}

fn sites_of(fd: c_int, purpose: Purpose) -> Vec<Site> {
    static KNOWN: Mutex<BTreeMap<[u64; 6], Vec<Site>>> = Mutex::new(BTreeMap::new());
    // SAFETY: the kernel keeps a file open while it is being mapped.
    let file = unsafe { BorrowedFd::borrow_raw(fd) }.try_clone_to_owned().map(File::from);
    let Ok((status, file)) = file.and_then(|file| Ok((file.metadata()?, file))) else { return Vec::new() };
    let version = [
        status.dev(),
        status.ino(),
        status.len(),
        status.ctime() as u64,
        status.ctime_nsec() as u64,
        purpose as u64,
    ];
    KNOWN.try_lock().ok().and_then(|known| known.get(&version).cloned()).unwrap_or_else(|| {
        let sites = match purpose {
            Purpose::HostInstructions => search(&file),
            Purpose::FlushedLines => returning_true(&file, UNSYNC_SYMBOL),
        };
        // A file without a name stands for one on a node's disk, which may change within a tick of the real clock.
        if status.nlink() > 0
            && let Ok(mut known) = KNOWN.try_lock()
        {
            known.insert(version, sites.clone());
        }
        sites
    })
}

/// Returns the patches with which a function only returns `true`, if the file defines it.
fn returning_true(file: &File, symbol: &[u8]) -> Vec<Site> {
    let Some(start) = function_offset(file, symbol) else { return Vec::new() };
    let offsets = (start..).step_by(size_of::<Patch>());
    arch::RETURN_TRUE.iter().zip(offsets).map(|(patch, offset)| Site { offset, patch: *patch }).collect()
}

pub(super) fn search(file: &File) -> Vec<Site> {
    let (mut sites, mut buffer) = (Vec::new(), vec![0; PIECE as usize + 2 * WINDOW]);
    for range in code_ranges(file).unwrap_or_default() {
        for start in range.clone().step_by(PIECE as usize) {
            let from = start.saturating_sub(WINDOW as u64).max(range.start);
            let code = &mut buffer[..(range.end - from).min(PIECE + 2 * WINDOW as u64) as usize];
            if file.read_exact_at(code, from).is_err() {
                break;
            }
            let found = arch::host_instructions(code).map(|it| Site { offset: from + it.offset, ..it });
            sites.extend(found.filter(|it| (start..start + PIECE).contains(&it.offset)));
        }
    }
    sites
}
