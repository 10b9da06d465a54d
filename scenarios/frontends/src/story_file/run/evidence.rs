//! Records whether the run of a story file has tested anything, for example whether a client reached a server.

use std::rc::Rc;

use stormglass_harness::internal::verdict::MissingEvidence;

use super::Run;
use super::clients::Client;
use super::nodes::Node;
use crate::story_file::schema;

impl Run {
    /// Returns `MissingEvidence::Unreachable` if the clients should have reached a server over the network, but
    /// none of them did.
    fn unreachable(&self, nodes: &[Rc<Node>]) -> Option<MissingEvidence> {
        let clients = Vec::from_iter(self.setup.clients.iter().filter(|it| it.phase != schema::Phase::Setup));
        let hosts = Vec::from_iter(clients.iter().filter_map(|client| self.world.id(&client.host.name)));
        // Skip this check if a client runs on a server's node, where it may use loopback or files.
        if nodes.is_empty()
            || clients.iter().any(|client| client.on.is_some())
            || hosts.iter().any(|host| self.world.traffic_of(*host).accepted > 0)
        {
            return None;
        }
        let attempt = match hosts.iter().find_map(|host| self.world.failed_attempt(*host)) {
            Some(attempt) => attempt.text,
            None if self.log.is_some() && nodes.iter().any(|node| self.world.has_listened(node.id)) => {
                "the clients reported their operations without contacting any node".to_owned()
            }
            None => return None,
        };
        Some(MissingEvidence::Unreachable { attempt })
    }

    pub(super) fn record_end(&self, nodes: &[Rc<Node>], clients: &[Client]) {
        let commands = Vec::from_iter(nodes.iter().flat_map(|node| node.commands.take()));
        let failed = commands.iter().find(|(name, _)| !commands.contains(&(name, true)));
        let mut gaps =
            Vec::from_iter(failed.map(|(name, _)| MissingEvidence::CommandFailed { name: (*name).into() }));
        let were_stopped = !clients.is_empty() && clients.iter().all(|client| client.was_stopped.get());
        if were_stopped && self.log.is_none() && self.clients_of(schema::Phase::Final).is_empty() {
            gaps.push(MissingEvidence::ClientsStopped);
        }
        nodes.iter().take(1).flat_map(|node| node.monitors.iter()).for_each(|monitor| monitor.finish());
        gaps.extend(self.unreachable(nodes));
        let names = Vec::from_iter(self.setup.clients.iter().map(|client| client.host.name.clone()));
        let evidence = &self.stage.context().evidence;
        for gap in gaps {
            evidence.add_gap(gap);
        }
        evidence.set_last_output(self.output.last_lines(&names));
        evidence.set_answers(self.log.as_ref().map(|log| log.history.evidence()));
    }
}
