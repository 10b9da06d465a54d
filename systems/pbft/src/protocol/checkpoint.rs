//! Checkpoints (§4.3), and how a replica gets what it lacks.

use std::collections::BTreeMap;

use stormglass_signature::Digest;

use super::{Event, Record, Replica};
use crate::bugs::Bug;
use crate::message::{Checkpoint, Message, Signed, State, Status};

/// The last stable checkpoint.
#[derive(Debug, Clone, Default)]
pub(super) struct Stable {
    pub(super) seq: u64,
    /// The checkpoints of a quorum; empty at the start.
    pub(super) proof: Vec<Signed<Checkpoint>>,
    state: State,
}

/// A checkpoint that is not stable yet.
#[derive(Debug, Clone, Default)]
pub(super) struct Taken {
    state: Option<State>,
    /// The checkpoint of each replica.
    pub(super) votes: BTreeMap<u32, Signed<Checkpoint>>,
}

impl Replica {
    /// Keeps the current state, and tells the others its digest.
    pub(super) fn take_checkpoint(&mut self) {
        let value = Checkpoint { seq: self.executed, digest: Digest::of(&self.state) };
        let vote = Signed::new(self.id, &self.key, value);
        self.effects.events.push(Event::Taken(value));
        self.taken.entry(value.seq).or_default().state = Some(self.state.clone());
        self.broadcast(&Message::Checkpoint(vote.clone()));
        self.checkpoint(vote);
    }

    /// Takes the checkpoint of a replica. It is stable when a quorum has the same state, so that enough honest replicas can give
    /// it to others.
    pub(super) fn checkpoint(&mut self, vote: Signed<Checkpoint>) {
        let seq = vote.value.seq;
        let taken = self.taken.entry(seq).or_default();
        taken.votes.insert(vote.by, vote);
        let own = taken.votes.get(&self.id).map(|vote| vote.value);
        let proof: Vec<_> = taken.votes.values().filter(|vote| Some(vote.value) == own).cloned().collect();
        let is_early = self.settings.bugs.has(Bug::StableEarly) && proof.len() > self.settings.faulty;
        if let Some(state) = taken.state.clone()
            && (proof.len() >= self.settings.quorum() || is_early)
        {
            self.stabilize(proof, state);
        }
    }

    /// Discards what came before a stable checkpoint, and takes over its state if this replica was behind.
    pub(super) fn stabilize(&mut self, proof: Vec<Signed<Checkpoint>>, state: State) {
        let checkpoint = proof[0].value;
        let seq = checkpoint.seq;
        if self.executed < seq {
            (self.executed, self.state, self.stalled) = (seq, state.clone(), 0);
        }
        self.effects.records.push(Record::Stable(proof.clone(), state.clone()));
        self.effects.events.push(Event::Stable(checkpoint));
        self.stable = Stable { seq, proof, state };
        self.log = self.log.split_off(&(seq + 1));
        self.taken = self.taken.split_off(&(seq + 1));
        self.last = self.last.max(seq);
        self.execute();
    }

    /// Sends another replica what it lacks.
    pub(super) fn answer(&mut self, status: Status) {
        let Status { from, view, is_active, stable, executed } = status;
        let mut missing = Vec::new();
        // Single votes may not help it: of a liar it keeps the first, which may be false, and the proof may need the other.
        let is_blocked = stable < self.stable.seq && executed >= self.settings.high(stable);
        if executed < self.stable.seq || is_blocked {
            missing.push(Message::State(self.stable.proof.clone(), self.stable.state.clone()));
        } else {
            let proof = if stable < self.stable.seq { &self.stable.proof[..] } else { &[] };
            let later = self.taken.values().flat_map(|taken| taken.votes.values());
            missing.extend(proof.iter().chain(later).filter(|vote| vote.value.seq > stable).map(checkpoint));
        }
        let is_news = |other: u64| other > view || (other == view && !is_active);
        let new_view = self.new_view.iter().filter(|new| is_news(new.value.view)).cloned();
        missing.extend(new_view.map(Message::NewView));
        // Others send theirs themselves, which are long.
        let change =
            self.view_changes.get(&self.id).filter(|change| !self.is_active && is_news(change.value.view));
        missing.extend(change.cloned().map(Message::ViewChange));
        for (_, slot) in self.log.range(executed.max(self.stable.seq).saturating_add(1)..) {
            if let Some((votes, batch)) = &slot.committed {
                missing.push(Message::Committed(votes.clone(), batch.clone()));
            } else if view == self.view {
                let proposal = slot.proposal.iter().cloned();
                missing.extend(proposal.map(|(vote, batch)| Message::PrePrepare(vote, batch)));
                missing.extend(slot.votes.values().cloned().map(Message::Vote));
            }
        }
        missing.into_iter().for_each(|message| self.send(from, message));
    }

    /// Returns the events that led to this state, as far as the observer must know them. A process that has crashed may not have
    /// reported them.
    pub fn recovered(&self) -> Vec<Event> {
        let proof = &self.stable.proof;
        let taken = proof.iter().find(|vote| vote.by == self.id).map(|vote| Event::Taken(vote.value));
        let stable = proof.first().map(|vote| Event::Stable(vote.value));
        let left = (!self.is_active).then_some(Event::Left(self.view, true));
        taken.into_iter().chain(stable).chain(left).collect()
    }

    /// Returns the records of the stable checkpoint.
    pub(super) fn stable_record(&self) -> Option<Record> {
        let Stable { seq, proof, state } = &self.stable;
        (*seq > 0).then(|| Record::Stable(proof.clone(), state.clone()))
    }
}

fn checkpoint(vote: &Signed<Checkpoint>) -> Message {
    Message::Checkpoint(vote.clone())
}
