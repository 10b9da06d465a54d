//! Tests the reduction of runs, and that mistakes in it are detected.
#![expect(clippy::disallowed_types, reason = "the listener runs outside the world")]

mod costly;
mod lies;
mod shorter_run;

use std::cell::Cell;
use std::rc::Rc;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use stormglass_sim::chance::{Decision, DecisionListener, Overrides, Redraw};
use stormglass_sim::task::spawn;
use stormglass_sim::time::sleep;

use super::candidates::{Candidates, FoundIndex, RecordedRun};
use super::goal::ShrinkGoal;
use super::part::{RunPart, is_independent};
use super::{CandidateCost, Minimality, RunSize, ShrinkResult, search};
use crate::campaign::{Recipe, RunRequest};
use crate::outcome::{RunResult, Verdict};
use crate::run;
use crate::support::CommandError;
use crate::{Stage, Story};

/// Fails because of two of its twelve steps and a crash. With only one of the steps it has another failure,
/// which a reduction must not confuse with the first.
async fn two_failures(stage: Stage) {
    let mut done = Vec::new();
    for step in stage.each("c1", 0..12) {
        done.push(step);
        sleep(Duration::from_millis(1)).await;
    }
    let crashed = (0..4).filter(|_| stage.fault_enabled("crash")).count() > 0;
    match (done.contains(&3), done.contains(&7)) {
        (true, true) if crashed => stage.fail("three and seven do not meet", ""),
        (true, false) => stage.fail("three is never alone", ""),
        _ => {}
    }
}

/// A bug that a test plants in the shrinker, to show that `check` detects it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ShrinkerBug {
    None,
    AcceptsOtherFailures,
    AcceptsPassingRuns,
    RemovesNothing,
    RemovesTheNext,
    OmitsADecision,
    EndsTooEarly,
}

/// The budget in runs.
const BUDGET: u64 = 2000;

/// The most events of a run.
const MAX_EVENTS: u64 = 100_000;

/// Runs candidates in this process.
struct LocalCandidates {
    story: Story,
    recipe: Recipe,
    max_events: Option<u64>,
    failure: ShrinkGoal,
    mistake: ShrinkerBug,
    runs: u64,
    left: u64,
    reserved: u64,
}

impl LocalCandidates {
    /// Creates the candidates for the failure of this recipe.
    fn new(story: Story, request: impl Into<RunRequest>) -> LocalCandidates {
        let request = request.into();
        let failure = ShrinkGoal::of(&run::once(&story, &request, None)).expect("it fails");
        LocalCandidates {
            story,
            recipe: request.recipe,
            max_events: request.limits.max_events,
            failure,
            mistake: ShrinkerBug::None,
            runs: 0,
            left: BUDGET,
            reserved: 0,
        }
    }

    fn run(&mut self, overrides: &Overrides) -> (RunResult, Vec<Decision>) {
        self.runs += 1;
        self.left = self.left.saturating_sub(1);
        let recipe = Recipe { overrides: overrides.clone(), ..self.recipe.clone() };
        let decisions: Arc<Mutex<Vec<Decision>>> = Arc::default();
        let received = decisions.clone();
        let listener = DecisionListener::new(move |decision| received.lock().unwrap().push(decision.clone()));
        let completed =
            run::once(&self.story, &recipe.request().within_events(self.max_events), Some(listener));
        (completed, std::mem::take(&mut decisions.lock().unwrap()))
    }
}

impl Candidates for LocalCandidates {
    fn base_recipe(&mut self) -> &mut Recipe {
        &mut self.recipe
    }

    fn goal(&self) -> ShrinkGoal {
        self.failure.clone()
    }

    fn first_accepted(&mut self, _: &[Recipe], _: f64, _: &mut dyn FnMut(RecordedRun) -> bool) -> FoundIndex {
        unreachable!("these stories have no storm")
    }

