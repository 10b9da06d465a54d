//! Looks for a second leader, which acknowledges writes and keeps them to itself. The probes of followers cannot show
//! one, since they are brief and unchecked. These writes get their full timeout, and enter the history.

use super::ProbeLog;
use super::read_back::Ending;
use crate::outcome::{Capability, RequestKind, WorkingShare};
use crate::recovery::{Participant, Probe, ProbeDepth, ProbeOp};

impl Ending<'_> {
    /// Returns a write for each server or client, if only one of them can write without faults.
    pub(super) fn writers_with_roles(&self) -> Vec<Probe> {
        let (context, scope) =
            (self.phases.stage.context(), self.phases.scope(self.front_end, ProbeLog::InTrace));
        let has_roles = |through: fn(RequestKind) -> Capability| {
            let writes = through(RequestKind::Write);
            let surveyed = self.phases.meter.with(|availability| availability.baseline.share_of(&writes));
            context.conditions.are_drawn()
                && context.setup.role_counts.share_of(&writes).or(surveyed) == Some(WorkingShare::Only(1))
        };
        let write = |participant: &Participant| Probe::new(participant.client.clone(), ProbeOp::Write);
        if has_roles(Capability::Servers) {
            let servers = scope.servers.iter().filter(|server| server.depth >= ProbeDepth::Writes);
            servers.map(|server| Probe { server: Some(server.name.clone()), ..write(server) }).collect()
        } else if has_roles(Capability::Clients) {
            scope.clients.iter().map(write).collect()
        } else {
            Vec::new()
        }
    }

    /// Sends those writes. Final reads must follow.
    pub(super) async fn write_through_each(&self) {
        for probe in self.writers_with_roles() {
            self.driver.probe(probe, ProbeLog::InHistory).await;
        }
    }
}
