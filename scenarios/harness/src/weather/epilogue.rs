//! Draws how a cluster test reads its data back after the storm.

use std::time::Duration;

use stormglass_sim::chance::Ratio;
use stormglass_sim::{NodeId, World};

use super::storm::stream;
use super::{Kind, Mix, Weather};
use crate::support::dice::Dice;
use crate::support::streams::RandomStream;

/// The ending of one run. By default it has the whole recovery time, all final reads and no restart.
#[derive(Default)]
pub(crate) struct Epilogue {
    /// Whether to try a short recovery and fewer final reads first.
    pub(crate) is_short: bool,
    pub(crate) restart: Option<FinalRestart>,
}

/// A restart of all servers after the final reads. What is wrong only on their disks shows in the next reads.
pub(crate) struct FinalRestart {
    pub(crate) kind: Kind,
    /// The servers in the order of their restarts, as many at once as `max_down` allows.
    pub(crate) batches: Vec<Vec<NodeId>>,
    /// The time at which the storm began.
    pub(crate) storm_began: Duration,
}

impl Epilogue {
    pub(crate) fn draw(weather: &Weather, mix: Mix, world: World, servers: &[NodeId]) -> Epilogue {
        let draw = |name, percent| {
            let stream =
                (percent > 0 && weather.has_faults()).then(|| stream(world, RandomStream::Weather(name)))?;
            stream.rarely_below(Ratio::percent(percent), 1 << 52).map(Dice)
        };
        // The first of these kinds leaves a server the least.
        let kind = weather.allowed(&[Kind::PowerLosses, Kind::Crashes, Kind::Restarts]).first().copied();
        let restart = kind.zip(draw("restart at the end", mix.final_restart)).map(|(kind, mut dice)| {
            let mut servers = servers.to_vec();
            let first = dice.below(servers.len() as u64);
            servers.rotate_left(first as usize);
            let batches = servers.chunks(weather.max_down).map(<[NodeId]>::to_vec).collect();
            FinalRestart { kind, batches, storm_began: world.now() }
        });
        Epilogue { is_short: draw("short ending", mix.short_ending).is_some(), restart }
    }
}
