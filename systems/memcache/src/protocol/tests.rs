//! The algorithms without a network.

use std::collections::BTreeSet;
use std::time::Duration;

use stormglass_base::shared_state::Recorded;
use stormglass_base::storage::journal::Logged;

use super::cache::{Cache, Limits};
use super::database::Database;
use super::mcsqueal::{HOLD_OFF, Mcsqueal, Region};
use super::route;
use crate::bugs::Bugs;
use crate::message::{Got, Mark, Row, Set, Stored, Update, WriteId};

const SECOND: Duration = Duration::from_secs(1);

fn pool(names: &[&str]) -> Vec<String> {
    names.iter().map(|name| (*name).to_owned()).collect()
}

#[test]
fn keys_of_other_servers_stay_when_one_leaves() {
    let (all, fewer) =
        (pool(&["127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3"]), pool(&["127.0.0.1:1", "127.0.0.1:3"]));
    let keys: Vec<String> = (0..3000).map(|number| format!("key{number}")).collect();
    for server in &all {
        let count = keys.iter().filter(|key| route(&all, key) == Some(server)).count();
        assert!((900..1100).contains(&count), "{server} has {count} of 3000 keys");
    }
    let moved = keys.iter().filter(|key| route(&all, key) != route(&fewer, key));
    assert!(moved.clone().count() > 0);
    assert!(moved.into_iter().all(|key| route(&all, key) == Some(&all[1])));
    assert_eq!(route(&[], "key"), None);
}

fn row(version: u64) -> Row {
    Row { version, value: Some(format!("value {version}")) }
}

fn set(lease: u64, version: u64) -> Set {
    Set { key: "k".into(), row: row(version), lease, is_copy: false, expires: None }
}

fn cache(keys: usize) -> Cache {
    Cache::new(6, Limits { keys, ..Limits::default() }, Bugs::NONE)
}

#[test]
fn one_reader_fills_a_key_and_others_wait() {
    let mut cache = cache(9);
    assert_eq!(cache.get("k", SECOND), Got::Lease(7));
    assert_eq!(cache.get("k", 10 * SECOND), Got::Wait(None));
    assert_eq!(cache.get("k", 11 * SECOND), Got::Lease(8), "the first reader has failed");
    assert_eq!(cache.set(&set(7, 1), 11 * SECOND), Stored::Refused);
    assert_eq!(cache.set(&set(8, 1), 11 * SECOND), Stored::Yes);
    assert_eq!(cache.set(&set(8, 2), 11 * SECOND), Stored::Refused, "a lease is for one set");
    assert_eq!(cache.get("k", 1000 * SECOND), Got::Hit(row(1)));
    assert_eq!(cache.peek("k", 1000 * SECOND), Some(row(1)));
}

#[test]
fn a_delete_ends_the_lease_and_keeps_the_old_row_for_a_while() {
    let mut cache = cache(9);
    cache.get("k", SECOND);
    cache.delete("k", Duration::ZERO, SECOND);
    assert_eq!(cache.set(&set(7, 1), SECOND), Stored::Refused, "the row may be older than the delete");
    assert_eq!(cache.get("k", SECOND), Got::Lease(8));
    cache.set(&set(8, 1), SECOND);
    cache.delete("k", Duration::ZERO, SECOND);
    assert_eq!(cache.peek("k", SECOND), None);
    assert_eq!(cache.get("k", 2 * SECOND), Got::Lease(9));
    cache.delete("other", Duration::ZERO, 5 * SECOND);
    assert_eq!(cache.get("k", 10 * SECOND), Got::Wait(Some(row(1))));
    assert_eq!(cache.get("k", 11 * SECOND), Got::Wait(None));
}

