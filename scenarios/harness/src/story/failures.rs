//! Collects the failures that a story reports while it runs, and ends the run at one.

use std::collections::BTreeSet;

use super::stage::Stage;
use crate::outcome::{Clue, Failure, Rules, Verdict, Violation};

/// The maximum number of failures to which the step that ends a run may add more.
const MAX_FAILURES: usize = 20;

/// The distinct failures that a story has reported.
#[derive(Default)]
pub(crate) struct Reported {
    pub(crate) failures: Vec<Failure>,
    keys: BTreeSet<String>,
    /// The verdict of the failure that has ended the run.
    pub(crate) ended_by: Option<Verdict>,
    diagnose: Option<Diagnose>,
    pub(crate) clues: Vec<Clue>,
}

type Diagnose = Box<dyn FnOnce(&Failure) -> Vec<Clue>>;

impl Reported {
    fn add(&mut self, failures: Vec<Failure>) {
        self.failures.extend(failures.into_iter().filter(|it| self.keys.insert(it.identity.key())));
    }

    /// Adds the failures of a violation that ends the run. The current step still finishes, and may
    /// find more wrong results. Anything else that it reports is an effect of the ending.
    pub(crate) fn end_with(&mut self, failures: Vec<Failure>) {
        let verdict = failures.first().map(|failure| failure.verdict);
        let is_another =
            [self.ended_by, verdict] == [Some(Verdict::Safety); 2] && self.failures.len() < MAX_FAILURES;
        if self.ended_by.is_none() || is_another {
            self.ended_by = verdict;
            self.add(failures);
        }
    }
}

#[doc(hidden)]
impl Stage {
    /// Returns the switches of this run.
    pub fn rules(&self) -> Rules {
        self.record.borrow().rules.clone()
    }

    /// Ends the run with a violation.
    pub fn end(&self, verdict: Verdict, violation: Violation) {
        self.end_with(vec![Failure::new(verdict, violation)]);
    }

    /// Ends the run with the failures of one violation.
    pub(super) fn end_with(&self, failures: Vec<Failure>) {
        let Some(first) = failures.first().filter(|_| !self.record.borrow().stalls.is_inquiring) else {
            return;
        };
        let message = format!("{}: {}", first.violation.claim, first.violation.witness);
        let diagnose = self.record.borrow_mut().reported.diagnose.take_if(|_| first.is_of_system());
        let clues = diagnose.map(|diagnose| diagnose(first)).unwrap_or_default();
        self.record.borrow_mut().reported.clues.extend(clues);
        self.record.borrow_mut().reported.end_with(failures);
        self.world().fail(message);
    }

    /// Reports a violation after which the system can continue. The run ends unless all its failures
    /// are known, so that a known failure does not hide a later one.
    pub fn report(&self, failures: Vec<Failure>) {
        if failures.iter().all(|failure| self.record.borrow().rules.knows(failure)) {
            self.record.borrow_mut().reported.add(failures);
        } else {
            self.end_with(failures);
        }
    }

    /// Sets what examines the programs when a failure ends the run.
    pub fn diagnose_with(&self, diagnose: impl FnOnce(&Failure) -> Vec<Clue> + 'static) {
        self.record.borrow_mut().reported.diagnose = Some(Box::new(diagnose));
    }

    /// Runs `check` when the run is over, however it ended.
    pub fn add_final_check(&self, check: impl FnOnce() -> Vec<Failure> + 'static) {
        self.record.borrow_mut().final_checks.push(Box::new(check));
    }
}
