//! Writing: changes of durable state become records, in the last of the log's segments, and snapshot files.

use std::borrow::Cow;
use std::collections::{BTreeSet, VecDeque};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use stormglass_base::storage::frames::{self, Unframable};
use stormglass_base::storage::watermark::{Position, Watermark};
use stormglass_sim::fs::{self, File};

use super::snapshot::{self, SnapshotWriter};
use super::{Config, Found, StorageError, damaged, io_error, numbered, recovery};
use crate::bugs::{Bug, Bugs};
use crate::message::{Entry, Index, Payload, SnapshotMeta};
use crate::protocol::{HardState, Persist};

/// The files of a running server. After an error they must not be used.
#[derive(Debug)]
pub(crate) struct Storage {
    pub(super) config: Config,
    pub(super) bugs: Bugs,
    pub(super) segments: Segments,
    pub(super) hard: HardState,
    /// The last indexes of the snapshots on disk.
    pub(super) snapshots: BTreeSet<Index>,
    /// A leader's snapshot that is being received.
    pub(super) incoming: Option<SnapshotWriter>,
}

impl Storage {
    /// Recovers the state that was stored before, and opens the log to continue it.
    pub(crate) async fn open(
        config: Config,
        bugs: Bugs,
        has_watermark: bool,
    ) -> Result<(Storage, Found), StorageError> {
        recovery::open(config, bugs, has_watermark).await
    }

    /// Records that the directory lacks data, so that no later start uses it. Returns the error that stops the server.
    pub(crate) async fn condemn(&self, reason: String) -> StorageError {
        match Watermark::create(&self.config.directory, Position::UNREACHABLE).await {
            Ok(_) => damaged(&self.config.directory, reason),
            Err(error) => error.into(),
        }
    }

    /// Returns the bytes of the log on disk.
    pub(crate) fn log_bytes(&self) -> u64 {
        self.segments.bytes()
    }

    /// Makes the changes durable, in order. Drains `changes`, so that the caller can reuse its memory.
    pub(crate) async fn persist(&mut self, changes: &mut Vec<Persist>) -> Result<(), StorageError> {
        let mut records = Vec::new();
        let mut replaced_up_to = None;
        let state = |change: &Persist| if let Persist::HardState(hard) = change { Some(*hard) } else { None };
        let hard = changes.iter().rev().find_map(state).unwrap_or(self.hard);
        let is_skipped = self.bugs.has(Bug::TermNotPersisted) && hard.voted_for.is_none();
        if hard != self.hard && !is_skipped {
            // First, so that no prefix of this write has an entry of a higher term than the stored one.
            records.push(Record::Hard(hard));
        }
        self.hard = hard;
        for change in changes.drain(..) {
            match change {
                Persist::HardState(_) => {}
                Persist::Truncate(from) => records.push(Record::Truncate(from)),
                Persist::Append(entries) => records.push(Record::Append(entries.into())),
                Persist::Chunk { offset, bytes, .. } => self.write_chunk(offset, &bytes).await?,
                Persist::Install { meta, keep_suffix } => {
                    self.write(&std::mem::take(&mut records)).await?;
                    self.install(&meta).await?;
                    self.snapshots.insert(meta.last_index);
                    replaced_up_to = Some(meta.last_index);
                    if !keep_suffix {
                        records.push(Record::Base(meta.last_index));
                    }
                }
                // Of several snapshots the last one replaces the others, too.
                Persist::Compact(index) => {
                    self.snapshots.insert(index);
                    replaced_up_to = Some(index);
                }
                Persist::Overtaken(index) => {
                    self.snapshots.insert(index);
                }
            }
        }
        self.write(&records).await?;
        if let Some(index) = replaced_up_to {
            self.delete_replaced(index).await?;
        }
        Ok(())
    }

