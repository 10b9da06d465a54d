//! Decides whether a fault may explain the error of an operation. Only reports and failure signatures depend on it.

use std::time::Duration;

use stormglass_sim::activity::Phase;

use super::FaultControl;

/// How long a fault still explains errors after its end, for example while a server starts.
const AFTEREFFECT: Duration = Duration::from_millis(500);

/// The latest call of `is_undisturbed_since` that has found a fault.
#[derive(Clone, Copy, Default)]
pub(super) struct Disturbance {
    /// The number of faults that the world had injected by then.
    fault_count: u64,
    seen_at: Option<Duration>,
}

impl FaultControl {
    /// Returns whether no fault has been active since shortly before `time`. A fault of a single message or disk
    /// operation has no recorded time, so it counts as active until the next call.
    pub(crate) fn is_undisturbed_since(&self, time: Duration) -> bool {
        let storm = self.storm.borrow();
        let fault_count = self.world.activity(|activity| activity.faults.values().sum());
        let is_storm = self.world.activity(|activity| activity.phase) == Phase::Storm;
        if is_storm && storm.active.has_any() || fault_count != self.disturbance.get().fault_count {
            self.disturbance.set(Disturbance { fault_count, seen_at: Some(self.world.now()) });
        }
        let latest_fault = self.disturbance.get().seen_at.max(storm.record.latest_end());
        latest_fault.is_none_or(|end| end + AFTEREFFECT <= time)
    }
}
