//! The administrative actions of a test, such as a compaction or a change of members, and their state.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use stormglass_sim::NodeId;

use crate::support::quotes::{ErrorCounts, ErrorSource, QuotedError};

/// How often an action has run, by its outcomes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[non_exhaustive]
pub struct ActionCounts {
    /// The times that it succeeded.
    pub ok: u64,
    /// The times that it reported an error.
    pub failed: u64,
    /// The times that it timed out, or that its end was not seen.
    pub unknown: u64,
    /// The times that a fault began while it ran, whatever its outcome.
    pub struck: u64,
}

/// The timeout of the first attempt. A longer one would let an attempt that a fault has cut off use up the storm.
const FIRST_TIMEOUT: Duration = Duration::from_secs(3);

/// Performs one attempt on a server, within a timeout.
pub type PerformAction = Rc<dyn Fn(NodeId, Duration) -> LocalBoxFuture<'static, ActionEnd>>;

/// How one attempt at an action has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ActionEnd {
    /// It has succeeded.
    Done,
    /// It has had no effect, and another server may accept it.
    Refused,
    /// It has reported an error. The text continues a sentence that begins with the server's name.
    Failed(String),
    /// It has reported that it may still take effect.
    Uncertain,
    /// It was cancelled at its timeout.
    TimedOut,
    /// Its end was not seen, because its node went down or nothing waits for it.
    Unknown,
}

impl ActionEnd {
    pub(crate) fn describe(&self) -> &str {
        match self {
            Self::Done => "succeeded",
            Self::Refused => "refused",
            Self::Failed(what) => what,
            Self::Uncertain => "left the outcome unknown",
            Self::TimedOut => "timed out",
            Self::Unknown => "gave no result",
        }
    }
}

/// Work that an operator may start at any time.
#[derive(Clone)]
pub struct Action {
    /// The servers on which the action can run. An empty list means all servers.
    pub servers: Vec<NodeId>,
    /// Whether it may remove a member without saying which.
    pub may_remove_members: bool,
    /// Whether it runs for as long as its server, so that nothing waits for it.
    pub is_endless: bool,
    /// Whether the other servers are asked after an error, as after a refusal.
    pub moves_on: bool,
    /// Whether it runs to its end, whatever its timeout.
    pub ignores_timeout: bool,
    /// The function that makes one attempt.
    pub perform: PerformAction,
}

impl Action {
    /// Describes an action that ends within its timeout, and removes no member.
    pub fn new(servers: Vec<NodeId>, perform: PerformAction) -> Action {
        Action {
            servers,
            may_remove_members: false,
            is_endless: false,
            moves_on: false,
            ignores_timeout: false,
            perform,
        }
    }

    pub(super) fn applies_to(&self, server: NodeId) -> bool {
        self.servers.is_empty() || self.servers.contains(&server)
    }
}

/// The direction of a change of members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberChange {
    /// The cluster removes a member.
    Leave,
    /// The cluster adds a member.
    Join,
}

impl MemberChange {
    /// Returns its name among the actions. Findings and story files contain it.
    pub fn name(self) -> &'static str {
        match self {
            Self::Leave => "leave",
            Self::Join => "join",
        }
    }

    /// Returns the change with this name.
    pub fn named(name: &str) -> Option<Self> {
        [Self::Leave, Self::Join].into_iter().find(|change| change.name() == name)
    }
}

/// How a front end changes the members.
#[derive(Clone)]
pub struct MembershipHooks {
    /// Returns the action that asks a member to remove or add this server.
    pub request: Rc<dyn Fn(MemberChange, NodeId) -> PerformAction>,
    /// Prepares a server that is down for its start as a new member.
    pub prepare: Rc<dyn Fn(NodeId)>,
}

#[derive(Clone)]
pub(crate) struct RunningAction {
    pub(crate) name: String,
    pub(crate) target: NodeId,
    pub(crate) since: Duration,
    /// The outcome of the latest attempt on each server.
    pub(crate) attempts: BTreeMap<NodeId, ActionEnd>,
    /// Whether a fault began while it ran.
    was_struck: bool,
}

/// An action that has not succeeded on a server.
#[derive(Clone, PartialEq)]
pub(crate) struct ActionFailure {
    pub(crate) name: String,
    pub(crate) server: NodeId,
}

