//! Three servers of the replicated list under load, while the leader is killed repeatedly.

use std::fs;
use std::path::Path;

use crate::cluster::Cluster;
use crate::processes::{Finished, Process, free_address, until};

/// Number of times that the leader is killed.
const KILLS: usize = 10;

/// What clients observed.
struct Observed {
    /// Acknowledged single appends, in their order.
    acknowledged: Vec<String>,
    /// The list at the end.
    list: Vec<String>,
    /// The history of the load.
    history: String,
}

/// Runs a load and single appends while the leader is killed `kills` times. Then all servers are killed, and
/// `damage` changes their data.
fn kill(folder: &Path, kills: usize, damage: fn(&Path)) -> Observed {
    let mut cluster = Cluster::start(folder, "raft");
    let load = "load --clients 4 --reads 20 --pause 20ms --time 5min --history load.jsonl";
    let load = cluster.client(load);
    let mut acknowledged = Vec::new();
    for round in 0..kills {
        let value = format!("single-{round}");
        cluster.succeeds(&format!("append {value}")).stdout("appended");
        acknowledged.push(value);
        cluster.kill_leader();
    }
    cluster.succeeds("append last").stdout("appended");
    acknowledged.push("last".into());
    cluster.wait_for_progress();
    cluster.kill_all(damage);
    cluster.succeeds("append after").stdout("appended");
    acknowledged.push("after".into());
    cluster.wait_for_progress();
    load.interrupt();
    load.wait().code(0);
    let list = cluster.succeeds("read").out.lines().map(str::to_owned).collect();
    Observed { acknowledged, list, history: fs::read_to_string(folder.join("load.jsonl")).unwrap() }
}

impl Observed {
    /// Returns whether the list lacks acknowledged appends, or has them twice or in another order.
    fn has_lost_appends(&self) -> bool {
        let singles: Vec<&String> =
            self.list.iter().filter(|value| self.acknowledged.contains(value)).collect();
        singles != self.acknowledged.iter().collect::<Vec<_>>()
    }

    fn check(&self, folder: &Path) -> Finished {
        fs::write(folder.join("checked.jsonl"), &self.history).unwrap();
        Process::start(folder, "check checked.jsonl --model append-list").wait()
    }
}

#[test]
fn no_acknowledged_append_is_lost_when_leaders_are_killed() {
    let folder = tempfile::tempdir().unwrap();
    let observed = kill(folder.path(), KILLS, |_| {});
    assert!(
        !observed.has_lost_appends(),
        "{:?} is not all of {:?} in order",
        observed.list,
        observed.acknowledged
    );
    observed.check(folder.path()).code(0).stdout("linearizable");
    let answered = observed.history.lines().filter(|line| line.contains("\"return\"")).count();
    assert!(answered > 100, "the load executed only {answered} operations");
}

/// Shows that both checks of the test above can fail.
#[test]
fn appends_are_lost_with_the_data_of_all_servers() {
    let folder = tempfile::tempdir().unwrap();
    let observed = kill(folder.path(), 1, |directory| fs::remove_dir_all(directory).unwrap());
    assert!(observed.has_lost_appends(), "{:?}", observed.list);
    observed.check(folder.path()).code(1).stdout("NOT LINEARIZABLE");
}

