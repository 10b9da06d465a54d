//! The shuffle: a reducer fetches its part of every map output from the workers that have them (§3.1, step
//! 5).
//!
//! Parts stay in memory up to half of [`Config::memory`](super::Config::memory). When they exceed it, they
//! are merged into a file. A part larger than a quarter of that setting is written to disk as it arrives.

use std::rc::Rc;
use std::sync::Arc;

use stormglass_sim::fs;
use stormglass_sim::net::rpc;
use stormglass_sim::task::yield_now;
use stormglass_sim::time::sleep;
use stormglass_sim::{reachable, sometimes};

use super::checked_file::{CheckedReader, CheckedWriter, Written};
use super::merge::{ExternalMerge, Run};
use super::{TaskError, Worker};
use crate::bugs::Bug;
use crate::message::{Attempt, Bytes, Fetch, Fetched, Locate, Located, Piece, Place};
use crate::protocol::encode;

/// A reducer's fetched parts.
pub(super) struct Shuffle<'a> {
    worker: &'a Worker,
    reduce: u32,
    attempt: Attempt,
    /// For each map task, whether its part was fetched.
    have: Vec<bool>,
    /// The map tasks and attempts of the fetched parts, if there is an observer.
    pub(super) consumed: Vec<(u32, Attempt)>,
    memory: Vec<Vec<u8>>,
    /// The number of bytes in `memory`.
    held: usize,
    disk: Vec<Stored>,
    /// The number of files created so far.
    files: u32,
}

/// A sorted run on disk.
pub(super) type Stored = Arc<Written>;

/// A part that is being fetched.
struct Partial {
    map: u32,
    attempt: Attempt,
    got: u64,
    bytes: Vec<u8>,
    file: Option<CheckedWriter>,
}

