//! View changes (§4.4): the replicas replace a primary that does not get requests executed.

use std::collections::BTreeMap;

use stormglass_signature::Digest;

use super::{Event, Record, Replica};
use crate::bugs::Bug;
use crate::message::{Batch, Message, NewView, Phase, Prepared, Signed, ViewChange, Vote};

impl Replica {
    /// Leaves the view, and tells the others what it has prepared. `is_late` says whether this replica has waited for too long
    /// itself.
    pub(super) fn leave(&mut self, view: u64, is_late: bool) {
        self.attempts += 1;
        let prepared = if self.settings.bugs.has(Bug::ForgetsPrepared) {
            Vec::new()
        } else {
            self.log.values().filter_map(|slot| slot.prepared.clone()).collect()
        };
        let change = ViewChange { view, stable: self.stable.proof.clone(), prepared };
        let change = Signed::new(self.id, &self.key, change);
        self.effects.events.push(Event::Left(view, is_late));
        self.broadcast(&Message::ViewChange(change.clone()));
        self.left(change);
        self.begin_view();
    }

    /// Takes no part in the earlier view any longer.
    pub(super) fn left(&mut self, change: Signed<ViewChange>) {
        (self.view, self.is_active, self.waited) = (change.value.view, false, 0);
        if !self.settings.bugs.has(Bug::VotesAfterLeaving) {
            self.log.values_mut().for_each(|slot| slot.proposal = None);
        }
        self.effects.records.push(Record::ViewChange(change.clone()));
        self.view_changes.insert(self.id, change);
    }

    /// Takes the view change of another replica. If more replicas than can lie want to leave, this one does, too.
    pub(super) fn view_change(&mut self, change: Signed<ViewChange>) {
        self.view_changes.insert(change.by, change);
        let views = self.view_changes.values().map(|change| change.value.view);
        let mut later: Vec<u64> = views.filter(|view| *view > self.view).collect();
        later.sort_unstable();
        if later.len() > self.settings.faulty {
            self.leave(later[0], false);
        } else {
            self.begin_view();
        }
    }

    /// Returns whether a quorum has left the views before that of this replica, so that another view must begin.
    pub(super) fn has_quorum_left(&self) -> bool {
        let left = self.view_changes.values().filter(|change| change.value.view >= self.view);
        left.count() >= self.settings.quorum()
    }

    /// Begins the view, if this is its primary and a quorum wants to enter it.
    fn begin_view(&mut self) {
        let view = self.view;
        let changes = self.view_changes.values().filter(|change| change.value.view == view);
        let view_changes: Vec<_> = changes.take(self.settings.quorum()).cloned().collect();
        let is_primary = self.settings.primary(view) == self.id;
        if self.is_active || !is_primary || view_changes.len() < self.settings.quorum() {
            return;
        }
        let sign = |(seq, (digest, _))| {
            Signed::new(self.id, &self.key, Vote { phase: Phase::PrePrepare, view, seq, digest })
        };
        let pre_prepares = self.proposals(&view_changes).1.into_iter().map(sign).collect();
        let new = Signed::new(self.id, &self.key, NewView { view, view_changes, pre_prepares });
        self.broadcast(&Message::NewView(new.clone()));
        self.enter(new);
    }

    /// Returns the last stable checkpoint that view changes prove, and for each later number up to the last that was prepared
    /// what the new primary must propose: what was prepared in the latest view, or nothing. If a batch was committed, a quorum
    /// has prepared it, and one of these replicas is honest and says so.
    pub(super) fn proposals(&self, changes: &[Signed<ViewChange>]) -> (u64, BTreeMap<u64, (Digest, Batch)>) {
        let first = changes.iter().map(|change| change.value.first()).max().unwrap_or(0);
        let mut latest: BTreeMap<u64, &Prepared> = BTreeMap::new();
        for prepared in changes.iter().flat_map(|change| &change.value.prepared) {
            let vote = prepared.pre_prepare.value;
            let known = latest.entry(vote.seq).or_insert(prepared);
            if vote.view > known.pre_prepare.value.view {
                *known = prepared;
            }
        }
        let last = latest.last_key_value().map_or(first, |(seq, _)| *seq);
        let proposal = |seq: u64| match latest.get(&seq) {
            Some(prepared) => (seq, (prepared.pre_prepare.value.digest, prepared.batch.clone())),
            None => (seq, (Digest::of(&Batch::new()), Batch::new())),
        };
        (first, (first + 1..=last).map(proposal).collect())
    }

    /// Enters a view, and takes part in the decisions that it repeats.
    pub(super) fn enter(&mut self, new: Signed<NewView>) {
        let view = new.value.view;
        let (first, proposals) = self.proposals(&new.value.view_changes);
        let digests = new.value.pre_prepares.iter().map(|vote| vote.value.digest).collect();
        self.effects.events.push(Event::Entered(view, first, digests));
        self.effects.records.push(Record::NewView(new.clone()));
        (self.view, self.is_active, self.stalled) = (view, true, 0);
        self.assigned.clear();
        self.log.values_mut().for_each(|slot| slot.proposal = None);
        self.last = (first + proposals.len() as u64).max(self.stable.seq);
        for (vote, (_, (_, batch))) in new.value.pre_prepares.iter().zip(proposals) {
            if self.is_in_window(vote.value.seq) {
                self.accept(vote.clone(), batch);
            }
        }
        self.new_view = Some(new);
        self.waiting.values_mut().for_each(|(_, ticks)| *ticks = 0);
        let numbers: Vec<u64> = self.log.keys().copied().collect();
        numbers.into_iter().for_each(|seq| self.advance(seq));
        self.propose();
    }
}
