//! What follows a fault of a server in a storm: a disk error in its recovery, and the restart by the operator.

use std::time::Duration;

use futures::future::{OptionFuture, join};
use stormglass_sim::NodeId;
use stormglass_sim::fs::FaultRule;
use stormglass_sim::time::{sleep, timeout};

use super::{Injector, POLL, before};
use crate::faults::active::{self, Effect};
use crate::faults::operator::{Operator, is_live};
use crate::faults::state::LiveRestarts;
use crate::support::RandomStream;
use crate::weather::{Kind, disk_fault};

/// How long a server keeps running after its disk works again, so that clients see what the error did to its memory.
const REACTION: Duration = Duration::from_millis(500);

/// The bounds on the time after a restart in which a disk error counts as one of the recovery.
const MIN_RECOVERY: Duration = Duration::from_millis(100);
const MAX_RECOVERY: Duration = Duration::from_secs(5);

impl Injector {
    fn operator(&self) -> Operator {
        Operator { world: self.world, shared: self.shared.clone() }
    }

    /// In some seeds, fails one disk operation of a server that has just restarted. Returns when its recovery is over.
    pub(super) async fn disturb_recovery(&self, node: NodeId) {
        let (world, stream) = (self.world, RandomStream::Weather("errors in recoveries"));
        if self.recovery_errors.is_empty() || self.time_left().is_zero() {
            return;
        }
        let stream = stream.open(world);
        let Some(error) = self.recovery_errors.iter().find(|error| stream.chance(error.rate)) else { return };
        // A small store reads twice, and a database hundreds of times. Half of the errors strike one of the first four.
        let most = if stream.below(2) == 0 { 4 } else { 8 << stream.below(6) };
        let nth = 1 + stream.below(most);
        let ready = self.shared.borrow().hooks.ready.clone();
        let ready = OptionFuture::from(ready.map(|until_ready| timeout(MAX_RECOVERY, until_ready(node))));
        let has_exited = async {
            while is_live(world, node) {
                sleep(MIN_RECOVERY).await;
            }
        };
        let recovery = before(has_exited, join(ready, sleep(MIN_RECOVERY)));
        let fault = active::fail_disk(world, node, FaultRule::new(disk_fault(error.kind)).nth(nth), recovery);
        self.active.impose(world, vec![Effect::Outage(node, error.kind)]).during(fault).await;
    }

    /// Lets the operator look at a server whose fault has just ended.
    pub(super) async fn call_operator(&self, node: NodeId) {
        let (world, starts) = (self.world, self.world.starts(node));
        if !self.shared.borrow().operator.is_on_duty() || !world.had_disk_fault(node) {
            return;
        }
        if self.shared.borrow().operator.live_restarts == LiveRestarts::AfterEachFault {
            let react = async {
                let deadline = world.now() + REACTION;
                while is_live(world, node) && world.now() < deadline {
                    sleep(POLL).await;
                }
            };
            // `Outage` does nothing to the server, but counts it as down, so that other faults stay within `max_down`.
            self.active.impose(world, vec![Effect::Outage(node, Kind::SyncErrors)]).during(react).await;
            // Something else may have restarted the server meanwhile.
            if world.starts(node) == starts {
                self.restart_live(node).await;
            }
        }
        self.operator().restart_if_ended(node);
    }

    /// Restarts the servers that still run after a disk error, one after the other, if this execution is to do so.
    pub(super) async fn restart_after_storm(&self) {
        if self.shared.borrow().operator.live_restarts == LiveRestarts::Never {
            return;
        }
        for node in self.operator().unrestarted() {
            self.restart_live(node).await;
            let ready = self.shared.borrow().hooks.ready.clone();
            OptionFuture::from(ready.map(|until_ready| timeout(MAX_RECOVERY, until_ready(node)))).await;
        }
    }

    async fn restart_live(&self, node: NodeId) {
        let world = self.world;
        if self.is_no_member(node) || !self.operator().unrestarted().contains(&node) {
            return;
        }
        world.note_on(node, "the operator restarts it, because its disk has failed");
        let effects = vec![Effect::Outage(node, Kind::Restarts), Effect::Down(node)];
        let stop = async {
            self.terminate(node).await;
            // It may have ignored the signal.
            active::kill(world, node);
        };
        // The server starts again when `Down` ends, right after `stop`.
        self.active.impose(world, effects).during(stop).await;
    }
}
