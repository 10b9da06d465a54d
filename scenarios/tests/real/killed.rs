//! `serve kv` under load, while the server is killed and started again.

use std::fs;
use std::path::Path;

use crate::oracles::{Held, acknowledged, overlap, with_lost_puts};
use crate::processes::{Finished, Process, Server, first_key, until};

/// Number of times that the server is killed.
const KILLS: usize = 2;

/// Number of processes that want the lock in each round.
const LOCKERS: usize = 2;

/// Number of versions by which the first key of the load must advance in each round.
const PROGRESS: u64 = 3;

/// What clients observed.
struct Observed {
    /// Acknowledged single puts that a later get did not find.
    lost: Vec<String>,
    /// Two holders of the lock at the same time.
    overlap: Option<String>,
    /// The history of the load.
    history: String,
    /// The first key of the load.
    key: String,
    /// The version of the first key before and after each restart.
    versions: Vec<(u64, u64)>,
}

/// Kills a server with these flags while a load runs, processes hold the lock or wait for it, and single puts
/// are sent.
fn kill(folder: &Path, flags: &'static str, hold: &str) -> Observed {
    let mut server = Server::start(folder, flags);
    let load = server
        .client("--timeout 30s load --clients 4 --keys 8 --pause 10ms --time 5min --history load.jsonl");
    let key = until("the load's keys", || first_key(&load.out()));
    let (mut puts, mut lockers, mut versions) = (Vec::new(), Vec::new(), vec![]);
    let mut floor = 0;
    for round in 0..KILLS {
        until("progress of the load", || (server.version(&key) >= floor + PROGRESS).then_some(()));
        let lock = format!("--timeout 1min lock lock --hold {hold}");
        lockers.extend((0..LOCKERS).map(|_| server.client(&lock)));
        until("a holder of the lock", || lockers.iter().any(holds).then_some(()));
        for n in 0..3 {
            let (key, value) = (format!("single-{round}-{n}"), format!("value-{round}-{n}"));
            let output = server.client(&format!("put {key} {value}")).wait();
            puts.push((output.code(0).stdout("installed as version 1"), key, value));
        }
        let before = server.version(&key);
        let (late, value) = (format!("late-{round}"), format!("value-{round}"));
        let put = server.client(&format!("--timeout 30s put {late} {value} --version 0"));
        server.restart();
        floor = server.version(&key);
        versions.push((before, floor));
        puts.push((put.wait(), late, value));
    }
    until("progress of the load", || (server.version(&key) >= floor + PROGRESS).then_some(()));
    load.interrupt();
    load.wait().code(0);
    let held: Vec<Held> = lockers.into_iter().map(|locker| interval(locker.wait())).collect();
    server.restart();
    let lost =
        puts.into_iter().filter_map(|(output, key, value)| lost(&server, &output, &key, &value)).collect();
    let history = fs::read_to_string(folder.join("load.jsonl")).unwrap();
    Observed { lost, overlap: overlap(held), history, key, versions }
}

fn holds(locker: &Process) -> bool {
    let out = locker.out();
    out.contains("held as") && !out.contains("released")
}

fn interval(output: Finished) -> Held {
    let output = output.code(0);
    Held::read(&output.out).unwrap_or_else(|| panic!("no interval: {}", output.out))
}

/// Returns what happened to an acknowledged put that a later get does not find.
fn lost(server: &Server, put: &Finished, key: &str, value: &str) -> Option<String> {
    if put.code != Some(0) {
        assert_eq!(put.code, Some(3), "neither acknowledged nor unknown: {}", put.out);
        return None;
    }
    let got = server.client(&format!("get {key}")).wait();
    (got.out != format!("1\t{value}\n")).then(|| format!("{key}: {} and then {}", put.out, got.out))
}

/// Checks a history.
fn check(folder: &Path, history: &str) -> Finished {
    fs::write(folder.join("checked.jsonl"), history).unwrap();
    Process::start(folder, "check checked.jsonl --model versioned-kv").wait()
}

#[test]
fn a_killed_server_keeps_what_it_acknowledged() {
    let folder = tempfile::tempdir().unwrap();
    let observed = kill(folder.path(), "--data data", "250ms");
    assert_eq!(observed.lost, [""; 0]);
    assert_eq!(observed.overlap, None);
    check(folder.path(), &observed.history).code(0).stdout("linearizable");

    let puts = acknowledged(&observed.history);
    let versions: Vec<u64> = puts
        .iter()
        .filter(|put| put["key"] == *observed.key)
        .map(|put| put["version"].as_u64().unwrap())
        .collect();
    for (before, after) in observed.versions {
        assert!(before <= after, "version {before} was read before the restart, and {after} after it");
        assert!(
            versions.iter().any(|version| *version < before),
            "nothing was acknowledged before the restart"
        );
        assert!(versions.iter().any(|version| *version >= after), "nothing was acknowledged after it");
    }
    check(folder.path(), &with_lost_puts(&observed.history)).code(1).stdout("NOT LINEARIZABLE");
}

/// Shows that each check of the test above can fail.
#[test]
fn a_server_without_a_disk_loses_what_it_acknowledged() {
    let folder = tempfile::tempdir().unwrap();
    let observed = kill(folder.path(), "", "3s");
    assert!(observed.lost.iter().any(|lost| lost.contains("no key")), "{:?}", observed.lost);
    assert!(observed.overlap.is_some(), "two processes should have held the lock");
    check(folder.path(), &observed.history).code(1).stdout("NOT LINEARIZABLE");
}
