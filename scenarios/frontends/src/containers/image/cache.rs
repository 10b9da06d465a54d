//! The folder in which layers are unpacked. Its entries appear whole, and never change.

use std::path::{Path, PathBuf};
use std::{fs, io};

use stormglass_harness::internal::cache::folder;

/// The name prefix of a folder in which a cache entry is still being written.
const UNFINISHED: &str = ".tmp";

/// Returns the path of an entry. If that is missing, `create` makes it at a temporary path.
pub(super) fn provide(
    kind: &str,
    name: &str,
    create: impl FnOnce(&Path) -> io::Result<()>,
) -> io::Result<PathBuf> {
    let folder = folder(kind)?;
    let path = folder.join(name);
    if !path.exists() {
        // Every writer holds a shared lock. If the exclusive lock is available, there is no writer, so all
        // unfinished folders are stale.
        let lock = fs::File::open(&folder)?;
        if lock.try_lock().is_ok() {
            remove_unfinished(&folder)?;
        }
        // It is safe to continue if the file system does not support locks: `try_lock` then fails
        // in every process, so none of them removes this writer's folder.
        _ = lock.lock_shared();
        let temporary = tempfile::TempDir::with_prefix_in(UNFINISHED, &folder)?;
        let new = temporary.path().join("new");
        create(&new)?;
        // Another process may have been faster.
        fs::rename(new, &path).or_else(|error| if path.exists() { Ok(()) } else { Err(error) })?;
    }
    Ok(path)
}

/// Tries to remove the unfinished cache entries that killed processes have left behind.
fn remove_unfinished(folder: &Path) -> io::Result<()> {
    for entry in fs::read_dir(folder)?.flatten() {
        if entry.file_name().to_string_lossy().starts_with(UNFINISHED) && entry.path().join("new").exists() {
            _ = fs::remove_dir_all(entry.path());
        }
    }
    Ok(())
}
