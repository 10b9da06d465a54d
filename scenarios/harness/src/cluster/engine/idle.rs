//! Reports the servers that took no part in a cluster test while others did, since the run has not tested them.

use stormglass_sim::NodeId;

use super::{Participants, Phases};
use crate::outcome::MissingEvidence;

impl Phases {
    pub(super) fn record_idle_servers(&self, participants: &Participants) {
        if !participants.servers.iter().any(|server| self.has_talked(server.id())) {
            return;
        }
        for server in &participants.servers {
            let node = server.id();
            let is_expected = server.may_be_idle() || server.has_finished() || self.stage.is_damaged(node);
            if is_expected
                || self.faults.is_kept_down(node)
                || hosts_client(participants, node)
                || self.has_talked(node)
            {
                continue;
            }
            let gap = MissingEvidence::IdleServer { name: self.world.name(node) };
            let was_sought =
                self.world.all_nodes().any(|it| it != node && self.world.sent(it, node).messages > 0);
            let mut peers = participants.servers.iter().filter(|other| other.group() == server.group());
            let has_peer = peers.any(|peer| self.has_talked(peer.id()));
            let has_port = self.stage.context().clients.has_listened(node);
            // It should have had work if its group had some, or if it listens and the test records a history.
            let is_relevant = has_peer || has_port && self.answers.is_some();
            // A server that listens but has received no data, although others tried to reach it, cannot be a mere
            // standby. So it prevents a pass.
            if is_relevant && was_sought && has_port {
                self.evidence.add_gap(gap);
            } else if is_relevant {
                // It may be a standby, so the outage is not certain (`false`). By default that is only a warning.
                self.record(vec![
                    self.meter.with(|availability| availability.partial_outage(gap, false, None)),
                ]);
            } else if has_port {
                self.evidence.note(gap.warning());
            }
        }
    }

    fn has_talked(&self, node: NodeId) -> bool {
        let world = self.world;
        self.received(node) > 0 || world.all_nodes().any(|it| it != node && world.data_messages(node, it) > 0)
    }
}

/// Returns whether a client runs on this server's node, where it needs no network.
fn hosts_client(participants: &Participants, node: NodeId) -> bool {
    participants.clients.iter().any(|client| client.host == node)
}
