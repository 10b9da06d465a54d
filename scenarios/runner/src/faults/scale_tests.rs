//! Tests that faults end, and stay cheap, in a cluster of many servers.

use std::future::pending;
use std::time::Duration;

use stormglass_sim::time::timeout;
use stormglass_sim::{NodeId, Seed, Sim, World};

use super::active::COMPARISONS;
use crate::outcome::RunOptions;
use crate::story::context::{RunContext, RunSetup};
use crate::story::stage::Stage;
use crate::weather::{Kind, Strike, Target, Weather};

const SECOND: Duration = Duration::from_secs(1);

fn sleeping_servers(world: World, count: usize, strategy: &str) -> (Stage, Vec<NodeId>) {
    let options = RunOptions { strategy: strategy.parse().unwrap(), ..RunOptions::default() };
    let stage = Stage::new(world, None, RunContext::new(RunSetup { options, ..RunSetup::default() }));
    (stage, (0..count).map(|id| world.node(&format!("s{id}"), pending::<()>)).collect())
}

#[test]
fn a_fault_of_many_servers_ends() {
    for strategy in ["walk", "catch-up", "rotation"] {
        for (seed, kind) in (0..).zip([Kind::Pauses, Kind::Crashes, Kind::Pauses, Kind::SlowNodes]) {
            let has_ended = Sim::new(Seed(seed)).run(|world| async move {
                // A minority of these servers is more than the 30 futures that `join_all` polls together.
                let (stage, servers) = sleeping_servers(world, 64, strategy);
                let weather = Weather::lasting(SECOND, SECOND).with(kind).max_down(servers.len());
                timeout(2 * SECOND, stage.storm(weather, &servers, &[])).await.is_ok()
            });
            assert!(has_ended.unwrap(), "{strategy}, {kind:?}, seed {seed}");
        }
    }
}

#[test]
fn each_link_of_a_fault_costs_the_same_in_any_cluster() {
    for kind in [Kind::Partitions, Kind::SlowNodes, Kind::Delays] {
        let comparisons = |count: usize| {
            COMPARISONS.set(0);
            let run = Sim::new(Seed(0)).run(|world| async move {
                let (stage, servers) = sleeping_servers(world, count, "mixed");
                let half = servers[..count / 2].iter().copied().map(Target::Node);
                stage.inject(vec![Strike::new(kind, SECOND, SECOND, half)], &servers, &[]).await;
                COMPARISONS.get()
            });
            run.unwrap()
        };
        // Four times as many servers have about sixteen times as many links.
        let (few, many) = (comparisons(10), comparisons(40));
        assert!(few > 0 && many <= 20 * few, "{kind:?}: {few} and {many}");
    }
}
