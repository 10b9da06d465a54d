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

/// A long outage lasts from an eighth of this to all of it. Common clients give up, or change their
/// behaviour, after 10, 30 or 60 seconds.
const MAX_OUTAGE: Duration = Duration::from_secs(100);

const MAX_INTERRUPTIONS: usize = 20;

/// Plans one outage that outlasts common retry limits.
fn long_outage(weather: &Weather, rng: &mut SmallRng, targets: FaultTargets) -> Option<Vec<TimedFault>> {
    use Kind::*;
    // Refused connections use up a client's retries fastest.
    let kind =
        rng.pick(&weather.allowed(&[Crashes, Crashes, Crashes, Restarts, PowerLosses, Partitions, Pauses]))?;
    let at = rng.divide_by_up_to(weather.lasts.0 / 4, 4);
    Some(vec![TimedFault::new(at, Fault::new(kind, targets, rng.divide_by_up_to(MAX_OUTAGE, 8), 0))])
}

/// Plans brief faults that wait until the node is in the middle of a request. They are of one kind,
/// because a client that one kind has stopped cannot show what another would do to it.
fn interruptions(weather: &Weather, rng: &mut SmallRng, targets: FaultTargets) -> Option<Vec<TimedFault>> {
    use Kind::*;
    let kinds = [Crashes, Crashes, Crashes, Crashes, Resets, Resets, PowerLosses, Pauses, Restarts];
    let kind = rng.pick(&weather.allowed(&kinds))?;
    let storm = weather.lasts.0;
    // Long gaps let a client recover completely, and short ones strike it while it reconnects.
    let max_gap = if kind != Resets && rng.percent(70) { storm / 3 } else { storm / 10 };
    let mut strikes = Vec::new();
    let mut at = rng.divide_by_up_to(storm / 8, 4);
    while at < storm && strikes.len() < MAX_INTERRUPTIONS {
        // A pause has an effect only if it outlasts a timeout.
        let lasts =
            rng.divide_by_up_to(if kind == Pauses { storm / 3 } else { storm / 12 }, 4).min(storm - at);
        // `false` gives the leader no preference. The random number also picks the client that sends a request.
        let roles = ServerOrder::new(rng.below(u64::MAX), false);
        let fault =
            Fault::new(kind, FaultTargets { roles: Some(roles), ..targets.clone() }, lasts, roles.random);
        let moment = if rng.percent(50) { EventPattern::Send } else { EventPattern::Sync };
        strikes.push(TimedFault::new(at, fault).awaiting(Some(moment)));
        at += lasts + rng.divide_by_up_to(max_gap, 2);
    }
    Some(strikes)
}

impl StormPlan {
    /// Draws a plan that strikes only the dependencies. Returns `None` if this seed may strike any server.
    pub(crate) fn for_dependencies(
        context: &PlanInputs<'_>,
        mix: StrategyMix,
        dependencies: &[NodeId],
    ) -> Option<Self> {
        let PlanInputs { world, weather, topology, .. } = *context;
        dependencies.first()?;
        let stream = RandomStream::Weather("application").open(world);
        // `rarely_below` returns a number for 75 % of the seeds, and `None` for the others.
        let rng = &mut SmallRng(stream.rarely_below(Ratio::percent(75), 1 << 52)?);
        let targets = FaultTargets::at(world, &[rng.pick(dependencies)?]);
        let named = |name: &str, mut plan: Self| {
            plan.script.strategies.insert(0, name.into());
            plan
        };
        let mut planned = match rng.below(15) {
            0..5 => long_outage(&weather, rng, targets).map(|it| named("long-outage", Self::of_timeline(it))),
            5..12 => {
                interruptions(&weather, rng, targets).map(|it| named("interruptions", Self::of_timeline(it)))
            }
            _ => None,
        };
        if let Some(plan) = planned.as_mut().filter(|_| mix != StrategyMix::default()) {
            plan.remark = Some("--strategy does not apply to the seeds that interrupt a dependency".into());
        }
        // The remaining seeds get a usual fault strategy, from which all but the dependencies are exempt.
        planned.or_else(|| {
            let spared = topology.servers.iter().filter(|node| !dependencies.contains(node));
            let spared = Vec::from_iter(spared.map(|node| world.name(*node)));
            let topology = &topology.clone().sparing(world, &spared);
            let mut plan = Self::with_strategy(&PlanInputs { topology, ..*context }, mix);
            plan.script.spared = spared;
            Some(named("dependencies-only", plan))
        })
    }
}
