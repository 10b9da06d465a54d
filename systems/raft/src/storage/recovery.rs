//! Recovery: reads the files of earlier runs and rewrites the state that they hold.

use std::collections::VecDeque;
use std::path::Path;

use stormglass_base::storage::watermark::{Position, Watermark};
use stormglass_sim::fs::{self, File};

use super::replay::{self, Content, Replay};
use super::snapshot;
use super::writer::{self, CompleteSegment, Record, Segments, segment_path};
use super::{Config, Found, Storage, StorageError, damaged, io_error};
use crate::bugs::{Bug, Bugs};
use crate::message::Index;
use crate::protocol::Recovered;

/// Implements [`Storage::open`].
pub(super) async fn open(
    config: Config,
    bugs: Bugs,
    has_watermark: bool,
) -> Result<(Storage, Found), StorageError> {
    let directory = &config.directory;
    fs::create_dir_all(directory).await.map_err(io_error("make the directory", directory))?;
    let names = fs::read_dir(directory).await.map_err(io_error("list", directory))?;
    let numbers = |of: fn(&str) -> Option<u64>| {
        let mut numbers: Vec<u64> = names.iter().filter_map(|entry| of(&entry.name)).collect();
        numbers.sort_unstable();
        numbers
    };
    let mut snapshots = numbers(snapshot::index_of);
    let snapshot = match snapshots.last() {
        Some(&index) => Some(snapshot::read(&config, index).await?),
        None => None,
    };
    let log = read_log(directory, &numbers(writer::segment_number), bugs).await?;
    if has_watermark
        && !bugs.has(Bug::TrustsShortLog)
        && let Some(synced) = Watermark::read(directory).await?
    {
        check_end(directory, log.segments.back(), synced)?;
    }
    let Log { mut replay, .. } = log;
    if log.segments.is_empty() {
        if snapshot.is_some() {
            return Err(damaged(
                directory,
                "it has a snapshot but no log: the log with the server's vote is lost",
            ));
        }
        config.sync_own_name(bugs).await?;
    }
    let meta = snapshot.as_ref().map(|snapshot| snapshot.meta.clone()).unwrap_or_default();
    replay.after_snapshot(meta.last_index, meta.last_term).map_err(|reason| damaged(directory, reason))?;
    if let Some(snapshot) = snapshot.as_ref().filter(|_| !bugs.has(Bug::TrustsPageCache)) {
        // After a failed sync of the directory its name may be in the page cache only, and the log written
        // below starts at its end.
        snapshot::write(&config, snapshot, bugs).await?;
    }
    let is_trusted = bugs.has(Bug::TrustsPageCache) || bugs.has(Bug::TrustsTornTail);
    let (mut segments, replaced) = if is_trusted && !log.segments.is_empty() {
        (continue_log(&config, bugs, log.segments, replay.last()).await?, Vec::new())
    } else {
        (rewrite_log(&config, bugs, &replay, log.highest + 1).await?, log.numbers)
    };
    if has_watermark {
        segments.watermark = Some(Watermark::create(directory, segments.synced_end()).await?);
    }
    for number in replaced {
        let path = segment_path(directory, number);
        fs::remove_file(&path).await.map_err(io_error("remove", &path))?;
    }
    let latest = snapshots.pop();
    snapshot::remove(directory, snapshots).await?;
    let recovered = Recovered {
        hard: replay.hard,
        snapshot: meta,
        snapshot_length: snapshot.as_ref().map_or(0, |snapshot| snapshot.bytes.len() as u64),
        entries: replay.entries,
        ..Recovered::default()
    };
    let (hard, snapshots) = (replay.hard, latest.into_iter().collect());
    let storage = Storage { config, bugs, segments, hard, snapshots, incoming: None };
    Ok((storage, Found { recovered, snapshot }))
}

/// Checks that the log, whose last valid segment is `last`, reaches its watermark.
fn check_end(directory: &Path, last: Option<&CompleteSegment>, synced: Position) -> Result<(), StorageError> {
    let found = last.map(|last| Position { segment: last.number, length: last.length });
    if found >= Some(synced) {
        return Ok(());
    }
    if synced == Position::UNREACHABLE {
        return Err(damaged(
            directory,
            "another server has shown that it lacks data which this server once had",
        ));
    }
    let reason = match found.filter(|found| found.segment == synced.segment) {
        Some(found) => {
            format!("only {} bytes are intact, and {} had been synced", found.length, synced.length)
        }
        None => format!("the segment is empty or missing, and {} bytes had been synced", synced.length),
    };
    Err(damaged(&segment_path(directory, synced.segment), reason))
}

