//! Reduces a failing run: finds the same failure with as few faults, operations and choices of the schedule
//! as possible.
//!
//! A run is a seed with overrides. A smaller run is the same seed with more of its decisions set to their
//! calm values. The search has these steps:
//! 1. It calms whole streams: first those of the environment (faults, clients, operations), then those of the
//!    system (messages, the schedule, random numbers of the nodes).
//! 2. It looks for other runs with the same failure: one without preemptions, and a shorter one if it is still long.
//! 3. It ends the run earlier.
//! 4. It calms single faults and operations, then single messages and choices.
//!
//! Single faults come after the whole streams of the system, since the result then depends on fewer decisions
//! and still replays after more changes of the code.
//!
//! A candidate is accepted only if it fails with the same verdict and identity. Overrides name a decision by
//! its stream and index, so they stay valid when other streams have more or fewer decisions. An eighth of the
//! budget is reserved for the environment: if the system uses up the rest, every fault and operation that can
//! be removed is still removed.
//!
//! Runs that take seconds are reduced faults first: see [`costly`]. A large run of a Rust story is first
//! reduced that way, and the result then goes through the steps above. Before all that, [`steps`] shortens a walk.

mod candidates;
mod costly;
mod ddmin;
mod part;
mod shorter_run;
mod stalls;
mod steps;
#[cfg(test)]
mod tests;

use std::cell::RefCell;
use std::collections::BTreeSet;

use stormglass_sim::chance::{Decision, Overrides};

use candidates::{Candidates, WorkerCandidates};
pub(crate) use candidates::{Goal, event_limit};
pub(crate) use costly::Moment;
use part::{Part, is_delay, is_independent};
pub(crate) use part::{Size, without_faults};

use crate::campaign::{Baseline, Finding, TimeBudget, Unit, Workers};
use crate::outcome::{RunResult, Verdict};
use crate::support::error::CommandError;
use crate::support::streams::{EPISODES, STYLE};

/// The resources of a search.
pub(crate) struct Effort {
    pub(crate) workers: Workers,
    /// The most runs.
    pub(crate) budget: u64,
    /// The time after which no further candidate begins.
    pub(crate) time: TimeBudget,
    /// Whether the story is known to have runs that take seconds. A large run of another story begins as a costly one.
    pub(crate) is_costly: bool,
    /// Whether the search ends with minimal faults and operations, if many single delays remain.
    pub(crate) keeps_many_delays: bool,
    pub(crate) locate: Locate,
}

/// Finds the violation of a run in its trace.
pub(crate) type Locate = fn(&str, &RunResult) -> Option<Moment>;

/// Which budget of an [`Effort`] ran out: the number of runs or the time.
#[derive(Clone, Copy, serde::Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Limit {
    Runs,
    Time,
}

/// The result of a search.
pub(crate) struct Shrunk {
    /// The smallest run that was found.
    pub(crate) finding: Finding,
    /// The size of the original run.
    pub(crate) before: Size,
    /// The size of the smallest run.
    pub(crate) after: Size,
    /// The number of runs that the search took.
    pub(crate) runs: u64,
    /// Whether the search ended before its budget was used up: no single decision can be calmed.
    pub(crate) finished: bool,
    /// Whether no single fault or operation can be removed.
    pub(crate) environment_finished: bool,
    /// Whether no single fault can be removed.
    pub(crate) faults_finished: bool,
    /// The limit that has ended the search, if one has.
    pub(crate) ended_by: Option<Limit>,
    /// How often runs similar to the shrunk one reproduce its failure, measured with the budget
    /// left over after shrinking.
    pub(crate) baseline: Baseline,
}

impl Shrunk {
    /// Combines this result with that of a search that began where this one ended.
    fn continued_by(self, mut second: Shrunk) -> Shrunk {
        if second.after.faults() > self.after.faults() {
            return Shrunk { runs: second.runs, ..self };
        }
        second.finding.until_ns = second.finding.until_ns.or(self.finding.until_ns);
        Shrunk {
            before: self.before,
            faults_finished: self.faults_finished || second.faults_finished,
            ..second
        }
    }

    /// Returns all that the failure takes; `None` if it may need fewer faults.
    pub(crate) fn summary(&self) -> Option<String> {
        self.faults_finished.then(|| self.after.to_string())
    }
}

