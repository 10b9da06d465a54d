//! [`Strike`], one fault with its time, duration and target, of which a user builds a fixed sequence.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use stormglass_sim::NodeId;
use stormglass_sim::chance::Ratio;
use stormglass_sim::time::ClockFault;

use super::Kind;
use super::partition::PartitionShape;

/// The node that a fault strikes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Target {
    /// The node with this id.
    Node(NodeId),
    /// The [leader](crate::Stage::find_leader_by) at that time.
    Leader,
    /// The server at this position, from 0, among those that are not the leader. Servers that are up come first.
    Follower(usize),
    /// The most recent leader other than the current one. Only servers that were leader at the
    /// start of the sequence or at an earlier fault are considered.
    FormerLeader,
    /// The server that most recently printed a log line that [triggered a fault](Strike::after_line).
    Printer,
}

/// One fault of a fixed sequence, for [`Stage::inject`](crate::Stage::inject).
#[derive(Clone, Debug, PartialEq)]
#[must_use]
pub struct Strike {
    pub(crate) kind: Kind,
    pub(crate) at: Duration,
    pub(crate) lasts: Duration,
    pub(crate) targets: Vec<Target>,
    /// The other side of a partition; if it is empty, all other servers.
    pub(crate) others: Vec<Target>,
    pub(crate) command: Option<String>,
    /// The text of a log line that must be printed first, and the time from that line to the fault.
    pub(crate) line: Option<String>,
    pub(crate) delay: Duration,
    pub(crate) shape: PartitionShape,
    pub(crate) variant: Option<u64>,
    pub(crate) setting: Option<Setting>,
}

/// The exact extent of a fault of clocks or links.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Setting {
    Clock(ClockFault),
    Loss(Ratio),
    Copies(Ratio),
}

impl fmt::Display for Setting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Setting::Loss(share) => write!(f, "{share} of the messages between nodes are lost"),
            Setting::Copies(share) => write!(f, "{share} of the messages between nodes arrive twice"),
            Setting::Clock(ClockFault::Offset(ns) | ClockFault::Step(ns)) => {
                write!(f, "by {} ms", ns / 1_000_000)
            }
            Setting::Clock(ClockFault::Drift(ppm)) => write!(f, "with a drift of {ppm} ppm"),
            Setting::Clock(_) => f.write_str("frozen"),
        }
    }
}

impl Strike {
    /// Creates a fault that begins `at` after the beginning of the sequence. A partition separates the targets from the
    /// other servers; any other fault strikes each target.
    ///
    /// # Panics
    /// Unless the kind [can strike](Kind::can_strike).
    #[track_caller]
    pub fn new(
        kind: Kind,
        at: Duration,
        lasts: Duration,
        targets: impl IntoIterator<Item = Target>,
    ) -> Strike {
        assert!(kind.can_strike(), "{kind:?} is no single fault, so a sequence cannot have it");
        let targets = targets.into_iter().collect();
        let (others, command, line, delay, shape, variant, setting) = Default::default();
        Strike { kind, at, lasts, targets, others, command, line, delay, shape, variant, setting }
    }

    /// Sets the other side of a network fault. A partition then separates the targets only from
    /// `others`, and a delay affects only the messages from `others` to the targets.
    pub fn from(self, others: impl IntoIterator<Item = Target>) -> Strike {
        Strike { others: others.into_iter().collect(), ..self }
    }

    /// Names the command of [`Kind::Commands`]. Without a name the seed chooses one.
    pub fn command(self, name: &str) -> Strike {
        Strike { command: Some(name.to_owned()), ..self }
    }

    /// Makes the fault wait, from its scheduled time, until a node prints a line containing
    /// `text`, and then for `delay`. Later faults are postponed by the wait. If no such line comes
    /// within a minute of virtual time, the fault is skipped and the run is undecided.
    ///
    /// Messages of `log` and `tracing` count as lines. Those of native nodes count only if their tasks
    /// run on threads, as under `#[stormglass::story]` without `native`. [`Kind::Holds`] can stop a thread
    /// only at a line that an executable or a linked process writes to its standard output or error.
    pub fn after_line(self, text: &str, delay: Duration) -> Strike {
        Strike { line: Some(text.to_owned()), delay, ..self }
    }

    /// Makes a partition block only the messages that the targets send.
    pub fn one_way(self) -> Strike {
        Strike { shape: PartitionShape::OneWay, ..self }
    }

    /// Fixes the details that the seed would draw, such as the bit that flips.
    #[doc(hidden)]
    pub fn variant(self, variant: u64) -> Strike {
        Strike { variant: Some(variant), ..self }
    }

    /// Creates a fault of the targets' clocks, or of the links between them, that begins at once.
    #[doc(hidden)]
    pub fn of_setting(setting: Setting, lasts: Duration, targets: Vec<Target>) -> Strike {
        let kind = if let Setting::Clock(_) = setting { Kind::Clocks } else { Kind::Links };
        // `new` rejects `Kind::Links`, so the kind is set afterwards.
        Strike { kind, setting: Some(setting), ..Strike::new(Kind::Clocks, Duration::ZERO, lasts, targets) }
    }
}
