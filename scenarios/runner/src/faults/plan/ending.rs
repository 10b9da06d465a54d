//! Plans the faults at the end of a run: an outage right after the storm, and a restart after the final reads.

use std::time::Duration;

use stormglass_sim::NodeId;
use stormglass_sim::chance::Ratio;

use super::PlanInputs;
use super::mix::StrategyMix;
use crate::faults::planner::Planner;
use crate::faults::step::{Fault, FaultTargets, PlanStep, ServerOrder};
use crate::faults::topology::minority;
use crate::support::{FaultName, RandomStream, is_kept_by_shrinker};
use crate::weather::Kind;

/// A restart of all servers after the final reads. Reading again then reveals data that was correct only in memory.
pub(crate) struct FinalRestart {
    pub(crate) kind: Kind,
    /// The servers in the order of their restarts, as many at once as `max_down` allows.
    pub(crate) batches: Vec<Vec<NodeId>>,
    pub(crate) storm_began: Duration,
}

impl FinalRestart {
    /// Draws whether the run has a final restart. If so, returns the index of the server that restarts first.
    pub(crate) fn draw(inputs: &PlanInputs<'_>, mix: StrategyMix) -> Option<usize> {
        let servers = inputs.topology.servers.len() as u64;
        if servers == 0 || !inputs.has_workload {
            return None;
        }
        let stream = RandomStream::Weather("restart at the end").open(inputs.world);
        stream.rarely_below(Ratio::percent(mix.final_restart.into()), servers).map(|first| first as usize)
    }

    /// Plans the restart that begins with the server at index `first`. Returns `None` if the story allows no restart.
    pub(crate) fn new(inputs: &PlanInputs<'_>, first: usize) -> Option<FinalRestart> {
        let PlanInputs { world, weather, topology, .. } = inputs;
        // Take the harshest kind that the story allows.
        let kind = *weather.allowed(&[Kind::PowerLosses, Kind::Crashes, Kind::Restarts]).first()?;
        let mut servers = topology.servers.clone();
        servers.rotate_left(first.checked_rem(topology.servers.len())?);
        let batches = servers.chunks(weather.max_down).map(<[NodeId]>::to_vec).collect();
        Some(FinalRestart { kind, batches, storm_began: world.now() })
    }
}

/// Plans the crash of a minority after the storm, if the story has asked for it with `Weather::minority_stays_down`.
pub(crate) fn final_outage(inputs: &PlanInputs<'_>) -> Option<Box<dyn Planner>> {
    let PlanInputs { world, weather, topology, .. } = *inputs;
    let lasts = weather.final_outage?;
    let stream = RandomStream::Weather("final outage").open(world);
    // A random order of the servers, with the leader first in half of the seeds.
    let order = ServerOrder::new(stream.next_u64(), stream.below(2) == 0);
    let group = topology.pick_group(stream.next_u64());
    let among = group.iter().map(|server| world.name(*server)).collect();
    let targets = FaultTargets { among, ..FaultTargets::ranks(order, 0..minority(group.len())) };
    let crash = Fault::new(Kind::Crashes, targets, lasts, Fault::NO_DETAILS);
    if is_kept_by_shrinker(world, FaultName::FINAL_OUTAGE) {
        Some(Box::new(vec![PlanStep::Begin(crash)]))
    } else {
        None
    }
}