    async fn write(&mut self, records: &[Record<'_>]) -> Result<(), StorageError> {
        if records.is_empty() {
            return Ok(());
        }
        let is_vote_only = records.iter().all(|record| matches!(record, Record::Hard(_)));
        let synced = !(self.bugs.has(Bug::VoteNotSynced) && is_vote_only);
        self.segments.append(&self.config, self.bugs, self.hard, records, synced).await
    }

    /// Writes a chunk of a leader's snapshot. The protocol passes them in order; offset 0 starts again.
    async fn write_chunk(&mut self, offset: u64, bytes: &[u8]) -> Result<(), StorageError> {
        if offset == 0 || self.incoming.is_none() {
            let begun = SnapshotWriter::begin(&self.config.directory, "snapshot.incoming").await?;
            self.incoming = Some(begun);
        }
        match &mut self.incoming {
            Some(incoming) => incoming.write(bytes).await,
            None => Ok(()),
        }
    }

    async fn install(&mut self, meta: &SnapshotMeta) -> Result<(), StorageError> {
        let incoming = match self.incoming.take() {
            Some(incoming) => incoming,
            // An empty snapshot has no chunks.
            None => SnapshotWriter::begin(&self.config.directory, "snapshot.incoming").await?,
        };
        incoming.finish(&self.config, meta, self.bugs).await
    }

    /// Deletes what the durable snapshot up to `index` replaces: earlier snapshots, and segments that hold no
    /// later entry.
    async fn delete_replaced(&mut self, index: Index) -> Result<(), StorageError> {
        self.segments.delete_replaced(&self.config.directory, index).await?;
        let kept = self.snapshots.split_off(&index);
        let old = std::mem::replace(&mut self.snapshots, kept);
        snapshot::remove(&self.config.directory, old).await
    }
}

const PREFIX: &str = "log-";

/// Returns the file of a segment.
pub(super) fn segment_path(directory: &Path, number: u64) -> PathBuf {
    numbered(directory, PREFIX, number)
}

/// Returns the number in the name of a segment file.
pub(super) fn segment_number(name: &str) -> Option<u64> {
    name.strip_prefix(PREFIX)?.parse().ok()
}

/// A segment that is complete.
#[derive(Debug)]
pub(super) struct CompleteSegment {
    pub(super) number: u64,
    pub(super) length: u64,
    /// The last entry of the log when the segment was completed, or less if the log was cut since.
    pub(super) last: Index,
}

/// The segments of a log. Records are appended to the last one, the open one.
#[derive(Debug)]
pub(super) struct Segments {
    pub(super) complete: VecDeque<CompleteSegment>,
    pub(super) file: File,
    pub(super) path: PathBuf,
    pub(super) number: u64,
    pub(super) length: u64,
    /// The durable bytes of the open segment.
    pub(super) synced: u64,
    /// The last index of the log.
    pub(super) last: Index,
    pub(super) watermark: Option<Watermark>,
}

impl Segments {
    pub(super) fn synced_end(&self) -> Position {
        Position { segment: self.number, length: self.synced }
    }

    /// Returns the bytes of all segments.
    pub(super) fn bytes(&self) -> u64 {
        self.complete.iter().map(|complete| complete.length).sum::<u64>() + self.length
    }

