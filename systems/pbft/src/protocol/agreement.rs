//! The agreement on the order of requests (§4.2): pre-prepare, prepare, commit, execute.

use std::collections::BTreeMap;

use stormglass_signature::Digest;

use super::{Event, Record, Replica};
use crate::bugs::Bug;
use crate::message::{Batch, Change, Message, Order, Phase, Prepared, Request, Signed, State, Vote};

/// How many batches may be undecided before further requests wait for the next one.
const IN_FLIGHT: u64 = 4;

/// What a replica knows about one sequence number.
#[derive(Debug, Clone, Default)]
pub(super) struct Slot {
    /// What the primary of the current view proposes.
    pub(super) proposal: Option<(Signed<Vote>, Batch)>,
    /// The last vote of each replica, by phase.
    pub(super) votes: BTreeMap<(Phase, u32), Signed<Vote>>,
    /// What was prepared last.
    pub(super) prepared: Option<Prepared>,
    /// What was committed, and the commits of a quorum.
    pub(super) committed: Option<(Vec<Signed<Vote>>, Batch)>,
}

impl Slot {
    /// Returns whether a vote of another replica may still be needed. It may be for a view that this one has not entered yet.
    pub(super) fn lacks(&self, Signed { by, value: Vote { phase, view, .. }, .. }: &Signed<Vote>) -> bool {
        let last = self.votes.get(&(*phase, *by)).map(|last| last.value.view);
        let done = match phase {
            Phase::Commit => self.committed.as_ref().map(|(votes, _)| votes[0].value.view),
            _ => self.prepared.as_ref().map(|prepared| prepared.pre_prepare.value.view),
        };
        last.max(done).is_none_or(|seen| seen < *view)
    }

    /// Returns the votes of a phase for the same view and batch as `vote`.
    fn matching(&self, phase: Phase, vote: Vote) -> Vec<Signed<Vote>> {
        let votes = self.votes.range((phase, 0)..=(phase, u32::MAX)).map(|(_, vote)| vote);
        votes.filter(|other| other.value == Vote { phase, ..vote }).cloned().collect()
    }
}

impl Replica {
    /// Returns whether a request is later than all that this replica knows of its client.
    pub(super) fn is_later(&self, order: &Order) -> bool {
        let last = self.waiting.get(&order.client).map_or(0, |(request, _)| request.order.timestamp);
        !self.state.has_executed(order) && order.timestamp > last
    }

    /// Takes a client's request, if it is a new one. The primary gives it a number.
    pub(crate) fn request(&mut self, request: Request) {
        if self.is_later(&request.order) {
            self.waiting.insert(request.order.client, (request, 0));
            self.propose();
        }
    }

    /// Gives the next number to the waiting requests, if this is the primary.
    pub(super) fn propose(&mut self) {
        let (high, view) = (self.settings.high(self.stable.seq), self.view);
        while self.is_active
            && self.settings.primary(view) == self.id
            && self.last < high.min(self.executed + IN_FLIGHT)
        {
            let requests = self.waiting.iter().filter(|(client, (request, _))| {
                self.assigned.get(client).is_none_or(|last| *last < request.order.timestamp)
            });
            let batch: Batch = requests.map(|(_, (request, _))| request.clone()).collect();
            if batch.is_empty() {
                return;
            }
            let vote =
                Vote { phase: Phase::PrePrepare, view, seq: self.last + 1, digest: Digest::of(&batch) };
            let vote = Signed::new(self.id, &self.key, vote);
            self.voted(vote.value);
            self.broadcast(&Message::PrePrepare(vote.clone(), batch.clone()));
            self.pre_prepare(vote, batch);
        }
    }

    /// Accepts the first proposal of the primary for a number, and prepares it.
    pub(super) fn pre_prepare(&mut self, vote: Signed<Vote>, batch: Batch) {
        let seq = vote.value.seq;
        self.effects.records.push(Record::PrePrepare(vote.clone(), batch.clone()));
        self.accept(vote, batch);
        self.advance(seq);
    }

    /// Accepts a proposal of the current view.
    pub(super) fn accept(&mut self, vote: Signed<Vote>, batch: Batch) {
        let (value, by) = (vote.value, vote.by);
        self.last = self.last.max(value.seq);
        self.assigned.extend(batch.iter().map(|request| (request.order.client, request.order.timestamp)));
        self.log.entry(value.seq).or_default().proposal = Some((vote, batch));
        if by != self.id {
            self.cast(Phase::Prepare, value);
        }
    }

