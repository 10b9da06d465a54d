//! Tells which pages of this process have been touched. The others take no RAM, and are zero if they have no file.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;

use crate::linux::syscall::page_size;

/// The file in which Linux has one word for each page of this process.
pub(crate) struct PageMap(File);

impl PageMap {
    pub(crate) fn open() -> io::Result<PageMap> {
        File::open("/proc/self/pagemap").map(PageMap)
    }

    /// Calls `each` with the address of every page of `memory` that is in RAM or in swap. It does not allocate.
    pub(crate) fn touched(&self, memory: Range<usize>, each: &mut dyn FnMut(usize)) -> io::Result<()> {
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
