//! What makes a message new, and valid. Nothing is believed that a single replica says about others: it must show their
//! signatures.

use std::collections::BTreeSet;

use stormglass_signature as signature;
use stormglass_signature::Digest;

use super::Replica;
use crate::bugs::Bug;
use crate::message::{
    Batch, Checkpoint, Message, NewView, Phase, Prepared, Request, Signed, ViewChange, Vote,
};

impl Replica {
    /// Returns whether a message may change anything. This costs much less than to check signatures, and most copies end here.
    pub(super) fn is_news(&self, message: &Message) -> bool {
        let slot = |seq: u64| self.log.get(&seq);
        match message {
            Message::Request(request) => self.is_later(&request.order),
            Message::PrePrepare(Signed { value: Vote { view, seq, .. }, .. }, _) => {
                let is_proposed = slot(*seq).is_some_and(|slot| slot.proposal.is_some());
                self.is_active && *view == self.view && self.is_open(*seq) && !is_proposed
            }
            Message::Vote(vote) => {
                let seq = vote.value.seq;
                self.is_in_window(seq) && slot(seq).is_none_or(|slot| slot.lacks(vote))
            }
            Message::Checkpoint(Signed { by, value: Checkpoint { seq, .. }, .. }) => {
                let is_known = self.taken.get(seq).is_some_and(|taken| taken.votes.contains_key(by));
                self.is_in_window(*seq) && seq.is_multiple_of(self.settings.checkpoint_every) && !is_known
            }
            Message::ViewChange(change) => {
                let last = self.view_changes.get(&change.by);
                last.is_none_or(|last| last.value.view < change.value.view)
            }
            Message::NewView(Signed { value: NewView { view, .. }, .. }) => {
                *view > self.view || (*view == self.view && !self.is_active)
            }
            Message::Committed(votes, _) => votes.first().is_some_and(|vote| {
                let seq = vote.value.seq;
                self.is_in_window(seq) && slot(seq).is_none_or(|slot| slot.committed.is_none())
            }),
            Message::State(proof, _) => proof.first().is_some_and(|vote| vote.value.seq > self.stable.seq),
            Message::Status(_) => true,
            Message::Reply(_) => false,
        }
    }

    /// Returns whether the primary may propose a batch with this number. The view does not repeat what was decided up to the
    /// checkpoint with which it began (*min-s* in §4.4), and this replica may not have that checkpoint yet.
    fn is_open(&self, seq: u64) -> bool {
        let mut changes = self.new_view.iter().flat_map(|new| &new.value.view_changes);
        self.is_in_window(seq) && changes.all(|change| change.value.first() < seq)
    }

    /// Returns whether a message is right by itself, and signed by those whose votes it contains.
    pub(super) fn is_valid(&self, message: &Message) -> bool {
        match message {
            Message::Request(request) => self.is_request(request),
            Message::PrePrepare(vote, batch) => {
                self.is_pre_prepare(vote)
                    && self.is_batch(vote.value.digest, batch)
                    && batch.iter().all(|request| self.is_request(request))
            }
            Message::Vote(vote) => {
                // The vote of the primary is its proposal.
                let is_of_backup = vote.by != self.settings.primary(vote.value.view);
                let is_possible = match vote.value.phase {
                    Phase::PrePrepare => false,
                    Phase::Prepare => is_of_backup,
                    Phase::Commit => true,
                };
                is_possible && self.is_signed(vote)
            }
            Message::Checkpoint(vote) => self.is_signed(vote),
            Message::ViewChange(change) => self.is_view_change(change),
            Message::NewView(new) => self.is_new_view(new),
            Message::Status(status) => (status.from as usize) < self.settings.keys.len(),
            Message::Committed(votes, batch) => self
                .agreed(votes, self.settings.quorum())
                .is_some_and(|vote| vote.phase == Phase::Commit && self.is_batch(vote.digest, batch)),
            Message::State(proof, state) => self
                .agreed(proof, self.settings.quorum())
                .is_some_and(|checkpoint| checkpoint.digest == Digest::of(state)),
            Message::Reply(_) => false,
        }
    }

