//! Finds the servers that took no part in a run in which others did.

use stormglass_sim::NodeId;

use super::{Cast, Phases, Server};
use crate::outcome::Gap;

impl Phases {
    pub(super) fn record_idle_servers(&self, cast: &Cast) {
        if !cast.servers.iter().any(|server| self.has_talked(server.id())) {
            return;
        }
        for server in &cast.servers {
            let node = server.id();
            let is_expected = server.may_be_idle() || server.has_finished() || self.stage.is_damaged(node);
            if is_expected || self.stage.is_kept_down(node) || has_guest(cast, node) || self.has_talked(node)
            {
                continue;
            }
            let gap = Gap::IdleServer { name: self.world.name(node) };
            if self.is_left_out(cast, server.as_ref()) {
                self.stage.evidence(|evidence| evidence.add_gap(gap));
            } else if self.has_port(node) && self.answers.is_some() {
                self.record(vec![self.meter.with(|availability| availability.partial_outage(gap, false))]);
            } else if self.has_port(node) {
                self.stage.evidence(|evidence| evidence.note(gap.warning()));
            }
        }
    }

    /// Returns whether an idle server should have taken part. Otherwise the test may simply have no use for it.
    fn is_left_out(&self, cast: &Cast, server: &dyn Server) -> bool {
        let (world, node) = (self.world, server.id());
        let was_sought = world.all_nodes().any(|other| other != node && world.sent(other, node).messages > 0);
        let group = cast.servers.iter().filter(|it| it.group() == server.group());
        let mut peers = Vec::from_iter(group.map(|it| it.id()).filter(|it| self.has_talked(*it)));
        if peers.is_empty() {
            return was_sought && self.has_port(node) && self.answers.is_some();
        }
        // The messages of a client on a server's node are no replication.
        peers.retain(|peer| !has_guest(cast, *peer));
        let replicates =
            |from: &NodeId| peers.iter().any(|to| to != from && world.data_messages(*from, *to) > 0);
        was_sought || !world.is_listening(node) || peers.iter().any(replicates)
    }

    fn has_talked(&self, node: NodeId) -> bool {
        let world = self.world;
        self.received(node) > 0 || world.all_nodes().any(|it| it != node && world.data_messages(node, it) > 0)
    }

    fn has_port(&self, node: NodeId) -> bool {
        self.world.has_ever_listened(node) || self.world.is_listening(node)
    }
}

/// Returns whether a client runs on this server's node, where it needs no network.
fn has_guest(cast: &Cast, node: NodeId) -> bool {
    cast.clients.iter().any(|client| client.host == node)
}