#[test]
fn rows_expire_and_copies_are_held_off() {
    let mut cache = cache(9);
    cache.delete("k", HOLD_OFF, SECOND);
    assert_eq!(cache.get("k", SECOND), Got::Lease(7));
    let copy = Set { is_copy: true, ..set(7, 1) };
    assert_eq!(cache.set(&copy, 2 * SECOND), Stored::HeldOff);
    assert_eq!(cache.set(&Set { expires: Some(SECOND), ..set(7, 2) }, 2 * SECOND), Stored::Yes);
    assert_eq!(cache.get("k", 3 * SECOND - Duration::from_nanos(1)), Got::Hit(row(2)));
    assert_eq!(cache.peek("k", 3 * SECOND), None);
    assert_eq!(cache.get("k", 3 * SECOND), Got::Lease(8));
    assert_eq!(cache.set(&Set { lease: 8, ..copy }, 3 * SECOND), Stored::Yes);
}

#[test]
fn keys_are_evicted_in_the_order_of_their_use() {
    let mut cache = cache(2);
    for key in ["k", "a", "k", "b"] {
        cache.get(key, SECOND);
    }
    assert_eq!(cache.take_evicted(), ["a"]);
    assert_eq!(cache.take_evicted(), [""; 0]);
    assert_eq!(cache.set(&set(7, 1), SECOND), Stored::Yes);
    cache.get("a", SECOND);
    assert_eq!(cache.take_evicted(), ["k"]);
    assert_eq!(cache.set(&set(7, 1), SECOND), Stored::Refused);
}

#[test]
fn each_write_has_its_own_marker() {
    let mut cache = cache(2);
    let write = |number| WriteId { session: 1, number };
    for number in [1, 2] {
        cache.mark(Mark { key: "k".into(), write: write(number) }, SECOND);
    }
    cache.unmark("k", write(1));
    cache.unmark("other", write(2));
    assert!(cache.is_marked("k", SECOND) && !cache.is_marked("other", SECOND));
    assert!(!cache.is_marked("k", 601 * SECOND));
    cache.unmark("k", write(2));
    assert!(!cache.is_marked("k", SECOND));
}

fn database(log: Option<u64>, region: &Region) -> Database {
    Database::new(log, (2, 200), Mcsqueal::new(region, 200, Bugs::NONE), Bugs::NONE)
}

fn write(database: &mut Database, session: u64, number: u64, key: &str) -> u64 {
    let id = WriteId { session, number };
    database.update(Update { id, key: key.into(), value: format!("{session}.{number}") }).0
}

#[test]
fn the_master_executes_each_write_once() {
    let mut master = database(Some(5), &Region::default());
    write(&mut master, 9, 1, "z");
    assert_eq!(master.take_records().len(), 1, "a crash must not keep the commit without its writer");
    let mut master = database(Some(5), &Region::default());
    assert_eq!(
        [write(&mut master, 1, 1, "a"), write(&mut master, 2, 1, "a"), write(&mut master, 1, 1, "a")],
        [1, 2, 1]
    );
    assert_eq!(
        [write(&mut master, 1, 2, "b"), write(&mut master, 1, 1, "a")],
        [3, 3],
        "a late copy does nothing"
    );
    assert_eq!(master.select("a"), Some(Row { version: 2, value: Some("2.1".into()) }));
    assert_eq!(master.select("c"), Some(Row::default()));

    // A restart repeats the records, or a shorter log that says the same.
    for records in [master.take_records(), master.snapshot()] {
        let mut restarted = database(Some(6), &Region::default());
        records.into_iter().for_each(|record| restarted.replay(record));
        assert_eq!(restarted.select("a"), master.select("a"));
        assert_eq!([write(&mut restarted, 2, 1, "a"), write(&mut restarted, 3, 1, "a")], [2, 4]);
    }
}

#[test]
fn a_replica_answers_when_it_has_everything() {
    let mut master = database(Some(5), &Region::default());
    (1..=300).for_each(|number| _ = write(&mut master, 1, number, &format!("key{number}")));
    (301..=310).for_each(|number| _ = write(&mut master, 1, number, "a"));
    let mut replica = database(None, &Region::default());
    assert!(!replica.follow().waits && replica.select("a").is_none());
    let first = master.followed(&replica.follow()).unwrap();
    assert_eq!((first.commits.len(), first.is_whole), (200, false));
    replica.take_in(first);
    assert_eq!(replica.select("key1"), None, "it may have been written again");
    let second = master.followed(&replica.follow()).unwrap();
    let numbers: Vec<u64> = second.commits.iter().map(|commit| commit.number).skip(100).collect();
    assert_eq!(numbers, [309, 310], "the master keeps the last two commits, and the last one of each key");
    replica.take_in(second);
    assert_eq!(replica.select("a"), master.select("a"));
    assert!(replica.follow().waits);

    write(&mut master, 1, 311, "a");
    let next = master.followed(&replica.follow()).unwrap();
    assert!(next.is_whole);
    replica.take_in(next);
    assert_eq!(replica.select("a"), master.select("a"));
    let another = database(Some(6), &Region::default());
    assert_eq!(another.followed(&replica.follow()), None, "that master has lost its disk");
}

