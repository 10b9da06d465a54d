//! Reduces a run of real servers, which takes seconds: there is time for some dozens of candidates.
//!
//! So the largest steps come first: what follows the violation, faults, clients and operations, and only then preemptions,
//! delays and the schedule. Without a fault a real program takes another course, in which the failure recurs only by chance.
//! So a removal that does not keep the failure is tried again with other delays: a *continuation*.

use std::cell::RefCell;
use std::collections::BTreeSet;

use stormglass_sim::chance::{Decision, DecisionKind, Overrides};

use super::candidates::Candidates;
use super::part::{Part, Size, is_fault};
use super::shorter_run::MAX_SINGLE_DECISIONS;
use super::{Search, Shrunk, ddmin};
use crate::support::error::CommandError;
use crate::support::fault_table::FaultName;
use crate::support::streams::{REACTIONS, RandomStream};

/// The number of attempts at each removal of faults, the first without other changes.
const CONTINUATIONS: usize = 3;

/// The number of delays and choices that a continuation changes. All later ones then meet other messages.
const CHANGED: usize = 20;

/// The least virtual time that is kept after the violation, in nanoseconds. In a candidate it may come a little later.
const SLACK: u64 = 1_000_000_000;

/// The moment of a run at which the violation became certain.
#[derive(Clone, Copy)]
pub(crate) struct Moment {
    pub(crate) at_ns: u64,
    /// The number of the last event until then.
    pub(crate) event: u64,
}

pub(super) fn search(
    candidates: &mut dyn Candidates,
    overrides: Overrides,
    progress: &mut dyn FnMut(&Size),
) -> Result<Shrunk, CommandError> {
    let mut search = Search::new(candidates, overrides);
    search.refresh()?;
    search.replace_redraws()?;
    let before = Size::of(&search.decisions);
    progress(&before);
    search.forbid_new_faults();
    search.cut_after_violation()?;
    // Faults of single messages and blocks are too many to begin with one by one.
    let is_small_fault =
        |decision: &Decision| Part::of(&decision.stream) == Part::Fault && is_fault(decision);
    search.calm_together(is_small_fault)?;
    search.remove(|decision| is_fault(decision) && !is_small_fault(decision), CONTINUATIONS, progress)?;
    search.cut_after_violation()?;
    search.remove(is_small_fault, 1, progress)?;
    let faults_finished = !search.candidates.is_exhausted();
    search.remove(
        |decision| Part::of(&decision.stream) == Part::Story && !is_fault(decision),
        1,
        progress,
    )?;
    let environment_finished = !search.candidates.is_exhausted();
    search.remove_stalls()?;
    search.calm_together(|decision| decision.decision_kind() == Some(DecisionKind::Latency))?;
    search.calm_together(|decision| Part::of(&decision.stream) == Part::Schedule)?;
    // Without faults the failure is a race, and these decisions are its cause.
    let is_worthwhile = search.remaining() <= MAX_SINGLE_DECISIONS || !search.decisions.iter().any(is_fault);
    if is_worthwhile {
        let is_timing =
            |decision: &Decision| matches!(Part::of(&decision.stream), Part::Fault | Part::Schedule);
        search.remove(is_timing, 1, progress)?;
    }
    let finished = is_worthwhile && !search.candidates.is_exhausted();
    search.finish(before, finished, environment_finished, faults_finished)
}

