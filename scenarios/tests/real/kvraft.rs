//! Three servers of the replicated store under load, while the leader is killed repeatedly.

use std::fs;
use std::path::Path;

use crate::cluster::Cluster;
use crate::processes::{Finished, Process, free_address};

/// Runs two loads and single appends while the leader is killed `kills` times. Then all servers are killed,
/// and `damage` changes their data. Returns the value that the appends produced, and the check of each load's
/// history.
fn kill(folder: &Path, kills: usize, damage: fn(&Path)) -> (String, [Finished; 2]) {
    let mut cluster = Cluster::start(folder, "kvraft");
    cluster.succeeds("put single x").stdout("done");
    let models = [("kv", "--reads log load"), ("versioned-kv", "--reads quorum load --versioned")];
    let loads = models.map(|(model, load)| {
        cluster.client(&format!("{load} --clients 3 --pause 20ms --time 5min --history {model}.jsonl"))
    });
    for round in 0..kills {
        cluster.succeeds(&format!("append single .{round}"));
        cluster.wait_for_progress();
        cluster.kill_leader();
    }
    cluster.succeeds("append single .last");
    cluster.kill_all(damage);
    cluster.succeeds("append single .after");
    cluster.wait_for_progress();
    loads.iter().for_each(Process::interrupt);
    loads.into_iter().for_each(|load| drop(load.wait().code(0)));
    let single = cluster.succeeds("get single").out;
    let verdicts = models
        .map(|(model, _)| Process::start(folder, &format!("check {model}.jsonl --model {model}")).wait());
    (single.trim_end().to_owned(), verdicts)
}

#[test]
fn no_acknowledged_write_is_lost_when_leaders_are_killed() {
    let folder = tempfile::tempdir().unwrap();
    let (single, verdicts) = kill(folder.path(), 4, |_| {});
    assert_eq!(single, "7\tx.0.1.2.3.last.after");
    for verdict in verdicts {
        verdict.code(0).stdout("linearizable");
    }
    for history in ["kv.jsonl", "versioned-kv.jsonl"] {
        let history = fs::read_to_string(folder.path().join(history)).unwrap();
        let answered = history.lines().filter(|line| line.contains("\"return\"")).count();
        assert!(answered > 60, "a load executed only {answered} operations");
    }
}

/// Shows that the test above can fail.
#[test]
fn writes_are_lost_with_the_data_of_all_servers() {
    let folder = tempfile::tempdir().unwrap();
    let (single, _) = kill(folder.path(), 1, |directory| fs::remove_dir_all(directory).unwrap());
    assert_eq!(single, "1\t.after");
}

#[test]
fn each_operation_reports_its_outcome() {
    let folder = tempfile::tempdir().unwrap();
    let cluster = Cluster::start(folder.path(), "kvraft");
    cluster.succeeds("put k a").stdout("done");
    cluster.succeeds("append k b").stdout("done");
    cluster.succeeds("--reads lease get k").stdout("2\tab");
    cluster.succeeds("cas k c --from ab").stdout("done");
    cluster.client("cas k d --from ab").wait().code(1).stdout("not done: the key has another value");
    cluster.client("cas k d").wait().code(1).stdout("not done: the key exists (--from");
    cluster.succeeds("put k e --version 3").stdout("installed as version 4");
    cluster.client("put k f --version 3").wait().code(1).stdout("not installed: the key has another version");
    cluster.client("put n f --version 3").wait().code(1).stdout("not installed: the key does not exist");
    cluster.client("get n").wait().code(1).stdout("no key");
    cluster.succeeds("put m g").stdout("done");
    for reads in ["log", "quorum", "lease"] {
        assert_eq!(cluster.succeeds(&format!("--reads {reads} scan k")).out, "k\t4\te\nm\t1\tg\n");
        cluster.succeeds(&format!("--reads {reads} scan k m")).stdout("k\t4\te");
    }
    cluster.succeeds("scan k --limit 1").stdout("more keys from m on");
    cluster.client("scan n").wait().code(1).stdout("no keys");
}

#[test]
fn unreachable_servers_and_invalid_arguments_are_reported() {
    let folder = tempfile::tempdir().unwrap();
    let unused = free_address();
    for (line, code, words) in [
        ("get k", 3, "unknown: nothing was read"),
        ("scan k", 3, "unknown: nothing was read"),
        ("put k v", 1, "certainly not done"),
        ("put k v --version 0", 1, "certainly not installed"),
    ] {
        let line = format!("client kvraft --servers {unused} --timeout 1s {line}");
        Process::start(folder.path(), &line).wait().code(code).stdout(words);
    }
    for (line, words) in [
        ("client kvraft get k", "--servers <ADDR,…>"),
        ("client kvraft --servers x get k", "'x' is not an address"),
        ("client kvraft --servers h:1 --reads maybe get k", "'maybe' for '--reads <WAY>'"),
        ("client kvraft --servers h:1 load --clients 0", "'0' for '--clients <N>'"),
        ("serve kvraft --id 4 --peers 1=h:1 --data d", "--id 4: "),
        ("serve kvraft --id 1 --peers 1=h:1 --data d --sessions 0", "'0' for '--sessions <N>'"),
    ] {
        Process::start(folder.path(), line).wait().code(64).stderr(words);
    }
}
