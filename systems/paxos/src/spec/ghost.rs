//! What an observer sees of the servers, and what it remembers.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::time::Duration;

use stormglass_base::probe::{self, Property};

use crate::message::{Accept, Ballot, Prepare, Promise, ServerId, Slot, Value};
use crate::protocol::Memory;

/// An event that the observer sees.
#[derive(Debug, Clone)]
pub enum Observation {
    /// A server has read its log.
    Started {
        /// The server.
        server: ServerId,
        /// The number of servers in the group.
        servers: usize,
        /// How long it promises nothing to others once it has accepted a leader.
        lease: Duration,
        /// What its acceptor remembers.
        memory: Memory,
    },
    /// The memory of an acceptor has changed.
    Changed {
        /// The server.
        server: ServerId,
        /// What it is now. It need not be durable yet.
        memory: Memory,
        /// The first slot whose decision it does not know.
        slot_out: Slot,
    },
    /// An acceptor decides on a ballot. Its answer leaves later, when it is durable.
    Asked {
        /// The acceptor.
        server: ServerId,
        /// The time by its clock since it started.
        at: Duration,
        /// The ballot.
        ballot: Ballot,
        /// Whether it promises it.
        is_granted: bool,
    },
    /// An acceptor accepts a leader.
    Followed {
        /// The acceptor.
        server: ServerId,
        /// The time by its clock since it started.
        at: Duration,
        /// The leader.
        leader: ServerId,
    },
    /// A server hears from another one what that has promised.
    Heard {
        /// The server that hears it.
        server: ServerId,
        /// The promised ballot.
        ballot: Ballot,
    },
    /// A server refuses a request that only the leader can answer.
    Redirected {
        /// The server.
        server: ServerId,
        /// The time by its clock since it started.
        at: Duration,
        /// The leader that it names.
        leader: Option<ServerId>,
    },
    /// A server begins a ballot: other servers may hear of it from now on.
    Prepared {
        /// The ballot.
        ballot: Ballot,
    },
    /// An acceptor answers a server that wants to lead.
    Promised {
        /// The acceptor.
        server: ServerId,
        /// The question.
        prepare: Prepare,
        /// The answer.
        promise: Promise,
    },
    /// A service submits a command to a leader.
    Submitted {
        /// The command.
        command: Value,
    },
    /// A leader sends proposals.
    Proposed {
        /// The message.
        accept: Accept,
    },
    /// An acceptor answers that it has accepted the proposals in these slots.
    Accepted {
        /// The acceptor.
        server: ServerId,
        /// Their ballot.
        ballot: Ballot,
        /// The slots.
        slots: Vec<Slot>,
    },
    /// A server replaces its log by a snapshot.
    Compacted {
        /// The server.
        server: ServerId,
        /// The bytes of commands that make this worth while.
        least: u64,
    },
    /// The state machine of a server was replaced by a snapshot.
    Restored {
        /// The server.
        server: ServerId,
        /// The first slot that is not in it.
        slot_out: Slot,
    },
    /// A server executes a decision.
    Executed {
        /// The server.
        server: ServerId,
        /// The slot.
        slot: Slot,
        /// The value that it takes for the decision.
        value: Value,
    },
    /// A service receives the result of its command.
    Answered {
        /// The slot whose result it is.
        slot: Slot,
        /// The command.
        command: Value,
    },
    /// A server answers a query.
    Read {
        /// The first slot that is not in the state that it shows.
        slot_out: Slot,
        /// The last slot whose result a service had received when the query arrived.
        answered: Slot,
    },
}

/// A proposal and its acceptors, each as one bit.
#[derive(Debug, Clone)]
struct Proposal {
    value: Value,
    /// Those that have accepted it, as far as they remember.
    accepted: u64,
    /// Those that have said so. They must remember it.
    durable: u64,
}

/// What the observer knows of a server.
#[derive(Debug, Clone, Default)]
pub(super) struct Known {
    pub(super) memory: Memory,
    pub(super) slot_out: Slot,
    /// The highest ballot that it has promised or accepted in an answer.
    pub(super) promised: Ballot,
    /// The first slot that it has not executed.
    pub(super) executed: Slot,
    /// The bytes of the commands that it has executed since its last snapshot.
    pub(super) bytes: u64,
    /// The last leader that it has accepted since it started, and when.
    pub(super) followed: Option<(Duration, ServerId)>,
    /// The highest ballot that others have named to it since it started.
    pub(super) heard: Ballot,
}

