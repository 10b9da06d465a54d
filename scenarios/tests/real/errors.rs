//! Errors of `serve` and `client`: their messages and exit codes, and the files that they leave unchanged.

use std::fs;
use std::net::TcpListener;
use std::path::Path;

use crate::processes::{Finished, Process, Server, free_address, until};

/// Runs a command line in an empty folder.
fn alone(line: &str) -> Finished {
    Process::start(tempfile::tempdir().unwrap().path(), line).wait()
}

/// Expects exit code 64 and a text on stderr for each command line. In lines and texts, `taken:1` stands for an
/// address in use, `a:1` and `b:1` for free ones.
#[track_caller]
fn expect_usage_errors(lines: &[(&str, &str)]) {
    let (taken, a, b) = (free_address(), free_address(), free_address());
    let _listener = TcpListener::bind(&taken).unwrap();
    let fill_in = |text: &str| text.replace("taken:1", &taken).replace("a:1", &a).replace("b:1", &b);
    for (line, text) in lines {
        alone(&fill_in(line)).code(64).stderr(&fill_in(text));
    }
}

fn serve(folder: &Path, flags: &str) -> Finished {
    Process::start(folder, &format!("serve kv --listen {} {flags}", free_address())).wait()
}

#[test]
fn invalid_arguments_of_kv_are_64_and_name_their_flag() {
    expect_usage_errors(&[
        (
            "serve kv --listen nonsense",
            "'nonsense' for '--listen <ADDR>': 'nonsense' is not an address: write host:port",
        ),
        ("serve kv --listen 127.0.0.1:0", "'127.0.0.1:0' is not an address"),
        ("serve kv --listen 127.0.0.1:99999", "'127.0.0.1:99999' is not an address"),
        // The resolver rejects a name with an empty part without a query.
        ("serve kv --listen no..host:7000", "--listen no..host:7000: "),
        ("serve kv --listen taken:1", "--listen taken:1: "),
        ("client kv --server garbage get k", "'garbage' for '--server <ADDR>': 'garbage' is not an address"),
        ("client kv --server no..host:7000 get k", "--server no..host:7000: "),
        ("client kv --timeout 5x get k", "'5x' for '--timeout <TIME>': '5x' is not a duration: write 500ms"),
        ("client kv --timeout 0s get k", "'0s' is not a duration"),
        ("client kv lock l --hold soon", "'soon' for '--hold <TIME>': 'soon' is not a duration"),
        ("client kv load --time -1s", "unexpected argument '-1'"),
        ("client kv put k v --version x", "'x' for '--version <VERSION>'"),
        ("client kv load --clients 0", "'0' for '--clients <N>'"),
        ("client kv load --keys 18446744073709551615", "for '--keys <N>'"),
        ("client kv load --history .", "--history .: Is a directory"),
        ("client kv load --history /dev/null/h", "--history /dev/null/h: "),
        ("client kv", "Usage:"),
        ("client kv lock", "<NAME>"),
    ]);
}

#[test]
fn a_port_in_use_is_64_and_no_data_is_written() {
    let folder = tempfile::tempdir().unwrap();
    let address = free_address();
    let _taken = TcpListener::bind(&address).unwrap();
    let output = Process::start(folder.path(), &format!("serve kv --listen {address} --data data")).wait();
    let output = output.code(64).stderr(&format!("--listen {address}: Address already in use"));
    assert!(!output.err.contains("serving"), "{}", output.err);
    assert!(!folder.path().join("data").exists());
}

#[test]
fn an_unusable_directory_is_64() {
    let folder = tempfile::tempdir().unwrap();
    let at = |name: &str| folder.path().join(name);
    fs::write(at("file"), "").unwrap();
    serve(folder.path(), "--data file").code(64).stderr("--data file: it is a file, not a directory");
    serve(folder.path(), "--data file/deeper").code(64).stderr("--data file/deeper: Not a directory");

    fs::create_dir(at("diary")).unwrap();
    fs::write(at("diary/log"), "Monday. Rain.").unwrap();
    serve(folder.path(), "--data diary")
        .code(64)
        .stderr("--data diary: it holds files that `serve kv` did not create");
    assert_eq!(fs::read_to_string(at("diary/log")).unwrap(), "Monday. Rain.");
    assert_eq!(fs::read_dir(at("diary")).unwrap().count(), 1);
}

/// A second server would replace the log of the first, whose later acknowledgements would be lost.
#[test]
fn a_directory_cannot_be_shared() {
    let folder = tempfile::tempdir().unwrap();
    let mut server = Server::start(folder.path(), "--data data");
    serve(folder.path(), "--data data").code(64).stderr("--data data: another server is using it");
    let again = format!("serve kv --listen {} --data data", server.address());
    Process::start(folder.path(), &again).wait().code(64).stderr("Address already in use");
    server.client("put k v").wait().code(0);
    server.restart();
    server.client("get k").wait().code(0).stdout("1\tv");
}

