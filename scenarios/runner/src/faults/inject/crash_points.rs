//! Crashes native servers right before they reply to a call, which random times rarely hit.

use std::cell::Cell;
use std::rc::Rc;

use futures::StreamExt;
use futures::channel::mpsc;
use stormglass_sim::chance::{Ratio, Stream};
use stormglass_sim::{CrashPoint, NodeId};

use super::wait::FaultTrigger;
use super::{Injector, TrackState};
use crate::faults::active::{self, AppliedEffects, Effect};
use crate::faults::step::{Fault, FaultOrigin, FaultTargets, Script};
use crate::support::{RandomStream, is_kept_by_shrinker};
use crate::weather::{Kind, PointCrashes, about};

struct CrashedServer {
    server: NodeId,
    crashes: PointCrashes,
    /// The effect that counts the server towards `max_down` until the injector takes over its outage.
    reservation: AppliedEffects,
}

impl Injector {
    /// Crashes servers before replies, and restarts them. The simulator asks a callback at each reply, which cannot
    /// wait. So the callback sends each crashed server to `finish_crash`.
    pub(super) async fn crash_at_points(self: &Rc<Self>, script: &Script) {
        let (world, all) = (self.world, &script.rates.crash_points);
        let Some(&crashes) = all.iter().find(|crashes| crashes.point == CrashPoint::Replying) else { return };
        let (this, stream, probability) =
            (self.clone(), self.timing_stream(&crashes), Cell::new(crashes.probability()));
        let (sender, crashed) = mpsc::unbounded();
        active::crash_if(world, move |server, point| {
            // Stay within `max_down`, and add no fault while the check `progress` waits for a stalled majority.
            let may_crash = point == crashes.point
                && this.topology.servers.contains(&server)
                && this.has_room_for(server, Kind::Crashes)
                && !this.is_suspended();
            if !may_crash || !stream.chance(Ratio::from_f64(probability.get())) {
                return false;
            }
            // Crashes become rarer, so that servers make progress.
            probability.set(probability.get() / 2.0);
            let reservation = this.active.impose(world, vec![Effect::Outage(server, Kind::Crashes)]);
            is_kept_by_shrinker(world, point.into())
                && sender.unbounded_send(CrashedServer { server, crashes, reservation }).is_ok()
        });
        let during_storm = crashed.take_until(self.sleep_until(script.lasts));
        during_storm.for_each_concurrent(None, |crashed| self.finish_crash(crashed)).await;
    }

    /// Turns a crash into a usual fault, which is logged and ends with a restart.
    async fn finish_crash(self: &Rc<Self>, CrashedServer { server, crashes, reservation }: CrashedServer) {
        if crashes.power {
            // The crash at the point and this power loss are one fault.
            self.world.activity(|activity| activity.remove_fault(Kind::Crashes.name().noun));
        }
        let lasts = about(self.timing_stream(&crashes), crashes.lasts);
        let targets = FaultTargets::at(self.world, &[server]);
        let fault = Fault::new(crashes.kind(), targets, lasts, Fault::NO_DETAILS);
        let trigger = Some(FaultTrigger::Reply);
        let track = &mut TrackState { trigger, ..TrackState::default() };
        drop(reservation);
        // The server is already down, and `Fixed` keeps the injector from skipping the fault and its restart.
        if let Some(due) = self.prepare(Fault { origin: FaultOrigin::Fixed, ..fault }, track).await {
            self.strike(due).await;
        }
    }

    fn timing_stream(&self, crashes: &PointCrashes) -> Stream {
        RandomStream::Timing(crashes.point.into()).open(self.world)
    }
}
