//! What the observer knows: the votes of all honest replicas, the order of requests, and their results.

use std::collections::BTreeMap;

use stormglass_base::objects::spec::describe;
use stormglass_base::probe::{self, Property};
use stormglass_signature::{Digest, PublicKey};

use super::{ALL, Op};
use crate::message::{Batch, Checkpoint, Order, Phase, State, Vote};
use crate::protocol::Event;

/// One observed event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Observation {
    /// The group tolerates this many faulty replicas.
    Tolerates(usize),
    /// An honest replica is about to start with an empty disk. It has forgotten what it has promised.
    LostDisk(u32),
    /// An honest replica did something.
    Replica(u32, Event),
    /// A client asks for something.
    Asked(Order),
    /// A client accepts the result of its request with this number.
    Accepted(PublicKey, u64, Option<String>),
    /// An operation of a client has returned.
    Returned,
}

/// Everything observed so far.
#[derive(Debug, Default)]
pub struct Ghost {
    faulty: usize,
    /// The proposal that each replica has accepted, by view and number.
    votes: BTreeMap<(u32, u64, u64), Digest>,
    /// What was prepared, and where first, by view and number.
    prepared: BTreeMap<(u64, u64), (u32, Digest)>,
    /// The first view that each replica has not left.
    left: BTreeMap<u32, u64>,
    /// The last view that each replica has entered.
    entered: BTreeMap<u32, u64>,
    /// The executed batches by number, with the first view in which they were committed.
    executed: BTreeMap<u64, (u64, Batch)>,
    /// The last number that each replica has executed.
    progress: BTreeMap<u32, u64>,
    /// The state that the executed batches lead to.
    state: State,
    results: BTreeMap<(PublicKey, u64), Option<String>>,
    /// The digest of each checkpoint, by number and replica.
    taken: BTreeMap<(u64, u32), Digest>,
    asked: BTreeMap<(PublicKey, u64), Order>,
    views: u64,
    /// Whether replicas have executed different batches with the same number.
    disagree: bool,
}

impl Ghost {
    pub(super) fn faulty(&self) -> usize {
        self.faulty
    }

    /// Returns the batch that was executed with this number.
    pub(super) fn batch(&self, seq: u64) -> Option<&Batch> {
        self.executed.get(&seq).map(|(_, batch)| batch)
    }

    /// Returns what was prepared for a number in a view, and a replica that has it.
    pub(super) fn prepared(&self, view: u64, seq: u64) -> Option<(u32, Digest)> {
        self.prepared.get(&(view, seq)).copied()
    }

    /// Returns the batches after a number that were committed before a view.
    pub(super) fn committed_before(&self, view: u64, first: u64) -> impl Iterator<Item = (u64, &Batch)> {
        let later = self.executed.range(first + 1..);
        later.filter(move |(_, (committed, _))| *committed < view).map(|(seq, (_, batch))| (*seq, batch))
    }

    /// Returns the batch for which a replica has voted in the place of this vote.
    pub(super) fn vote(&self, replica: u32, vote: &Vote) -> Option<Digest> {
        self.votes.get(&(replica, vote.view, vote.seq)).copied()
    }

    /// Returns the first view that a replica has not left.
    pub(super) fn left(&self, replica: u32) -> u64 {
        self.left.get(&replica).copied().unwrap_or(0)
    }

    /// Returns the last view that a replica has entered.
    pub(super) fn entered(&self, replica: u32) -> Option<u64> {
        self.entered.get(&replica).copied()
    }

    /// Returns the last view for which an honest replica has left another one.
    pub(super) fn last_left(&self) -> u64 {
        self.left.values().copied().max().unwrap_or(0)
    }

    /// Returns how many honest replicas have taken a checkpoint.
    pub(super) fn holders(&self, checkpoint: &Checkpoint) -> usize {
        let taken = self.taken.range((checkpoint.seq, 0)..=(checkpoint.seq, u32::MAX));
        taken.filter(|(_, digest)| **digest == checkpoint.digest).count()
    }

