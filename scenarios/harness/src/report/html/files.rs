//! Collects one node's file operations from a trace, and picks those that may explain its failure.

use super::{EventKind, Trace};

/// The maximum number of a node's latest reads that are suspected of causing its failure.
const LAST_READ: usize = 2;

/// The most changes in the history of a file.
const HISTORY: usize = 4;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum FileEffect {
    /// It opens or reads the file.
    Reads,
    Creates,
    /// It truncates, replaces or deletes the file.
    Discards,
    /// It writes or syncs.
    Changes,
}

pub(super) struct FileOperation {
    pub(super) event: usize,
    pub(super) path: String,
    /// The former path of a file that is renamed.
    pub(super) from: Option<String>,
    pub(super) effect: FileEffect,
}

pub(super) struct FileActivity {
    /// The operations of one node up to an event, in order.
    pub(super) operations: Vec<FileOperation>,
}

impl FileActivity {
    pub(super) fn of(trace: &Trace<'_>, node: usize, end: usize) -> Self {
        let mut operations = Vec::new();
        let mut from = None;
        for (event, _) in
            trace.of_kind(EventKind::Disk).filter(|(index, event)| event.node == node && *index <= end)
        {
            let detail = trace.detail(event);
            let effect = match (&*detail.op, &*detail.message) {
                // A rename is two events: this one has the old path, and `rename_to` the new one.
                ("rename", _) => {
                    from = Some(detail.path.into_owned());
                    continue;
                }
                ("open", "created") => FileEffect::Creates,
                ("open", "truncated") | ("set_len" | "rename_to" | "remove_file", _) => FileEffect::Discards,
                ("open" | "read", _) => FileEffect::Reads,
                ("write" | "sync_file" | "sync_dir" | "sync_everything", _) => FileEffect::Changes,
                _ => continue,
            };
            operations.push(FileOperation {
                event,
                path: detail.path.into_owned(),
                from: from.take(),
                effect,
            });
        }
        Self { operations }
    }

    /// Returns whether the node has tried to read `path`, or a file below it, after an event.
    pub(super) fn is_read_after(&self, path: &str, event: usize) -> bool {
        let is_below = |other: &str| std::path::Path::new(other).starts_with(path);
        // A program that finds no file may create a new one.
        let may_read = |op: &FileOperation| matches!(op.effect, FileEffect::Reads | FileEffect::Creates);
        self.operations.iter().any(|op| op.event > event && may_read(op) && is_below(&op.path))
    }

    /// Returns the latest reads of the files that `witness` names. If it names none, returns the latest reads that no
    /// change to a file has followed.
    pub(super) fn suspect_reads(&self, witness: &str) -> Vec<&FileOperation> {
        let words: Vec<_> = witness.split(|c: char| !c.is_alphanumeric() && !"._-".contains(c)).collect();
        let is_named = |op: &&FileOperation| name(&op.path).contains('.') && words.contains(&name(&op.path));
        let is_read = |op: &&FileOperation| op.effect == FileEffect::Reads;
        let mut reads: Vec<_> = self.operations.iter().rev().filter(is_read).filter(is_named).collect();
        if reads.is_empty() {
            reads.extend(self.operations.iter().rev().take_while(is_read));
        }
        reads.dedup_by_key(|op| &op.path);
        reads.truncate(LAST_READ);
        reads
    }

    /// Returns the last changes of a file before an event, the latest first. It follows the file through renames.
    pub(super) fn history<'a>(&'a self, mut path: &'a str, before: usize) -> Vec<&'a FileOperation> {
        let mut changes = Vec::new();
        for change in
            self.operations.iter().rev().filter(|op| op.event < before && op.effect != FileEffect::Reads)
        {
            if change.path == path {
                changes.push(change);
                path = change.from.as_deref().unwrap_or(path);
                if change.effect == FileEffect::Creates || changes.len() == HISTORY {
                    break;
                }
            }
        }
        changes
    }

    /// Returns what has last discarded the content of a file before a read. A file of the same name in another folder
    /// counts too, since backups and checkpoints are often hard links.
    pub(super) fn last_discard(&self, read: &FileOperation) -> Option<&FileOperation> {
        self.operations.iter().rfind(|op| {
            op.event < read.event && op.effect == FileEffect::Discards && name(&op.path) == name(&read.path)
        })
    }
}

fn name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}