#[test]
fn a_damaged_log_is_reported_and_kept() {
    let folder = tempfile::tempdir().unwrap();
    let log = folder.path().join("data/log");
    let mut server = Server::start(folder.path(), "--data data");
    for key in ["a", "b", "c"] {
        server.client(&format!("put {key} v")).wait().code(0);
    }
    server.restart();
    server.client("put d v").wait().code(0);
    let whole = fs::read(&log).unwrap();
    drop(server);

    let mut damaged = whole.clone();
    damaged[20] ^= 1;
    fs::write(&log, &damaged).unwrap();
    serve(folder.path(), "--data data")
        .code(64)
        .stderr("--data data: data/log: the frame at byte 0 is damaged");
    assert_eq!(fs::read(&log).unwrap(), damaged, "it was left as it is");

    let mut torn = whole;
    torn.extend(b"torn");
    fs::write(&log, &torn).unwrap();
    let mut server = Server::start(folder.path(), "--data data");
    server.client("get a").wait().code(0).stdout("1\tv");
    assert!(server.err().contains("data/log: its last 4 bytes are an incomplete record"), "{}", server.err());
    assert_eq!(fs::read(folder.path().join("data/log.torn")).unwrap(), torn);
    server.restart();
    server.client("get d").wait().code(0).stdout("1\tv");
    assert!(!server.err().contains("an incomplete record"), "{}", server.err());
}

#[test]
fn without_an_answer_the_outcome_is_unknown() {
    let address = free_address();
    for (line, text) in [
        ("get k", "; nothing was read"),
        ("put k v", "; nothing was put"),
        ("put k v --version 0", "; perhaps installed"),
        ("load --time 100ms", "; nothing was measured"),
    ] {
        alone(&format!("client kv --server {address} --timeout 200ms {line}"))
            .code(3)
            .stdout(&format!("unknown: no answer from {address} in 200 ms (--server, --timeout)"))
            .stdout(text);
    }
    alone(&format!("client kv --server {address} --timeout 200ms lock l"))
        .code(3)
        .stdout(&format!("unknown: the lock was not acquired in 200 ms (--server {address}, --timeout)"));
}

#[test]
fn ctrl_c_releases_a_lock() {
    let folder = tempfile::tempdir().unwrap();
    let server = Server::start(folder.path(), "");
    let holder = server.client("lock l --hold 1h");
    until("the lock", || holder.out().contains("held as").then_some(()));
    server.client("--timeout 300ms lock l").wait().code(3).stdout("the lock was not acquired in 300 ms");
    holder.interrupt();
    holder.wait().code(0).stdout("released, held until");
    server.client("lock l --hold 1ms").wait().code(0);
}

#[test]
fn invalid_arguments_of_raft_are_64_and_name_their_flag() {
    expect_usage_errors(&[
        ("serve raft --id 1 --data d", "--peers"),
        ("serve raft --id x --peers 1=a:1 --data d", "'x' for '--id <ID>'"),
        ("serve raft --id 1 --peers a:1 --data d", "'a:1' is not a server: write ID=host:port"),
        ("serve raft --id 1 --peers 1=a --data d", "'a' is not an address"),
        ("serve raft --id 1 --peers 1=a:1,1=b:1 --data d", "--peers: it names a server twice"),
        ("serve raft --id 3 --peers 1=a:1,2=b:1 --data d", "--id 3: it is not one of the voters"),
        ("serve raft --id 3 --join --peers 1=a:1 --data d", "--id 3: --peers does not name it"),
        ("serve raft --id 1 --peers 1=a:1 --voters 1,2 --data d", "--voters 2: --peers does not name it"),
        ("serve raft --id 1 --peers 1=a:1 --voters 1 --join --data d", "cannot be used with"),
        ("serve raft --id 1 --peers 1=taken:1 --data d", "--listen taken:1: "),
        ("serve raft --id 1 --peers 1=a:1 --data d --election 0s", "'0s' is not a duration"),
        ("client raft status", "--servers"),
        ("client raft --servers garbage status", "'garbage' is not an address"),
        ("client raft --servers a:1 load --reads 101", "'101' for '--reads <PERCENT>'"),
        ("client raft --servers a:1 load --history .", "--history .: Is a directory"),
        ("client raft --servers a:1 members set", "<IDS>..."),
    ]);
}