#[test]
fn each_server_receives_the_deletes_of_its_keys() {
    let clusters = vec![pool(&["x", "y"]), pool(&["z"])];
    let mut master = database(Some(5), &Region { clusters, markers: pool(&["m"]), cold: Vec::new() });
    assert_eq!(master.next_batch(0), None);
    for number in 1..=10 {
        write(&mut master, 1, number, &format!("key{}", number % 5));
    }
    let batches = [0, 1, 2, 3].map(|target| master.next_batch(target).unwrap());
    assert!(batches.iter().all(|batch| batch.through == 10 && batch.delete.hold_off.is_zero()));
    let [x, y, z, m] = batches.map(|batch| batch.delete);
    let keys: BTreeSet<&String> = x.keys.iter().chain(&y.keys).collect();
    assert_eq!((keys.len(), x.keys.len() + y.keys.len(), z.keys.len()), (5, 5, 5));
    assert!((1..5).contains(&x.keys.len()));
    assert_eq!((m.keys.len(), m.markers.len()), (0, 10));

    // What a server has not confirmed is sent again after a restart.
    [1, 2, 3].into_iter().for_each(|target| master.confirm(target, 10));
    master.confirm(0, 4);
    let mut restarted = database(Some(6), &Region { clusters: vec![pool(&["x"])], ..Region::default() });
    master.take_records().into_iter().for_each(|record| restarted.replay(record));
    assert_eq!(restarted.next_batch(0).unwrap().delete.keys.len(), 5);
    restarted.confirm(0, 10);
    assert_eq!(restarted.next_batch(0), None);
}

#[test]
fn long_lists_of_deletes_are_divided() {
    let mut master = database(Some(5), &Region { clusters: vec![pool(&["x"])], ..Region::default() });
    (1..=250).for_each(|number| _ = write(&mut master, 1, number, &format!("key{number}")));
    let first = master.next_batch(0).unwrap();
    assert_eq!((first.delete.keys.len(), first.through, first.is_final), (200, 200, false));
    master.confirm(0, first.through);
    let second = master.next_batch(0).unwrap();
    assert_eq!((second.delete.keys.len(), second.through, second.is_final), (50, 250, true));
}

#[test]
fn a_cold_cluster_receives_deletes_again_after_the_warm_one() {
    let (clusters, cold) = (vec![pool(&["warm"])], vec![pool(&["cold"])]);
    let mut master = database(Some(5), &Region { clusters, cold, markers: Vec::new() });
    write(&mut master, 1, 1, "a");
    let at_once = master.next_batch(1).unwrap();
    assert_eq!((&*at_once.server, at_once.delete.hold_off, at_once.is_final), ("cold", HOLD_OFF, false));
    assert_eq!(master.next_batch(2), None);
    master.confirm(0, 1);
    let again = master.next_batch(2).unwrap();
    assert_eq!((&*again.server, again.delete.keys.len(), again.is_final), ("cold", 1, true));
}

#[test]
fn a_replica_gets_long_commits_in_several_replies() {
    let (mut master, mut replica) =
        (database(Some(5), &Region::default()), database(None, &Region::default()));
    for number in 1..=5 {
        let id = WriteId { session: 1, number };
        master.update(Update { id, key: number.to_string(), value: "x".repeat(600_000) });
    }
    let received = [(); 3].map(|()| {
        replica.take_in(master.followed(&replica.follow()).unwrap());
        replica.last()
    });
    assert_eq!(received, [2, 4, 5]);
    assert!(replica.is_complete());
}
