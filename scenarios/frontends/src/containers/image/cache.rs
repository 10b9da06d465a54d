//! The folder in which layers are unpacked. Its entries appear whole, and never change.

use std::path::{Path, PathBuf};
use std::{env, fs, io};

const VARIABLE: &str = "STORMGLASS_CACHE";
/// The name prefix of a folder in which a cache entry is still being written.
const UNFINISHED: &str = ".tmp";

fn folder(kind: &str) -> io::Result<PathBuf> {
    let set = |name| env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let of_user = || set("XDG_CACHE_HOME").or_else(|| Some(set("HOME")?.join(".cache")));
    let advice = |why| io::Error::other(format!("{why}; set {VARIABLE} to a folder for unpacked images"));
    let top = set(VARIABLE).or_else(|| Some(of_user()?.join("stormglass")));
    let folder = top.ok_or_else(|| advice("HOME is not set".to_owned()))?.join(kind);
    fs::create_dir_all(&folder)
        .and_then(|()| fs::canonicalize(&folder))
        .map_err(|error| advice(format!("{}: {error}", folder.display())))
}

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
