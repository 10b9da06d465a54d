//! Applies the [recovery rule](super::availability) to a simulated run.

use stormglass_sim::NodeId;
use stormglass_sim::time::sleep;

use super::availability::{Next, Outage, PROBE_TIMEOUT, Probes};
use super::driver::Keep;
use super::{Cast, Driver, FrontEnd, Phases, Server};
use crate::outcome::Gap;

/// The end of a warning.
const HINT: &str = "; to fail on this, set `partial-outages = \"fail\"` or call `Cluster::partial_outages`";

impl Phases {
    /// Notes that everything must work from now on.
    pub(super) fn expect_recovery(&self) {
        self.meter.with(|availability| availability.begin_recovered(self.world.now()));
    }

    /// Probes until everything works again, and records what does not. Returns whether the run can still pass.
    pub(super) async fn probe(
        &self,
        cast: &Cast,
        driver: &Driver,
        front_end: &dyn FrontEnd,
        keep: Keep,
    ) -> bool {
        self.world.note("the clients probe whether everything works again");
        let may_have_shrunk = front_end.may_change_members()
            || self.stage.shared(|storm| storm.actions.may_have_removed_member);
        self.meter.with(|availability| {
            availability.may_have_shrunk = may_have_shrunk;
            availability.may_refuse = self.may_refuse_writes(cast);
        });
        let timeout = PROBE_TIMEOUT + self.plan.recovery;
        self.perform(Probes::new(driver.names(), self.world.now(), timeout), driver, keep).await;
        let mut outages = self.meter.with(|availability| availability.outages());
        if outages.is_empty() {
            outages.extend(self.silent_server(cast));
        }
        let may_pass = outages.iter().all(|outage| !outage.prevents_pass);
        self.record(outages);
        may_pass
    }

    /// Waits until as many servers answer as before. This is the readiness test of servers that clients can be
    /// directed to.
    pub(super) async fn wait_for_answers(&self, driver: &Driver) {
        self.expect_recovery();
        let probes = Probes::new(driver.names(), self.world.now(), PROBE_TIMEOUT).without_writes();
        self.perform(probes, driver, Keep::InTrace).await;
    }

    async fn perform(&self, mut probes: Probes, driver: &Driver, keep: Keep) {
        while let Some(next) = self.meter.with(|availability| probes.next(availability, self.world.now())) {
            match next {
                Next::Probe(probe) => driver.probe(probe, keep).await,
                Next::Pause(pause) => sleep(pause).await,
            }
        }
    }

    /// Records the partial outages that the test's own clients have met. These may have given up early, so
    /// none is certain.
    pub(super) fn record_unprobed_outages(&self, cast: &Cast) {
        let mut outages = self.meter.with(|availability| {
            availability.may_refuse = true;
            availability.outages()
        });
        outages.retain(|outage| outage.gap != Gap::NoWriteAfterRecovery);
        outages.extend(self.silent_server(cast).filter(|_| self.answers.is_some()));
        self.record(outages);
    }

    pub(super) fn record(&self, outages: Vec<Outage>) {
        self.stage.evidence(|evidence| outages.into_iter().for_each(|outage| outage.record(evidence, HINT)));
    }

    /// Finds a server that seems to hang although no client asks it. A replica that only receives looks the same.
    fn silent_server(&self, cast: &Cast) -> Option<Outage> {
        let is_silent = |server: &dyn Server, received_in_storm| {
            let (node, start) = (server.id(), self.world.starts(server.id()));
            self.world.sends(node, start) == 0
                && (1..start).any(|earlier| self.world.sends(node, earlier) > 0)
                && self.storm_ended_at.get() >= Some(self.world.started_at(node))
                && self.received(node) > received_in_storm
                && !(server.may_be_idle() || server.has_finished() || self.stage.is_damaged(node))
        };
        let mut servers = cast.servers.iter().zip(self.received_in_storm.borrow().clone());
        let (server, _) = servers.find(|(server, received)| is_silent(server.as_ref(), *received))?;
        let gap = Gap::SilentSinceRestart { name: self.world.name(server.id()) };
        Some(self.meter.with(|availability| availability.partial_outage(gap, false)))
    }

    /// Returns the number of messages with data that a node has received from others.
    pub(super) fn received(&self, node: NodeId) -> u64 {
        self.world
            .all_nodes()
            .filter(|it| *it != node)
            .map(|other| self.world.data_messages(other, node))
            .sum()
    }
}
