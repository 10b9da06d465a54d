//! `stormglass cluster`: it starts a system, kills its servers and checks the history.

use std::{fs, thread};

use crate::chosen::is_chosen;
use crate::processes::Process;

/// Runs clusters, some of them side by side, since they mostly wait. Each line has the arguments and the word for a disturbance.
fn clusters(code: i32, lines: &[(&str, &str)]) {
    let run = |line: &str, disturbance: &str| {
        let once = || {
            let folder = tempfile::tempdir().unwrap();
            Process::start(folder.path(), &format!("cluster {line} --data data")).wait()
        };
        // On a busy machine too few operations may be answered for a verdict.
        let output = (0..2).map(|_| once()).find(|output| output.code != Some(3)).unwrap_or_else(once);
        output.code(code).stdout(disturbance).stdout("operations of");
    };
    let lines: Vec<_> =
        lines.iter().filter(|(line, _)| line.split(' ').next().is_some_and(is_chosen)).collect();
    for group in lines.chunks(6) {
        thread::scope(|scope| {
            for (line, disturbance) in group {
                scope.spawn(move || run(line, disturbance));
            }
        });
    }
}

#[test]
fn a_cluster_survives_killed_servers() {
    let lines = [
        ("kv --time 4s --kill-every 1s", "killed "),
        ("kvraft --time 6s --kill-every 2s", "killed "),
        ("kvonce --time 4s --kill-every 1s", "suspended "),
        ("paxos --time 4s --kill-every 1500ms", "killed "),
        ("twopc --time 6s --kill-every 1s", "killed "),
        ("chain --time 4s --kill-every 600ms", "killed "),
        ("zookeeper --time 6s --kill-every 2s", "killed "),
        ("lambda --time 4s --kill-every 1s", "killed "),
        ("grove --time 8s --kill-every 3s", "killed "),
        ("gfs --time 8s --kill-every 2s", "killed "),
        ("farm --time 8s --kill-every 3s", "killed "),
        ("dynamodb --time 6s --kill-every 2s", "killed "),
        ("vmft --time 6s --kill-every 2s", "killed "),
        ("transport --time 4s --kill-every 1s", "killed "),
        ("spanner --time 8s --kill-every 3s", "killed "),
        ("quorum --time 4s --kill-every 1s", "killed "),
        ("dynamo --time 4s --kill-every 1s", "killed "),
        ("pbft --time 6s --kill-every 2s", "killed "),
        ("chardonnay --time 8s --kill-every 3s", "killed "),
        ("mutex --time 8s --kill-every 3s", "killed "),
        ("memcache --time 6s --kill-every 1s", "killed "),
        ("snapshots --time 4s --kill-every 1s", "suspended "),
        ("sundr --time 4s --kill-every 1s", "killed "),
    ];
    clusters(0, &lines);
}

#[test]
fn a_file_server_has_time_for_changes_between_two_kills() {
    let folder = tempfile::tempdir().unwrap();
    let output = Process::start(folder.path(), "cluster dfs --time 8s").wait();
    let output = output.code(0).stdout("killed ").stdout("linearizable");
    assert!(!output.out.contains("unknown outcome"), "{}", output.out);
}

#[test]
fn a_cluster_that_answers_almost_nothing_is_undecided() {
    // The client pauses for 5 ms before each operation.
    let line = "cluster kv --time 8ms --clients 1 --data data";
    // On a busy host, the time can end before the first answer, which has a different message.
    let has_few_answers = (0..50).any(|_| {
        let folder = tempfile::tempdir().unwrap();
        Process::start(folder.path(), line).wait().code(3).out.contains("undecided: only ")
    });
    assert!(has_few_answers, "no operation was answered in any attempt");
}

/// Shows that the check can fail.
#[test]
fn a_cluster_that_loses_data_is_not_linearizable() {
    let lines = ["kv", "kvonce"].map(|system| format!("{system} --time 8s --kill-every 2s --lose-data"));
    clusters(1, &lines.each_ref().map(|line| (&**line, "killed ")));
}

#[test]
fn a_replicated_system_survives_a_lost_directory() {
    let refusing = ["raft", "kvraft", "paxos", "zookeeper", "spanner", "chardonnay", "dynamodb"];
    let lines = refusing.map(|system| format!("{system} --time 6s --kill-every 3s --lose-data"));
    clusters(0, &lines.each_ref().map(|line| (&**line, "refuses to start without its data")));
}

#[test]
fn the_only_copy_of_the_data_is_not_replaced_by_an_empty_one() {
    let lines = [
        "twopc --time 5s --kill-every 400ms --lose-data",
        "vmft --time 4s --kill-every 2s --lose-data",
        "memcache --time 4s --kill-every 500ms --lose-data",
    ];
    clusters(0, &lines.map(|line| (line, "refuses to start without its data, and gets it back")));
}

#[test]
fn a_job_survives_a_killed_coordinator_and_killed_workers() {
    let folder = tempfile::tempdir().unwrap();
    // By default, the kills are 50 ms apart, which is far less than the job takes.
    let output = Process::start(folder.path(), "cluster mapreduce").wait();
    output.code(0).stdout("killed job").stdout("killed worker-1").stdout("the output is correct");
}

#[test]
fn a_program_has_its_result_although_each_worker_was_killed() {
    let folder = tempfile::tempdir().unwrap();
    let output = Process::start(folder.path(), "cluster ray --kill-every 10ms").wait();
    output.code(0).stdout("killed worker-3").stdout("the result is the same as without tasks");
}

#[test]
fn members_agree_after_each_was_killed() {
    let folder = tempfile::tempdir().unwrap();
    let output = Process::start(folder.path(), "cluster swim --kill-every 100ms").wait();
    output.code(0).stdout("killed member-4").stdout("5 members agree in the end");
}

#[test]
fn payments_last_after_each_node_was_killed() {
    let folder = tempfile::tempdir().unwrap();
    let output = Process::start(folder.path(), "cluster bitcoin --kill-every 1s").wait();
    output.code(0).stdout("killed node-3").stdout("4 nodes have all 9 payments");
}

#[test]
fn payments_that_end_early_are_proven_again_after_the_kills() {
    let folder = tempfile::tempdir().unwrap();
    let output = Process::start(folder.path(), "cluster bitcoin --kill-every 1h --data data").wait();
    output.code(0).stdout("killed node-0").stdout("killed node-3").stdout("4 nodes have all 9 payments");
    let records = fs::read_to_string(folder.path().join("data/payments.jsonl")).unwrap();
    assert_eq!(records.matches("Proven").count(), 2 * 4 * 9, "4 nodes prove 9 payments twice");
}

#[test]
fn a_job_that_ends_before_the_kills_says_so() {
    let folder = tempfile::tempdir().unwrap();
    let output = Process::start(folder.path(), "cluster mapreduce --kill-every 1h").wait();
    output.code(0).stdout("the job ended after 0 of 4 planned kills").stdout("the output is correct");
}

#[test]
fn an_unknown_system_is_64() {
    let folder = tempfile::tempdir().unwrap();
    let output = Process::start(folder.path(), "cluster nothing").wait();
    output.code(64).stderr(
        "`nothing` cannot run as a cluster; these can: kv, kvonce, raft, kvraft, mapreduce, shardkv, paxos, twopc, chain, zookeeper, grove, gfs, spanner, farm, chardonnay, dynamodb, vmft, dfs, lambda, ray, transport, swim, quorum, dynamo, pbft, bitcoin, sundr, mutex, memcache, snapshots",
    );
}
