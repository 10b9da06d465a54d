//! Decides who is to blame for an answer that does not fit its call, such as "not swapped" for an append.
//!
//! Either the client does not know the format, which is a mistake in the test, or the system has sent the answer to
//! another request. The run tells them apart: a client that also reports fitting answers to the same operation knows
//! the format. These may come later, so the call counts as unanswered until then.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use crate::Stage;
use crate::outcome::{Failure, Verdict, Violation, ViolationKind};

/// The answers of a run that do not fit their calls.
pub struct MisfitAnswers {
    stage: Stage,
    /// The names of the operations that have had a fitting answer.
    valid: RefCell<BTreeSet<String>>,
    /// The first misfit of each operation.
    pending: RefCell<Vec<Misfit>>,
}

/// An answer that does not fit its call.
pub struct Misfit {
    /// The name of the operation.
    pub operation: String,
    /// The call and its answer, in words.
    pub text: String,
    /// What to report if the test is to blame.
    pub mistake: Violation,
}

impl Misfit {
    fn as_failure_of_system(&self) -> Failure {
        let witness = format!(
            "a client got the answer to another request\n{}\nother answers to `{}` fit, so the client knows their format\n\
             if it has only printed this one wrongly: {}",
            self.text, self.operation, self.mistake.witness
        );
        let claim = "each answer belongs to its request";
        Failure::new(Verdict::Safety, Violation::new(ViolationKind::Claim.name(), claim, witness))
    }
}

impl MisfitAnswers {
    pub(super) fn open(stage: &Stage) -> Rc<Self> {
        let misfits =
            Rc::new(Self { stage: stage.clone(), valid: RefCell::default(), pending: RefCell::default() });
        let at_end = misfits.clone();
        stage.context().evidence.add_final_check(move || at_end.failure().into_iter().collect());
        misfits
    }

    pub(super) fn note_valid(&self, operation: &str) {
        if !self.valid.borrow().contains(operation) {
            self.valid.borrow_mut().insert(operation.to_owned());
        }
    }

    /// Records a misfit. The end of the run decides about it, unless `end_run_if_decided` does so earlier.
    pub fn add(&self, misfit: Misfit) {
        let mut pending = self.pending.borrow_mut();
        if pending.iter().all(|earlier| earlier.operation != misfit.operation) {
            pending.push(misfit);
        }
    }

    /// Ends the run if the system is known to be to blame. A rehearsal ends at any misfit, since it is there to find
    /// the mistakes in a test.
    pub fn end_run_if_decided(&self) {
        let context = self.stage.context();
        if let Some(failure) = self.failure()
            && (failure.verdict == Verdict::Safety || context.is_rehearsal())
        {
            self.pending.take();
            context.evidence.report(vec![failure]);
        }
    }

    /// Returns the failure that the answers so far show. Swapped answers usually affect several operations, so one
    /// that blames the system explains the others.
    fn failure(&self) -> Option<Failure> {
        let pending = self.pending.borrow();
        match pending.iter().find(|misfit| self.valid.borrow().contains(&misfit.operation)) {
            Some(misfit) => Some(misfit.as_failure_of_system()),
            None => Some(Failure::new(Verdict::Broken, pending.first()?.mistake.clone())),
        }
    }
}
