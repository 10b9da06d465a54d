//! Plans a storm in which the requests of several clients race. The clients use one key without pauses, each broadcast
//! reaches a minority of the replicas late, and servers restart faster than a message travels.
//!
//! Other storms rarely reach these orders. Their outages and losses end the requests in flight, and the next request
//! repairs what a server has forgotten.

use std::time::Duration;

use stormglass_sim::World;
use stormglass_sim::chance::Ratio;
use stormglass_sim::net::LinkConfig;

use super::timeline::{TimedFault, Timeline};
use super::{PlanInputs, StormPlan};
use crate::faults::step::{Fault, FaultTargets, ServerOrder};
use crate::faults::topology::Topology;
use crate::support::SmallRng;
use crate::weather::{FaultPlan, Kind, lossy_link};

/// The longest delay of the stragglers. It outlasts several round trips, but not a usual timeout.
const MAX_DELAY: Duration = Duration::from_millis(160);

/// The share of the messages that are reordered, so that some miss their quorum after all.
const REORDERED: Ratio = Ratio::percent(8);

/// The percentage of its storms with restarts. The others keep what is wrong in memory.
const RESTARTING: u64 = 75;

/// The restarts of one storm. Few of them fall between the right two messages, so there must be many.
const RESTARTS: u32 = 100;

/// The longest time between two restarts.
const MAX_GAP: Duration = Duration::from_millis(160);

/// How long a server is down. Most messages that are in flight at its crash must reach its next start.
const DOWNTIME: Duration = Duration::from_micros(500);

/// Returns whether a story with replicas and generated operations gets this strategy by default.
pub(super) fn suits(inputs: &PlanInputs<'_>) -> bool {
    let PlanInputs { world, weather, topology, .. } = inputs;
    // This strategy has no room for actions and upgrades, which a test declares because it wants them in its seeds.
    let has_own_faults = weather.allows_any(&[Kind::Commands, Kind::Membership, Kind::Upgrades]);
    weather.has(Kind::Links)
        && !(has_own_faults || inputs.is_lossy || inputs.checks_progress || weather.every_kind)
        && has_replicas_without_tcp(*world, topology)
}

/// Returns whether replicas are known to communicate without TCP. With TCP, a late message holds up all later ones of its
/// connection, and a restart discards those in flight.
fn has_replicas_without_tcp(world: World, topology: &Topology) -> bool {
    let nodes = [topology.nodes(), topology.exempt.clone()].concat();
    let has_sent = |from| nodes.iter().any(|to| *to != from && world.sent(from, *to).messages > 0);
    topology.quorum_groups().concat().into_iter().any(has_sent)
        && !nodes.iter().any(|node| world.has_ever_listened(*node))
}

pub(super) fn plan(inputs: &PlanInputs<'_>, rng: &mut SmallRng) -> StormPlan {
    let storm = inputs.weather.draw_length(inputs.world);
    let mut drawn = FaultPlan::calm(storm);
    let reordering = LinkConfig { reorder: REORDERED, ..LinkConfig::default() };
    drawn.rates.link = Some(if inputs.is_lossy { lossy_link() } else { reordering });
    drawn.rates.stragglers = Some(rng.divide_by_up_to(MAX_DELAY, 4));
    let restarts = if rng.percent(RESTARTING) { draw_restarts(inputs, storm, rng) } else { Vec::new() };
    let mut plan = StormPlan::of(drawn, vec![Timeline::boxed(restarts)]);
    plan.script.wants_contention = true;
    plan
}

/// Draws a series of brief outages, each of as many replicas as `max_down` allows.
fn draw_restarts(inputs: &PlanInputs<'_>, storm: Duration, rng: &mut SmallRng) -> Vec<TimedFault> {
    let PlanInputs { world, weather, topology, .. } = inputs;
    let Some(kind) = rng.pick(&weather.allowed(&[Kind::Crashes, Kind::PowerLosses])) else {
        return Vec::new();
    };
    let group = topology.pick_group(rng.below(u64::MAX));
    let among: Vec<_> = group.iter().map(|server| world.name(*server)).collect();
    let mut at = storm / 20;
    let mut restarts = Vec::new();
    for _ in 0..RESTARTS {
        at += rng.divide_by_up_to(MAX_GAP, 4);
        let order = ServerOrder::new(rng.below(u64::MAX), false);
        let ranks = FaultTargets::ranks(order, 0..weather.max_down.min(group.len()));
        let targets = FaultTargets { among: among.clone(), ..ranks };
        restarts.push(TimedFault::new(at, Fault::new(kind, targets, DOWNTIME, Fault::NO_DETAILS)));
    }
    restarts
}
