//! Tests the search for a shorter run, on stories whose decisions cannot be removed one by one.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_sim::time::sleep;

use super::super::search::Shrinker;
use super::super::shorter_run::MAX_SINGLE_DECISIONS;
use super::{LocalCandidates, MAX_EVENTS, ShrinkGoal, first_task, recipe};
use crate::campaign::Recipe;
use crate::outcome::{Verdict, Violation};
use crate::run;
use crate::{Stage, Story};

/// Every choice of the schedule changes everything after it. One in thirty runs fails.
async fn chaotic(stage: Stage) {
    walk(&stage, 10, 600).await;
}

/// Like `chaotic`, but does not end.
async fn endless(stage: Stage) {
    walk(&stage, u64::MAX, usize::MAX).await;
}

/// Hashes the winners of `steps` races, and fails as soon as the top 14 bits of the hash equal `failing`.
async fn walk(stage: &Stage, failing: u64, steps: usize) {
    let mut at = 1_u64;
    for step in 0..steps {
        at = mix(at, first_task().await);
        if at >> 50 == failing {
            stage.fail("it never comes to ten", format!("step {step}"));
        }
        sleep(Duration::from_millis(1)).await;
    }
}

const fn mix(at: u64, with: u64) -> u64 {
    let at = (at ^ with).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    (at ^ at >> 31).wrapping_mul(0xbf58_476d_1ce4_e5b9)
}

#[test]
fn a_shorter_run_is_found_where_single_decisions_cannot_be_calmed() {
    let story = Story::new("test/chaotic", "c", chaotic);
    let recipe = Recipe { story: "test/chaotic".into(), seed: 466, ..recipe() };
    let mut here = LocalCandidates::new(story, recipe);
    let progress = &mut |_: &_| ();
    let mut search = Shrinker::new(&mut here, progress).expect("it runs here");
    let (long, remaining) = (search.outcome.at_ns, search.count_removable());
    let original = search.redraw_point();
    search.find_shorter(&original).expect("one in thirty fails, of two hundred");
    assert!(
        remaining > MAX_SINGLE_DECISIONS && search.outcome.at_ns < long / 2,
        "{remaining}: {long} became {}",
        search.outcome.at_ns
    );
    let Shrinker { overrides, decisions, .. } = search;
    assert!(overrides.redraws.is_empty(), "each decision has an override");
    let (outcome, again) = here.run(&overrides);
    assert!(here.failure.matches(&outcome) && again == decisions);
    assert_eq!(here.max_events, Some(MAX_EVENTS), "a later failure is the same failure, too");
}

/// Like `chaotic`, but the violation is found after the run.
async fn checked_at_end(stage: Stage) {
    let (mut at, reached) = (1_u64, Rc::new(Cell::new(false)));
    let result = reached.clone();
    stage.check_at_end(move || {
        result.get().then(|| (Verdict::Safety, Violation::new("history", "it never comes to ten", "it did")))
    });
    for _ in 0..600 {
        at = mix(at, first_task().await);
        reached.set(reached.get() || at >> 50 == 10);
        sleep(Duration::from_millis(1)).await;
    }
    for _ in 0..at % 100 {
        sleep(Duration::from_millis(1)).await;
    }
}

/// The history of a run that is cut off is checked, too.
#[test]
fn a_run_that_was_cut_off_does_not_count_as_shorter() {
    let story = Story::new("test/checked", "c", checked_at_end);
    let request =
        |seed| Recipe::of_seed("test/checked", seed, None).request().within_events(Some(MAX_EVENTS));
    let ran = |seed: u64| run::once(&story, &request(seed), None);
    let seed = (0..).find(|seed| ShrinkGoal::of(&ran(*seed)).is_ok()).unwrap();
    let mut here = LocalCandidates::new(story.clone(), request(seed));
    let progress = &mut |_: &_| ();
    let mut search = Shrinker::new(&mut here, progress).expect("it runs here");
    let original = search.redraw_point();
    assert!(search.count_removable() > MAX_SINGLE_DECISIONS && search.find_shorter(&original).is_ok());
    let Shrinker { overrides, outcome, .. } = search;
    assert_eq!(here.run(&overrides).0.events, outcome.events, "as many without a limit");
}

/// The failure is that the run reaches its limit of events. With a lower limit every run would have it.
#[test]
fn no_shorter_run_is_sought_if_the_run_does_not_end() {
    let story = Story::new("test/endless", "c", endless);
    let request = Recipe::of_seed("test/endless", 1, None).request().within_events(Some(MAX_EVENTS));
    let mut here = LocalCandidates::new(story, request);
    let progress = &mut |_: &_| ();
    let mut search = Shrinker::new(&mut here, progress).expect("it runs here");
    let original = search.redraw_point();
    assert!(search.count_removable() > MAX_SINGLE_DECISIONS && search.find_shorter(&original).is_ok());
    assert_eq!((here.runs, here.max_events), (1, Some(MAX_EVENTS)));
}
