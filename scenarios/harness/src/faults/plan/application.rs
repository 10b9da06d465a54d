//! Plans the storms of an application that uses dependencies, such as a database or a queue.
//!
//! Restarting an application repairs its pools, subscriptions and background threads, which are the
//! state under test. Most seeds therefore strike only the dependencies.

use std::time::Duration;

use stormglass_sim::NodeId;
use stormglass_sim::chance::Ratio;

use super::mix::Mix;
use super::timeline::Timed;
use super::{Context, Plan};
use crate::faults::step::{Aim, Fault, Pattern, Roles};
use crate::support::rng::Dice;
use crate::support::streams::RandomStream;
use crate::weather::{Kind, Weather};

/// A long outage lasts from an eighth of this to all of it. Common clients give up, or change their
/// behaviour, after 10, 30 or 60 seconds.
const MAX_OUTAGE: Duration = Duration::from_secs(100);

const MAX_INTERRUPTIONS: usize = 20;

/// Plans one outage that outlasts common retry limits.
fn long_outage(weather: &Weather, dice: &mut Dice, aim: Aim) -> Option<Vec<Timed>> {
    use Kind::*;
    // Refused connections use up a client's retries fastest.
    let kind =
        dice.pick(&weather.allowed(&[Crashes, Crashes, Crashes, Restarts, PowerLosses, Partitions, Pauses]))?;
    let at = dice.duration(weather.lasts.0 / 4, 2);
    Some(vec![Timed::new(at, Fault::new(kind, aim, dice.duration(MAX_OUTAGE, 3), 0))])
}

/// Plans brief faults that wait until the node is in the middle of a request. They are of one kind,
/// because a client that one kind has stopped cannot show what another would do to it.
fn interruptions(weather: &Weather, dice: &mut Dice, aim: Aim) -> Option<Vec<Timed>> {
    use Kind::*;
    let kinds = [Crashes, Crashes, Crashes, Crashes, Resets, Resets, PowerLosses, Pauses, Restarts];
    let kind = dice.pick(&weather.allowed(&kinds))?;
    let storm = weather.lasts.0;
    // Long gaps let a client recover completely, and short ones strike it while it reconnects.
    let max_gap = if kind != Resets && dice.percent(70) { storm / 3 } else { storm / 10 };
    let mut strikes = Vec::new();
    let mut at = dice.duration(storm / 8, 2);
    while at < storm && strikes.len() < MAX_INTERRUPTIONS {
        // A pause has an effect only if it outlasts a timeout.
        let lasts = dice.duration(if kind == Pauses { storm / 3 } else { storm / 12 }, 2).min(storm - at);
        let roles = Roles { random: dice.below(u64::MAX), is_aimed: false, prefers_connected: false };
        let fault = Fault::new(kind, Aim { roles: Some(roles), ..aim.clone() }, lasts, roles.random);
        let moment = if dice.percent(50) { Pattern::Send } else { Pattern::Sync };
        strikes.push(Timed::new(at, fault).awaiting(Some(moment)));
        at += lasts + dice.duration(max_gap, 1);
    }
    Some(strikes)
}

impl Plan {
    /// Draws a plan that strikes only these servers. Returns `None` if this seed strikes all.
    pub(crate) fn for_dependencies(context: &Context<'_>, mix: Mix, dependencies: &[NodeId]) -> Option<Plan> {
        let Context { world, weather, topology, .. } = *context;
        dependencies.first()?;
        let stream = RandomStream::Weather("application").open(world);
        let dice = &mut Dice(stream.rarely_below(Ratio::percent(75), 1 << 52)?);
        let aim = Aim::at(world, &[dice.pick(dependencies)?]);
        let named = |name: &str, mut plan: Plan| {
            plan.script.strategies.insert(0, name.into());
            plan
        };
        let mut planned = match dice.below(15) {
            0..5 => long_outage(&weather, dice, aim).map(|it| named("long-outage", Plan::of_timeline(it))),
            5..12 => {
                interruptions(&weather, dice, aim).map(|it| named("interruptions", Plan::of_timeline(it)))
            }
            _ => None,
        };
        if let Some(plan) = planned.as_mut().filter(|_| mix != Mix::default()) {
            plan.remark = Some("--strategy does not apply to the seeds that interrupt a dependency".into());
        }
        planned.or_else(|| {
            let spared = topology.servers.iter().filter(|node| !dependencies.contains(node));
            let spared = Vec::from_iter(spared.map(|node| world.name(*node)));
            let topology = &topology.clone().sparing(world, &spared);
            let mut plan = Plan::with_strategy(&Context { topology, ..*context }, mix);
            plan.script.spared = spared;
            Some(named("dependencies-only", plan))
        })
    }
}