impl Search<'_> {
    /// Returns the decisions of the current run that are wanted and not calm.
    pub(super) fn select(&self, is_wanted: impl Fn(&Decision) -> bool) -> Vec<Decision> {
        self.decisions.iter().filter(|it| it.value != it.calm && is_wanted(it)).cloned().collect()
    }

    /// Disables the fault kinds that did not occur in this run. The run itself is unaffected, but a
    /// longer candidate run can no longer gain new kinds of faults.
    fn forbid_new_faults(&mut self) {
        let reactions = REACTIONS.to_string();
        if self.decisions.iter().any(|decision| decision.stream == reactions) {
            let struck =
                self.select(|it| matches!(RandomStream::from(&*it.stream), RandomStream::Happens(_)));
            self.overrides = keep_only(&self.overrides, &struck, &struck);
            self.overrides.points.remove(&reactions);
            self.overrides.calm(reactions);
        }
        forbid_other_kinds(&mut self.overrides, &self.decisions);
    }

    /// Ends the run soon after its violation, and removes the faults in between.
    fn cut_after_violation(&mut self) -> Result<(), CommandError> {
        let Some(Moment { at_ns, event }) = self.candidates.violation() else { return Ok(()) };
        let until_ns = at_ns + SLACK.max(at_ns / 10);
        let late = self.select(|it| it.cause > event && is_fault(it) && Part::of(&it.stream) != Part::Fault);
        let earlier = self.select(|it| it.cause <= event && late.iter().any(|late| late.stream == it.stream));
        let overrides = keep_only(&self.overrides, &late, &earlier);
        if until_ns + SLACK < self.at_ns && self.candidates.end_at(&overrides, until_ns)? {
            (self.overrides, self.until_ns) = (overrides, Some(until_ns));
            self.refresh()?;
        }
        Ok(())
    }

    /// Tries once to calm all streams that have such a decision.
    fn calm_together(&mut self, is_wanted: impl Fn(&Decision) -> bool) -> Result<(), CommandError> {
        let overrides = keep_only(&self.overrides, &self.select(is_wanted), &[]);
        if overrides != self.overrides && self.candidates.first(1, &|_| overrides.clone())?.is_some() {
            self.overrides = overrides;
            self.refresh()?;
        }
        Ok(())
    }

    /// Calms as many of these decisions as possible, with a number of attempts at each removal.
    fn remove(
        &mut self,
        is_wanted: impl Fn(&Decision) -> bool,
        attempts: usize,
        progress: &mut dyn FnMut(&Size),
    ) -> Result<(), CommandError> {
        if self.candidates.is_exhausted() {
            return Ok(());
        }
        let all = self.select(&is_wanted);
        let Some(begins) = all.first().map(|first| first.cause) else { return Ok(()) };
        let others = self.select(|decision| !is_wanted(decision));
        let streams: BTreeSet<&str> = all.iter().map(|decision| &*decision.stream).collect();
        let neighbours = self.select(|it| !is_wanted(it) && streams.contains(&*it.stream));
        let timing = self.select(|it| {
            use DecisionKind::{Event, Latency, Task};
            it.cause >= begins && matches!(it.decision_kind(), Some(Latency | Task | Event))
        });
        let best = RefCell::new(self.overrides.clone());
        let mut round = 0;
        let mut first = |count: usize, kept: &dyn Fn(usize) -> Vec<Decision>| {
            round += 1;
            // A failure that needs no fault at all is rarely missed.
            let attempts = if timing.is_empty() || kept(0).is_empty() { 1 } else { attempts };
            let candidate = |nth: usize| {
                let kept = [kept(nth % count), neighbours.clone()].concat();
                let mut overrides = keep_only(&best.borrow(), &all, &kept);
                if let attempt @ 1.. = nth / count {
                    for changed in
                        timing.iter().cycle().skip((round * attempts + attempt) * CHANGED).take(CHANGED)
                    {
                        overrides.set(changed.stream.clone(), changed.index, changed.calm);
                    }
                }
                overrides
            };
            let found = self.candidates.first(count * attempts, &candidate)?;
            if let Some(nth) = found {
                best.replace(candidate(nth));
                progress(&Size::of(&[kept(nth % count), others.clone()].concat()));
            }
            Ok::<_, CommandError>(found.map(|nth| nth % count))
        };
        ddmin::ddmin(all.clone(), &mut first, &mut ddmin::all_present)?;
        self.overrides = best.into_inner();
        self.refresh()
    }
}

/// Returns overrides under which the streams of `all` are calm, except for the decisions that are `kept`.
pub(super) fn keep_only(base: &Overrides, all: &[Decision], kept: &[Decision]) -> Overrides {
    let mut overrides = base.clone();
    for stream in all.iter().map(|decision| &decision.stream).collect::<BTreeSet<_>>() {
        overrides.points.remove(stream);
        overrides.calm(stream.clone());
    }
    for decision in kept {
        overrides.set(decision.stream.clone(), decision.index, decision.value);
    }
    overrides
}

/// Disables the fault kinds that occur in none of these decisions.
pub(super) fn forbid_other_kinds(overrides: &mut Overrides, decisions: &[Decision]) {
    for stream in FaultName::all().map(|fault| RandomStream::Happens(fault).to_string()) {
        if decisions.iter().all(|decision| decision.stream != stream) {
            overrides.calm(stream);
        }
    }
}
