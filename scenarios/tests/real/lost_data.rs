//! A server that restarts without its data directory, or with a part of it, never acts as its former self.

use std::fs;

use tempfile::TempDir;

use crate::processes::{Finished, Process, Server, free_address, until};

const REFUSAL: &str = "has no data, but this server is a member";

/// The addresses of some servers of Raft, and the folder of their directories.
struct Servers {
    folder: TempDir,
    addresses: Vec<String>,
}

impl Servers {
    fn new(count: usize) -> Servers {
        Servers {
            folder: tempfile::tempdir().unwrap(),
            addresses: (0..count).map(|_| free_address()).collect(),
        }
    }

    fn start(&self, id: usize, flags: &str) -> Process {
        let peers =
            Vec::from_iter(self.addresses.iter().zip(1..).map(|(address, id)| format!("{id}={address}")));
        let line =
            format!("serve raft --id {id} --peers {} --data d{id} --election 100ms {flags}", peers.join(","));
        Process::start(self.folder.path(), &line)
    }

    /// Starts a server that has to wait for the others.
    fn start_waiting(&self, id: usize, flags: &str) -> Process {
        let server = self.start(id, flags);
        until("a server that waits", || server.err().contains("so this server waits for").then_some(()));
        server
    }

    fn client(&self, line: &str) -> Finished {
        let line = format!("client raft --servers {} {line}", self.addresses.join(","));
        Process::start(self.folder.path(), &line).wait()
    }

    fn succeeds(&self, line: &str) {
        until(line, || (self.client(line).code == Some(0)).then_some(()));
    }

    fn wait_until_all_run(&self) {
        until("all servers", || {
            (!self.client("--timeout 1s status").out.contains("no answer")).then_some(())
        });
    }

    fn rename(&self, from: &str, to: &str) {
        fs::rename(self.folder.path().join(from), self.folder.path().join(to)).unwrap();
    }
}

#[test]
fn a_founder_without_its_directory_loses_nothing_and_can_be_replaced() {
    let servers = Servers::new(3);
    let [one, two, three] = [1, 2, 3].map(|id| servers.start(id, ""));
    servers.client("append first").code(0);
    servers.wait_until_all_run();
    three.kill_9();
    servers.client("append second").code(0);
    [one, two].into_iter().for_each(Process::kill_9);
    servers.rename("d2", "unmounted");

    let two = servers.start_waiting(2, "");
    let _three = servers.start(3, "");
    two.wait().code(64).stderr(REFUSAL).stderr("members remove 2");
    assert!(!servers.folder.path().join("d2").exists());
    assert_ne!(servers.client("--timeout 1s read").code, Some(0));
    let one = servers.start(1, "");
    servers.client("read").code(0).stdout("first\nsecond\n");

    // A voter is refused with `--join` too, until it has been removed.
    servers.start(2, "--join").wait().code(64).stderr(REFUSAL);
    servers.succeeds("members remove 2");
    let two = servers.start(2, "--join");
    servers.succeeds("members add 2");
    servers.succeeds("members promote 2");
    servers.client("append third").code(0);
    two.kill_9();
    servers.rename("d2", "unmounted-again");
    servers.start(2, "--join").wait().code(64).stderr(REFUSAL);
    servers.rename("unmounted-again", "d2");
    let _two = servers.start(2, "--join");
    one.kill_9();
    servers.client("read").code(0).stdout("first\nsecond\nthird\n");
}