    /// Returns whether a number lies between the watermarks.
    pub(super) fn is_in_window(&self, seq: u64) -> bool {
        let is_below = seq <= self.settings.high(self.stable.seq);
        seq > self.stable.seq && (is_below || self.settings.bugs.has(Bug::IgnoresWatermark))
    }

    /// Votes in a phase for the batch of `vote`.
    fn cast(&mut self, phase: Phase, vote: Vote) {
        let vote = Signed::new(self.id, &self.key, Vote { phase, ..vote });
        self.voted(vote.value);
        self.log.entry(vote.value.seq).or_default().votes.insert((phase, self.id), vote.clone());
        self.broadcast(&Message::Vote(vote));
    }

    /// Takes the vote of another replica.
    pub(super) fn vote(&mut self, vote: Signed<Vote>) {
        let Vote { phase, seq, .. } = vote.value;
        self.log.entry(seq).or_default().votes.insert((phase, vote.by), vote);
        self.advance(seq);
    }

    /// Goes on to the next phase when enough replicas have voted.
    pub(super) fn advance(&mut self, seq: u64) {
        let (needed, quorum) = (self.settings.quorum() - 1, self.settings.quorum());
        let Some(slot) = self.log.get(&seq) else { return };
        if let Some((pre_prepare, batch)) = &slot.proposal {
            let last = slot.prepared.as_ref().map(|prepared| prepared.pre_prepare.value.view);
            let prepares = slot.matching(Phase::Prepare, pre_prepare.value);
            if last.is_none_or(|last| last < pre_prepare.value.view) && prepares.len() >= needed {
                let (pre_prepare, batch) = (pre_prepare.clone(), batch.clone());
                self.prepare(Prepared { pre_prepare, prepares, batch });
            }
        }
        let Some(slot) = self.log.get_mut(&seq) else { return };
        let Some(prepared) = slot.prepared.as_ref().filter(|_| slot.committed.is_none()) else { return };
        let commits = slot.matching(Phase::Commit, prepared.pre_prepare.value);
        let quorum = if self.settings.bugs.has(Bug::ExecutesPrepared) { 1 } else { quorum };
        if commits.len() >= quorum {
            slot.committed = Some((commits, prepared.batch.clone()));
            self.execute();
        }
    }

    /// Keeps the proof that a batch is prepared, and commits it.
    pub(super) fn prepare(&mut self, prepared: Prepared) {
        let vote = prepared.pre_prepare.value;
        self.effects.records.push(Record::Prepared(prepared.clone()));
        self.log.entry(vote.seq).or_default().prepared = Some(prepared);
        self.cast(Phase::Commit, vote);
    }

    /// Takes a committed batch from another replica.
    pub(super) fn committed(&mut self, votes: Vec<Signed<Vote>>, batch: Batch) {
        let seq = votes[0].value.seq;
        self.log.entry(seq).or_default().committed = Some((votes, batch));
        self.execute();
    }

    /// Executes committed batches in the order of their numbers.
    pub(super) fn execute(&mut self) {
        while let Some((votes, batch)) =
            self.log.get(&(self.executed + 1)).and_then(|slot| slot.committed.clone())
        {
            self.executed += 1;
            batch.iter().for_each(|request| self.state.execute(&request.order));
            (self.stalled, self.attempts) = (0, if batch.is_empty() { self.attempts } else { 0 });
            self.effects.events.push(Event::Executed(self.executed, votes[0].value.view, batch));
            if self.executed.is_multiple_of(self.settings.checkpoint_every) {
                self.take_checkpoint();
            }
        }
        let state = &self.state;
        self.waiting.retain(|_, (request, _)| !state.has_executed(&request.order));
        self.propose();
    }
}

impl State {
    /// Returns whether a request, or a later one of its client, was executed.
    pub fn has_executed(&self, order: &Order) -> bool {
        self.replies.get(&order.client).is_some_and(|(last, _)| *last >= order.timestamp)
    }

    /// Executes a request, unless it was executed before.
    pub fn execute(&mut self, order: &Order) {
        if self.has_executed(order) {
            return;
        }
        let Order { client, timestamp, key, change } = order.clone();
        let result = match change {
            None => self.objects.get(&key).cloned(),
            Some(Change::Put(value)) => {
                self.objects.insert(key, value);
                None
            }
            Some(Change::Append(value)) => {
                self.objects.entry(key).or_default().push_str(&value);
                None
            }
        };
        self.replies.insert(client, (timestamp, result));
    }
}
