//! Searches and changes the machine code of this program.

use std::arch::asm;
use std::ffi::{CStr, OsStr, c_int, c_void};
use std::fs::File;
use std::ops::Range;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU32, Ordering};

use libc::{PROT_EXEC, PROT_READ, PROT_WRITE};

use crate::linux::elf::code_ranges;
use crate::linux::syscall::{Call, on_host, page_size};

/// How far [`add_near`] searches. A branch reaches 128 MiB, which leaves 18 MiB for a group of sites and their stubs.
const REACH: usize = 110 << 20;
/// The stride with which [`add_near`] searches for free memory. It is a multiple of every page size.
const STEP: usize = 256 << 10;

unsafe extern "C" {
    /// Makes the CPU fetch changed instructions. The compiler's runtime library defines it.
    fn __clear_cache(start: usize, end: usize);
}

/// The program, or one of its libraries.
pub(super) struct Object {
    path: PathBuf,
    base: u64,
    segments: Vec<libc::Elf64_Phdr>,
}

impl Object {
    /// Returns those that are loaded, without the vDSO.
    pub(super) fn all() -> Vec<Object> {
        unsafe extern "C" fn add(info: *mut libc::dl_phdr_info, _: usize, all: *mut c_void) -> c_int {
            // SAFETY: libc passes a valid description, and the pointer below.
            unsafe {
                let (info, all) = (&*info, &mut *all.cast::<Vec<Object>>());
                let name = if all.is_empty() { c"/proc/self/exe" } else { CStr::from_ptr(info.dlpi_name) };
                if all.is_empty() || info.dlpi_addr != libc::getauxval(libc::AT_SYSINFO_EHDR) {
                    let segments =
                        std::slice::from_raw_parts(info.dlpi_phdr, info.dlpi_phnum.into()).to_vec();
                    all.push(Object {
                        path: OsStr::from_bytes(name.to_bytes()).into(),
                        base: info.dlpi_addr,
                        segments,
                    });
                }
            }
            0
        }
        let mut all = Vec::new();
        // SAFETY: `add` expects this vector.
        unsafe { libc::dl_iterate_phdr(Some(add), (&raw mut all).cast()) };
        all
    }

    /// Returns the addresses of its code. Linkers put constants into the same segment, and only the file tells them apart.
    fn code(&self) -> Vec<Range<usize>> {
        const RIGHTS: u32 = libc::PF_R | libc::PF_X;
        let sections = File::open(&self.path).ok().and_then(|file| code_ranges(&file).ok());
        let mut code = Vec::new();
        for segment in self.segments.iter().filter(|it| it.p_type == libc::PT_LOAD && it.p_flags == RIGHTS) {
            let whole = segment.p_offset..segment.p_offset + segment.p_filesz;
            let address = |offset: u64| {
                (self.base + segment.p_vaddr + offset.clamp(whole.start, whole.end) - whole.start) as usize
                    & !3
            };
            let parts = sections.as_deref().unwrap_or(std::slice::from_ref(&whole));
            code.extend(parts.iter().map(|part| address(part.start)..address(part.end)));
        }
        code
    }

    /// Returns the ascending addresses of the system instructions that `is_wanted` accepts. It also gets both neighbours.
    pub(super) fn system_instructions(&self, is_wanted: fn([u32; 3]) -> bool) -> Vec<usize> {
        let mut found = Vec::new();
        for code in self.code() {
            // SAFETY: the range is aligned, and part of a readable segment.
            let word = |at: usize| if code.contains(&at) { unsafe { (at as *const u32).read() } } else { 0 };
            let mut next = code.start;
            while next < code.end {
                // SAFETY: reads within the same range. A loop in Rust would be slow in an unoptimised test.
                unsafe {
                    asm!(
                        "2: ldr {word:w}, [{next}], 4; lsr {word:w}, {word:w}, 25",
                        "cmp {next}, {end}; ccmp {word:w}, {class:w}, 4, ne; b.ne 2b",
                        next = inout(reg) next, end = in(reg) code.end, class = in(reg) super::SVC >> 25, word = out(reg) _,
                        options(nostack, readonly),
                    );
                }
                if is_wanted([word(next - 8), word(next - 4), word(next)]) {
                    found.push(next - 4);
                }
            }
        }
        found.sort_unstable();
        found
    }
}

/// Returns the instruction at `from` that jumps to `to`.
pub(crate) fn branch(from: usize, to: usize) -> u32 {
    assert!(from.abs_diff(to) < 1 << 27, "the target of a branch is out of range");
    0x1400_0000 | (to.wrapping_sub(from) >> 2) as u32 & 0x03ff_ffff
}

/// Adds `count` pieces of code within reach of a branch at `site`, and returns their address, which `pieces` also gets.
pub(crate) fn add_near<T>(
    site: usize,
    count: usize,
    pieces: impl FnOnce(usize) -> Vec<T>,
) -> Result<usize, &'static str> {
    let length = count * size_of::<T>();
    let is_mapped = |address: &usize| {
        let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_FIXED_NOREPLACE;
        let arguments =
            [*address as u64, length as u64, (PROT_READ | PROT_WRITE) as u64, flags as u64, u64::MAX];
        // SAFETY: replaces no mapping.
        unsafe { on_host(Call::new(libc::SYS_mmap, arguments)) as usize == *address }
    };
    // Lower addresses come first, because the heap grows upwards from the program.
    let (middle, steps) = (site / STEP, REACH / STEP);
    let candidates = (middle.saturating_sub(steps).max(1)..middle).rev().chain(middle..middle + steps);
    let start = candidates
        .map(|index| index * STEP)
        .find(is_mapped)
        .ok_or("no addresses are free near the code of this program")?;
    // SAFETY: the memory is new, and has room for them.
    unsafe {
        (start as *mut T).copy_from_nonoverlapping(pieces(start)[..count].as_ptr(), count);
        __clear_cache(start, start + length);
        protect(start..start + length, PROT_READ | PROT_EXEC).map(|()| start)
    }
}

/// Replaces each of the ascending `sites` by a branch to the `target` of its index. Other threads may execute them meanwhile.
///
/// # Safety
/// The sites must be instructions, and their targets must do the same.
pub(super) unsafe fn redirect(sites: &[usize], target: impl Fn(usize) -> usize) -> Result<(), &'static str> {
    let (page, mut index) = (page_size() as usize, 0);
    for group in sites.chunk_by(|one, next| next / page <= one / page + 1) {
        let pages = group[0] / page * page..group[group.len() - 1] + 4;
        // SAFETY: the pages stay executable, and each instruction changes at once.
        unsafe {
            protect(pages.clone(), PROT_READ | PROT_WRITE | PROT_EXEC)?;
            for &site in group {
                AtomicU32::from_ptr(site as *mut u32).store(branch(site, target(index)), Ordering::Release);
                __clear_cache(site, site + 4);
                index += 1;
            }
            protect(pages, PROT_READ | PROT_EXEC)?;
        }
    }
    Ok(())
}

/// # Safety
/// `access` must allow every use that any thread makes of these pages.
unsafe fn protect(pages: Range<usize>, access: c_int) -> Result<(), &'static str> {
    let call = Call::new(libc::SYS_mprotect, [pages.start as u64, pages.len() as u64, access as u64]);
    // SAFETY: by this function's contract.
    (unsafe { on_host(call) } == 0).then_some(()).ok_or("this host does not let a program change its code")
}
