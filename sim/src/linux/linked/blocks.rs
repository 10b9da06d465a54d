//! The large blocks of memory that a process has allocated, and their removal from RAM after its end.
//!
//! They cannot be freed: the process may have sent one to the test or to another process. So their content moves to a temporary
//! file without a name, which is mapped in their place. Nothing changes for code that still uses one.

use std::cell::{Cell, RefCell};
use std::ffi::{c_int, c_long};
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, OpenOptionsExt};

use crate::linux::fork::page_map::PageMap;
use crate::linux::kernel::Call;

const SMALLEST: usize = 1 << 20;
const MOST: usize = 1024;
/// The unit in which content is written, unless it is all zero.
const PIECE: usize = 64 << 10;
/// The length of a file, which has holes. `realloc` may let a block grow, and memory beyond the end would fault.
const FILE_LENGTH: u64 = 1 << 40;

struct Block {
    start: usize,
    length: usize,
    /// Whether the process has only resized it.
    is_foreign: bool,
}

pub(super) struct Blocks {
    /// It never grows, since `malloc` holds a lock while it maps memory.
    large: RefCell<Vec<Block>>,
    /// The bytes by which the process has enlarged the address space, until it ends.
    total: Cell<Option<u64>>,
}

impl Blocks {
    pub(super) fn new() -> Blocks {
        Blocks { large: RefCell::new(Vec::with_capacity(MOST)), total: Cell::new(Some(0)) }
    }

    /// Counts the address space of a call that has succeeded, or that Linux is about to make, as it does `brk`.
    pub(super) fn count(&self, call: &Call) {
        let [address, length, new_length, flags, ..] = call.arguments.map(u64::cast_signed);
        let growth = match call.number {
            libc::SYS_mmap if flags as c_int & libc::MAP_FIXED == 0 => length,
            libc::SYS_mremap => new_length.wrapping_sub(length),
            libc::SYS_munmap => length.wrapping_neg(),
            libc::SYS_brk if address != 0 => {
                // SAFETY: only returns the end of the heap.
                address.wrapping_sub(unsafe { libc::syscall(libc::SYS_brk, 0_u64) })
            }
            _ => 0,
        };
        self.total.update(|total| total.map(|bytes| bytes.saturating_add_signed(growth)));
    }

    /// Returns the address space that the process has mapped, at the first call after its end.
    pub(super) fn take_total(&self) -> Option<u64> {
        self.total.take()
    }

    /// Makes a call that is left to Linux and notes its result, if it may concern a block.
    ///
    /// # Safety
    /// The arguments must be valid for the call.
    pub(super) unsafe fn change(
        &self,
        Call { number, arguments: [a, b, c, d, e, f] }: Call,
    ) -> Option<c_long> {
        let length = match number {
            libc::SYS_mmap if d as c_int == libc::MAP_PRIVATE | libc::MAP_ANONYMOUS => b as usize,
            libc::SYS_mremap => c as usize,
            libc::SYS_munmap => 0,
            _ => return None,
        };
        // SAFETY: the process has asked for this change of its own memory.
        let result = unsafe { libc::syscall(number, a, b, c, d, e, f) };
        if result == -1 {
            return Some(-c_long::from(io::Error::last_os_error().raw_os_error().unwrap_or(libc::ENOMEM)));
        }
        let mut blocks = self.large.borrow_mut();
        // Another process's block may have been evicted, and then has content in pages that look untouched.
        let is_foreign = number == libc::SYS_mremap
            && blocks.iter().all(|block| block.start as u64 != a || block.is_foreign);
        blocks.retain(|block| block.start as u64 != a);
        if length >= SMALLEST && blocks.len() < MOST {
            blocks.push(Block { start: result as usize, length, is_foreign });
        }
        Some(result)
    }

    /// Moves the process's large allocations from RAM to a temporary file. Any that cannot be moved
    /// stay in RAM.
    pub(super) fn evict(&self) {
        let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
        // SAFETY: writes a limit. A longer file would end this program with a signal.
        unsafe { libc::getrlimit(libc::RLIMIT_FSIZE, &raw mut limit) };
        for block in
            self.large.take().iter().filter(|block| limit.rlim_cur >= FILE_LENGTH && block.is_of_glibc())
        {
            _ = block.evict();
        }
    }
}

impl Block {
    /// Returns whether this is still one allocation of glibc, which begins with its length and a flag. Other allocators rely on
    /// properties of memory without a file.
    fn is_of_glibc(&self) -> bool {
        const IS_MAPPED: usize = 2;
        let mut header = [0_usize; 2];
        let own = libc::iovec { iov_base: header.as_mut_ptr().cast(), iov_len: size_of_val(&header) };
        let there = libc::iovec { iov_base: self.start as *mut _, ..own };
        // SAFETY: writes only the header. Unlike a load, it fails if other code has freed the block.
        unsafe { libc::process_vm_readv(libc::getpid(), &raw const own, 1, &raw const there, 1, 0) };
        cfg!(target_env = "gnu") && header == [0, self.length | IS_MAPPED]
    }

    fn evict(&self) -> io::Result<()> {
        let file = File::options()
            .read(true)
            .write(true)
            .custom_flags(libc::O_TMPFILE)
            .mode(0o600)
            .open(std::env::temp_dir())?;
        file.set_len(FILE_LENGTH)?;
        // SAFETY: the block is allocated, and no other thread runs. The bytes are only compared and copied.
        let content = unsafe { std::slice::from_raw_parts(self.start as *const u8, self.length) };
        let zeros = vec![0; PIECE];
        // Reading a large reservation that was never touched would take longer than the run.
        let mut is_touched = vec![false; self.length.div_ceil(PIECE)];
        let mut mark = |page| is_touched[(page - self.start) / PIECE] = true;
        let marked =
            PageMap::open().and_then(|map| map.touched(self.start..self.start + self.length, &mut mark));
        if marked.is_err() || self.is_foreign {
            is_touched.fill(true);
        }
        for (index, piece) in content.chunks(PIECE).enumerate() {
            if is_touched[index] && *piece != zeros[..piece.len()] {
                file.write_all_at(piece, (index * PIECE) as u64)?;
            }
        }
        let (access, flags) = (libc::PROT_READ | libc::PROT_WRITE, libc::MAP_PRIVATE | libc::MAP_FIXED);
        // SAFETY: the new memory has the same address and content.
        unsafe { libc::mmap(self.start as *mut _, self.length, access, flags, file.as_raw_fd(), 0) };
        Ok(())
    }
}
