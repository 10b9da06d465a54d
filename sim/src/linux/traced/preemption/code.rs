//! The code of an address space, and the breakpoints in it.
//!
//! A breakpoint is a trapping instruction that is removed when a thread reaches it. So a site that runs once has the same chance as one in
//! a hot loop, and no loop becomes slow.
#![expect(unsafe_code, reason = "borrows a descriptor")]

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;
use std::ffi::c_int;
use std::fs::File;
use std::ops::{Range, RangeBounds};
use std::os::fd::BorrowedFd;
use std::os::unix::fs::MetadataExt;
use std::rc::{Rc, Weak};
use std::sync::Arc;

use super::sites::{Owner, Sites};
use crate::linux::kernel::{Arguments, Result};
use crate::linux::traced::arch::{BREAKPOINT, Patch};
use crate::linux::traced::tracee::Tracee;
use crate::process::MappedCode;
use crate::schedule::strategy::Dice;

/// The most sites between one that was reached and a neighbour that gets a breakpoint.
const NEIGHBOURS: u64 = 24;

/// The most spin loops that are remembered.
const MAX_LOOPS: usize = 8;
/// The most stops at their ends that a stall costs if no thread spins.
const PASSES: u32 = 8;

/// A file of code. All its mappings share one descriptor.
struct CodeFile {
    file: Rc<File>,
    sites: OnceCell<Arc<Sites>>,
}

#[derive(Clone)]
struct Region {
    addresses: Range<u64>,
    offset: u64,
    file: Rc<CodeFile>,
    /// The key from which its first breakpoints were drawn. Each seed that branches from a shared start has another.
    seeded_with: Option<u64>,
}

#[derive(Clone, Copy)]
struct Breakpoint {
    replaced: Patch,
    owner: Owner,
}

#[derive(Clone, Default)]
pub(crate) struct Code {
    /// Whether mappings are recorded.
    pub(crate) is_tracked: bool,
    /// The program comes first.
    regions: Vec<Region>,
    /// The executable memory without a file: the end of each range, by its start.
    generated: BTreeMap<u64, u64>,
    breakpoints: BTreeMap<u64, Breakpoint>,
    /// The bytes that [tracepoints](super::tracepoints) have replaced. None is at a breakpoint.
    tracepoints: BTreeMap<u64, Patch>,
    /// The addresses at which threads have stopped, for each owner.
    reached: [Vec<u64>; 2],
    /// The ends of the [spin loops](super::loops) that were proven.
    loops: Vec<u64>,
    /// How often threads may still pass these without spinning, before the breakpoints go until the next stall.
    passes: u32,
    pub(super) shares_memory: bool,
    /// The number of calls of `membarrier`.
    pub(crate) barriers: u64,
}

impl CodeFile {
    fn open(fd: c_int) -> Result<Rc<CodeFile>> {
        thread_local! {
            static OPEN: RefCell<BTreeMap<[u64; 2], Weak<CodeFile>>> = const { RefCell::new(BTreeMap::new()) };
        }
        // SAFETY: the kernel keeps a file open while it is being mapped.
        let file = File::from(unsafe { BorrowedFd::borrow_raw(fd) }.try_clone_to_owned()?);
        let status = file.metadata()?;
        OPEN.with_borrow_mut(|open| {
            let known = open.entry([status.dev(), status.ino()]).or_default();
            let shared = known
                .upgrade()
                .unwrap_or_else(|| Rc::new(CodeFile { file: file.into(), sites: OnceCell::new() }));
            *known = Rc::downgrade(&shared);
            Ok(shared)
        })
    }
}

impl Region {
    fn sites(&self) -> &Sites {
        self.file.sites.get_or_init(|| Sites::of(&self.file.file))
    }

    fn address_of(&self, site: u32) -> Option<u64> {
        Some(self.addresses.start + u64::from(site).checked_sub(self.offset)?)
            .filter(|it| *it < self.addresses.end)
    }
}

fn any<'a, T>(items: &'a [T], dice: &mut Dice) -> Option<&'a T> {
    items.get(dice.below(items.len().max(1) as u64) as usize)
}

/// Writes a breakpoint to each address, and returns the old code.
fn set_all(tracee: &Tracee, addresses: &[u64]) -> Vec<Option<Patch>> {
    tracee.patch_all(&Vec::from_iter(addresses.iter().map(|address| (*address, BREAKPOINT))))
}

impl Code {
    /// Records a call of `mmap`.
    pub(crate) fn add(
        &mut self,
        addresses: Range<u64>,
        [_, _, access, flags, fd, offset]: Arguments,
    ) -> Result<()> {
        let has = |flag: c_int| flags as c_int & flag != 0;
        let allows = |right: c_int| access as c_int & right != 0;
        self.shares_memory |= has(libc::MAP_SHARED) && allows(libc::PROT_WRITE);
        if !self.is_tracked || !allows(libc::PROT_EXEC) {
            return Ok(());
        }
        if has(libc::MAP_ANONYMOUS | libc::MAP_SHARED) || allows(libc::PROT_WRITE) {
            self.generated.insert(addresses.start, addresses.end);
        } else {
            self.regions.push(Region {
                addresses,
                offset,
                file: CodeFile::open(fd as c_int)?,
                seeded_with: None,
            });
        }
        Ok(())
    }

