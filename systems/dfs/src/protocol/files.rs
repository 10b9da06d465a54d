//! The files of the server, and the calls that it has executed.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use stormglass_base::storage::journal::Logged;

use crate::bugs::{Bug, Bugs};
use crate::message::{Action, ChangeFile, File, WriteId};

/// A record in the log of the server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// A call was executed: its identity, whether it was possible, and the files that it has changed.
    Executed(WriteId, bool, Vec<(String, Option<File>)>),
    /// All files, and the number of the last change.
    Files(BTreeMap<String, File>, u64),
}

/// The files, and the last call of each client with its result: clients repeat a call whose reply was lost, and a file cannot be
/// removed twice.
#[derive(Debug, Default)]
pub struct Files {
    files: BTreeMap<String, File>,
    executed: BTreeMap<u64, (u64, bool)>,
    /// The number of the last change.
    last: u64,
    bugs: Bugs,
}

impl Files {
    /// Creates an empty directory.
    pub fn new(bugs: Bugs) -> Files {
        Files { bugs, ..Files::default() }
    }

    /// Returns a file.
    pub fn get(&self, path: &str) -> Option<&File> {
        self.files.get(path)
    }

    /// Returns the number of the last change.
    pub fn last(&self) -> u64 {
        self.last
    }

    /// Returns the result of a call that was executed already.
    pub fn executed(&self, id: WriteId) -> Option<bool> {
        let (number, result) = self.executed.get(&id.session)?;
        // A client waits for each call, or has given it up: a reply to an earlier one does not matter.
        (*number >= id.number && !self.bugs.has(Bug::ExecutesAgain)).then_some(*result)
    }

    /// Executes a call. Returns what must be durable before the reply.
    pub fn execute(&mut self, ChangeFile { id, path, action }: ChangeFile) -> (bool, Record) {
        let file = |content| Some(File { version: self.last, content });
        let found = self.files.get(&path);
        let changes = match (action, found) {
            (Action::Write(content), _) => vec![(path, file(content))],
            (Action::Create, None) => vec![(path, file(String::new()))],
            (Action::Remove, Some(_)) => vec![(path, None)],
            (Action::Rename(to), Some(found)) => {
                let moved = (to, file(found.content.clone()));
                if moved.0 == path { vec![moved] } else { vec![(path, None), moved] }
            }
            (Action::Create, Some(_)) | (Action::Remove | Action::Rename(_), None) => Vec::new(),
        };
        let record = Record::Executed(id, !changes.is_empty(), changes);
        self.replay(record.clone());
        (self.executed.get(&id.session).is_some_and(|(_, result)| *result), record)
    }
}

impl Logged for Files {
    type Record = Record;

    fn replay(&mut self, record: Record) {
        match record {
            Record::Executed(id, result, changes) => {
                self.last += u64::from(result);
                self.executed.insert(id.session, (id.number, result));
                for (path, file) in changes {
                    match file {
                        Some(file) => _ = self.files.insert(path, file),
                        None => _ = self.files.remove(&path),
                    }
                }
            }
            Record::Files(files, last) => (self.files, self.last) = (files, last),
        }
    }

    fn snapshot(&self) -> Vec<Record> {
        let executed = self.executed.iter().map(|(session, (number, result))| {
            Record::Executed(WriteId { session: *session, number: *number }, *result, Vec::new())
        });
        // The files are last: they have the number of the last change.
        executed.chain([Record::Files(self.files.clone(), self.last)]).collect()
    }
}
