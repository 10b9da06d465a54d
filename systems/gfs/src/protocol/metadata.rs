//! What the master has on disk: the files with their chunks, and the versions of the chunks. Where the replicas are is not part of
//! it: the chunkservers know that best (section 2.6.2).

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::message::{ChunkHandle, Opened, RequestId};

/// How many numbers are reserved at once.
const RESERVED: u64 = 1000;

/// A record of the master's operation log. The log is compacted into a checkpoint, which has such records, too.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum LogRecord {
    /// The master has started for the first time, and has chosen this number for the file system.
    Founded(u64),
    /// Versions and handles up to this one may have been given out.
    Reserved(u64),
    /// A client's request was executed, with this result.
    Executed(RequestId, bool),
    /// A file was created.
    Created {
        /// Its path.
        path: String,
        /// Its number.
        file: u64,
    },
    /// A file was deleted. It is hidden, and can still be read by those who have opened it.
    Deleted(u64),
    /// A hidden file was removed, with the chunks that no other file has.
    Removed(u64),
    /// A new chunk was added to the end of a file.
    Added {
        /// The file.
        file: u64,
        /// The chunk.
        chunk: ChunkHandle,
        /// Its version.
        version: u64,
    },
    /// The replicas that take part in the next lease have this version.
    Raised {
        /// The chunk.
        chunk: ChunkHandle,
        /// Its version.
        version: u64,
    },
    /// A file was created that shares the chunks of another one.
    Copied {
        /// The number of the other file.
        source: u64,
        /// The path of the new file.
        path: String,
        /// The number of the new file.
        file: u64,
    },
    /// A file has a chunk of its own in place of one that it shared.
    Replaced {
        /// The file.
        file: u64,
        /// The shared chunk.
        shared: ChunkHandle,
        /// The chunk that replaces it.
        chunk: ChunkHandle,
        /// Its version.
        version: u64,
    },
}

/// A file.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct File {
    /// Its path, or the last one if it is deleted.
    pub path: String,
    /// Its chunks, in order.
    pub chunks: Vec<ChunkHandle>,
    /// Whether it is deleted, and only kept for a while.
    pub is_hidden: bool,
}

/// A chunk.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Chunk {
    /// Its version: replicas with an earlier one are stale.
    pub version: u64,
    /// The files that have it. There are several after a snapshot.
    pub files: BTreeSet<u64>,
}

/// The chunk that belongs to an index of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Place {
    /// There is none.
    Nowhere,
    /// The next chunk, which must be added to the file.
    Next,
    /// This one.
    Chunk(u64, ChunkHandle),
}

/// The metadata of all files and chunks.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Metadata {
    system: u64,
    paths: BTreeMap<String, u64>,
    files: BTreeMap<u64, File>,
    chunks: BTreeMap<ChunkHandle, Chunk>,
    /// The last request of each client, with its result.
    executed: BTreeMap<u64, (RequestId, bool)>,
    reserved: u64,
    last: u64,
    /// The number of changes since the start of the process.
    changes: u64,
    records: Vec<LogRecord>,
}

impl Metadata {
    /// Changes the metadata, and keeps the record for the log.
    fn log(&mut self, record: LogRecord) {
        self.replay(record.clone());
        self.records.push(record);
        self.changes += 1;
    }

    /// Gives the file system a number, unless it has one.
    pub fn found(&mut self, system: u64) {
        if self.system == 0 {
            self.log(LogRecord::Founded(system));
        }
    }

    /// Returns the number of the file system.
    pub fn system(&self) -> u64 {
        self.system
    }

    /// Returns the number of changes since the start of the process.
    pub fn changes(&self) -> u64 {
        self.changes
    }

    /// Returns the records that must be appended to the log, once.
    pub fn take_records(&mut self) -> Vec<LogRecord> {
        std::mem::take(&mut self.records)
    }

