//! Restarts a server after a disk error, as its operator would. A correct server may exit or refuse work from then on,
//! and a follower that does so is hard to tell from one that works. Stories have such an operator from edition 3 on.

use std::time::Duration;

use stormglass_sim::NodeId;
use stormglass_sim::time::sleep;

use super::{Injector, POLL};
use crate::faults::active::{self, Effect};
use crate::weather::Kind;

/// How long a server keeps running after its disk works again, so that clients see what the error did to its memory.
const REACTION: Duration = Duration::from_millis(500);

impl Injector {
    /// Restarts a server if the fault of this kind, which has just ended, made an operation of its disk fail.
    pub(super) async fn restart_after_disk_error(&self, node: NodeId, kind: Kind) {
        let world = self.world;
        if !self.shared.borrow().has_operator || !kind.fails_disk() || !world.had_disk_fault(node) {
            return;
        }
        let starts = world.starts(node);
        let react = async {
            let deadline = world.now() + REACTION;
            while world.is_up(node) && world.now() < deadline {
                sleep(POLL).await;
            }
        };
        // `Outage` does nothing to the server, but counts it as down, so that other faults stay within `max_down`.
        self.active.impose(world, vec![Effect::Outage(node, kind)]).during(react).await;
        // Something else may have restarted or removed the server meanwhile.
        if world.starts(node) != starts || self.is_no_member(node) {
            return;
        }
        world.note_on(node, "it is restarted, because its disk has failed");
        let effects = vec![Effect::Outage(node, Kind::Restarts), Effect::Down(node)];
        let stop = async {
            if world.is_up(node) {
                self.terminate(node).await;
            }
            // It may have ignored the signal.
            active::kill(world, node);
        };
        // The server starts again when `Down` ends, right after `stop`.
        self.active.impose(world, effects).during(stop).await;
    }
}
