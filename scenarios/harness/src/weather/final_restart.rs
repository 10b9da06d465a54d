//! Draws whether a cluster test restarts its servers after the final reads.

use std::time::Duration;

use stormglass_sim::chance::Ratio;
use stormglass_sim::{NodeId, World};

use super::storm::stream;
use super::{Kind, Mix, Weather};
use crate::support::dice::Dice;
use crate::support::streams::RandomStream;

/// A restart of all servers after the final reads. What is wrong only on their disks shows in the next reads.
pub(crate) struct FinalRestart {
    pub(crate) kind: Kind,
    /// The servers in the order of their restarts, as many at once as `max_down` allows.
    pub(crate) batches: Vec<Vec<NodeId>>,
    /// The time at which the storm began.
    pub(crate) storm_began: Duration,
}

impl FinalRestart {
    pub(crate) fn draw(
        weather: &Weather,
        mix: Mix,
        world: World,
        servers: &[NodeId],
    ) -> Option<FinalRestart> {
        if mix.final_restart == 0 || !weather.has_faults() {
            return None;
        }
        let stream = stream(world, RandomStream::Weather("restart at the end"));
        let mut dice = Dice(stream.rarely_below(Ratio::percent(mix.final_restart), 1 << 52)?);
        // The first of these kinds leaves a server the least.
        let kind = *weather.allowed(&[Kind::PowerLosses, Kind::Crashes, Kind::Restarts]).first()?;
        let mut servers = servers.to_vec();
        let first = dice.below(servers.len() as u64);
        servers.rotate_left(first as usize);
        let batches = servers.chunks(weather.max_down).map(<[NodeId]>::to_vec).collect();
        Some(FinalRestart { kind, batches, storm_began: world.now() })
    }
}
