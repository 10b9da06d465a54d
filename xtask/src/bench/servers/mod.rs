//! `cargo xtask bench servers` measures the CPU time per seed for clusters of real servers.
//!
//! The stories are the manual's examples, but with a fixed fault schedule, so that other Stormglass
//! builds and the run on real Linux get the same faults.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use super::{Peer, result_line};
use crate::{program, root};

/// Campaigns of Debian's etcd, Redis and ZooKeeper, and the same clusters on Linux; needs Python 3.11, `ip` and user namespaces
#[derive(clap::Args)]
pub(super) struct Servers {
    /// Seeds of each campaign. 32 share a start
    #[arg(long, alias = "runs", default_value_t = 32, value_parser = clap::value_parser!(u32).range(1..))]
    seeds: u32,
    /// Seeds of the campaigns that boot for each
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u32).range(1..))]
    booted_seeds: u32,
    /// Use this `stormglass` instead of building one
    #[arg(long, value_name = "PATH")]
    program: Option<PathBuf>,
    /// A build of `stormglass` without shared starts [default: this one, with `seeds_per_start = 1`]
    #[arg(long, value_name = "NAME=PATH")]
    against: Option<Peer>,
    /// Measure only this cluster
    #[arg(long, value_parser = CLUSTERS.map(|cluster| cluster.example))]
    only: Option<String>,
}

struct Cluster {
    title: &'static str,
    /// Its name in `docs/examples/servers`.
    example: &'static str,
    faults: &'static str,
}

const PARTITION_AND_CRASH: &str = "{ at = '1s', kind = 'partitions', nodes = ['db1'], for = '3s' }, \
                                   { at = '6s', kind = 'crashes', nodes = ['db2'], for = '2s' }";

const CLUSTERS: [Cluster; 3] = [
    Cluster {
        title: "etcd, three members: a partition and a crash",
        example: "etcd",
        faults: PARTITION_AND_CRASH,
    },
    Cluster {
        title: "Redis: a crash",
        example: "redis",
        faults: "{ at = '2s', kind = 'crashes', nodes = ['db'], for = '1s' }",
    },
    Cluster {
        title: "ZooKeeper, three members: a partition and a crash",
        example: "zookeeper",
        faults: PARTITION_AND_CRASH,
    },
];

fn read_example(name: &str) -> Result<String, String> {
    fs::read_to_string(root().join("docs/examples/servers").join(name))
        .map_err(|error| format!("{name}: {error}"))
}

impl Cluster {
    /// Returns the example's story file, with its random faults replaced by the benchmark's sequence.
    fn story(&self) -> Result<String, String> {
        let text = read_example(&format!("{}.toml", self.example))?;
        let (head, check) = text.split_once("[check]").ok_or("an example has no check")?;
        let head = head.split_once("[faults]").map_or(head, |(before, _)| before);
        Ok(format!("{head}[faults]\nsequence = [{}]\n[check]{check}", self.faults))
    }
}

/// Runs a campaign and returns the mean CPU time per seed, in seconds. Every seed must pass,
/// because a failing run ends early and would distort the mean.
fn campaign(stormglass: &Path, story: &Path, seeds: u32) -> Result<f64, String> {
    let ended = Command::new(stormglass)
        .arg("fuzz")
        .arg(story)
        .args(["--from", "0", "--seeds", &seeds.to_string(), "--jobs", "1", "--json", "-", "--findings"])
        .arg(super::target_directory().join("bench/findings"))
        .output()
        .map_err(|error| format!("{}: {error}", stormglass.display()))?;
    let result: Value = serde_json::from_slice(&ended.stdout).unwrap_or_default();
    match result["cpu_ms"].as_f64().filter(|_| ended.status.success()) {
        Some(total) => Ok(total / 1000.0 / f64::from(seeds)),
        None => Err(String::from_utf8_lossy(&[ended.stdout, ended.stderr].concat()).into_owned()),
    }
}

/// Runs the story once on real Linux, without the simulator, and returns its CPU time in seconds.
fn native(story: &Path) -> Result<f64, String> {
    let story = story.display().to_string();
    let namespaces = ["--map-root-user", "--net", "--mount-proc", "--pid", "--kill-child"];
    let words = [&namespaces[..], &["python3", "-c", include_str!("native.py"), &story]].concat();
    let seconds = result_line(Path::new("unshare"), &words)?.and_then(|line| line.number("seconds"));
    seconds.ok_or_else(|| format!("{story} has no result on Linux"))
}

impl Servers {
    pub(super) fn run(&self) -> Result<(), String> {
        let stormglass = program::small(self.program.as_deref())?;
        let other = self.against.as_ref().map_or("a boot for each seed", |peer| &peer.name);
        let mut table =
            format!("| | a campaign | {other} | ratio | once on Linux |\n|---|---|---|---|---|\n");
        for cluster in CLUSTERS.iter().filter(|it| self.only.as_ref().is_none_or(|only| only == it.example)) {
            table += &self.row(&stormglass, cluster)?;
        }
        print!("{table}");
        Ok(())
    }

    fn row(&self, stormglass: &Path, cluster: &Cluster) -> Result<String, String> {
        let folder = tempfile::tempdir().map_err(|error| error.to_string())?;
        let client = format!("{}_client.py", cluster.example);
        let [story, unshared] = ["story.toml", "unshared.toml"].map(|name| folder.path().join(name));
        program::write(&folder.path().join(&client), &read_example(&client)?)?;
        // Imitate a long campaign, which boots the cluster once for every 32 seeds.
        program::write(&story, &format!("seeds_per_start = 32\n{}", cluster.story()?))?;
        program::write(&unshared, &format!("seeds_per_start = 1\n{}", cluster.story()?))?;
        let native = native(&story)?;
        let booted = match &self.against {
            Some(peer) => campaign(&peer.path, &story, self.booted_seeds)?,
            None => campaign(stormglass, &unshared, self.booted_seeds)?,
        };
        let own = campaign(stormglass, &story, self.seeds)?;
        Ok(format!("| {} | {own:.2} | {booted:.2} | {:.1} | {native:.2} |\n", cluster.title, booted / own))
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn each_example_keeps_its_check_and_gets_only_the_fixed_faults() {
        for cluster in super::CLUSTERS {
            let story: toml::Table = toml::from_str(&cluster.story().unwrap()).unwrap();
            assert_eq!(Vec::from_iter(story["faults"].as_table().unwrap().keys()), ["sequence"]);
            assert!(story.contains_key("check"));
        }
    }
}