    /// Restores the code in a range that is about to be unmapped or made writable, and sets no more breakpoints there.
    pub(crate) fn forget(&mut self, tracee: &Tracee, range: &Range<u64>) {
        let overlaps = |it: &mut Region| it.addresses.start < range.end && range.start < it.addresses.end;
        for cut in self.regions.extract_if(.., overlaps).collect::<Vec<_>>() {
            let sides = [cut.addresses.start..range.start, range.end..cut.addresses.end];
            self.regions.extend(sides.into_iter().filter(|side| !side.is_empty()).map(|addresses| Region {
                offset: cut.offset + addresses.start - cut.addresses.start,
                addresses,
                ..cut.clone()
            }));
        }
        while let Some((&address, _)) = self.breakpoints.range(range.clone()).next() {
            self.remove(tracee, address);
        }
        self.remove_tracepoints(tracee, range.clone());
        self.loops.retain(|end| !range.contains(end));
    }

    pub(crate) fn mappings(&self) -> Vec<MappedCode> {
        let mapping = |it: &Region| MappedCode {
            addresses: it.addresses.clone(),
            offset: it.offset,
            file: it.file.file.clone(),
        };
        self.regions.iter().map(mapping).collect()
    }

    pub(super) fn has_generated(&self) -> bool {
        !self.generated.is_empty()
    }

    pub(super) fn is_generated(&self, address: u64) -> bool {
        self.generated.range(..=address).next_back().is_some_and(|(_, end)| address < *end)
    }

    fn region(&self, address: u64) -> Option<&Region> {
        self.regions.iter().find(|region| region.addresses.contains(&address))
    }

    pub(super) fn has_global_lock(&self, address: u64) -> bool {
        self.region(address).is_some_and(|region| region.sites().has_global_lock)
    }

    /// Takes the breakpoints out of bytes that were read from an address.
    pub(crate) fn hide_breakpoints(&self, start: u64, bytes: &mut [u8]) {
        for (address, breakpoint) in self.breakpoints.range(start..start + bytes.len() as u64) {
            let patched = bytes[(address - start) as usize..].iter_mut();
            patched.zip(breakpoint.replaced).for_each(|(byte, original)| *byte = original);
        }
    }

    pub(crate) fn has_breakpoint(&self, address: u64) -> bool {
        self.breakpoints.contains_key(&address)
    }

    fn insert(&mut self, tracee: &Tracee, address: Option<u64>, owner: Owner) {
        // The file may have been truncated.
        if let Some(address) = address.filter(|address| !self.has_breakpoint(*address))
            && let Ok(replaced) = tracee.patch(address, BREAKPOINT)
        {
            self.record(address, replaced, owner);
        }
    }

    fn insert_all(&mut self, tracee: &Tracee, mut addresses: Vec<u64>, owner: Owner) {
        addresses.sort_unstable();
        addresses.dedup();
        addresses.retain(|address| !self.has_breakpoint(*address));
        for (address, replaced) in addresses.iter().zip(set_all(tracee, &addresses)) {
            if let Some(replaced) = replaced {
                self.record(*address, replaced, owner);
            }
        }
    }

    fn record(&mut self, address: u64, replaced: Patch, owner: Owner) {
        let replaced = self.tracepoints.remove(&address).unwrap_or(replaced);
        self.breakpoints.insert(address, Breakpoint { replaced, owner });
    }

    /// Removes the breakpoint at an address, if there is one.
    pub(super) fn remove(&mut self, tracee: &Tracee, address: u64) -> Option<Owner> {
        self.remove_tracepoints(tracee, address..=address);
        let Breakpoint { replaced, owner } = self.breakpoints.remove(&address)?;
        tracee.patch(address, replaced).ok().map(|_| owner)
    }

    /// Sets tracepoints at the program's `count` sites around an address. For one in a runtime it takes the last sites, since
    /// Go links the tested package last.
    pub(super) fn insert_tracepoints(&mut self, tracee: &Tracee, address: u64, count: usize) {
        let is_own = |region: &&Region| !region.sites().is_runtime;
        let region = self.region(address).filter(is_own).or(self.regions.first().filter(is_own));
        let Some(region) = region.cloned() else { return };
        let sites = region.sites().owned_by(Owner::Program).all.iter();
        let sites = Vec::from_iter(sites.filter_map(|site| region.address_of(*site)));
        let end = sites.binary_search(&address).map_or(sites.len(), |index| count.max(index + count / 2));
        let end = end.min(sites.len());
        let mut sites = sites[end.saturating_sub(count)..end].to_vec();
        sites.sort_unstable();
        sites.dedup();
        sites.retain(|site| !self.has_breakpoint(*site) && !self.tracepoints.contains_key(site));
        let replaced = set_all(tracee, &sites);
        self.tracepoints
            .extend(sites.into_iter().zip(replaced).filter_map(|(site, byte)| Some((site, byte?))));
    }

