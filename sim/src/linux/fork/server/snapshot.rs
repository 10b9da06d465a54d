//! Saves and restores all private, writable memory of a fork, so that its next run starts exactly as the first did.
//!
//! That includes the heap and the variables of libc, whose layout is therefore of no concern. Nothing here allocates, so
//! a run has the same addresses with and without a snapshot.

use std::fs::{self, File};
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::ptr::null_mut;
use std::sync::OnceLock;

use super::settings::ProcessSettings;
use crate::linux::fork::page_map::PageMap;
use crate::linux::syscall::page_size;

/// With more saved bytes, or more bytes of mappings, a new fork is cheaper than restoring one.
const MAX_SAVED: usize = 8 << 20;
const MAX_MAPPED: usize = 512 << 20;
const MAX_REGIONS: usize = 512;
/// The longest text of `/proc/self/maps`.
const MAX_LISTING: usize = 64 << 10;

/// Tells whether a mapping is known to be unchanged by the latest run, as the stack of a spare thread that it has not used.
pub(crate) static IS_IDLE: OnceLock<fn(&Range<usize>) -> bool> = OnceLock::new();

/// The memory that holds a snapshot, and is no part of it.
pub(super) struct Storage {
    listing: [u8; MAX_LISTING],
    later_listing: [u8; MAX_LISTING],
    /// The mappings without a file. Their untouched pages are not saved.
    anonymous: List<Range<usize>, MAX_REGIONS>,
    /// For each of these, whether the latest run may have changed it.
    is_used: [bool; MAX_REGIONS],
    /// The ranges between the mappings, in which a run may have left its own.
    gaps: List<Range<usize>, MAX_REGIONS>,
    /// The addresses of the saved pages, in ascending order.
    pages: List<usize, { MAX_SAVED / 4096 }>,
    content: [u8; MAX_SAVED],
}

struct List<T, const N: usize> {
    length: usize,
    items: [T; N],
}

impl<T, const N: usize> List<T, N> {
    /// Returns `None` if the list is full.
    fn push(&mut self, item: T) -> Option<()> {
        *self.items.get_mut(self.length)? = item;
        self.length += 1;
        Some(())
    }

    fn items(&self) -> &[T] {
        &self.items[..self.length]
    }
}

impl Storage {
    pub(super) fn reserve() -> Option<&'static mut Storage> {
        let access = libc::PROT_READ | libc::PROT_WRITE;
        let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_NORESERVE;
        // SAFETY: new memory, which is never unmapped. Zero is valid for all parts.
        unsafe {
            let memory = libc::mmap(null_mut(), size_of::<Storage>(), access, flags, -1, 0);
            (memory != libc::MAP_FAILED).then(|| &mut *memory.cast::<Storage>())
        }
    }
}

pub(super) struct Snapshot<'a> {
    storage: &'a mut Storage,
    maps: File,
    listing_length: usize,
    page_map: PageMap,
    free_descriptor: i32,
    settings: ProcessSettings,
}

