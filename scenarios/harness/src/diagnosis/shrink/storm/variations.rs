//! Derives candidates from a failing run: a shorter storm, some of its faults at earlier times, fewer operations.
//!
//! A *step* is a recorded fault of nodes or links, such as a crash. *Background* faults are those that occur
//! periodically or at a rate, such as lost messages, and those of the story itself, such as abandoned calls.
//! A *script* holds all that was planned for one storm.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use stormglass_sim::chance::{Decision, Overrides};

use crate::campaign::{Recipe, SimilarRuns};
use crate::diagnosis::shrink::candidates::RecordedRun;
use crate::diagnosis::shrink::goal::ShrinkGoal;
use crate::diagnosis::shrink::part::{RunPart, RunSize, is_fault, is_operation};
use crate::diagnosis::shrink::search::{calm_streams_of, keep_only};
use crate::faults::shorten::{MaxIntervals, close_gaps, extend_to_next_fault, fix_times};
use crate::faults::{AppliedFault, Script};
use crate::support::{Kind, RandomStream, SmallRng, WORKLOAD_PHASES};
use crate::weather::conditions::Dimension;

/// The most faults that a variation picks. The last ones usually do the damage, and a few before them prepare it.
const MAX_STEPS: usize = 8;

/// The number of the seed that stands for the run's own. Other numbers select other seeds.
const OWN_SEED: usize = 0;

/// Returns the name of the stream that decides whether a run watches its servers for minutes.
fn watch_stream() -> String {
    RandomStream::Setting(&Dimension::Watch.setting()).to_string()
}

/// A failing run whose recipe has the scripts of its storms. Only the last storm is varied.
pub(super) struct FailingStorm {
    pub(super) record: RecordedRun,
    pub(super) size: RunSize,
    /// The source of recipes for the same story under other seeds.
    similar: SimilarRuns,
    script: Script,
    /// The faults of whole nodes and links that took effect in this storm.
    steps: Vec<AppliedFault>,
}

/// The size by which runs are compared: first their faults, and then their operations.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct StormSize {
    faults: usize,
    operations: usize,
}

impl FailingStorm {
    /// Returns `None` if the run had no storm with a strategy.
    pub(super) fn new(mut record: RecordedRun) -> Option<Self> {
        let RecordedRun { recipe, outcome, decisions, .. } = &mut record;
        let storm = outcome.scripts.len().checked_sub(1)?;
        // Scripts that the recipe already has must stay, because its overrides count their steps.
        if recipe.rules.steps.is_some() || recipe.rules.scripts.len() <= storm {
            *recipe = recipe.clone().with_scripts(&outcome.scripts);
        }
        recipe.rules.scripts.truncate(storm + 1);
        Some(Self {
            size: RunSize::of(decisions),
            similar: SimilarRuns::new(recipe.clone(), decisions, Vec::new()),
            script: recipe.rules.scripts.last()?.clone(),
            steps: outcome.steps.iter().filter(|fault| fault.storm == storm).cloned().collect(),
            record,
        })
    }

    pub(super) fn has(&self, goal: &ShrinkGoal) -> bool {
        goal.matches_within(&self.record.outcome, self.record.max_events)
    }

    pub(super) fn storm_size(&self) -> StormSize {
        StormSize { faults: self.size.faults(), operations: self.size.operations }
    }

    pub(super) fn has_more_steps_than(&self, count: usize) -> bool {
        self.steps.len() > count
    }

    /// Returns the length of the storm, or of the run if that ended sooner.
    pub(super) fn length(&self) -> Duration {
        self.script.lasts.min(self.record.outcome.at())
    }

    pub(super) fn ending_at(&self, time: Duration) -> Recipe {
        edited(self.record.recipe.clone(), |script| script.end_at(time))
    }

    pub(super) fn without_watch(&self) -> Recipe {
        let mut recipe = self.record.recipe.clone();
        recipe.overrides.points.remove(&watch_stream());
        recipe.overrides.calm(watch_stream());
        recipe
    }

    pub(super) fn without_background(&self) -> Recipe {
        edited(self.without_story_faults(self.record.recipe.clone()), |script| {
            script.retain_background(|| false)
        })
    }

    /// Returns the decisions of the faults that the story itself has injected.
    fn story_faults(&self) -> Vec<Decision> {
        let is_of_story =
            |decision: &&Decision| RunPart::of(&decision.stream) == RunPart::Story && is_fault(decision);
        self.record.decisions.iter().filter(is_of_story).cloned().collect()
    }

    fn without_story_faults(&self, recipe: Recipe) -> Recipe {
        Recipe { overrides: calm_streams_of(&recipe.overrides, &self.story_faults()), ..recipe }
    }

