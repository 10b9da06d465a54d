//! The built-in systems as the harness knows them: one folder per system, with its stories and its commands.
//!
//! A story is named by what happens in it. Those called `lab_…` are the tests of MIT 6.5840: same clients,
//! same network, and limits that can be broken. Those called `swarm…` draw everything from the seed.

mod addresses;
#[cfg(feature = "bitcoin")]
mod bitcoin;
#[cfg(feature = "chain")]
mod chain;
#[cfg(feature = "chardonnay")]
mod chardonnay;
mod client;
mod counter;
mod data_dir;
mod deployment;
#[cfg(feature = "dfs")]
mod dfs;
mod durable_server;
#[cfg(feature = "dynamo")]
mod dynamo;
#[cfg(feature = "dynamodb")]
mod dynamodb;
#[cfg(feature = "farm")]
mod farm;
#[cfg(feature = "gfs")]
mod gfs;
#[cfg(feature = "grove")]
mod grove;
#[cfg(feature = "pbft")]
mod key_files;
mod keys;
mod known_failures;
mod kv;
#[cfg(feature = "kvonce")]
mod kvonce;
#[cfg(feature = "kvraft")]
mod kvraft;
#[cfg(feature = "lambda")]
mod lambda;
mod load;
mod log_output;
#[cfg(feature = "mapreduce")]
mod mapreduce;
#[cfg(feature = "memcache")]
mod memcache;
mod memory_server;
#[cfg(feature = "mutex")]
mod mutex;
#[cfg(feature = "chain")]
mod objects;
#[cfg(feature = "paxos")]
mod paxos;
#[cfg(feature = "pbft")]
mod pbft;
#[cfg(feature = "quorum")]
mod quorum;
#[cfg(feature = "raft")]
mod raft;
#[cfg(feature = "ray")]
mod ray;
mod registry;
#[cfg(feature = "shardkv")]
mod shardkv;
#[cfg(feature = "snapshots")]
mod snapshots;
#[cfg(feature = "spanner")]
mod spanner;
#[cfg(feature = "sundr")]
mod sundr;
#[cfg(feature = "swim")]
mod swim;
#[cfg(feature = "twopc")]
mod transactions;
#[cfg(feature = "transport")]
mod transport;
#[cfg(feature = "twopc")]
mod twopc;
#[cfg(feature = "vmft")]
mod vmft;
#[cfg(feature = "zookeeper")]
mod zookeeper;

use std::collections::BTreeSet;
use std::time::Duration;

use stormglass_sim::chance::Stream;

use crate::Story;
pub(crate) use deployment::{Deployment, JobCheck, Server};
pub(crate) use known_failures::known_failure;
pub(crate) use registry::{Execute, PlantedBug, Program, System};

/// Returns the built-in systems: the registry from which the command line, the tests and the tables of bugs
/// come.
pub(crate) fn systems() -> Vec<System> {
    vec![
        counter::system(),
        kv::system(),
        #[cfg(feature = "kvonce")]
        kvonce::system(),
        #[cfg(feature = "raft")]
        raft::system(),
        #[cfg(feature = "kvraft")]
        kvraft::system(),
        #[cfg(feature = "mapreduce")]
        mapreduce::system(),
        #[cfg(feature = "shardkv")]
        shardkv::system(),
        #[cfg(feature = "paxos")]
        paxos::system(),
        #[cfg(feature = "twopc")]
        twopc::system(),
        #[cfg(feature = "chain")]
        chain::system(),
        #[cfg(feature = "zookeeper")]
        zookeeper::system(),
        #[cfg(feature = "grove")]
        grove::system(),
        #[cfg(feature = "gfs")]
        gfs::system(),
        #[cfg(feature = "spanner")]
        spanner::system(),
        #[cfg(feature = "farm")]
        farm::system(),
        #[cfg(feature = "chardonnay")]
        chardonnay::system(),
        #[cfg(feature = "dynamodb")]
        dynamodb::system(),
        #[cfg(feature = "vmft")]
        vmft::system(),
        #[cfg(feature = "dfs")]
        dfs::system(),
        #[cfg(feature = "lambda")]
        lambda::system(),
        #[cfg(feature = "ray")]
        ray::system(),
        #[cfg(feature = "transport")]
        transport::system(),
        #[cfg(feature = "swim")]
        swim::system(),
        #[cfg(feature = "quorum")]
        quorum::system(),
        #[cfg(feature = "dynamo")]
        dynamo::system(),
        #[cfg(feature = "pbft")]
        pbft::system(),
        #[cfg(feature = "bitcoin")]
        bitcoin::system(),
        #[cfg(feature = "sundr")]
        sundr::system(),
        #[cfg(feature = "mutex")]
        mutex::system(),
        #[cfg(feature = "memcache")]
        memcache::system(),
        #[cfg(feature = "snapshots")]
        snapshots::system(),
    ]
}

/// Returns every built-in story, system by system, with the bugs that it must catch and the harmless variants
/// that it must not report.
pub fn stories() -> Vec<Story> {
    let systems = systems();
    let with_bugs = |story: Story| {
        // Some bugs of Raft show only in a story of a service that it replicates.
        let bugs = systems.iter().flat_map(|system| &system.bugs).filter(|bug| bug.story == story.name());
        let (harmless, harmful): (Vec<_>, Vec<_>) = bugs.partition(|bug| bug.is_harmless);
        let names = |bugs: Vec<&PlantedBug>| bugs.into_iter().map(|bug| bug.name).collect::<Vec<_>>();
        story.catches(names(harmful)).tolerates(names(harmless))
    };
    let stories = systems.iter().flat_map(System::stories).map(with_bugs);
    let stories: Vec<Story> =
        stories.map(|story| if is_lab(&story) { story.requires_fair_schedule() } else { story }).collect();
    // A bug without its story would never be planted. With only some of the systems, the story may be left out.
    if cfg!(all(debug_assertions, feature = "systems")) {
        let names: BTreeSet<&str> = stories.iter().map(Story::name).collect();
        for bug in systems.iter().flat_map(|system| &system.bugs) {
            assert!(names.contains(bug.story), "{}: no story is called {}", bug.name, bug.story);
        }
    }
    stories
}

/// The labs' tests check times from beginning to end: two seconds for an agreement, five for an election.
fn is_lab(story: &Story) -> bool {
    story.name().contains("/lab_")
}

/// Returns a random pause of at most twice `mean`. In a reduced run, which draws zeros, it is `mean`.
fn about(stream: Stream, mean: Duration) -> Duration {
    let mean = mean.as_micros() as u64;
    Duration::from_micros(1 + (mean + stream.below(2 * mean)) % (2 * mean))
}
