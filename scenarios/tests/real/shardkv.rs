//! The sharded store under load, while groups join and leave and servers are killed.

use std::fs;
use std::path::{Path, PathBuf};

use crate::processes::{Finished, Process, first_key, free_address, until};

/// A server and the command line that starts it.
struct Server {
    address: String,
    line: String,
    process: Option<Process>,
}

/// A controller with one server, and groups with three.
struct Store {
    folder: PathBuf,
    controller: Server,
    groups: Vec<Vec<Server>>,
}

fn servers(count: usize, line: impl Fn(&str) -> String) -> Vec<Server> {
    let addresses: Vec<String> = (0..count).map(|_| free_address()).collect();
    let peers: Vec<String> =
        addresses.iter().zip(1..).map(|(address, id)| format!("{id}={address}")).collect();
    let server = |(address, id): (&String, usize)| {
        let line = format!(
            "{} --id {id} --peers {} --election 100ms --snapshot 5000",
            line(&id.to_string()),
            peers.join(",")
        );
        Server { address: address.clone(), line, process: None }
    };
    addresses.iter().zip(1..).map(server).collect()
}

impl Store {
    fn start(folder: &Path, groups: usize) -> Store {
        let line = |_: &str| "serve shardkv controller --data controller".to_owned();
        let controller = servers(1, line).remove(0);
        let at = controller.address.clone();
        let group = |gid: usize| {
            servers(3, |id| {
                format!(
                    "serve shardkv group --gid {gid} --controller {at} --poll 50ms --data group{gid}-{id}"
                )
            })
        };
        let groups = (1..=groups).map(group).collect();
        let mut store = Store { folder: folder.to_owned(), controller, groups };
        store.controller.restart(folder);
        for server in store.groups.iter_mut().flatten() {
            server.restart(folder);
        }
        store
    }

    fn client(&self, line: &str) -> Process {
        let line = format!("client shardkv --controller {} --timeout 30s {line}", self.controller.address);
        Process::start(&self.folder, &line)
    }

    /// Returns the argument of `join` for a group.
    fn group_argument(&self, gid: usize) -> String {
        let servers: Vec<&str> = self.groups[gid - 1].iter().map(|server| server.address.as_str()).collect();
        format!("{gid}={}", servers.join(","))
    }

    fn join(&self, gid: usize) {
        self.client(&format!("join {}", self.group_argument(gid))).wait().code(0).stdout("configuration ");
    }

    /// Kills one server of each group, and starts it again.
    fn restart_members(&mut self, member: usize) {
        for group in &mut self.groups {
            group[member].restart(&self.folder);
        }
    }

    /// Appends a value to each of four keys.
    fn append(&self, value: &str) {
        for key in ["a", "b", "c", "d"] {
            self.client(&format!("append {key} {value}")).wait().code(0).stdout("appended");
        }
    }

    fn loads(&self) -> [Process; 2] {
        let load = |(model, load)| {
            self.client(&format!(
                "{load} --clients 3 --keys 12 --pause 10ms --time 5min --history {model}.jsonl"
            ))
        };
        LOADS.map(load)
    }

    /// Waits until the load has written its first key often enough for a meaningful check.
    fn wait_for_progress(&self, load: &Process) {
        let key = until("the load's keys", || first_key(&load.out()));
        until("progress of the load", || {
            let output = self.client(&format!("get {key}")).wait();
            let version = output.out.split('\t').next()?.parse::<u64>().ok()?;
            (version >= PROGRESS).then_some(())
        });
    }

    /// Ends the loads, expects the appended values, and checks both histories.
    fn check(self, loads: [Process; 2], appended: &str) -> [Finished; 2] {
        loads.iter().for_each(|load| self.wait_for_progress(load));
        loads.iter().for_each(Process::interrupt);
        loads.into_iter().for_each(|load| drop(load.wait().code(0)));
        for key in ["a", "b", "c", "d"] {
            self.client(&format!("get {key}")).wait().code(0).stdout(&format!("\t{appended}"));
        }
        LOADS.map(|(model, _)| {
            let history = fs::read_to_string(self.folder.join(format!("{model}.jsonl"))).unwrap();
            let answered = history.lines().filter(|line| line.contains("\"return\"")).count();
            assert!(answered > 30, "a load executed only {answered} operations");
            Process::start(&self.folder, &format!("check {model}.jsonl --model {model}")).wait()
        })
    }
}

impl Server {
    /// Kills the server if it runs, and starts it with the same data and address.
    #[track_caller]
    fn restart(&mut self, folder: &Path) {
        if let Some(process) = self.process.take() {
            process.kill_9();
        }
        self.process = Some(Process::start(folder, &self.line));
    }
}

/// Version that the first key of a load must reach.
const PROGRESS: u64 = 8;

/// Two loads that run at once: the model of each, and its arguments.
const LOADS: [(&str, &str); 2] = [("kv", "load"), ("versioned-kv", "load --versioned")];

#[test]
fn shards_move_while_servers_are_killed() {
    let folder = tempfile::tempdir().unwrap();
    let mut store = Store::start(folder.path(), 2);
    store.join(1);
    store.append("x");
    let loads = store.loads();
    store.join(2);
    store.append("y");
    store.restart_members(0);
    store.append("z");
    store.client("query").wait().code(0).stdout("group 1\t").stdout("group 2\t");
    store.client("leave 1").wait().code(0);
    store.restart_members(1);
    store.append("w");
    until("a group that has all shards", || {
        let output = store.client("query").wait();
        output.out.contains("shards 0,1,2,3,4,5,6,7,8,9").then_some(())
    });
    for verdict in store.check(loads, "xyzw") {
        verdict.code(0).stdout("linearizable");
    }
}

