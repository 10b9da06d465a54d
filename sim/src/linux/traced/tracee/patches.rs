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
        let mut word = [0; 8];
        // SAFETY: the first request writes one word to `word`, and the second takes only integers.
        unsafe {
            self.request(libc::PTRACE_PEEKTEXT as u64, address & !7, word.as_mut_ptr() as u64)?;
            let old = replace(&mut word[address as usize % 8..], patch);
            self.request(libc::PTRACE_POKETEXT as u64, address & !7, u64::from_le_bytes(word)).map(|()| old)
        }
    }

    /// Writes `patch` to each of `addresses`, which must be strictly ascending, using one write per
    /// page if possible. Returns the old bytes, with `None` for each unmapped address.
    pub(in super::super) fn patch_all(&self, addresses: &[u64], patch: Patch) -> Vec<Option<Patch>> {
        let memory = (addresses.len() >= MIN_BATCH).then(|| self.open_memory()).flatten();
        let mut old = Vec::with_capacity(addresses.len());
        for page in addresses.chunk_by(|one, next| one / page_size() == next / page_size()) {
            match memory.as_ref().and_then(|memory| patch_page(memory, page, patch)) {
                Some(bytes) => old.extend(bytes.into_iter().map(Some)),
                None => old.extend(page.iter().map(|address| self.patch(*address, patch).ok())),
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
}

/// Patches addresses within one page, which Linux writes either completely or not at all.
fn patch_page(memory: &File, addresses: &[u64], patch: Patch) -> Option<Vec<Patch>> {
    let start = *addresses.first()?;
    let mut code = vec![0; (addresses.last()? - start) as usize + patch.len()];
    memory.read_exact_at(&mut code, start).ok()?;
    let old =
        addresses.iter().map(|address| replace(&mut code[(address - start) as usize..], patch)).collect();
    memory.write_all_at(&code, start).ok().map(|()| old)
}

fn replace(code: &mut [u8], mut patch: Patch) -> Patch {
    code[..patch.len()].swap_with_slice(&mut patch);
    patch
}