/// The observer's memory, which no crash affects.
#[derive(Debug, Default)]
pub struct Ghost {
    majority: u32,
    pub(super) lease: Duration,
    servers: BTreeMap<ServerId, Known>,
    pub(super) ballots: BTreeSet<Ballot>,
    pub(super) submitted: BTreeSet<Value>,
    proposals: BTreeMap<Slot, BTreeMap<Ballot, Proposal>>,
    /// For each ballot the servers that have accepted its leader.
    followers: BTreeMap<Ballot, u64>,
    answered: Slot,
}

/// Returns the bytes of a command.
fn size(value: &Value) -> usize {
    match value {
        Value::Noop => 0,
        Value::Command(command) => command.len(),
    }
}

fn bit(server: ServerId) -> u64 {
    1 << (server % 64)
}

impl Ghost {
    /// Returns the last slot whose result a service has received.
    pub fn answered(&self) -> Slot {
        self.answered
    }

    /// Returns the last server that a majority has accepted as the leader; 0 before the first.
    pub fn leader(&self) -> ServerId {
        let mut ballots = self.followers.iter().rev();
        let last = ballots.find(|(_, followers)| followers.count_ones() >= self.majority);
        last.map_or(0, |(ballot, _)| ballot.leader)
    }

    /// Returns the number of ballots that were begun.
    pub fn ballots(&self) -> usize {
        self.ballots.len()
    }

    /// Returns for each server the bytes of the executed commands in its log, and those of its snapshot.
    pub fn log_sizes(&self) -> Vec<(usize, usize)> {
        let sizes = |known: &Known| {
            let executed = known.memory.accepted.range(..known.executed);
            (executed.map(|(_, (_, value))| size(value)).sum(), known.memory.snapshot.state.len())
        };
        self.servers.values().map(sizes).collect()
    }

    /// Returns for each server the first slot that it has not executed.
    pub fn executed(&self) -> Vec<Slot> {
        self.servers.values().map(|known| known.executed).collect()
    }

    pub(super) fn known(&self, server: ServerId) -> Option<&Known> {
        self.servers.get(&server)
    }

    /// Returns what was proposed in a slot, by ballot.
    fn proposals(&self, slot: Slot) -> impl DoubleEndedIterator<Item = (Ballot, &Proposal)> {
        self.proposals.get(&slot).into_iter().flatten().map(|(ballot, proposal)| (*ballot, proposal))
    }

    /// Returns the value that was proposed in a slot and ballot.
    pub(super) fn proposed(&self, slot: Slot, ballot: Ballot) -> Option<&Value> {
        self.proposals.get(&slot)?.get(&ballot).map(|proposal| &proposal.value)
    }

    /// Returns the values that a majority has accepted in one ballot.
    pub(super) fn chosen(&self, slot: Slot) -> impl Iterator<Item = &Value> {
        let is_chosen = |proposal: &&Proposal| proposal.durable.count_ones() >= self.majority;
        self.proposals(slot).map(|(_, proposal)| proposal).filter(is_chosen).map(|proposal| &proposal.value)
    }

    /// Returns the highest ballot below `limit` in which a server has accepted a value in a slot. With `durable`, only
    /// those of which it has told others count.
    pub(super) fn last_accepted(
        &self,
        server: ServerId,
        slot: Slot,
        limit: Ballot,
        durable: bool,
    ) -> Option<Ballot> {
        let has_accepted = |proposal: &Proposal| {
            (if durable { proposal.durable } else { proposal.accepted }) & bit(server) != 0
        };
        let mut proposals = self.proposals(slot).rev();
        proposals
            .find(|(ballot, proposal)| *ballot < limit && has_accepted(proposal))
            .map(|(ballot, _)| ballot)
    }

    /// Returns the slots in which anything was proposed.
    pub(super) fn slots(&self) -> impl Iterator<Item = Slot> {
        self.proposals.keys().copied()
    }

    /// P2c: returns whether there is a majority that has promised the ballot, and in which no server has accepted anything
    /// in a lower one, or the highest such ballot has this value.
    pub(super) fn is_safe(&self, slot: Slot, ballot: Ballot, value: &Value) -> bool {
        let ready = self.servers.iter().filter(|(_, known)| known.promised >= ballot);
        let ready = ready.fold(0, |servers, (server, _)| servers | bit(*server));
        let smaller = |servers: &u64| (*servers > 0).then(|| (servers - 1) & ready);
        let mut groups = std::iter::successors(Some(ready), smaller);
        groups.any(|group| {
            let lower = self.proposals(slot).rev().filter(|(before, _)| *before < ballot);
            let mut accepted = lower.filter(|(_, proposal)| proposal.accepted & group != 0);
            group.count_ones() >= self.majority
                && accepted.next().is_none_or(|(_, proposal)| proposal.value == *value)
        })
    }

