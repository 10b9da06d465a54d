//! Handles [coverage probes](crate::process::probes), and hides them from the rest of the simulator, so that they
//! cannot change a run.

use std::collections::BTreeSet;
use std::ffi::c_int;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::fd::{AsRawFd, BorrowedFd};
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use super::{Tracee, arch, call};
use crate::linux::kernel::{Arguments, Result};
use crate::linux::traced::arch::{BREAKPOINT, Patch};
use crate::process::probes::{PROVIDER, Probe, ProbedCopy, TRAP};

/// The probes in an address space.
#[derive(Clone, Default)]
pub(super) struct Probes {
    /// The path of the program, until its code is mapped.
    program: Option<String>,
    regions: Vec<Region>,
    /// The probes at which the simulator has a breakpoint of its own.
    shadowed: BTreeSet<u64>,
}

#[derive(Clone)]
struct Region {
    addresses: Range<u64>,
    offset: u64,
    copy: Arc<ProbedCopy>,
}

/// A probe in memory. It may have been removed.
struct Mapped<'a> {
    address: u64,
    probe: Probe,
    file: &'a File,
}

/// Fails if a file cannot be mapped as code.
pub(crate) fn check_executable(file: &File) -> io::Result<()> {
    let [access, flags, fd] =
        [libc::PROT_READ | libc::PROT_EXEC, libc::MAP_PRIVATE, file.as_raw_fd()].map(|it| it as u64);
    // SAFETY: maps a page at an unused address, and unmaps it again.
    let mapped = unsafe {
        call(libc::SYS_mmap, [0, 1, access, flags, fd])
            .and_then(|page| call(libc::SYS_munmap, [page as u64, 1]))
    };
    mapped.map(drop).map_err(|_| io::Error::other("its file system does not let programs run"))
}

impl Probes {
    fn within(&self, range: Range<u64>) -> impl Iterator<Item = Mapped<'_>> {
        let Range { start, end } = range;
        let overlapping =
            self.regions.iter().filter(move |it| it.addresses.start < end && start < it.addresses.end);
        overlapping.flat_map(move |Region { addresses, offset, copy }| {
            let [first, last] = [start.max(addresses.start), end.min(addresses.end)].map(|address| {
                copy.probes.partition_point(|it| u64::from(it.offset) < address - addresses.start + offset)
            });
            copy.probes[first..last].iter().map(move |&probe| Mapped {
                address: addresses.start + u64::from(probe.offset) - offset,
                probe,
                file: &copy.file,
            })
        })
    }

    fn at(&self, address: u64) -> Option<Mapped<'_>> {
        self.within(address..address.saturating_add(1)).next()
    }

    /// Takes the probes out of bytes that were read from an address.
    pub(super) fn hide(&self, start: u64, bytes: &mut [u8]) {
        for Mapped { address, probe, .. } in self.within(start..start + bytes.len() as u64) {
            let byte = &mut bytes[(address - start) as usize];
            if *byte == TRAP && !self.shadowed.contains(&address) {
                *byte = probe.original;
            }
        }
    }

    /// Patches `code`, which was read from an address, and returns the old code. A patch that restores an
    /// instruction also restores its probe, unless that was reached.
    pub(super) fn replace(&mut self, address: u64, code: &mut [u8], patch: Patch) -> Patch {
        let mut old = patch;
        code[..patch.len()].swap_with_slice(&mut old);
        let Some(Mapped { probe, file, .. }) = self.at(address) else { return old };
        self.hide(address, &mut old);
        if patch[0] == probe.original {
            _ = file.read_exact_at(&mut code[..1], probe.offset.into());
        }
        if patch == BREAKPOINT {
            self.shadowed.insert(address);
        } else {
            self.shadowed.remove(&address);
        }
        old
    }
}

impl Tracee {
    /// Notes that the next code to be mapped is that of this program.
    pub(in super::super) fn expect_program(&self, path: &[u8]) {
        self.probes.borrow_mut().program = Some(String::from_utf8_lossy(path).into_owned());
    }

    /// Makes a private mapping of a file of code, or of its copy with probes.
    pub(in super::super) fn map_code(&self, addresses: Range<u64>, mut arguments: Arguments) -> Result<()> {
        let [.., fd, offset] = arguments;
        let program = self.probes.borrow_mut().program.take();
        let copy = PROVIDER.with_borrow(|provider| {
            let provider = provider.as_ref()?;
            // SAFETY: the kernel keeps a file open while it is being mapped.
            let file = unsafe { BorrowedFd::borrow_raw(fd as c_int) }.try_clone_to_owned().ok()?;
            provider(&file.into(), program.as_deref())
        });
        arguments[4] = copy.as_ref().map_or(fd, |copy| copy.file.as_raw_fd() as u64);
        self.map_file(arguments)?;
        self.probes.borrow_mut().regions.extend(copy.map(|copy| Region { addresses, offset, copy }));
        Ok(())
    }

    /// Forgets the probes in a range that is about to be unmapped.
    pub(in super::super) fn forget_probes(&self, range: &Range<u64>) {
        let Probes { regions, shadowed, .. } = &mut *self.probes.borrow_mut();
        let overlaps = |it: &mut Region| it.addresses.start < range.end && range.start < it.addresses.end;
        for cut in Vec::from_iter(regions.extract_if(.., overlaps)) {
            shadowed.retain(|address| !range.contains(address));
            let sides = [cut.addresses.start..range.start, range.end..cut.addresses.end];
            regions.extend(sides.into_iter().filter(|side| !side.is_empty()).map(|addresses| Region {
                offset: cut.offset + addresses.start - cut.addresses.start,
                addresses,
                copy: cut.copy.clone(),
            }));
        }
    }

    /// Removes the probe that has caused this `SIGTRAP`, if one has. Returns whether the process should just continue.
    pub(super) fn pass_probe(&self) -> Result<bool> {
        let probes = self.probes.borrow();
        if probes.regions.is_empty() || self.signal_info()?[1] as c_int != libc::SI_KERNEL {
            return Ok(false);
        }
        let mut registers = self.registers()?;
        registers.pc = registers.pc.wrapping_sub(arch::PAST_BREAKPOINT);
        let Some(Mapped { address, probe, file }) = probes.at(registers.pc) else { return Ok(false) };
        file.write_all_at(&[probe.original], probe.offset.into())?;
        if probes.shadowed.contains(&address) {
            return Ok(false);
        }
        // A page that the simulator has patched no longer follows the file. Writing to any other page would add to
        // the memory use that the program sees.
        let mut word = self.peek(address)?;
        if std::mem::replace(&mut word[address as usize % 8], probe.original) == TRAP {
            self.poke(address, word)?;
        }
        self.set_registers(&registers).map(|()| true)
    }
}