    /// Returns the digest that a replica has reported for the state after a number.
    pub(super) fn state_at(&self, seq: u64) -> Option<Digest> {
        self.taken.range((seq, 0)..=(seq, u32::MAX)).next().map(|(_, digest)| *digest)
    }

    /// Returns the right result of a request.
    pub(super) fn result(&self, client: PublicKey, timestamp: u64) -> Option<&Option<String>> {
        self.results.get(&(client, timestamp))
    }

    /// Returns whether a client has asked for this.
    pub(super) fn was_asked(&self, order: &Order) -> bool {
        self.asked.get(&(order.client, order.timestamp)) == Some(order)
    }

    /// Returns the last number that a replica has executed.
    pub fn executed(&self, replica: u32) -> u64 {
        self.progress.get(&replica).copied().unwrap_or(0)
    }

    /// Returns the last number that any honest replica has executed.
    pub fn last(&self) -> u64 {
        self.executed.last_key_value().map_or(0, |(seq, _)| *seq)
    }

    /// Returns the last view that an honest replica has entered.
    pub fn view(&self) -> u64 {
        self.views
    }

    /// Returns whether honest replicas have executed different requests, which violates P1, perhaps after another property.
    pub fn disagree(&self) -> bool {
        self.disagree
    }

    fn replica(&mut self, replica: u32, event: Event) {
        match event {
            Event::Voted(vote, ..) => {
                if vote.phase == Phase::Commit {
                    self.prepared.entry((vote.view, vote.seq)).or_insert((replica, vote.digest));
                }
                self.votes.insert((replica, vote.view, vote.seq), vote.digest);
            }
            Event::Left(view, _) => _ = self.left.insert(replica, view),
            Event::Entered(view, ..) => {
                self.left.insert(replica, view);
                self.entered.insert(replica, view);
                self.views = self.views.max(view);
            }
            Event::Executed(seq, view, batch) => {
                self.progress.insert(replica, seq);
                if let Some((committed, known)) = self.executed.get_mut(&seq) {
                    *committed = view.min(*committed);
                    self.disagree |= *known != batch;
                    return;
                }
                for request in &batch {
                    let key = (request.order.client, request.order.timestamp);
                    self.state.execute(&request.order);
                    let (last, result) = self.state.replies[&key.0].clone();
                    if last == key.1 {
                        self.results.entry(key).or_insert(result);
                    }
                }
                self.executed.insert(seq, (view, batch));
            }
            Event::Taken(checkpoint) => _ = self.taken.insert((checkpoint.seq, replica), checkpoint.digest),
            Event::Stable(checkpoint) => {
                let progress = self.progress.entry(replica).or_default();
                *progress = checkpoint.seq.max(*progress);
            }
        }
    }
}

impl probe::Ghost for Ghost {
    type Observation = Observation;
    type Op = Op;
    type Outcome = Option<String>;

    const PROPERTIES: &'static [(&'static str, Property<Self>)] = &ALL;

    fn record(&mut self, seen: Observation) {
        match seen {
            Observation::Tolerates(faulty) => self.faulty = faulty,
            Observation::LostDisk(replica) => {
                self.left.remove(&replica);
                self.entered.remove(&replica);
            }
            Observation::Replica(replica, event) => self.replica(replica, event),
            Observation::Asked(order) => _ = self.asked.insert((order.client, order.timestamp), order),
            Observation::Accepted(..) | Observation::Returned => {}
        }
    }

    fn milestone(seen: &Observation) -> Option<String> {
        Some(match seen {
            Observation::Replica(_, Event::Left(view, _)) => format!("requests a change to view {view}"),
            Observation::Replica(_, Event::Entered(view, ..)) => format!("enters view {view}"),
            Observation::Replica(_, Event::Executed(seq, ..)) => format!("executes batch {seq}"),
            _ => return None,
        })
    }

    fn returned(_: &Op, _: &Option<String>) -> Observation {
        Observation::Returned
    }

    fn describe(op: &Op, outcome: Option<&Option<String>>) -> String {
        describe(op, outcome)
    }
}
