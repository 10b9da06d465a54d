//! The table of fault strategies, from which each seed draws the one that plans its storm.

use super::GeneralStrategy::{CatchUp, Elections, Episodes, Events, Rotation, Walk};
use super::{
    PlanInputs, StormPlan, UnsuitedStrategy, application, general, races, rare, rotation, sites, takeovers,
    walk,
};
use crate::support::{RandomStream, SmallRng};
use crate::weather::Kind;

pub(super) struct Strategy {
    /// Its name in `--strategy`, reports and JSON.
    pub(super) name: &'static str,
    /// Its default weight for each [`WeightColumn`].
    weights: [u16; 3],
    /// The stories that it is made for. In any other it has no weight.
    scope: Option<Requirement>,
    /// A seed that draws it in a story which lacks one of these gets its `substitute`.
    needs: &'static [Requirement],
    plan: PlanStorm,
}

type PlanStorm = fn(&PlanInputs<'_>, &mut SmallRng) -> StormPlan;

/// The words that follow "needs" in a remark, and the test of whether a story has that.
type Requirement = (&'static str, fn(&PlanInputs<'_>) -> bool);

/// The columns of the default weights.
enum WeightColumn {
    /// Replicas whose requests can race, above all because they do without TCP. Dependencies of an application use it.
    RacingReplicas,
    /// Any other group of three or more replicas with generated operations.
    Replicas,
    Other,
}

/// The weights that the user has set, in the order of [`STRATEGIES`].
pub(crate) type ChosenWeights = [Option<u16>; STRATEGIES.len()];

#[rustfmt::skip]
pub(super) const STRATEGIES: [Strategy; 12] = [
    row("walk",              [135, 135, 15],  None,        &[SWARM, SERVER, ABSENCE], |it, rng| general::plan(Walk, it, rng)),
    row("episodes",          [0,   0,   20],  None,        &[], |it, rng| general::plan(Episodes, it, rng)),
    row("events",            [0,   0,   20],  None,        &[], |it, rng| general::plan(Events, it, rng)),
    row("races",             [40,  0,   0],   None,        &[SWARM, REQUESTS], races::plan),
    row("takeovers",         [80,  67,  33],  BATCHES,     &[], takeovers::plan),
    row("elections",         [5,   5,   5],   None,        &[SWARM, THREE, LEADER_LINE, ABSENCE], |it, rng| general::plan(Elections, it, rng)),
    row("rotation",          [50,  50,  30],  None,        &[SWARM, THREE, TURNS], |it, rng| general::plan(Rotation, it, rng)),
    row("catch-up",          [10,  10,  10],  None,        &[SWARM, TWO, ABSENCE], |it, rng| general::plan(CatchUp, it, rng)),
    row(RARE,                [0,   0,   0],   None,        &[SWARM, RARE_FAULT], rare::plan),
    row("long-outage",       [0,   200, 100], APPLICATION, &[OUTAGE], application::long_outage),
    row("interruptions",     [0,   280, 140], APPLICATION, &[INTERRUPTION], application::interruptions),
    row("dependencies-only", [0,   120, 60],  APPLICATION, &[], plan_for_dependencies),
];

/// The strategy of the seeds with the condition `RareFaults`. It therefore needs no default weight.
pub(super) const RARE: &str = "rare";

const BATCHES: Option<Requirement> =
    Some(("three replicas that handle inputs in batches, and `stalls`", takeovers::suits));
const APPLICATION: Option<Requirement> =
    Some(("an `application` with a dependency", |it| !it.dependencies.is_empty()));

const SWARM: Requirement = ("a weather without `every_kind`", |it| !it.weather.every_kind);
const SERVER: Requirement = ("a server", |it| !it.topology.servers.is_empty());
const TWO: Requirement = ("two servers", |it| it.topology.servers.len() >= 2);
const THREE: Requirement = ("three servers", |it| it.topology.servers.len() >= 3);
const LEADER_LINE: Requirement = ("the text that a new leader logs", |it| it.weather.leader_line.is_some());
const REQUESTS: Requirement =
    ("generated operations and `links`", |it| it.has_workload && it.weather.has(Kind::Links));
const ABSENCE: Requirement = ("a fault that takes a server away", |it| it.weather.allows_any(walk::ABSENCES));
const TURNS: Requirement = ("partitions, pauses, or crashes of a majority", |it| {
    !rotation::absences(&it.weather, it.topology.servers.len()).is_empty()
});
const RARE_FAULT: Requirement =
    ("restarts, partitions or disk errors", |it| it.weather.allows_any(rare::KINDS));
const OUTAGE: Requirement =
    ("restarts, partitions or pauses", |it| it.weather.allows_any(application::OUTAGES));
const INTERRUPTION: Requirement =
    ("restarts, resets or pauses", |it| it.weather.allows_any(application::INTERRUPTIONS));