    /// Returns whether a replica has signed this.
    fn is_signed<T: signature::Signed>(&self, signed: &Signed<T>) -> bool {
        let by = self.settings.keys.get(signed.by as usize);
        by.is_some_and(|by| self.key.verify(*by, &signed.value, &signed.signature))
    }

    /// Returns whether a client has signed this request. One that waits here was checked before.
    pub(crate) fn is_request(&self, request: &Request) -> bool {
        let Request { order, signature } = request;
        self.settings.bugs.has(Bug::TrustsPrimary)
            || self.waiting.get(&order.client).is_some_and(|(known, _)| known == request)
            || self.key.verify(order.client, order, signature)
    }

    /// Returns whether this is the batch with this digest.
    fn is_batch(&self, digest: Digest, batch: &Batch) -> bool {
        self.settings.bugs.has(Bug::TrustsDigest) || Digest::of(batch) == digest
    }

    fn is_pre_prepare(&self, vote: &Signed<Vote>) -> bool {
        let is_of_primary = vote.by == self.settings.primary(vote.value.view);
        vote.value.phase == Phase::PrePrepare && is_of_primary && self.is_signed(vote)
    }

    /// Returns the value that this many different replicas have signed, if all votes are for the same.
    fn agreed<'a, T: signature::Signed + PartialEq>(
        &self,
        votes: &'a [Signed<T>],
        size: usize,
    ) -> Option<&'a T> {
        let signers: BTreeSet<u32> = votes.iter().map(|vote| vote.by).collect();
        let count = if self.settings.bugs.has(Bug::CountsCopies) { votes.len() } else { signers.len() };
        let value = &votes.first()?.value;
        let is_agreed =
            count >= size && votes.iter().all(|vote| vote.value == *value && self.is_signed(vote));
        is_agreed.then_some(value)
    }

    fn is_prepared(&self, prepared: &Prepared) -> bool {
        let Prepared { pre_prepare, prepares, batch } = prepared;
        let vote = Vote { phase: Phase::Prepare, ..pre_prepare.value };
        self.is_pre_prepare(pre_prepare)
            && self.agreed(prepares, self.settings.quorum() - 1) == Some(&vote)
            && prepares.iter().all(|prepare| prepare.by != pre_prepare.by)
            && self.is_batch(vote.digest, batch)
    }

    fn is_view_change(&self, change: &Signed<ViewChange>) -> bool {
        let ViewChange { view, stable, prepared } = &change.value;
        let first = change.value.first();
        let is_possible = |prepared: &Prepared| {
            let vote = prepared.pre_prepare.value;
            vote.view < *view && vote.seq > first && vote.seq <= self.settings.high(first)
        };
        self.is_signed(change)
            && (stable.is_empty() || self.agreed(stable, self.settings.quorum()).is_some())
            && prepared.iter().all(|prepared| is_possible(prepared) && self.is_prepared(prepared))
    }

    fn is_new_view(&self, new: &Signed<NewView>) -> bool {
        let NewView { view, view_changes, pre_prepares } = &new.value;
        let signers: BTreeSet<u32> = view_changes.iter().map(|change| change.by).collect();
        let is_right = |change: &Signed<ViewChange>| {
            // Most were checked when they arrived.
            let is_known = self.view_changes.get(&change.by) == Some(change);
            change.value.view == *view && (is_known || self.is_view_change(change))
        };
        if new.by != self.settings.primary(*view)
            || !self.is_signed(new)
            || signers.len() < self.settings.quorum()
            || !view_changes.iter().all(is_right)
        {
            return false;
        }
        let (_, proposals) = self.proposals(view_changes);
        let is_right = |(vote, (seq, (digest, _))): (&Signed<Vote>, (&u64, &(Digest, Batch)))| {
            let is_expected = vote.value.digest == *digest || self.settings.bugs.has(Bug::TrustsNewView);
            self.is_pre_prepare(vote) && vote.value.view == *view && vote.value.seq == *seq && is_expected
        };
        pre_prepares.len() == proposals.len() && pre_prepares.iter().zip(&proposals).all(is_right)
    }
}
