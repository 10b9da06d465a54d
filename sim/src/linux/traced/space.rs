//! An address space: a real process, and the calls for its memory, which are the only ones that Linux makes for a program.

use std::cell::{Cell, RefCell};
use std::ffi::{c_int, c_long};
use std::ops::Range;
use std::rc::Rc;

use super::layout::{self, Layout};
use super::meter::Meter;
use super::patches::Purpose;
use super::preemption::Code;
use super::spin::RIVAL_STEPS;
use super::tracee::Tracee;
use super::{arch, image, maps, patches, snapshot};
use crate::linux::kernel::abi::Flags;
use crate::linux::kernel::{
    Arguments, Key, Memory, MemoryUse, Process, Result, ensure, errno, known_flags, refuse,
};
use crate::linux::quirks::go::Naps;
use crate::linux::syscall::page_size;

/// The floating-point and vector registers of a thread. They are out of date while its space has them.
pub(super) type Vectors = Rc<RefCell<Vec<u8>>>;

/// The limits that Linux enforces in the real process.
const LIMITS: [usize; 2] = [libc::RLIMIT_AS as usize, libc::RLIMIT_DATA as usize];

pub(super) struct Space {
    /// Distinct among the spaces of a node.
    pub(super) number: u64,
    pub(super) tracee: Tracee,
    pub(super) layout: RefCell<Layout>,
    /// The auxiliary vector of the program.
    pub(super) auxiliary: RefCell<Vec<u8>>,
    pub(super) code: RefCell<Code>,
    pub(super) meter: Meter,
    pub(super) naps: Naps,
    /// Whether the code that is mapped here is changed so that it writes each line at once.
    pub(super) flushes_lines: Cell<bool>,
    /// What is left of [`RIVAL_STEPS`].
    pub(super) rival_steps: Cell<usize>,
    /// The values of [`LIMITS`] that the real process has.
    limits: Cell<[u64; 2]>,
    /// The registers of the thread that has run last.
    loaded: RefCell<Option<Vectors>>,
    /// The number of shared mappings without a file that were made here.
    anonymous: RefCell<u64>,
}

/// Returns the pages of a range that begins at a page. They must not be those of the simulator.
fn pages(address: u64, length: u64) -> Result<Range<u64>> {
    ensure(address.is_multiple_of(page_size()), libc::EINVAL)?;
    let end = length.checked_next_multiple_of(page_size()).and_then(|length| address.checked_add(length));
    let Some(end) = end.filter(|end| *end <= layout::top()) else { return errno(libc::ENOMEM) };
    if address < image::ADDRESSES.end && image::ADDRESSES.start < end {
        return refuse(format!(
            "a change of the memory at {:#x}, where the simulator has its code",
            image::ADDRESSES.start
        ));
    }
    Ok(address..end)
}

impl Space {
    pub(super) fn new(number: u64, tracee: Tracee) -> Space {
        let (auxiliary, code, loaded, anonymous) = Default::default();
        Space {
            number,
            tracee,
            layout: Layout::new().into(),
            auxiliary,
            code,
            loaded,
            anonymous,
            meter: Meter::default(),
            naps: Naps::default(),
            flushes_lines: Cell::default(),
            rival_steps: Cell::new(RIVAL_STEPS),
            limits: Cell::new([u64::MAX; 2]),
        }
    }

    pub(super) fn fork(&self, number: u64) -> Result<Space> {
        let copy = Space::new(number, self.tracee.fork()?);
        Ok(Space {
            layout: self.layout.clone(),
            auxiliary: self.auxiliary.clone(),
            code: self.code.clone(),
            limits: self.limits.clone(),
            flushes_lines: self.flushes_lines.clone(),
            ..copy
        })
    }

    /// Gives the real process the limits on memory of a simulated one.
    pub(super) fn apply_limits(&self, process: &Process) -> Result<()> {
        let limits = LIMITS.map(|resource| process.limits.get(resource)[0]);
        if self.limits.replace(limits) == limits {
            return Ok(());
        }
        LIMITS
            .into_iter()
            .zip(limits)
            .try_for_each(|(resource, limit)| self.tracee.set_limit(resource, limit))
    }

