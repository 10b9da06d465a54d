//! The memory that a fork does not copy: memfds, shared mappings, and ranges that `madvise` has excluded.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ffi::c_int;
use std::fs::File;
use std::os::fd::{AsRawFd, BorrowedFd, RawFd};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::rc::Rc;

use crate::linux::kernel::{Failure, Result, ensure, memory_file_number};
use crate::linux::syscall::page_size;
use crate::linux::traced::image;
use crate::linux::traced::launcher::memory_file;
use crate::linux::traced::maps::{self, Area};
use crate::linux::traced::raw::call;
use crate::linux::traced::space::Space;
use crate::linux::traced::tracee::Tracee;

/// The largest anonymous shared mapping. Its holes are only found by reading it, which fills them.
const MAX_ANONYMOUS: u64 = 1 << 30;
/// A piece of memory that is left as a hole. Every page size is a multiple of its length.
const ZEROS: [u8; 4096] = [0; 4096];

/// Advice that changes what a fork inherits.
struct Advice {
    /// Its name among the `VmFlags`.
    flag: &'static str,
    set: c_int,
    clear: c_int,
}

const ADVICE: [Advice; 2] = [
    Advice { flag: "dc", set: libc::MADV_DONTFORK, clear: libc::MADV_DOFORK },
    Advice { flag: "wf", set: libc::MADV_WIPEONFORK, clear: libc::MADV_KEEPONFORK },
];

thread_local! {
    /// The numbers of the original memfds, by those of their copies.
    static ORIGINALS: RefCell<BTreeMap<u64, u64>> = const { RefCell::new(BTreeMap::new()) };
}

/// Returns a number that is equal for all descriptors of a file, before and after a branch has copied it.
pub(in crate::linux::traced) fn file_number(fd: RawFd) -> u64 {
    let number = memory_file_number(fd);
    ORIGINALS.with_borrow(|all| all.get(&number).copied().unwrap_or(number))
}

pub(super) struct Memories {
    /// What each branch copies, by inode.
    sources: BTreeMap<u64, Source>,
    /// The mappings of each space.
    areas: Vec<Vec<Area>>,
}

struct Source {
    content: File,
    /// The kernel's descriptor; `None` for memory that is only mapped.
    fd: Option<RawFd>,
    /// The offsets and lengths that were read from mappings.
    read: Vec<[u64; 2]>,
}

impl Memories {
    /// Finds what branches must copy, and lets forks inherit all the rest. `files` are the memfds of the kernels.
    pub(super) fn prepare(spaces: &[Rc<Space>], files: impl Iterator<Item = RawFd>) -> Result<Memories> {
        let mut memories = Memories { sources: BTreeMap::new(), areas: Vec::new() };
        for fd in files {
            // SAFETY: its kernel keeps it open, and does not run meanwhile.
            let content = File::from(unsafe { BorrowedFd::borrow_raw(fd) }.try_clone_to_owned()?);
            memories
                .sources
                .insert(content.metadata()?.ino(), Source { content, fd: Some(fd), read: Vec::new() });
        }
        for space in spaces {
            let mut areas = maps::read(&space.tracee, "smaps")?;
            areas.retain(|area| !image::ADDRESSES.contains(&area.addresses.start));
            for area in areas.iter().filter(|area| area.is_shared() && area.is_memory_file()) {
                memories.read_anonymous(&space.tracee, area)?;
            }
            memories.areas.push(areas);
        }
        memories.advise(spaces, |advice| advice.clear).map(|()| memories)
    }

