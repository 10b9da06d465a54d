//! Owns what a run has found: its failures, the facts for its verdict, and the material for its reports.
//!
//! Stories, front ends and the phases of a cluster test add to it. `run/mod.rs` takes it when the world has ended.

mod examination;
mod facts;
pub mod for_reports;
pub(crate) mod stalls;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::rc::Rc;

use futures::future::LocalBoxFuture;
use stormglass_sim::{NodeId, World};

use super::RunSetup;
use crate::history::ServerDisks;
use crate::history::dispute::Dispute;
use crate::outcome::verdict::Evidence;
use crate::outcome::{Clue, EventCounts, Examination, Failure, StallCause, Verdict, Violation};

/// The step that ends a run may report further violations. They are dropped once the run has this number of failures.
const MAX_FAILURES: usize = 20;

type Diagnose = Box<dyn FnOnce(&Failure) -> Vec<Clue>>;

/// A check that runs when the run is over.
pub(crate) type FinalCheck = Box<dyn FnOnce() -> Vec<Failure>>;

/// The owner of a run's evidence.
///
/// No two of its failures have the same signature, and the verdict that has ended the run never changes.
pub struct RunEvidence {
    world: World,
    setup: Rc<RunSetup>,
    state: RefCell<EvidenceState>,
}

#[derive(Default)]
struct EvidenceState {
    failures: Vec<Failure>,
    signatures: BTreeSet<String>,
    /// The verdict of the failure that has ended the run.
    ended_by: Option<Verdict>,
    diagnose: Option<Diagnose>,
    stall_diagnostics: Vec<LocalBoxFuture<'static, String>>,
    find_first_stall: Option<stalls::FindStall>,
    /// For each process of the evidence, a callback that returns the last error of its current execution.
    last_errors: BTreeMap<usize, Box<dyn Fn() -> Option<String>>>,
    /// For each client, the system's latest error since its last answer, if no fault explains it.
    failing_operations: BTreeMap<String, StallCause>,
    /// Whether stuck programs are being asked for diagnostics. That may kill one, which must not change the verdict.
    is_diagnosing: bool,
    final_checks: Vec<FinalCheck>,
    /// The server that the trace shows as the leader.
    shown_leader: Option<NodeId>,
    disks: ServerDisks,
    collected: CollectedEvidence,
}

/// What [`RunEvidence`] hands over for the result of the run.
#[derive(Default)]
pub(crate) struct CollectedEvidence {
    pub(crate) facts: Evidence,
    pub(crate) clues: Vec<Clue>,
    /// Why the run is inconclusive, if it is.
    pub(crate) inconclusive: Option<String>,
    /// How often each event that a campaign must reach has occurred.
    pub(crate) seen: EventCounts,
    /// The lines that describe the run's random faults in reports.
    pub(crate) weather: Vec<String>,
    /// Descriptions of the first few messages that Byzantine nodes tampered with, and the number of all.
    pub(crate) lies: (Vec<String>, usize),
    pub(crate) examination: Examination,
    /// The operations that contradict each other, if a history is violated.
    pub(crate) dispute: Option<Dispute>,
    /// The text that `--history` exports.
    pub(crate) history: Option<String>,
    /// Whether a violated history of the story, if there is one, is exported instead of `history`.
    pub(crate) prefers_violated_history: bool,
}

impl EvidenceState {
    fn add(&mut self, failures: Vec<Failure>) {
        for mut failure in failures {
            failure.add_fault(self.collected.facts.swept_fault.as_ref());
            if self.signatures.insert(failure.key()) {
                self.failures.push(failure);
            }
        }
        assert!(self.failures.len() <= self.signatures.len(), "each failure has its own signature");
    }

    /// Adds the failures of a violation that ends the run. The current step still finishes, and may
    /// find more wrong results. Anything else that it reports is an effect of the ending.
    fn add_ending(&mut self, failures: Vec<Failure>) {
        let verdict = failures.first().map(|failure| failure.verdict);
        let is_further_wrong_result = self.ended_by == Some(Verdict::Safety) && verdict == self.ended_by;
        if self.ended_by.is_none() || is_further_wrong_result && self.failures.len() < MAX_FAILURES {
            let earlier = std::mem::replace(&mut self.ended_by, verdict);
            assert!(earlier.is_none() || earlier == verdict, "the verdict that ends a run stays");
            self.add(failures);
        }
    }
}

impl RunEvidence {
    pub(super) fn new(world: World, setup: Rc<RunSetup>) -> Self {
        Self { world, setup, state: RefCell::default() }
    }

    /// Counts an event that some run of a campaign must reach. A `count` of 0 only declares it.
    pub fn count_event(&self, event: &str, count: u64) {
        *self.state.borrow_mut().collected.seen.entry(event.into()).or_default() += count;
    }

    /// Ends the run with a violation.
    pub fn end(&self, verdict: Verdict, violation: Violation) {
        self.end_with(vec![Failure::new(verdict, violation)]);
    }

