//! The log of a server, in a file: a line of JSON for each change.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::ops::RangeBounds;
use std::sync::{Arc, Mutex};

use openraft::storage::{LogFlushed, LogState, RaftLogStorage};
use openraft::{AnyError, Entry, LogId, OptionalSend, RaftLogReader, StorageError, StorageIOError, Vote};
use serde::{Deserialize, Serialize};

use super::Types;
use crate::Mistake;

#[derive(Serialize, Deserialize)]
enum Change {
    Vote(Vote<u64>),
    Append(Vec<Entry<Types>>),
    Truncate(u64),
    Purge(LogId<u64>),
}

#[derive(Default)]
struct Content {
    vote: Option<Vote<u64>>,
    entries: BTreeMap<u64, Entry<Types>>,
    purged: Option<LogId<u64>>,
}

impl Content {
    fn apply(&mut self, change: Change) {
        match change {
            Change::Vote(vote) => self.vote = Some(vote),
            Change::Append(entries) => {
                self.entries.extend(entries.into_iter().map(|entry| (entry.log_id.index, entry)));
            }
            Change::Truncate(from) => drop(self.entries.split_off(&from)),
            Change::Purge(end) => {
                self.entries = self.entries.split_off(&(end.index + 1));
                self.purged = Some(end);
            }
        }
    }
}

#[derive(Clone)]
pub(super) struct Log {
    content: Arc<Mutex<Content>>,
    file: Arc<Mutex<File>>,
    mistake: Mistake,
}

impl Log {
    /// Opens the file. An incomplete last line was never acknowledged.
    pub(super) fn open(mistake: Mistake) -> io::Result<Log> {
        let text = match std::fs::read("log.jsonl") {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            text => text?,
        };
        let complete = text.iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1);
        let mut content = Content::default();
        for line in text[..complete].split_inclusive(|byte| *byte == b'\n') {
            content.apply(serde_json::from_slice(line)?);
        }
        let file = OpenOptions::new().create(true).append(true).open("log.jsonl")?;
        file.set_len(complete as u64)?;
        File::open(".")?.sync_all()?;
        Ok(Log { content: Arc::new(Mutex::new(content)), file: Arc::new(Mutex::new(file)), mistake })
    }

    async fn write(&self, change: Change) -> Result<(), StorageError<u64>> {
        let (file, mistake) = (self.file.clone(), self.mistake);
        let mut line = serde_json::to_vec(&change).map_err(|error| failed(&error))?;
        line.push(b'\n');
        let writing = tokio::task::spawn_blocking(move || {
            let mut file = file.lock().expect("no panic");
            file.write_all(&line)?;
            if mistake == Mistake::NoSync { Ok(()) } else { file.sync_data() }
        });
        writing.await.map_err(|error| failed(&error))?.map_err(|error| failed(&error))?;
        self.content.lock().expect("no panic").apply(change);
        Ok(())
    }
}

fn failed(error: &(impl std::error::Error + 'static)) -> StorageError<u64> {
    StorageIOError::write(AnyError::new(error)).into()
}

impl RaftLogReader<Types> for Log {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: R,
    ) -> Result<Vec<Entry<Types>>, StorageError<u64>> {
        let content = self.content.lock().expect("no panic");
        Ok(content.entries.range(range).map(|(_, entry)| entry.clone()).collect())
    }
}

impl RaftLogStorage<Types> for Log {
    type LogReader = Log;

    async fn get_log_state(&mut self) -> Result<LogState<Types>, StorageError<u64>> {
        let content = self.content.lock().expect("no panic");
        let last = content.entries.values().next_back().map(|entry| entry.log_id);
        Ok(LogState { last_purged_log_id: content.purged, last_log_id: last.or(content.purged) })
    }

    async fn get_log_reader(&mut self) -> Log {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote<u64>) -> Result<(), StorageError<u64>> {
        self.write(Change::Vote(*vote)).await
    }

    async fn read_vote(&mut self) -> Result<Option<Vote<u64>>, StorageError<u64>> {
        Ok(self.content.lock().expect("no panic").vote)
    }

    async fn append<I>(&mut self, entries: I, done: LogFlushed<Types>) -> Result<(), StorageError<u64>>
    where
        I: IntoIterator<Item = Entry<Types>> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries = entries.into_iter().collect();
        self.write(Change::Append(entries)).await?;
        done.log_io_completed(Ok(()));
        Ok(())
    }

    async fn truncate(&mut self, from: LogId<u64>) -> Result<(), StorageError<u64>> {
        self.write(Change::Truncate(from.index)).await
    }

    async fn purge(&mut self, end: LogId<u64>) -> Result<(), StorageError<u64>> {
        self.write(Change::Purge(end)).await
    }
}
