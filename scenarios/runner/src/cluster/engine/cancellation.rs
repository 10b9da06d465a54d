//! Lets a client abandon some of its calls at a random moment, as callers with a deadline do. The call gets a timeout
//! that is about as long as the previous call took, so its future is dropped or its adapter killed in mid-flight.

use std::time::Duration;

use crate::Stage;
use crate::recovery::OpEnding;
use crate::story::cancellation::{PERCENT, record_cancellation};
use crate::support::{SmallRng, span};

/// The most calls that one client may abandon in a run, since each may cost the start of an adapter.
const MAX_ABANDONED: u32 = 6;

/// The name of the fault in results.
pub(super) const FAULT: &str = "abandoned call";

/// The state of one client.
#[derive(Default)]
pub(super) struct Cancellation {
    /// How long its latest answered call took.
    latest: Option<Duration>,
    abandoned: u32,
}

impl Cancellation {
    /// Performs a call of the client `name`. If a shortened `timeout` cuts it off, that is recorded as a fault.
    pub(super) async fn perform(
        &mut self,
        stage: &Stage,
        name: &str,
        call: impl AsyncFnOnce(Duration) -> OpEnding,
        timeout: Duration,
        random: u64,
    ) -> OpEnding {
        let world = stage.world();
        let abandon_after = self.abandonment_delay(stage, random).filter(|delay| *delay < timeout);
        let called_at = world.now();
        let faults = &stage.context().faults;
        faults.abandon_call_at(name, abandon_after.map(|delay| called_at + delay));
        let ending = call(abandon_after.unwrap_or(timeout)).await;
        faults.abandon_call_at(name, None);
        let took = world.now() - called_at;
        if ending.is_answer() {
            self.latest = Some(took);
        } else if ending == OpEnding::Unknown && abandon_after.is_some_and(|delay| took >= delay) {
            self.abandoned += 1;
            record_cancellation(world, FAULT, name, &format!("abandons its call after {}", span(took)));
        }
        ending
    }

    /// Draws when to abandon the next call, if at all: after up to twice the time of the latest one.
    fn abandonment_delay(&self, stage: &Stage, random: u64) -> Option<Duration> {
        let latest = self.latest?;
        // The rotation keeps these draws apart from those of the operation, which also come from `random`.
        let rng = &mut SmallRng(random.rotate_left(32));
        let may_abandon = stage.context().faults.abandons_calls() && self.abandoned < MAX_ABANDONED;
        let abandons = may_abandon && rng.percent(PERCENT) && stage.fault_enabled(FAULT);
        abandons.then(|| latest * rng.below(2000) as u32 / 1000)
    }
}
