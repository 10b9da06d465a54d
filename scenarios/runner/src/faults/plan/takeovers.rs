//! Plans a storm in which the disk of each leader stalls, often until another server has taken over.
//!
//! The old leader then has an entry that no other server has, and finds its clients' requests waiting next to the messages
//! of its successor. That matters only to a server that handles them in one batch, so only such servers get this storm.

use super::timeline::{TimedFault, Timeline};
use super::{PlanInputs, StormPlan};
use crate::faults::step::{Fault, FaultTargets, ServerOrder};
use crate::support::{RandomStream, SmallRng};
use crate::weather::{FaultPlan, Kind, draw_duration};

/// The percentage of the suitable seeds that get this storm.
const SEEDS: u64 = 25;

const MAX_STALLS: usize = 8;

impl StormPlan {
    /// Returns `None` if the seed gets another storm.
    pub(crate) fn with_takeovers(inputs: &PlanInputs<'_>) -> Option<Self> {
        let PlanInputs { world, weather, topology, .. } = inputs;
        let is_suited = weather.has_batches && weather.has(Kind::Stalls) && !weather.every_kind;
        if !is_suited || topology.quorum_groups().is_empty() {
            return None;
        }
        let rng = &mut SmallRng(RandomStream::Weather("takeovers").open(*world).next_u64());
        if !rng.percent(SEEDS) {
            return None;
        }
        let storm =
            draw_duration(RandomStream::Weather("length").open(*world), weather.lasts.0, weather.lasts.1);
        let (mut faults, mut at) = (Vec::new(), rng.divide_by_up_to(storm / 10, 4));
        while at < storm * 9 / 10 && faults.len() < MAX_STALLS {
            let lasts = rng.divide_by_up_to(storm / 3, 4).min(storm - at);
            let leader = FaultTargets::ranks(ServerOrder::new(rng.below(u64::MAX), true), [0]);
            faults.push(TimedFault::new(at, Fault::new(Kind::Stalls, leader, lasts, Fault::NO_DETAILS)));
            at += lasts + rng.divide_by_up_to(storm / 10, 4);
        }
        let mut drawn = FaultPlan::calm(storm);
        inputs.adapt_rates(&mut drawn.rates);
        let mut plan = Self::of(drawn, vec![Timeline::boxed(faults)]);
        plan.script.strategies.push("takeovers".into());
        Some(plan)
    }
}
