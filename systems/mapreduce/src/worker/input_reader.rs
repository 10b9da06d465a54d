//! The input of a map task, read from the worker's own disk if it is there (§3.4), or else from the store.

use std::io::Read;

use stormglass_sim::fs::File;
use stormglass_sim::net::rpc;
use stormglass_sim::node::is_simulated;
use stormglass_sim::sometimes;
use stormglass_sim::time::{Instant, sleep};

use super::{TaskError, Worker};
use crate::message::{Input, ReadInput, Split};
use crate::store::real_version;

/// Up to this length, a real file is read at once on the worker's thread. Passing each operation on it to the
/// thread pool would cost more than mapping it.
const SMALL: u64 = 64 << 10;

/// An open input file.
pub(super) enum InputReader {
    Local(File),
    /// The content of a small local file.
    Loaded(Vec<u8>),
    /// The index of the file among the job's inputs.
    Store(u32),
}

impl InputReader {
    pub(super) async fn open(worker: &Worker, input: &Input, split: Split) -> InputReader {
        let has_copy = input.copies.contains(&worker.address);
        let is_local = worker.config.near_store || has_copy;
        // A worker's copy has a different version than the original, so it is not compared. Any other file whose
        // version differs is read through the store, which decides whether the input has changed.
        let is_original = || {
            has_copy || input.version == 0 || real_version(&input.path).is_none_or(|now| now == input.version)
        };
        sometimes!(is_local, "mapreduce: a map reads its input from its own disk");
        if is_local && input.length <= SMALL && !is_simulated() {
            let mut content = Vec::with_capacity(input.length as usize);
            let file = std::fs::File::open(&input.path);
            if file.and_then(|file| file.take(input.length).read_to_end(&mut content)).is_ok()
                && is_original()
            {
                return InputReader::Loaded(content);
            }
        }
        if is_local
            && let Ok(file) = File::open(&input.path).await
            && is_original()
        {
            return InputReader::Local(file);
        }
        InputReader::Store(split.input)
    }

    /// Reads up to `length` bytes. Returns none at the end of the file.
    pub(super) async fn read(
        &self,
        worker: &Worker,
        offset: u64,
        length: usize,
    ) -> Result<Vec<u8>, TaskError> {
        match self {
            InputReader::Local(file) => {
                let mut bytes = vec![0; length];
                let count = file.read_at(&mut bytes, offset).await.map_err(TaskError::disk)?;
                bytes.truncate(count);
                Ok(bytes)
            }
            InputReader::Loaded(content) => {
                let rest = content.get(offset as usize..).unwrap_or_default();
                Ok(rest[..length.min(rest.len())].to_vec())
            }
            InputReader::Store(input) => {
                let request = ReadInput { job: worker.job(), input: *input, offset, length: length as u32 };
                worker.ask_store(&request).await.map(|bytes| bytes.0)
            }
        }
    }
}

impl Worker {
    /// Sends a request to the store until it replies or [`Config::patience`](super::Config::patience) ends.
    pub(super) async fn ask_store<T, R>(&self, request: &R) -> Result<T, TaskError>
    where
        R: rpc::Request<Reply = Result<T, String>>,
    {
        let begun = Instant::now();
        loop {
            match rpc::call(&self.config.store, request, self.config.reply).await {
                Ok(answer) => {
                    return answer.map_err(|why| TaskError::Failed(None, format!("the store: {why}")));
                }
                Err(error) if begun.elapsed() > self.config.patience => {
                    return Err(TaskError::Failed(
                        None,
                        format!("the store at {}: {error}", self.config.store),
                    ));
                }
                Err(_) => sleep(self.config.poll).await,
            }
        }
    }
}