const fn row(
    name: &'static str,
    weights: [u16; 3],
    scope: Option<Requirement>,
    needs: &'static [Requirement],
    plan: PlanStorm,
) -> Strategy {
    Strategy { name, weights, scope, needs, plan }
}

pub(super) fn index_of(name: &str) -> Option<usize> {
    STRATEGIES.iter().position(|strategy| strategy.name == name)
}

fn named(name: &str) -> &'static Strategy {
    &STRATEGIES[index_of(name).expect("the table has this strategy")]
}

impl Strategy {
    /// Returns whether it has a default weight in a story without any special features.
    pub(super) fn is_common(&self) -> bool {
        self.scope.is_none() && self.weights[WeightColumn::Other as usize] > 0
    }

    fn applies(&self, inputs: &PlanInputs<'_>) -> bool {
        self.scope.is_none_or(|(_, is_met)| is_met(inputs))
    }

    fn unmet_need(&self, inputs: &PlanInputs<'_>) -> Option<&'static str> {
        self.scope.iter().chain(self.needs).find(|(_, is_met)| !is_met(inputs)).map(|(text, _)| *text)
    }

    /// Returns the strategy for its seeds if it has an unmet need. One that spares an application still does so.
    fn substitute(&self, inputs: &PlanInputs<'_>) -> &'static Strategy {
        named(if self.scope.is_some() && self.applies(inputs) { "dependencies-only" } else { "events" })
    }
}

impl StormPlan {
    /// Draws the strategy of a seed, and lets it plan the storm.
    pub(crate) fn draw(inputs: &PlanInputs<'_>) -> Self {
        let rng = &mut SmallRng(RandomStream::Weather("strategy").open(inputs.world).next_u64());
        let plan = if inputs.has_rare_faults {
            plan_with(named(RARE), inputs, rng)
        } else {
            draw_and_plan(inputs, rng)
        };
        // A storm with rare faults leaves the servers time to build up state.
        let is_rare = plan.script.strategies.iter().any(|name| name == RARE);
        StormPlan {
            at_points: sites::draw_for_points(inputs, plan.script.lasts, rng).filter(|_| !is_rare),
            ..plan
        }
    }
}

fn weights(inputs: &PlanInputs<'_>) -> [u64; STRATEGIES.len()] {
    let column = if !inputs.has_workload || inputs.topology.quorum_groups().is_empty() {
        WeightColumn::Other
    } else if races::suits(inputs) {
        WeightColumn::RacingReplicas
    } else {
        WeightColumn::Replicas
    } as usize;
    std::array::from_fn(|index| {
        let strategy = &STRATEGIES[index];
        let weight = inputs.weights[index].unwrap_or(strategy.weights[column]);
        if strategy.applies(inputs) { weight.into() } else { 0 }
    })
}

fn draw_and_plan(inputs: &PlanInputs<'_>, rng: &mut SmallRng) -> StormPlan {
    let (weights, chosen) = (weights(inputs), inputs.weights);
    let drawn = rng.below(weights.iter().sum());
    let index = (0..weights.len())
        .find(|last| weights[..=*last].iter().sum::<u64>() > drawn)
        // No strategy has a weight in this story. Take one that the user has asked for, or else has not ruled out.
        .or_else(|| chosen.iter().position(|weight| *weight > Some(0)))
        .or_else(|| chosen.iter().position(Option::is_none))
        .expect("a mix leaves some strategy");
    let wanted = &STRATEGIES[index];
    let Some(need) = wanted.unmet_need(inputs) else { return plan_with(wanted, inputs, rng) };
    let got = wanted.substitute(inputs);
    let remark = chosen[index].map(|_| UnsuitedStrategy { wanted: wanted.name, need, got: got.name });
    StormPlan { remark, ..plan_with(got, inputs, rng) }
}

fn plan_with(strategy: &Strategy, inputs: &PlanInputs<'_>, rng: &mut SmallRng) -> StormPlan {
    let mut plan = (strategy.plan)(inputs, rng);
    plan.script.strategies.insert(0, strategy.name.into());
    plan
}

/// Plans the storm that the dependencies would get if they were the only servers of the story.
fn plan_for_dependencies(inputs: &PlanInputs<'_>, rng: &mut SmallRng) -> StormPlan {
    let others = inputs.topology.servers.iter().filter(|node| !inputs.dependencies.contains(node));
    let spared: Vec<_> = others.map(|node| inputs.world.name(*node)).collect();
    let topology = &inputs.topology.clone().sparing(inputs.world, &spared);
    let mut smaller = PlanInputs { topology, dependencies: &[], ..*inputs };
    // `--strategy dependencies-only` gives no weight to any strategy that could plan this storm.
    if weights(&smaller).iter().all(|weight| *weight == 0) {
        smaller.weights = ChosenWeights::default();
    }
    let mut plan = draw_and_plan(&smaller, rng);
    plan.script.spared = spared;
    // What that smaller story lacks says nothing about the real one.
    StormPlan { remark: None, ..plan }
}
