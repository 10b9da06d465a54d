//! The external merge: reads sorted runs, in memory and in files, as one.

use std::rc::Rc;

use super::TaskError;
use super::checked_file::CheckedReader;
use crate::protocol::{Cursor, Damaged, Merge};

/// A sorted run in an open file.
pub(super) struct Run {
    pub(super) file: Rc<CheckedReader>,
    pub(super) start: u64,
    pub(super) end: u64,
}

/// A merge in progress.
pub(super) struct ExternalMerge {
    merge: Merge,
    /// The unread rest of each run; `None` for runs in memory.
    files: Vec<Option<Run>>,
    /// The number of bytes to read from a file at a time.
    chunk: usize,
}

impl ExternalMerge {
    pub(super) fn new(chunk: usize) -> ExternalMerge {
        ExternalMerge { merge: Merge::default(), files: Vec::new(), chunk: chunk.max(1) }
    }

    pub(super) fn add_memory(&mut self, run: Vec<u8>) -> Result<(), TaskError> {
        let mut cursor = Cursor::whole(run);
        cursor.advance().map_err(damaged)?;
        self.merge.add(cursor);
        self.files.push(None);
        Ok(())
    }

    pub(super) async fn add_file(&mut self, run: Run) -> Result<(), TaskError> {
        let mut left = run;
        let mut cursor = Cursor::default();
        while !cursor.advance().map_err(damaged)? {
            cursor.push(&read(&mut left, self.chunk).await?);
        }
        self.merge.add(cursor);
        self.files.push(Some(left));
        Ok(())
    }

    /// Returns the pair with the least key; `None` after the last one.
    pub(super) fn pair(&self) -> Option<(&[u8], &[u8])> {
        self.merge.pair()
    }

    /// Moves to the next pair.
    pub(super) async fn advance(&mut self) -> Result<(), TaskError> {
        let Some((index, cursor)) = self.merge.top() else { return Ok(()) };
        while !cursor.advance().map_err(damaged)? {
            let more = match &mut self.files[index] {
                Some(run) => read(run, self.chunk).await?,
                None => Vec::new(),
            };
            cursor.push(&more);
        }
        self.merge.settle();
        Ok(())
    }
}

async fn read(run: &mut Run, chunk: usize) -> Result<Vec<u8>, TaskError> {
    let length = run.end.saturating_sub(run.start).min(chunk as u64) as usize;
    let bytes = run.file.read(run.start, length).await.map_err(TaskError::disk)?;
    run.start += length as u64;
    Ok(bytes)
}

pub(super) fn damaged(damaged: Damaged) -> TaskError {
    TaskError::Failed(None, format!("intermediate data: {damaged}"))
}
