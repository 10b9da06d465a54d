//! Draws the conditions of a seed from the table in `weather/conditions.rs`. Each dimension is drawn on first use.
//! A test without network faults, for example, never draws `network`, so its results do not mention that dimension.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use stormglass_sim::World;
use stormglass_sim::process::Program;

use super::settings::place_in_round;
use super::{RunEvidence, RunSetup};
use crate::outcome::{Answer, Remark, SettingRules};
use crate::support::RandomStream;
use crate::weather::conditions::{Condition, Dimension, ROUND};

/// The conditions of one run. Each dimension has one value for the whole run: the one that the user has set, or else the
/// one that the table gives to the seed.
pub struct SeedConditions {
    world: World,
    setup: Rc<RunSetup>,
    evidence: Rc<RunEvidence>,
    /// The values that the test has chosen itself.
    fixed: RefCell<BTreeMap<Dimension, Condition>>,
    /// The values of this run so far, which its result names.
    drawn: RefCell<BTreeMap<Dimension, Condition>>,
    excluded: RefCell<Vec<ExcludedCondition>>,
}

/// A value that the story does not allow this run to have.
#[derive(Clone)]
pub(crate) struct ExcludedCondition {
    pub(crate) condition: Condition,
    /// A clause that follows "because".
    pub(crate) reason: String,
}

/// What a dimension's draw depends on, besides the seed.
#[derive(Clone, Copy, Default)]
pub(crate) struct ConditionInputs {
    pub(crate) has_single_server: bool,
    /// A value that contradicts one of the test's settings. Its seeds get the plain value instead.
    pub(crate) excluded: Option<Condition>,
}

/// Returns the value that the options of a run demand, or else the one that the table gives to its seed.
pub(crate) fn planned_condition(dimension: Dimension, seed: u64, rules: &SettingRules) -> Condition {
    demanded(dimension, rules).and_then(Result::ok).unwrap_or_else(|| assigned(dimension, seed, false))
}

/// Returns the value that `--setting` or a finding demands, or why it is invalid.
fn demanded(dimension: Dimension, rules: &SettingRules) -> Option<Result<Condition, String>> {
    let name = dimension.setting();
    let value = rules.kept.get(&name).or(rules.pinned.get(&name))?;
    Some(Condition::named(dimension.name(), value))
}

fn assigned(dimension: Dimension, seed: u64, has_single_server: bool) -> Condition {
    dimension.at(place_in_round(&dimension.setting(), seed, ROUND), has_single_server)
}

impl SeedConditions {
    pub(super) fn new(world: World, setup: Rc<RunSetup>, evidence: Rc<RunEvidence>) -> Self {
        Self {
            world,
            setup,
            evidence,
            fixed: RefCell::default(),
            drawn: RefCell::default(),
            excluded: RefCell::default(),
        }
    }

    /// Gives every seed this value.
    pub fn fix(&self, condition: Condition) {
        self.fixed.borrow_mut().insert(condition.dimension(), condition);
    }

    /// Returns whether seeds draw conditions. A rehearsal has the plain ones, so that it can serve all seeds.
    pub(crate) fn are_drawn(&self) -> bool {
        self.setup.rehearsal.is_none()
    }

    /// Returns the value that the user has chosen for a dimension, if there is one.
    pub(crate) fn set_by_user(&self, dimension: Dimension) -> Option<Condition> {
        match demanded(dimension, &self.setup.options.settings) {
            Some(Ok(condition)) => Some(condition),
            Some(Err(why)) => {
                self.evidence.end_broken("a pinned value is one of the story's", format!("--setting: {why}"));
                None
            }
            None => self.fixed.borrow().get(&dimension).copied(),
        }
    }

    /// Returns the value of a dimension in this run, and draws it first if necessary.
    pub(crate) fn draw(&self, dimension: Dimension, inputs: ConditionInputs) -> Condition {
        let values = dimension.values();
        if !self.are_drawn() {
            return values[0];
        }
        if let Some(drawn) = self.drawn.borrow().get(&dimension) {
            return *drawn;
        }
        let condition = self.set_by_user(dimension).unwrap_or_else(|| {
            let assigned = match dimension {
                // Nodes get their CPUs when they boot, so all seeds that share a start must agree.
                Dimension::Processors => {
                    values[self.setup.position().assign(&dimension.setting(), values.len())]
                }
                _ => assigned(dimension, self.setup.random.get().seed, inputs.has_single_server),
            };
            let index =
                values.iter().position(|value| *value == assigned && Some(assigned) != inputs.excluded);
            // The index passes through a random stream, so that `shrink` can override it with 0, the plain value.
            let stream = RandomStream::Setting(&dimension.setting()).open(self.world);
            let drawn = values[stream.preset_below(values.len() as u64, index.unwrap_or(0) as u64) as usize];
            if Some(drawn) == inputs.excluded { values[0] } else { drawn }
        });
        self.excluded.borrow_mut().retain(|skipped| skipped.condition.dimension() != dimension);
        if let Some(excluded) = inputs.excluded {
            self.exclude(excluded, "the clients have a `rate`, or the story checks `progress`");
        }
        self.settle(condition);
        condition
    }

