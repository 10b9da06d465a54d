//! Plans a storm that lets state build up, and then strikes once or twice. Frequent restarts would flush that state
//! before a log rotates, a table is compacted or a timer fires.

use std::time::Duration;

use super::timeline::{TimedFault, Timeline};
use super::{PlanInputs, StormPlan, StormTimes, administration, pick_kind, sites};
use crate::faults::step::{Fault, FaultTargets, ServerOrder};
use crate::support::SmallRng;
use crate::weather::Kind;

/// The faults of which one or two make a storm, unlike the loss of single messages. Repeating one makes it more likely.
pub(crate) const KINDS: &[Kind] = {
    use Kind::*;
    &[Crashes, Crashes, PowerLosses, PowerLosses, Restarts, FullDisks, WriteErrors, SyncErrors, Partitions]
};

/// The variant of a disk error that fails a fifth of the operations, so that a server which retries one gets through.
const SOME_OPERATIONS: u64 = 1;

/// The percentage of a single server's seeds that also aim at sites, in the second half of the storm.
const WITH_SITES: u64 = 60;

pub(super) fn plan(inputs: &PlanInputs<'_>, rng: &mut SmallRng) -> StormPlan {
    let PlanInputs { world, weather, topology, .. } = inputs;
    let storm = weather.draw_length(*world);
    let mut faults = Vec::new();
    let mut at = storm / 100 * (50 + rng.below(40) as u32);
    // The first fault is one that the servers are sure to notice.
    let first = rng.pick(&weather.allowed(KINDS));
    let second = if rng.percent(50) { pick_kind(weather, rng, KINDS) } else { None };
    for kind in first.into_iter().chain(second) {
        // A fault of the disk must last until the server uses it.
        let lasts = if kind.restarts() {
            rng.divide_by_up_to(storm / 20, 32)
        } else {
            rng.divide_by_up_to(storm / 8, 4)
        };
        let count = if kind.restarts() && rng.percent(50) { weather.max_down } else { 1 };
        let roles = ServerOrder::new(rng.below(u64::MAX), rng.percent(60));
        let targets = FaultTargets::ranks(roles, 0..count.min(topology.servers.len()));
        // The data that a failed sync has dropped is missed only at a power loss, and only if that comes before the
        // server stores it again.
        if kind == Kind::PowerLosses && weather.has(Kind::SyncErrors) && rng.percent(60) {
            let (window, first) = (storm / 20, FaultTargets::ranks(roles, 0..1));
            faults.push(TimedFault::new(at, Fault::new(Kind::SyncErrors, first, window, SOME_OPERATIONS)));
            at += window + Duration::from_micros(1);
        }
        faults.push(TimedFault::new(at, Fault::new(kind, targets, lasts, rng.below(u64::MAX))));
        at += lasts + rng.divide_by_up_to(storm / 10, 32);
    }
    let aims_at_sites = weather.has(Kind::CrashPoints) && topology.servers.len() == 1;
    let late = StormTimes { onset: storm / 2, scale: storm, storm };
    let mut planners = vec![Timeline::boxed(faults)];
    planners.extend(sites::draw(inputs, late, if aims_at_sites { WITH_SITES } else { 0 }));
    // Actions build up state too, so they run, but no fault interrupts them.
    let others = Kind::all().filter(|kind| !matches!(kind, Kind::Commands | Kind::Membership));
    let only_actions =
        PlanInputs { weather: others.fold(*weather, |left, kind| left.without(kind)), ..*inputs };
    planners.extend(administration::draw(&only_actions, StormTimes { onset: at, scale: storm, storm }, rng));
    StormPlan::of_planners(inputs, storm, planners)
}
