//! Generates runs that are similar to a finding: they have its faults at nearby times, under other seeds and
//! schedules.

use stormglass_sim::chance::{Decision, Overrides, StreamName};

use crate::campaign::{Unit, seed_of};
use crate::support::streams::{REACTIONS, RandomStream, SHIFT, WORKLOAD_PHASES};
use crate::weather::SHIFTS;

/// What a try takes over from the finding. Everything else comes from a new seed. In particular
/// that includes delays, preemptions and the schedule, which any edit of a program changes too.
#[derive(Clone, Copy, PartialEq)]
enum Keeps {
    /// The workload and the faults, as far as shrinking has left them.
    Everything,
    /// The faults that shrinking has left.
    Faults,
    /// The fault plan, with the faults that shrinking has removed.
    Plan,
    Nothing,
}

/// The kinds of tries, which take turns.
const TURNS: [Keeps; 4] = [Keeps::Everything, Keeps::Plan, Keeps::Faults, Keeps::Nothing];

impl Keeps {
    fn stream(self, name: &str) -> bool {
        use RandomStream::*;
        match RandomStream::from(name) {
            REACTIONS => matches!(self, Keeps::Everything | Keeps::Faults),
            Kind(_) | Weather(_) | Other(StreamName::Named(WORKLOAD_PHASES)) => self != Keeps::Nothing,
            Happens(_) | StoryFault(_) | Servers => matches!(self, Keeps::Everything | Keeps::Faults),
            Timing(_) | Clients | Step(_) => self == Keeps::Everything,
            // The speed of a node belongs to its schedule.
            Other(StreamName::Named(name)) => self == Keeps::Everything && !name.starts_with("speed/"),
            Lie { .. } | Switches(_) | Other(_) => false,
        }
    }
}

/// A generator of tries. A fault plan names its targets by role, so the tries do too.
pub(super) struct Recipe {
    /// The run of the finding, with an override for each decision that a try may keep.
    unit: Unit,
}

impl Recipe {
    /// Creates the recipe of a run from the decisions that it makes with the programs to be tried.
    pub(super) fn new(mut unit: Unit, decisions: &[Decision]) -> Recipe {
        for decision in decisions.iter().filter(|it| Keeps::Everything.stream(&it.stream)) {
            if !unit.overrides.calms(&decision.stream) {
                unit.overrides.set(decision.stream.clone(), decision.index, decision.value);
            }
        }
        Recipe { unit }
    }

    /// Returns the try with this index, which is also its tag. It is not cut off, since the failure
    /// may now come later.
    pub(super) fn nth(&self, index: usize) -> Unit {
        let Unit { story, seed, bug, schedule, overrides: all, .. } = &self.unit;
        let keeps = TURNS[index % TURNS.len()];
        let draw = |purpose: &str| seed_of(&format!("{purpose} of try {index} around {seed}"));
        let mut overrides = Overrides { redraws: Vec::new(), ..all.clone() };
        overrides.calm_streams.retain(|stream| keeps.stream(stream));
        overrides.points.retain(|stream, _| keeps.stream(stream));
        if !overrides.is_empty() {
            overrides.set(SHIFT.to_string(), 0, draw("shift") % SHIFTS);
        }
        // These select the simulator's rules, which the failure may need.
        for rules in [Overrides::BEFORE_FORMAT_5, Overrides::FORCE_EXT4] {
            overrides.calm_streams.extend(all.calm_streams.get(rules).cloned());
        }
        let seed = draw("seed") % (1 << 32);

        Unit { overrides, tag: index, ..Unit::new(story, seed, bug.as_deref()).under(*schedule) }
    }
}
