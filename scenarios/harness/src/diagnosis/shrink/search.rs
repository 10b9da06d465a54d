//! The [`Shrinker`], which holds the smallest failing run so far, and its passes that *calm* random decisions: they
//! override them with their fault-free values. To calm a whole stream also covers the decisions that a changed run
//! adds to it. To *pin* a decision is to override it with the value that it has now.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Duration;

use stormglass_sim::chance::{Decision, Overrides};

use super::candidates::Candidates;
use super::part::{RunPart, RunSize, is_delay, is_independent, is_operation};
use super::{Minimality, OtherFailure, ShrinkResult, ddmin};
use crate::campaign::{Recipe, Reproduction, SavedRun};
use crate::outcome::{RunResult, Violation};
use crate::support::{CommandError, FaultName, RandomStream};

pub(super) type PassResult = Result<(), CommandError>;
type DecisionFilter<'a> = &'a dyn Fn(&Decision) -> bool;

/// The number of intervals into which the search for an earlier end divides a run.
const PARTS: u64 = 16;

/// The divisor of the remaining budget that gives both the runs that are reserved for removing faults and operations,
/// and the number of attempts at finding a shorter run.
pub(super) const BUDGET_DIVISOR: u64 = 8;

/// The number of delays and choices of the schedule that a retry calms, to get another timing.
const DELAYS_PER_RETRY: usize = 20;

/// The virtual time that a costly run keeps after its violation, in nanoseconds. In a candidate the violation may come
/// a little later, and servers often log its cause only afterwards.
const AFTERMATH: u64 = 2_000_000_000;

pub(super) struct Shrinker<'a> {
    pub(super) candidates: &'a mut dyn Candidates,
    progress: &'a mut dyn FnMut(&RunSize),
    /// The current run. A pass that changes it calls `refresh`, which updates `decisions` and `outcome`.
    pub(super) overrides: Overrides,
    pub(super) decisions: Vec<Decision>,
    pub(super) outcome: RunResult,
    /// Whether every decision is pinned. Even those of workloads and nodes are then calmed one by one.
    pub(super) all_overridden: bool,
    pub(super) minimal: Minimality,
    /// Whether a crash was tried in place of each disk error.
    pub(super) has_tried_crashes: bool,
    /// See [`Shrinker::shorten_stalls`].
    pub(super) needed_stall: Option<Duration>,
    /// The most faults that an otherwise minimal run may have.
    pub(super) max_faults: usize,
    /// The most operations that the result may have, since a cluster with fewer faults completes more. They are those
    /// of the original run, unless more were the price of removing many faults.
    pub(super) max_operations: usize,
    pub(super) other: Option<OtherFailure>,
    /// The latest run with the fewest faults. Removing one fault may delay the failure, so a later run can have more.
    mildest: Option<ShrinkResult>,
}

