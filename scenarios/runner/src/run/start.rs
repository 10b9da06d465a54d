//! Lets several seeds of a story share the same startup phase, called a *shared start*, so that a slow cluster need not
//! boot for each of them. `StoryDefinition::starts` says which seeds form a group.
//!
//! The world boots with the lowest of these seeds, under a plain schedule. The run's own seed and schedule take over at
//! `end_shared_start`. The result is the same from time 0 as from a snapshot, as a [branch](super::branch).

use std::time::Duration;

use stormglass_sim::chance::Ratio;
use stormglass_sim::process::branch::reseed;
use stormglass_sim::{Schedule, Seed, World, guard};

use super::Recipe;
use crate::story::StoryDefinition;
use crate::story::context::{RunContext, SeedAndSchedule, planned_condition};
use crate::support::RandomStream;
use crate::weather::conditions::Condition;

/// Returns the seed with which the world of a run boots.
pub(super) fn boot_seed(story: &StoryDefinition, recipe: &Recipe) -> u64 {
    SeedAndSchedule::shared(story, recipe).map_or(recipe.seed, |start| start.seed)
}

impl SeedAndSchedule {
    pub(super) fn of(story: &StoryDefinition, recipe: &Recipe) -> Self {
        Self { seed: recipe.seed, schedule: story.schedule(recipe.schedule) }
    }

    /// Returns the seed and schedule of a run's start; `None` if it shares none.
    pub(super) fn shared(story: &StoryDefinition, recipe: &Recipe) -> Option<Self> {
        let starts = story.starts.filter(|starts| starts.seeds > 1)?;
        if story.allows_early_faults && may_have_early_faults(recipe) {
            return None;
        }
        let schedule = match recipe.schedule {
            // This is the exhaustive search, which must control the order of events from time 0.
            Schedule::Asynchronous => return None,
            Schedule::Fifo => Schedule::Fifo,
            _ => Schedule::default(),
        };
        Some(Self { seed: starts.start_of(recipe.seed), schedule })
    }
}

/// Predicts whether the run will draw the condition that faults begin while its cluster forms. Its start is then its own.
pub(crate) fn may_have_early_faults(recipe: &Recipe) -> bool {
    match &recipe.rehearsal {
        // A rehearsal has no faults, but may repeat the setup.
        Some(rehearsal) => rehearsal.repeats_setup,
        None => may_draw(recipe, Condition::FormingCluster),
    }
}

/// Predicts whether a seed will draw the second of the two values of a dimension.
pub(crate) fn may_draw(recipe: &Recipe, condition: Condition) -> bool {
    let (Recipe { seed, rules, overrides, .. }, dimension) = (recipe, condition.dimension());
    // A run that is similar to a finding has another seed, and gets the condition from an override.
    let stream = RandomStream::Setting(&dimension.setting()).to_string();
    let is_overridden =
        overrides.points.get(&stream).is_some_and(|values| values.values().any(|value| *value > 0));
    is_overridden || planned_condition(dimension, *seed, &rules.settings) == condition
}

impl RunContext {
    /// Returns whether the run is still in the startup phase that it shares with other seeds.
    pub fn shares_start(&self) -> bool {
        self.setup.shares_start.get()
    }

    /// Makes reading the clock take microseconds in some seeds. Computing takes no virtual time, so a program that
    /// measures its own work would otherwise always get zero.
    pub fn vary_clock_reads(&self) {
        const MIN_NS: u64 = 1000;
        const MAX_EXTRA_NS: u64 = 2000;
        let world = World::of_this_thread();
        if let Some(extra) = world.stream("clock reads").rarely_below(Ratio::percent(40), MAX_EXTRA_NS) {
            world.slow_down_clock_reads(Duration::from_nanos(MIN_NS + extra));
        }
    }

    /// Continues with the run's own seed and schedule.
    pub async fn end_shared_start(&self) {
        if !self.setup.shares_start.take() {
            return;
        }
        // Take the boot snapshot, if the worker uses one. Each branch returns from this call with its own seed.
        let own = guard::unguarded(super::branch::end_start).unwrap_or_else(|| self.setup.random.get());
        self.setup.random.set(own);
        reseed(Seed(own.seed), own.schedule).await;
    }
}