/// Reduces the failing run `unit`. Calls `progress` with the size after each step. If the run has
/// several failures, `ids` may name those to keep.
///
/// # Errors
/// If the run does not fail, does not repeat its failure, or a worker cannot be started.
pub(crate) fn shrink(
    unit: Unit,
    ids: &[String],
    effort: &Effort,
    progress: &mut dyn FnMut(&Size),
) -> Result<Shrunk, CommandError> {
    // Reserve a sixth of the time for measuring the reproduction rate of the result.
    let mut candidates =
        WorkerCandidates::new(unit, ids, &Effort { time: effort.time.map(|it| it / 6 * 5), ..*effort })?;
    let is_file = candidates.profile.is_loaded_from_file();
    let named = |size: &Size| if is_file { size.with_fixed_clients() } else { size.clone() };
    let mut progress = |size: &Size| progress(&named(size));
    let original = steps::delete(&mut candidates, &mut progress)?;
    let Unit { overrides, until_ns, .. } = candidates.subject().clone();
    let first = if candidates.is_costly() { costly::search } else { search };
    let mut shrunk = first(&mut candidates, overrides, &mut progress)?;
    // What remains of a large run of a Rust story is often cheap enough for the thorough search.
    if candidates.is_costly() && !effort.is_costly && !candidates.is_exhausted() {
        candidates.treat_as_cheap();
        let second = search(&mut candidates, shrunk.finding.overrides.clone(), &mut progress)?;
        shrunk = shrunk.continued_by(second);
    }
    (shrunk.before, shrunk.after) =
        (named(original.as_ref().unwrap_or(&shrunk.before)), named(&shrunk.after));
    shrunk.finding.until_ns = shrunk.finding.until_ns.or(until_ns);
    shrunk.ended_by = candidates.reached_limit().filter(|_| !shrunk.finished);
    candidates.add_aftermath(&mut shrunk.finding)?;
    candidates.narrow(&mut shrunk.finding);
    shrunk.baseline = candidates.measure(&shrunk.finding, effort.time)?;
    Ok(shrunk)
}

/// Searches for the smallest run.
fn search(
    candidates: &mut dyn Candidates,
    overrides: Overrides,
    progress: &mut dyn FnMut(&Size),
) -> Result<Shrunk, CommandError> {
    let mut search = Search::new(candidates, overrides);
    search.candidates.reserve(search.candidates.left() / SHARE);
    search.refresh()?;
    let without_redraws = search.replace_redraws()?;
    let before = Size::of(&search.decisions);
    search.keep_rhythms()?;
    let original = search.redraw_point();
    if before.faults() == 0 {
        search.remove_stalls()?;
    }
    search.calm_all_streams()?;
    if without_redraws {
        search.find_without_switches()?;
    }
    if without_redraws && search.find_shorter(&original)? {
        progress(&Size::of(&search.decisions));
    }
    search.calm_decisions(progress)?;
    let finished = !search.candidates.is_exhausted();
    search.candidates.reserve(0);
    let environment_finished = finished || search.calm_environment(progress)?;
    search.finish(before, finished, environment_finished, environment_finished)
}

/// The smallest failing run so far.
struct Search<'a> {
    candidates: &'a mut dyn Candidates,
    overrides: Overrides,
    /// Its decisions.
    decisions: Vec<Decision>,
    /// Virtual time at its end.
    at_ns: u64,
    /// The number of its events. `None` if the run ended its process, or if it is a liveness violation, which
    /// takes a certain time in any case.
    events: Option<u64>,
    /// The virtual time at which it is cut off, in nanoseconds.
    until_ns: Option<u64>,
    /// Whether every decision has an override, after redraws were replaced. Then single decisions of all
    /// parts are calmed, so that no unnecessary override is left.
    all_overridden: bool,
    /// The failing run with the fewest faults so far (the latest one on a tie), kept as a fallback.
    /// Removing one fault may delay the failure, so a later candidate can end up with more faults.
    mildest: Option<Checkpoint>,
}

/// A failing run to which the search can return.
struct Checkpoint {
    finding: Finding,
    size: Size,
}

/// The number of intervals into which the search for an earlier end divides a run.
const PARTS: u64 = 16;

/// One `SHARE`th of the remaining budget is reserved for the environment, and as much limits a search that
/// may find nothing.
const SHARE: u64 = 8;