    /// Keeps some of the story's own faults, and usually at most half of them.
    fn with_some_story_faults(&self, recipe: Recipe, rng: &mut SmallRng) -> Recipe {
        let all = self.story_faults();
        if all.is_empty() {
            return recipe;
        }
        let count = (all.len() >> rng.below(4)).max(1);
        let start = below(rng, all.len() - count + 1);
        Recipe { overrides: keep_only(&recipe.overrides, &all, &all[start..start + count]), ..recipe }
    }

    /// Returns a run without faults. Other seeds get half of the storm, because healthy servers are slow to simulate.
    pub(super) fn without_faults(&self, seed: usize) -> Recipe {
        edited(self.without_story_faults(self.with_steps(Vec::new(), seed)), |script| {
            script.retain_background(|| false);
            script.final_restart = None;
            script.end_at(if seed == OWN_SEED { self.length() } else { self.length() / 2 });
        })
    }

    pub(super) fn with_seed(&self, seed: usize) -> Recipe {
        self.with_steps(self.steps.clone(), seed)
    }

    /// Returns a run whose steps wait for their recorded times instead of a number of acknowledged writes.
    pub(super) fn at_fixed_times(&self, seed: usize) -> Recipe {
        without_waits_for_writes(self.with_seed(seed))
    }

    /// Returns a run with crashes in place of the faults of one kind. Even variants crash where such a fault began, and
    /// odd ones where it ended. A fault that occurs at a rate has no place, so the servers restart at the end instead.
    pub(super) fn with_crashes_for(&self, kind: Kind, variant: usize) -> Recipe {
        let mut steps = self.steps.clone();
        for fault in steps.iter_mut().filter(|fault| fault.kind == kind) {
            fault.turn_into_crash(variant % 2 == 1);
        }
        edited(self.with_steps(steps, variant / 2), |script| {
            if script.remove_background(kind) && kind != Kind::PowerLosses {
                script.final_restart.get_or_insert(0);
            }
        })
    }

    /// Draws a variation with fewer faults. Most keep a few steps, and move them to the beginning of the storm.
    pub(super) fn with_fewer_faults(&self, rng: &mut SmallRng) -> Recipe {
        match rng.below(100) {
            0..25 => self.moved_forward(self.consecutive_steps(rng), rng),
            25..60 => self.moved_forward(self.related_steps(rng), rng),
            60..72 if self.steps.len() > MAX_STEPS => self.moved_forward(self.steps_of_few_kinds(rng), rng),
            60..80 => self.moved_forward(self.thinned_steps(rng), rng),
            // Many background faults are hard to vary, so try a new seed, which may fail in a simpler way.
            80..90 if self.size.faults() > self.steps.len() + MAX_STEPS => {
                let mut recipe = self.similar.plain(below(rng, u32::MAX as usize));
                if self.record.recipe.overrides.calms(&watch_stream()) {
                    recipe.overrides.calm(watch_stream());
                }
                recipe
            }
            80..85 => self.ending_sooner(rng),
            // The run stays the same up to the first removed fault, so a lucky beginning is kept.
            _ => self.without(is_fault, |count| {
                let start = count.saturating_sub(1 + below(rng, count.min(MAX_STEPS)));
                start..count.min(start + 1 + below(rng, count.div_ceil(4).min(3)))
            }),
        }
    }

    pub(super) fn with_fewer_operations(&self, rng: &mut SmallRng) -> Recipe {
        match rng.below(100) {
            0..10 => self.ending_sooner(rng),
            10..50 => self.with_lighter_load(rng),
            // Remove one to five eighths of the operations, most often the last ones.
            _ => self.without(is_operation, |count| {
                let length = (count * (1 + below(rng, 5))).div_ceil(8);
                let starts = [0, below(rng, count - length), count - length, count - length];
                let start = rng.pick(&starts).unwrap_or(0);
                start..start + length
            }),
        }
    }

    fn ending_sooner(&self, rng: &mut SmallRng) -> Recipe {
        self.ending_at(self.length() / 10 * (5 + rng.below(5) as u32))
    }

    /// Sets a range of the decisions of a kind to their fault-free values. `choose` draws it, given their number.
    fn without(
        &self,
        is_of_kind: fn(&Decision) -> bool,
        choose: impl FnOnce(usize) -> Range<usize>,
    ) -> Recipe {
        let RecordedRun { recipe, decisions, .. } = &self.record;
        let taken = decisions.iter().filter(|decision| decision.value != decision.calm);
        let (all, mut others): (Vec<_>, Vec<_>) = taken.cloned().partition(is_of_kind);
        let mut kept = all.clone();
        kept.drain(choose(all.len()));
        // `keep_only` calms whole streams, so the other decisions of these streams must be kept explicitly.
        let streams: BTreeSet<_> = all.iter().map(|decision| &decision.stream).collect();
        others.retain(|decision| streams.contains(&decision.stream));
        kept.extend(others);
        Recipe { overrides: keep_only(&recipe.overrides, &all, &kept), ..recipe.clone() }
    }

