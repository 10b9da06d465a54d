//! Crashes right after an fsync or right before a reply. A crash at a random time rarely falls between two steps that
//! follow each other at once.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use futures::StreamExt;
use futures::channel::mpsc;
use stormglass_sim::NodeId;
use stormglass_sim::chance::Ratio;

use super::wait::FaultTrigger;
use super::{Injector, PlannerState};
use crate::faults::active::{self, AppliedEffects, Effect};
use crate::faults::rare_syncs::SyncCounts;
use crate::faults::step::{Fault, FaultOrigin, FaultTargets, Script};
use crate::support::{RandomStream, happens};
use crate::weather::{Kind, PointCrashes, about};

/// A server that has just crashed.
struct CrashedServer {
    server: NodeId,
    crashes: PointCrashes,
    /// The effect that counts the server towards `max_down` until the injector takes over its outage.
    reservation: AppliedEffects,
}

impl Injector {
    /// Crashes servers at crash points, and restarts them.
    pub(super) async fn crash_at_points(self: &Rc<Self>, script: &Script) {
        let (world, plan) = (self.world, script.rates.crash_points.clone());
        if plan.is_empty() {
            return;
        }
        let timing = move |crashes: &PointCrashes| RandomStream::Timing(crashes.point.into()).open(world);
        let streams = Vec::from_iter(plan.iter().map(timing));
        let probabilities = Vec::from_iter(plan.iter().map(|it| Cell::new(it.probability())));
        let (this, syncs) = (self.clone(), RefCell::new(SyncCounts::default()));
        let (sender, crashed) = mpsc::unbounded();
        active::crash_if(world, move |server, point| {
            let Some(index) = plan.iter().position(|it| it.point == point) else { return false };
            let (crashes, probability) = (plan[index], &probabilities[index]);
            // The number of similar syncs so far divides the probability, so that rare syncs are preferred.
            let similar = match crashes.prefers_rare_from {
                Some(_) => syncs.borrow_mut().add(server, &world.synced_path(server).unwrap_or_default()),
                None => 1,
            };
            // Stay within `max_down`, and add no fault while the check `progress` waits for a stalled majority.
            let may_crash = crashes.prefers_rare_from.is_none_or(|from| this.now() >= from)
                && this.topology.servers.contains(&server)
                && this.has_room_for(server, Kind::Crashes)
                && !this.is_stalled();
            if !may_crash || !streams[index].chance(Ratio::from_f64(probability.get() / f64::from(similar))) {
                return false;
            }
            // Crashes become rarer, so that servers make progress.
            probability.set(probability.get() / 2.0);
            let reservation = this.active.impose(world, vec![Effect::Outage(server, Kind::Crashes)]);
            // `happens` is true unless shrinking has removed this crash.
            happens(world, point.into())
                && sender.unbounded_send(CrashedServer { server, crashes, reservation }).is_ok()
        });
        let complete = async |CrashedServer { server, crashes, reservation }| {
            let kind = if crashes.power { Kind::PowerLosses } else { Kind::Crashes };
            if crashes.power {
                // The crash at the point and this power loss are one fault.
                world.activity(|activity| activity.remove_fault(Kind::Crashes.name().noun));
            }
            let targets = FaultTargets::at(world, &[server]);
            let fault = Fault::new(kind, targets, about(timing(&crashes), crashes.lasts), 0);
            let cause = Some(FaultTrigger::Point(crashes.point));
            let track = &mut PlannerState { cause, ..PlannerState::default() };
            drop(reservation);
            // The server is already down, and `Fixed` keeps the injector from skipping the fault and its restart.
            if let Some(due) = self.due(Fault { origin: FaultOrigin::Fixed, ..fault }, track).await {
                self.strike(due).await;
            }
        };
        crashed.take_until(self.until(script.lasts)).for_each_concurrent(None, &complete).await;
    }
}