/// The steps of the replacement are those that the server prints.
#[test]
fn a_server_with_a_part_of_its_log_loses_nothing_and_can_be_replaced() {
    let servers = Servers::new(3);
    let [one, two, three] = [1, 2, 3].map(|id| servers.start(id, ""));
    servers.client("append first").code(0);
    servers.wait_until_all_run();
    three.kill_9();
    servers.client("append second").code(0);
    [one, two].into_iter().for_each(Process::kill_9);
    let log = servers.folder.path().join("d2/log-00000000000000000001");
    let whole = fs::read(&log).unwrap();
    let mut flipped = whole.clone();
    flipped[whole.len() / 2] ^= 1;
    let mut advice = String::new();
    for damaged in [&[][..], &whole[..whole.len() / 2], &whole[..whole.len() - 1], &flipped] {
        fs::write(&log, damaged).unwrap();
        let server = servers.start(2, "");
        advice =
            until("the advice", || Some(server.err()).filter(|text| text.contains("members promote 2\n")));
        server.wait().code(64).stderr("had been synced").stderr("Do not restore a backup");
    }

    let [one, _three] = [1, 3].map(|id| servers.start(id, ""));
    let mut replacement = None;
    for step in advice.lines().filter_map(|line| line.strip_prefix("    ")) {
        if let Some(line) = step.strip_prefix("stormglass ") {
            until(line, || {
                (Process::start(servers.folder.path(), line).wait().code == Some(0)).then_some(())
            });
        } else {
            servers.rename("d2", "damaged");
            replacement = Some(servers.start(2, "--join"));
        }
    }
    assert!(replacement.is_some(), "{advice}");
    one.kill_9();
    servers.client("read").code(0).stdout("first\nsecond\n");
}

#[test]
fn a_server_does_not_follow_a_cluster_that_was_founded_again() {
    let servers = Servers::new(3);
    let first = [1, 2, 3].map(|id| servers.start(id, ""));
    servers.client("append kept").code(0);
    servers.wait_until_all_run();
    first.into_iter().for_each(Process::kill_9);
    (1..=3).for_each(|id| servers.rename(&format!("d{id}"), &format!("unmounted{id}")));
    let [one, two, three] = [1, 2, 3].map(|id| servers.start(id, ""));
    servers.client("append stray").code(0);
    servers.wait_until_all_run();
    let mount = |id: usize, running: Process| {
        running.kill_9();
        servers.rename(&format!("d{id}"), &format!("stray{id}"));
        servers.rename(&format!("unmounted{id}"), &format!("d{id}"));
    };
    mount(1, one);
    servers.start(1, "").wait().code(64).stderr("were not founded together");
    mount(2, two);
    mount(3, three);
    let _all = [1, 2, 3].map(|id| servers.start(id, ""));
    servers.client("read").code(0).stdout("kept\n");
}

#[test]
fn a_single_server_refuses_a_log_that_was_emptied_or_deleted() {
    let folder = tempfile::tempdir().unwrap();
    let server = Server::start(folder.path(), "--data data");
    server.client("put colour blue").wait().code(0);
    drop(server);
    let start =
        || Process::start(folder.path(), &format!("serve kv --listen {} --data data", free_address()));
    fs::write(folder.path().join("data/log"), []).unwrap();
    start().wait().code(64).stderr("data/log: only 0 bytes are intact").stderr("Keep this server stopped");
    fs::remove_file(folder.path().join("data/log")).unwrap();
    start().wait().code(64).stderr("data/log: the file is missing");
}

#[test]
fn a_single_founder_does_not_found_its_cluster_again() {
    let servers = Servers::new(2);
    let one = servers.start_waiting(1, "--voters 1");
    let two = servers.start(2, "--join");
    servers.succeeds("members set 1,2");
    servers.client("append first").code(0);
    [one, two].into_iter().for_each(Process::kill_9);
    servers.rename("d1", "unmounted");
    let one = servers.start_waiting(1, "--voters 1");
    let _two = servers.start(2, "--join");
    one.wait().code(64).stderr(REFUSAL);
}

#[test]
fn a_server_that_does_not_run_gets_no_vote() {
    let servers = Servers::new(3);
    let _founders = [1, 2].map(|id| servers.start(id, "--voters 1,2"));
    servers.client("append first").code(0);
    servers.client("members set 1,3").code(1).stdout("server 3 does not answer");
}

#[test]
fn a_directory_that_has_lost_only_its_log_is_refused() {
    let servers = Servers::new(1);
    let one = servers.start(1, "");
    servers.client("append first").code(0);
    one.kill_9();
    servers.rename("d1/log-00000000000000000001", "log");
    servers.start(1, "").wait().code(64).stderr(REFUSAL);
}