    fn start(&mut self, server: ServerId, memory: Memory) {
        for proposal in self.proposals.values_mut().flat_map(BTreeMap::values_mut) {
            // A crash may have taken what no other server knew of.
            proposal.accepted &= !bit(server) | proposal.durable;
        }
        let known = self.servers.entry(server).or_default();
        (known.slot_out, known.executed, known.bytes) = (memory.snapshot.slot_out, 1, 0);
        (known.followed, known.heard) = (None, Ballot::default());
        known.memory = Memory::default();
        self.change(server, memory);
    }

    fn change(&mut self, server: ServerId, memory: Memory) {
        let known = self.servers.entry(server).or_default();
        for (slot, accepted) in &memory.accepted {
            if known.memory.accepted.get(slot) == Some(accepted) {
                continue;
            }
            let proposal = self.proposals.get_mut(slot).and_then(|ballots| ballots.get_mut(&accepted.0));
            if let Some(proposal) = proposal {
                proposal.accepted |= bit(server);
            }
        }
        known.memory = memory;
    }

    /// Notes what an answer says about a server: it must be true after a crash, too.
    fn answer(&mut self, server: ServerId, ballot: Ballot, accepted: impl Iterator<Item = (Slot, Ballot)>) {
        let known = self.servers.entry(server).or_default();
        known.promised = known.promised.max(ballot);
        for (slot, ballot) in accepted {
            let proposal = self.proposals.get_mut(&slot).and_then(|ballots| ballots.get_mut(&ballot));
            if let Some(proposal) = proposal {
                proposal.durable |= proposal.accepted & bit(server);
            }
        }
    }
}

impl probe::Ghost for Ghost {
    type Observation = Observation;
    // The observer of the service has the clients' history.
    type Op = Infallible;
    type Outcome = Infallible;

    const PROPERTIES: &'static [(&'static str, Property<Ghost>)] = &super::ALL;

    fn record(&mut self, seen: Observation) {
        match seen {
            Observation::Started { server, servers, lease, memory } => {
                (self.majority, self.lease) = (servers as u32 / 2 + 1, lease);
                self.start(server, memory);
            }
            Observation::Changed { server, memory, slot_out } => {
                self.change(server, memory);
                self.servers.entry(server).or_default().slot_out = slot_out;
            }
            Observation::Followed { server, at, leader } => {
                self.servers.entry(server).or_default().followed = Some((at, leader));
            }
            Observation::Heard { server, ballot } => {
                let known = self.servers.entry(server).or_default();
                known.heard = known.heard.max(ballot);
            }
            Observation::Prepared { ballot } => _ = self.ballots.insert(ballot),
            Observation::Promised { server, prepare, promise: Promise::Granted { accepted, .. } } => {
                let accepted = accepted.iter().map(|pvalue| (pvalue.slot, pvalue.ballot));
                self.answer(server, prepare.ballot, accepted);
            }
            Observation::Submitted { command } => _ = self.submitted.insert(command),
            Observation::Proposed { accept: Accept { ballot, proposals, .. } } => {
                for (slot, value) in proposals {
                    let ballots = self.proposals.entry(slot).or_default();
                    ballots.entry(ballot).or_insert(Proposal { value, accepted: 0, durable: 0 });
                }
            }
            Observation::Accepted { server, ballot, slots } => {
                *self.followers.entry(ballot).or_default() |= bit(server);
                self.answer(server, ballot, slots.into_iter().map(|slot| (slot, ballot)));
            }
            Observation::Compacted { server, .. } => self.servers.entry(server).or_default().bytes = 0,
            Observation::Restored { server, slot_out } => {
                let known = self.servers.entry(server).or_default();
                (known.executed, known.bytes) = (slot_out, 0);
            }
            Observation::Executed { server, slot, value } => {
                let known = self.servers.entry(server).or_default();
                (known.executed, known.bytes) = (slot + 1, known.bytes + size(&value) as u64);
            }
            Observation::Answered { slot, .. } => self.answered = self.answered.max(slot),
            Observation::Asked { .. }
            | Observation::Redirected { .. }
            | Observation::Promised { .. }
            | Observation::Read { .. } => {}
        }
    }

    fn milestone(seen: &Observation) -> Option<String> {
        Some(match seen {
            Observation::Prepared { ballot } => format!("runs for leader with ballot {ballot}"),
            Observation::Executed { slot, .. } => format!("executes slot {slot}"),
            Observation::Restored { slot_out, .. } => format!("restores a snapshot before slot {slot_out}"),
            _ => return None,
        })
    }

    fn returned(op: &Infallible, _: &Infallible) -> Observation {
        match *op {}
    }
}
