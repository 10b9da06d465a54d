//! The files in a history: signed tables, and what pending operations add to them.

use crate::bugs::{Bug, Bugs};
use crate::message::{Certificate, Entry, Handle, Pending, Principal, Table, Version, Versions};

/// The history before an operation, as its user has accepted it.
#[derive(Debug, Clone)]
pub struct View {
    /// The operation.
    pub version: Version,
    pub(super) versions: Versions,
    pub(super) bugs: Bugs,
}

impl View {
    /// Returns what the server has said about the history.
    pub fn versions(&self) -> &Versions {
        &self.versions
    }

    /// Returns the newest signed table of a principal; the default if there is none.
    pub fn handle(&self, owner: Principal) -> Handle {
        let structures = self.versions.structures.values();
        let handles = structures.filter_map(|structure| structure.value.handles.get(&owner));
        handles.max_by_key(|handle| handle.position).copied().unwrap_or_default()
    }

    /// Adds to a signed table what pending operations have changed since. It is what they will sign, too.
    pub fn complete(&self, owner: Principal, handle: Handle, table: &mut Table) {
        let later =
            self.versions.pending.iter().filter(|pending| pending.version.position() > handle.position);
        for Pending { certificate, .. } in later.filter(|_| !self.bugs.has(Bug::IgnoresPending)) {
            apply(table, owner, certificate.by, &certificate.value);
        }
    }

    /// Returns whether the user who wrote a file has only announced this. It may have been told another history, and must sign this
    /// one before others read the file.
    pub fn is_pending(&self, entry: &Entry) -> bool {
        !self.bugs.has(Bug::ReadsPending)
            && self
                .versions
                .pending
                .iter()
                .any(|Pending { version, .. }| (version.user, version.number) == (entry.user, entry.number))
    }
}

/// Adds the changes of an operation to the table of a principal.
pub fn apply(table: &mut Table, owner: Principal, user: u32, certificate: &Certificate) {
    for change in certificate.changes.iter().filter(|change| change.file.owner == owner) {
        let entry = Entry { user, number: certificate.number, inode: change.inode };
        table.insert(change.file.name.clone(), entry);
    }
}
