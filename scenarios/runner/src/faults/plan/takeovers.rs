//! Plans a storm in which the disk of each leader stalls, often until another server has taken over.
//!
//! The old leader then has an entry that no other server has, and finds its clients' requests waiting next to the messages
//! of its successor. That matters only to a server that handles them in one batch, so only such servers get this storm.

use super::timeline::{TimedFault, Timeline};
use super::{PlanInputs, StormPlan};
use crate::faults::step::{Fault, FaultTargets, ServerOrder};
use crate::support::SmallRng;
use crate::weather::Kind;

const MAX_STALLS: usize = 8;

pub(super) fn suits(PlanInputs { weather, topology, .. }: &PlanInputs<'_>) -> bool {
    weather.has_batches
        && weather.has(Kind::Stalls)
        && !weather.every_kind
        && !topology.quorum_groups().is_empty()
}

pub(super) fn plan(inputs: &PlanInputs<'_>, rng: &mut SmallRng) -> StormPlan {
    let storm = inputs.weather.draw_length(inputs.world);
    let (mut faults, mut at) = (Vec::new(), rng.divide_by_up_to(storm / 10, 4));
    while at < storm * 9 / 10 && faults.len() < MAX_STALLS {
        let lasts = rng.divide_by_up_to(storm / 3, 4).min(storm - at);
        let leader = FaultTargets::ranks(ServerOrder::new(rng.below(u64::MAX), true), [0]);
        faults.push(TimedFault::new(at, Fault::new(Kind::Stalls, leader, lasts, Fault::NO_DETAILS)));
        at += lasts + rng.divide_by_up_to(storm / 10, 4);
    }
    StormPlan::of_planners(inputs, storm, vec![Timeline::boxed(faults)])
}