#[test]
fn invalid_arguments_of_shardkv_are_64_and_name_their_flag() {
    expect_usage_errors(&[
        ("serve shardkv", "controller"),
        ("serve shardkv controller --id 1 --data d", "--peers"),
        ("serve shardkv controller --id 1 --peers 2=a:1 --data d", "--id 1: it is not one of the voters"),
        ("serve shardkv controller --id 1 --peers 1=a:1 --shards 0 --data d", "'0' for '--shards <N>'"),
        ("serve shardkv group --data d --controller a:1 --id 1 --peers 1=a:1", "--gid"),
        (
            "serve shardkv group --data d --controller a:1 --id 1 --peers 1=a:1 --gid 0",
            "'0' for '--gid <GID>'",
        ),
        (
            "serve shardkv group --data d --controller a:1 --id 1 --peers 1=a:1,1=b:1 --gid 1",
            "--peers: it names a server twice",
        ),
        (
            "serve shardkv group --data d --controller a:1 --id 1 --peers 1=taken:1 --gid 1",
            "--listen taken:1: ",
        ),
        ("client shardkv query", "--controller"),
        ("client shardkv --controller a:1 join 1", "'1' is not a group: write GID=host:port"),
        ("client shardkv --controller a:1 join 0=a:1", "'0=a:1' is not a group"),
        ("client shardkv --controller a:1 join 1=a", "'a' is not an address"),
        ("client shardkv --controller a:1 join 1=a:1 1=b:1", "group 1 is named twice"),
        ("client shardkv --controller a:1 load --history .", "--history .: Is a directory"),
    ]);
}

#[test]
fn without_a_controller_writes_are_certainly_not_done() {
    let (address, group) = (free_address(), free_address());
    for (line, code, text) in [
        ("join 1=a:1", 1, "no answer in 200 ms (--timeout)"),
        ("join 1=a:1", 1, "; certainly nothing was done"),
        ("join 1=a:1 --unchecked", 1, "; certainly nothing was done"),
        ("leave 1", 1, "; certainly nothing was done"),
        ("move 0 1", 1, "; certainly nothing was done"),
        ("query", 3, "; unknown: nothing was read"),
        ("get k", 3, "; unknown: nothing was read"),
        ("put k v", 1, "; certainly not done"),
        ("put k v --version 0", 1, "; certainly not installed"),
        ("append k v", 1, "; certainly not done"),
        ("cas k v", 1, "; certainly not done"),
        ("load --time 100ms", 3, "; unknown: nothing was measured"),
    ] {
        let line =
            format!("client shardkv --controller {address} --timeout 200ms {}", line.replace("a:1", &group));
        let who = format!("the controller at {address} does not answer (--controller)");
        alone(&line).code(code).stdout(text).stdout(&who);
    }
}

#[test]
fn without_a_leader_writes_are_certainly_not_done() {
    let address = free_address();
    for (line, code, text) in [
        ("append v", 1, "; certainly not appended"),
        ("read", 3, "; unknown: nothing was read"),
        ("load --time 100ms", 3, "; unknown: nothing was measured"),
        ("members", 3, "; unknown: only the leader knows the members"),
        ("members add 4", 1, "; certainly nothing was done"),
        ("transfer", 1, "; certainly nothing was done"),
    ] {
        alone(&format!("client raft --servers {address} --timeout 200ms {line}"))
            .code(code)
            .stdout(&format!("no leader of {address} answered in 200 ms (--servers, --timeout)"))
            .stdout(text);
    }
    alone(&format!("client raft --servers {address} status")).code(3).stdout("no answer");
}

#[test]
fn a_raft_directory_belongs_to_one_server() {
    let folder = tempfile::tempdir().unwrap();
    let address = free_address();
    let peers = format!("--peers 1={address},2={}", free_address());
    let _second = Process::start(folder.path(), &format!("serve raft --id 2 {peers} --data second --join"));
    let line = |address: &str, more: &str| {
        format!("serve raft --id 1 --listen {address} {peers} --data data --voters 1 {more}")
    };
    let server = Process::start(folder.path(), &line(&address, ""));
    until("a server that leads", || {
        let asked = Process::start(folder.path(), &format!("client raft --servers {address} append v"));
        (asked.wait().code == Some(0)).then_some(())
    });
    let again = |flags: &str| Process::start(folder.path(), &line(&free_address(), flags)).wait().code(64);
    again("").stderr("--data data: another server is using it");
    server.kill_9();
    Process::start(folder.path(), &format!("serve raft --id 2 --listen {address} {peers} --data data"))
        .wait()
        .code(64)
        .stderr("it was created with other flags\n  then: Server 1 of")
        .stderr("founded by 1,2");
    let log = folder.path().join("data/log-00000000000000000001");
    let mut damaged = fs::read(&log).unwrap();
    damaged[20] ^= 1;
    fs::write(&log, &damaged).unwrap();
    again("").stderr("--data data: data/log-00000000000000000001: the frame at byte 0 is damaged");
    assert_eq!(fs::read(&log).unwrap(), damaged, "it was left as it is");
}
