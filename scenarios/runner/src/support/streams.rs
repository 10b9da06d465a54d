//! The names of the random streams that stories and the weather use. A stream holds all decisions of one purpose.
//! `shrink` and the reports parse these names to tell what a decision was about.

use std::fmt;

use stormglass_sim::World;
use stormglass_sim::chance::{Overrides, Stream, StreamName};

use super::fault_table::FaultName;

/// The stream that varies a generated workload over time. With its fault-free values, the workload is steady.
pub const WORKLOAD_PHASES: &str = "workload phases";

pub const EPISODES: RandomStream<'static> = RandomStream::Weather("episodes");

/// Returns the name of the stream that decides whether each fault that a fault strategy has planned takes place.
pub fn planned_fault_stream(fault: FaultName) -> String {
    format!("{}/stored", RandomStream::Happens(fault))
}

/// The name of the fault that `maybe_cancel` injects.
pub const CANCELLATION: &str = "cancellation";

const SITES: &str = "story/faults/sites/";

/// Returns the name of the stream that decides, at each visit of a fault site, whether a sweep injects a fault.
pub fn site_stream(site: &str) -> String {
    format!("{SITES}{site}")
}

/// Returns whether overrides aim a fault at a site.
pub fn aims_at_site(overrides: &Overrides) -> bool {
    overrides.points.keys().any(|stream| stream.starts_with(SITES))
}

const CANCELLATIONS: &str = "cancellations/";

/// Returns the name of the stream that decides whether `maybe_cancel` drops a future. Each node and type of future has
/// its own, so that a change in the order of tasks moves few decisions. A line would change with every edit above it.
pub fn cancellation_stream(node: &str, future_type: &str) -> String {
    format!("{CANCELLATIONS}{node}/{}", future_type.split('<').next().unwrap_or(future_type))
}

/// Decides whether one fault takes place. It always does, except when `shrink` tests whether the failure occurs without
/// it. The decision has its own stream, so that it does not change the times of the other faults.
pub fn is_kept_by_shrinker(world: World, fault: FaultName) -> bool {
    RandomStream::Happens(fault).open(world).happens()
}