/// The state that the segments hold.
#[derive(Default)]
struct Log {
    replay: Replay,
    /// The segments that were read.
    segments: VecDeque<CompleteSegment>,
    /// The numbers of all segments on disk, read or not.
    numbers: Vec<u64>,
    highest: u64,
}

/// Reads the log from segments, whose numbers are in ascending order.
///
/// The log begins with the latest segment that replaces all earlier ones or, if that was deleted by a
/// compaction, with the first after the latest gap. It ends with the last segment, unless that was never
/// synced.
async fn read_log(directory: &Path, numbers: &[u64], bugs: Bugs) -> Result<Log, StorageError> {
    let highest = numbers.last().copied().unwrap_or(0);
    let mut log = Log { numbers: numbers.to_vec(), highest, ..Log::default() };
    let mut chain: VecDeque<(u64, Content)> = VecDeque::new();
    for &number in numbers.iter().rev() {
        if chain.front().is_some_and(|(after, _)| number + 1 != *after) {
            break;
        }
        let path = segment_path(directory, number);
        let bytes = fs::read(&path).await.map_err(io_error("read", &path))?;
        let mut content = replay::decode(&bytes).map_err(|reason| damaged(&path, reason))?;
        if bugs.has(Bug::TrustsTornTail) {
            content.length = bytes.len() as u64;
        }
        match content.records.first() {
            Some(Record::Opening { fresh, .. }) => {
                let fresh = *fresh;
                chain.push_front((number, content));
                if fresh {
                    break;
                }
            }
            // The segment was created but never synced.
            None if number == highest => {}
            _ => {
                return Err(damaged(&path, "the first record of the segment is damaged"));
            }
        }
    }
    let mut before: Option<u64> = None;
    for (number, content) in chain {
        let path = segment_path(directory, number);
        if let Some(&Record::Opening { previous, base, .. }) = content.records.first() {
            match before {
                None => log.replay.base = base,
                Some(length) if length == previous => {}
                Some(length) => {
                    let path = segment_path(directory, number - 1);
                    let reason = format!("only {length} bytes are intact, and {previous} had been synced");
                    return Err(damaged(&path, reason));
                }
            }
        }
        let length = content.length;
        for record in content.records {
            log.replay.apply(record).map_err(|reason| damaged(&path, reason))?;
        }
        log.segments.push_back(CompleteSegment { number, length, last: log.replay.last() });
        before = Some(length);
    }
    Ok(log)
}

/// Writes the recovered state as a new segment, which replaces all earlier ones.
async fn rewrite_log(
    config: &Config,
    bugs: Bugs,
    replay: &Replay,
    number: u64,
) -> Result<Segments, StorageError> {
    let (path, fresh) = (segment_path(&config.directory, number), config.directory.join("log.new"));
    let mut records =
        vec![Record::Opening { fresh: true, previous: 0, base: replay.base, hard: replay.hard }];
    records.extend(writer::appends(&replay.entries));
    let mut bytes = Vec::new();
    writer::encode(&mut bytes, &records, 0, 0).map_err(|error| damaged(&fresh, error))?;
    let mut options = File::options();
    options.write(true).create(true).truncate(true);
    let file = options.open(&fresh).await.map_err(io_error("create", &fresh))?;
    file.write_all_at(&bytes, 0).await.map_err(io_error("write", &fresh))?;
    file.sync_all().await.map_err(io_error("sync", &fresh))?;
    fs::rename(&fresh, &path).await.map_err(io_error("rename to a segment", &fresh))?;
    config.sync_names(bugs).await?;
    let length = bytes.len() as u64;
    Ok(Segments {
        complete: VecDeque::new(),
        file,
        path,
        number,
        length,
        synced: length,
        last: replay.last(),
        watermark: None,
    })
}

/// Continues the last segment without rewriting it, for the planted bugs [`Bug::TrustsPageCache`] and
/// [`Bug::TrustsTornTail`].
async fn continue_log(
    config: &Config,
    bugs: Bugs,
    mut segments: VecDeque<CompleteSegment>,
    last: Index,
) -> Result<Segments, StorageError> {
    let Some(CompleteSegment { number, length, .. }) = segments.pop_back() else {
        return Err(damaged(&config.directory, "it has no segment to continue"));
    };
    let path = segment_path(&config.directory, number);
    let file = File::options().write(true).open(&path).await.map_err(io_error("open", &path))?;
    file.set_len(length).await.map_err(io_error("truncate", &path))?;
    if !bugs.has(Bug::TrustsPageCache) {
        file.sync_all().await.map_err(io_error("sync", &path))?;
    }
    Ok(Segments { complete: segments, file, path, number, length, synced: length, last, watermark: None })
}
