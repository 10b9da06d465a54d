//! The data directories of every system, as the last release wrote them.
//!
//! Each folder in `systems/` has a `session.txt`: the command lines of the servers, then client commands, each after
//! `$` and followed by what the released program printed. Some systems store addresses, so the ports are fixed.

use std::fs;
use std::net::TcpListener;
use std::thread;

use super::{copy, sample};
use crate::chosen::is_chosen;
use crate::processes::{Process, free_address, until};

/// The systems that keep nothing on disk.
const IN_MEMORY: [&str; 4] = ["counter", "kvonce", "ray", "snapshots"];

/// The systems whose stored data another test reads.
const TESTED_APART: [&str; 2] = ["mapreduce", "vmft"];

/// The systems whose reads may miss stored data while some servers start or are slow.
const EVENTUALLY_CONSISTENT: [&str; 1] = ["dynamo"];

#[test]
fn every_system_has_the_contents_that_it_stored() {
    let mut systems: Vec<String> =
        stormglass::stories().iter().map(|story| story.system().to_owned()).collect();
    systems.dedup();
    systems
        .retain(|name| is_chosen(name) && !IN_MEMORY.contains(&&**name) && !TESTED_APART.contains(&&**name));
    for group in systems.chunks(4) {
        thread::scope(|scope| group.iter().for_each(|system| _ = scope.spawn(|| repeat_session(system))));
    }
}

fn repeat_session(system: &str) {
    let folder = tempfile::tempdir().unwrap();
    copy(&format!("systems/{system}"), folder.path());
    let session = fs::read_to_string(folder.path().join("session.txt")).unwrap();
    let (servers, commands) = session.split_once("\n$ ").unwrap();
    let words = servers.split([' ', ',', '=', '\n']);
    let addresses: Vec<&str> = words.filter(|word| word.starts_with("127.0.0.1:")).collect();
    // Another test may have drawn one of them.
    until("free ports", || addresses.iter().all(|address| TcpListener::bind(address).is_ok()).then_some(()));
    let mut servers: Vec<Process> = servers.lines().map(|line| Process::start(folder.path(), line)).collect();
    for command in commands.split("\n$ ") {
        let (line, expected) = command.split_once('\n').unwrap();
        // Not every client waits for its servers to start.
        let answer = until(&format!("an answer to `{line}`"), || {
            for server in &mut servers {
                assert!(server.is_running(), "a server of {system} has ended: {}", server.err());
            }
            let answer = Process::start(folder.path(), line).wait();
            let is_stale = EVENTUALLY_CONSISTENT.contains(&system) && answer.out.lines().ne(expected.lines());
            (answer.code != Some(3) && !is_stale).then_some(answer)
        });
        // Lambda also prints from which caches the chunks came.
        let contents: Vec<&str> = answer.out.lines().filter(|line| !line.starts_with("chunks: ")).collect();
        assert_eq!(contents, Vec::from_iter(expected.lines()), "{line}\n{}", answer.err);
    }
}

/// The memory of the machine ends with its hosts. What the disk answers from its log is who has run the machine.
#[test]
fn the_disk_of_vmft_knows_that_the_machine_was_started() {
    use stormglass::sim::net::rpc;
    use stormglass_systems::vmft::message::TestAndSet;

    let folder = tempfile::tempdir().unwrap();
    copy("systems/vmft", folder.path());
    let address = free_address();
    let _disk = Process::start(folder.path(), &format!("serve vmft disk --listen {address} --data disk"));
    let request = TestAndSet { generation: 0, host: 0, process: 1 };
    let may_start = until("the disk", || {
        let call = async { rpc::call(address.as_str(), &request, std::time::Duration::from_secs(60)).await };
        stormglass::sim::real::block_on(call).unwrap().ok()
    });
    assert!(!may_start);
}

/// These directories are older than the tokens by which servers remember each other.
#[test]
fn released_servers_of_twopc_refuse_an_empty_peer() {
    let [coordinator, participant] = [(); 2].map(|()| free_address());
    let others = format!("{},{}", free_address(), free_address());
    let roles = [
        (
            format!("coordinator --index 0 --listen {coordinator} --participants {participant},{others}"),
            "coordinator-127-0-0-1-25029",
        ),
        (
            format!("participant --listen {participant} --coordinators {coordinator}"),
            "participant-127-0-0-1-25031",
        ),
    ];
    for (intact, empty) in [(&roles[0], &roles[1]), (&roles[1], &roles[0])] {
        let folder = tempfile::tempdir().unwrap();
        copy("systems/twopc", folder.path());
        let start = |role: &str, data: &str| {
            Process::start(folder.path(), &format!("serve twopc {role} --data {data}"))
        };
        let _intact = start(&intact.0, intact.1);
        start(&empty.0, "empty").wait().code(64).stderr("start it with the directory that it had");
    }
}

#[test]
fn stored_histories_are_checked() {
    for (system, model) in [("kvraft", "kv"), ("farm", "list-append --level strict-serializable")] {
        let folder = tempfile::tempdir().unwrap();
        fs::copy(sample(&format!("systems/{system}/history.jsonl")), folder.path().join("history.jsonl"))
            .unwrap();
        Process::start(folder.path(), &format!("check history.jsonl --model {model}")).wait().code(0);
    }
}
