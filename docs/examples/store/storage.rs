//! The storage that omnipaxos needs: its state in memory, and a file with one synced line for each change.

use std::fs::{self, File};
use std::io::{self, Write};

use omnipaxos::ballot_leader_election::Ballot;
use omnipaxos::storage::{NoSnapshot, StopSign, Storage, StorageOp, StorageResult};
use serde::{Deserialize, Serialize};

use super::replica::Command;

const PATH: &str = "journal";

/// One atomic change: the log is cut to `kept` entries and extended, and the other fields are replaced.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Change {
    kept: usize,
    entries: Vec<Command>,
    promise: Option<Ballot>,
    accepted_round: Option<Ballot>,
    decided: usize,
}

pub struct Journal {
    file: File,
    log: Vec<Command>,
    /// The change that would leave everything as it is.
    current: Change,
}

impl Journal {
    pub fn open() -> io::Result<Journal> {
        let file = File::options().create(true).append(true).open(PATH)?;
        let mut journal = Journal { file, log: Vec::new(), current: Change::default() };
        let mut length = 0;
        for line in fs::read(PATH)?.split_inclusive(|byte| *byte == b'\n') {
            // A power loss may have torn the last line.
            let Some(Ok(change)) = line.strip_suffix(b"\n").map(serde_json::from_slice) else { break };
            journal.apply(change);
            length += line.len() as u64;
        }
        journal.file.set_len(length)?;
        journal.file.sync_all()?;
        File::open(".")?.sync_all()?;
        Ok(journal)
    }

    fn apply(&mut self, mut change: Change) {
        self.log.truncate(change.kept);
        self.log.append(&mut change.entries);
        self.current = Change { kept: self.log.len(), ..change };
    }
}

impl Storage<Command> for Journal {
    fn write_atomically(&mut self, ops: Vec<StorageOp<Command>>) -> StorageResult<()> {
        let mut change = self.current.clone();
        for op in ops {
            match op {
                StorageOp::AppendEntry(entry) => change.entries.push(entry),
                StorageOp::AppendEntries(entries) => change.entries.extend(entries),
                StorageOp::AppendOnPrefix(prefix, entries) => {
                    change.entries.truncate(prefix.saturating_sub(change.kept));
                    change.entries.extend(entries);
                    change.kept = change.kept.min(prefix);
                }
                StorageOp::SetPromise(ballot) => change.promise = Some(ballot),
                StorageOp::SetAcceptedRound(ballot) => change.accepted_round = Some(ballot),
                StorageOp::SetDecidedIndex(index) => change.decided = index,
                // The store neither compacts its log nor changes its members.
                _ => {}
            }
        }
        self.file.write_all((serde_json::to_string(&change)? + "\n").as_bytes())?;
        self.file.sync_data()?;
        self.apply(change);
        Ok(())
    }

    fn append_entry(&mut self, entry: Command) -> StorageResult<()> {
        self.write_atomically(vec![StorageOp::AppendEntry(entry)])
    }

    fn append_entries(&mut self, entries: Vec<Command>) -> StorageResult<()> {
        self.write_atomically(vec![StorageOp::AppendEntries(entries)])
    }

    fn append_on_prefix(&mut self, prefix: usize, entries: Vec<Command>) -> StorageResult<()> {
        self.write_atomically(vec![StorageOp::AppendOnPrefix(prefix, entries)])
    }

    fn set_promise(&mut self, ballot: Ballot) -> StorageResult<()> {
        self.write_atomically(vec![StorageOp::SetPromise(ballot)])
    }

    fn set_accepted_round(&mut self, ballot: Ballot) -> StorageResult<()> {
        self.write_atomically(vec![StorageOp::SetAcceptedRound(ballot)])
    }

    fn set_decided_idx(&mut self, index: usize) -> StorageResult<()> {
        self.write_atomically(vec![StorageOp::SetDecidedIndex(index)])
    }

    fn get_promise(&self) -> StorageResult<Option<Ballot>> {
        Ok(self.current.promise)
    }

    fn get_accepted_round(&self) -> StorageResult<Option<Ballot>> {
        Ok(self.current.accepted_round)
    }

    fn get_decided_idx(&self) -> StorageResult<usize> {
        Ok(self.current.decided)
    }

    fn get_log_len(&self) -> StorageResult<usize> {
        Ok(self.log.len())
    }

    fn get_entries(&self, from: usize, to: usize) -> StorageResult<Vec<Command>> {
        Ok(self.log.get(from..to).unwrap_or_default().to_vec())
    }

    fn get_suffix(&self, from: usize) -> StorageResult<Vec<Command>> {
        self.get_entries(from, self.log.len())
    }

    fn set_stopsign(&mut self, _: Option<StopSign>) -> StorageResult<()> {
        Err("the members never change".into())
    }

    fn get_stopsign(&self) -> StorageResult<Option<StopSign>> {
        Ok(None)
    }

    fn trim(&mut self, _: usize) -> StorageResult<()> {
        Err("the log is never compacted".into())
    }

    fn set_compacted_idx(&mut self, index: usize) -> StorageResult<()> {
        self.trim(index)
    }

    fn get_compacted_idx(&self) -> StorageResult<usize> {
        Ok(0)
    }

    fn set_snapshot(&mut self, _: Option<NoSnapshot>) -> StorageResult<()> {
        Err("the store has no snapshots".into())
    }

    fn get_snapshot(&self) -> StorageResult<Option<NoSnapshot>> {
        Ok(None)
    }
}
