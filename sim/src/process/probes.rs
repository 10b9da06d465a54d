//! Coverage probes: one-shot breakpoints in a copy of a program's file. Not a stable interface.
//!
//! Processes map the copy in place of the original. The first that reaches a probe has it removed from the copy, and so
//! from all processes of all worlds. The copy itself is the record of what has run, whatever is killed.

use std::cell::RefCell;
use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::sync::Arc;

/// Whether this platform has probes. On arm64, a write to a file does not reach the instruction caches.
pub const ARE_SUPPORTED: bool = cfg!(all(has_kernel, target_arch = "x86_64"));

/// The instruction `int3`.
pub(crate) const TRAP: u8 = 0xcc;

/// The extension of the file that lists the probes of a copy: for each its offset and the byte that it replaces.
const LIST: &str = "probes";

/// Returns the copy to map in place of a file of code. It gets the path of a program, and none for a library.
type Provider = Box<dyn Fn(&File, Option<&str>) -> Option<Arc<ProbedCopy>>>;

thread_local! {
    pub(crate) static PROVIDER: RefCell<Option<Provider>> = const { RefCell::new(None) };
}

/// Makes the executables of this thread's worlds run the copies that `provider` returns.
pub fn provide_with(provider: Provider) {
    PROVIDER.set(ARE_SUPPORTED.then_some(provider));
}

#[derive(Clone, Copy)]
pub(crate) struct Probe {
    pub(crate) offset: u32,
    pub(crate) original: u8,
}

/// A copy of a program or library with probes.
#[cfg_attr(not(has_kernel), allow(dead_code, reason = "only the tracer reads it"))]
pub struct ProbedCopy {
    pub(crate) file: File,
    /// In ascending order.
    pub(crate) probes: Vec<Probe>,
}

impl ProbedCopy {
    /// Writes `content` to `path`, with a probe at each offset. These must be the starts of instructions.
    pub fn create(path: &Path, mut content: Vec<u8>, mut offsets: Vec<u32>) -> io::Result<()> {
        offsets.sort_unstable();
        let mut list = Vec::new();
        for offset in offsets {
            if let Some(byte) = content.get_mut(offset as usize).filter(|byte| **byte != TRAP) {
                list.extend(offset.to_le_bytes());
                list.push(std::mem::replace(byte, TRAP));
            }
        }
        fs::write(path, content)?;
        fs::write(path.with_extension(LIST), list)
    }

    /// Opens a copy, and checks that its file system lets programs run.
    pub fn open(path: &Path) -> io::Result<ProbedCopy> {
        let file = File::options().read(true).write(true).open(path)?;
        crate::linux::traced::check_executable(&file)?;
        Ok(ProbedCopy { file, probes: read_list(path)? })
    }

    /// Returns the offsets of the probes of a copy that were reached, in ascending order.
    pub fn reached(path: &Path) -> io::Result<Vec<u32>> {
        let content = fs::read(path)?;
        let is_removed = |probe: &Probe| content.get(probe.offset as usize) == Some(&probe.original);
        Ok(read_list(path)?.into_iter().filter(is_removed).map(|probe| probe.offset).collect())
    }
}

fn read_list(copy: &Path) -> io::Result<Vec<Probe>> {
    let probe = |&[offset @ .., original]: &[u8; 5]| Probe { offset: u32::from_le_bytes(offset), original };
    Ok(fs::read(copy.with_extension(LIST))?.as_chunks().0.iter().map(probe).collect())
}
