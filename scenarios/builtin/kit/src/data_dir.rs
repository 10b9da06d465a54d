//! The data directories of `stormglass serve`: a file in each says which server made it and in which format,
//! and one server uses it at a time.

use std::fmt::Display;
use std::fs::{self, File, TryLockError};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use stormglass_harness::internal::{CommandError, os};

/// The format of the files that servers store. Increase it whenever a stored type changes, and let the new version
/// migrate older files or read them, too: `tests/real/released` has samples.
///
/// Format 2 adds the watermarks of logs, and what servers remember of the identities of others. An earlier version would
/// not maintain these, so a directory of format 1 is marked as format 2 when it is first used.
pub const FORMAT: u32 = 2;

/// The server to which a directory belongs.
pub struct Owner<'a> {
    /// The subcommand of `serve`.
    pub system: &'a str,
    /// The text of the file that marks the directory, without the format. It is the same at every start of the
    /// server.
    pub mark: &'a str,
}

/// A data directory, which is locked until this is dropped.
pub struct Owned {
    _lock: File,
    mark: PathBuf,
    was_created: bool,
}

impl Owned {
    /// Leaves the place as it was found, if the server has stored nothing. The real directory can then be moved there.
    pub fn abandon(self) {
        let Some(directory) = self.mark.parent() else { return };
        let has_only_mark = fs::read_dir(directory).is_ok_and(|entries| entries.count() == 1);
        // What cannot be removed does no harm.
        if has_only_mark && fs::remove_file(&self.mark).is_ok() && self.was_created {
            _ = fs::remove_dir(directory);
        }
    }
}

/// Creates a data directory if it does not exist, and locks it for this process. Two servers in one directory would overwrite each other's log.
pub fn own(directory: &Path, owner: &Owner<'_>) -> Result<Owned, CommandError> {
    let shown = directory.display();
    let Owner { system, mark } = owner;
    let wrong = |error: io::Error| CommandError::usage(format!("--data {shown}: {error}"));
    if directory.is_file() {
        return Err(CommandError::usage(format!("--data {shown}: it is a file, not a directory")));
    }
    let was_created = !directory.exists();
    fs::create_dir_all(directory).map_err(wrong)?;
    let path = directory.join(format!("stormglass-{system}"));
    let empty = fs::read_dir(directory).map_err(wrong)?.next().is_none();
    if !empty && !path.try_exists().map_err(wrong)? {
        let text = format!(
            "--data {shown}: it holds files that `serve {system}` did not create; name an empty directory"
        );
        return Err(CommandError::usage(text));
    }
    let mut file =
        File::options().create(true).truncate(false).read(true).write(true).open(&path).map_err(wrong)?;
    match file.try_lock() {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => {
            return Err(CommandError::usage(format!("--data {shown}: another server is using it")));
        }
        Err(TryLockError::Error(error)) => return Err(wrong(error)),
    }
    let mut text = String::new();
    file.rewind().and_then(|()| file.read_to_string(&mut text)).map_err(wrong)?;
    if text.is_empty() {
        file.write_all(format!("{mark}Format {FORMAT}.\n").as_bytes()).map_err(wrong)?;
        file.sync_all().map_err(wrong)?;
        // The mark must be on disk before the log: a directory with a log and no mark is refused.
        os::sync_directory(directory).map_err(wrong)?;
        return Ok(Owned { _lock: file, mark: path, was_created });
    }
    let (found, format) = split_format(&text);
    check_format(&format!("--data {shown}"), format)?;
    if found != *mark {
        let (found, mark) = (found.trim_end(), mark.trim_end());
        let text =
            format!("--data {shown}: it was created with other flags\n  then: {found}\n  now:  {mark}");
        return Err(CommandError::usage(text));
    }
    if format < FORMAT {
        file.seek(SeekFrom::Start(found.len() as u64)).map_err(wrong)?;
        file.write_all(format!("Format {FORMAT}.\n").as_bytes()).map_err(wrong)?;
        file.sync_all().map_err(wrong)?;
    }
    Ok(Owned { _lock: file, mark: path, was_created })
}

/// Returns the error of a server that has no procedure of its own for a damaged log.
pub fn damaged(flag: &str, error: impl Display) -> CommandError {
    CommandError::usage(format!(
        "{flag}: {error}\n  Keep this server stopped and its directory as it is. A backup lacks writes that it has \
         acknowledged.\n  \"A damaged log\" in docs/systems/README.md says how each system can continue."
    ))
}

/// Returns the text of a mark without its last line, and the format that this line names. Version 0.1.0, which
/// wrote format 1, named none.
fn split_format(text: &str) -> (&str, u32) {
    let line = text.trim_end().rfind('\n').map_or(0, |end| end + 1);
    let number = text[line..].trim_end().strip_prefix("Format ").and_then(|rest| rest.strip_suffix('.'));
    number.and_then(|number| number.parse().ok()).map_or((text, 1), |format| (&text[..line], format))
}

/// Returns an error that names the format if this version cannot read it. `place` is the flag that led to the
/// files.
pub fn check_format(place: &str, format: u32) -> Result<(), CommandError> {
    if (1..=FORMAT).contains(&format) {
        return Ok(());
    }
    Err(CommandError::usage(format!(
        "{place}: its files have format {format}, and this version of Stormglass reads none above {FORMAT}; \
         use the version that wrote them, or a later one"
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_line_of_a_mark_names_the_format() {
        for (text, found) in [
            ("A server.\n", ("A server.\n", 1)),
            ("A server.\nFormat 1.\n", ("A server.\n", 1)),
            ("A server.\nFormat 12.\n", ("A server.\n", 12)),
            ("Format 2.", ("", 2)),
            ("A server.\nFormat x.\n", ("A server.\nFormat x.\n", 1)),
        ] {
            assert_eq!(split_format(text), found, "{text:?}");
        }
    }
}
