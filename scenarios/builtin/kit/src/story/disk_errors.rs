//! Disk errors that matter: those followed by a power loss.

use std::time::Duration;

use stormglass_harness::Stage;
use stormglass_sim::NodeId;
use stormglass_sim::fs::{Disk, Fault, FaultRule};
use stormglass_sim::time::sleep;

/// Lets the next one or two writes or syncs of a node fail, cuts its power soon afterwards, and restarts it. A program that
/// ignores the error then loses data on which others rely.
pub async fn fail_disk(stage: &Stage, node: NodeId) {
    let (world, draw) = (stage.world(), stage.world().stream("disk errors"));
    let fault = if draw.below(3) == 0 { Fault::WriteError } else { Fault::SyncError };
    world.disk(node, |disk| disk.fault(FaultRule::new(fault).times(1 + draw.below(2))));
    sleep(Duration::from_micros(draw.below(30_000))).await;
    if stage.fault_enabled("power loss") {
        world.power_off(node);
    }
    sleep(Duration::from_millis(10)).await;
    world.disk(node, Disk::clear_faults);
    world.restart(node);
}
