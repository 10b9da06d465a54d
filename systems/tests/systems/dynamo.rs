//! Dynamo outside of its assumptions.

use std::time::Duration;

use stormglass_sim::time::sleep;
use stormglass_sim::{Seed, Sim};
use stormglass_systems::dynamo::client::{Client, set_member};
use stormglass_systems::dynamo::node::{self, Config};
use stormglass_systems::dynamo::spec::Probe;
use stormglass_systems::retry::Retry;

const SECOND: Duration = Duration::from_secs(1);

/// Adds an item to a cart while one of three nodes is down. Then `lost_disks` of the other two lose their disks. Returns
/// whether the cart has the item when all have been up for a minute.
fn keeps_the_item(lost_disks: usize) -> bool {
    let outcome = Sim::new(Seed(1)).run(move |world| async move {
        let addresses: Vec<String> = (0..3).map(|index| format!("node{index}:7000")).collect();
        let nodes = [0, 1, 2].map(|index| {
            let name = addresses[index].clone();
            let config = Config { name, seeds: addresses.clone(), ..Config::default() };
            world.node(&format!("node{index}"), move || node::run(config.clone()))
        });
        for address in &addresses {
            while set_member(&addresses[0], address, true, SECOND).await.is_err() {}
        }
        sleep(10 * SECOND).await;
        world.crash(nodes[2]);
        let mut client = Client::new(addresses, Retry::default(), Probe::disabled());
        client.add("cart", "book").await.unwrap();
        for &node in &nodes[..lost_disks] {
            world.crash(node);
            world.wipe(node);
            world.restart(node);
        }
        world.restart(nodes[2]);
        sleep(60 * SECOND).await;
        client.items("cart").await.unwrap().contains("book")
    });
    outcome.unwrap()
}

/// Negative control: an accepted put is on W = 2 disks. It survives the loss of one of them, but not of both.
#[test]
fn a_put_is_lost_with_all_disks_that_have_it() {
    assert_eq!([1, 2].map(keeps_the_item), [true, false]);
}