    /// Returns a run without about half of the optional clients, and perhaps with a steady workload or fixed times.
    fn with_lighter_load(&self, rng: &mut SmallRng) -> Recipe {
        let mut recipe = self.moved_forward(self.steps.clone(), rng);
        let clients = RandomStream::Clients.to_string();
        for client in self.record.decisions.iter().filter(|decision| decision.stream == clients) {
            if rng.percent(50) {
                recipe.overrides.set(client.stream.clone(), client.index, client.calm);
            }
        }
        if rng.percent(50) {
            recipe.overrides.points.remove(WORKLOAD_PHASES);
            recipe.overrides.calm(WORKLOAD_PHASES);
        }
        if rng.percent(70) {
            recipe = without_waits_for_writes(recipe);
        }
        edited(recipe, |script| script.final_restart = self.script.final_restart)
    }

    /// Returns whether the run has faults other than its steps and its final restart.
    fn has_background_faults(&self) -> bool {
        self.size.faults() > self.steps.len() + usize::from(self.script.final_restart.is_some())
    }

    /// Draws how many steps a variation keeps, so that it has fewer faults.
    fn draw_count(&self, rng: &mut SmallRng) -> usize {
        let most = self.steps.len().saturating_sub(usize::from(!self.has_background_faults()));
        let most = most.min(self.size.faults().saturating_sub(1)).min(MAX_STEPS);
        most.min(1 + below(rng, most).max(below(rng, most.min(4))))
    }

    /// Picks consecutive steps, mostly the last ones.
    fn consecutive_steps(&self, rng: &mut SmallRng) -> Vec<AppliedFault> {
        let count = self.draw_count(rng);
        let latest = self.steps.len() - count;
        let start = if rng.percent(60) { latest } else { below(rng, latest + 1) };
        self.steps[start..start + count].to_vec()
    }

    /// Picks one of the last steps, and preferably steps that are near it, last long, or strike the same server.
    fn related_steps(&self, rng: &mut SmallRng) -> Vec<AppliedFault> {
        let count = self.draw_count(rng);
        if count == 0 {
            return Vec::new();
        }
        // Each step is twice as likely as the one before it.
        let anchor = rng.skewed(self.steps.len());
        // Each reason for a step triples its number of lots.
        let mut lots = Vec::new();
        for (index, step) in self.steps.iter().enumerate() {
            let reasons = [
                step.targets.iter().any(|target| self.steps[anchor].targets.contains(target)),
                step.end.saturating_sub(step.at) > self.time_unit() / 2,
                step.is_triggered(),
                step.end >= self.steps[anchor].at,
                index.abs_diff(anchor) < MAX_STEPS,
            ];
            let weight = reasons.map(|applies| if applies { 3 } else { 1 }).iter().product();
            lots.extend(std::iter::repeat_n(index, weight));
        }
        let mut chosen = BTreeSet::from([anchor]);
        while chosen.len() < count {
            chosen.extend(rng.pick(&lots));
        }
        chosen.into_iter().map(|index| self.steps[index].clone()).collect()
    }

    /// Picks all steps of the kind of one of the last steps, and perhaps those of a second kind. A failure that needs
    /// luck keeps most of its chances this way.
    fn steps_of_few_kinds(&self, rng: &mut SmallRng) -> Vec<AppliedFault> {
        let mut kinds = vec![self.steps[rng.skewed(self.steps.len())].kind];
        if rng.percent(50) {
            kinds.push(self.steps[below(rng, self.steps.len())].kind);
        }
        self.steps.iter().filter(|step| kinds.contains(&step.kind)).cloned().collect()
    }

    /// Leaves out all steps of one kind, or up to a third of all.
    fn thinned_steps(&self, rng: &mut SmallRng) -> Vec<AppliedFault> {
        let mut steps = self.steps.clone();
        if steps.len() > MAX_STEPS / 2 && rng.percent(30) {
            let kind = steps[below(rng, steps.len())].kind;
            steps.retain(|fault| fault.kind != kind);
            return steps;
        }
        let least = usize::from(!self.has_background_faults());
        for _ in 0..steps.len().min(least + below(rng, steps.len() / 3 + 1)) {
            steps.remove(below(rng, steps.len()));
        }
        steps
    }

