//! raft-engine with purges. Each key is a Raft group, whose value is either its log or one of its key/value pairs.

use std::sync::Mutex;

use protobuf::well_known_types::EnumValue as Entry;
use raft_engine::{Command, Config, Engine, LogBatch, MessageExt, ReadableSize};
use stormglass::cluster::{Feature, OpError, StoreOp, StoreReply, Workload};
use stormglass::weather::Kind;
use stormglass::{Stage, Weather};

/// Which of two faulty methods a story relies on.
#[derive(Clone, Copy, PartialEq)]
enum Calls {
    Neither,
    /// The test relies on `Engine::sync`, which in this version returns without syncing.
    Sync,
    /// The test calls `LogBatch::delete`. In this version, purging old log files can drop the record of a deletion.
    Delete,
}

struct Log;

impl MessageExt for Log {
    type Entry = Entry;

    fn index(entry: &Entry) -> u64 {
        entry.number as u64
    }
}

/// Performs a read at once. A write is only added to `batch`, which the caller commits.
fn perform(
    engine: &Engine,
    layout: &str,
    calls: Calls,
    op: StoreOp,
    batch: &mut LogBatch,
) -> Result<StoreReply, OpError> {
    use StoreOp::{Append, Delete, Get, Put};
    let (Get { key } | Put { key, .. } | Append { key, .. } | Delete { key }) = &op else { unreachable!() };
    let group = key[1..].parse::<u64>()? + 1;
    let (first, next) = (engine.first_index(group).unwrap_or(1), engine.last_index(group).unwrap_or(0) + 1);
    let entry = |index, name| [Entry { number: index as i32, name, ..Entry::default() }];
    let pair = engine.get(group, b"v").map(String::from_utf8).transpose()?;
    match (layout, op) {
        ("pairs", Get { .. }) => return Ok(pair.into()),
        ("pairs", Put { value, .. }) => batch.put(group, "v".into(), value.into())?,
        ("pairs", Append { value, .. }) => {
            batch.put(group, "v".into(), (pair.unwrap_or_default() + &value).into())?
        }
        (_, Get { .. }) => {
            let (first, mut entries) = (pair.map_or(Ok(first), |it| it.parse())?, Vec::new());
            engine.fetch_entries_to::<Log>(group, first, next, None, &mut entries)?;
            return Ok(entries.into_iter().map(|it| it.name).reduce(|all, part| all + &part).into());
        }
        ("overwritten", Put { value, .. }) => batch.add_entries::<Log>(group, &entry(first, value))?,
        (_, Put { value, .. }) => {
            batch.add_entries::<Log>(group, &entry(next, value))?;
            batch.add_command(group, Command::Compact { index: next });
            // A compaction need not last, so the start of the log is stored too.
            batch.put(group, "v".into(), next.to_string().into())?;
        }
        (_, Append { value, .. }) => batch.add_entries::<Log>(group, &entry(next, value))?,
        ("pairs", _) if calls == Calls::Delete => batch.delete(group, "v".into()),
        _ => batch.add_command(group, Command::Clean),
    }
    Ok(().into())
}

fn write_filler(engine: &Engine, size: u64) -> raft_engine::Result<usize> {
    let mut batch = LogBatch::default();
    batch.put(0, "v".into(), vec![1; size as usize])?;
    engine.write(&mut batch, true)
}

async fn test(stage: Stage, weather: Weather, calls: Calls) {
    let layout = stage.setting("layout", ["overwritten", "compacted", "pairs"]);
    let size = stage.setting("file-size", [65536, 4096, 512]);
    let enable_log_recycle = stage.setting("recycles", [true, false]);
    let cluster = stage.cluster().weather(weather).embedded("n", 1, async move |_| {
        let (target_file_size, purge_threshold) = (ReadableSize(size), ReadableSize(2 * size));
        let config = Config {
            dir: "db".into(),
            target_file_size,
            purge_threshold,
            enable_log_recycle,
            ..Config::default()
        };
        let engine = Engine::open(config)?;
        // Makes what was recovered durable before it is read.
        write_filler(&engine, 1)?;
        Ok((engine, Mutex::new(())))
    });
    cluster
        .action("purge", async move |handle| {
            // The writes of another group make all data old enough.
            for _ in 0..4 {
                write_filler(&handle.0, size)?;
            }
            Ok(handle.0.purge_expired_files().map(drop)?)
        })
        .run(
            Workload::store([Feature::Delete, Feature::Append, Feature::LargeValues]),
            async move |handle, op| {
                let (_turn, mut batch) = (handle.1.lock()?, LogBatch::default());
                let reply = perform(&handle.0, layout, calls, op, &mut batch)?;
                handle.0.write(&mut batch, calls != Calls::Sync)?;
                handle.0.sync()?;
                Ok(reply)
            },
        )
        .await;
}

#[stormglass::story]
async fn survives_power_losses(stage: Stage) {
    test(stage, Weather::default().with(Kind::Holds), Calls::Neither).await;
}

#[stormglass::story]
async fn survives_failed_writes(stage: Stage) {
    test(stage, Weather::default().with(Kind::FullDisks).with(Kind::WriteErrors), Calls::Neither).await;
}

#[stormglass::story]
async fn survives_failed_reads(stage: Stage) {
    test(stage, Weather::default().with(Kind::ReadErrors), Calls::Neither).await;
}

#[stormglass::story]
async fn sync_makes_writes_durable(stage: Stage) {
    test(stage, Weather::default(), Calls::Sync).await;
}

#[stormglass::story]
async fn deleted_pairs_stay_deleted(stage: Stage) {
    test(stage, Weather::default(), Calls::Delete).await;
}