    fn switch_to(&mut self, _: &RecordedRun) -> Result<(), CommandError> {
        unreachable!("these stories have no storm")
    }

    fn first_failing(&mut self, count: usize, candidate: &dyn Fn(usize) -> Overrides) -> FoundIndex {
        let accepts = |here: &mut LocalCandidates, overrides: &Overrides| {
            let outcome = here.run(overrides).0;
            match here.mistake {
                ShrinkerBug::AcceptsOtherFailures => outcome.verdict.is_failure(),
                ShrinkerBug::AcceptsPassingRuns => true,
                ShrinkerBug::RemovesNothing => false,
                _ => here.failure.matches_within(&outcome, here.max_events),
            }
        };
        let left = (self.runs_left() as usize).min(count);
        let found = (0..left).find(|nth| accepts(self, &candidate(*nth)));
        let removes_next = self.mistake == ShrinkerBug::RemovesTheNext;
        Ok(found.map(|found| if removes_next { (found + 1) % count } else { found }))
    }

    fn record(&mut self, overrides: &Overrides) -> Result<(RunResult, Vec<Decision>), CommandError> {
        let (outcome, decisions) = self.run(overrides);
        let is_complete = self.max_events.is_none_or(|max| outcome.events <= max);
        assert!(is_complete || outcome.verdict != Verdict::Safety, "it was cut off");
        Ok((outcome, decisions))
    }

    fn end_at(&mut self, overrides: &Overrides, until_ns: u64) -> Result<bool, CommandError> {
        let before = self.recipe.until_ns.replace(until_ns);
        let outcome = self.run(overrides).0;
        let fails = self.failure.matches(&outcome) || self.mistake == ShrinkerBug::EndsTooEarly;
        if !fails {
            self.recipe.until_ns = before;
        }
        Ok(fails)
    }

    fn limit_events(&mut self, events: Option<u64>) {
        self.max_events = events.or(Some(MAX_EVENTS));
    }

    fn spent(&self) -> f64 {
        self.runs as f64 / (self.runs + self.left) as f64
    }

    fn runs(&self) -> u64 {
        self.runs
    }

    fn reserve(&mut self, runs: u64) {
        self.reserved = runs;
    }

    fn runs_left(&self) -> u64 {
        self.left.saturating_sub(self.reserved)
    }
}

fn recipe() -> Recipe {
    Recipe::of_seed("test/two_failures", 1, None)
}

fn shrink(mistake: ShrinkerBug) -> (LocalCandidates, ShrinkResult) {
    shrink_from(mistake, Overrides::default())
}

fn shrink_from(mistake: ShrinkerBug, overrides: Overrides) -> (LocalCandidates, ShrinkResult) {
    let story = Story::new("test/two_failures", "c", two_failures);
    let mut here = LocalCandidates { mistake, ..LocalCandidates::new(story, recipe()) };
    here.recipe.overrides = overrides;
    let mut shrunk = search(&mut here, CandidateCost::Low, &mut |_| ())
        .expect("a run in this process cannot fail to start");
    if mistake == ShrinkerBug::OmitsADecision {
        for points in shrunk.finding.recipe.overrides.points.values_mut() {
            _ = points.pop_first();
        }
    }
    (here, shrunk)
}

/// Checks a result: the run must have the same failure, and not without any one of its faults and steps.
fn check(here: &mut LocalCandidates, shrunk: &ShrinkResult) -> Result<(), String> {
    let overrides = &shrunk.finding.recipe.overrides;
    let (outcome, decisions) = here.run(overrides);
    if !here.failure.matches(&outcome) {
        return Err(format!("it has another failure: {:?}", outcome.signature()));
    }
    if shrunk.after != RunSize::of(&decisions) {
        return Err(format!("the size is {}, but the run has {}", shrunk.after, RunSize::of(&decisions)));
    }
    let is_single = |decision: &&Decision| {
        RunPart::of(&decision.stream).has_single_decisions() && is_independent(decision)
    };
    for decision in decisions.iter().filter(is_single).filter(|decision| decision.value != decision.calm) {
        let mut less = overrides.clone();
        less.set(decision.stream.clone(), decision.index, decision.calm);
        let outcome = here.run(&less).0;
        if here.failure.matches(&outcome) {
            return Err(format!("decision {} of {} is unnecessary", decision.index, decision.stream));
        }
    }
    Ok(())
}