    /// Returns the unit of time for variations. It grows with the storm, which is longer for slower servers.
    fn time_unit(&self) -> Duration {
        self.script.planned_length() / 10
    }

    /// Usually moves these steps to earlier times, and sometimes lengthens them. Returns when their storm should end.
    fn retime(&self, steps: &mut [AppliedFault], rng: &mut SmallRng) -> Duration {
        let time_unit = self.time_unit();
        let is_extended =
            steps.len() < self.steps.len() && rng.percent(35) && extend_to_next_fault(steps, time_unit);
        let stretch = if !is_extended && rng.percent(20) { 2 } else { 1 };
        let mut draw = |percents: &[u32]| time_unit / 100 * rng.pick(percents).unwrap_or(100);
        let gaps = MaxIntervals {
            stretch,
            before_first: draw(&[25, 50, 50, 100, 300]),
            between_faults: draw(&[50, 100, 200]),
            during_faults: draw(if is_extended { &[500, 1000] } else { &[100, 200, 1000, 1000] }),
            extra_timeout: draw(&[0, 50, 100]),
        };
        let tail = draw(&[30, 80]);
        // Some failures need what servers only do after a while, such as taking a snapshot.
        let is_similar = self.steps.len() <= MAX_STEPS || 2 * steps.len() > self.steps.len();
        let keeps_times = rng.percent(if is_similar { 25 } else { 10 });
        if !keeps_times {
            close_gaps(steps, gaps);
        }
        if rng.percent(25) {
            fix_times(steps, time_unit / 3);
        }
        steps.iter().map(|fault| fault.end).max().unwrap_or(self.length() / 2) + tail
    }

    /// Returns a run whose storm has these steps, mostly at earlier times and without background faults.
    fn moved_forward(&self, mut steps: Vec<AppliedFault>, rng: &mut SmallRng) -> Recipe {
        let end = self.retime(&mut steps, rng);
        // A restart at the end can stand in for the crashes that only showed what was wrong on a disk.
        let may_restart = self.record.recipe.rules.strategy.final_restart > 0
            && self.steps.iter().any(|fault| fault.kind.restarts());
        let has_room_for_restart = steps.len() + 1 < self.size.faults();
        let keeps_rates = self.has_background_faults() && rng.percent(self.percent_with_rates());
        let seed = if rng.percent(40) { OWN_SEED } else { below(rng, u32::MAX as usize) };
        let recipe = self.with_steps(steps, seed);
        let recipe = if keeps_rates {
            self.with_some_story_faults(recipe, rng)
        } else {
            self.without_story_faults(recipe)
        };
        edited(recipe, |script| {
            script.end_at(end);
            script.retain_background(|| keeps_rates && rng.percent(70));
            // 0 is the index of the server that restarts first.
            let drawn = (may_restart && rng.percent(50)).then_some(0);
            script.final_restart = if has_room_for_restart { script.final_restart.or(drawn) } else { None };
        })
    }

    /// Returns the percentage of variations that keep background faults. The fewer remain, the more each matters.
    fn percent_with_rates(&self) -> u64 {
        let with_steps = if self.size.faults() <= MAX_STEPS { 50 } else { 25 };
        if self.steps.is_empty() { 100 } else { with_steps }
    }

    /// Returns a run with the same settings, clients and operations.
    fn with_steps(&self, steps: Vec<AppliedFault>, seed: usize) -> Recipe {
        let RecordedRun { recipe: own, outcome, .. } = &self.record;
        let mut recipe = self.similar.with_other_seed(seed);
        if seed == OWN_SEED {
            recipe.seed = own.seed;
        }
        let is_of_story = |stream: &String| RunPart::of(stream) == RunPart::Story;
        let Overrides { calm_streams, points, .. } = own.overrides.clone();
        recipe.overrides.calm_streams.extend(calm_streams.into_iter().filter(is_of_story));
        recipe.overrides.points.extend(points.into_iter().filter(|(stream, _)| is_of_story(stream)));
        let earlier = outcome.steps.iter().filter(|fault| fault.storm + 1 < outcome.scripts.len());
        recipe.with_steps(earlier.cloned().chain(steps).collect())
    }
}

fn without_waits_for_writes(mut recipe: Recipe) -> Recipe {
    for fault in recipe.rules.steps.iter_mut().flatten() {
        fault.forget_progress();
    }
    recipe
}

/// Changes the script of the last storm.
fn edited(mut recipe: Recipe, edit: impl FnOnce(&mut Script)) -> Recipe {
    if let Some(script) = recipe.rules.scripts.last_mut() {
        edit(script);
    }
    recipe
}

fn below(rng: &mut SmallRng, limit: usize) -> usize {
    rng.below(limit as u64) as usize
}
