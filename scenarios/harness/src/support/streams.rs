//! The names of the random streams that stories and the weather use.

use std::fmt;

use stormglass_sim::CrashPoint;
use stormglass_sim::chance::StreamName;

/// A fault that the weather injects several times during a storm.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum WeatherFault {
    Partition,
    Crash,
    PowerLoss,
    Pause,
    WrongClock,
    CrashAfterSync,
    CrashBeforeReply,
    FailingDisk,
    Stall,
    BitRot,
    Truncation,
    Wipe,
    FullDisk,
    Reset,
    Restart,
    SlowNode,
    ClientPause,
    Upgrade,
    Command,
}

impl WeatherFault {
    pub(crate) const ALL: [WeatherFault; 19] = [
        WeatherFault::Partition,
        WeatherFault::Crash,
        WeatherFault::PowerLoss,
        WeatherFault::Pause,
        WeatherFault::WrongClock,
        WeatherFault::CrashAfterSync,
        WeatherFault::CrashBeforeReply,
        WeatherFault::FailingDisk,
        WeatherFault::Stall,
        WeatherFault::BitRot,
        WeatherFault::Truncation,
        WeatherFault::Wipe,
        WeatherFault::FullDisk,
        WeatherFault::Reset,
        WeatherFault::Restart,
        WeatherFault::SlowNode,
        WeatherFault::ClientPause,
        WeatherFault::Upgrade,
        WeatherFault::Command,
    ];

    /// Returns the name in stream names. Findings contain it, so it never changes.
    fn name(self) -> &'static str {
        match self {
            WeatherFault::Partition => "partitions",
            WeatherFault::Crash => "crashes",
            WeatherFault::PowerLoss => "power",
            WeatherFault::Pause => "pauses",
            WeatherFault::WrongClock => "clocks",
            WeatherFault::CrashAfterSync => "ambush/synced",
            WeatherFault::CrashBeforeReply => "ambush/replying",
            WeatherFault::FailingDisk => "failing-disks",
            WeatherFault::Stall => "stalls",
            WeatherFault::BitRot => "bit-rot",
            WeatherFault::Truncation => "truncations",
            WeatherFault::Wipe => "wipes",
            WeatherFault::FullDisk => "full-disks",
            WeatherFault::Reset => "resets",
            WeatherFault::Restart => "restarts",
            WeatherFault::SlowNode => "slow-nodes",
            WeatherFault::ClientPause => "client-pauses",
            WeatherFault::Upgrade => "upgrades",
            WeatherFault::Command => "commands",
        }
    }

    /// Returns the name in texts: "power loss".
    pub(crate) fn noun(self) -> &'static str {
        match self {
            WeatherFault::Partition => "partition",
            WeatherFault::Crash => "crash",
            WeatherFault::PowerLoss => "power loss",
            WeatherFault::Pause => "pause",
            WeatherFault::WrongClock => "wrong clock",
            WeatherFault::CrashAfterSync => "crash right after an fsync",
            WeatherFault::CrashBeforeReply => "crash right before a reply",
            WeatherFault::FailingDisk => "failing disk",
            WeatherFault::Stall => "stalled disk",
            WeatherFault::BitRot => "flipped bit",
            WeatherFault::Truncation => "truncated file",
            WeatherFault::Wipe => "wiped disk",
            WeatherFault::FullDisk => "full disk",
            WeatherFault::Reset => "connection reset",
            WeatherFault::Restart => "graceful restart",
            WeatherFault::SlowNode => "slow node",
            WeatherFault::ClientPause => "paused client",
            WeatherFault::Upgrade => "upgrade",
            WeatherFault::Command => "command",
        }
    }
}

impl From<CrashPoint> for WeatherFault {
    fn from(point: CrashPoint) -> WeatherFault {
        match point {
            CrashPoint::Synced => WeatherFault::CrashAfterSync,
            CrashPoint::Replying => WeatherFault::CrashBeforeReply,
        }
    }
}

/// The stream that decides between rhythms and episodes. If it is calm, a seed has the faults that it has in findings of format 1.
pub(crate) const STYLE: RandomStream<'static> = RandomStream::Weather("style");

/// The stream that brings the faults of a long storm forward. If it is calm, they are spread as in
/// findings up to format 3.
pub(crate) const EARLY_FAULTS: RandomStream<'static> = RandomStream::Weather("early faults");

