//! The breakpoints of a debugger.
//!
//! Writing one makes Linux copy its page of code. Programs can read their memory use, so these copies are counted
//! here and subtracted from it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt;

use super::Tracee;
use crate::linux::kernel::Result;
use crate::linux::syscall::page_size;
use crate::linux::traced::arch::{BREAKPOINT, Patch};
use crate::linux::traced::maps;

pub(in super::super) struct Trap {
    pub(in super::super) address: u64,
    replaced: Patch,
}

/// The pages in which the debugger has wanted breakpoints, by their addresses.
#[derive(Clone, Default)]
pub(in super::super) struct TrapPages {
    is_code: BTreeMap<u64, bool>,
    /// Those that would not have been copied without the debugger.
    copied: BTreeSet<u64>,
}

fn page_of(address: u64) -> u64 {
    address - address % page_size()
}

impl TrapPages {
    pub(in super::super) fn copied_bytes(&self) -> u64 {
        self.copied.len() as u64 * page_size()
    }

    /// Notes that the simulator itself writes to a page.
    pub(super) fn note_patch(&mut self, address: u64) {
        self.copied.remove(&page_of(address));
    }

    /// Notes that the access rights of some memory change.
    pub(in super::super) fn forget_rights(&mut self) {
        self.is_code.clear();
    }

    /// Notes that a range is replaced, or that the program may write to it.
    pub(in super::super) fn forget(&mut self, range: &Range<u64>) {
        self.is_code.retain(|page, _| !range.contains(page));
        self.copied.retain(|page| !range.contains(page));
    }
}

impl Tracee {
    /// Sets a breakpoint, unless there is one already or the address has no code. After a restart, for example, a
    /// library is not loaded yet, and its addresses may hold data.
    pub(in super::super) fn insert_trap(&self, address: u64) -> Option<Trap> {
        let TrapPages { is_code, copied } = &mut *self.trap_pages.borrow_mut();
        let examine = || {
            let areas = maps::read(self, "maps").unwrap_or_default();
            let area =
                areas.iter().find(|it| it.addresses.contains(&address) && it.access() & libc::PROT_EXEC != 0);
            if area.is_some_and(|area| !area.is_shared()) && self.is_page_of_file(address) {
                copied.insert(page_of(address));
            }
            area.is_some()
        };
        if !*is_code.entry(page_of(address)).or_insert_with(examine) {
            return None;
        }
        let replaced = self.swap_code(address, BREAKPOINT).ok()?;
        (replaced != BREAKPOINT).then_some(Trap { address, replaced })
    }

    pub(in super::super) fn remove_trap(&self, trap: &Trap) -> Result<()> {
        self.swap_code(trap.address, trap.replaced).map(drop)
    }

    fn is_page_of_file(&self, address: u64) -> bool {
        const FILE_PAGE: u64 = 1 << 61;
        // Reading the page makes it present.
        _ = self.peek(address);
        let mut entry = [0; 8];
        let table = self.proc_file("pagemap").and_then(File::open);
        table.and_then(|table| table.read_exact_at(&mut entry, address / page_size() * 8)).is_ok()
            && u64::from_le_bytes(entry) & FILE_PAGE != 0
    }
}
