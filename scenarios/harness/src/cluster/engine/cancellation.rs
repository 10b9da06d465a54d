//! Lets a client abandon some of its calls at a random moment, as callers with a deadline do. The call gets a timeout
//! that is about as long as the previous call took, so its future is dropped or its adapter killed in mid-flight.

use std::time::Duration;

use crate::Stage;
use crate::recovery::OpEnding;
use crate::support::{SmallRng, span};

/// The percentage of the calls that get such a timeout. About half of them end before it.
const PERCENT: u64 = 40;

/// The most calls that one client may abandon in a run, since each may cost the start of an adapter.
const MAX_ABANDONED: u32 = 6;

/// The name of the fault in results.
const FAULT: &str = "abandoned call";

/// The state of one client.
#[derive(Default)]
pub(super) struct Cancellation {
    /// How long its latest answered call took.
    latest: Option<Duration>,
    abandoned: u32,
}

impl Cancellation {
    /// Has the client `name` perform a call, which gets its `timeout` or a shorter one. `random` decides.
    pub(super) async fn perform(
        &mut self,
        stage: &Stage,
        name: &str,
        call: impl AsyncFnOnce(Duration) -> OpEnding,
        timeout: Duration,
        random: u64,
    ) -> OpEnding {
        let (world, abandon_after) =
            (stage.world(), self.abandonment_delay(stage, random).filter(|delay| *delay < timeout));
        let called_at = world.now();
        let ending = call(abandon_after.unwrap_or(timeout)).await;
        let took = world.now() - called_at;
        if ending.is_answer() {
            self.latest = Some(took);
        } else if ending == OpEnding::Unknown && abandon_after.is_some_and(|delay| took >= delay) {
            self.abandoned += 1;
            world.activity(|activity| activity.add_fault(FAULT));
            world.note(&format!("fault: {name} abandons its call after {}", span(took)));
        }
        ending
    }

    fn abandonment_delay(&self, stage: &Stage, random: u64) -> Option<Duration> {
        let latest = self.latest.filter(|_| stage.context().faults.abandons_calls())?;
        let rng = &mut SmallRng(random.rotate_left(32));
        let is_impatient =
            self.abandoned < MAX_ABANDONED && rng.percent(PERCENT) && stage.fault_enabled(FAULT);
        is_impatient.then(|| latest * rng.below(2000) as u32 / 1000)
    }
}
