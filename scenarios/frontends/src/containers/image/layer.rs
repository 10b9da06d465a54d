//! Unpacks layers, and stacks them (OCI image-spec, `layer.md`).
//!
//! An unpacked layer consists of a list of entries, and of content files named by their index in
//! that list. The image's paths and links are never created on the host, so they cannot escape the
//! folder. File owners are only recorded, which needs no privileges.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use stormglass_sim::process::container::{Content, Tree};
use tar::EntryType;

use super::bytes::{Hashed, decompressed, digits};
use super::store::Store;
use super::{MAX_BYTES, MAX_ENTRIES, cache};

/// The version of a list.
const FORMAT: u32 = 1;
pub(super) const LIST: &str = "entries.json";

const MAX_DEPTH: usize = 256;
const WHITEOUT: &str = ".wh.";
const OPAQUE: &str = ".wh..wh..opq";

/// A layer as a manifest names it.
pub(super) struct Layer {
    pub(super) file: String,
    /// The digests of the file, if it is known, and of the uncompressed archive.
    pub(super) digest: Option<String>,
    pub(super) diff_id: String,
}

#[derive(Serialize, Deserialize)]
pub(super) struct List {
    format: u32,
    entries: Vec<Entry>,
}

#[derive(Serialize, Deserialize)]
struct Entry {
    path: String,
    kind: Kind,
    mode: u32,
    uid: u32,
    gid: u32,
    modified: i64,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Kind {
    File(u64),
    Directory,
    Symlink(String),
    HardLink(String),
    /// A device or a FIFO, which a node does not see.
    Special,
}

/// What an image may still add.
#[derive(Clone, Copy)]
pub(super) struct SizeBudget {
    bytes: u64,
    entries: u64,
}

impl SizeBudget {
    pub(super) const ALL: SizeBudget = SizeBudget { bytes: MAX_BYTES, entries: MAX_ENTRIES };

    fn take(&mut self, kind: &Kind) -> io::Result<()> {
        let size = if let Kind::File(size) = kind { *size } else { 0 };
        if size > self.bytes || self.entries == 0 {
            let limit = format!("{} GiB and {MAX_ENTRIES} entries", MAX_BYTES >> 30);
            return Err(io::Error::other(format!("the image is larger than the limit of {limit}")));
        }
        *self = SizeBudget { bytes: self.bytes - size, entries: self.entries - 1 };
        Ok(())
    }
}

fn wrong(path: &[u8], why: &str) -> io::Error {
    io::Error::other(format!("the entry `{:.200}` {why}", String::from_utf8_lossy(path)))
}

fn text(name: &[u8]) -> io::Result<&str> {
    str::from_utf8(name).map_err(|_| wrong(name, "is not UTF-8"))
}

/// Returns the name of an entry without `.`, `..` and outer slashes.
pub(super) fn inner_path(path: &[u8]) -> io::Result<String> {
    let mut names = Vec::new();
    for name in text(path)?.split('/') {
        match name {
            "" | "." => {}
            ".." => _ = names.pop().ok_or_else(|| wrong(path, "leads outside of the image"))?,
            name => names.push(name),
        }
    }
    Ok(names.join("/"))
}

impl Layer {
    /// Returns its folder in the cache. What it unpacks for that is taken from `room`.
    pub(super) fn provide(&self, store: &Store, room: &mut SizeBudget) -> io::Result<PathBuf> {
        let (name, mut is_verified) = (digits(&self.diff_id)?, false);
        let folder = cache::provide(
            &format!("{}{FORMAT}", stormglass_harness::internal::cache::LAYERS),
            name,
            |folder| {
                is_verified = true;
                self.read(store, &mut |archive| unpack(archive, folder, room))
            },
        )?;
        // Whether a damaged copy is refused must not depend on the cache.
        cache::provide("verified", &format!("{name}-{}", store.stamp(&self.file)?), |mark| {
            if !is_verified {
                self.read(store, &mut |_| Ok(()))?;
            }
            fs::write(mark, "")
        })?;
        Ok(folder)
    }

    /// Passes the archive to `consume`, and verifies both digests.
    fn read(
        &self,
        store: &Store,
        consume: &mut dyn FnMut(&mut dyn Read) -> io::Result<()>,
    ) -> io::Result<()> {
        let mut file = Hashed::new(store.open(&self.file)?, MAX_BYTES);
        let mut archive = Hashed::new(decompressed(BufReader::new(&mut file))?, 2 * MAX_BYTES);
        let consumed = consume(&mut archive).and_then(|()| archive.verify(Some(&self.diff_id)));
        // A wrong digest explains any other error.
        file.verify(self.digest.as_deref()).and(consumed)
    }
}

fn unpack(archive: &mut dyn Read, folder: &Path, room: &mut SizeBudget) -> io::Result<()> {
    fs::create_dir(folder)?;
    let mut entries = Vec::new();
    for member in tar::Archive::new(archive).entries()? {
        let mut member = match member {
            // umoci omits the padding after the last file. The digest tells that from a damaged layer.
            Err(error) if error.to_string().contains("unexpected EOF during skip") => break,
            member => member.map_err(|error| io::Error::other(format!("it is damaged: {error}")))?,
        };
        let (header, name) = (member.header(), member.path_bytes());
        let target = member.link_name_bytes().unwrap_or_default();
        let kind = match header.entry_type() {
            EntryType::XGlobalHeader => continue,
            EntryType::Directory => Kind::Directory,
            EntryType::Regular if name.ends_with(b"/") => Kind::Directory,
            EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => Kind::File(member.size()),
            EntryType::Symlink => Kind::Symlink(text(&target)?.to_owned()),
            EntryType::Link => Kind::HardLink(inner_path(&target)?),
            EntryType::Char | EntryType::Block | EntryType::Fifo => Kind::Special,
            _ => return Err(wrong(&name, "has an unknown type")),
        };
        room.take(&kind)?;
        // Some writers leave fields empty.
        let entry = Entry {
            path: inner_path(&name)?,
            kind,
            mode: header.mode().unwrap_or(0) & 0o7777,
            uid: header.uid().unwrap_or(0) as u32,
            gid: header.gid().unwrap_or(0) as u32,
            modified: header.mtime().unwrap_or(0).cast_signed(),
        };
        if let Kind::File(size) = entry.kind
            && io::copy(&mut member, &mut File::create(folder.join(entries.len().to_string()))?)? < size
        {
            return Err(wrong(entry.path.as_bytes(), "is damaged: it ends early"));
        }
        entries.push(entry);
    }
    fs::write(folder.join(LIST), serde_json::to_vec(&List { format: FORMAT, entries })?)
}

impl Entry {
    fn name(&self) -> &str {
        &self.path[self.directory().len()..]
    }

