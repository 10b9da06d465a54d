//! Looks for a second leader, which acknowledges writes and keeps them to itself. The probes of followers cannot show
//! one, since they are brief and unchecked. These writes get their full timeout, and enter the history.

use super::ProbeLog;
use super::read_back::Ending;
use crate::outcome::{Capability, RequestKind, WorkingShare};
use crate::recovery::{Participant, Probe, ProbeDepth, ProbeOp};

impl Ending<'_> {
    /// Returns whether only one server or one client can write without faults.
    pub(super) fn has_one_writer(&self) -> bool {
        self.is_only_writer(Capability::Servers) || self.is_only_writer(Capability::Clients)
    }

    fn is_only_writer(&self, through: fn(RequestKind) -> Capability) -> bool {
        let (context, writes) = (self.phases.stage.context(), through(RequestKind::Write));
        let surveyed = self.phases.meter.with(|availability| availability.baseline.share_of(&writes));
        context.conditions.are_drawn()
            && context.setup.roles().share_of(&writes).or(surveyed) == Some(WorkingShare::Only(1))
    }

    /// Sends a write through each client, and then to each server that has accepted none. Final reads must follow.
    pub(super) async fn seek_second_leader(&self) {
        if !self.has_one_writer() {
            return;
        }
        let scope = self.phases.scope(self.front_end, ProbeLog::InTrace);
        let write = |participant: &Participant| Probe::new(participant.client.clone(), ProbeOp::Write);
        self.phases.expect_recovery();
        for client in &scope.clients {
            self.driver.probe(write(client), ProbeLog::InHistory).await;
        }
        // The leader gets no directed write. That comes from a second process of the adapter, which may reuse the
        // number of a request, so that a correct leader would acknowledge and ignore it.
        let leads =
            |server: &Participant| self.phases.meter.with(|availability| availability.has_written(server));
        if !self.is_only_writer(Capability::Servers) || !scope.servers.iter().any(leads) {
            return;
        }
        for server in
            scope.servers.iter().filter(|server| server.depth >= ProbeDepth::Writes && !leads(server))
        {
            let probe = Probe { server: Some(server.name.clone()), ..write(server) };
            self.driver.probe(probe, ProbeLog::InHistory).await;
        }
    }
}