    /// Gives the real process the vector registers of a thread.
    pub(super) fn load(&self, vectors: &Vectors) -> Result<()> {
        let mut loaded = self.loaded.borrow_mut();
        if loaded.as_ref().is_some_and(|loaded| Rc::ptr_eq(loaded, vectors)) {
            return Ok(());
        }
        if let Some(before) = loaded.replace(vectors.clone()) {
            self.tracee.get_vectors(&mut before.borrow_mut())?;
            return self.tracee.replace_vectors(&before.borrow(), &vectors.borrow());
        }
        self.tracee.set_vectors(&vectors.borrow())
    }

    /// Brings the vector registers of a thread up to date, so that they can be read and changed.
    pub(super) fn unload(&self, vectors: &Vectors) -> Result<()> {
        match self.loaded.borrow_mut().take_if(|loaded| Rc::ptr_eq(loaded, vectors)) {
            Some(_) => self.tracee.get_vectors(&mut vectors.borrow_mut()),
            None => Ok(()),
        }
    }

    /// Returns the current vector registers of a thread.
    pub(super) fn copy_vectors(&self, vectors: &Vectors) -> Result<Vec<u8>> {
        let mut copy = vectors.borrow().clone();
        if self.loaded.borrow().as_ref().is_some_and(|loaded| Rc::ptr_eq(loaded, vectors)) {
            self.tracee.get_vectors(&mut copy)?;
        }
        Ok(copy)
    }

    fn mmap(&self, [hint, length, access, flags, file, offset]: Arguments) -> Result {
        const KEPT: c_int = libc::MAP_SHARED | libc::MAP_PRIVATE | libc::MAP_ANONYMOUS;
        const PLACING: c_int = libc::MAP_FIXED | libc::MAP_FIXED_NOREPLACE | arch::MAP_32BIT;
        /// A program cannot tell whether these have an effect.
        const HINTS: c_int = libc::MAP_NORESERVE
            | libc::MAP_POPULATE
            | libc::MAP_NONBLOCK
            | libc::MAP_LOCKED
            | libc::MAP_STACK
            | libc::MAP_DENYWRITE
            | libc::MAP_EXECUTABLE;
        let (flags, has) = (flags as c_int, |flag: c_int| flags as c_int & flag != 0);
        // As on a machine without huge pages, and a file system without direct access.
        ensure(!has(libc::MAP_HUGETLB), libc::ENOMEM)?;
        ensure(!has(libc::MAP_SYNC), libc::EOPNOTSUPP)?;
        ensure(length > 0 && flags & 0xf != 0 && flags & 0xc == 0, libc::EINVAL)?;
        known_flags("mmap", flags, KEPT | PLACING | HINTS)?;
        let range = self.place(hint, length, flags)?;
        self.forget_code(&range);
        self.tracee.forget_probes(&range);
        let real = (flags & KEPT | libc::MAP_FIXED | libc::MAP_NORESERVE) as u64;
        let arguments = [range.start, length, access, real, file, offset];
        if has(libc::MAP_ANONYMOUS) {
            arch::note_generated(&self.tracee, access);
        }
        let first = if has(libc::MAP_ANONYMOUS) {
            self.tracee.call(libc::SYS_mmap, arguments)?;
            let count = self.anonymous.replace_with(|count| *count + 1);
            has(libc::MAP_SHARED).then_some(Key { space: 1 << 62 | self.number << 32 | count, address: 0 })
        } else {
            if access as c_int & libc::PROT_EXEC != 0 && !has(libc::MAP_SHARED) {
                self.tracee.map_code(range.clone(), arguments)?;
                let apply = |purpose| patches::apply(&self.tracee, purpose, file as c_int, offset, &range);
                apply(Purpose::HostInstructions)?;
                if self.flushes_lines.get() {
                    apply(Purpose::FlushedLines)?;
                }
            } else {
                self.tracee.map_file(arguments)?;
            }
            has(libc::MAP_SHARED)
                .then(|| Key { space: 1 << 63 | snapshot::file_number(file as c_int), address: offset })
        };
        self.layout.borrow_mut().occupy(range.clone(), first);
        self.code.borrow_mut().add(range.clone(), arguments)?;
        Ok(range.start as i64)
    }

