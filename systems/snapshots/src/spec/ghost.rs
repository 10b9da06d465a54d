//! What the observer sees, and what it remembers.

use std::collections::BTreeMap;

use stormglass_base::probe::{self, Property};

use super::Op;
use crate::message::SnapshotId;
use crate::protocol::{Event, HybridTime};

/// An event that the observer sees.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Observation {
    /// A branch begins with this money.
    Opened {
        /// The branch.
        branch: u32,
        /// The money.
        money: u64,
    },
    /// Something has happened at a branch.
    Event {
        /// The branch.
        branch: u32,
        /// Its physical clock, in microseconds.
        now: u64,
        /// What has happened.
        event: Event,
    },
    /// A client received a reply.
    Returned(Op),
}

/// One end of a transfer.
#[derive(Debug, Clone)]
struct End {
    /// Its place among the transfers of the branch, from 0.
    place: usize,
    /// The events that happened before it, itself included, by branch.
    before: BTreeMap<u32, u64>,
    time: HybridTime,
}

/// What is known about one branch.
#[derive(Debug, Default)]
struct Branch {
    /// When money was sent or received, by the number of the observation.
    moments: Vec<u64>,
    /// The last of these events.
    last: Option<End>,
    /// The texts that it shows, in its order.
    shown: Vec<String>,
}

/// Everything observed so far.
#[derive(Debug, Default)]
pub struct Ghost {
    opened: u64,
    /// The number of observations.
    moment: u64,
    branches: BTreeMap<u32, Branch>,
    /// The sending of each transfer, by sender and number, with the receiver.
    sent: BTreeMap<(u32, u64), (u32, End)>,
    /// Its receipt.
    received: BTreeMap<(u32, u64), End>,
    /// The number of transfers of each branch when it recorded its state.
    recorded: BTreeMap<(SnapshotId, u32), usize>,
    /// What the author of each post had shown.
    causes: BTreeMap<String, Vec<String>>,
    highest_clock: u64,
    completed: u64,
    unseen: u64,
}

impl Ghost {
    /// Returns the money with which all branches began.
    pub fn opened(&self) -> u64 {
        self.opened
    }

    /// Returns all transfers: sender, receiver and number.
    pub fn transfers(&self) -> impl Iterator<Item = (u32, u32, u64)> {
        self.sent.iter().map(|((from, number), (to, _))| (*from, *to, *number))
    }

    /// Returns whether the sending of a transfer is in a snapshot, and whether its receipt is.
    pub fn is_in(&self, id: SnapshotId, from: u32, to: u32, number: u64) -> (bool, bool) {
        let is_in = |branch, end: Option<&End>| {
            let recorded = self.recorded.get(&(id, branch)).copied().unwrap_or_default();
            end.is_some_and(|end| end.place < recorded)
        };
        let key = (from, number);
        (is_in(from, self.sent.get(&key).map(|(_, end)| end)), is_in(to, self.received.get(&key)))
    }

    /// Returns the number of events of each branch that happened before a new one of `branch`, that one included. `cause` is the
    /// transfer that it receives.
    pub fn before(&self, branch: u32, cause: Option<(u32, u64)>) -> BTreeMap<u32, u64> {
        let last = self.branches.get(&branch).and_then(|branch| branch.last.as_ref());
        let mut before = last.map(|end| end.before.clone()).unwrap_or_default();
        for (branch, count) in
            cause.and_then(|cause| self.sent.get(&cause)).iter().flat_map(|(_, end)| &end.before)
        {
            let known = before.entry(*branch).or_default();
            *known = (*known).max(*count);
        }
        *before.entry(branch).or_default() += 1;
        before
    }

    /// Returns the hybrid time at which a transfer was sent.
    pub fn time_of(&self, from: u32, number: u64) -> Option<HybridTime> {
        self.sent.get(&(from, number)).map(|(_, end)| end.time)
    }

