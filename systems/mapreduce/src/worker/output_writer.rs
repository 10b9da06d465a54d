//! The output of a reduce task, which is sent to the store in pieces.

use super::{TaskError, Worker};
use crate::message::{Attempt, Bytes, CommitOutput, WriteOutput};

/// Writes the output of an attempt.
pub(super) struct OutputWriter<'a> {
    worker: &'a Worker,
    reduce: u32,
    attempt: Attempt,
    written: u64,
    /// A copy of the output for the observer, if there is one.
    observed: Option<Vec<u8>>,
}

impl<'a> OutputWriter<'a> {
    pub(super) fn new(worker: &'a Worker, reduce: u32, attempt: Attempt) -> OutputWriter<'a> {
        let observed = worker.config.probe.ghost(|_| Vec::new());
        OutputWriter { worker, reduce, attempt, written: 0, observed }
    }

    /// Sends `bytes` to the store and clears them.
    pub(super) async fn write(&mut self, bytes: &mut Vec<u8>) -> Result<(), TaskError> {
        for piece in bytes.chunks(self.worker.config.chunk.max(1)) {
            self.send(piece).await?;
        }
        if let Some(observed) = &mut self.observed {
            observed.extend_from_slice(bytes);
        }
        bytes.clear();
        Ok(())
    }

    async fn send(&mut self, piece: &[u8]) -> Result<(), TaskError> {
        let (reduce, attempt, offset) = (self.reduce, self.attempt, self.written);
        let request =
            WriteOutput { job: self.worker.job(), reduce, attempt, offset, bytes: Bytes(piece.to_vec()) };
        self.worker.ask_store(&request).await?;
        self.written += piece.len() as u64;
        Ok(())
    }

    /// Completes the output. Returns the copy for the observer.
    pub(super) async fn finish(&mut self) -> Result<Option<Vec<u8>>, TaskError> {
        // An empty output needs a file, too.
        if self.written == 0 {
            self.send(&[]).await?;
        }
        Ok(self.observed.take())
    }

    /// Makes it the output of the task.
    pub(super) async fn commit(self) -> Result<(), TaskError> {
        let (reduce, attempt, length) = (self.reduce, self.attempt, self.written);
        self.worker.ask_store(&CommitOutput { job: self.worker.job(), reduce, attempt, length }).await
    }
}
