//! The files of an image: in a folder, or in an archive.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufReader, Read, Seek, SeekFrom};
use std::ops::Range;
use std::path::{Path, PathBuf};

use super::bytes::{Hashed, decompressed, is_compressed, sha256};
use super::{MAX_BYTES, cache, layer};

/// The most bytes of an index, a manifest or a configuration.
const MAX_DOCUMENT: u64 = 16 << 20;

pub(super) enum Store {
    Folder(PathBuf),
    Archive { path: PathBuf, members: BTreeMap<String, Range<u64>> },
}

impl Store {
    pub(super) fn archive(path: &Path) -> io::Result<Store> {
        let path = uncompressed(path)?;
        let mut archive = tar::Archive::new(open_regular(&path)?);
        let (mut members, mut links) = (BTreeMap::new(), BTreeMap::new());
        for entry in archive.entries_with_seek()? {
            let entry = entry.map_err(|_| io::Error::other("it is damaged, or no tar archive"))?;
            let name = layer::inner_path(&entry.path_bytes())?;
            let start = entry.raw_file_position();
            match entry.link_name_bytes() {
                // `docker save` stores equal layers once.
                Some(target) => _ = links.insert(name.clone(), [name.as_bytes(), b"/../", &target].concat()),
                None => _ = members.insert(name, start..start.saturating_add(entry.size())),
            }
        }
        for (name, target) in links {
            let range = members.get(&layer::inner_path(&target)?).cloned();
            members.extend(range.map(|range| (name, range)));
        }
        Ok(Store::Archive { path, members })
    }

    pub(super) fn open(&self, name: &str) -> io::Result<io::Take<File>> {
        let inner = layer::inner_path(name.as_bytes())?;
        let opened = match self {
            Store::Folder(folder) => open_regular(&folder.join(inner)).map(|file| file.take(MAX_BYTES)),
            Store::Archive { path, members } => match members.get(&inner) {
                Some(range) => {
                    let mut file = File::open(path)?;
                    file.seek(SeekFrom::Start(range.start)).map(|_| file.take(range.end - range.start))
                }
                None => Err(io::Error::other("the archive lacks it")),
            },
        };
        opened.map_err(|error| io::Error::other(format!("{name}: {error}")))
    }

    /// Reads a small file, and verifies it if its digest is known.
    pub(super) fn document(&self, name: &str, digest: Option<&str>) -> io::Result<Vec<u8>> {
        let (mut file, mut bytes) = (Hashed::new(self.open(name)?, MAX_DOCUMENT), Vec::new());
        file.read_to_end(&mut bytes)
            .and_then(|_| file.verify(digest))
            .map_err(|error| io::Error::other(format!("{name}: {error}")))?;
        Ok(bytes)
    }

    /// Returns a name that changes when one of its files does.
    pub(super) fn stamp(&self, name: &str) -> io::Result<String> {
        match self {
            Store::Folder(folder) => stamp(&folder.join(name)),
            Store::Archive { path, .. } => stamp(path),
        }
    }
}

fn stamp(path: &Path) -> io::Result<String> {
    let found = fs::metadata(path)?;
    Ok(sha256(format!("{:?} {} {:?}", fs::canonicalize(path)?, found.len(), found.modified()?).as_bytes()))
}

/// Opens a file, but no FIFO or device, which may never end.
fn open_regular(path: &Path) -> io::Result<File> {
    if fs::metadata(path)?.is_file() { File::open(path) } else { Err(io::Error::other("it is not a file")) }
}

/// Returns the path of an archive, or of its uncompressed copy in the cache.
fn uncompressed(path: &Path) -> io::Result<PathBuf> {
    let mut file = BufReader::new(open_regular(path)?);
    if !is_compressed(&mut file)? {
        return Ok(path.to_owned());
    }
    cache::provide("archives", &stamp(path)?, |copy| {
        io::copy(&mut Hashed::new(decompressed(file)?, MAX_BYTES), &mut File::create(copy)?).map(drop)
    })
}
