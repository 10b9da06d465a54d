//! Plans the faults at the end of a run: an outage right after the storm, and a restart after the final reads, which
//! expose data that was not durable.

use std::time::Duration;

use stormglass_sim::NodeId;
use stormglass_sim::chance::Ratio;

use super::PlanInputs;
use super::mix::StrategyMix;
use crate::faults::planner::Planner;
use crate::faults::step::{Fault, FaultTargets, PlanStep, ServerOrder};
use crate::faults::topology::minority;
use crate::support::{FaultName, RandomStream, happens};
use crate::weather::Kind;

/// A restart of all servers after the final reads. Reading again then reveals data that was correct only in memory.
pub(crate) struct FinalRestart {
    pub(crate) kind: Kind,
    /// The servers in the order of their restarts, as many at once as `max_down` allows.
    pub(crate) batches: Vec<Vec<NodeId>>,
    /// The time at which the storm began.
    pub(crate) storm_began: Duration,
}

impl FinalRestart {
    /// Draws whether the run has a final restart. If so, returns the index of the server that restarts first.
    pub(crate) fn draw(context: &PlanInputs<'_>, mix: StrategyMix) -> Option<usize> {
        let servers =
            Some(context.topology.servers.len() as u64).filter(|it| *it > 0 && context.has_workload)?;
        let stream = RandomStream::Weather("restart at the end").open(context.world);
        stream.rarely_below(Ratio::percent(mix.final_restart), servers).map(|first| first as usize)
    }

    pub(crate) fn new(
        PlanInputs { world, weather, topology, .. }: &PlanInputs<'_>,
        first: usize,
    ) -> Option<FinalRestart> {
        // Take the harshest kind that the story allows.
        let kind = *weather.allowed(&[Kind::PowerLosses, Kind::Crashes, Kind::Restarts]).first()?;
        let mut servers = topology.servers.clone();
        servers.rotate_left(first.checked_rem(topology.servers.len())?);
        let batches = servers.chunks(weather.max_down).map(<[NodeId]>::to_vec).collect();
        Some(FinalRestart { kind, batches, storm_began: world.now() })
    }
}

/// Plans the crash of `minority_stays_down`, unless `shrink` has removed it.
pub(crate) fn final_outage(
    &PlanInputs { world, weather, topology, .. }: &PlanInputs<'_>,
) -> Option<Box<dyn Planner>> {
    let lasts = weather.final_outage?;
    let stream = RandomStream::Weather("final outage").open(world);
    // A random order of the servers, with the leader first in half of the seeds.
    let roles = ServerOrder::new(stream.next_u64(), stream.below(2) == 0);
    let among = Vec::from_iter(topology.pick_group(stream.next_u64()).into_iter().map(|it| world.name(it)));
    let targets = FaultTargets::ranks(roles, 0..minority(among.len()));
    let crash = Fault::new(Kind::Crashes, FaultTargets { among, ..targets }, lasts, 0);
    happens(world, FaultName::FINAL_OUTAGE).then(|| Box::new(vec![PlanStep::Begin(crash)]) as _)
}
