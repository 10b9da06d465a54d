//! Quorum registers outside of their assumptions, and replicas that are down at a bad time.

use std::time::Duration;

use stormglass_sim::net::{Fate, Rule};
use stormglass_sim::{NodeId, Seed, Sim, World};
use stormglass_systems::kv;
use stormglass_systems::quorum::bugs::Bugs;
use stormglass_systems::quorum::client::{Client, Quorums};
use stormglass_systems::quorum::configurations::Configurations;
use stormglass_systems::quorum::message::Change;
use stormglass_systems::quorum::replica;
use stormglass_systems::quorum::session::Session;
use stormglass_systems::quorum::spec::Probe;
use stormglass_systems::retry::Retry;

const SECOND: Duration = Duration::from_secs(1);

/// Starts the store and three replicas. Returns the addresses and the nodes of these.
fn start(world: World) -> (Vec<String>, Vec<NodeId>) {
    world.node("store", || kv::server::run(kv::server::Config::default()));
    let start = |index| {
        let name = format!("replica{index}:7000");
        let config = replica::Config { name: name.clone(), ..Default::default() };
        (name, world.node(&format!("replica{index}"), move || replica::run(config.clone())))
    };
    (0..3).map(start).unzip()
}

async fn replace(names: &[String]) {
    for _ in 0..5 {
        if Configurations::new("store:7000").replace(names, SECOND).await {
            return;
        }
    }
    panic!("{names:?} do not serve the registers");
}

fn retry() -> Retry {
    Retry { patience: Some(5 * SECOND), ..Retry::default() }
}

fn client() -> Client {
    Client::new(Configurations::new("store:7000"), retry(), Bugs::NONE, Probe::disabled())
}

/// When a majority has lost its disks, values may be lost, so none are returned. And quorums without a common replica return old
/// values.
#[test]
fn without_quorums_in_common_there_are_old_values_or_none() {
    let outcome = Sim::new(Seed(1)).run(|world| async move {
        let (names, nodes) = start(world);
        replace(&names).await;
        let mut partial = client().with_quorums(Quorums::Partial { read: 1, write: 1 });
        let mut old = 0;
        for value in 0..20 {
            partial.put("k", &value.to_string()).await.unwrap();
            old += u32::from(partial.get("k").await.unwrap() != Some(value.to_string()));
        }
        assert!(old > 0);

        client().put("k", "new").await.unwrap();
        for node in &nodes[..2] {
            world.power_off(*node);
            world.wipe(*node);
            world.restart(*node);
        }
        assert!(client().get("k").await.is_err());
    });
    outcome.unwrap();
}

/// The last replica misses the beginning of the epoch, and then the first one fails.
#[test]
fn a_replica_that_has_missed_its_epoch_catches_up() {
    for is_replaced in [false, true] {
        let outcome = Sim::new(Seed(1)).run(|world| async move {
            let (names, nodes) = start(world);
            let rule = world.rule(Rule::new(Fate::Drop).kind("Install").to(nodes[2]));
            replace(&names).await;
            client().put("k", "kept").await.unwrap();
            world.remove_rule(rule);
            world.crash(nodes[0]);
            if is_replaced {
                replace(&names[2..]).await;
            }
            assert_eq!(client().get("k").await, Ok(Some("kept".to_owned())));
        });
        outcome.unwrap();
    }
}

#[test]
fn the_registers_cannot_be_given_to_no_replica() {
    let outcome = Sim::new(Seed(1)).run(|world| async move {
        replace(&start(world).0).await;
        assert!(!Configurations::new("store:7000").replace(&[], SECOND).await);
        assert_eq!(client().put("k", "value").await, Ok(()));
    });
    outcome.unwrap();
}

#[test]
fn a_session_leaves_a_replica_that_is_down_before_it_sends_a_change() {
    let outcome = Sim::new(Seed(1)).run(|world| async move {
        let (names, nodes) = start(world);
        world.crash(nodes[0]);
        let mut session = Session::new(names, retry(), Probe::disabled());
        assert_eq!(session.update("counter", Change::Add(1)).await, Ok(()));
    });
    outcome.unwrap();
}
