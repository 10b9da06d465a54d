//! Reports at the end of a cluster test the servers that took no part while others did. The run has not tested them.

use stormglass_sim::NodeId;

use super::{Participants, Phases};
use crate::outcome::{MissingEvidence, Remark};

impl Phases {
    pub(super) fn record_idle_servers(&self, participants: &Participants) {
        if !participants.servers.iter().any(|server| self.has_talked(server.id())) {
            return;
        }
        for server in &participants.servers {
            let node = server.id();
            let is_expected = server.may_be_idle() || server.has_finished() || self.stage.is_damaged(node);
            // A client on the server's own node needs no network.
            let hosts_client = participants.clients.iter().any(|client| client.host == node);
            if is_expected || self.faults.is_kept_down(node) || hosts_client || self.has_talked(node) {
                continue;
            }
            let missing = MissingEvidence::IdleServer { name: self.world.name(node) };
            let has_sought = |other| other != node && self.world.sent(other, node).messages > 0;
            let was_sought = self.world.all_nodes().any(has_sought);
            let mut peers = participants.servers.iter().filter(|other| other.group() == server.group());
            let has_peer = peers.any(|peer| self.has_talked(peer.id()));
            let has_port = self.stage.context().clients.has_listened(node);
            // It should have had work if its group had some, or if it listens and the test records a history.
            let is_relevant = has_peer || has_port && self.answers.is_some();
            // A server that listens, and that others have tried to reach in vain, is no mere standby.
            if is_relevant && was_sought && has_port {
                self.evidence.add_gap(missing);
            } else if is_relevant {
                // It may be a standby.
                let is_certain = false;
                self.report_outages([self.outage(missing, is_certain, None)]);
            } else if has_port {
                self.evidence.note(Remark::IdleServer { node: &self.world.name(node) });
            }
        }
    }

    fn has_talked(&self, node: NodeId) -> bool {
        let has_got_data = |other| other != node && self.world.data_messages(node, other) > 0;
        self.received(node) > 0 || self.world.all_nodes().any(has_got_data)
    }
}