    pub(super) fn has_tracepoints(&self) -> bool {
        !self.tracepoints.is_empty()
    }

    /// Returns whether there were any.
    pub(super) fn remove_tracepoints(&mut self, tracee: &Tracee, range: impl RangeBounds<u64>) -> bool {
        let patches = Vec::from_iter(self.tracepoints.range(range).map(|(address, old)| (*address, *old)));
        patches.iter().for_each(|(address, _)| _ = self.tracepoints.remove(address));
        !tracee.patch_all(&patches).is_empty()
    }

    pub(super) fn note_reached(&mut self, address: u64, owner: Owner) {
        self.reached[owner as usize].push(address);
    }

    /// Sets the first breakpoints in new code: up to `count` in the program's own, and fewer elsewhere.
    pub(super) fn seed(&mut self, tracee: &Tracee, key: u64, count: usize) {
        while let Some(index) = self.regions.iter().position(|region| region.seeded_with != Some(key)) {
            self.regions[index].seeded_with = Some(key);
            let region = self.regions[index].clone();
            let mut dice = Dice::new(key ^ region.addresses.start);
            let own = if index == 0 || region.sites().is_runtime { count } else { count / 8 };
            for (owner, count) in [(Owner::Program, own), (Owner::Runtime, count / 32)] {
                let offsets = region.sites().owned_by(owner);
                let mut addresses = Vec::new();
                for sites in [&offsets.all, &offsets.updates] {
                    let draws = 0..count.min(2 * sites.len());
                    addresses.extend(draws.filter_map(|_| region.address_of(*any(sites, &mut dice)?)));
                }
                self.insert_all(tracee, addresses, owner);
            }
        }
    }

    /// Returns the addresses of the functions that begin a critical section.
    pub(super) fn locks(&self) -> impl Iterator<Item = u64> {
        self.regions.iter().flat_map(|it| it.sites().locks.iter().filter_map(|site| it.address_of(*site)))
    }

    /// Sets a breakpoint at each of these functions.
    pub(super) fn insert_at_locks(&mut self, tracee: &Tracee) {
        self.insert_all(tracee, self.locks().collect(), Owner::Runtime);
    }

    /// Remembers the end of a spin loop, unless it is in generated code. Returns whether it has a breakpoint now.
    pub(super) fn add_loop(&mut self, tracee: &Tracee, end: u64) -> bool {
        if self.region(end).is_some() && !self.ends_loop(end) && self.loops.len() < MAX_LOOPS {
            self.loops.push(end);
        }
        self.insert_at_loops(tracee);
        self.ends_loop(end) && self.has_breakpoint(end)
    }

    pub(super) fn ends_loop(&self, address: u64) -> bool {
        self.loops.contains(&address)
    }

    pub(super) fn insert_at_loops(&mut self, tracee: &Tracee) {
        self.passes = PASSES;
        self.insert_all(tracee, self.loops.clone(), Owner::Runtime);
    }

    pub(super) fn insert_at_loop(&mut self, tracee: &Tracee, end: u64) {
        self.insert(tracee, Some(end), Owner::Runtime);
    }

    /// Counts a pass of a loop's end. Returns whether its breakpoint may stay.
    pub(super) fn count_pass(&mut self, spins: bool) -> bool {
        // A thread that signals interrupt enters its loop many times during one stall.
        self.passes = if spins { PASSES } else { self.passes.saturating_sub(1) };
        self.passes > 0
    }

    /// Sets a breakpoint at a site, or `distance` sites from it.
    pub(super) fn insert_near(&mut self, tracee: &Tracee, address: u64, owner: Owner, distance: isize) {
        let near = self.region(address).and_then(|region| {
            let sites = &region.sites().owned_by(owner).all;
            let index =
                sites.binary_search(&((address - region.addresses.start + region.offset) as u32)).ok()?;
            region.address_of(*sites.get(index.checked_add_signed(distance)?)?)
        });
        self.insert(tracee, near, owner);
    }

    /// Sets a breakpoint anywhere, and one in code that has run, since most code never does.
    pub(super) fn insert_more(&mut self, tracee: &Tracee, dice: &mut Dice) {
        let owner = if dice.below(4) == 0 { Owner::Runtime } else { Owner::Program };
        let region = if dice.below(2) == 0 { self.regions.first() } else { any(&self.regions, dice) };
        let address = region.and_then(|region| {
            let offsets = region.sites().owned_by(owner);
            region.address_of(*any(if dice.below(4) == 0 { &offsets.updates } else { &offsets.all }, dice)?)
        });
        self.insert(tracee, address, owner);
        if let Some(&address) = any(&self.reached[owner as usize], dice) {
            let distance = dice.below(2 * NEIGHBOURS + 1) as isize - NEIGHBOURS as isize;
            self.insert_near(tracee, address, owner, distance * dice.below(2) as isize);
        }
    }
}