    fn forget_code(&self, range: &Range<u64>) {
        self.code.borrow_mut().forget(&self.tracee, range);
        self.tracee.trap_pages.borrow_mut().forget(range);
    }

    /// Chooses the addresses of a new mapping.
    fn place(&self, hint: u64, length: u64, flags: c_int) -> Result<Range<u64>> {
        let layout = self.layout.borrow();
        if flags & (libc::MAP_FIXED | libc::MAP_FIXED_NOREPLACE) != 0 {
            let range = pages(hint, length)?;
            ensure(hint >= 0x1_0000, libc::EPERM)?;
            ensure(flags & libc::MAP_FIXED_NOREPLACE == 0 || layout.is_free(&range), libc::EEXIST)?;
            return Ok(range);
        }
        let wanted =
            pages(hint / page_size() * page_size(), length).ok().filter(|range| layout.is_free(range));
        let limit = if Flags(flags).has(arch::MAP_32BIT) { 1 << 31 } else { layout::mappings() };
        let found = || {
            length
                .checked_next_multiple_of(page_size())
                .and_then(|it| layout.find(it, limit).map(|at| at..at + it))
        };
        wanted.or_else(found).map_or(errno(libc::ENOMEM), Ok)
    }

    fn munmap(&self, address: u64, length: u64) -> Result {
        let range = pages(address, length)?;
        self.forget_code(&range);
        self.tracee.forget_probes(&range);
        self.tracee.call(libc::SYS_munmap, [address, length, 0, 0, 0, 0])?;
        self.layout.borrow_mut().release(range);
        Ok(0)
    }

    fn mremap(&self, [address, length, new_length, flags, target, _]: Arguments) -> Result {
        const MOVES: c_int = libc::MREMAP_MAYMOVE | libc::MREMAP_FIXED;
        let (flags, old) = (flags as c_int, pages(address, length)?);
        known_flags("mremap", flags, MOVES)?;
        ensure(new_length > 0 && flags != libc::MREMAP_FIXED, libc::EINVAL)?;
        let fits = |new: &Range<u64>| new.end <= old.end || self.layout.borrow().is_free(&(old.end..new.end));
        let (new, real) = match pages(address, new_length).ok().filter(fits) {
            _ if flags == MOVES => (pages(target, new_length)?, MOVES),
            Some(new) => (new, 0),
            None if flags == 0 => return errno(libc::ENOMEM),
            None => (self.place(0, new_length, 0)?, MOVES),
        };
        self.forget_code(&old);
        self.forget_code(&new);
        self.tracee.call(libc::SYS_mremap, [address, length, new_length, real as u64, new.start, 0])?;
        let mut layout = self.layout.borrow_mut();
        let first = layout.shared(address);
        layout.release(old);
        layout.occupy(new.clone(), first);
        Ok(new.start as i64)
    }

    fn brk(&self, wanted: u64) -> Result {
        let heap = self.layout.borrow().heap.clone();
        if (heap.start..layout::top()).contains(&wanted) {
            let (old, new) = (heap.end.next_multiple_of(page_size()), wanted.next_multiple_of(page_size()));
            let flags = (libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_FIXED_NOREPLACE) as u64;
            let changed = match new.cmp(&old) {
                std::cmp::Ordering::Greater => {
                    self.mmap([old, new - old, (libc::PROT_READ | libc::PROT_WRITE) as u64, flags, 0, 0])
                }
                std::cmp::Ordering::Less => self.munmap(new, old - new),
                std::cmp::Ordering::Equal => Ok(0),
            };
            if changed.is_ok() {
                self.layout.borrow_mut().heap.end = wanted;
            }
        }
        Ok(self.layout.borrow().heap.end as i64)
    }

    /// Fails unless all of a range is mapped.
    fn check_mapped(&self, address: u64, length: u64) -> Result {
        ensure(length == 0 || self.layout.borrow().is_used(&pages(address, length)?), libc::ENOMEM)
            .map(|()| 0)
    }