    /// Continues after the log was read. Numbers that were given out and not logged are not given out again.
    pub fn restart(&mut self) {
        self.last = self.reserved;
    }

    /// Returns a version or a handle that was never given out, and is greater than all others. It may be used when the log is
    /// durable.
    pub fn next_number(&mut self) -> u64 {
        self.last += 1;
        if self.last > self.reserved {
            self.log(LogRecord::Reserved(self.last + RESERVED));
        }
        self.last
    }

    /// Executes a request, unless it is a late copy: what has become of its file since must not change. Returns `None` if it cannot be
    /// executed.
    pub fn once(&mut self, id: RequestId, act: impl FnOnce(&mut Self) -> Option<bool>) -> Option<bool> {
        if let Some((_, result)) = self.executed.get(&id.client).filter(|(last, _)| id.number <= last.number)
        {
            return Some(*result);
        }
        let result = act(self)?;
        self.log(LogRecord::Executed(id, result));
        Some(result)
    }

    /// Creates a file, unless there is one with this path. Returns whether it has done so.
    pub fn create(&mut self, path: &str, file: u64) -> bool {
        let is_free = !self.paths.contains_key(path);
        if is_free {
            self.log(LogRecord::Created { path: path.to_owned(), file });
        }
        is_free
    }

    /// Creates a file with the content of another one, as [`create`](Metadata::create) does. Returns `None` if the source does
    /// not exist.
    pub fn copy(&mut self, source: u64, path: &str, file: u64) -> Option<bool> {
        self.files.get(&source).filter(|file| !file.is_hidden)?;
        let is_free = !self.paths.contains_key(path);
        if is_free {
            self.log(LogRecord::Copied { source, path: path.to_owned(), file });
        }
        Some(is_free)
    }

    /// Deletes a file, if the path still has it.
    pub fn delete(&mut self, path: &str, file: u64) {
        if self.paths.get(path) == Some(&file) {
            self.log(LogRecord::Deleted(file));
        }
    }

    /// Removes a hidden file for good.
    pub fn remove(&mut self, file: u64) {
        if self.files.get(&file).is_some_and(|file| file.is_hidden) {
            self.log(LogRecord::Removed(file));
        }
    }

    /// Adds a chunk to the end of a file.
    pub fn add(&mut self, file: u64, chunk: ChunkHandle, version: u64) {
        if self.files.contains_key(&file) {
            self.log(LogRecord::Added { file, chunk, version });
        }
    }

    /// Gives a file a chunk of its own in place of a shared one.
    pub fn replace(&mut self, file: u64, shared: ChunkHandle, chunk: ChunkHandle, version: u64) {
        if self.files.get(&file).is_some_and(|file| file.chunks.contains(&shared)) {
            self.log(LogRecord::Replaced { file, shared, chunk, version });
        }
    }

    /// Gives a chunk a new version.
    pub fn raise(&mut self, chunk: ChunkHandle, version: u64) {
        if self.chunks.contains_key(&chunk) {
            self.log(LogRecord::Raised { chunk, version });
        }
    }

    /// Returns the file with this path.
    pub fn open(&self, path: &str, chunk_size: u64) -> Option<Opened> {
        self.paths.get(path).map(|file| Opened { file: *file, chunk_size })
    }

    /// Returns the chunk at an index of a file; `None` stands for the last one.
    pub fn place(&self, file: u64, index: Option<u64>) -> Place {
        let Some(file) = self.files.get(&file) else { return Place::Nowhere };
        let count = file.chunks.len() as u64;
        let index = index.unwrap_or(count.saturating_sub(1));
        match file.chunks.get(index as usize) {
            Some(chunk) => Place::Chunk(index, *chunk),
            None if index == count => Place::Next,
            None => Place::Nowhere,
        }
    }

    /// Returns a file.
    pub fn file(&self, file: u64) -> Option<&File> {
        self.files.get(&file)
    }

    /// Returns a chunk.
    pub fn chunk(&self, chunk: ChunkHandle) -> Option<&Chunk> {
        self.chunks.get(&chunk)
    }