/// The name of a random stream. Saved findings contain its text form, which therefore must not change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RandomStream<'a> {
    /// `story/clients`: whether each client takes part.
    Clients,
    /// `story/servers`: whether each extra server takes part.
    Servers,
    /// `story/settings/NAME`: the value of a setting, as a series of decisions to advance to the next value.
    Setting(&'a str),
    /// `story/faults/NAME`: whether each fault that the story itself injects takes place. The streams
    /// `cancellations/NODE/TYPE` of `maybe_cancel` read as this too.
    StoryFault(&'a str),
    /// `story/NAME`: whether each other step of the story takes place.
    Step(&'a str),
    /// `weather/FAULT`: whether this fault exists in a run, and how often it strikes.
    Kind(FaultName),
    /// `weather/FAULT/happens`: whether each occurrence of the fault is injected. For faults that a fault strategy has
    /// planned, the name has the suffix `/stored`.
    Happens(FaultName),
    /// `weather/FAULT/when`: the time, place and duration of the fault, each time.
    Timing(FaultName),
    /// `weather/NAME`: any other property of the weather, such as the latency of links.
    Weather(&'a str),
    /// `lies/FROM>TO`: what a Byzantine node tells another, message by message.
    Lie { from: &'a str, to: &'a str },
    /// `switches/NODE/NUMBER`: whether a thread is preempted, each time, and for how long.
    Switches(&'a str),
    /// A stream of the simulator, or one that a story opened for its workload.
    Other(StreamName<'a>),
}

impl RandomStream<'_> {
    pub(crate) fn open(self, world: World) -> Stream {
        world.stream(&self.to_string())
    }
}

impl<'a> From<&'a str> for RandomStream<'a> {
    fn from(name: &'a str) -> RandomStream<'a> {
        // A step may have any name, also one that ends like a stream of the simulator. So the prefixes come first.
        if let Some(setting) = name.strip_prefix("story/settings/") {
            return RandomStream::Setting(setting);
        }
        if name.starts_with(SITES) {
            return RandomStream::StoryFault("fault");
        }
        if let Some(step) = name.strip_prefix("story/") {
            return match step {
                "clients" => RandomStream::Clients,
                "servers" => RandomStream::Servers,
                _ => step.strip_prefix("faults/").map_or(RandomStream::Step(step), RandomStream::StoryFault),
            };
        }
        if name.starts_with(CANCELLATIONS) {
            return RandomStream::StoryFault(CANCELLATION);
        }
        if let Some(thread) = name.strip_prefix("switches/") {
            return RandomStream::Switches(thread);
        }
        if let Some((from, to)) = name.strip_prefix("lies/").and_then(|nodes| nodes.split_once('>')) {
            return RandomStream::Lie { from, to };
        }
        let Some(name) = name.strip_prefix("weather/") else { return RandomStream::Other(name.into()) };
        let fault = |name: &str| FaultName::all().find(|fault| fault.stream == name);
        if let Some(fault) = name.split_once("/happens").and_then(|(name, _)| fault(name)) {
            return RandomStream::Happens(fault);
        }
        if let Some(fault) = name.strip_suffix("/when").and_then(fault) {
            return RandomStream::Timing(fault);
        }
        fault(name).map_or(RandomStream::Weather(name), RandomStream::Kind)
    }
}

impl fmt::Display for RandomStream<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RandomStream::Clients => f.write_str("story/clients"),
            RandomStream::Servers => f.write_str("story/servers"),
            RandomStream::Setting(name) => write!(f, "story/settings/{name}"),
            RandomStream::StoryFault(fault) => write!(f, "story/faults/{fault}"),
            RandomStream::Step(step) => write!(f, "story/{step}"),
            RandomStream::Kind(fault) => write!(f, "weather/{}", fault.stream),
            RandomStream::Happens(fault) => write!(f, "weather/{}/happens", fault.stream),
            RandomStream::Timing(fault) => write!(f, "weather/{}/when", fault.stream),
            RandomStream::Weather(name) => write!(f, "weather/{name}"),
            RandomStream::Lie { from, to } => write!(f, "lies/{from}>{to}"),
            RandomStream::Switches(thread) => write!(f, "switches/{thread}"),
            RandomStream::Other(name) => name.fmt(f),
        }
    }
}

#[cfg(test)]
mod tests {
    use stormglass_sim::CrashPoint;

    use super::*;
    use crate::support::fault_table::Kind;

    #[test]
    fn text_form_parses_back() {
        let streams = [
            ("story/clients", RandomStream::Clients),
            ("story/servers", RandomStream::Servers),
            ("story/faults/disk", RandomStream::StoryFault("disk")),
            ("story/c1", RandomStream::Step("c1")),
            ("weather/power", RandomStream::Kind(Kind::PowerLosses.name())),
            ("weather/ambush/synced", RandomStream::Kind(CrashPoint::Synced.into())),
            ("weather/crashes/happens", RandomStream::Happens(Kind::Crashes.name())),
            ("weather/ambush/replying/when", RandomStream::Timing(CrashPoint::Replying.into())),
            ("weather/disks/sync", RandomStream::Weather("disks/sync")),
            ("weather/floods/happens", RandomStream::Weather("floods/happens")),
            ("lies/a>b", RandomStream::Lie { from: "a", to: "b" }),
            ("switches/a/2", RandomStream::Switches("a/2")),
            ("a/disk", RandomStream::Other(StreamName::Disk("a"))),
            ("workload", RandomStream::Other(StreamName::Named("workload"))),
        ];
        for (text, stream) in streams {
            assert_eq!(RandomStream::from(text), stream);
            assert_eq!(stream.to_string(), text);
        }
    }
}