    fn madvise(&self, [address, length, advice, ..]: Arguments) -> Result {
        let real = match advice as c_int {
            // When Linux takes freed pages depends on the machine. It may do so at once.
            libc::MADV_FREE | libc::MADV_DONTNEED_LOCKED => libc::MADV_DONTNEED,
            advice @ (libc::MADV_DONTNEED | libc::MADV_REMOVE | libc::MADV_DONTFORK | libc::MADV_DOFORK) => {
                advice
            }
            advice @ (libc::MADV_WIPEONFORK | libc::MADV_KEEPONFORK) => advice,
            // Advice about speed, huge pages and core files.
            libc::MADV_NORMAL..=libc::MADV_WILLNEED
            | libc::MADV_MERGEABLE..=libc::MADV_DODUMP
            | libc::MADV_COLD..=libc::MADV_POPULATE_WRITE => return self.check_mapped(address, length),
            _ => return errno(libc::EINVAL),
        };
        pages(address, length)?;
        self.tracee.call(libc::SYS_madvise, [address, length, real as u64, 0, 0, 0])
    }
}

impl Memory for Space {
    fn read(&self, address: u64, length: usize, bytes: &mut Vec<u8>) -> Result<()> {
        self.tracee.read(address, length, bytes)
    }

    fn write(&self, address: u64, bytes: &[u8]) -> Result<()> {
        self.tracee.write(address, bytes)
    }

    fn text(&self, address: u64, limit: usize) -> Result<Vec<u8>> {
        let mut text = Vec::new();
        while text.len() < limit {
            let (start, at) = (text.len(), address.wrapping_add(text.len() as u64));
            // The next page may be missing.
            let length = ((page_size() - at % page_size()) as usize).min(limit - start).min(start.max(256));
            self.tracee.read(at, length, &mut text)?;
            if let Some(zero) = text[start..].iter().position(|byte| *byte == 0) {
                text.truncate(start + zero);
                return Ok(text);
            }
        }
        errno(libc::ENAMETOOLONG)
    }

    fn space(&self, _: u64) -> u64 {
        self.number
    }

    fn word(&self, address: u64) -> Key {
        self.layout.borrow().shared(address).unwrap_or(Key { space: self.number, address })
    }

    /// Also answers the other calls that the kernel leaves to Linux.
    fn change(&self, number: c_long, arguments: Arguments) -> Result {
        let [a, b, c, ..] = arguments;
        match number {
            libc::SYS_mmap => self.mmap(arguments),
            libc::SYS_munmap => self.munmap(a, b),
            libc::SYS_mremap => self.mremap(arguments),
            libc::SYS_brk => self.brk(a),
            libc::SYS_madvise => self.madvise(arguments),
            libc::SYS_mprotect => {
                arch::note_generated(&self.tracee, c);
                let range = pages(a, b)?;
                self.tracee.trap_pages.borrow_mut().forget_rights();
                if c as c_int & libc::PROT_WRITE != 0 {
                    self.forget_code(&range);
                }
                self.tracee.call(number, arguments)
            }
            libc::SYS_msync => self.check_mapped(a, b),
            // No page is ever swapped out.
            libc::SYS_mlock | libc::SYS_mlock2 | libc::SYS_munlock => {
                self.check_mapped(a - a % page_size(), b.saturating_add(a % page_size()))
            }
            libc::SYS_mincore => self
                .check_mapped(a, b)
                .and_then(|_| self.write(c, &vec![1; b.div_ceil(page_size()) as usize]))
                .map(|()| 0),
            // One thread runs at a time, so each barrier holds. The first command asks for all commands.
            libc::SYS_membarrier => match a as u32 {
                0 => Ok(0x7f),
                command => {
                    self.code.borrow_mut().barriers += 1;
                    ensure(command.is_power_of_two() && command < 0x7f, libc::EINVAL).map(|()| 0)
                }
            },
            _ => refuse(format!("the system call {number}: it is not simulated for executables")),
        }
    }

    fn sizes(&self) -> MemoryUse {
        let reserved = self.layout.borrow().reserved();
        MemoryUse { reserved, resident: self.meter.resident(&self.tracee, reserved) }
    }

    fn describe(&self, file: &str) -> Option<Vec<u8>> {
        Some(if file == "maps" { maps::text(&self.tracee).into() } else { self.auxiliary.borrow().clone() })
    }
}
