//! What a power loss has taken, in sentences.

use std::collections::BTreeMap;
use std::rc::Rc;

use super::attributes::{Attributes, Volume};
use super::tree::{Ino, Kind, ROOT, Tree};
use crate::model::collect::CollectByInsert;
use crate::text::preview;

/// The length above which the content of a file is not compared.
const LARGEST: u64 = 64 << 20;

/// The files and directories before a power loss.
pub(super) struct Before {
    paths: BTreeMap<Rc<str>, Ino>,
    /// The content of the files with unsynced changes.
    unsynced: BTreeMap<Ino, Vec<u8>>,
    /// The directories without entries, whose loss is not worth a sentence.
    empty: Vec<Ino>,
    directories: Vec<Ino>,
    attributes: BTreeMap<Ino, Attributes>,
}

/// Returns all paths but those of a tmpfs, which no sync would have saved.
fn paths(tree: &Tree) -> BTreeMap<Rc<str>, Ino> {
    let mut paths = BTreeMap::new();
    for (ino, node) in tree.nodes.iter().filter(|(_, node)| node.attributes.volume != Volume::Memory) {
        for place in &node.places {
            let above = if place.dir == ROOT { "" } else { tree.path(place.dir) };
            paths.insert(format!("{above}/{}", place.name).into(), *ino);
        }
    }
    paths
}

impl Before {
    pub(super) fn of(tree: &Tree) -> Before {
        let mut before = Before {
            paths: paths(tree),
            unsynced: BTreeMap::new(),
            empty: Vec::new(),
            directories: Vec::new(),
            attributes: tree.nodes.iter().map(|(ino, node)| (*ino, node.attributes)).collect_by_insert(),
        };
        for (ino, node) in &tree.nodes {
            match &node.kind {
                Kind::File(pages) if !pages.is_settled() && pages.len() <= LARGEST => {
                    before.unsynced.insert(*ino, pages.content());
                }
                Kind::Directory(directory) if directory.names.is_empty() => before.empty.push(*ino),
                Kind::Directory(_) => before.directories.push(*ino),
                _ => {}
            }
        }
        before
    }

    /// Returns a sentence for each difference to the tree after the power loss.
    pub(super) fn losses(&self, tree: &Tree) -> Vec<String> {
        let after = paths(tree);
        let has_parent = |paths: &BTreeMap<Rc<str>, Ino>, path: &str| {
            path.rsplit_once('/').is_none_or(|(above, _)| above.is_empty() || paths.contains_key(above))
        };
        let mut losses = Vec::new();
        for (path, ino) in self.paths.iter().filter(|(path, _)| has_parent(&after, path)) {
            let old_name =
                after.iter().find(|(other, its)| *its == ino && self.paths.get(*other) != Some(ino));
            let unsynced = "its directory was never synced after";
            losses.extend(match (after.get(path), old_name) {
                (Some(same), _) if same == ino => {
                    self.lost_content(tree, path, *ino).or_else(|| self.lost_permissions(tree, path, *ino))
                }
                (Some(_), _) => Some(format!("{path} is the old file again: {unsynced} it was replaced")),
                (None, Some((old, _))) => Some(format!("{path} is {old} again: {unsynced} the rename")),
                (None, None) if self.empty.contains(ino) => None,
                (None, None) if self.directories.contains(ino) => Some(format!(
                    "{path} is gone with all in it: the directory above was never synced after it was created"
                )),
                (None, None) => Some(format!("{path} is gone: {unsynced} it was created")),
            });
        }
        for (path, ino) in after.iter().filter(|(path, _)| !self.paths.contains_key(*path)) {
            if has_parent(&self.paths, path) && !self.paths.values().any(|other| other == ino) {
                losses.push(format!("{path} is back: its directory was never synced after it was removed"));
            }
        }
        losses
    }

    fn lost_permissions(&self, tree: &Tree, path: &str, ino: Ino) -> Option<String> {
        (*self.attributes.get(&ino)? != tree.node(ino).attributes)
            .then(|| format!("{path} has its old mode or owner again: it was never synced after the change"))
    }

    fn lost_content(&self, tree: &Tree, path: &str, ino: Ino) -> Option<String> {
        let before = self.unsynced.get(&ino)?;
        let after = tree.file(ino).ok().filter(|pages| pages.len() <= LARGEST)?.content();
        let same = before.iter().zip(&after).take_while(|(one, other)| one == other).count();
        let lost = preview(&before[same..]);
        Some(match (same == before.len(), same == after.len()) {
            (true, true) => return None,
            (true, false) => {
                format!("{path} has its old end again: it was never synced after it was truncated")
            }
            (false, true) if same == 0 => {
                format!("{path} is empty: it was never synced after the write of {lost}")
            }
            (false, true) => format!(
                "{path} lost its end, from byte {same}: it was never synced after the write of {lost}"
            ),
            (false, false) => format!(
                "{path} has {} at byte {same}: it was never synced after the write of {lost}",
                preview(&after[same..])
            ),
        })
    }
}