    /// Ends the run because the test itself is wrong.
    pub fn end_broken(&self, claim: &str, witness: impl Into<String>) {
        self.end(Verdict::Broken, Violation::new("harness", claim, witness));
    }

    /// Ends the run with the failures of one violation.
    pub(crate) fn end_with(&self, failures: Vec<Failure>) {
        let Some(first) = failures.first() else { return };
        if self.state.borrow().is_diagnosing {
            return;
        }
        let message = format!("{}: {}", first.violation.claim, first.violation.witness);
        // Look for clues only once, and only if the system under test has misbehaved.
        let diagnose = if first.is_of_system() { self.state.borrow_mut().diagnose.take() } else { None };
        if let Some(diagnose) = diagnose {
            let clues = diagnose(first);
            self.state.borrow_mut().collected.clues.extend(clues);
        }
        self.state.borrow_mut().add_ending(failures);
        self.world.fail(message);
    }

    /// Reports a violation after which the system can continue. The run ends unless the user has listed all its
    /// failures as known, since those must not hide a later one.
    pub fn report(&self, mut failures: Vec<Failure>) {
        for failure in &mut failures {
            failure.add_fault(self.state.borrow().collected.facts.swept_fault.as_ref());
        }
        if failures.iter().all(|failure| self.setup.options.continues_after(failure)) {
            self.state.borrow_mut().add(failures);
        } else {
            self.end_with(failures);
        }
    }

    /// Makes the fault of a sweep part of the ids of all later failures. A power loss that only exposes it does not count.
    pub(crate) fn note_swept_fault(&self, fault: crate::outcome::SweptFault) {
        self.state.borrow_mut().collected.facts.swept_fault.get_or_insert(fault);
    }

    /// Gives later failures the fault `none`, so that a known failure after a fault cannot hide one without a fault.
    pub fn note_survey(&self) {
        self.note_swept_fault(crate::outcome::SweptFault { kind: "none".into(), site: None });
    }

    /// Sets the callback that examines the programs when a failure ends the run.
    pub fn diagnose_with(&self, diagnose: impl FnOnce(&Failure) -> Vec<Clue> + 'static) {
        self.state.borrow_mut().diagnose = Some(Box::new(diagnose));
    }

    /// Runs `check` when the run is over, however it ended.
    pub fn add_final_check(&self, check: impl FnOnce() -> Vec<Failure> + 'static) {
        self.state.borrow_mut().final_checks.push(Box::new(check));
    }

    /// Checks an invariant after every step that calls `notify_watchers`. Its first violation ends the run.
    #[track_caller]
    pub fn watch_probes(self: &Rc<Self>, check: impl Fn() -> Result<(), Violation> + 'static) {
        self.world.watch_notified("story", self.recording_invariant(check));
    }

    /// Wraps an invariant for the simulator, which takes only a message, so that the full violation is recorded too.
    pub(crate) fn recording_invariant(
        self: &Rc<Self>,
        check: impl Fn() -> Result<(), Violation> + 'static,
    ) -> impl Fn() -> Result<(), String> + 'static {
        let evidence = self.clone();
        move || {
            check().map_err(|violation| {
                let message = format!("{}: {}", violation.claim, violation.witness);
                evidence.note_ending(Verdict::Safety, violation);
                message
            })
        }
    }

    /// Records the violation with which the simulator itself ends the run.
    pub(crate) fn note_ending(&self, verdict: Verdict, violation: Violation) {
        self.state.borrow_mut().add_ending(vec![Failure::new(verdict, violation)]);
    }

    pub(crate) fn end_inconclusive(&self, reason: &str) {
        self.state.borrow_mut().collected.inconclusive.get_or_insert_with(|| reason.to_owned());
        self.world.fail(format!("inconclusive: {reason}"));
    }

    /// Begins to log the writes to the disks of these groups of replicas.
    pub(crate) fn watch_disks(&self, groups: &[Vec<NodeId>]) {
        let logs = |group: &Vec<NodeId>| group.iter().map(|node| self.world.write_log(*node)).collect();
        let since = self.world.now().as_nanos() as u64;
        self.state.borrow_mut().disks = ServerDisks { groups: groups.iter().map(logs).collect(), since };
    }

    pub(crate) fn disks(&self) -> ServerDisks {
        self.state.borrow().disks.clone()
    }

    pub(crate) fn ended_by(&self) -> Option<Verdict> {
        self.state.borrow().ended_by
    }

    pub(crate) fn is_inconclusive(&self) -> bool {
        self.state.borrow().collected.inconclusive.is_some()
    }

    /// Takes the failures so far, and the checks that may find more.
    pub(crate) fn take_failures(&self) -> (Vec<Failure>, Vec<FinalCheck>) {
        let state = &mut *self.state.borrow_mut();
        (take(&mut state.failures), take(&mut state.final_checks))
    }

    pub(crate) fn take_collected(&self) -> CollectedEvidence {
        take(&mut self.state.borrow_mut().collected)
    }

    pub(super) fn clear(&self) {
        self.state.take();
    }
}
