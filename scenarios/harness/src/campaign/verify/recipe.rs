//! Generates runs that are similar to a finding: they have its faults at nearby times, under other seeds and
//! schedules.

use stormglass_sim::chance::{Decision, Overrides, StreamName};

use crate::campaign::{Unit, seed_of};
use crate::outcome::Rules;
use crate::support::streams::{REACTIONS, RandomStream, SHIFT, WORKLOAD_PHASES};
use crate::weather::SHIFTS;

/// Which of the finding's decisions a generated run copies. All others come from a new seed,
/// including delays, preemptions and scheduling choices, which any program edit would also change.
#[derive(Clone, Copy, PartialEq)]
enum Keeps {
    /// The workload and the faults that remain after shrinking.
    Everything,
    /// The faults that remain after shrinking, but not the workload.
    Faults,
    /// The original fault plan, including the faults that shrinking removed.
    Plan,
    Nothing,
}

/// Successive generated runs cycle through these choices of what to copy from the finding.
const TURNS: [Keeps; 4] = [Keeps::Everything, Keeps::Plan, Keeps::Faults, Keeps::Nothing];

impl Keeps {
    fn stream(self, name: &str) -> bool {
        use RandomStream::*;
        match RandomStream::from(name) {
            REACTIONS => matches!(self, Keeps::Everything | Keeps::Faults),
            Kind(_) | Weather(_) | Other(StreamName::Named(WORKLOAD_PHASES)) => self != Keeps::Nothing,
            Happens(_) | StoryFault(_) | Servers => matches!(self, Keeps::Everything | Keeps::Faults),
            Timing(_) | Clients | Step(_) => self == Keeps::Everything,
            // Node speeds are never copied: like scheduling choices, they come from the new seed.
            Other(StreamName::Named(name)) => self == Keeps::Everything && !name.starts_with("speed/"),
            Lie { .. } | Switches(_) | Other(_) => false,
        }
    }
}

/// Generates runs similar to one finding. Faults select their targets by role, so a copied fault
/// may hit a different node than it did in the finding.
pub(super) struct Recipe {
    /// The finding's run, with an override for each decision that a generated run may copy.
    unit: Unit,
}

impl Recipe {
    /// Creates a recipe from a finding's run and the `decisions` recorded while replaying it.
    pub(super) fn new(mut unit: Unit, decisions: &[Decision]) -> Recipe {
        for decision in decisions.iter().filter(|it| Keeps::Everything.stream(&it.stream)) {
            if !unit.overrides.calms(&decision.stream) {
                unit.overrides.set(decision.stream.clone(), decision.index, decision.value);
            }
        }
        Recipe { unit }
    }

    /// Generates the similar run number `index`, and sets its tag to `index`. The run does not stop
    /// at the finding's end time, since the failure may occur later.
    pub(super) fn nth(&self, index: usize) -> Unit {
        let Unit { story, seed, bug, schedule, overrides: all, rules, .. } = &self.unit;
        let keeps = TURNS[index % TURNS.len()];
        let draw = |purpose: &str| seed_of(&format!("{purpose} of try {index} around {seed}"));
        let mut overrides = Overrides { redraws: Vec::new(), ..all.clone() };
        overrides.calm_streams.retain(|stream| keeps.stream(stream));
        overrides.points.retain(|stream, _| keeps.stream(stream));
        if !overrides.is_empty() {
            overrides.set(SHIFT.to_string(), 0, draw("shift") % SHIFTS);
        }
        // The failure may depend on the simulator's rules, but not on which seeds share a start.
        let rules = Rules { format: rules.format.max(4), ..rules.clone() };
        let seed = draw("seed") % (1 << 32);

        Unit { overrides, rules, tag: index, ..Unit::new(story, seed, bug.as_deref()).under(*schedule) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tries_have_new_seeds_and_keep_the_faults_the_plan_or_nothing() {
        let mut unit = Unit::new("s", 1, None);
        unit.rules.known.insert("0123456789".into());
        let streams = ["weather/crashes/happens", "weather/episodes", "db/disk"];
        streams.iter().for_each(|stream| unit.overrides.set(*stream, 0, 1));
        let recipe = Recipe::new(unit.clone(), &[]);
        let tries = Vec::from_iter((0..8).map(|index| recipe.nth(index)));
        let keeping =
            |stream: &str| tries.iter().filter(|it| it.overrides.points.contains_key(stream)).count();
        assert_eq!((streams.map(keeping), keeping(&SHIFT.to_string())), ([4, 6, 0], 6));
        assert!(tries.iter().all(|it| it.seed != unit.seed && it.rules == unit.rules));
    }
}
