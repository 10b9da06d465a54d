//! One fault with its time, duration and target.

use std::time::Duration;

use stormglass_sim::NodeId;

use super::Kind;
use super::partition::Shape;

/// The node that a fault strikes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Target {
    /// This one.
    Node(NodeId),
    /// The [leader](crate::Stage::find_leader_by) at that time.
    Leader,
    /// The server with this number, from 0, among the others. Those that are up come first.
    Follower(usize),
    /// The most recent leader other than the current one. Only servers that were leader at the
    /// start of the sequence or at an earlier fault are considered.
    FormerLeader,
    /// The server that most recently printed a log line that [triggered a
    /// fault](Strike::after_line).
    Printer,
}

/// One fault of a fixed sequence, for [`Stage::inject`](crate::Stage::inject).
#[derive(Clone, Debug, PartialEq)]
#[must_use]
pub struct Strike {
    pub(super) kind: Kind,
    pub(super) at: Duration,
    pub(super) lasts: Duration,
    pub(super) targets: Vec<Target>,
    /// The other side of a partition; if it is empty, all other servers.
    pub(super) others: Vec<Target>,
    pub(super) command: Option<String>,
    pub(super) trigger: Option<Trigger>,
    /// What the weather has drawn; `None` in a fixed sequence.
    pub(super) drawn: Option<Drawn>,
}

/// A log line that must be printed before a fault is injected.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Trigger {
    pub(super) text: String,
    /// The delay between the log line and the fault.
    pub(super) delay: Duration,
}

/// An action by the target server that a fault briefly waits for.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Moment {
    Sync,
    /// The server sends a message to another server, so the fault begins with a message in flight.
    Send,
}

/// The extra parameters of a fault that was drawn at random rather than listed in a sequence.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Drawn {
    pub(super) roles: Roles,
    pub(super) awaits: Option<Moment>,
    pub(super) shape: Shape,
    /// Whether each client reaches only one side of a partition.
    pub(super) divides_clients: bool,
}

impl Drawn {
    /// Returns the details of a fault that strikes at once, and as a partition isolates its target.
    pub(super) fn plain(roles: Roles) -> Drawn {
        Drawn { roles, awaits: None, shape: Shape::IsolateOne, divides_clients: false }
    }
}

/// An order of the servers. It is fixed at the first strike that has it, so that later ones can return to the same server.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Roles {
    /// The number that shuffles them.
    pub(super) random: u64,
    /// Whether the leader comes first. If not, [`Target::Leader`] is any server.
    pub(super) is_aimed: bool,
    /// Whether servers that are cut off from the majority come last.
    pub(super) prefers_connected: bool,
}

impl Strike {
    /// Creates a fault that begins `at` after the beginning of the sequence. A partition separates the targets from the other
    /// servers; any other fault strikes each target.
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
        Strike {
            kind,
            at,
            lasts,
            targets: targets.into_iter().collect(),
            others: Vec::new(),
            command: None,
            trigger: None,
            drawn: None,
        }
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
        Strike { trigger: Some(Trigger { text: text.to_owned(), delay }), ..self }
    }

    pub(super) fn drawn(self, drawn: Drawn) -> Strike {
        Strike { drawn: Some(drawn), ..self }
    }

    pub(super) fn end(&self) -> Duration {
        self.at + self.lasts
    }
}
