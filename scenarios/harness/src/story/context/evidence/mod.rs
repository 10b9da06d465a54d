//! Owns what a run has found: its failures, the facts for its verdict, and the material for its reports.
//!
//! Stories, front ends and the phases of a cluster test add to it. `run/mod.rs` takes it when the world has ended.

pub(crate) mod for_reports;
mod stalls;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::rc::Rc;

use futures::future::LocalBoxFuture;
use stormglass_sim::{NodeId, World};

use super::RunSetup;
use crate::history::dispute::Dispute;
use crate::outcome::verdict::{self, Evidence};
use crate::outcome::{
    Clue, EventCounts, Examination, Failure, MissingEvidence, RehearsalStep, Verdict, Violation, excerpt,
};

/// The number of failures beyond which the last step of a run adds no further ones.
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
    /// For each process of the evidence, a callback that returns the last error of its current execution.
    last_errors: BTreeMap<usize, Box<dyn Fn() -> Option<String>>>,
    /// Whether stuck programs are being asked for diagnostics. That may kill one, which must not change the verdict.
    is_diagnosing: bool,
    final_checks: Vec<FinalCheck>,
    /// The server that the trace shows as the leader.
    shown_leader: Option<NodeId>,
    collected: CollectedEvidence,
}

/// What [`RunEvidence`] hands over for the result of the run.
#[derive(Default)]
pub(crate) struct CollectedEvidence {
    pub(crate) facts: Evidence,
    pub(crate) clues: Vec<Clue>,
    /// Why the run is inconclusive, if it is.
    pub(crate) inconclusive: Option<String>,
    pub(crate) seen: EventCounts,
    pub(crate) weather: Vec<String>,
    /// The first lies, and the number of all.
    pub(crate) lies: (Vec<String>, usize),
    pub(crate) examination: Examination,
    pub(crate) dispute: Option<Dispute>,
    /// The file for `--history`.
    pub(crate) history: Option<String>,
    /// Whether another history of the story replaces that file if it is violated.
    pub(crate) prefers_violated_history: bool,
}

impl EvidenceState {
    fn add(&mut self, failures: Vec<Failure>) {
        self.failures
            .extend(failures.into_iter().filter(|failure| self.signatures.insert(failure.identity.key())));
        assert!(self.failures.len() <= self.signatures.len(), "each failure has its own signature");
    }

    /// Adds the failures of a violation that ends the run. The current step still finishes, and may
    /// find more wrong results. Anything else that it reports is an effect of the ending.
    fn end_with(&mut self, failures: Vec<Failure>) {
        let verdict = failures.first().map(|failure| failure.verdict);
        let is_another =
            [self.ended_by, verdict] == [Some(Verdict::Safety); 2] && self.failures.len() < MAX_FAILURES;
        if self.ended_by.is_none() || is_another {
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

    /// Calls `update` with the facts from which the verdict is computed. This also works from a final check.
    pub fn record<R>(&self, update: impl FnOnce(&mut Evidence) -> R) -> R {
        update(&mut self.state.borrow_mut().collected.facts)
    }

    /// Adds a note to the result. Campaigns group notes by their text, so leave out values and times.
    pub fn note(&self, text: impl Into<String>) {
        self.record(|facts| facts.note(text));
    }

    /// Records that the run lacks this evidence for a pass.
    pub fn add_gap(&self, gap: MissingEvidence) {
        self.record(|facts| facts.add_gap(gap));
    }

    /// Records that the run cannot pass unless this check runs.
    pub fn request_check(&self, check: &str) {
        self.record(|facts| facts.request_check(check));
    }

    pub(crate) fn check_ran(&self, check: &str) {
        self.record(|facts| facts.check_ran(check));
    }

    /// Counts an error of an operation, an action or another `subject`.
    pub fn quote_error(&self, subject: &str, text: &str) {
        self.record(|facts| facts.quote_error(subject, text));
    }

    /// Counts an event that some run of a campaign must reach. A `count` of 0 only declares it.
    pub fn count_event(&self, event: &str, count: u64) {
        *self.state.borrow_mut().collected.seen.entry(event.into()).or_default() += count;
    }

    /// Adds a warning to the result of a rehearsal, unless it is already there.
    pub(crate) fn warn(&self, text: String) {
        let warnings = &mut self.state.borrow_mut().collected.examination.warnings;
        if !warnings.contains(&text) {
            warnings.push(text);
        }
    }

    /// Adds a request and its answer to the transcript of a rehearsal.
    pub(crate) fn transcribe(&self, request: &str, answer: &str, ok: bool) {
        let step = RehearsalStep { request: request.into(), answer: excerpt(answer), ok };
        self.examination(|found| found.transcript.push(step));
    }

    /// Runs `step` and transcribes its output. If the run ends first, the transcript says so.
    pub(crate) async fn transcribe_step(&self, request: &str, step: impl Future<Output = String>) {
        self.transcribe(request, "the run ended here", false);
        let output = step.await;
        self.examination(|found| found.transcript.pop());
        self.transcribe(request, &output, true);
    }

    /// Calls `act` with the measurements by which a run is compared with its rehearsal.
    pub(crate) fn examination<R>(&self, act: impl FnOnce(&mut Examination) -> R) -> R {
        act(&mut self.state.borrow_mut().collected.examination)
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
        let diagnose = self.state.borrow_mut().diagnose.take_if(|_| first.is_of_system());
        let clues = diagnose.map(|diagnose| diagnose(first)).unwrap_or_default();
        self.state.borrow_mut().collected.clues.extend(clues);
        self.state.borrow_mut().end_with(failures);
        self.world.fail(message);
    }

    /// Reports a violation after which the system can continue. The run ends unless all its failures
    /// are known, so that a known failure does not hide a later one.
    pub fn report(&self, failures: Vec<Failure>) {
        if failures.iter().all(|failure| self.setup.options.knows(failure)) {
            self.state.borrow_mut().add(failures);
        } else {
            self.end_with(failures);
        }
    }

    /// Sets the callback that examines the programs when a failure ends the run.
    pub fn diagnose_with(&self, diagnose: impl FnOnce(&Failure) -> Vec<Clue> + 'static) {
        self.state.borrow_mut().diagnose = Some(Box::new(diagnose));
    }

    /// Runs `check` when the run is over, however it ended.
    pub fn add_final_check(&self, check: impl FnOnce() -> Vec<Failure> + 'static) {
        self.state.borrow_mut().final_checks.push(Box::new(check));
    }

    /// Checks an invariant of what probes have observed, after every step in which one observed something. Its first
    /// violation ends the run.
    #[track_caller]
    pub fn watch_probes(self: &Rc<Self>, check: impl Fn() -> Result<(), Violation> + 'static) {
        self.world.watch_notified("story", self.recorded(check));
    }

    /// Returns a check that records the violation for the outcome.
    pub(crate) fn recorded(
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
        self.state.borrow_mut().end_with(vec![Failure::new(verdict, violation)]);
    }

    pub(crate) fn end_inconclusive(&self, reason: &str) {
        self.state.borrow_mut().collected.inconclusive.get_or_insert_with(|| reason.to_owned());
        self.world.fail(format!("inconclusive: {reason}"));
    }

    /// Returns whether some node has not recovered yet, but may do so with more time.
    pub fn is_recovering(&self) -> bool {
        self.record(|facts| verdict::is_recovering(facts))
    }

    /// Returns whether ending the run now would report a failed node. If so, later phases can be skipped.
    pub fn has_failed_node(&self) -> bool {
        self.record(|facts| verdict::has_failed_node(facts))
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
