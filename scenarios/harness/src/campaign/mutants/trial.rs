//! Switches mutants on, one at a time, and repeats the runs that reach them.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};

use serde::Serialize;
use stormglass_checker::Sort;

use super::{Mutant, MutantResult, SavedResults, SurveyRun, UnnoticedRuns};
use crate::campaign::{Pool, Recipe, RunRequest};
use crate::outcome::{RunResult, Verdict};
use crate::support::CommandError;

/// A run with a mutant counts as endless once it takes this many times the events or the CPU time of the run without.
const MAX_SLOWDOWN: u64 = 20;

/// The allowances for short runs.
const EXTRA_EVENTS: u64 = 100_000;
const MIN_CPU_SECONDS: u64 = 2;

#[derive(Serialize)]
pub(crate) struct TestedMutant {
    #[serde(flatten)]
    pub(crate) mutant: Mutant,
    #[serde(flatten)]
    pub(crate) answer: MutantResult,
}

struct MutantTrial {
    /// The runs to repeat, as indices into the survey.
    plan: Vec<usize>,
    so_far: UnnoticedRuns,
}

/// Tries each mutant in at most `max_runs` runs of the survey, and calls `on_done` with the number of mutants that were
/// just finished. The runs of one mutant are sequential, so the results do not depend on the number of workers.
pub(crate) fn trials(
    pool: &mut Pool,
    mutants: Vec<Mutant>,
    survey: &[SurveyRun],
    max_runs: usize,
    saved: &mut SavedResults,
    on_done: &dyn Fn(usize),
) -> Result<Vec<TestedMutant>, CommandError> {
    let mut answers = vec![None; mutants.len()];
    // The mutants that need runs, by their index, which is also the tag of their requests.
    let mut waiting = VecDeque::new();
    for (index, mutant) in mutants.iter().enumerate() {
        let plan = plan(survey, mutant.number, max_runs);
        if mutant.accepted.is_some() {
            answers[index] = Some(MutantResult::Accepted);
        } else if let Some(answer) = saved.answer(mutant.number) {
            answers[index] = Some(answer);
        } else if plan.is_empty() {
            answers[index] = Some(MutantResult::Unreached);
        } else {
            waiting.push_back((index, MutantTrial { plan, so_far: UnnoticedRuns::default() }));
        }
    }
    on_done(mutants.len() - waiting.len());
    let waiting = RefCell::new(waiting);
    let running = RefCell::new(BTreeMap::new());
    let first_error = RefCell::new(None);
    let mut next = || {
        if first_error.borrow().is_some() {
            return None;
        }
        let (tag, trial) = waiting.borrow_mut().pop_front()?;
        let request = trial.request(survey, mutants[tag].number);
        running.borrow_mut().insert(tag, trial);
        Some(request.tagged(tag))
    };
    pool.drive(&mut next, &mut |request, outcome| {
        let Some(mut trial) = running.borrow_mut().remove(&request.tag) else { return };
        let Some(answer) = trial.record(survey, outcome) else {
            // Finish this mutant first, since an interruption loses the runs of all unfinished mutants.
            return waiting.borrow_mut().push_front((request.tag, trial));
        };
        if let Err(error) = saved.add(mutants[request.tag].number, &answer) {
            first_error.borrow_mut().get_or_insert(error);
        }
        answers[request.tag] = Some(answer);
        on_done(1);
    })?;
    if let Some(error) = first_error.into_inner() {
        return Err(error);
    }
    let tried = mutants.into_iter().zip(answers);
    Ok(tried.filter_map(|(mutant, answer)| Some(TestedMutant { mutant, answer: answer? })).collect())
}

impl MutantTrial {
    fn request(&self, survey: &[SurveyRun], mutant: u32) -> RunRequest {
        let original = &survey[self.plan[self.so_far.runs]];
        let recipe = Recipe::of_seed(&original.story, original.seed, None).under(original.schedule);
        let mut request = Recipe { mutant: Some(mutant), ..recipe }.request();
        request.limits.cpu_limit = Some((MAX_SLOWDOWN * original.cpu_ms).div_ceil(1000).max(MIN_CPU_SECONDS));
        request.within_events(Some(MAX_SLOWDOWN * original.events + EXTRA_EVENTS))
    }

    /// Records the outcome of the latest run. Returns the result once it is known.
    fn record(&mut self, survey: &[SurveyRun], outcome: RunResult) -> Option<MutantResult> {
        let original = &survey[self.plan[self.so_far.runs]];
        self.so_far.runs += 1;
        match outcome.verdict {
            Verdict::Safety | Verdict::Liveness => {
                let check = outcome.violation().map(crate::Violation::portable_signature).unwrap_or_default();
                let RunResult { story, seed, .. } = outcome;
                let runs = self.so_far.runs;
                return Some(MutantResult::Noticed { story, seed, schedule: original.schedule, check, runs });
            }
            // An error of Stormglass itself says nothing about the system either.
            Verdict::Undecided | Verdict::Broken => self.so_far.undecided += 1,
            _ => self.so_far.changed += usize::from(outcome.digest != original.digest),
        }
        if self.so_far.runs < self.plan.len() {
            return None;
        }
        let mut stories: Vec<String> = self.plan.iter().map(|index| survey[*index].story.clone()).collect();
        stories.sort();
        stories.dedup();
        Some(MutantResult::Unnoticed(UnnoticedRuns { stories, ..self.so_far }))
    }
}

/// Returns up to `max_runs` runs that reach a mutant, round-robin over the stories and fastest first: another
/// story finds more than another seed.
fn plan(survey: &[SurveyRun], mutant: u32, max_runs: usize) -> Vec<usize> {
    let mut rounds: BTreeMap<&str, usize> = BTreeMap::new();
    let mut candidates = Vec::new();
    for (index, run) in survey.iter().enumerate() {
        if run.reached.binary_search(&mutant).is_ok() {
            let round = rounds.entry(&run.story).or_default();
            *round += 1;
            candidates.push((*round, run.events, index));
        }
    }
    candidates.order();
    candidates.into_iter().take(max_runs).map(|(.., index)| index).collect()
}

#[cfg(test)]
mod tests {
    use stormglass_sim::Schedule;

    use super::*;

    fn run(story: &str, seed: u64, events: u64, reached: &[u32]) -> SurveyRun {
        let (story, reached) = (story.to_owned(), reached.to_vec());
        SurveyRun {
            story,
            seed,
            schedule: Schedule::default(),
            events,
            cpu_ms: 1,
            digest: Some(seed),
            reached,
        }
    }

    #[test]
    fn each_story_runs_once_before_another_seed() {
        let slow = (0..3).map(|seed| run("kv/slow", seed, 100, &[1, 2]));
        let quick = (0..9).map(|seed| run("kv/quick", seed, 30, &[2, 3]));
        let runs: Vec<SurveyRun> = slow.chain(quick).collect();
        assert_eq!(plan(&runs, 2, 6), [3, 0, 4, 1, 5, 2]);
        assert_eq!((plan(&runs, 1, 6), plan(&runs, 4, 6)), (vec![0, 1, 2], vec![]));
    }
}
