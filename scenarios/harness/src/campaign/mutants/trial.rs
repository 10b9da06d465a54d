//! Switches mutants on, one at a time, and repeats the runs that reach them.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};
use stormglass_checker::Sort;

use super::saved::MutantResult;
use super::{Mutant, SavedResults, SurveyRun};
use crate::campaign::{Pool, RunRequest};
use crate::outcome::{RunResult, Verdict};
use crate::support::CommandError;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct TestedMutant {
    #[serde(flatten)]
    pub(crate) mutant: Mutant,
    #[serde(flatten)]
    pub(crate) answer: MutantResult,
}

/// The runs of one mutant.
struct MutantTrial {
    /// Its index among all mutants.
    mutant: usize,
    /// The runs to repeat, by their index, and how many of them are done.
    plan: Vec<usize>,
    done: usize,
    /// The number of runs that differed from the same run without the mutant.
    changed: usize,
    undecided: usize,
}

/// Tries each mutant in at most `most` runs. The answers do not depend on the order in which workers finish.
pub(crate) fn trials(
    pool: &mut Pool,
    mutants: Vec<Mutant>,
    runs: &[SurveyRun],
    most: usize,
    saved: &mut SavedResults,
    step: &dyn Fn(usize),
) -> Result<Vec<TestedMutant>, CommandError> {
    let saved_answer =
        |mutant: &Mutant| if mutant.accepted.is_none() { saved.answer(mutant.number) } else { None };
    let mut answers: Vec<Option<MutantResult>> = mutants.iter().map(saved_answer).collect();
    let mut trials = Vec::new();
    for (index, mutant) in
        mutants.iter().enumerate().filter(|(index, _)| answers[*index].is_none()).collect::<Vec<_>>()
    {
        let plan = if mutant.accepted.is_some() { Vec::new() } else { plan(runs, mutant.number, most) };
        match (&mutant.accepted, plan.is_empty()) {
            (Some(_), _) => answers[index] = Some(MutantResult::Accepted),
            (None, true) => answers[index] = Some(MutantResult::Unreached),
            (None, false) => {
                trials.push(MutantTrial { mutant: index, plan, done: 0, changed: 0, undecided: 0 })
            }
        }
    }
    // Report as progress the mutants that need no runs.
    step(mutants.len() - trials.len());
    let waiting: RefCell<VecDeque<usize>> = RefCell::new((0..trials.len()).collect());
    let (trials, failed) = (RefCell::new(trials), RefCell::new(None));
    let mut next = || {
        if failed.borrow().is_some() {
            return None;
        }
        let tag = waiting.borrow_mut().pop_front()?;
        let trial = &trials.borrow()[tag];
        let run = &runs[trial.plan[trial.done]];
        let request = RunRequest::new(&run.story, run.seed, None).under(run.schedule);
        Some(RunRequest {
            tag,
            mutant: Some(mutants[trial.mutant].number),
            max_events: Some(event_limit(run)),
            cpu_limit: Some(cpu_limit(run)),
            ..request
        })
    };
    pool.drive(&mut next, &mut |request, outcome| {
        let trial = &mut trials.borrow_mut()[request.tag];
        match trial.answer(runs, outcome) {
            // Finish this mutant first, since an interruption loses the runs of all unfinished mutants.
            None => waiting.borrow_mut().push_front(request.tag),
            Some(answer) => {
                if let Err(error) = saved.add(mutants[trial.mutant].number, &answer) {
                    failed.borrow_mut().get_or_insert(error);
                }
                answers[trial.mutant] = Some(answer);
                step(1);
            }
        }
    })?;
    if let Some(error) = failed.into_inner() {
        return Err(error);
    }
    let tried = mutants.into_iter().zip(answers);
    Ok(tried.filter_map(|(mutant, answer)| Some(TestedMutant { mutant, answer: answer? })).collect())
}

impl MutantTrial {
    /// Records the outcome of the latest run. Returns the result once it is known.
    fn answer(&mut self, runs: &[SurveyRun], outcome: RunResult) -> Option<MutantResult> {
        let run = &runs[self.plan[self.done]];
        self.done += 1;
        if matches!(outcome.verdict, Verdict::Safety | Verdict::Liveness) {
            return Some(MutantResult::Noticed {
                check: outcome.violation().map(crate::Violation::portable_signature).unwrap_or_default(),
                story: outcome.story,
                seed: outcome.seed,
                schedule: run.schedule,
                runs: self.done,
            });
        }
        // An error of Stormglass itself says nothing about the system either.
        let is_undecided = matches!(outcome.verdict, Verdict::Undecided | Verdict::Broken);
        self.undecided += usize::from(is_undecided);
        self.changed += usize::from(!is_undecided && outcome.digest != run.digest);
        if self.done < self.plan.len() {
            return None;
        }
        let mut stories: Vec<String> = self.plan.iter().map(|run| runs[*run].story.clone()).collect();
        stories.sort();
        stories.dedup();
        let Self { done: runs, changed, undecided, .. } = *self;
        Some(MutantResult::Unnoticed { stories, runs, changed, undecided })
    }
}

/// Returns up to `most` runs that reach a mutant, round-robin over the stories and fastest first: another
/// story finds more than another seed.
fn plan(runs: &[SurveyRun], mutant: u32, most: usize) -> Vec<usize> {
    let mut seeds: BTreeMap<&str, usize> = BTreeMap::new();
    let reaching = runs.iter().enumerate().filter(|(_, run)| run.reached.binary_search(&mutant).is_ok());
    let mut plan: Vec<(usize, u64, usize)> = reaching
        .map(|(index, run)| {
            let round = seeds.entry(&run.story).or_default();
            *round += 1;
            (*round, run.events, index)
        })
        .collect();
    plan.order();
    plan.into_iter().take(most).map(|(.., index)| index).collect()
}

/// Returns the number of events after which a run with a mutant counts as endless.
fn event_limit(run: &SurveyRun) -> u64 {
    20 * run.events + 100_000
}

/// Returns the CPU time, in seconds, after which a run with a mutant counts as hanging.
fn cpu_limit(run: &SurveyRun) -> u64 {
    (20 * run.cpu_ms).div_ceil(1000).max(2)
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
