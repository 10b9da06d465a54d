//! `cargo xtask bench servers`: etcd and Redis as executables, in virtual seconds per second of processor time.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::{Peer, result_line, target_directory};
use crate::{median, page, program};

/// Debian's etcd and Redis with their own clients, unmodified
#[derive(clap::Args)]
pub(super) struct Servers {
    /// Runs per program, each with another seed
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..))]
    runs: u32,
    /// Use this `stormglass` instead of building one
    #[arg(long, value_name = "PATH")]
    program: Option<PathBuf>,
    /// Another simulator. The program takes a seed, the virtual seconds, and NODE=SCRIPT for each node. It prints a RESULT
    /// line if the script of the node `client` has succeeded
    #[arg(long, value_name = "NAME=PATH")]
    against: Vec<Peer>,
    /// Writes the table into docs/reference/performance.md, after this description of the machine
    #[arg(long, value_name = "MACHINE")]
    write: Option<String>,
}

struct Workload {
    name: &'static str,
    seconds: u32,
    servers: Vec<Server>,
    /// A script that ends before the time is over.
    client: &'static str,
}

struct Server {
    name: &'static str,
    script: String,
}

/// A time in which a server is down, in seconds since the start.
struct Outage {
    from: u32,
    until: u32,
}

fn server(name: &'static str, command: &str, outages: &[Outage]) -> Server {
    let (mut script, mut started) = (String::new(), 0);
    for Outage { from, until } in outages {
        script += &format!("{command} & sleep {}; kill -9 $!; sleep {}; ", from - started, until - from);
        started = *until;
    }
    Server { name, script: format!("{script}exec {command}") }
}

fn etcd() -> Workload {
    const ALL_DOWN: Outage = Outage { from: 22, until: 24 };
    let member = |name, outages: &[Outage]| {
        let command = format!(
            "etcd --name {name} --logger zap --listen-peer-urls http://0.0.0.0:2380 --listen-client-urls http://0.0.0.0:2379 \
             --initial-advertise-peer-urls http://{name}:2380 --advertise-client-urls http://{name}:2379 \
             --initial-cluster e1=http://e1:2380,e2=http://e2:2380,e3=http://e3:2380"
        );
        server(name, &command, outages)
    };
    Workload {
        name: "three etcd members, eight starts, `etcdctl` six times",
        seconds: 30,
        servers: vec![
            member("e1", &[Outage { from: 6, until: 11 }, ALL_DOWN]),
            member("e2", &[Outage { from: 15, until: 18 }, ALL_DOWN]),
            member("e3", &[ALL_DOWN]),
        ],
        client: "set -e; export ETCDCTL_ENDPOINTS=e1:2379,e2:2379,e3:2379; \
                 for pause in 4 5 4 1 6; do sleep $pause; etcdctl put key $pause; done; sleep 7; etcdctl get key | grep 6",
    }
}

fn redis() -> Workload {
    let primary = "redis-server --protected-mode no --appendonly yes --repl-diskless-sync-delay 1";
    Workload {
        name: "Redis with a replica, one restart, 1000 writes",
        seconds: 60,
        servers: vec![
            server("db1", primary, &[Outage { from: 22, until: 25 }]),
            server("db2", "redis-server --protected-mode no --replicaof db1 6379", &[]),
        ],
        client: "set -e; sleep 3; redis-cli -h db1 -r 1000 -i 0.002 incr n | tail -n 1; redis-cli -h db1 bgrewriteaof; \
                 sleep 30; redis-cli -h db2 get n | grep 1000",
    }
}

impl Workload {
    fn story(&self) -> String {
        let table = |kind: &str, name: &str, script: &str| {
            format!("[[{kind}]]\nname = '{name}'\nrun = ['sh', '-c', '{script}']\n")
        };
        let clients = [
            table("client", "client", self.client),
            table("client", "timer", &format!("exec sleep {}", self.seconds)),
        ];
        self.servers.iter().map(|server| table("node", server.name, &server.script)).chain(clients).collect()
    }

    fn run(&self, stormglass: &Path, seed: &str) -> Result<(), String> {
        let story = target_directory().join("bench/servers.toml");
        program::write(&story, &self.story())?;
        let ended = Command::new(stormglass).arg("run").arg(story).args(["--seed", seed]).output();
        let ended = ended.map_err(|error| format!("{}: {error}", stormglass.display()))?;
        match ended.status.success() {
            true => Ok(()),
            false => Err(String::from_utf8_lossy(&[ended.stdout, ended.stderr].concat()).into_owned()),
        }
    }

    fn run_other(&self, peer: &Peer, seed: &str) -> Result<(), String> {
        let mut words = vec![seed.to_owned(), self.seconds.to_string(), format!("client={}", self.client)];
        words.extend(self.servers.iter().map(|server| format!("{}={}", server.name, server.script)));
        let line = result_line(&peer.path, &Vec::from_iter(words.iter().map(String::as_str)))?;
        line.map(drop).ok_or_else(|| format!("{} does not run {}", peer.name, self.name))
    }

    /// Returns the virtual seconds per second of the processor time of all processes that `run` starts.
    fn speed(&self, run: impl FnOnce() -> Result<(), String>) -> Result<f64, String> {
        let before = time_of_children()?;
        run()?;
        Ok(f64::from(self.seconds) / (time_of_children()? - before))
    }
}

/// Returns the seconds of processor time of all descendants that have ended.
fn time_of_children() -> Result<f64, String> {
    let status =
        fs::read_to_string("/proc/self/stat").map_err(|error| format!("this needs Linux: {error}"))?;
    let fields = status.rsplit(')').next().unwrap_or_default().split_whitespace();
    Ok(fields.skip(13).take(2).filter_map(|ticks| ticks.parse::<f64>().ok()).sum::<f64>() / 100.0)
}

impl Servers {
    pub(super) fn run(&self) -> Result<(), String> {
        let stormglass = program::small(self.program.as_deref())?;
        let others: String = self.against.iter().flat_map(|peer| [" ", &peer.name, " |"]).collect();
        let mut table = format!("| | Stormglass |{others}\n|---|---|{}\n", "---|".repeat(self.against.len()));
        for workload in [etcd(), redis()] {
            let mut speeds = vec![Vec::new(); 1 + self.against.len()];
            // In turn, so that a change of the machine's speed affects all of them.
            for seed in (1..=self.runs).map(|seed| seed.to_string()) {
                speeds[0].push(workload.speed(|| workload.run(&stormglass, &seed))?);
                for (peer, speeds) in self.against.iter().zip(&mut speeds[1..]) {
                    speeds.push(workload.speed(|| workload.run_other(peer, &seed))?);
                }
            }
            let cells: Vec<String> = speeds.into_iter().map(|all| format!("{:.0}", median(all))).collect();
            table += &format!("| {}; {} s | {} |\n", workload.name, workload.seconds, cells.join(" | "));
        }
        print!("{table}");
        let Some(machine) = &self.write else { return Ok(()) };
        page::rewrite("reference/performance", "bench servers", &[&format!("{machine}\n\n{table}")])
    }
}

#[cfg(test)]
mod tests {
    use super::{Outage, server};

    #[test]
    fn outages_count_from_the_start() {
        let script =
            server("n", "db", &[Outage { from: 6, until: 11 }, Outage { from: 22, until: 24 }]).script;
        assert_eq!(script, "db & sleep 6; kill -9 $!; sleep 5; db & sleep 11; kill -9 $!; sleep 2; exec db");
    }
}