/// A fourth server joins by a snapshot and gets its vote, and the leader is removed.
#[test]
fn members_are_added_and_removed() {
    let folder = tempfile::tempdir().unwrap();
    let addresses = [(); 4].map(|()| free_address());
    let peers: Vec<String> =
        addresses.iter().zip(1..).map(|(address, id)| format!("{id}={address}")).collect();
    let serve = |id: usize, flags: &str| {
        let peers = peers.join(",");
        let line = format!("serve raft --id {id} --peers {peers} --data data-{id} --election 100ms {flags}");
        Process::start(folder.path(), &line)
    };
    let client = |line: &str| {
        Process::start(folder.path(), &format!("client raft --servers {} {line}", addresses.join(","))).wait()
    };
    let _founders: Vec<Process> = (1..=3).map(|id| serve(id, "--voters 1,2,3")).collect();
    for value in ["a", "b", "c"] {
        client(&format!("append {value}")).code(0);
    }
    let status = client("--timeout 2s snapshot").stdout("\tno answer").out;
    // The last append is entry 7, or a later one if a busy host has caused more elections.
    let index = |field: &str| field.strip_prefix("snapshot ")?.parse::<u64>().ok();
    assert!(status.split(['\t', '\n']).filter_map(index).any(|index| index >= 7), "{status}");
    let _joiner = serve(4, "--join");
    client("members add 4").code(0).stdout("done, as of entry");
    client("members").code(0).stdout("voters 1,2,3\tlearners 4");
    until("a learner that has caught up", || (client("members promote 4").code == Some(0)).then_some(()));
    client("members promote 4").code(1).stdout("refused: ");
    let leader = until("a leader", || {
        client("--timeout 1s status").out.lines().position(|line| line.contains("\tleads\t"))
    });
    let removed = leader + 1;
    client(&format!("members remove {removed}")).code(0);
    let left: Vec<String> = (1..=4).filter(|id| *id != removed).map(|id| id.to_string()).collect();
    until("a leader among the remaining servers", || {
        (client("members").out.trim_end() == format!("voters {}", left.join(","))).then_some(())
    });
    client("append d").code(0);
    client("transfer").code(0).stdout("done");
    client("read --lease").code(0).stdout("a\nb\nc\nd\n");
}

#[test]
fn a_load_replaces_no_history() {
    let folder = tempfile::tempdir().unwrap();
    let own = r#"{"client":0,"op":"put","key":"x","value":1,"call":10,"return":20}"#;
    std::fs::write(folder.path().join("own.jsonl"), own).unwrap();
    let line = format!("client raft --servers {} load --history own.jsonl", free_address());
    Process::start(folder.path(), &line).wait().code(64).stderr("the file exists, and is not replaced");
    assert_eq!(std::fs::read_to_string(folder.path().join("own.jsonl")).unwrap(), own);
}

#[test]
#[cfg(target_os = "linux")]
fn each_signal_ends_a_load_with_its_history_unless_it_is_ignored() {
    use std::process::{Command, Stdio};

    let folder = tempfile::tempdir().unwrap();
    let (folder, address) = (folder.path(), free_address());
    let _server = Process::start(folder, &format!("serve raft --id 1 --peers 1={address} --data d"));
    let client = format!("client raft --servers {address}");
    let appends = || Process::start(folder, &format!("{client} read")).wait().out.lines().count();
    for (signal, ignored) in [("INT", "HUP"), ("TERM", "INT"), ("HUP", "TERM")] {
        let mut command = Command::new("env");
        command.args([
            "--default-signal",
            &format!("--ignore-signal={ignored}"),
            env!("CARGO_BIN_EXE_stormglass"),
        ]);
        command
            .args(format!("{client} load --clients 1 --pause 20ms --time 1m --history {signal}").split(' '));
        let mut load = command.current_dir(folder).stdout(Stdio::piped()).spawn().unwrap();
        for name in [ignored, signal] {
            let before = appends();
            until("further appends", || (appends() > before + 5).then_some(()));
            // After a real hang-up, the output has no reader.
            if name == "HUP" && signal == "HUP" {
                drop(load.stdout.take());
            }
            assert!(
                Command::new("kill").args(["-s", name, &load.id().to_string()]).status().unwrap().success()
            );
        }
        assert_eq!(load.wait().unwrap().code(), Some(if signal == "HUP" { 141 } else { 0 }), "{signal}");
        assert!(fs::read_to_string(folder.join(signal)).unwrap().lines().count() > 10, "{signal}");
    }
}