#[test]
fn the_result_has_the_same_failure_and_nothing_unnecessary() {
    let (mut here, shrunk) = shrink(ShrinkerBug::None);
    assert_eq!(check(&mut here, &shrunk), Ok(()));
    assert_eq!(shrunk.after.to_string(), "one crash, two operations");
    assert!(shrunk.minimal == Minimality::Everything && shrunk.runs < 60, "{} runs", shrunk.runs);
}

/// Findings of earlier versions, and those of `explain`, have redraws.
#[test]
fn a_run_with_a_redraw_is_reduced_as_far() {
    let story = Story::new("test/two_failures", "c", two_failures);
    let failure = ShrinkGoal::of(&run::once(&story, &recipe().request(), None)).expect("it fails");
    let redrawn = |salt| Overrides { redraws: vec![Redraw { after: 9, salt }], ..Overrides::default() };
    let fails = |salt: &u64| {
        let recipe = Recipe { overrides: redrawn(*salt), ..recipe() };
        failure.matches(&run::once(&story, &recipe.request(), None))
    };
    for salt in (0..).filter(fails).take(5) {
        let (mut here, shrunk) = shrink_from(ShrinkerBug::None, redrawn(salt));
        assert_eq!(check(&mut here, &shrunk), Ok(()));
        assert_eq!(shrunk.after.to_string(), "one crash, two operations");
        assert!(shrunk.finding.recipe.overrides.redraws.is_empty());
    }
}

/// Returns which of two tasks runs first.
async fn first_task() -> u64 {
    let first = Rc::new(Cell::new(None));
    let tasks = [1, 2].map(|task| {
        let first = first.clone();
        spawn(async move { first.set(first.get().or(Some(task))) })
    });
    for task in tasks {
        task.await.unwrap();
    }
    first.get().unwrap()
}

/// Fails if the second task wins enough races. If it also wins the first race, the failure needs step 3 as well.
async fn many_choices(stage: Stage) {
    let steps: Vec<usize> = stage.each("c1", 0..12).collect();
    let first = first_task().await == 2;
    let mut others = 0;
    for _ in 0..250 {
        others += usize::from(first_task().await == 2);
    }
    if others >= NEEDED && (!first || steps.contains(&3)) {
        stage.fail("all of them are needed", "");
    }
}

/// The number of choices that the failure of `many_choices` needs.
const NEEDED: usize = 116;

#[test]
fn without_budget_for_the_schedule_the_environment_is_still_reduced() {
    let story = Story::new("test/needed", "c", many_choices);
    let recipe = Recipe { story: "test/needed".into(), ..recipe() };
    let mut here = LocalCandidates { left: 400, ..LocalCandidates::new(story, recipe) };
    let shrunk = search(&mut here, CandidateCost::Low, &mut |_| ()).expect("it runs here");
    assert_eq!(shrunk.minimal, Minimality::Operations, "{} runs", shrunk.runs);
    assert_eq!(shrunk.after.to_string(), format!("{NEEDED} choices of the schedule"));
}

#[test]
fn mistakes_in_the_reduction_are_detected() {
    use ShrinkerBug::*;
    for mistake in [
        AcceptsOtherFailures,
        AcceptsPassingRuns,
        RemovesNothing,
        RemovesTheNext,
        OmitsADecision,
        EndsTooEarly,
    ] {
        let (mut here, shrunk) = shrink(mistake);
        assert!(check(&mut here, &shrunk).is_err(), "{mistake:?}: {}", shrunk.after);
    }
}