    /// Gives a program the CPUs that this seed has drawn.
    pub fn with_processors(&self, program: Program) -> Program {
        match self.draw(Dimension::Processors, ConditionInputs::default()) {
            // A seed must give the same run on a host without hardware breakpoints.
            Condition::TwoProcessors => program.processors(2).without_debug_registers(),
            _ => program,
        }
    }

    /// Returns whether this is the one seed of its round that gets the last value of a dimension, whatever that costs.
    pub(crate) fn is_last_of_round(&self, dimension: Dimension) -> bool {
        place_in_round(&dimension.setting(), self.setup.random.get().seed, ROUND) == ROUND - 1
    }

    /// Draws a dimension, unless there is an `obstacle`, which is recorded as the reason.
    pub(crate) fn draw_unless(&self, obstacle: Option<&str>, dimension: Dimension, inputs: ConditionInputs) {
        match obstacle {
            Some(reason) => self.skip(dimension, reason),
            None => _ = self.draw(dimension, inputs),
        }
    }

    /// Records why no fault can strike while the cluster forms.
    pub fn skip_forming(&self, reason: &str) {
        self.skip(Dimension::Start, reason);
    }

    /// Records why this run can only have the plain value of a dimension, unless it draws that earlier or later.
    pub(crate) fn skip(&self, dimension: Dimension, reason: &str) {
        if self.drawn.borrow().contains_key(&dimension) {
            return;
        }
        for condition in dimension.values().into_iter().skip(1) {
            self.exclude(condition, reason);
        }
    }

    /// Records why this run cannot have a value.
    pub(crate) fn exclude(&self, condition: Condition, reason: &str) {
        let is_new = self.excluded.borrow().iter().all(|earlier| earlier.condition != condition);
        if is_new && self.are_drawn() {
            self.excluded.borrow_mut().push(ExcludedCondition { condition, reason: reason.to_owned() });
        }
    }

    /// Returns the values that the run could not have, without those that the user has ruled out by choosing another.
    pub(crate) fn excluded(&self) -> Vec<ExcludedCondition> {
        let mut excluded = self.excluded.borrow().clone();
        excluded.retain(|ExcludedCondition { condition, .. }| {
            let dimension = condition.dimension();
            let demanded = demanded(dimension, &self.setup.options.settings).and_then(Result::ok);
            demanded
                .or(self.fixed.borrow().get(&dimension).copied())
                .is_none_or(|chosen| chosen == *condition)
        });
        excluded
    }

    /// Gives the run this value, whatever it has drawn or would draw.
    pub(crate) fn settle(&self, condition: Condition) {
        self.drawn.borrow_mut().insert(condition.dimension(), condition);
    }

    /// Returns whether the run has drawn this value.
    pub(crate) fn has(&self, condition: Condition) -> bool {
        self.drawn.borrow().get(&condition.dimension()) == Some(&condition)
    }

    /// Returns whether the storm is to wait until the cluster has formed. A story that cannot have early faults draws no
    /// `start`. It still has the seeds that the table assigns to `forming`, so that its first files are tested too.
    pub fn starts_formed(&self) -> bool {
        let drawn = self.drawn.borrow().get(&Dimension::Start).copied();
        let of_user = || self.set_by_user(Dimension::Start).inspect(|condition| self.settle(*condition));
        let of_seed = || assigned(Dimension::Start, self.setup.random.get().seed, false);
        self.are_drawn() && drawn.or_else(of_user).unwrap_or_else(of_seed) == Condition::FormedCluster
    }

    pub(crate) fn all(&self) -> Vec<Condition> {
        self.drawn.borrow().values().copied().collect()
    }

    /// Returns whether faults may strike during the setup, which must then run again. If not, the result says why.
    pub fn may_disturb_setup(&self) -> bool {
        let why = match self.setup.controls.repeats_setup.unwrap_or_default() {
            Answer::Yes => return true,
            Answer::No => "it cannot be repeated",
            Answer::Unknown => "the rehearsal did not show whether it can be repeated",
        };
        self.evidence.note(Remark::SetupUndisturbed { why });
        false
    }

    /// Returns whether this run is a rehearsal that shows whether the setup can be repeated.
    pub fn repeats_setup(&self) -> bool {
        self.setup.rehearsal.as_ref().is_some_and(|rehearsal| rehearsal.repeats_setup)
    }
}
