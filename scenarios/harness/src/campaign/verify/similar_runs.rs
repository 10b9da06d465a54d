//! Generates runs similar to a finding: with its faults at nearby times and for longer, but under other seeds.

use stormglass_sim::chance::{Decision, Overrides, StreamName};

use crate::campaign::{Recipe, seed_of};
use crate::faults::AppliedFault;
use crate::faults::plan::repeat::TimeStretch;
use crate::outcome::RunOptions;
use crate::support::{RandomStream, WORKLOAD_PHASES};

/// The factors by which a finding's faults are lengthened, so that merely raising a timeout does not pass as a fix.
const STRETCHES: [u32; 3] = [2, 4, 16];

/// Which of the finding's decisions a generated run copies. All others come from a new seed,
/// including delays, preemptions and scheduling choices, which any program edit would also change.
#[derive(Clone, Copy, PartialEq)]
enum KeptDecisions {
    /// The workload and the faults that remain after shrinking.
    Everything,
    /// The faults that remain after shrinking and what the story has drawn for itself, but not the workload.
    Faults,
    /// The original fault plan, including the faults that shrinking removed.
    Plan,
    Nothing,
}

/// Successive generated runs cycle through these choices of what to copy from the finding.
const TURNS: [KeptDecisions; 4] =
    [KeptDecisions::Everything, KeptDecisions::Plan, KeptDecisions::Faults, KeptDecisions::Nothing];

/// Generated seeds lie below this bound, so that they are short.
const SEED_BOUND: u64 = 1 << 32;

impl KeptDecisions {
    fn has_shrunk_faults(self) -> bool {
        matches!(self, Self::Everything | Self::Faults)
    }

    /// Returns whether the decisions of the random stream `name` are copied.
    fn copies(self, name: &str) -> bool {
        use RandomStream::*;
        match RandomStream::from(name) {
            Kind(_) | Weather(_) | Setting(_) | Other(StreamName::Named(WORKLOAD_PHASES)) => {
                self != Self::Nothing
            }
            Happens(_) | StoryFault(_) | Servers => self.has_shrunk_faults(),
            Timing(_) | Clients | Step(_) => self == Self::Everything,
            // Node speeds are never copied: like scheduling choices, they come from the new seed.
            Other(StreamName::Named(name)) if name.starts_with("speed/") => false,
            Other(StreamName::Named(name)) => {
                self == Self::Everything || self == Self::Faults && !name.starts_with("workload")
            }
            Lie { .. } | Switches(_) | Other(_) => false,
        }
    }
}

/// Generates runs similar to one finding. Faults select their targets by role, so a copied fault
/// may hit a different node than it did in the finding.
pub(crate) struct SimilarRuns {
    /// The finding's run, with an override for each decision that a generated run may copy.
    recipe: Recipe,
    /// The faults that took effect in the finding. Empty if it used no fault strategy or has an earlier format.
    steps: Vec<AppliedFault>,
}

impl SimilarRuns {
    /// Creates the generator from a finding's run and the `decisions` recorded while replaying it.
    pub(crate) fn new(mut recipe: Recipe, decisions: &[Decision], mut steps: Vec<AppliedFault>) -> Self {
        steps.retain(|step| !step.is_at_crash_point);
        for decision in decisions {
            // A stream that is calm as a whole needs no overrides of single decisions.
            if KeptDecisions::Everything.copies(&decision.stream) && !recipe.overrides.calms(&decision.stream)
            {
                recipe.overrides.set(decision.stream.clone(), decision.index, decision.value);
            }
        }
        Self { recipe, steps }
    }

    /// Generates the similar run number `index`. The run does not stop
    /// at the finding's end time, since the failure may occur later.
    pub(super) fn nth(&self, index: usize) -> Recipe {
        let keeps = TURNS[index % TURNS.len()];
        let mut recipe = self.keeping(keeps, index);
        if keeps.has_shrunk_faults() && !self.steps.is_empty() {
            // Each round of `TURNS` has two such runs. They take turns to have longer faults.
            let round = index / TURNS.len();
            let stretched =
                if round.is_multiple_of(2) { KeptDecisions::Faults } else { KeptDecisions::Everything };
            let is_stretched = keeps == stretched;
            let factor = if is_stretched { STRETCHES[round % STRETCHES.len()] } else { 1 };
            recipe = recipe.with_steps(self.steps.clone());
            if is_stretched {
                // Undo any shortening of the storm, to make room for the longer faults.
                for script in recipe.rules.scripts.iter_mut() {
                    script.restore_length();
                }
            }
            // `per_mille` says how far the faults move towards the beginning of the storm.
            recipe.rules.stretch = Some(TimeStretch { factor, per_mille: self.draw("shift", index) % 1000 });
        }
        recipe
    }

    /// Returns whether the similar run number `index` is a plain seed, which copies no decisions from the finding.
    pub(super) fn is_plain(index: usize) -> bool {
        TURNS[index % TURNS.len()] == KeptDecisions::Nothing
    }

    /// Returns a plain seed that differs from those of the similar runs.
    pub(crate) fn plain(&self, index: usize) -> Recipe {
        let seed = self.draw("plain seed", index) % SEED_BOUND;
        Recipe { seed, ..self.keeping(KeptDecisions::Nothing, index) }
    }

    /// Returns a run with the finding's faults and settings, and a new seed that is derived from `index`.
    pub(crate) fn with_other_seed(&self, index: usize) -> Recipe {
        self.keeping(KeptDecisions::Faults, index)
    }

    fn draw(&self, purpose: &str, index: usize) -> u64 {
        seed_of(&format!("{purpose} of try {index} around {}", self.recipe.seed))
    }

    /// Returns a run with a new seed, and only those of the finding's overrides and options that `keeps` selects.
    fn keeping(&self, keeps: KeptDecisions, index: usize) -> Recipe {
        let Recipe { story, bug, schedule, overrides: all, rules, .. } = &self.recipe;
        let mut overrides = Overrides { redraws: Vec::new(), ..all.clone() };
        overrides.calm_streams.retain(|stream| keeps.copies(stream));
        overrides.points.retain(|stream, _| keeps.copies(stream));
        let mut rules = RunOptions { steps: None, stretch: None, ..rules.clone() };
        if !keeps.has_shrunk_faults() {
            rules.scripts.clear();
        }
        if keeps == KeptDecisions::Nothing {
            // Forget the finding's settings, except for those that the user has pinned.
            rules.settings.recalled.clear();
            rules.settings.kept.clear();
        }
        let seed = self.draw("seed", index) % SEED_BOUND;
        let plain = Recipe::of_seed(story, seed, bug.as_deref()).under(*schedule);
        Recipe { overrides, rules, ..plain }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tries_have_new_seeds_and_keep_the_faults_the_plan_or_nothing() {
        let mut recipe = Recipe::of_seed("s", 1, None);
        recipe.rules.known.insert("0123456789".into());
        let streams = ["weather/crashes/happens", "weather/episodes", "db/disk"];
        for stream in streams.iter() {
            recipe.overrides.set(*stream, 0, 1);
        }
        let similar = SimilarRuns::new(recipe.clone(), &[], Vec::new());
        let tries: Vec<_> = (0..8).map(|index| similar.nth(index)).collect();
        let keeping =
            |stream: &str| tries.iter().filter(|recipe| recipe.overrides.points.contains_key(stream)).count();
        assert_eq!(streams.map(keeping), [4, 6, 0]);
        assert!(tries.iter().all(|run| run.seed != recipe.seed && run.rules == recipe.rules));
    }
}
