//! Tells which pages of this process have been touched. The others take no RAM, and are zero if they have no file.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;

use crate::linux::syscall::page_size;

/// The file in which Linux has one word for each page of this process.
pub(crate) struct PageMap(File);

/// Linux's `pm_scan_arg`.
#[derive(Default)]
#[repr(C)]
struct ScanRequest {
    size: usize,
    flags: usize,
    start: usize,
    end: usize,
    walk_end: usize,
    regions: usize,
    capacity: usize,
    max_pages: usize,
    inverted_categories: usize,
    all_categories_of: usize,
    any_category_of: usize,
    returned_categories: usize,
}

/// Linux's `page_region`.
#[derive(Clone, Copy, Default)]
#[repr(C)]
struct Region {
    start: usize,
    end: usize,
    categories: usize,
}

impl PageMap {
    pub(crate) fn open() -> io::Result<PageMap> {
        File::open("/proc/self/pagemap").map(PageMap)
    }

    /// Calls `each` with the address of every page of `memory` that is in RAM or in swap. It does not allocate.
    pub(crate) fn touched(&self, memory: Range<usize>, each: &mut dyn FnMut(usize)) -> io::Result<()> {
        let size = page_size() as usize;
        let mut rest = memory.start / size * size..memory.end.next_multiple_of(size);
        while !rest.is_empty() {
            match self.scan(rest.clone(), each) {
                Some(end) => rest.start = end,
                None => return self.read(rest, each),
            }
        }
        Ok(())
    }

    /// Reports the pages of a first part of `memory`, and returns its end. Unlike [`read`](Self::read), this skips unused
    /// ranges quickly, but it needs Linux 6.7.
    fn scan(&self, memory: Range<usize>, each: &mut dyn FnMut(usize)) -> Option<usize> {
        const PAGEMAP_SCAN: u32 = 0xc060_6610;
        const PRESENT_OR_SWAPPED: usize = 3 << 3;
        let mut regions = [Region::default(); 32];
        let mut request = ScanRequest {
            size: size_of::<ScanRequest>(),
            start: memory.start,
            end: memory.end,
            regions: regions.as_mut_ptr().expose_provenance(),
            capacity: regions.len(),
            any_category_of: PRESENT_OR_SWAPPED,
            ..ScanRequest::default()
        };
        // SAFETY: a valid request, which has room for that many regions.
        let count = unsafe { libc::ioctl(self.0.as_raw_fd(), PAGEMAP_SCAN as _, &raw mut request) };
        for region in &regions[..usize::try_from(count).ok()?] {
            (region.start..region.end).step_by(page_size() as usize).for_each(&mut *each);
        }
        Some(request.walk_end)
    }

    fn read(&self, memory: Range<usize>, each: &mut dyn FnMut(usize)) -> io::Result<()> {
        const PRESENT_OR_SWAPPED: u64 = 3 << 62;
        const BATCH: usize = 1024;
        let size = page_size() as usize;
        let end = memory.end.div_ceil(size);
        let mut buffer = [[0; 8]; BATCH];
        for first in (memory.start / size..end).step_by(BATCH) {
            let entries = &mut buffer[..BATCH.min(end - first)];
            self.0.read_exact_at(entries.as_flattened_mut(), first as u64 * 8)?;
            for (index, entry) in entries.iter().enumerate() {
                if u64::from_ne_bytes(*entry) & PRESENT_OR_SWAPPED != 0 {
                    each((first + index) * size);
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_ways_find_the_pages_that_were_written() {
        let size = page_size() as usize;
        let (access, flags) = (libc::PROT_READ | libc::PROT_WRITE, libc::MAP_PRIVATE | libc::MAP_ANONYMOUS);
        // SAFETY: new memory, which is never unmapped, and written only within its bounds.
        let start = unsafe {
            let memory = libc::mmap(std::ptr::null_mut(), 300 * size, access, flags, -1, 0);
            libc::madvise(memory, 300 * size, libc::MADV_NOHUGEPAGE);
            (0..100).for_each(|index| memory.cast::<u8>().add(3 * index * size).write_volatile(1));
            memory.addr()
        };
        let written: Vec<_> = (0..100).map(|index| start + 3 * index * size).collect();
        for way in [PageMap::touched, PageMap::read] {
            let mut found = Vec::new();
            way(&PageMap::open().unwrap(), start..start + 300 * size, &mut |page| found.push(page)).unwrap();
            assert_eq!(found, written);
        }
    }
}