impl<'a> Shuffle<'a> {
    pub(super) fn new(worker: &'a Worker, reduce: u32, attempt: Attempt) -> Shuffle<'a> {
        Shuffle {
            worker,
            reduce,
            attempt,
            have: Vec::new(),
            consumed: Vec::new(),
            memory: Vec::new(),
            held: 0,
            disk: Vec::new(),
            files: 0,
        }
    }

    /// Fetches the part of every map output.
    pub(super) async fn fetch_all(&mut self) -> Result<(), TaskError> {
        let (mut lost, mut waits) = (Vec::new(), false);
        loop {
            let worker = self.worker.id();
            let locate = Locate { worker, reduce: self.reduce, attempt: self.attempt, lost, waits };
            let located = rpc::call(&self.worker.config.coordinator, &locate, self.worker.config.reply).await;
            lost = Vec::new();
            match located {
                Ok(Located::Cancel) => return Err(TaskError::Cancelled),
                Ok(Located::Here { places, of }) => {
                    for place in &places {
                        self.fetch_from(place, &mut lost).await?;
                    }
                    waits = true;
                    if self.have.iter().filter(|have| **have).count() >= of as usize {
                        return Ok(());
                    }
                }
                Err(_) => {}
            }
            reachable!("mapreduce: a reducer waits for parts");
            sleep(self.worker.config.poll).await;
        }
    }

    /// Fetches all missing parts that a worker has. Adds those that cannot be fetched to `lost`.
    async fn fetch_from(&mut self, place: &Place, lost: &mut Vec<(u32, Attempt)>) -> Result<(), TaskError> {
        let missing = |(map, _): &&(u32, Attempt)| self.have.get(*map as usize).is_none_or(|have| !have);
        let mut wanted: Vec<Partial> = place
            .maps
            .iter()
            .filter(missing)
            .rev()
            .map(|&(map, attempt)| Partial::new(map, attempt))
            .collect();
        while !wanted.is_empty() {
            let fetch = Fetch {
                job: self.worker.job(),
                part: self.reduce,
                wanted: wanted.iter().rev().map(|part| (part.map, part.attempt, part.got)).collect(),
            };
            let fetched = rpc::call(place.address.as_str(), &fetch, self.worker.config.reply).await;
            let Ok(Fetched { pieces }) = fetched else {
                for part in wanted {
                    lost.push(part.give_up().await);
                }
                return Ok(());
            };
            for piece in pieces {
                let Some(mut part) = wanted.pop() else { break };
                match piece {
                    Piece::Bytes { of, bytes: Bytes(bytes) } => {
                        part.got += bytes.len() as u64;
                        if self.append(&mut part, bytes, of).await? {
                            self.keep(part).await?;
                        } else {
                            wanted.push(part);
                        }
                    }
                    Piece::NotHere if self.worker.config.bugs.has(Bug::MissingPartIsEmpty) => {
                        self.keep(part).await?
                    }
                    Piece::NotHere => lost.push(part.give_up().await),
                }
            }
        }
        Ok(())
    }

    /// Adds bytes to a part. Returns whether it is complete.
    async fn append(&mut self, part: &mut Partial, bytes: Vec<u8>, of: u64) -> Result<bool, TaskError> {
        let large = of > (self.worker.config.memory / 4) as u64;
        if large && part.file.is_none() {
            part.file = Some(self.create().await?);
        }
        match &mut part.file {
            Some(file) => file.append(&bytes).await?,
            None if part.bytes.is_empty() => part.bytes = bytes,
            None => part.bytes.extend_from_slice(&bytes),
        }
        Ok(part.got >= of)
    }

    /// Stores a complete part.
    async fn keep(&mut self, part: Partial) -> Result<(), TaskError> {
        if self.have.len() <= part.map as usize {
            self.have.resize(part.map as usize + 1, false);
        }
        self.have[part.map as usize] = true;
        if self.worker.config.probe.ghost(|_| ()).is_some() {
            self.consumed.push((part.map, part.attempt));
        }
        match part.file {
            Some(file) => self.disk.push(file.finish()),
            None if part.bytes.is_empty() => {}
            None => {
                self.held += part.bytes.len();
                self.memory.push(part.bytes);
            }
        }
        if self.held > self.worker.config.memory / 2 {
            let memory = std::mem::take(&mut self.memory);
            self.held = 0;
            self.merge_to_disk(memory, Vec::new()).await?;
        }
        if self.disk.len() >= self.worker.config.fan_in.max(2) {
            let disk = std::mem::take(&mut self.disk);
            self.merge_to_disk(Vec::new(), disk).await?;
        }
        Ok(())
    }

    async fn create(&mut self) -> Result<CheckedWriter, TaskError> {
        let name = format!("reduce-{}-{}-run-{}", self.reduce, self.attempt, self.files);
        self.files += 1;
        CheckedWriter::create(self.worker, &name).await
    }

    async fn merge_to_disk(&mut self, memory: Vec<Vec<u8>>, disk: Vec<Stored>) -> Result<(), TaskError> {
        sometimes!(!disk.is_empty(), "mapreduce: a reducer merged runs on disk");
        let mut file = self.create().await?;
        let mut merge = self.merge(memory, &disk).await?;
        let mut buffer = Vec::new();
        while let Some((key, value)) = merge.pair() {
            encode(&mut buffer, key, value);
            if buffer.len() >= self.worker.config.chunk {
                file.append(&buffer).await?;
                buffer.clear();
                yield_now().await;
            }
            merge.advance().await?;
        }
        file.append(&buffer).await?;
        remove(&disk).await?;
        self.disk.push(file.finish());
        Ok(())
    }

    async fn merge(&self, memory: Vec<Vec<u8>>, disk: &[Stored]) -> Result<ExternalMerge, TaskError> {
        let mut merge = ExternalMerge::new((self.worker.config.chunk / 16).max(512));
        for run in memory {
            merge.add_memory(run)?;
        }
        for run in disk {
            let file = Rc::new(CheckedReader::open(run).await.map_err(TaskError::disk)?);
            merge.add_file(Run { file, start: 0, end: run.length }).await?;
        }
        Ok(merge)
    }

    /// Merges all parts. Also returns the files to remove after the merge.
    pub(super) async fn merged(&mut self) -> Result<(ExternalMerge, Vec<Stored>), TaskError> {
        let (memory, disk) = (std::mem::take(&mut self.memory), std::mem::take(&mut self.disk));
        sometimes!(!disk.is_empty(), "mapreduce: a reducer held more than its memory");
        Ok((self.merge(memory, &disk).await?, disk))
    }
}

impl Partial {
    fn new(map: u32, attempt: Attempt) -> Partial {
        Partial { map, attempt, got: 0, bytes: Vec::new(), file: None }
    }

    /// Removes what was fetched, because the next fetch begins again. Returns the map task and its attempt.
    async fn give_up(self) -> (u32, Attempt) {
        if let Some(file) = self.file {
            // A file that cannot be removed only uses space.
            _ = fs::remove_file(&file.finish().path).await;
        }
        (self.map, self.attempt)
    }
}

/// Removes the files of runs.
pub(super) async fn remove(runs: &[Stored]) -> Result<(), TaskError> {
    for run in runs {
        fs::remove_file(&run.path).await.map_err(TaskError::disk)?;
    }
    Ok(())
}
