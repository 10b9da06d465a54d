//! Writes files whose paths Stormglass chooses, without following a symbolic link at such a path.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

use crate::support::claims::refuse_link;
use crate::support::{FileKind, os};

/// The permission bits for reading and writing, for all users.
const READ_WRITE: u32 = 0o666;

/// The beginning of the name of a file that is being written.
const UNFINISHED: &str = ".stormglass-unfinished-";

/// Writes a file atomically, creating its folder if necessary. If `bytes` is a recognised kind of
/// output (a finding, trace or report), refuses to overwrite a file of a different kind.
pub fn write_atomically(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let old = fs::symlink_metadata(path).ok().filter(fs::Metadata::is_file);
    let Some(old) = old else { return replace(path, bytes, READ_WRITE) };
    if let Some(kind) = FileKind::of(bytes) {
        kind.check_replaceable(path)?;
    }
    replace(path, bytes, os::mode(&old) & READ_WRITE)
}

/// Atomically writes a file that may hold secrets, so that only its owner can read it.
pub fn write_private(path: &Path, bytes: &[u8]) -> io::Result<()> {
    replace(path, bytes, 0o600)
}

/// Writes the file `folder/relative`, creating any missing parent folders.
pub fn write_below(folder: &Path, relative: &Path, bytes: &[u8]) -> io::Result<()> {
    for between in relative.ancestors().skip(1).filter(|between| !between.as_os_str().is_empty()) {
        refuse_link(&folder.join(between))?;
    }
    create_afresh(&folder.join(relative), READ_WRITE)?.write_all(bytes)
}

fn create_afresh(path: &Path, mode: u32) -> io::Result<File> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    // Ignore a failure to remove the old file: `create_new` below then fails and reports it.
    _ = fs::remove_file(path);
    os::create_new(path, mode)
}

fn replace(path: &Path, bytes: &[u8], mode: u32) -> io::Result<()> {
    if path.metadata().is_ok_and(|found| !found.is_file()) {
        return Err(io::Error::other("it is not a regular file, so it is not replaced"));
    }
    let folder = path.parent().unwrap_or(path);
    fs::create_dir_all(folder)?;
    let mut temporary = tempfile::Builder::new()
        .prefix(UNFINISHED)
        .make_in(folder, |temporary| os::create_new(temporary, mode))?;
    // Where files cannot be locked, `remove_unfinished` leaves them alone.
    _ = temporary.as_file().try_lock();
    temporary.write_all(bytes)?;
    temporary.as_file().sync_all()?;
    temporary.persist(path)?;
    Ok(())
}

/// Removes the files that a killed process was writing. A live one has locked its file before the first byte.
pub(super) fn remove_unfinished(folder: &Path) {
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        let is_begun = entry.file_name().to_string_lossy().starts_with(UNFINISHED)
            && entry.metadata().is_ok_and(|found| found.is_file() && found.len() > 0);
        if is_begun && File::open(entry.path()).is_ok_and(|file| file.try_lock().is_ok()) {
            _ = fs::remove_file(entry.path());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_abandoned_files_are_removed() {
        let folder = tempfile::tempdir().unwrap();
        let paths =
            [&format!("{UNFINISHED}a"), &format!("{UNFINISHED}b"), "c"].map(|name| folder.path().join(name));
        paths.iter().for_each(|path| fs::write(path, "{").unwrap());
        let in_use = File::open(&paths[1]).unwrap();
        in_use.lock().unwrap();
        remove_unfinished(folder.path());
        assert_eq!(paths.map(|path| path.exists()), [false, true, true]);
    }

    #[test]
    fn a_file_is_replaced() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("deep/r.json");
        for text in ["one, and long", "two"] {
            write_atomically(&path, text.as_bytes()).unwrap();
            assert_eq!(fs::read_to_string(&path).unwrap(), text);
        }
        assert_eq!(fs::read_dir(folder.path().join("deep")).unwrap().count(), 1, "no temporary file is left");
    }

    #[test]
    #[cfg(unix)]
    fn no_link_is_followed() {
        let folder = tempfile::tempdir().unwrap();
        let at = |name| folder.path().join(name);
        fs::write(at("mine"), "mine").unwrap();
        for (link, target) in [("a", "mine"), ("b", "mine"), ("here", ".")] {
            os::symlink(Path::new(target), &at(link)).unwrap();
        }
        write_atomically(&at("a"), b"new").unwrap();
        write_below(folder.path(), Path::new("b"), b"new").unwrap();
        write_below(folder.path(), Path::new("here/mine"), b"new").unwrap_err();
        assert_eq!(fs::read_to_string(at("mine")).unwrap(), "mine");
    }
}
