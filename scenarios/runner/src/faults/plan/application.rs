//! Plans the storms of an application that uses dependencies, such as a database or a queue.
//!
//! Restarting an application repairs its pools, subscriptions and background threads, which are the
//! state under test. Most seeds therefore strike only the dependencies.

use std::time::Duration;

use super::timeline::TimedFault;
use super::{PlanInputs, StormPlan};
use crate::faults::step::{EventPattern, Fault, FaultTargets, ServerOrder};
use crate::support::SmallRng;
use crate::weather::Kind::{self, Crashes, Partitions, Pauses, PowerLosses, Resets, Restarts};

/// The longest outage. Common clients give up, or change their behaviour, after 10, 30 or 60 seconds.
const MAX_OUTAGE: Duration = Duration::from_secs(100);

const MAX_INTERRUPTIONS: usize = 20;

/// The kinds of long outages and of interruptions. Repeating one makes it more likely: refused connections use up a
/// client's retries fastest.
pub(super) const OUTAGES: &[Kind] = &[Crashes, Crashes, Crashes, Restarts, PowerLosses, Partitions, Pauses];
pub(super) const INTERRUPTIONS: &[Kind] =
    &[Crashes, Crashes, Crashes, Crashes, Resets, Resets, PowerLosses, Pauses, Restarts];

/// Draws one dependency, and one of these kinds for its faults.
fn draw_fault(inputs: &PlanInputs<'_>, kinds: &[Kind], rng: &mut SmallRng) -> (FaultTargets, Kind) {
    let drawn = rng.pick(inputs.dependencies).zip(rng.pick(&inputs.weather.allowed(kinds)));
    let (dependency, kind) = drawn.expect("the story has what its strategy needs");
    (FaultTargets::at(inputs.world, &[dependency]), kind)
}

/// Plans one outage that outlasts common retry limits.
pub(super) fn long_outage(inputs: &PlanInputs<'_>, rng: &mut SmallRng) -> StormPlan {
    let (targets, kind) = draw_fault(inputs, OUTAGES, rng);
    let (shortest_storm, _) = inputs.weather.lasts;
    let at = rng.divide_by_up_to(shortest_storm / 4, 4);
    let fault = Fault::new(kind, targets, rng.divide_by_up_to(MAX_OUTAGE, 8), Fault::NO_DETAILS);
    StormPlan::of_timeline(vec![TimedFault::new(at, fault)])
}

/// Plans brief faults that wait until the node is in the middle of a request. They are of one kind,
/// because a client that one kind has stopped cannot show what another would do to it.
pub(super) fn interruptions(inputs: &PlanInputs<'_>, rng: &mut SmallRng) -> StormPlan {
    let (targets, kind) = draw_fault(inputs, INTERRUPTIONS, rng);
    let (storm, _) = inputs.weather.lasts;
    // Long gaps let a client recover completely, and short ones strike it while it reconnects.
    let max_gap = if kind != Resets && rng.percent(70) { storm / 3 } else { storm / 10 };
    let mut strikes = Vec::new();
    let mut at = rng.divide_by_up_to(storm / 8, 4);
    while at < storm && strikes.len() < MAX_INTERRUPTIONS {
        // A pause has an effect only if it outlasts a timeout.
        let lasts =
            rng.divide_by_up_to(if kind == Pauses { storm / 3 } else { storm / 12 }, 4).min(storm - at);
        // The random number of the order also picks the client that sends a request.
        let random = rng.below(u64::MAX);
        let order = Some(ServerOrder::new(random, false));
        let fault = Fault::new(kind, FaultTargets { order, ..targets.clone() }, lasts, random);
        let moment = if rng.percent(50) { EventPattern::Send } else { EventPattern::Sync };
        strikes.push(TimedFault::new(at, fault).awaiting(moment));
        at += lasts + rng.divide_by_up_to(max_gap, 2);
    }
    StormPlan::of_timeline(strikes)
}