    /// Returns all chunks.
    pub fn chunks(&self) -> &BTreeMap<ChunkHandle, Chunk> {
        &self.chunks
    }

    /// Returns the numbers of the hidden files.
    pub fn hidden(&self) -> impl Iterator<Item = u64> {
        self.files.iter().filter(|(_, file)| file.is_hidden).map(|(number, _)| *number)
    }

    /// Repeats a change.
    pub fn replay(&mut self, record: LogRecord) {
        match record {
            LogRecord::Founded(system) => self.system = system,
            LogRecord::Reserved(number) => self.reserved = number,
            LogRecord::Executed(id, result) => _ = self.executed.insert(id.client, (id, result)),
            LogRecord::Created { path, file } => self.insert(path, file, Vec::new()),
            LogRecord::Copied { source, path, file } => {
                let chunks = self.files.get(&source).map(|source| source.chunks.clone()).unwrap_or_default();
                for chunk in &chunks {
                    self.chunks.entry(*chunk).or_default().files.insert(file);
                }
                self.insert(path, file, chunks);
            }
            LogRecord::Deleted(number) => {
                if let Some(file) = self.files.get_mut(&number) {
                    file.is_hidden = true;
                    self.paths.remove(&file.path);
                }
            }
            LogRecord::Removed(number) => {
                let file = self.files.remove(&number).unwrap_or_default();
                file.chunks.into_iter().for_each(|chunk| self.unlink(chunk, number));
            }
            LogRecord::Added { file: number, chunk, version } => {
                if let Some(file) = self.files.get_mut(&number) {
                    file.chunks.push(chunk);
                    let chunk = self.chunks.entry(chunk).or_default();
                    chunk.version = version;
                    chunk.files.insert(number);
                }
            }
            LogRecord::Raised { chunk, version } => {
                if let Some(chunk) = self.chunks.get_mut(&chunk) {
                    chunk.version = version;
                }
            }
            LogRecord::Replaced { file: number, shared, chunk, version } => {
                if let Some(file) = self.files.get_mut(&number) {
                    file.chunks.iter_mut().filter(|own| **own == shared).for_each(|own| *own = chunk);
                    self.chunks.insert(chunk, Chunk { version, files: [number].into() });
                    self.unlink(shared, number);
                }
            }
        }
    }

    fn insert(&mut self, path: String, number: u64, chunks: Vec<ChunkHandle>) {
        self.paths.insert(path.clone(), number);
        self.files.insert(number, File { path, chunks, is_hidden: false });
    }

    /// Notes that a file no longer has a chunk, which ends with the last file that has it.
    fn unlink(&mut self, handle: ChunkHandle, file: u64) {
        if let Some(chunk) = self.chunks.get_mut(&handle) {
            chunk.files.remove(&file);
            if chunk.files.is_empty() {
                self.chunks.remove(&handle);
            }
        }
    }

    /// Returns the records of a checkpoint: the shortest log that leads to this state.
    pub fn checkpoint(&self) -> Vec<LogRecord> {
        let mut records = vec![LogRecord::Founded(self.system), LogRecord::Reserved(self.reserved)];
        records.extend(self.executed.values().map(|(id, result)| LogRecord::Executed(*id, *result)));
        // Hidden files first: others may have their paths now.
        let (hidden, visible): (Vec<_>, Vec<_>) = self.files.iter().partition(|(_, file)| file.is_hidden);
        for (&file, File { path, chunks, is_hidden }) in hidden.into_iter().chain(visible) {
            records.push(LogRecord::Created { path: path.clone(), file });
            for &chunk in chunks {
                let version = self.chunks.get(&chunk).map_or(0, |chunk| chunk.version);
                records.push(LogRecord::Added { file, chunk, version });
            }
            if *is_hidden {
                records.push(LogRecord::Deleted(file));
            }
        }
        records
    }
}
