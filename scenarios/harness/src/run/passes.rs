//! Compares a run with the rehearsal of its test, if something has not worked after the faults.
//!
//! ```text
//! first pass ── all works ─────────────────────────────────────► result
//!      └─► rehearsal ── that does not work without faults either ► result of the first pass
//!               └─► second pass, which waits for it ────────────► result
//! ```
//! Each of these runs follows from the test and the seed, so the cache changes no result.

use std::collections::BTreeMap;

use super::Unit;
use crate::outcome::{Baseline, Examination, Identity, Pass, RunResult};

/// The seed of the rehearsal that all seeds with the same settings share.
pub(crate) const REHEARSAL_SEED: u64 = 1;

const NO_BASELINE: &str = "some requests fail after the faults, and the rehearsal did not show whether they should work; `rehearse` says why";

const MAX_CACHED: usize = 1000;

/// The baselines that a worker knows, by the JSON of their units.
#[derive(Default)]
pub(crate) struct Rehearsals(BTreeMap<String, Option<Baseline>>);

impl Rehearsals {
    /// Returns the result of a unit. `perform` makes one run.
    pub(crate) fn run(&mut self, unit: &Unit, perform: &mut dyn FnMut(&Unit) -> RunResult) -> RunResult {
        if unit.pass != Pass::Only {
            return perform(unit);
        }
        let mut first = perform(&Unit { pass: Pass::First, ..unit.clone() });
        let Examination { shortfalls, mut repeated, successes, mut has_redirected, .. } =
            std::mem::take(&mut first.examination);
        // The history is complete before actions are repeated and requests redirected, so these cannot have caused its failures.
        let mut identities = first.failures.iter().map(|failure| &failure.identity);
        if identities.all(|it| matches!(it, Identity::History { .. } | Identity::Anomaly { .. })) {
            repeated.clear();
            has_redirected = false;
        }
        if shortfalls.is_empty() && repeated.is_empty() && !has_redirected {
            return first;
        }
        let confirms = |baseline: &Baseline| {
            !(baseline.exceeds(&shortfalls) || has_redirected && baseline.has_failed)
                && repeated.iter().all(|action| baseline.is_repeatable(action))
        };
        let shared = self.baseline(&rehearsal(unit, &first, REHEARSAL_SEED, Pass::REHEARSAL), perform);
        if shared.as_ref().is_some_and(confirms) {
            return first;
        }
        // A story may build another system for each seed, and an action may use something up.
        let most = first.tested.actions.values().map(|it| it.ok + it.unknown + 1).max().unwrap_or(0);
        let thorough = Pass::Rehearsal { repeats: most, operations: successes };
        let pass = match self.baseline(&rehearsal(unit, &first, unit.seed, thorough), perform) {
            Some(baseline) if confirms(&baseline) => return first,
            Some(baseline) => Pass::Second(baseline),
            None => Pass::Only,
        };
        if unit.shows_logs {
            eprintln!("stormglass: the run starts again, and now waits for all that works without faults");
        }
        let has_baseline = pass != Pass::Only;
        let mut second = perform(&Unit { pass, may_branch: false, ..unit.clone() });
        second.tested.notes.extend((!has_baseline).then(|| (NO_BASELINE.to_owned(), 1)));
        RunResult { examination: Examination::default(), ..second }
    }

    fn baseline(&mut self, unit: &Unit, perform: &mut dyn FnMut(&Unit) -> RunResult) -> Option<Baseline> {
        if self.0.len() == MAX_CACHED {
            self.0.clear();
        }
        let key = serde_json::to_string(unit).expect("a rehearsal has no paths");
        let rehearse = || {
            let run = perform(unit);
            let has_failed = run.failures.iter().any(|it| it.verdict.is_failure() && !run.rules.knows(it));
            Some(Baseline { has_failed, ..run.examination.baseline? })
        };
        self.0.entry(key).or_insert_with(rehearse).clone()
    }
}

/// Returns the rehearsal of the system that a run has tested.
fn rehearsal(unit: &Unit, run: &RunResult, seed: u64, pass: Pass) -> Unit {
    let mut rehearsal = Unit {
        pass,
        command: unit.command.clone(),
        mutant: unit.mutant,
        cpu_limit: unit.cpu_limit,
        timeout: unit.timeout,
        memory: unit.memory,
        ..Unit::new(&unit.story, seed, unit.bug.as_deref())
    };
    rehearsal.rules.settings.recalled.clone_from(&run.settings);
    rehearsal.rules.format = unit.rules.format;
    rehearsal.rules.known.clone_from(&unit.rules.known);
    rehearsal
}
