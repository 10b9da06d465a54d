//! okaywal as the log of a map, whose checkpoints replace a file.

use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::sync::{Arc, Mutex};

use okaywal::{Configuration, Entry, EntryId, LogManager, SegmentReader, WriteAheadLog};

use super::model::{self, Change, Rows};
use super::{FOLDER, Store, has};
use crate::Result;

pub struct Okaywal {
    log: WriteAheadLog,
    rows: Arc<Mutex<Rows>>,
}

#[derive(Debug)]
struct Manager {
    rows: Arc<Mutex<Rows>>,
    checkpoint: Checkpoint,
}

#[derive(Debug, Default)]
struct Checkpoint {
    last: EntryId,
    rows: Rows,
}

impl Checkpoint {
    fn load() -> io::Result<Checkpoint> {
        let mut checkpoint = Checkpoint::default();
        let bytes = match std::fs::read(format!("{FOLDER}/checkpoint")) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(checkpoint),
            bytes => bytes?,
        };
        // The process before may have crashed between the rename and this sync.
        File::open(FOLDER)?.sync_all()?;
        let (last, rows) = bytes.split_first_chunk().expect("a checkpoint is whole");
        checkpoint.last = EntryId(u64::from_be_bytes(*last));
        model::apply(&mut checkpoint.rows, model::decode(rows));
        Ok(checkpoint)
    }

    fn save(&self) -> io::Result<()> {
        let mut file = File::create(format!("{FOLDER}/new"))?;
        file.write_all(&[&self.last.0.to_be_bytes()[..], &model::encode_rows(self.rows.clone())].concat())?;
        file.sync_all()?;
        std::fs::rename(format!("{FOLDER}/new"), format!("{FOLDER}/checkpoint"))?;
        File::open(FOLDER)?.sync_all()
    }
}

/// Applies a log entry to `rows`, unless the checkpoint already contains it. Skips a truncated entry, as okaywal's documentation asks.
fn replay(entry: &mut Entry<'_>, checkpoint: EntryId, rows: &mut Rows) -> io::Result<()> {
    let chunks = match entry.read_all_chunks() {
        Err(error) if matches!(error.kind(), ErrorKind::UnexpectedEof | ErrorKind::InvalidData) => None,
        chunks => chunks?,
    };
    if entry.id() > checkpoint {
        chunks.iter().flatten().for_each(|chunk| model::apply(rows, model::decode(chunk)));
    }
    Ok(())
}

impl LogManager for Manager {
    fn recover(&mut self, entry: &mut Entry<'_>) -> io::Result<()> {
        replay(entry, self.checkpoint.last, &mut self.rows.lock().unwrap())
    }

    fn checkpoint_to(
        &mut self,
        last: EntryId,
        entries: &mut SegmentReader,
        _: &WriteAheadLog,
    ) -> io::Result<()> {
        while let Some(mut entry) = entries.read_entry()? {
            replay(&mut entry, self.checkpoint.last, &mut self.checkpoint.rows)?;
        }
        self.checkpoint.last = self.checkpoint.last.max(last);
        self.checkpoint.save()
    }
}

impl Store for Okaywal {
    fn open(variant: u64) -> Result<Self> {
        let checkpoint = Checkpoint::load()?;
        let rows = Arc::new(Mutex::new(checkpoint.rows.clone()));
        let log = Configuration::default_for(format!("{FOLDER}/log"))
            .preallocate_bytes(64 << 10)
            .checkpoint_after_bytes(if has(variant, 0) { 8 << 10 } else { 48 << 10 })
            .open(Manager { rows: rows.clone(), checkpoint })?;
        Ok(Okaywal { log, rows })
    }

    fn commit(&self, changes: &[Change]) -> Result<bool> {
        let (mut entry, bytes) = (self.log.begin_entry()?, model::encode(changes));
        entry.write_chunk(&bytes)?;
        entry.commit()?;
        model::apply(&mut self.rows.lock().unwrap(), model::decode(&bytes));
        Ok(true)
    }

    fn read(&self) -> Result<Rows> {
        Ok(self.rows.lock().unwrap().clone())
    }

    fn close(self) -> Result {
        Ok(self.log.shutdown()?)
    }
}
