//! Decides whether a fault may explain the error of an operation. Only reports and failure signatures depend on it.

use std::time::Duration;

use stormglass_sim::activity::Phase;

use super::FaultControl;

/// How long a fault still explains errors after its end, for example while a server starts.
const AFTEREFFECT: Duration = Duration::from_millis(500);

/// What the latest look at the faults has found.
#[derive(Clone, Copy, Default)]
pub(super) struct Disturbance {
    faults: u64,
    seen_at: Option<Duration>,
}

impl FaultControl {
    /// Returns whether no fault has been active since shortly before `time`. A fault of a single message or disk
    /// operation has no recorded time, so it counts as active until the next call.
    pub(crate) fn is_undisturbed_since(&self, time: Duration) -> bool {
        let storm = self.storm.borrow();
        let faults = self.world.activity(|activity| activity.faults.values().sum());
        let is_active =
            self.world.activity(|activity| activity.phase) == Phase::Storm && storm.active.has_any();
        if is_active || faults != self.disturbance.get().faults {
            self.disturbance.set(Disturbance { faults, seen_at: Some(self.world.now()) });
        }
        self.disturbance
            .get()
            .seen_at
            .max(storm.record.latest_end())
            .is_none_or(|end| end + AFTEREFFECT <= time)
    }
}