impl<'a> Search<'a> {
    fn new(candidates: &'a mut dyn Candidates, overrides: Overrides) -> Search<'a> {
        Search {
            candidates,
            overrides,
            decisions: Vec::new(),
            at_ns: 0,
            events: None,
            until_ns: None,
            all_overridden: false,
            mildest: None,
        }
    }

    fn finish(
        mut self,
        before: Size,
        finished: bool,
        environment_finished: bool,
        faults_finished: bool,
    ) -> Result<Shrunk, CommandError> {
        self.remove_unused_overrides();
        let (outcome, decisions) = self.candidates.record(&self.overrides)?;
        let last = self.checkpoint(outcome, &decisions);
        // Keep the final run if its faults and operations are fully shrunk and it has no more
        // faults than the original, since it is easier to read. Otherwise fall back to an earlier
        // run with fewer faults, if any.
        let is_acceptable = environment_finished && last.size.faults() <= before.faults();
        let milder = self.mildest.filter(|it| !is_acceptable && it.size.faults() < last.size.faults());
        let is_last = milder.is_none();
        let Checkpoint { finding, size } = milder.unwrap_or(last);
        Ok(Shrunk {
            after: size,
            before,
            runs: self.candidates.runs(),
            finished: finished && is_last,
            environment_finished: environment_finished && is_last,
            faults_finished: faults_finished && is_last,
            ended_by: None,
            baseline: Baseline::default(),
            finding,
        })
    }

    fn checkpoint(&self, outcome: RunResult, decisions: &[Decision]) -> Checkpoint {
        let finding = Finding { until_ns: self.until_ns, ..Finding::new(outcome, self.overrides.clone()) };
        Checkpoint { finding, size: Size::of(decisions) }
    }

    /// Runs the current overrides again and records the decisions.
    fn refresh(&mut self) -> Result<(), CommandError> {
        let (outcome, decisions) = self.candidates.record(&self.overrides)?;
        (self.at_ns, self.decisions) = (outcome.at_ns, decisions);
        let is_safety = outcome.verdict == Verdict::Safety && outcome.digest.is_some();
        self.events = is_safety.then_some(outcome.events);
        let current = self.checkpoint(outcome, &self.decisions);
        if self.mildest.as_ref().is_none_or(|mildest| current.size.faults() <= mildest.size.faults()) {
            self.mildest = Some(current);
        }
        Ok(())
    }

    /// Replaces the redraws of a run by an override for every decision. A
    /// [`Redraw`](stormglass_sim::chance::Redraw) takes place after a number of decisions and drops the
    /// overrides after it, so a run with one cannot be reduced decision by decision.
    ///
    /// Returns whether the run has no redraws afterwards.
    fn replace_redraws(&mut self) -> Result<bool, CommandError> {
        if self.overrides.redraws.is_empty() {
            return Ok(true);
        }
        let mut overrides = Overrides::default();
        for decision in &self.decisions {
            overrides.calm(decision.stream.clone());
            if decision.value != decision.calm {
                overrides.set(decision.stream.clone(), decision.index, decision.value);
            }
        }
        if self.candidates.first(1, &|_| overrides.clone())?.is_none() {
            return Ok(false);
        }
        (self.overrides, self.all_overridden) = (overrides, true);
        self.refresh()?;
        Ok(true)
    }

    /// Cuts the run off as early as possible by binary search, and returns whether that is earlier than
    /// before. This helps if the violation is found in the history after the run; most other runs end with
    /// their violation. A contradiction in the history remains one if the run continues, so the binary search
    /// is correct.
    fn end_earlier(&mut self) -> Result<bool, CommandError> {
        // The run ended its process, so its time is unknown.
        if self.at_ns == 0 {
            return Ok(false);
        }
        let (mut passes, mut fails, mut step) = (0, PARTS, PARTS - 1);
        while fails - passes > 1 {
            let until_ns = self.at_ns / PARTS * step;
            if self.candidates.end_at(&self.overrides, until_ns)? {
                (fails, self.until_ns) = (step, Some(until_ns));
            } else {
                passes = step;
            }
            step = u64::midpoint(passes, fails);
        }
        if fails == PARTS {
            return Ok(false);
        }
        self.refresh()?;
        Ok(true)
    }

    /// Keeps a storm without episodes from getting some, as it would once its own kinds of faults are removed.
    fn keep_rhythms(&mut self) -> Result<(), CommandError> {
        if self.candidates.is_exhausted() {
            return Ok(());
        }
        let has = |stream: String| self.decisions.iter().any(|decision| decision.stream == stream);
        if has(STYLE.to_string()) && !has(EPISODES.to_string()) && self.overrides.redraws.is_empty() {
            // The run stays the same.
            self.overrides.points.remove(&STYLE.to_string());
            self.overrides.calm(STYLE.to_string());
            self.refresh()?;
        }
        Ok(())
    }

    fn calm_all_streams(&mut self) -> Result<(), CommandError> {
        Part::ALL.into_iter().try_for_each(|part| self.calm_streams(part))
    }

    /// Calms whole streams and then single decisions, until nothing more can be calmed or the budget is used
    /// up.
    fn calm_decisions(&mut self, progress: &mut dyn FnMut(&Size)) -> Result<(), CommandError> {
        loop {
            let start = self.overrides.clone();
            self.calm_all_streams()?;
            let ended = self.end_earlier()?;
            progress(&Size::of(&self.decisions));
            let all = self.all_overridden;
            for part in Part::ALL.into_iter().filter(|part| all || part.has_single_decisions()) {
                self.calm_points(part)?;
                progress(&Size::of(&self.decisions));
            }
            // A decision that was necessary may be unnecessary without another one.
            if self.candidates.is_exhausted() || (self.overrides == start && !ended) {
                return Ok(());
            }
        }
    }

    /// Calms single faults and operations until no more can be calmed. Returns whether the budget was
    /// sufficient.
    fn calm_environment(&mut self, progress: &mut dyn FnMut(&Size)) -> Result<bool, CommandError> {
        loop {
            let start = self.overrides.clone();
            for part in Part::ALL.into_iter().filter(|part| part.is_environment()) {
                self.calm_points(part)?;
                progress(&Size::of(&self.decisions));
            }
            if self.candidates.is_exhausted() || self.overrides == start {
                return Ok(!self.candidates.is_exhausted());
            }
        }
    }

    /// Calms whole streams of a part, as many as possible.
    fn calm_streams(&mut self, part: Part) -> Result<(), CommandError> {
        let used: BTreeSet<&str> = self.decisions.iter().map(|decision| decision.stream.as_str()).collect();
        let streams: Vec<String> = used
            .into_iter()
            .filter(|stream| Part::of(stream) == part && !self.is_calm(stream))
            .map(str::to_owned)
            .collect();
        if streams.is_empty() || self.candidates.is_exhausted() {
            return Ok(());
        }
        let keep_only = |kept: &[String], base: &Overrides| {
            let mut overrides = base.clone();
            for stream in streams.iter().filter(|stream| !kept.contains(stream)) {
                overrides.points.remove(stream);
                overrides.calm(stream.clone());
            }
            overrides
        };
        let (candidates, base) = (&mut *self.candidates, &self.overrides);
        let mut first = |count, kept: &dyn Fn(usize) -> Vec<String>| {
            candidates.first(count, &|nth| keep_only(&kept(nth), base))
        };
        let kept = ddmin::ddmin(streams.clone(), &mut first, &mut ddmin::all_present)?;
        self.overrides = keep_only(&kept, &self.overrides);
        self.refresh()
    }

    /// Returns whether the overrides calm every decision of a stream.
    fn is_calm(&self, stream: &str) -> bool {
        self.overrides.calms(stream) && !self.overrides.points.contains_key(stream)
    }

    /// Calms single decisions of a part, as many as possible.
    fn calm_points(&mut self, part: Part) -> Result<(), CommandError> {
        let all: Vec<Decision> = self
            .decisions
            .iter()
            .filter(|decision| Part::of(&decision.stream) == part)
            .filter(|decision| self.all_overridden || is_independent(decision))
            .filter(|decision| decision.value != decision.calm)
            .cloned()
            .collect();
        let keeps_delays = self.candidates.keeps_many_delays() && Size::of(&all).has_many_delays();
        let (delays, remaining): (Vec<_>, Vec<_>) =
            all.iter().cloned().partition(|it| keeps_delays && is_delay(it));
        if remaining.is_empty() || self.candidates.is_exhausted() {
            return Ok(());
        }
        let keep_only =
            |kept: &[Decision], base: &Overrides| costly::keep_only(base, &all, &[kept, &delays].concat());
        let (candidates, base) = (RefCell::new(&mut *self.candidates), &self.overrides);
        let mut first = |count, kept: &dyn Fn(usize) -> Vec<Decision>| {
            candidates.borrow_mut().first(count, &|nth| keep_only(&kept(nth), base))
        };
        let mut present = |kept: &[Decision]| {
            let (_, decisions) = candidates.borrow_mut().record(&keep_only(kept, base))?;
            let made = keys(&decisions);
            Ok(kept.iter().map(|one| made.contains(&(one.stream.as_str(), one.index))).collect())
        };
        let kept = ddmin::ddmin(remaining.clone(), &mut first, &mut present)?;
        // Even if every decision is necessary: the overrides then list what the run consists of.
        self.overrides = keep_only(&kept, &self.overrides);
        if kept.len() < remaining.len() {
            self.refresh()?;
        }
        Ok(())
    }

    /// Removes overrides of decisions that the run does not make.
    fn remove_unused_overrides(&mut self) {
        let made = keys(&self.decisions);
        self.overrides.points.retain(|stream, points| {
            points.retain(|index, _| made.contains(&(stream.as_str(), *index)));
            !points.is_empty()
        });
    }
}

/// Returns the stream and index of each decision, by which overrides name it.
fn keys(decisions: &[Decision]) -> BTreeSet<(&str, u64)> {
    decisions.iter().map(|decision| (decision.stream.as_str(), decision.index)).collect()
}