/// The stream from which episodes are drawn.
pub(crate) const EPISODES: RandomStream<'static> = RandomStream::Weather("episodes");

/// The stream that moves all episodes in time. Only a run whose overrides name it draws from it.
pub(crate) const SHIFT: RandomStream<'static> = RandomStream::Weather("shift");

/// A random stream. Findings name streams by their text form, so that never changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RandomStream<'a> {
    /// `story/clients`: whether each client takes part.
    Clients,
    /// `story/servers`: whether each extra server takes part.
    Servers,
    /// `story/faults/NAME`: whether each fault takes place that the story itself injects.
    StoryFault(&'a str),
    /// `story/NAME`: whether each other step of the story takes place.
    Step(&'a str),
    /// `weather/FAULT`: whether this fault exists in a run, and how often it strikes.
    Kind(WeatherFault),
    /// `weather/FAULT/happens`: whether the fault takes place, each time.
    Happens(WeatherFault),
    /// `weather/FAULT/when`: the time, place and duration of the fault, each time.
    Timing(WeatherFault),
    /// `weather/NAME`: any other property of the weather, such as the latency of links.
    Weather(&'a str),
    /// `lies/FROM>TO`: what a Byzantine node tells another, message by message.
    Lie { from: &'a str, to: &'a str },
    /// `switches/NODE/NUMBER`: whether a thread is preempted, each time, and for how long.
    Switches(&'a str),
    /// A stream of the simulator, or one that a story opened for its workload.
    Other(StreamName<'a>),
}

impl<'a> From<&'a str> for RandomStream<'a> {
    fn from(name: &'a str) -> RandomStream<'a> {
        // A step may have any name, also one that ends like a stream of the simulator. So the prefixes come
        // first.
        if let Some(step) = name.strip_prefix("story/") {
            return match step {
                "clients" => RandomStream::Clients,
                "servers" => RandomStream::Servers,
                _ => step.strip_prefix("faults/").map_or(RandomStream::Step(step), RandomStream::StoryFault),
            };
        }
        if let Some(thread) = name.strip_prefix("switches/") {
            return RandomStream::Switches(thread);
        }
        if let Some((from, to)) = name.strip_prefix("lies/").and_then(|nodes| nodes.split_once('>')) {
            return RandomStream::Lie { from, to };
        }
        let Some(name) = name.strip_prefix("weather/") else { return RandomStream::Other(name.into()) };
        let fault = |name: &str| WeatherFault::ALL.into_iter().find(|fault| fault.name() == name);
        let happens = || name.strip_suffix("/happens").and_then(fault).map(RandomStream::Happens);
        let timing = || name.strip_suffix("/when").and_then(fault).map(RandomStream::Timing);
        let kind = || fault(name).map(RandomStream::Kind);
        happens().or_else(timing).or_else(kind).unwrap_or(RandomStream::Weather(name))
    }
}

impl fmt::Display for RandomStream<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RandomStream::Clients => f.write_str("story/clients"),
            RandomStream::Servers => f.write_str("story/servers"),
            RandomStream::StoryFault(fault) => write!(f, "story/faults/{fault}"),
            RandomStream::Step(step) => write!(f, "story/{step}"),
            RandomStream::Kind(fault) => write!(f, "weather/{}", fault.name()),
            RandomStream::Happens(fault) => write!(f, "weather/{}/happens", fault.name()),
            RandomStream::Timing(fault) => write!(f, "weather/{}/when", fault.name()),
            RandomStream::Weather(name) => write!(f, "weather/{name}"),
            RandomStream::Lie { from, to } => write!(f, "lies/{from}>{to}"),
            RandomStream::Switches(thread) => write!(f, "switches/{thread}"),
            RandomStream::Other(name) => name.fmt(f),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_form_parses_back() {
        let streams = [
            ("story/clients", RandomStream::Clients),
            ("story/servers", RandomStream::Servers),
            ("story/faults/disk", RandomStream::StoryFault("disk")),
            ("story/c1", RandomStream::Step("c1")),
            ("weather/power", RandomStream::Kind(WeatherFault::PowerLoss)),
            ("weather/ambush/synced", RandomStream::Kind(WeatherFault::CrashAfterSync)),
            ("weather/crashes/happens", RandomStream::Happens(WeatherFault::Crash)),
            ("weather/ambush/replying/when", RandomStream::Timing(WeatherFault::CrashBeforeReply)),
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