    fn directory(&self) -> &str {
        &self.path[..memchr::memrchr(b'/', self.path.as_bytes()).map_or(0, |slash| slash + 1)]
    }

    fn link(&self, target: &str, root: &mut Tree) -> io::Result<()> {
        let found = root.get(target).or_else(|| root.find(target)).filter(|it| !it.content.is_directory());
        let missing = || wrong(self.path.as_bytes(), "is a hard link to no file of the image");
        let linked = found.ok_or_else(missing)?.clone();
        self.siblings(root)?.insert(self.name().to_owned(), linked);
        Ok(())
    }

    /// Replaces what has its name. A directory keeps the entries of an earlier one.
    fn add_to(&self, siblings: &mut BTreeMap<String, Tree>, folder: &str, position: usize) {
        let content = match &self.kind {
            Kind::File(size) => {
                Content::File { size: *size, stored: [folder, &position.to_string()].join("/") }
            }
            Kind::Symlink(target) => Content::Symlink(target.clone()),
            Kind::Directory => {
                siblings
                    .remove(self.name())
                    .filter(|old| old.content.is_directory())
                    .unwrap_or_default()
                    .content
            }
            Kind::Special | Kind::HardLink(_) => return drop(siblings.remove(self.name())),
        };
        let Entry { mode, uid, gid, modified, .. } = *self;
        siblings.insert(self.name().to_owned(), Tree { mode, uid, gid, modified, content });
    }

    /// Returns the entries of its directory, which is created if it is missing.
    fn siblings<'a>(&self, root: &'a mut Tree) -> io::Result<&'a mut BTreeMap<String, Tree>> {
        let path = root.resolve(self.directory());
        let found = path
            .filter(|path| path.matches('/').count() < MAX_DEPTH)
            .and_then(|path| root.directory_mut(&path));
        found.ok_or_else(|| {
            wrong(self.path.as_bytes(), "is below a file or a cycle of links, or nested too deeply")
        })
    }
}

impl List {
    /// Lays the entries over a tree. `folder` has their contents.
    pub(super) fn apply(&self, folder: &str, root: &mut Tree, room: &mut SizeBudget) -> io::Result<()> {
        if self.format != FORMAT {
            return Err(io::Error::other(format!(
                "format {}, this version reads format {FORMAT}",
                self.format
            )));
        }
        // Whiteouts hide only the layers below, wherever they stand.
        for entry in &self.entries {
            room.take(&entry.kind)?;
            if let Some(hidden) = entry.name().strip_prefix(WHITEOUT)
                && let Some(siblings) = root.directory_mut(entry.directory())
            {
                if entry.name() == OPAQUE { siblings.clear() } else { _ = siblings.remove(hidden) }
            }
        }
        let is_visible = |entry: &Entry| !entry.path.is_empty() && !entry.name().starts_with(WHITEOUT);
        let mut entries = self.entries.iter().enumerate().filter(|(_, it)| is_visible(it)).peekable();
        while let Some((position, entry)) = entries.next() {
            if let Kind::HardLink(target) = &entry.kind {
                entry.link(target, root)?;
                continue;
            }
            // Finding the directory takes most of the time, so consecutive entries share that.
            let (directory, siblings) = (entry.directory(), entry.siblings(root)?);
            entry.add_to(siblings, folder, position);
            let is_sibling =
                |it: &Entry| it.directory() == directory && !matches!(it.kind, Kind::HardLink(_));
            while let Some((position, entry)) = entries.next_if(|(_, it)| is_sibling(it)) {
                entry.add_to(siblings, folder, position);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_of_format_1_is_read() {
        let entry = |path, kind| {
            format!(r#"{{"path":"{path}","kind":{kind},"mode":420,"uid":7,"gid":8,"modified":9}}"#)
        };
        let entries = [
            entry("d", r#""directory""#),
            entry("d/f", r#"{"file":3}"#),
            entry("h", r#"{"hard-link":"d/f"}"#),
            entry("l", r#"{"symlink":"../../h"}"#),
        ];
        let list: List =
            serde_json::from_str(&format!(r#"{{"format":1,"entries":[{}]}}"#, entries.join(","))).unwrap();
        let mut root = Tree::default();
        list.apply("/cache", &mut root, &mut { SizeBudget::ALL }).unwrap();
        assert!(
            matches!(&root.find("l").unwrap().content, Content::File { size: 3, stored } if stored == "/cache/1")
        );
    }
}
