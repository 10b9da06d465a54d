//! Snapshots on channels that do not keep the order.

use std::time::Duration;

use stormglass_sim::rand::below;
use stormglass_sim::task::spawn;
use stormglass_sim::{Seed, Sim};
use stormglass_systems::retry::Retry;
use stormglass_systems::snapshots::branch;
use stormglass_systems::snapshots::client::Client;
use stormglass_systems::snapshots::spec::Probe;

/// Returns the first property that is violated while three branches send money and take snapshots.
fn violated(seed: u64, has_reliable_channels: bool) -> Option<&'static str> {
    let outcome = Sim::new(Seed(seed)).run(move |world| async move {
        let probe = Probe::new(move || world.now());
        let branches: Vec<String> = (0..3).map(|branch| format!("branch{branch}:7000")).collect();
        for branch in 0..3 {
            let (branches, probe) = (branches.clone(), probe.clone());
            let config =
                branch::Config { branch, branches, probe, has_reliable_channels, ..Default::default() };
            world.node(&format!("branch{branch}"), move || branch::run(config.clone()));
        }
        let clients: Vec<_> = (0..3)
            .map(|from| {
                let retry = Retry { patience: Some(Duration::from_secs(5)), ..Retry::default() };
                let mut client = Client::new(branches.clone(), retry, Probe::disabled());
                spawn(async move {
                    for _ in 0..20 {
                        _ = client.send(from, (from as u32 + 1 + below(2) as u32) % 3, 1).await;
                        if below(5) == 0 {
                            _ = client.snapshot(from).await;
                        }
                    }
                })
            })
            .collect();
        for client in clients {
            client.await.unwrap();
        }
        probe.violation().map(|(_, violation)| violation.clause)
    });
    outcome.unwrap()
}

/// Money that overtakes a marker is in the state of its receiver, but was sent after that of its sender.
#[test]
fn markers_must_not_be_overtaken() {
    assert!((1..=5).all(|seed| violated(seed, true).is_none()));
    assert!((1..=5).any(|seed| violated(seed, false) == Some("S1 cuts_are_consistent")));
}
