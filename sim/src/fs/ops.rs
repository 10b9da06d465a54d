//! The functions of `tokio::fs` that a log, a snapshot or an LSM tree needs.
//!
//! On a simulated node every path starts at the node's own root. Outside of a world, paths are those of the
//! process. Functions that take several steps (`write`, `create_dir_all`, `remove_dir_all`) carry them out
//! one by one, so a crash can occur between them.

use super::file::File;
use super::real;
use super::simulated;
use crate::engine::is_simulated;
use crate::model::disk::{Change, DirEntry, Metadata};
use std::io;
use std::path::{Path, PathBuf};

/// Creates a directory.
///
/// # Errors
/// Those of [`std::fs::create_dir`].
pub async fn create_dir(path: impl AsRef<Path>) -> io::Result<()> {
    let path = path.as_ref();
    if !is_simulated() {
        return tokio::fs::create_dir(path).await;
    }
    simulated::change(Change::CreateDir(path.to_path_buf())).await.map(drop)
}

/// Creates a directory and its missing ancestors.
///
/// # Errors
/// Those of [`std::fs::create_dir_all`].
pub async fn create_dir_all(path: impl AsRef<Path>) -> io::Result<()> {
    let path = path.as_ref();
    if !is_simulated() {
        return tokio::fs::create_dir_all(path).await;
    }
    let mut above: Vec<&Path> = path.ancestors().filter(|path| !path.as_os_str().is_empty()).collect();
    while let Some(next) = above.pop() {
        match create_dir(next).await {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists && metadata(next).await?.is_dir() => {}
            result => result?,
        }
    }
    Ok(())
}

/// Returns the names in a directory. They are sorted, also outside of a world.
///
/// # Errors
/// Those of [`std::fs::read_dir`]; `InvalidData` for a name that is not UTF-8.
pub async fn read_dir(path: impl AsRef<Path>) -> io::Result<Vec<DirEntry>> {
    let path = path.as_ref();
    if is_simulated() {
        return simulated::read(path, |disk, draw| disk.read_dir(path, draw)).await;
    }
    let mut entries = Vec::new();
    let mut listing = tokio::fs::read_dir(path).await?;
    while let Some(entry) = listing.next_entry().await? {
        let is_dir = entry.file_type().await?.is_dir();
        let name = entry.file_name().into_string().map_err(|name| {
            let message = format!("{}: the name {} is not UTF-8", path.display(), name.display());
            io::Error::new(io::ErrorKind::InvalidData, message)
        })?;
        entries.push(DirEntry { name, is_dir });
    }
    entries.sort();
    Ok(entries)
}

/// Returns the length and type of a file or directory.
///
/// # Errors
/// Those of [`std::fs::metadata`].
pub async fn metadata(path: impl AsRef<Path>) -> io::Result<Metadata> {
    let path = path.as_ref();
    if is_simulated() {
        return simulated::read(path, |disk, _| disk.metadata(path)).await;
    }
    tokio::fs::metadata(path).await.map(|metadata| Metadata::from_std(&metadata))
}

/// Returns whether a file or directory exists.
///
/// # Errors
/// If that cannot be determined.
pub async fn try_exists(path: impl AsRef<Path>) -> io::Result<bool> {
    match metadata(path).await {
        Ok(_) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}

/// Moves a file or directory, with the replacements of [`std::fs::rename`]. This is atomic, and durable once
/// one of the two directories is synced.
///
/// # Errors
/// Those of [`std::fs::rename`].
pub async fn rename(from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<()> {
    let (from, to) = (from.as_ref(), to.as_ref());
    if !is_simulated() {
        return tokio::fs::rename(from, to).await;
    }
    simulated::change(Change::Rename(from.to_path_buf(), to.to_path_buf())).await.map(drop)
}

/// Removes a file.
///
/// # Errors
/// Those of [`std::fs::remove_file`].
pub async fn remove_file(path: impl AsRef<Path>) -> io::Result<()> {
    let path = path.as_ref();
    if !is_simulated() {
        return tokio::fs::remove_file(path).await;
    }
    simulated::change(Change::RemoveFile(path.to_path_buf())).await.map(drop)
}

/// Removes an empty directory.
///
/// # Errors
/// Those of [`std::fs::remove_dir`].
pub async fn remove_dir(path: impl AsRef<Path>) -> io::Result<()> {
    let path = path.as_ref();
    if !is_simulated() {
        return tokio::fs::remove_dir(path).await;
    }
    simulated::change(Change::RemoveDir(path.to_path_buf())).await.map(drop)
}

/// Removes a directory with its content.
///
/// # Errors
/// Those of [`std::fs::remove_dir_all`].
pub async fn remove_dir_all(path: impl AsRef<Path>) -> io::Result<()> {
    let path = path.as_ref();
    if !is_simulated() {
        return tokio::fs::remove_dir_all(path).await;
    }
    // Each directory is visited twice: first to list it, later, when it is empty, to remove it.
    let mut open: Vec<(PathBuf, bool)> = vec![(path.to_path_buf(), false)];
    while let Some((dir, emptied)) = open.pop() {
        if emptied {
            remove_dir(&dir).await?;
            continue;
        }
        open.push((dir.clone(), true));
        for entry in read_dir(&dir).await? {
            let path = dir.join(&entry.name);
            if entry.is_dir {
                open.push((path, false));
            } else {
                remove_file(&path).await?;
            }
        }
    }
    Ok(())
}

/// Reads a whole file.
///
/// # Errors
/// Those of [`std::fs::read`].
pub async fn read(path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
    let path = path.as_ref();
    if !is_simulated() {
        return tokio::fs::read(path).await;
    }
    let file = File::open(path).await?;
    let mut content = vec![0; usize::try_from(file.metadata().await?.len()).unwrap_or(usize::MAX)];
    let mut filled = 0;
    while filled < content.len() {
        match file.read_at(&mut content[filled..], filled as u64).await? {
            0 => break,
            count => filled += count,
        }
    }
    content.truncate(filled);
    Ok(content)
}

/// Reads a whole text file.
///
/// # Errors
/// Those of [`std::fs::read_to_string`].
pub async fn read_to_string(path: impl AsRef<Path>) -> io::Result<String> {
    let content = read(path).await?;
    String::from_utf8(content).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}

/// Creates a file with this content, or replaces the content of an existing one. **Neither atomic nor
/// durable:** after a crash the file may be empty or incomplete.
///
/// # Errors
/// Those of [`std::fs::write`].
pub async fn write(path: impl AsRef<Path>, content: impl AsRef<[u8]>) -> io::Result<()> {
    let (path, content) = (path.as_ref(), content.as_ref());
    if !is_simulated() {
        return tokio::fs::write(path, content.to_vec()).await;
    }
    File::create(path).await?.write_all_at(content, 0).await
}

/// Makes the names in a directory durable (fsync), including creations, renames and removals.
///
/// # Errors
/// Those of [`std::fs::File::sync_all`].
pub async fn sync_dir(path: impl AsRef<Path>) -> io::Result<()> {
    let path = path.as_ref();
    if is_simulated() {
        return simulated::change(Change::SyncDir(path.to_path_buf())).await.map(drop);
    }
    let path = path.to_path_buf();
    real::blocking(move || real::sync_dir(&path)).await
}