#[test]
fn the_master_of_a_chain_that_has_changed_does_not_begin_again() {
    let folder = tempfile::tempdir().unwrap();
    let [master, first, second] = [(); 3].map(|()| free_address());
    let start = |line: String| Process::start(folder.path(), &line);
    let start_master = || start(format!("serve chain master --listen {master} --servers 2 --data m"));
    let server = |index: usize| {
        let listen = [&first, &second][index];
        start(format!(
            "serve chain server --listen {listen} --index {index} --servers {first},{second} --master {master} --data s{index}"
        ))
    };
    let client =
        |line: &str| start(format!("client chain --servers {first},{second} --timeout 30s {line}")).wait();
    let (running, head, tail) = (start_master(), server(0), server(1));
    client("put k old").code(0);
    tail.kill_9();
    client("put k new").code(0);
    [running, head].into_iter().for_each(Process::kill_9);
    fs::remove_dir_all(folder.path().join("m")).unwrap();
    let (running, _tail) = (start_master(), server(1));
    let stale = start(format!("client chain --servers {second} --timeout 2s get k")).wait();
    assert!(!stale.out.contains("old"), "{}", stale.out);
    running.wait().code(64).stderr(REFUSAL);
}

#[test]
fn a_group_of_one_server_does_not_serve_its_shards_as_empty() {
    let folder = tempfile::tempdir().unwrap();
    let [controller, address] = [(); 2].map(|()| free_address());
    let start = |line: String| Process::start(folder.path(), &line);
    let start_controller =
        || start(format!("serve shardkv controller --id 1 --peers 1={controller} --data m"));
    let group = || {
        start(format!(
            "serve shardkv group --gid 1 --id 1 --peers 1={address} --controller {controller} --data g"
        ))
    };
    let client =
        |line: &str| start(format!("client shardkv --controller {controller} --timeout 30s {line}")).wait();
    let servers = [start_controller(), group()];
    client(&format!("join 1={address}")).code(0);
    client("put colour blue").code(0);
    servers.into_iter().for_each(Process::kill_9);
    fs::rename(folder.path().join("g"), folder.path().join("unmounted")).unwrap();
    let empty = group();
    until("a group that waits", || empty.err().contains("a group without data waits").then_some(()));
    let _controller = start_controller();
    empty.wait().code(64).stderr(REFUSAL);
    fs::rename(folder.path().join("unmounted"), folder.path().join("g")).unwrap();
    let _group = group();
    client("get colour").code(0).stdout("blue");
}

#[test]
fn groups_do_not_follow_a_controller_that_has_lost_its_directory() {
    let folder = tempfile::tempdir().unwrap();
    let [controller, first, second] = [(); 3].map(|()| free_address());
    let start = |line: String| Process::start(folder.path(), &line);
    let start_controller =
        |data: &str| start(format!("serve shardkv controller --id 1 --peers 1={controller} --data {data}"));
    let group = |gid: u64, address: &str| {
        start(format!(
            "serve shardkv group --gid {gid} --id 1 --peers 1={address} --controller {controller} --data g{gid}"
        ))
    };
    let client =
        |line: &str| start(format!("client shardkv --controller {controller} --timeout 30s {line}")).wait();
    let (own, one) = (start_controller("m"), group(1, &first));
    client(&format!("join 1={first}")).code(0);
    client("put colour blue").code(0);
    own.kill_9();
    start_controller("empty").wait().code(64).stderr("this controller is new, but group 1 has followed one");

    // While the group is down, nothing stops another controller. Even its first configuration is the same.
    one.kill_9();
    let stranger = start_controller("other");
    client(&format!("join --unchecked 1={first}")).code(0);
    client(&format!("join --unchecked 2={second}")).code(0);
    let one = group(1, &first);
    until("a group that refuses", || {
        one.err().contains("group 1 does not follow the controller").then_some(())
    });
    stranger.kill_9();
    let _own = start_controller("m");
    for key in 0..10 {
        client(&format!("put k{key} kept")).code(0);
    }
    client("get colour").code(0).stdout("blue");
}
