//! Overwrites bytes in a traced process's machine code, for example to set breakpoints.

use std::fs::File;
use std::os::unix::fs::FileExt;

use super::Tracee;
use crate::linux::kernel::Result;
use crate::linux::syscall::page_size;
use crate::linux::traced::arch::Patch;

/// When at least this many places are patched, writing to the process's memory file is faster than
/// ptrace.
const MIN_BATCH: usize = 64;

impl Tracee {
    /// Replaces code in a private mapping, even a read-only one. Returns the old code.
    pub(in super::super) fn patch(&self, address: u64, patch: Patch) -> Result<Patch> {
        self.trap_pages.borrow_mut().note_patch(address);
        self.swap_code(address, patch)
    }

    pub(super) fn swap_code(&self, address: u64, patch: Patch) -> Result<Patch> {
        let mut word = self.peek(address)?;
        let old = self.probes.borrow_mut().replace(address, &mut word[address as usize % 8..], patch);
        self.poke(address, word).map(|()| old)
    }

    /// Reads the aligned word that contains an address.
    pub(super) fn peek(&self, address: u64) -> Result<[u8; 8]> {
        let mut word = [0; 8];
        // SAFETY: the request writes one word to `word`.
        unsafe { self.request(libc::PTRACE_PEEKTEXT as u64, address & !7, word.as_mut_ptr() as u64) }?;
        Ok(word)
    }

    /// Writes the aligned word that contains an address.
    pub(super) fn poke(&self, address: u64, word: [u8; 8]) -> Result<()> {
        // SAFETY: the request takes only integers.
        unsafe { self.request(libc::PTRACE_POKETEXT as u64, address & !7, u64::from_le_bytes(word)) }
    }

    /// Writes patches to their addresses, which must be strictly ascending, using one write per page if possible.
    /// Returns the old bytes, with `None` for each unmapped address.
    pub(in super::super) fn patch_all(&self, patches: &[(u64, Patch)]) -> Vec<Option<Patch>> {
        let memory = (patches.len() >= MIN_BATCH).then(|| self.open_memory()).flatten();
        let mut old = Vec::with_capacity(patches.len());
        for page in patches.chunk_by(|(one, _), (next, _)| one / page_size() == next / page_size()) {
            match memory.as_ref().and_then(|memory| self.patch_page(memory, page)) {
                Some(bytes) => old.extend(bytes.into_iter().map(Some)),
                None => old.extend(page.iter().map(|(address, patch)| self.patch(*address, *patch).ok())),
            }
        }
        old
    }

    fn open_memory(&self) -> Option<File> {
        if self.has_ended.get() {
            return None;
        }
        File::options().read(true).write(true).open(self.proc_file("mem").ok()?).ok()
    }

    /// Patches addresses within one page, which Linux writes either completely or not at all.
    fn patch_page(&self, memory: &File, patches: &[(u64, Patch)]) -> Option<Vec<Patch>> {
        let (start, _) = *patches.first()?;
        let mut code = vec![0; (patches.last()?.0 - start) as usize + size_of::<Patch>()];
        memory.read_exact_at(&mut code, start).ok()?;
        // The probes only change once the page has.
        let mut probes = self.probes.borrow().clone();
        let replace =
            |&(address, patch)| probes.replace(address, &mut code[(address - start) as usize..], patch);
        let old = Vec::from_iter(patches.iter().map(replace));
        memory.write_all_at(&code, start).ok()?;
        self.trap_pages.borrow_mut().note_patch(start);
        self.probes.replace(probes);
        Some(old)
    }
}
