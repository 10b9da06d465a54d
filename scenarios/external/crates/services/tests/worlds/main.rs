//! Existing services in simulated worlds, under message loss, partitions, crashes and power losses. Each test has a
//! mistake that it catches.

#![cfg_attr(not(feature = "all"), expect(dead_code, reason = "what the other tests share"))]

#[cfg(feature = "all")]
mod bank;
#[cfg(feature = "all")]
mod encrypted;
#[cfg(feature = "all")]
mod faults;
mod gossip;
mod guide;
#[cfg(feature = "all")]
mod health;
#[cfg(feature = "all")]
mod members;
mod notes;
// The tutorial for protocols runs here, since CI builds this workspace anyway.
#[path = "../../../protocols/tests/raft_rs.rs"]
mod protocol;
#[cfg(feature = "all")]
mod redis;
#[cfg(feature = "all")]
mod repeats;
mod store;
#[cfg(feature = "all")]
mod visitors;
#[cfg(feature = "all")]
mod words;

use std::time::Duration;

use stormglass::sim::{NodeId, World, time};

/// Crashes a node or cuts its power, and restarts it, several times at random.
async fn fail_again_and_again(world: World, node: NodeId) {
    let faults = world.stream("faults");
    for _ in 0..6 {
        time::sleep(Duration::from_millis(faults.below(1000))).await;
        if faults.below(2) == 0 {
            world.crash(node)
        } else {
            world.power_off(node)
        }
        time::sleep(Duration::from_millis(faults.below(1000))).await;
        world.restart(node);
    }
}
