//! Says which files a fault has left.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use stormglass_harness::internal::sweep::relative_path;
use stormglass_harness::internal::{hash_text, printable};
use stormglass_sim::{NodeId, World};

/// Larger files are compared by their lengths alone.
const MAX_COMPARED: u64 = 1 << 20;

/// What a node creates for itself when it boots.
const OF_SYSTEM: [&str; 4] = ["/dev", "/run/shm", "/var/lock", "/var/run"];

const MAX_LINES: usize = 20;

/// The files that a node has written, at one moment.
pub(in crate::exec) struct Files(BTreeMap<PathBuf, Content>);

#[derive(PartialEq)]
struct Content {
    length: u64,
    hash: Option<String>,
}

impl Files {
    pub(in crate::exec) fn of(world: World, node: NodeId) -> Files {
        let paths = world.files_under(node, Path::new("/"));
        let read = |path: PathBuf| {
            let length = world.disk(node, |disk| disk.metadata(&path)).ok()?.len();
            let bytes = (length <= MAX_COMPARED).then(|| world.disk(node, |disk| disk.content(&path)).ok());
            Some((path, Content { length, hash: bytes.flatten().map(|bytes| hash_text(&bytes[..])) }))
        };
        Files(
            paths
                .into_iter()
                .filter(|path| !OF_SYSTEM.iter().any(|it| path.starts_with(it)))
                .filter_map(read)
                .collect(),
        )
    }

    /// Lists the files that differ from `first`, or from `whole`, which they were right before a power loss. Those that
    /// the power loss has changed come first. Each line begins with a line break.
    pub(in crate::exec) fn describe(&self, first: &Files, whole: Option<&Files>, folder: &Path) -> String {
        let whole = whole.unwrap_or(self);
        let (mut damaged, mut changed) = (Vec::new(), Vec::new());
        for path in BTreeSet::from_iter([first, whole, self].into_iter().flat_map(|files| files.0.keys())) {
            let [first, whole, left] = [first, whole, self].map(|files| files.0.get(path));
            let state = left.map_or("gone".to_owned(), |left| format!("{} bytes", left.length));
            let line = format!("{}: {state}", relative_path(&path.to_string_lossy(), folder));
            match (whole, first) {
                _ if whole == left && first == left => {}
                (_, None) if whole == left => changed.push(line),
                (_, Some(first)) if whole == left && left.is_some_and(|left| left.length == first.length) => {
                    changed.push(format!("{line}, rewritten"));
                }
                (_, Some(first)) if whole == left => {
                    changed.push(format!("{line}; {} bytes before the program", first.length));
                }
                (None, _) => damaged.push(format!("{line}; the power loss has brought it back")),
                (Some(whole), _) if left.is_some_and(|left| left.length == whole.length) => {
                    damaged.push(format!("{line}; the power loss has changed its content"));
                }
                (Some(whole), _) => {
                    damaged.push(format!("{line}; {} bytes before the power loss", whole.length))
                }
            }
        }
        let mut lines = [damaged, changed].concat();
        if lines.is_empty() {
            return "\nit has left all files as they were".to_owned();
        }
        if lines.len() > MAX_LINES {
            let more = lines.split_off(MAX_LINES - 1).len();
            lines.push(format!("and {more} more"));
        }
        let lines: String = lines.iter().map(|line| format!("\n- {}", printable(line))).collect();
        format!("\nthe files that it has left:{lines}")
    }
}
