//! raft-log as the log of a map, with small chunks, a small cache, truncation and purging.

use std::io;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, Mutex, MutexGuard};

use raft_log::api::raft_log_writer::RaftLogWriter;
use raft_log::{Config, Types};

use super::model::{self, Change, Rows};
use super::{FOLDER, Store, has};
use crate::{Result, below};

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Plain;

impl Types for Plain {
    /// The term and the index.
    type LogId = (u64, u64);
    type LogPayload = Vec<u8>;
    type Vote = (u64, u64);
    type UserData = String;
    type Callback = SyncSender<io::Result<()>>;

    fn log_index(id: &Self::LogId) -> u64 {
        id.1
    }

    fn payload_size(payload: &Vec<u8>) -> u64 {
        payload.len() as u64
    }
}

pub type Log = raft_log::RaftLog<Plain>;

pub struct RaftLog(Mutex<Log>);

/// Appends an entry in the term of the vote, and returns its ID.
fn append(log: &mut Log, payload: Vec<u8>) -> Result<(u64, u64)> {
    let state = log.log_state();
    let id = (state.vote().map_or(0, |vote| vote.0), Plain::next_log_index(state.last()));
    log.append([(id, payload)])?;
    Ok(id)
}

fn flush(mut log: MutexGuard<'_, Log>) -> Result {
    let (sender, receiver) = sync_channel(1);
    log.flush(true, Some(sender))?;
    drop(log);
    Ok(receiver.recv()??)
}

fn replay(log: &Log) -> Result<Rows> {
    let mut rows = Rows::new();
    for entry in log.read(0, u64::MAX) {
        model::apply(&mut rows, model::decode(&entry?.1));
    }
    Ok(rows)
}

impl Store for RaftLog {
    fn open(variant: u64) -> Result<Self> {
        let mut config = Config::new(FOLDER);
        config.wal.read_buffer_size = Some(64 << 10);
        config.wal.chunk_max_records = Some(if has(variant, 0) { 5 } else { 30 });
        config.log_cache_max_items = has(variant, 1).then_some(3);
        Ok(RaftLog(Mutex::new(Log::open(Arc::new(config))?)))
    }

    fn commit(&self, changes: &[Change]) -> Result<bool> {
        let mut log = self.0.lock().unwrap();
        append(&mut log, model::encode(changes))?;
        flush(log).map(|()| true)
    }

    fn read(&self) -> Result<Rows> {
        replay(&self.0.lock().unwrap())
    }

    fn tidy(&self) -> Result {
        let mut log = self.0.lock().unwrap();
        let Some(&last) = log.log_state().last() else { return Ok(()) };
        if below(2) == 0 {
            // An entry with all rows replaces those before it.
            let rows = replay(&log)?;
            append(&mut log, model::encode_rows(rows))?;
            log.purge(last)?;
        } else {
            // The leader of a new term removes entries of the one before.
            for _ in 0..=below(6) {
                append(&mut log, Vec::new())?;
            }
            let term = log.log_state().vote().map_or(0, |vote| vote.0);
            log.save_vote((term + 1, 1))?;
            log.truncate(last.1 + 1)?;
        }
        flush(log)
    }
}
