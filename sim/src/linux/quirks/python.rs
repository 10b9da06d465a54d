//! Keeps CPython's bytecode caches valid, and makes stalls long enough to release its global lock.
//!
//! Installed files have the same modification times on every node, which differ from those that
//! the caches have recorded. Python would therefore compile each module at each start.

use std::ops::Range;
use std::time::Duration;

use crate::engine::with_world;
use crate::model::disk::Timestamp;

/// The interpreter's main loop, which runs under the global lock.
pub(crate) const INTERPRETER_SYMBOL: &str = "_PyEval_EvalFrameDefault";
/// A waiting thread requests the global lock within this time: Python's switch interval plus a
/// margin for a late timer.
pub(crate) const LOCK_HANDOFF_TIME: Duration = Duration::from_millis(6);
/// The cache header bytes that hold the flags and the source file's modification time. The flags
/// are 0 in a timestamp-based cache (PEP 552).
const VALIDATION_BYTES: Range<usize> = 4..12;

pub(crate) fn is_enabled() -> bool {
    with_world(|world| world.executables.timing.python_workarounds)
}

/// Returns the path of the source file, if `path` is a bytecode cache that should be kept valid.
pub(crate) fn source_of_cache(path: &str) -> Option<String> {
    let (directory, name) = path.strip_suffix(".pyc")?.rsplit_once('/')?;
    let package = directory.strip_suffix("/__pycache__")?;
    let module = name.split('.').next()?;
    let is_installed = ["/lib/python", "/lib64/python"].iter().any(|library| package.contains(library));
    (is_installed && is_enabled()).then(|| format!("{package}/{module}.py"))
}

/// Replaces the source's modification time in a cache. Returns `None` for a stale cache.
pub(crate) fn redate_cache(mut cache: Vec<u8>, on_host: Timestamp, on_node: Timestamp) -> Option<Vec<u8>> {
    let validation = |time: Timestamp| [0, time.seconds as u32].map(u32::to_le_bytes).concat();
    let header = cache.get_mut(VALIDATION_BYTES).filter(|header| **header == validation(on_host))?;
    header.copy_from_slice(&validation(on_node));
    Some(cache)
}
