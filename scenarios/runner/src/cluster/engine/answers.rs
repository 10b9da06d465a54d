//! Summarizes a history while it grows, for the checks of progress and for the evidence of a pass.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use stormglass_sim::activity::Phase;

use crate::outcome::verdict;

/// What an answered operation has done.
#[derive(Clone, Copy, Debug)]
pub struct ReplyEffect {
    /// Whether its answer reveals something about the stored data.
    pub observes: bool,
    /// Whether it is a write.
    pub changes: bool,
    /// Whether its answer says that it changed nothing, as that of a failed compare-and-set does.
    pub is_refusal: bool,
}

/// A summary of the replies that clients have received, which decides whether the run has tested anything.
#[derive(Debug, Default)]
pub struct ReplyTally {
    answered: u64,
    /// The number of writes that took effect.
    pub(super) writes: u64,
    /// The phase of the latest answer that observes the state.
    last_read: Option<Phase>,
    /// The phase of the first answer that changes the state.
    first_write: Option<Phase>,
    has_called_write: bool,
    /// The call times of the writes issued since a write was last acknowledged, without those that were declined.
    pub(super) unacknowledged_writes: Vec<Duration>,
    /// The number of writes issued since a write was last acknowledged.
    pub(super) failed_writes: usize,
    /// For the name of each operation that was called, whether one was answered.
    pub(super) was_answered: BTreeMap<String, bool>,
    /// The operations that are so rare that they need an answer only in some run of a campaign.
    pub rare: Vec<&'static str>,
    /// The time at which the final reads began.
    pub(crate) final_from: Option<Duration>,
    pub(super) is_complete: bool,
}

impl ReplyTally {
    /// Counts a call of the operation `name`, which is a write if it `changes` data.
    pub fn call(&mut self, name: &str, changes: bool, now: Duration) {
        self.was_answered.entry(name.to_owned()).or_default();
        if changes {
            self.has_called_write = true;
            self.failed_writes += 1;
            self.unacknowledged_writes.push(now);
        }
    }

    /// Counts an answer to the operation `name`.
    pub fn answer(&mut self, name: &str, effect: ReplyEffect, phase: Phase) {
        self.was_answered.insert(name.to_owned(), true);
        self.answered += 1;
        if effect.observes {
            self.last_read = Some(phase);
        }
        if effect.changes && effect.is_refusal {
            // It had nothing to store, so it shows neither that writes work nor that they fail.
            self.unacknowledged_writes.pop();
        } else if effect.changes {
            self.unacknowledged_writes.clear();
            self.first_write.get_or_insert(phase);
            self.writes += 1;
            self.failed_writes = 0;
        }
    }

    /// Adds to the evidence which kinds of operations were answered, however the run ends.
    pub(super) fn record_kinds_at_end(answers: Rc<RefCell<Self>>, stage: &crate::Stage) {
        let evidence = stage.context().evidence.clone();
        stage.context().evidence.add_final_check(move || {
            let answers = answers.borrow();
            // A rare operation is listed as unanswered even if it was never called.
            let rare = answers.rare.iter().map(|name| ((*name).to_owned(), false));
            evidence.set_operation_kinds(rare.chain(answers.was_answered.clone()));
            Vec::new()
        });
    }

    /// Returns whether nothing has been answered yet, or no write although one was tried.
    pub(super) fn awaits_first_success(&self) -> bool {
        self.answered == 0 || self.has_called_write && self.writes == 0
    }

    /// Returns whether all clients have finished, including their final reads.
    pub fn is_complete(&self) -> bool {
        self.is_complete
    }

    /// Returns the name of an operation that was called and never answered.
    pub(super) fn unanswered_operation(&self) -> Option<String> {
        self.was_answered
            .iter()
            .find(|(name, was_answered)| !**was_answered && !self.rare.contains(&name.as_str()))
            .map(|(name, _)| name.clone())
    }

    /// Returns the evidence for the verdict. Of the acknowledged `writes`, `unread_writes` were not read afterwards.
    pub fn evidence(&self, writes: u64, unread_writes: u64) -> verdict::AnswerSummary {
        let Self { answered, last_read, first_write, has_called_write, .. } = *self;
        verdict::AnswerSummary { answered, last_read, has_called_write, first_write, writes, unread_writes }
    }
}
