//! Plans the storms of an application that uses dependencies, such as a database or a queue.
//!
//! Restarting an application repairs its pools, subscriptions and background threads, which are the
//! state under test. Most seeds therefore strike only the dependencies.

use std::time::Duration;

use stormglass_sim::NodeId;
use stormglass_sim::chance::Ratio;

use super::mix::StrategyMix;
use super::timeline::TimedFault;
use super::{PlanInputs, StormPlan};
use crate::faults::step::{EventPattern, Fault, FaultTargets, ServerOrder};
use crate::support::{RandomStream, SmallRng};
use crate::weather::{Kind, Weather};

/// The longest outage. Common clients give up, or change their behaviour, after 10, 30 or 60 seconds.
const MAX_OUTAGE: Duration = Duration::from_secs(100);

const MAX_INTERRUPTIONS: usize = 20;

/// Plans one outage that outlasts common retry limits.
fn long_outage(weather: &Weather, rng: &mut SmallRng, targets: FaultTargets) -> Option<Vec<TimedFault>> {
    use Kind::*;
    // Refused connections use up a client's retries fastest.
    let kind =
        rng.pick(&weather.allowed(&[Crashes, Crashes, Crashes, Restarts, PowerLosses, Partitions, Pauses]))?;
    let (shortest_storm, _) = weather.lasts;
    let at = rng.divide_by_up_to(shortest_storm / 4, 4);
    let fault = Fault::new(kind, targets, rng.divide_by_up_to(MAX_OUTAGE, 8), Fault::NO_DETAILS);
    Some(vec![TimedFault::new(at, fault)])
}

/// Plans brief faults that wait until the node is in the middle of a request. They are of one kind,
/// because a client that one kind has stopped cannot show what another would do to it.
fn interruptions(weather: &Weather, rng: &mut SmallRng, targets: FaultTargets) -> Option<Vec<TimedFault>> {
    use Kind::*;
    let kinds = [Crashes, Crashes, Crashes, Crashes, Resets, Resets, PowerLosses, Pauses, Restarts];
    let kind = rng.pick(&weather.allowed(&kinds))?;
    let (storm, _) = weather.lasts;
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
        let order = Some(ServerOrder { random, is_targeted: false, prefers_connected: false });
        let fault = Fault::new(kind, FaultTargets { order, ..targets.clone() }, lasts, random);
        let moment = if rng.percent(50) { EventPattern::Send } else { EventPattern::Sync };
        strikes.push(TimedFault::new(at, fault).awaiting(moment));
        at += lasts + rng.divide_by_up_to(max_gap, 2);
    }
    Some(strikes)
}

impl StormPlan {
    /// Draws a plan that strikes only the dependencies. Returns `None` if this seed may strike any server.
    pub(crate) fn for_dependencies(
        inputs: &PlanInputs<'_>,
        mix: StrategyMix,
        dependencies: &[NodeId],
    ) -> Option<Self> {
        let PlanInputs { world, weather, .. } = *inputs;
        if dependencies.is_empty() {
            return None;
        }
        let stream = RandomStream::Weather("application").open(world);
        // `rarely_below` returns a number for 75 % of the seeds, and `None` for the others.
        let rng = &mut SmallRng(stream.rarely_below(Ratio::percent(75), 1 << 52)?);
        let target = FaultTargets::at(world, &[rng.pick(dependencies)?]);
        let (name, faults) = match rng.below(15) {
            0..5 => ("long-outage", long_outage(&weather, rng, target)),
            5..12 => ("interruptions", interruptions(&weather, rng, target)),
            _ => return Some(Self::with_strategy_on(dependencies, inputs, mix)),
        };
        let Some(faults) = faults else { return Some(Self::with_strategy_on(dependencies, inputs, mix)) };
        let mut plan = Self::of_timeline(faults);
        plan.script.strategies.push(name.into());
        if mix != StrategyMix::default() {
            plan.remark = Some(super::StrategyChange::Ignored);
        }
        Some(plan)
    }

    /// Draws a usual fault strategy, from which all servers but the dependencies are exempt.
    fn with_strategy_on(dependencies: &[NodeId], inputs: &PlanInputs<'_>, mix: StrategyMix) -> Self {
        let others = inputs.topology.servers.iter().filter(|node| !dependencies.contains(node));
        let spared: Vec<_> = others.map(|node| inputs.world.name(*node)).collect();
        let topology = &inputs.topology.clone().sparing(inputs.world, &spared);
        let mut plan = Self::with_strategy(&PlanInputs { topology, ..*inputs }, mix);
        plan.script.spared = spared;
        plan.script.strategies.insert(0, "dependencies-only".into());
        plan
    }
}
