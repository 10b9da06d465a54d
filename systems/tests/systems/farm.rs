//! Transactions by one-sided reads and writes: what happens outside of their assumptions.

use std::time::Duration;

use stormglass_sim::time::sleep;
use stormglass_sim::{NodeId, Seed, Sim, World};
use stormglass_systems::farm::client::Client;
use stormglass_systems::farm::message::{Ending, Op};
use stormglass_systems::farm::spec::{Budget, Probe, strictly_serializable};
use stormglass_systems::farm::{config_service, machine};
use stormglass_systems::paxos;
use stormglass_systems::retry::Retry;

/// Commits an appended number on three machines, cuts the power of all of them, and returns whether the list still has it.
async fn survives_power_loss(world: World, has_battery: bool) -> bool {
    let probe = Probe::new(move || world.now());
    let log = paxos::server::Config::new(1, [(1, "config1:7000".to_owned())].into());
    world.node("config1", move || config_service::run(log.clone()));
    let machines: Vec<String> = (0..3).map(|index| format!("machine{index}:7000")).collect();
    let nodes = (0..3).map(|index| {
        let (machines, probe) = (machines.clone(), probe.clone());
        let config = machine::Config { index, machines, has_battery, probe, ..Default::default() };
        world.node(&format!("machine{index}"), move || machine::run(config.clone()))
    });
    let nodes: Vec<NodeId> = nodes.collect();
    sleep(Duration::from_secs(3)).await;
    let mut client = Client::new(machines, Retry::default(), probe.clone());
    let append = Op::Append { key: "x".into(), value: 7 };
    while !matches!(client.transact(std::slice::from_ref(&append)).await, Ok(Ending::Committed { .. })) {}
    nodes.iter().for_each(|node| world.power_off(*node));
    nodes.iter().for_each(|node| world.restart(*node));
    sleep(Duration::from_secs(3)).await;
    // Without its memory the system never answers again.
    for _ in 0..4 {
        let ending = client.transact(&[Op::Read { key: "x".into() }]).await;
        if matches!(ending, Ok(Ending::Committed { .. })) {
            return strictly_serializable(&probe, Budget::default()).holds();
        }
    }
    false
}

/// Negative control: with a battery the memory is not forced to disk, so a power loss that it does not prevent is noticed.
#[test]
fn a_power_loss_of_all_machines_needs_a_battery_or_disks() {
    let survives = |seed, has_battery| {
        let ran = Sim::new(Seed(seed)).run(move |world| survives_power_loss(world, has_battery));
        ran.unwrap()
    };
    assert!((1..4).all(|seed| survives(seed, false)));
    assert!((1..4).any(|seed| !survives(seed, true)));
}
