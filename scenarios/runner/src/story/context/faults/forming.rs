//! The two ways in which a cluster starts. In most seeds it is *formed* before its first fault, and its first files are on
//! disk. The others inject faults during the servers' first start and the setup clients.

use std::time::Duration;

use futures::FutureExt;
use futures::future::{LocalBoxFuture, join};
use stormglass_sim::NodeId;
use stormglass_sim::time::timeout;

use super::FaultControl;
use crate::story::context::ConditionInputs;
use crate::support::{RandomStream, SmallRng, is_kept_by_shrinker};
use crate::weather::conditions::{Condition, Dimension};
use crate::weather::{Kind, Strike, Target, Weather};

/// The faults to choose from. Repeating a kind makes it more likely.
const KINDS: &[Kind] = {
    use Kind::*;
    &[Crashes, Crashes, Crashes, PowerLosses, Partitions, Pauses]
};

/// The most faults during one step of the start, so that the step ends at last.
const MAX_FAULTS: usize = 8;

/// The longest time between two faults. Most are far shorter, since a cluster may form in milliseconds.
const MAX_GAP: Duration = Duration::from_secs(1);

const MAX_DURATION: Duration = Duration::from_millis(500);

impl FaultControl {
    /// Draws whether faults begin while the cluster forms.
    pub fn draws_early_faults(&self, weather: Weather) -> bool {
        let is_possible = weather.allows_any(KINDS);
        if !is_possible || !self.conditions.are_drawn() {
            self.conditions.skip(Dimension::Start, "none of the kinds of faults suits it");
            return false;
        }
        // The seeds that continue from one boot snapshot cannot differ before it.
        if self.setup.shares_start.get() {
            self.conditions.settle(Condition::FormedCluster);
            return false;
        }
        self.conditions.draw(Dimension::Start, ConditionInputs::default()) == Condition::FormingCluster
    }

    /// Writes back what the servers have written so far, unless this seed tests their first start. Otherwise one file that
    /// a server forgets to sync when it is installed would end most runs, although it is durable a minute later.
    pub fn settle_disks(&self, servers: &[NodeId]) {
        if self.conditions.starts_formed() {
            self.with(|storm| storm.settles_disks = true);
            for server in servers {
                // No fault has been injected yet, so the sync cannot fail.
                _ = self.world.sync_container(*server);
            }
        }
    }

    /// Injects faults until `step` of the cluster's start ends, and returns whether any has struck. After each,
    /// `recover` waits for its server, so that at most one is down at a time.
    pub async fn strike_during(
        &self,
        step: LocalBoxFuture<'_, ()>,
        weather: Weather,
        servers: &[NodeId],
        recover: impl AsyncFn(NodeId),
    ) -> bool {
        let kinds = weather.allowed(KINDS);
        let rng = &mut SmallRng(RandomStream::Weather("forming").open(self.world).next_u64());
        // Some seeds strike in the first milliseconds, and others spread their faults over seconds.
        let max_gap = rng.divide_by_up_to(MAX_GAP, 16);
        let step = step.shared();
        let mut has_struck = false;
        let faults = async {
            for _ in 0..MAX_FAULTS {
                let has_step_ended = timeout(rng.divide_by_up_to(max_gap, 8), step.clone()).await.is_ok();
                if has_step_ended {
                    return;
                }
                let lasts = rng.divide_by_up_to(MAX_DURATION, 64);
                let (Some(kind), Some(server)) = (rng.pick(&kinds), rng.pick(servers)) else { return };
                if self.world.is_up(server) && is_kept_by_shrinker(self.world, kind.name()) {
                    has_struck = true;
                    let strike = Strike::new(kind, Duration::ZERO, lasts, [Target::Node(server)]);
                    self.strike_now(vec![strike], servers).await;
                    recover(server).await;
                }
            }
        };
        join(step.clone(), faults).await;
        has_struck
    }
}