/// The actions of a test and what has become of them. Each execution calls `begin`, then `note_attempt` for every
/// server that it asks, and then `end` or `abandon`.
#[derive(Default)]
pub(crate) struct Actions {
    pub(crate) all: BTreeMap<String, Action>,
    pub(super) changes: Option<MembershipHooks>,
    /// The maximum number of actions that run at once.
    pub(crate) limit: usize,
    pub(crate) first_timeout: Duration,
    /// The number of actions that have begun, which is also the key of the latest.
    begun: u64,
    pub(crate) running: BTreeMap<u64, RunningAction>,
    /// The latest duration of each action, by name.
    pub(crate) durations: BTreeMap<String, Duration>,
    /// The server on which each action has last timed out.
    pub(crate) timed_out: BTreeMap<String, NodeId>,
    pub(crate) counts: BTreeMap<String, ActionCounts>,
    pub(crate) errors: ErrorCounts,
    /// The end of the latest attempt's output.
    pub(crate) output: String,
    /// The actions that have succeeded since the latest fault began.
    confirmed: BTreeSet<String>,
    /// The pairs of action and server whose latest attempt has not succeeded.
    failures: Vec<ActionFailure>,
    /// The actions that may have stopped midway, each with its server: the latest attempt there failed, timed out or
    /// was killed. Unlike `failures`, this omits refusals, and attempts that never began because the server was down.
    pub(crate) half_done: Vec<ActionFailure>,
    /// For each server, the latest of its starts after which it was seen to be ready.
    pub(super) ready_starts: BTreeMap<NodeId, u64>,
    has_had_fault: bool,
    /// Whether an action has begun that may remove a member.
    pub(crate) may_have_removed_member: bool,
}

impl Actions {
    pub(super) fn new() -> Actions {
        Actions { limit: 1, first_timeout: FIRST_TIMEOUT, ..Actions::default() }
    }

    pub(super) fn has_room(&self) -> bool {
        self.running.len() < self.limit
    }

    pub(super) fn is_running(&self, name: &str) -> bool {
        self.running.values().any(|running| running.name == name)
    }

    pub(super) fn note_fault(&mut self) {
        self.has_had_fault = true;
        self.confirmed.clear();
        for running in self.running.values_mut().filter(|running| !running.was_struck) {
            running.was_struck = true;
            self.counts.entry(running.name.clone()).or_default().struck += 1;
        }
    }

    /// Notes that an action begins, and returns its key. It counts as unknown until it ends.
    pub(super) fn begin(&mut self, name: &str, target: NodeId, since: Duration) -> u64 {
        self.begun += 1;
        let running =
            RunningAction { name: name.into(), target, since, attempts: BTreeMap::new(), was_struck: false };
        self.running.insert(self.begun, running);
        self.counts.entry(name.into()).or_default().unknown += 1;
        self.begun
    }

    pub(super) fn note_attempt(&mut self, name: &str, server: NodeId, outcome: &ActionEnd) {
        let failure = ActionFailure { name: name.into(), server };
        self.failures.retain(|other| *other != failure);
        if *outcome != ActionEnd::Done {
            self.failures.push(failure);
        }
        let source = match outcome {
            ActionEnd::Failed(_) => ErrorSource::Program,
            ActionEnd::TimedOut => ErrorSource::Simulator,
            _ => return,
        };
        let subject = &format!("action {name}");
        self.errors.add(QuotedError { subject, text: outcome.describe(), count: 1, source });
    }

    /// Updates `half_done` after an attempt that has reached a running server.
    pub(super) fn note_progress(&mut self, name: &str, server: NodeId, outcome: &ActionEnd) {
        if *outcome == ActionEnd::Refused || self.all[name].is_endless {
            return;
        }
        let failure = ActionFailure { name: name.into(), server };
        self.half_done.retain(|other| *other != failure);
        if *outcome != ActionEnd::Done {
            self.half_done.push(failure);
        }
    }

    /// Returns whether an action could hang in a correct system: it may be endless, or have lost its peer to a fault.
    pub(crate) fn may_hang(&self, name: &str) -> bool {
        self.all.get(name).is_some_and(|action| action.ignores_timeout)
            && (self.has_had_fault || !self.durations.contains_key(name))
    }

    /// Stops waiting for an action, whose outcome stays unknown.
    pub(crate) fn abandon(&mut self, key: u64) {
        if let Some(RunningAction { name, target, .. }) = self.running.remove(&key) {
            self.note_attempt(&name, target, &ActionEnd::Unknown);
        }
    }

    /// If a fault may have broken an action of this run, returns the servers on which it has last failed.
    pub(crate) fn in_doubt(&self, name: &str) -> Option<Vec<NodeId>> {
        let failures = self.failures.iter().filter(|failure| failure.name == name);
        let servers: Vec<_> = failures.map(|failure| failure.server).collect();
        // An action that takes no time has not contacted the system, and may have changed the simulation instead.
        let works = self.confirmed.contains(name) || self.durations.get(name)?.is_zero();
        if works && servers.is_empty() { None } else { Some(servers) }
    }

    /// Counts the outcome of a running action, and returns how long it took.
    pub(super) fn end(&mut self, key: u64, outcome: &ActionEnd, now: Duration) -> Duration {
        let RunningAction { name, since, was_struck, .. } =
            self.running.remove(&key).expect("an action ends once");
        if *outcome == ActionEnd::Done && !was_struck {
            self.confirmed.insert(name.clone());
        }
        let counts = self.counts.entry(name.clone()).or_default();
        counts.unknown -= 1;
        match outcome {
            ActionEnd::Done => counts.ok += 1,
            ActionEnd::Refused | ActionEnd::Failed(_) | ActionEnd::Uncertain => counts.failed += 1,
            ActionEnd::TimedOut | ActionEnd::Unknown => counts.unknown += 1,
        }
        self.durations.insert(name, now - since);
        now - since
    }
}
