//! Keeps CPython's bytecode caches valid, and makes stalls long enough to release its global lock.
//!
//! A node sees a fixed modification time for installed files, which differs from the one recorded
//! in their `.pyc` caches. Without a fix, Python would recompile every module at every start.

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

/// Changes the source modification time recorded in a `.pyc` file from `on_host` to `on_node`.
/// Returns `None` if the file does not record `on_host`, for example because it is stale.
pub(crate) fn redate_cache(mut cache: Vec<u8>, on_host: Timestamp, on_node: Timestamp) -> Option<Vec<u8>> {
    let validation = |time: Timestamp| [0, time.seconds as u32].map(u32::to_le_bytes).concat();
    let header = cache.get_mut(VALIDATION_BYTES).filter(|header| **header == validation(on_host))?;
    header.copy_from_slice(&validation(on_node));
    Some(cache)
}