impl<'a> Shrinker<'a> {
    pub(super) fn new(
        candidates: &'a mut dyn Candidates,
        progress: &'a mut dyn FnMut(&RunSize),
    ) -> Result<Shrinker<'a>, CommandError> {
        let overrides = candidates.base_recipe().overrides.clone();
        let (outcome, decisions) = candidates.record(&overrides)?;
        let mut shrinker = Shrinker {
            max_faults: RunSize::of(&decisions).faults(),
            max_operations: RunSize::of(&decisions).operations,
            other: None,
            candidates,
            progress,
            overrides,
            decisions,
            outcome,
            all_overridden: false,
            minimal: Minimality::Nothing,
            has_tried_crashes: false,
            needed_stall: None,
            mildest: None,
        };
        shrinker.remember();
        Ok(shrinker)
    }

    /// Drops the overrides of decisions that no longer occur, and returns the better of the last run and `mildest`.
    pub(super) fn finish(mut self, before: RunSize) -> Result<ShrinkResult, CommandError> {
        let made = keys(&self.decisions);
        self.overrides.points.retain(|stream, points| {
            points.retain(|index, _| made.contains(&(stream.as_str(), *index)));
            !points.is_empty()
        });
        self.refresh()?;
        let last = self.result();
        // A run with minimal operations is easier to read than one with fewer faults.
        let is_acceptable = last.minimal >= Minimality::Operations && self.is_within_bounds();
        let runs = last.runs;
        let chosen = if is_acceptable { last } else { self.mildest.unwrap_or(last) };
        let best = ShrinkResult { before, runs, ..chosen };
        let other = self.other.filter(|other| other.size.is_much_smaller_than(&best.after));
        Ok(ShrinkResult { other, ..best })
    }

    /// Returns whether the current run has no more faults and operations than the result may have.
    pub(super) fn is_within_bounds(&self) -> bool {
        let size = RunSize::of(&self.decisions);
        size.faults() <= self.max_faults && size.operations <= self.max_operations
    }

    /// Returns the recipe of the current run.
    pub(super) fn recipe(&mut self) -> Recipe {
        Recipe { overrides: self.overrides.clone(), ..self.candidates.base_recipe().clone() }
    }

    fn result(&mut self) -> ShrinkResult {
        ShrinkResult {
            finding: SavedRun::new(&self.recipe(), self.outcome.clone()),
            before: RunSize::default(),
            after: RunSize::of(&self.decisions),
            runs: self.candidates.runs(),
            minimal: self.minimal,
            needs_its_faults: self.has_tried_crashes && self.minimal >= Minimality::Faults,
            needed_stall: self.needed_stall,
            ended_by: None,
            baseline: Reproduction::default(),
            other: None,
        }
    }

    /// Reports the size of the current run, and stores the run as `mildest` if it qualifies.
    fn remember(&mut self) {
        let current = self.result();
        (self.progress)(&current.after);
        let is_mildest =
            self.mildest.as_ref().is_none_or(|best| current.after.faults() <= best.after.faults());
        if is_mildest && current.after.operations <= self.max_operations {
            self.mildest = Some(current);
        }
    }

    /// Runs the current overrides again and records the decisions.
    pub(super) fn refresh(&mut self) -> PassResult {
        (self.outcome, self.decisions) = self.candidates.record(&self.overrides)?;
        self.remember();
        Ok(())
    }

    /// Records that the run is minimal to this degree, unless the budget ran out during the passes so far.
    pub(super) fn note_minimal(&mut self, minimal: Minimality) -> PassResult {
        if !self.candidates.is_exhausted() {
            self.minimal = self.minimal.max(minimal);
            self.remember();
        }
        Ok(())
    }

    /// Returns the wanted decisions of the current run that are *active*, which means not calm.
    pub(super) fn active_decisions(&self, is_wanted: impl Fn(&Decision) -> bool) -> Vec<Decision> {
        let taken = self.decisions.iter().filter(|decision| decision.value != decision.calm);
        taken.filter(|decision| is_wanted(decision)).cloned().collect()
    }

    /// Replaces the redraws of a run by pinning every decision. A *redraw* draws all decisions after some point again,
    /// and drops their overrides, so a run with one cannot be reduced decision by decision.
    ///
    /// Returns whether the run has no redraws afterwards.
    pub(super) fn replace_redraws(&mut self) -> Result<bool, CommandError> {
        if self.overrides.redraws.is_empty() {
            return Ok(true);
        }
        let overrides = keep_only(&Overrides::default(), &self.decisions, &self.active_decisions(|_| true));
        self.all_overridden |= self.adopt(overrides)?;
        Ok(self.overrides.redraws.is_empty())
    }

    /// Continues with these overrides if they have the failure, and returns whether they do.
    pub(super) fn adopt(&mut self, overrides: Overrides) -> Result<bool, CommandError> {
        let candidate = |_| overrides.clone();
        let fails = overrides != self.overrides && self.candidates.first_failing(1, &candidate)?.is_some();
        if fails {
            self.overrides = overrides;
            self.refresh()?;
        }
        Ok(fails)
    }

    /// Keeps later candidates from getting further operations or new kinds of faults. The run stays the same.
    pub(super) fn forbid_growth(&mut self) -> PassResult {
        if self.candidates.is_exhausted() || !self.overrides.redraws.is_empty() {
            return Ok(());
        }
        for stream in FaultName::all().map(|fault| RandomStream::Happens(fault).to_string()) {
            if self.decisions.iter().all(|decision| decision.stream != stream) {
                self.overrides.calm(stream);
            }
        }
        let operations = self.active_decisions(is_operation);
        self.overrides = keep_only(&self.overrides, &operations, &operations);
        Ok(())
    }

    /// Cuts a long run off soon after its history has become wrong. Other violations end the run by themselves.
    pub(super) fn cut_after_violation(&mut self) -> PassResult {
        let end = self.outcome.at_ns;
        // Bisect the period in which the violation lies.
        let mut unknown = 0..end;
        while self.outcome.violation().is_some_and(Violation::is_of_history)
            && unknown.end - unknown.start > (4 * AFTERMATH).max(end / PARTS)
        {
            let middle = unknown.start.midpoint(unknown.end);
            let fails = self.candidates.end_at(&self.overrides, middle)?;
            unknown = if fails { unknown.start..middle } else { middle..unknown.end };
        }
        if unknown.end == end {
            return Ok(());
        }
        self.candidates.end_at(&self.overrides, unknown.end + AFTERMATH)?;
        self.refresh()
    }

    /// Cuts the run off as early as possible, which helps if the violation is found in the history after the run. A
    /// contradiction in the history remains one if the run continues, so a binary search is correct.
    pub(super) fn end_earlier(&mut self) -> PassResult {
        // The ends are counted in `PARTS` of the run. The first attempt cuts off only the last part.
        let (mut too_early, mut late_enough) = (0, PARTS);
        let mut end = PARTS - 1;
        // The time of a run that ended its process is unknown.
        while late_enough - too_early > 1 && self.outcome.at_ns > 0 {
            let fails = self.candidates.end_at(&self.overrides, self.outcome.at_ns / PARTS * end)?;
            (too_early, late_enough) = if fails { (too_early, end) } else { (end, late_enough) };
            end = u64::midpoint(too_early, late_enough);
        }
        if late_enough < PARTS { self.refresh() } else { Ok(()) }
    }

    /// Tries once to calm all streams that have such a decision.
    pub(super) fn calm_together(&mut self, is_wanted: impl Fn(&Decision) -> bool) -> PassResult {
        self.adopt(calm_streams_of(&self.overrides, &self.active_decisions(is_wanted))).map(drop)
    }

    pub(super) fn calm_all_streams(&mut self) -> PassResult {
        RunPart::ALL.into_iter().try_for_each(|part| self.calm_streams(part))
    }

    /// Calms whole streams of a part, as many as possible.
    fn calm_streams(&mut self, part: RunPart) -> PassResult {
        let (base, has_scripts) = (&self.overrides, !self.candidates.base_recipe().rules.scripts.is_empty());
        let has_effect = |stream: &str| match stream.into() {
            // A storm that replays recorded steps takes its kinds and rates of faults from that record.
            RandomStream::Kind(_) | RandomStream::Weather(_) if has_scripts => false,
            _ => !base.calms(stream) || base.points.contains_key(stream),
        };
        let used: BTreeSet<&str> = self.decisions.iter().map(|decision| decision.stream.as_str()).collect();
        let streams: Vec<_> =
            used.into_iter().filter(|stream| RunPart::of(stream) == part && has_effect(stream)).collect();
        if streams.is_empty() || self.candidates.is_exhausted() {
            return Ok(());
        }
        let keeping =
            |kept: Vec<&str>| calming(base, streams.iter().copied().filter(|stream| !kept.contains(stream)));
        let mut first_failing = |count, kept: &dyn Fn(usize) -> _| {
            self.candidates.first_failing(count, &|nth| keeping(kept(nth)))
        };
        self.overrides = keeping(ddmin::ddmin(streams.clone(), &mut first_failing, &mut ddmin::all_present)?);
        self.refresh()
    }

    /// Calms single decisions of some parts, as many as possible.
    pub(super) fn calm_single_decisions(&mut self, is_wanted: fn(RunPart) -> bool) -> PassResult {
        let all_overridden = self.all_overridden;
        for part in RunPart::ALL {
            if !is_wanted(part) || !(all_overridden || part.has_single_decisions()) {
                continue;
            }
            let belongs = |decision: &Decision| {
                RunPart::of(&decision.stream) == part && (all_overridden || is_independent(decision))
            };
            let keeps_delays = self.candidates.keeps_many_delays()
                && RunSize::of(&self.active_decisions(belongs)).has_many_delays();
            self.remove(|decision| belongs(decision) && !(keeps_delays && is_delay(decision)))?;
        }
        Ok(())
    }

    /// Calms as many of the wanted decisions as possible.
    pub(super) fn remove(&mut self, is_wanted: impl Fn(&Decision) -> bool) -> PassResult {
        self.remove_retrying(&is_wanted, 1)
    }

    /// Lets `ddmin` propose which of the wanted decisions to keep, and tries each proposal up to `attempts` times. Once
    /// a fault is removed, a real program takes another path, on which the failure recurs only by chance. Every attempt
    /// after the first therefore also changes some delays.
    pub(super) fn remove_retrying(&mut self, is_wanted: DecisionFilter<'_>, attempts: usize) -> PassResult {
        let all = self.active_decisions(is_wanted);
        if all.is_empty() || self.candidates.is_exhausted() {
            return Ok(());
        }
        let streams: BTreeSet<&str> = all.iter().map(|decision| &*decision.stream).collect();
        // `keep_only` calms whole streams, so the other decisions of these streams must be kept explicitly.
        let neighbours =
            self.active_decisions(|decision| !is_wanted(decision) && streams.contains(&*decision.stream));
        // The delays from the first wanted decision on. `cause` is the number of an event, and grows with time.
        let delays = self.active_decisions(|decision| decision.cause >= all[0].cause && is_delay(decision));
        let keeping =
            |base: &Overrides, kept: &[Decision]| keep_only(base, &all, &[kept, &neighbours].concat());
        // Even if every decision is necessary, the overrides then list what the run consists of.
        let best = RefCell::new(keeping(&self.overrides, &all));
        let (candidates, mut round) = (RefCell::new(&mut *self.candidates), 0);
        let mut first_failing = |count: usize, kept: &dyn Fn(usize) -> Vec<Decision>| {
            round += 1;
            // Removing all at once gets one attempt, since a failure that needs no fault usually recurs.
            let attempts = if delays.is_empty() || kept(0).is_empty() { 1 } else { attempts };
            // The first `count` candidates are the first attempts at each removal, the next are the second, and so on.
            let candidate = |nth: usize| {
                let (attempt, proposal) = (nth / count, nth % count);
                let mut overrides = keeping(&best.borrow(), &kept(proposal));
                if attempt > 0 {
                    let already_used = (round * attempts + attempt) * DELAYS_PER_RETRY;
                    for delay in delays.iter().cycle().skip(already_used).take(DELAYS_PER_RETRY) {
                        overrides.set(delay.stream.clone(), delay.index, delay.calm);
                    }
                }
                overrides
            };
            let found = candidates.borrow_mut().first_failing(count * attempts, &candidate)?;
            if let Some(nth) = found {
                best.replace(candidate(nth));
            }
            Ok::<_, CommandError>(found.map(|nth| nth % count))
        };
        let mut present = |kept: &[Decision]| {
            let (_, decisions) = candidates.borrow_mut().record(&best.borrow())?;
            let made = keys(&decisions);
            Ok(kept.iter().map(|one| made.contains(&(one.stream.as_str(), one.index))).collect())
        };
        let kept = ddmin::ddmin(all.clone(), &mut first_failing, &mut present)?;
        self.overrides = keeping(&best.borrow(), &kept);
        if kept.len() < all.len() { self.refresh() } else { Ok(()) }
    }
}

