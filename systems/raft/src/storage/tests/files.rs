//! What is in the directory, and what recovery reports when something is missing.

use std::time::Duration;

use stormglass_sim::fs::{self, Calm, Disk};
use stormglass_sim::{Seed, Sim};

use super::{chunk, entries, hard, meta, quick};
use crate::bugs::Bugs;
use crate::protocol::Persist;
use crate::storage::{Config, Snapshot, Storage, write_snapshot};

async fn snapshot_files(config: &Config) -> Vec<String> {
    let entries = fs::read_dir(&config.directory).await.unwrap();
    let names = entries.into_iter().map(|entry| entry.name);
    names.filter(|name| name.starts_with("snapshot")).collect()
}

/// A truncated segment, a damaged one and a missing one.
#[test]
fn lost_data_is_reported_with_its_file() {
    let refusal = |damage: fn(&mut Disk)| {
        let outcome = Sim::new(Seed(1)).run(move |world| async move {
            let config = || Config { segment: 1, ..Config::default() };
            let node = world.node("server", || async {});
            let opened = world.spawn_on(node, async move {
                let (mut storage, _) = Storage::open(config(), Bugs::NONE, true).await.unwrap();
                for index in 1..=3 {
                    storage.persist(&mut vec![Persist::Append(entries(index, index, 1))]).await.unwrap();
                }
            });
            opened.await.unwrap();
            world.disk(node, |disk| {
                damage(disk);
                disk.drop_caches();
            });
            let again = world
                .spawn_on(node, async move { Storage::open(config(), Bugs::NONE, true).await.map(drop) });
            again.await.unwrap().map_err(|error| error.to_string())
        });
        outcome.unwrap()
    };
    const SEGMENT: &str = "/raft/log-00000000000000000002";
    assert_eq!(refusal(|_| {}), Ok(()));
    let last_byte = refusal(|disk| {
        let length = disk.content(SEGMENT).unwrap().len() as u64;
        assert!(disk.flip_bit(SEGMENT, length - 1, 0).unwrap());
    });
    let text = last_byte.unwrap_err();
    assert!(text.contains("log-00000000000000000002") && text.contains("had been synced"), "{text}");
    let first_byte = refusal(|disk| assert!(disk.flip_bit(SEGMENT, 20, 0).unwrap()));
    assert!(first_byte.unwrap_err().contains("first record of the segment is damaged"));
    let gone = refusal(|disk| disk.remove_file(SEGMENT, &mut Calm).unwrap());
    assert!(gone.unwrap_err().contains("entries between them are lost"));
}

#[test]
fn overtaken_snapshot_is_deleted_with_the_next() {
    let outcome = Sim::new(Seed(1)).run(|world| async move {
        let node = world.node("server", || async {});
        let left = world.spawn_on(node, async move {
            let config = Config::default();
            let (mut storage, _) = Storage::open(config.clone(), Bugs::NONE, true).await.unwrap();
            let theirs = meta(30, 4);
            let install = Persist::Install { meta: theirs.clone(), keep_suffix: false };
            storage.persist(&mut vec![hard(4, None), chunk(&theirs, 3, 0, 1), install]).await.unwrap();
            let own = |index| Snapshot { meta: meta(index, 4), bytes: vec![7; 70] };
            write_snapshot(&config, &own(7), Bugs::NONE).await.unwrap();
            storage
                .persist(&mut vec![Persist::Overtaken(7), Persist::Append(entries(31, 33, 4))])
                .await
                .unwrap();
            write_snapshot(&config, &own(32), Bugs::NONE).await.unwrap();
            storage.persist(&mut vec![Persist::Compact(32)]).await.unwrap();
            snapshot_files(&config).await
        });
        left.await.unwrap()
    });
    assert_eq!(outcome.unwrap(), ["snapshot-00000000000000000032"]);
}

#[test]
fn of_several_new_snapshots_only_the_last_is_kept() {
    let outcome = Sim::new(Seed(1)).run(|world| async move {
        let node = world.node("server", || async {});
        let left = world.spawn_on(node, async move {
            let config = Config::default();
            let (mut storage, _) = Storage::open(config.clone(), Bugs::NONE, true).await.unwrap();
            storage.persist(&mut vec![hard(1, None), Persist::Append(entries(1, 9, 1))]).await.unwrap();
            for index in 7..=9 {
                let own = Snapshot { meta: meta(index, 1), bytes: vec![7; 70] };
                write_snapshot(&config, &own, Bugs::NONE).await.unwrap();
            }
            storage.persist(&mut (7..=9).map(Persist::Compact).collect()).await.unwrap();
            snapshot_files(&config).await
        });
        left.await.unwrap()
    });
    assert_eq!(outcome.unwrap(), ["snapshot-00000000000000000009"]);
}

#[test]
fn group_of_changes_takes_one_sync() {
    let outcome = Sim::new(Seed(1)).run(|world| async move {
        let node = world.node("server", || async {});
        world.disk(node, quick);
        let persisted = world.spawn_on(node, async move {
            let (mut storage, _) = Storage::open(Config::default(), Bugs::NONE, true).await.unwrap();
            let before = world.now();
            let group =
                [hard(1, None), Persist::Append(entries(1, 5, 1)), Persist::Truncate(4), hard(2, Some(1))];
            let mut group = group.into_iter().chain([Persist::Append(entries(4, 6, 2))]).collect();
            storage.persist(&mut group).await.unwrap();
            world.now() - before
        });
        persisted.await.unwrap()
    });
    assert_eq!(
        outcome.unwrap(),
        Duration::from_micros(9 + 12 + 9),
        "the log and the watermark take 9, an fsync 12"
    );
}

#[test]
fn overwritten_entries_keep_no_segment() {
    let outcome = Sim::new(Seed(1)).run(|world| async move {
        let node = world.node("server", || async {});
        let checked = world.spawn_on(node, async move {
            let config = Config { segment: 1, ..Config::default() };
            let (mut storage, _) = Storage::open(config.clone(), Bugs::NONE, true).await.unwrap();
            storage.persist(&mut vec![hard(2, None), Persist::Append(entries(1, 20, 1))]).await.unwrap();
            storage
                .persist(&mut vec![Persist::Truncate(3), Persist::Append(entries(3, 5, 2))])
                .await
                .unwrap();
            let snapshot = Snapshot { meta: meta(4, 2), bytes: vec![7; 70] };
            write_snapshot(&config, &snapshot, Bugs::NONE).await.unwrap();
            storage.persist(&mut vec![Persist::Compact(4)]).await.unwrap();
            assert!(storage.log_bytes() < 1000, "{} bytes", storage.log_bytes());
            let (_, found) = Storage::open(config, Bugs::NONE, true).await.unwrap();
            assert_eq!(found.recovered.entries, entries(5, 5, 2));
        });
        checked.await.unwrap();
    });
    outcome.unwrap();
}
