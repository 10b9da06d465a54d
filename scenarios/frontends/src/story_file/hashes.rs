//! Hashes what a story file runs.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use stormglass_checker::Sort;
use stormglass_harness::internal::{Hashes, UNREADABLE, hash_text, recording};
use stormglass_sim::inputs;

use super::setup::Setup;

/// The most bytes of a mount that are hashed, counting a block more for each entry.
const MAX_MOUNTED: u64 = 64 << 20;
const BLOCK: u64 = 4096;

pub(super) fn of(setup: &Setup) -> Hashes {
    let mut hashes = Hashes::from([("story".to_owned(), hash_text(&setup.text[..]))]);
    for member in setup.variants().flat_map(|it| it.nodes.iter().chain(&it.clients)) {
        hashes.extend(member.base.iter().map(|base| (format!("image {}", base.image), base.digests.clone())));
        let sources = member.base.iter().flat_map(|base| &base.sources);
        for source in sources.filter(|it| !recording::is_installed(&it.path)) {
            hashes.entry(format!("file {}", source.name)).or_insert_with_key(|key| {
                // Only the hash is recorded, so that a finding has no copy of a file that no program reads.
                let hash = || hash_tree(&fs::canonicalize(&source.path)?, &mut { MAX_MOUNTED });
                inputs::remember(key, || Ok(hash().unwrap_or_else(|_| UNREADABLE.to_owned())))
                    .unwrap_or_default()
            });
        }
        for command in member.all_commands() {
            let Some(path) = &command.executable else { continue };
            let hash = || inputs::open(path).map_or_else(|_| UNREADABLE.to_owned(), hash_text);
            hashes.entry(format!("program {}", command.name)).or_insert_with(hash);
        }
        for file in member.files.values() {
            hashes
                .entry(format!("file {}", file.source.display()))
                .or_insert_with(|| hash_text(&file.content[..]));
        }
    }
    hashes
}

/// Hashes the names, contents and links at and below a path. Their bytes are taken from `room`.
fn hash_tree(path: &Path, room: &mut u64) -> io::Result<String> {
    let found = fs::symlink_metadata(path)?;
    let size = if found.is_file() { found.len() } else { 0 };
    *room = room.checked_sub(size + BLOCK).ok_or(io::ErrorKind::FileTooLarge)?;
    let mut parts = Vec::new();
    if found.is_file() {
        return File::open(path).map(hash_text);
    } else if found.is_symlink() {
        parts.push(fs::read_link(path)?.display().to_string());
    } else if found.is_dir() {
        for entry in fs::read_dir(path)? {
            let entry = entry?;
            parts.push(format!("{}/{}", entry.file_name().display(), hash_tree(&entry.path(), room)?));
        }
    }
    parts.order();
    Ok(hash_text(parts.join("/").as_bytes()))
}