/// Returns overrides under which these streams are calm.
fn calming<'a>(base: &Overrides, streams: impl Iterator<Item = &'a str>) -> Overrides {
    let mut overrides = base.clone();
    for stream in streams.collect::<BTreeSet<_>>() {
        overrides.points.remove(stream);
        overrides.calm(stream);
    }
    overrides
}

/// Returns overrides under which the whole streams of these decisions are calm.
pub(super) fn calm_streams_of(base: &Overrides, decisions: &[Decision]) -> Overrides {
    calming(base, decisions.iter().map(|decision| &*decision.stream))
}

/// Returns overrides under which the streams of `all` are calm, except for the decisions that are `kept`.
pub(super) fn keep_only(base: &Overrides, all: &[Decision], kept: &[Decision]) -> Overrides {
    pin(calm_streams_of(base, all), kept)
}

/// Adds overrides that give these decisions their present values.
pub(super) fn pin(mut overrides: Overrides, decisions: &[Decision]) -> Overrides {
    for decision in decisions {
        overrides.set(decision.stream.clone(), decision.index, decision.value);
    }
    overrides
}

/// Returns the stream and index of each decision, by which overrides name it.
fn keys(decisions: &[Decision]) -> BTreeSet<(&str, u64)> {
    decisions.iter().map(|decision| (decision.stream.as_str(), decision.index)).collect()
}