/// Three groups join, leave and receive single shards, while each of their servers is killed.
#[test]
#[ignore = "ten servers for ten seconds: cargo test -p stormglass --test real -- --ignored three_groups"]
fn three_groups_take_turns() {
    let folder = tempfile::tempdir().unwrap();
    let mut store = Store::start(folder.path(), 3);
    store.join(1);
    let loads = store.loads();
    let mut appended = String::new();
    for round in 0..3 {
        for line in [
            &format!("join {}", store.group_argument(2)),
            "leave 1",
            &format!("join {}", store.group_argument(3)),
            "move 0 3",
            "leave 2",
        ] {
            store.client(line).wait().code(0).stdout("configuration ");
            store.restart_members(round);
            let value = format!("{}.", appended.len());
            store.append(&value);
            appended += &value;
        }
        store.client(&format!("join {}", store.group_argument(1))).wait().code(0);
        store.client("leave 3").wait().code(0);
    }
    for verdict in store.check(loads, &appended) {
        verdict.code(0).stdout("linearizable");
    }
}

#[test]
fn impossible_requests_are_refused() {
    let folder = tempfile::tempdir().unwrap();
    let store = Store::start(folder.path(), 1);
    store.join(1);
    store
        .client(&format!("join {}", store.group_argument(1)))
        .wait()
        .code(1)
        .stdout("refused: group 1 cannot join");
    store.client("leave 7").wait().code(1).stdout("refused: there is no group 7 that has servers");
    store.client("move 99 1").wait().code(1).stdout("refused: there is no shard 99");
    store.client("get nothing").wait().code(1).stdout("no key");
    store.client("put k v --version 3").wait().code(1).stdout("not installed: the key does not exist");
    store.client("put k v --version 0").wait().code(0).stdout("installed as version 1");
    store.client("put k w").wait().code(0).stdout("installed");
    store.client("get k").wait().code(0).stdout("2\tw");
    store.client("cas k x").wait().code(1).stdout("not done: the key exists (--from");
    store.client("cas k x --from u").wait().code(1).stdout("not done: the key has another value");
    store.client("cas k x --from w").wait().code(0).stdout("done");
    store.client("get k").wait().code(0).stdout("3\tx");
    let other = format!("join 2={}", store.groups[0][0].address);
    store.client(&other).wait().code(1).stdout("refused: group 2 at ").stdout("this is a server of group 1");
    store.client("query 99").wait().code(1).stdout("there is no configuration 99; the latest is 1");
    let unused = format!("--timeout 500ms join 2={}", free_address());
    let line = format!("client shardkv --controller {} {unused}", store.controller.address);
    Process::start(folder.path(), &line).wait().code(1).stdout("no server of a group answers");
    store.client("query 0").wait().code(0).stdout("configuration 0");
    let (at, address) = (&store.controller.address, free_address());
    let line = format!(
        "serve shardkv group --gid 9 --shards 7 --controller {at} --id 1 --peers 1={address} --data odd"
    );
    let output = Process::start(folder.path(), &line).wait().code(64);
    output.stderr(
        "--shards 7: the group divides the keys into 7 shards, and the controller that it follows into 10",
    );
}

/// The error names the server that does not answer, and the reason.
#[test]
fn a_missing_answer_is_explained() {
    let folder = tempfile::tempdir().unwrap();
    let store = Store::start(folder.path(), 1);
    let ask = |controller: &str, line: &str| {
        let line = format!("client shardkv --controller {controller} --timeout 700ms {line}");
        Process::start(folder.path(), &line).wait()
    };
    let at = &store.controller.address;
    let (unused, server) = (free_address(), &store.groups[0][0].address);
    until("a controller that leads", || {
        ask(at, "get k").out.contains("no group has joined yet (configuration 0)").then_some(())
    });
    for line in ["leave 1", "move 0 1", "put k v", &format!("join {}", store.group_argument(1))] {
        let output = ask(&unused, line).code(1);
        output.stdout(&format!("the controller at {unused} does not answer")).stdout("certainly");
    }
    ask(server, "get k").code(3).stdout(&format!("{server} is not a controller, but a server of group 1"));
    // A server is missing from the list, or listed twice.
    let of = |servers: &[&str]| format!("join 1={}", servers.join(","));
    let all: Vec<&str> = store.groups[0].iter().map(|server| server.address.as_str()).collect();
    store
        .client(&of(&all[..2]))
        .wait()
        .code(1)
        .stdout("server 3 of the group, at ")
        .stdout("is missing from the list");
    let twice = [all[0], all[1], all[0]];
    store.client(&of(&twice)).wait().code(1).stdout("server 1 of the group is listed twice");
    store.join(1);
    store.client("put k v").wait().code(0);
    // A group with one address for two servers, and one whose controller does not exist.
    let alone = free_address();
    let group = |rest: &str| {
        let line = format!("serve shardkv group --gid 9 --id 1 --data nine --controller {unused} {rest}");
        Process::start(folder.path(), &line)
    };
    group(&format!("--peers 1={alone},2={alone}")).wait().code(64).stderr("two servers have the address");
    let lost = group(&format!("--peers 1={alone} --joined-early"));
    let output = until("a server that answers", || {
        let output = ask(at, &format!("join 9={alone}"));
        (!output.out.contains("no server of a group answers")).then_some(output)
    });
    output.code(1).stdout(&format!("it follows the controller at {unused}, not the one at {at}"));
    // Meanwhile the group, too, notices that its controller does not answer.
    for _ in 0..10 {
        ask(&unused, "query").code(3).stdout("nothing was read");
    }
    lost.interrupt();
    lost.wait().stderr(&format!("no controller answers at {unused} (--controller)"));
}
