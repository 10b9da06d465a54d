//! A server that has the only copy of its data does not start without it, and serves it again when it is back.

use std::fs;

use tempfile::TempDir;

use crate::processes::{Finished, Process, free_address, until};

const REFUSAL: &str = "start it with the directory that it had";

/// The folder in which the processes of one test run.
struct Folder(TempDir);

impl Folder {
    fn new() -> Folder {
        Folder(tempfile::tempdir().unwrap())
    }

    fn start(&self, line: &str) -> Process {
        Process::start(self.0.path(), line)
    }

    fn run(&self, line: &str) -> Finished {
        self.start(line).wait()
    }

    /// Starts a server that has to wait for a peer.
    fn start_waiting(&self, line: &str) -> Process {
        let server = self.start(line);
        until("a server that waits", || server.err().contains("so this server waits for").then_some(()));
        server
    }

    fn rename(&self, from: &str, to: &str) {
        fs::rename(self.0.path().join(from), self.0.path().join(to)).unwrap();
    }
}

#[test]
fn a_coordinator_and_a_participant_that_are_both_empty_do_not_admit_each_other() {
    let folder = Folder::new();
    let [first, second, one, two] = [(); 4].map(|()| free_address());
    let coordinator = |index: usize| {
        let listen = [&first, &second][index];
        format!(
            "serve twopc coordinator --index {index} --listen {listen} --participants {one},{two} --data c{index}"
        )
    };
    let participant = |index: usize, coordinators: &str| {
        let listen = [&one, &two][index];
        format!("serve twopc participant --listen {listen} --coordinators {coordinators} --data p{index}")
    };
    let run = |coordinator: &str, steps: &str| {
        let line = format!("client twopc --coordinators {coordinator} --timeout 30s run {steps}");
        until("a commit", || Some(folder.run(&line)).filter(|output| output.code == Some(0)))
    };
    let servers =
        [coordinator(0), participant(0, &first), participant(1, &first)].map(|line| folder.start(&line));
    run(&first, "a+=1 b+=1 c+=1 g+=1");
    servers.into_iter().for_each(Process::kill_9);
    folder.rename("c0", "unmounted-c0");
    folder.rename("p0", "unmounted-p0");

    let empty_participant = folder.start(&participant(0, &first));
    let empty_coordinator = folder.start_waiting(&coordinator(0));
    let intact = folder.start(&participant(1, &first));
    empty_coordinator.wait().code(64).stderr(REFUSAL);
    folder.rename("unmounted-c0", "c0");
    let _first = folder.start(&coordinator(0));
    empty_participant.wait().code(64).stderr(REFUSAL);
    folder.rename("unmounted-p0", "p0");

    // A coordinator with a new index joins, and is remembered too.
    intact.kill_9();
    let _participants = [0, 1].map(|index| folder.start(&participant(index, &format!("{first},{second}"))));
    let added = folder.start(&coordinator(1));
    run(&second, "a b c g").stdout("a\t[1]\nb\t[1]\nc\t[1]\ng\t[1]\n");
    added.kill_9();
    folder.rename("c1", "unmounted-c1");
    folder.run(&coordinator(1)).code(64).stderr(REFUSAL);
}

#[test]
fn a_replica_of_memcache_keeps_an_empty_master_out() {
    let folder = Folder::new();
    let [master, replica] = [(); 2].map(|()| free_address());
    let serve = format!("serve memcache database --listen {master} --data m");
    let running = folder.start(&serve);
    let _replica =
        folder.start(&format!("serve memcache database --listen {replica} --master {master} --data r"));
    let client = |asked: &str, line: &str| {
        folder.run(&format!("client memcache --master {asked} --timeout 30s {line}"))
    };
    client(&master, "put colour blue").code(0);
    until("the row at the replica", || client(&replica, "get colour").out.contains("blue").then_some(()));
    running.kill_9();
    folder.rename("m", "unmounted");
    folder.run(&serve).code(64).stderr(REFUSAL);
    folder.rename("unmounted", "m");
    let _master = folder.start(&serve);
    client(&master, "get colour").code(0).stdout("blue");
}

#[test]
fn a_chain_of_one_server_does_not_begin_again() {
    let folder = Folder::new();
    let [master, address] = [(); 2].map(|()| free_address());
    let serve_master = format!("serve chain master --listen {master} --servers 1 --data m");
    let serve = format!(
        "serve chain server --listen {address} --index 0 --servers {address} --master {master} --data s"
    );
    let client = |line: &str| folder.run(&format!("client chain --servers {address} --timeout 30s {line}"));
    let servers = [folder.start(&serve_master), folder.start(&serve)];
    client("put colour blue").code(0);
    servers.into_iter().for_each(Process::kill_9);
    folder.rename("s", "unmounted");
    let empty = folder.start_waiting(&serve);
    let _master = folder.start(&serve_master);
    empty.wait().code(64).stderr(REFUSAL);
    folder.rename("unmounted", "s");
    let _server = folder.start(&serve);
    client("get colour").code(0).stdout("blue");
}
