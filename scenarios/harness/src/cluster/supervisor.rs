//! Restarts the servers of a Rust cluster test that have ended after an injected disk error, as their operator would.

use std::time::Duration;

use stormglass_sim::time::sleep;
use stormglass_sim::{NodeId, World, activity};

use crate::Stage;

const POLL: Duration = Duration::from_secs(1);

pub(super) async fn supervise(stage: Stage, servers: Vec<NodeId>) {
    let (world, faults) = (stage.world(), &stage.context().faults);
    loop {
        sleep(POLL).await;
        for &server in &servers {
            let may_run = faults.fault_of(server).is_none() && !faults.is_kept_down(server);
            if may_run && ending_of(world, server).is_some_and(|ending| ending.had_disk_fault) {
                restart(world, server);
            }
        }
    }
}

/// Returns how the program of a node has ended by itself, unless it was started again.
pub(super) fn ending_of(world: World, node: NodeId) -> Option<activity::Ending> {
    world.endings(node).pop().filter(|ending| ending.start == world.starts(node))
}

/// Restarts a server, which may still be up: a native node stays up when its main function returns.
pub(super) fn restart(world: World, server: NodeId) {
    world.stop(server);
    world.activity(|activity| activity.restarts += 1);
    world.restart(server);
}
