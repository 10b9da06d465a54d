//! Nodes read and write shared memory over a network that loses, repeats and delays messages.

use std::time::Duration;

use stormglass_dfs::bugs::Bug;
use stormglass_dfs::manager;
use stormglass_dfs::memory::{Config, Memory};
use stormglass_dfs::spec::{self, Probe};
use stormglass_harness::{Stage, Story, Weather};
use stormglass_kit as kit;
use stormglass_kit::{ClientHandle, Clients, start_server};
use stormglass_sim::chance::Ratio;
use stormglass_sim::net::{Fate, Latency, LinkConfig, Rule};
use stormglass_sim::rand::below;
use stormglass_sim::time::sleep;

const CELLS: [&str; 6] = ["a", "b", "", "d", "e", "f"];

pub(super) fn story() -> Story {
    Story::new("dfs/shared_memory", "Nodes read what was written last, as if there were one memory", run)
}

async fn run(stage: Stage) {
    let (world, stream) = (stage.world(), stage.world().stream("workload"));
    let (probe, bugs) = (kit::observer(&stage), kit::planted_bugs::<Bug>(&stage));
    kit::check_history(&stage, &probe, spec::linearizable);
    let (clients, count, pages) = (Clients::new(&stage), 2 + stream.below(4), 1 + stream.below(3));
    let nodes = (0..count).map(|node| format!("c{node}:7000")).collect();
    let config = manager::Config { address: "0.0.0.0:7000".into(), nodes, bugs };
    let manager = start_server(world, "manager", config, manager::run);
    let steps = 10 + stream.below(40);
    for node in 0..count {
        let config = config_of(node, pages, &probe, bugs);
        clients.start(move |handle| async move {
            let Ok(memory) = Memory::new(config).await else { return };
            work(&handle, memory, steps).await;
        });
    }
    if stream.below(2) == 0 && stage.fault_enabled("late copies") {
        let millis = |from, to| (Duration::from_millis(from), Duration::from_millis(to));
        let latency =
            Latency::TwoHumped { fast: millis(0, 1), slow: millis(20, 200), slow_share: Ratio::percent(10) };
        world.links(LinkConfig::with_latency(latency));
        world.rule(Rule::new(Fate::Duplicate(1)));
        sleep(Duration::from_secs(2)).await;
    }
    let weather =
        Weather::lasting(Duration::from_millis(200), Duration::from_secs(10)).links().partitions().pauses();
    // With one page, some 250 operations wait for each other.
    clients.storm(weather, &[manager], Duration::from_secs(120)).await;
}

pub(super) fn config_of(node: u64, pages: u64, probe: &Probe, bugs: stormglass_dfs::bugs::Bugs) -> Config {
    let (address, manager) = ("0.0.0.0:7000".into(), "manager:7000".into());
    Config { address, manager, node, pages, bugs, probe: probe.clone() }
}

async fn work(handle: &ClientHandle, mut memory: Memory, steps: u64) {
    for _ in handle.steps(0..steps) {
        sleep(Duration::from_millis(below(30))).await;
        let cell = CELLS[below(CELLS.len() as u64) as usize];
        if below(3) == 0 {
            let value = format!("{}.{}", handle.name(), handle.next_number());
            handle.perform(format!("write of {cell:?}"), memory.write(cell, &value)).await;
        } else {
            handle.perform(format!("read of {cell:?}"), memory.read(cell)).await;
        }
    }
}