    /// Returns the hybrid time of the last event of a branch.
    pub fn last_time(&self, branch: u32) -> Option<HybridTime> {
        self.branches.get(&branch)?.last.as_ref().map(|end| end.time)
    }

    /// Returns the highest physical clock that any branch has had.
    pub fn highest_clock(&self) -> u64 {
        self.highest_clock
    }

    /// Returns the texts that a branch shows, in its order.
    pub fn shown(&self, branch: u32) -> &[String] {
        self.branches.get(&branch).map_or(&[], |branch| &branch.shown)
    }

    /// Returns what the author of a post had shown before.
    pub fn causes(&self, text: &str) -> &[String] {
        self.causes.get(text).map_or(&[], Vec::as_slice)
    }

    /// Returns the number of transfers that were sent and not received yet.
    pub fn on_their_way(&self) -> usize {
        self.sent.len() - self.received.len()
    }

    /// Returns the number of snapshots that are complete.
    pub fn completed(&self) -> u64 {
        self.completed
    }

    /// Returns the number of complete snapshots whose states did not exist all at one instant.
    pub fn unseen(&self) -> u64 {
        self.unseen
    }

    /// Returns whether the recorded states of all branches existed at one instant.
    fn existed(&self, id: SnapshotId) -> bool {
        let states = self.branches.iter().map(|(index, branch)| {
            let recorded = self.recorded.get(&(id, *index)).copied().unwrap_or_default();
            let begin = recorded.checked_sub(1).map_or(0, |last| branch.moments[last]);
            (begin, branch.moments.get(recorded).copied().unwrap_or(u64::MAX))
        });
        let (begin, end) =
            states.fold((0, u64::MAX), |(begin, end), state| (begin.max(state.0), end.min(state.1)));
        begin < end
    }

    fn add(&mut self, branch: u32, before: BTreeMap<u32, u64>, time: HybridTime) -> End {
        let moment = self.moment;
        let branch = self.branches.entry(branch).or_default();
        let end = End { place: branch.moments.len(), before, time };
        branch.moments.push(moment);
        branch.last = Some(end.clone());
        end
    }

    fn happened(&mut self, branch: u32, event: Event) {
        match event {
            Event::Sent { to, transfer } => {
                let end = self.add(branch, self.before(branch, None), transfer.time);
                self.sent.insert((branch, transfer.number), (to, end));
            }
            Event::Received { from, number, time, .. } => {
                let end = self.add(branch, self.before(branch, Some((from, number))), time);
                self.received.insert((from, number), end);
            }
            Event::Recorded(id) => {
                let transfers = self.branches.get(&branch).map_or(0, |branch| branch.moments.len());
                self.recorded.insert((id, branch), transfers);
            }
            Event::Completed(id, _) => {
                self.completed += 1;
                self.unseen += u64::from(!self.existed(id));
            }
            Event::Shown(post) => {
                let shown = &mut self.branches.entry(branch).or_default().shown;
                if post.author == branch {
                    self.causes.insert(post.text.clone(), shown.clone());
                }
                shown.push(post.text);
            }
        }
    }
}

impl probe::Ghost for Ghost {
    type Observation = Observation;
    type Op = Op;
    type Outcome = Option<String>;

    const PROPERTIES: &'static [(&'static str, Property<Ghost>)] = &super::ALL;

    fn record(&mut self, seen: Observation) {
        self.moment += 1;
        match seen {
            Observation::Opened { branch, money } => {
                self.branches.entry(branch).or_default();
                self.opened += money;
            }
            Observation::Event { branch, now, event } => {
                self.highest_clock = self.highest_clock.max(now);
                self.happened(branch, event);
            }
            Observation::Returned(_) => {}
        }
    }

    fn returned(op: &Op, _: &Option<String>) -> Observation {
        Observation::Returned(op.clone())
    }

    fn describe(op: &Op, outcome: Option<&Option<String>>) -> String {
        stormglass_base::objects::spec::describe(op, outcome)
    }
}