    /// Appends records, to a new segment if the open one has reached its size. Syncs them if `synced` is set.
    /// `hard` is the state after them.
    pub(super) async fn append(
        &mut self,
        config: &Config,
        bugs: Bugs,
        hard: HardState,
        records: &[Record<'_>],
        synced: bool,
    ) -> Result<(), StorageError> {
        // Most writes fit into the first allocation.
        let mut bytes = Vec::with_capacity(256);
        let is_new = self.length >= config.segment;
        if is_new {
            self.create_next(config, hard, &mut bytes).await?;
        }
        let path = &self.path;
        encode(&mut bytes, records, self.length, self.synced).map_err(|error| damaged(path, error))?;
        self.file.write_all_at(&bytes, self.length).await.map_err(io_error("append to", path))?;
        self.length += bytes.len() as u64;
        for record in records {
            match record {
                Record::Truncate(from) => self.last = from.saturating_sub(1),
                Record::Append(entries) => self.last = entries.last().map_or(self.last, |entry| entry.index),
                Record::Base(base) => self.last = *base,
                Record::Hard(_) | Record::Opening { .. } => {}
            }
            if matches!(record, Record::Truncate(_) | Record::Base(_)) {
                // Entries that were removed keep no segment from being deleted.
                self.complete.iter_mut().for_each(|complete| complete.last = complete.last.min(self.last));
            }
        }
        if synced {
            let result = self.file.sync_data().await;
            if bugs.has(Bug::SyncsTwice) && result.is_ok() {
                self.file.sync_data().await.map_err(io_error("sync", path))?;
            }
            if !bugs.has(Bug::IgnoresFsyncError) {
                result.map_err(io_error("sync", path))?;
            }
            self.synced = self.length;
        }
        if is_new {
            config.sync_names(bugs).await?;
        }
        if let Some(watermark) = self.watermark.as_ref().filter(|_| synced) {
            watermark.advance(self.synced_end()).await?;
            // Sync the watermark once for each segment, so that it names the newest one even after a power loss.
            if is_new {
                watermark.sync().await?;
            }
        }
        Ok(())
    }

    /// Completes the open segment and creates the next, whose first record is appended to `bytes`. Recovery
    /// ignores a last segment without a complete first record: nothing in it was synced.
    async fn create_next(
        &mut self,
        config: &Config,
        hard: HardState,
        bytes: &mut Vec<u8>,
    ) -> Result<(), StorageError> {
        let number = self.number + 1;
        let path = segment_path(&config.directory, number);
        let mut options = File::options();
        options.write(true).create(true).truncate(true);
        let file = options.open(&path).await.map_err(io_error("create", &path))?;
        self.complete.push_back(CompleteSegment {
            number: self.number,
            length: self.length,
            last: self.last,
        });
        let opening = Record::Opening { fresh: false, previous: self.length, base: self.last, hard };
        encode(bytes, [&opening], 0, 0).map_err(|error| damaged(&path, error))?;
        (self.file, self.path, self.number, self.length, self.synced) = (file, path, number, 0, 0);
        Ok(())
    }

    /// Deletes the segments without entries after `index`, the oldest first.
    pub(super) async fn delete_replaced(
        &mut self,
        directory: &Path,
        index: Index,
    ) -> Result<(), StorageError> {
        while let Some(complete) = self.complete.front().filter(|complete| complete.last <= index) {
            let path = segment_path(directory, complete.number);
            fs::remove_file(&path).await.map_err(io_error("remove", &path))?;
            self.complete.pop_front();
        }
        Ok(())
    }
}

/// The maximal bytes of commands per record. A longer command has a record of its own.
pub(super) const MAX_RECORD: usize = 1 << 20;

/// A change of the durable state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Record<'a> {
    /// The first record of each segment.
    Opening {
        /// Whether this segment replaces all earlier ones.
        fresh: bool,
        /// The length of the previous segment, which was completely synced before.
        previous: u64,
        /// The last entry before this segment.
        base: Index,
        /// Term and vote at that time, so that earlier segments may be deleted.
        hard: HardState,
    },
    /// Sets term and vote.
    Hard(HardState),
    /// Removes the entry at this index and all after it.
    Truncate(Index),
    /// Appends entries.
    Append(Cow<'a, [Entry]>),
    /// Removes all entries. The log continues after this index, up to which a snapshot replaces it.
    Base(Index),
}

/// Returns records that append `entries`, each small enough for a frame.
pub(super) fn appends(entries: &[Entry]) -> impl Iterator<Item = Record<'_>> {
    let mut rest = entries;
    std::iter::from_fn(move || {
        let mut bytes = 0;
        let mut fits = |entry: &&Entry| {
            bytes += if let Payload::Command(command) = &entry.payload { command.len() } else { 0 };
            bytes <= MAX_RECORD
        };
        // At least one entry, even if its command is too long.
        let count = rest.iter().take_while(&mut fits).count().max(1).min(rest.len());
        let (now, later) = rest.split_at(count);
        rest = later;
        (!now.is_empty()).then(|| Record::Append(now.into()))
    })
}

/// Appends frames with `records` to `out`, which will be written at offset `at` of a file with `synced`
/// durable bytes.
pub(super) fn encode<'a>(
    out: &mut Vec<u8>,
    records: impl IntoIterator<Item = &'a Record<'a>>,
    at: u64,
    synced: u64,
) -> Result<(), Unframable> {
    for record in records {
        let start = out.len();
        out.extend_from_slice(&[0; frames::HEADER]);
        *out = postcard::to_extend(record, std::mem::take(out)).expect("the type always serializes");
        frames::fill_header(&mut out[start..], at + start as u64, synced)?;
    }
    Ok(())
}
