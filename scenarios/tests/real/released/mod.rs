//! What version 0.1.0 stored, in format 1: servers start on copies of it, and every value is there.
//!
//! Beside this file are its data directories, and the expected contents as its clients printed them.

mod jobs;
mod refused;
mod systems;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use stormglass::sim::real;
use stormglass_systems::retry::Retry;
use stormglass_systems::shardkv::client::{Clerk, Config as ClerkConfig, ControllerClient, Directory};

use crate::cluster::Cluster;
use crate::processes::{Process, Server, free_address};

fn sample(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/real/released").join(name)
}

/// Copies the files of a sample to a new directory.
fn copy(name: &str, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(sample(name)).unwrap() {
        let entry = entry.unwrap();
        if entry.path().is_dir() {
            copy(&format!("{name}/{}", entry.file_name().display()), &to.join(entry.file_name()));
            continue;
        }
        // The copy must be writable, whatever the permissions of the checkout are.
        fs::write(to.join(entry.file_name()), fs::read(entry.path()).unwrap()).unwrap();
    }
}

/// Returns the keys of a store, each with its version and value as `get` prints them.
fn expected(name: &str) -> Vec<(String, String)> {
    let text = fs::read_to_string(sample(name)).unwrap();
    let is_key = |line: &&str| !line.starts_with("configuration ") && !line.starts_with("group ");
    let pair = |line: &str| {
        let (key, found) = line.split_once([' ', '\t']).unwrap();
        (key.to_owned(), found.to_owned())
    };
    text.lines().filter(is_key).map(pair).collect()
}

#[test]
fn the_log_of_kv_is_read() {
    let folder = tempfile::tempdir().unwrap();
    copy("kv", &folder.path().join("data"));
    let mut server = Server::start(folder.path(), "--data data");
    for start in ["first", "second"] {
        for (key, found) in expected("kv.expected") {
            let output = server.client(&format!("get {key}")).wait().code(0);
            assert_eq!(output.out.trim_end(), found, "{key} after the {start} start");
        }
        server.restart();
    }
}

#[test]
fn log_and_snapshot_of_raft_are_read() {
    let folder = tempfile::tempdir().unwrap();
    (0..3).for_each(|at| copy(&format!("raft{}", at + 1), &folder.path().join(format!("data-{at}"))));
    let mut cluster = Cluster::start(folder.path(), "raft");
    let list = fs::read_to_string(sample("raft.expected")).unwrap();
    assert_eq!(cluster.succeeds("read").out, list);
    cluster.succeeds("append new");
    cluster.kill_all(|_| {});
    assert_eq!(cluster.succeeds("read").out, list + "new\n");
}

#[test]
fn log_and_snapshot_of_kvraft_are_read() {
    let folder = tempfile::tempdir().unwrap();
    (0..3).for_each(|at| copy(&format!("kvraft{}", at + 1), &folder.path().join(format!("data-{at}"))));
    let cluster = Cluster::start(folder.path(), "kvraft");
    for (key, found) in expected("kvraft.expected") {
        assert_eq!(cluster.succeeds(&format!("get {key}")).out.trim_end(), found, "{key}");
    }
}

/// The stored configuration has the groups' old addresses, so the clerk gets one with the new addresses.
#[test]
fn configuration_and_shards_of_shardkv_are_read() {
    let folder = tempfile::tempdir().unwrap();
    let [controller, first, second] = [(); 3].map(|()| free_address());
    let start = |name: &str, role: &str, address: &str| {
        copy(name, &folder.path().join(name));
        let line = format!("serve shardkv {role} --id 1 --peers 1={address} --data {name}");
        Process::start(folder.path(), &line)
    };
    let _servers = [
        start("controller", "controller", &controller),
        start("g100", &format!("group --gid 100 --controller {controller}"), &first),
        start("g101", &format!("group --gid 101 --controller {controller}"), &second),
    ];
    let expected = expected("shardkv.expected");
    let keys: Vec<String> = expected.iter().map(|(key, _)| key.clone()).collect();
    let (config, found) = real::block_on(async move {
        let retry = Retry { patience: Some(Duration::from_secs(60)), ..Retry::default() };
        let stored = ControllerClient::new(vec![controller], retry).query(None).await.unwrap();
        let mut config = stored.clone();
        config.groups = [(100, vec![first]), (101, vec![second])].into();
        let mut clerk = Clerk::new(Directory::Fixed(config), ClerkConfig { retry, ..ClerkConfig::default() });
        let mut found = Vec::new();
        for key in keys {
            let value = clerk.get(&key).await.unwrap().unwrap();
            found.push((key, format!("{}\t{}", value.version, value.value)));
        }
        (stored, found)
    })
    .unwrap();
    assert_eq!((config.num, config.shards), (2, [[100; 5], [101; 5]].concat()));
    assert_eq!(found, expected);
}
