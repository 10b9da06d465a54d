//! Completes the record of a run with what only a story file knows.

use std::rc::Rc;

use stormglass_harness::internal::verdict::Gap;
use stormglass_sim::activity::Phase;

use super::Run;
use super::clients::Client;
use super::nodes::Node;
use crate::story_file::schema;

impl Run {
    fn expects_faults(&self) -> bool {
        self.setup.storm.as_ref().is_some_and(|storm| !storm.kinds.is_empty())
    }

    /// Records that the last clients of a story without a final phase have finished.
    pub(super) fn record_end_of_clients(&self) {
        let gap = self.world.activity(|activity| match activity.phase {
            _ if !activity.faults.is_empty() || !self.expects_faults() => None,
            Phase::Before => Some(Gap::ClientsEndedBeforeStorm),
            Phase::Storm => Some(Gap::ClientsEndedBeforeFault),
            Phase::Calm => None,
        });
        self.stage.evidence(|evidence| {
            evidence.clients_finished_at = Some(self.world.now());
            gap.into_iter().for_each(|gap| evidence.add_gap(gap));
        });
    }

    pub(super) fn record_end(&self, nodes: &[Rc<Node>], clients: &[Client]) {
        let commands = Vec::from_iter(nodes.iter().flat_map(|node| node.commands.take()));
        let failed = commands.iter().find(|(name, _)| !commands.contains(&(name, true)));
        let mut gaps = Vec::from_iter(failed.map(|(name, _)| Gap::CommandFailed { name: (*name).into() }));
        let were_stopped = !clients.is_empty() && clients.iter().all(|client| client.was_stopped.get());
        if were_stopped && self.log.is_none() && self.clients_of(schema::Phase::Final).is_empty() {
            gaps.push(Gap::ClientsStopped);
        }
        gaps.extend(self.have_last_writes_failed(nodes).then_some(Gap::LastWritesFailed));
        let names = Vec::from_iter(self.setup.clients.iter().map(|client| client.host.name.clone()));
        self.stage.evidence(|evidence| {
            gaps.into_iter().for_each(|gap| evidence.add_gap(gap));
            evidence.expects_faults = self.expects_faults();
            evidence.last_output = self.last_lines(&names);
            evidence.answers = self.log.as_ref().map(|log| log.evidence());
        });
    }
}