impl Snapshot<'_> {
    /// Saves the memory of this process, except for the stack below the page boundary `stack_limit`. Returns `None` if
    /// there is too much, or if the host does not describe it.
    ///
    /// # Safety
    /// This process must have one thread.
    pub(super) unsafe fn take(storage: &mut Storage, stack_limit: usize) -> Option<Snapshot<'_>> {
        let size = page_size() as usize;
        let own = (&raw const *storage).addr();
        let own = own..own + size_of::<Storage>().next_multiple_of(size);
        let maps = File::open("/proc/self/maps").ok()?;
        let page_map = PageMap::open().ok()?;
        let free_descriptor = maps.try_clone().ok()?.as_raw_fd();
        let listing = read(&maps, &mut storage.listing)?;
        find_gaps(listing, &mut storage.gaps)?;
        let mut mapped = 0;
        for line in str::from_utf8(listing).ok()?.lines() {
            let Mapping { mut memory, is_private_and_writable: true, has_file } = Mapping::parse(line)?
            else {
                continue;
            };
            mapped += memory.len();
            (mapped <= MAX_MAPPED).then_some(())?;
            if memory.contains(&stack_limit) {
                memory.start = stack_limit;
            }
            if has_file {
                memory.step_by(size).try_for_each(|page| storage.pages.push(page))?;
                continue;
            }
            // Linux may have merged the storage with its neighbours.
            let sides = [memory.start..memory.end.min(own.start), memory.start.max(own.end)..memory.end];
            for side in sides.into_iter().filter(|side| !side.is_empty()) {
                let mut pushed = Some(());
                page_map.touched(side.clone(), &mut |page| pushed = storage.pages.push(page)).ok()?;
                pushed.and(storage.anonymous.push(side))?;
            }
        }
        let content = storage.content.get_mut(..storage.pages.length * size)?;
        for (page, copy) in storage.pages.items().iter().zip(content.chunks_mut(size)) {
            // SAFETY: a readable page outside of the storage, which no other thread can change.
            unsafe { copy.as_mut_ptr().copy_from_nonoverlapping(*page as *const u8, size) };
        }
        Some(Snapshot {
            listing_length: listing.len(),
            storage,
            maps,
            page_map,
            free_descriptor,
            settings: ProcessSettings::read(),
        })
    }

    /// Returns whether the process has one thread, and no further descriptor.
    fn fits(&self) -> bool {
        // The folder has two links and one for each thread. A thread that has been joined may still be exiting.
        let is_alone = || fs::metadata("/proc/self/task").is_ok_and(|folder| folder.nlink() == 3);
        (is_alone() || (0..10).inspect(|_| std::thread::yield_now()).any(|_| is_alone()))
            && self.maps.try_clone().is_ok_and(|copy| copy.as_raw_fd() == self.free_descriptor)
    }

    fn has_same_mappings(&mut self) -> bool {
        let Storage { listing, later_listing, .. } = self.storage;
        read(&self.maps, later_listing) == Some(&listing[..self.listing_length])
    }

    /// Removes the mappings that a run has added, such as the large blocks of its processes. Returns whether that suffices.
    ///
    /// # Safety
    /// Nothing may use that memory any more.
    unsafe fn restore_mappings(&mut self) -> bool {
        // SAFETY: by this function's contract.
        let unmap = |gap: &Range<usize>| unsafe { libc::munmap(gap.start as *mut _, gap.len()) == 0 };
        self.has_same_mappings() || self.storage.gaps.items().iter().all(unmap) && self.has_same_mappings()
    }

    /// Restores the memory, and returns whether that was possible.
    ///
    /// # Safety
    /// The frames of the caller must be below the stack limit, and refer to nothing that was allocated after the
    /// snapshot. If this fails, the process must end without using its heap.
    pub(super) unsafe fn restore(&mut self) -> bool {
        // SAFETY: no other thread exists, and the caller refers to nothing that a run has mapped.
        if !(self.fits() && unsafe { self.settings.restore() && self.restore_mappings() }) {
            return false;
        }
        let size = page_size() as usize;
        let saved = self.storage.pages.items();
        let mut clear = |page: usize| {
            if saved.binary_search(&page).is_err() {
                // SAFETY: a writable page, which was unused at the time of the snapshot.
                unsafe { (page as *mut u8).write_bytes(0, size) };
            }
        };
        // This is asked first, since the answers are in memory that is about to be restored.
        let (regions, is_used) = (self.storage.anonymous.items(), &mut self.storage.is_used);
        let is_idle = IS_IDLE.get().copied().unwrap_or(|_| false);
        regions.iter().zip(&mut *is_used).for_each(|(region, is_used)| *is_used = !is_idle(region));
        let with_use =
            |wanted| regions.iter().zip(&*is_used).filter(move |it| *it.1 == wanted).map(|it| it.0);
        if with_use(true).any(|region| self.page_map.touched(region.clone(), &mut clear).is_err()) {
            return false;
        }
        let mut idle = with_use(false).peekable();
        for (page, copy) in saved.iter().zip(self.storage.content.chunks(size)) {
            while idle.next_if(|region| region.end <= *page).is_some() {}
            if idle.peek().is_some_and(|region| region.contains(page)) {
                continue;
            }
            // SAFETY: the page is still writable, and no other thread exists.
            let page = unsafe { std::slice::from_raw_parts_mut(*page as *mut u8, size) };
            // Most pages are unchanged. Writing one would make Linux copy it, since the server shares it.
            if page != copy {
                page.copy_from_slice(copy);
            }
        }
        true
    }
}

/// Lists the unmapped ranges, up to the last mapping below the stack of the main thread, which grows by itself.
fn find_gaps(listing: &[u8], gaps: &mut List<Range<usize>, MAX_REGIONS>) -> Option<()> {
    let mut previous_end = None;
    for line in str::from_utf8(listing).ok()?.lines().take_while(|line| !line.ends_with("[stack]")) {
        let memory = Mapping::parse(line)?.memory;
        if let Some(end) = previous_end.replace(memory.end).filter(|end| *end < memory.start) {
            gaps.push(end..memory.start)?;
        }
    }
    Some(())
}

/// A line of `/proc/self/maps`.
struct Mapping {
    memory: Range<usize>,
    is_private_and_writable: bool,
    has_file: bool,
}

impl Mapping {
    fn parse(line: &str) -> Option<Mapping> {
        // The fields are the addresses, the access, the offset, the device and the inode.
        let mut fields = line.split(' ');
        let (start, end) = fields.next()?.split_once('-')?;
        Some(Mapping {
            memory: usize::from_str_radix(start, 16).ok()?..usize::from_str_radix(end, 16).ok()?,
            is_private_and_writable: matches!(fields.next()?.as_bytes(), [_, b'w', _, b'p']),
            has_file: fields.nth(2)? != "0",
        })
    }
}

/// Reads a whole file; `None` if it does not fit.
fn read<'a>(file: &File, buffer: &'a mut [u8]) -> Option<&'a [u8]> {
    let mut length = 0;
    while length < buffer.len() {
        match file.read_at(&mut buffer[length..], length as u64).ok()? {
            0 => return Some(&buffer[..length]),
            count => length += count,
        }
    }
    None
}
