//! Tests of the shares of the seeds that each strategy gets.

use std::collections::BTreeMap;
use std::future::pending;

use stormglass_sim::{Seed, Sim};

use super::mix::StrategyMix;
use super::{PlanInputs, StormPlan};
use crate::faults::topology::Topology;
use crate::weather::Weather;

/// Asserts that three servers get exactly these strategies, each in about this percentage of their storms.
fn assert_shares(mix: &str, features: &'static str, expected: &[(&str, usize)]) {
    const STORMS: usize = 1000;
    let weights = mix.parse::<StrategyMix>().unwrap().weights;
    let counts = Sim::new(Seed(0)).run(|world| async move {
        let servers = ["a", "b", "c"].map(|name| world.node(name, pending::<()>)).to_vec();
        let mut weather = Weather::default().leader_line(Some("leads"));
        weather.has_batches = features.contains("batches");
        let inputs = PlanInputs {
            world,
            weather,
            topology: &Topology {
                servers: servers.clone(),
                groups: vec![servers.clone()],
                ..Topology::default()
            },
            dependencies: if features.contains("application") { &servers[1..] } else { &[] },
            weights,
            actions: &[],
            has_workload: features.contains("workload"),
            checks_progress: false,
            is_lossy: false,
            has_rare_faults: false,
        };
        let mut counts = BTreeMap::<String, usize>::new();
        for _ in 0..STORMS {
            *counts.entry(StormPlan::draw(&inputs).script.strategies.remove(0)).or_default() += 1;
        }
        counts
    });
    let counts = counts.unwrap();
    let is_close = |&(name, percent): &(&str, usize)| {
        counts.get(name).is_some_and(|count| (100 * count / STORMS).abs_diff(percent) <= 4)
    };
    assert!(counts.len() == expected.len() && expected.iter().all(is_close), "{mix}, {features}: {counts:?}");
}

#[test]
fn a_weight_changes_no_other() {
    let usual = [("episodes", 20), ("events", 20), ("rotation", 30), ("catch-up", 10)];
    assert_shares("races=0", "", &[&usual[..], &[("walk", 15), ("elections", 5)]].concat());
    assert_shares("walk=0,elections=0,rare=20", "", &[&usual[..], &[("rare", 20)]].concat());
    let batches = [("walk", 52), ("takeovers", 26), ("rotation", 19), ("catch-up", 4)];
    assert_shares("elections=0", "workload, batches", &batches);
}

#[test]
fn most_storms_of_an_application_spare_it() {
    let own = [("long-outage", 25), ("interruptions", 35), ("dependencies-only", 15)];
    let usual = [("walk", 17), ("rotation", 6), ("catch-up", 1), ("elections", 1)];
    assert_shares("mixed", "workload, application", &[&own[..], &usual].concat());
}

#[test]
fn names_select_strategies() {
    assert_shares("episodes,catch_up", "application", &[("episodes", 50), ("catch-up", 50)]);
    assert_shares("dependencies-only", "application", &[("dependencies-only", 100)]);
    assert_shares("long-outage", "", &[("events", 100)]);
    assert_shares("walk=0,rotation=0,elections=0,catch-up=0", "workload", &[("episodes", 100)]);
}
