//! Plans the storms of an application that uses dependencies, such as a database or a queue.
//!
//! Restarting an application repairs its pools, subscriptions and background threads, which are the
//! state under test. Most seeds therefore strike only the dependencies.

use std::time::Duration;

use stormglass_sim::chance::Ratio;
use stormglass_sim::{NodeId, World};

use super::storm::stream;
use super::strike::{Drawn, Moment, Roles};
use super::{Kind, Strike, Target, Weather};
use crate::support::dice::Dice;
use crate::support::streams::RandomStream;

/// A long outage lasts from an eighth of this to all of it. Common clients give up, or change their
/// behaviour, after 10, 30 or 60 seconds.
const MAX_OUTAGE: Duration = Duration::from_secs(100);

const MAX_INTERRUPTIONS: usize = 20;

/// The nodes of an application's storm.
pub struct Deployment<'a> {
    /// All nodes that may get faults.
    pub servers: &'a [NodeId],
    /// Those of them that the application depends on.
    pub dependencies: &'a [NodeId],
    /// The nodes of the clients.
    pub clients: &'a [NodeId],
}

/// Plans one outage that outlasts common retry limits.
fn long_outage(weather: &Weather, dice: &mut Dice, node: NodeId) -> Option<Vec<Strike>> {
    use Kind::*;
    // Refused connections use up a client's retries fastest.
    let kind =
        dice.pick(&weather.allowed(&[Crashes, Crashes, Crashes, Restarts, PowerLosses, Partitions, Pauses]))?;
    let at = dice.duration(weather.lasts.0 / 4, 2);
    Some(vec![Strike::new(kind, at, dice.duration(MAX_OUTAGE, 3), [Target::Node(node)])])
}

/// Plans brief faults that wait until the node is in the middle of a request. They are of one kind,
/// because a client that one kind has stopped cannot show what another would do to it.
fn interruptions(weather: &Weather, dice: &mut Dice, node: NodeId) -> Option<Vec<Strike>> {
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
        let drawn = Drawn { awaits: dice.pick(&[Moment::Send, Moment::Sync]), ..Drawn::plain(roles) };
        strikes.push(Strike::new(kind, at, lasts, [Target::Node(node)]).drawn(drawn));
        at += lasts + dice.duration(max_gap, 1);
    }
    Some(strikes)
}

/// What the storm of one seed strikes.
pub(crate) enum Focus {
    AllNodes,
    Dependencies(Vec<NodeId>),
    OneDependency { strategy: &'static str, strikes: Vec<Strike> },
}

impl Focus {
    pub(crate) fn draw(weather: &Weather, world: World, deployment: &Deployment<'_>) -> Focus {
        // On the real kernel no open ports are observed. As decisions, the roles reach `confirm` too.
        let roles = stream(world, RandomStream::Weather("dependencies"));
        let is_dependency = |node: &NodeId| {
            roles.chance(if deployment.dependencies.contains(node) { Ratio::ONE } else { Ratio::ZERO })
        };
        let dependencies = Vec::from_iter(deployment.servers.iter().copied().filter(is_dependency));
        let random =
            stream(world, RandomStream::Weather("application")).rarely_below(Ratio::percent(75), 1 << 52);
        let dice = &mut Dice(random.unwrap_or_default());
        let Some(node) = random.and(dice.pick(&dependencies)) else { return Focus::AllNodes };
        let named = |strategy| move |strikes| Focus::OneDependency { strategy, strikes };
        let planned = match dice.below(15) {
            0..5 => long_outage(weather, dice, node).map(named("long-outage")),
            5..12 => interruptions(weather, dice, node).map(named("interruptions")),
            _ => None,
        };
        planned.unwrap_or(Focus::Dependencies(dependencies))
    }
}