    /// Saves the content of a shared mapping, unless it is known.
    fn read_anonymous(&mut self, tracee: &Tracee, area: &Area) -> Result<()> {
        let source = match self.sources.entry(area.inode) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => {
                new.insert(Source { content: memory_file(c"snapshot")?, fd: None, read: Vec::new() })
            }
        };
        if source.fd.is_some() || source.read.contains(&[area.offset, area.length()]) {
            return Ok(());
        }
        ensure(area.length() <= MAX_ANONYMOUS, libc::ENOMEM)?;
        source.read.push([area.offset, area.length()]);
        source.content.set_len(source.content.metadata()?.len().max(area.offset + area.length()))?;
        let memory = open_memory(tracee)?;
        let mut page = ZEROS;
        for at in (0..area.length()).step_by(page.len()) {
            memory.read_exact_at(&mut page, area.addresses.start + at)?;
            if page != ZEROS {
                source.content.write_all_at(&page, area.offset + at)?;
            }
        }
        Ok(())
    }

    fn advise(&self, spaces: &[Rc<Space>], choose: fn(&Advice) -> c_int) -> Result<()> {
        for (space, areas) in spaces.iter().zip(&self.areas) {
            for advice in &ADVICE {
                for area in areas.iter().filter(|area| area.has_flag(advice.flag)) {
                    let arguments = [area.addresses.start, area.length(), choose(advice) as u64, 0, 0, 0];
                    space.tracee.call(libc::SYS_madvise, arguments)?;
                }
            }
        }
        Ok(())
    }

    /// Gives the kernels and the processes of a new branch their own copies.
    pub(super) fn separate(&self, spaces: &[Rc<Space>]) -> Result<()> {
        for (inode, source) in &self.sources {
            let copy = sparse_copy(&source.content)?;
            if let Some(fd) = source.fd {
                let original = file_number(fd);
                ORIGINALS.with_borrow_mut(|all| all.insert(memory_file_number(copy.as_raw_fd()), original));
                // SAFETY: the owner of the descriptor keeps an open file, with the same content.
                unsafe {
                    call(libc::SYS_dup3, [copy.as_raw_fd() as u64, fd as u64, libc::O_CLOEXEC as u64])
                }?;
            }
            for (space, areas) in spaces.iter().zip(&self.areas) {
                for area in areas.iter().filter(|area| area.inode == *inode && area.is_memory_file()) {
                    remap(&space.tracee, area, &copy)?;
                }
            }
        }
        self.advise(spaces, |advice| advice.set)
    }
}

/// Opens the memory of a process. Access through this file ignores the protection of pages.
fn open_memory(tracee: &Tracee) -> Result<File> {
    Ok(File::options().read(true).write(true).open(tracee.proc_file("mem")?)?)
}

fn sparse_copy(file: &File) -> Result<File> {
    let copy = memory_file(c"branch")?;
    copy.set_len(file.metadata()?.len())?;
    // SAFETY: only has numbers. No user of a memfd relies on its position.
    let seek = |from: u64, what: c_int| unsafe {
        call(libc::SYS_lseek, [file.as_raw_fd() as u64, from, what as u64])
    };
    let mut buffer = vec![0; 1 << 16];
    let mut end = 0;
    loop {
        let start = match seek(end, libc::SEEK_DATA) {
            Err(Failure::Errno(libc::ENXIO)) => return Ok(copy),
            start => start? as u64,
        };
        end = seek(start, libc::SEEK_HOLE)? as u64;
        for at in (start..end).step_by(buffer.len()) {
            let length = buffer.len().min((end - at) as usize);
            file.read_exact_at(&mut buffer[..length], at)?;
            copy.write_all_at(&buffer[..length], at)?;
        }
    }
}

/// Maps another file in place of an area. A private mapping keeps the pages that were written.
fn remap(tracee: &Tracee, area: &Area, file: &File) -> Result<()> {
    let map = |kind: c_int| {
        let [access, flags, fd] =
            [area.access(), kind | libc::MAP_FIXED | libc::MAP_NORESERVE, file.as_raw_fd()]
                .map(|it| it as u64);
        tracee.map_file([area.addresses.start, area.length(), access, flags, fd, area.offset]).map(drop)
    };
    if area.is_shared() {
        return map(libc::MAP_SHARED);
    }
    let memory = open_memory(tracee)?;
    let addresses = written_pages(tracee, area)?;
    let mut pages = vec![vec![0; page_size() as usize]; addresses.len()];
    pages.iter_mut().zip(&addresses).try_for_each(|(page, at)| memory.read_exact_at(page, *at))?;
    map(libc::MAP_PRIVATE)?;
    Ok(pages.iter().zip(addresses).try_for_each(|(page, at)| memory.write_all_at(page, at))?)
}

/// Returns the addresses in a private mapping whose pages no longer belong to its file.
fn written_pages(tracee: &Tracee, area: &Area) -> Result<Vec<u64>> {
    /// Bits in the last byte of an entry of `pagemap`.
    const PRESENT_OR_SWAPPED: u8 = 0xc0;
    const OF_FILE: u8 = 0x20;
    let mut entries = vec![[0; 8]; (area.length() / page_size()) as usize];
    File::open(tracee.proc_file("pagemap")?)?
        .read_exact_at(entries.as_flattened_mut(), area.addresses.start / page_size() * 8)?;
    let pages = area.addresses.clone().step_by(page_size() as usize).zip(entries);
    let written = pages.filter(|(_, [.., bits])| bits & PRESENT_OR_SWAPPED != 0 && bits & OF_FILE == 0);
    Ok(written.map(|(address, _)| address).collect())
}
