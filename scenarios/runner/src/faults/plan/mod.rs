//! The planners, which choose the faults of a storm, and the [`StormPlan`] that combines them.
//!
//! No fault strategy is best for all bugs, so a campaign mixes them; `strategies.rs` has their table. Here are the
//! plans that need no strategy, and the helpers that planners share.

mod administration;
mod application;
pub(crate) mod ending;
mod episodes;
mod events;
mod general;
pub(crate) mod mix;
mod periodic;
mod races;
pub(crate) mod rare;
mod reconnection;
pub mod repeat;
mod rotation;
mod sites;
mod strategies;
mod takeovers;
#[cfg(test)]
mod tests;
pub(crate) mod timeline;
mod walk;

use std::time::Duration;

use stormglass_sim::chance::Ratio;
use stormglass_sim::{NodeId, World};

use self::strategies::ChosenWeights;
use self::timeline::{TimedFault, Timeline};
use super::planner::Planner;
use super::step::{Fault, PlanStep, Script};
use super::topology::Topology;
use crate::support::{RandomStream, SmallRng};
use crate::weather::{DiskRate, FaultPlan, FaultRates, Kind, PartitionShape, Weather, lossy_link};

/// The longest delay of a late message.
pub(crate) const LATE: Duration = Duration::from_secs(4);

/// The percentage of random partitions that put each client on one side.
const DIVIDES_CLIENTS: u64 = 25;

/// What the faults of a storm depend on, besides the seed.
#[derive(Clone, Copy)]
pub(crate) struct PlanInputs<'a> {
    pub(crate) world: World,
    pub(crate) weather: Weather,
    pub(crate) topology: &'a Topology,
    /// The servers that a tested application relies on.
    pub(crate) dependencies: &'a [NodeId],
    pub(crate) weights: ChosenWeights,
    pub(crate) actions: &'a [String],
    /// Whether clients perform generated operations.
    pub(crate) has_workload: bool,
    /// Whether the test has the check `progress`.
    pub(crate) checks_progress: bool,
    pub(crate) is_lossy: bool,
    pub(crate) has_rare_faults: bool,
}

impl PlanInputs<'_> {
    /// Returns the percentage of partitions that cut only one direction or some of the links. Those are the ones that
    /// keep a connected majority from making progress, so a test of that gets many.
    fn partial_cuts(&self, usual: u64) -> u64 {
        if self.checks_progress { 60 } else { usual }
    }

    /// Adjusts the fault rates that a planner has drawn: a seed with a lossy network gets lossy links, and disk errors are
    /// limited so that they do not keep every server down.
    fn adapt_rates(&self, rates: &mut FaultRates) {
        if self.is_lossy {
            rates.link = Some(lossy_link());
        }

        // Errors that all disks have throughout the storm would keep every server restarting, so they strike only
        // recoveries. Most seeds with such errors fail reads, which many servers do at no other time.
        rates.disks.retain(|rate| !rate.kind.fails_disk());
        let stream = RandomStream::Weather("recoveries").open(self.world);
        for (kind, percent) in [(Kind::ReadErrors, 50), (Kind::WriteErrors, 10), (Kind::SyncErrors, 10)] {
            if self.weather.has(kind) && stream.chance(Ratio::percent(percent)) {
                rates.recoveries.push(DiskRate { kind, rate: Ratio::percent(40) });
            }
        }
    }
}

/// A storm before it begins.
pub(crate) struct StormPlan {
    /// The record that replays the storm. It has the length and the rates, and the injector adds the steps.
    pub(crate) script: Script,
    pub(crate) planners: Vec<Box<dyn Planner>>,
    /// The planner for named points. It starts only when a server first reaches one, so that other runs stay the same.
    pub(crate) at_points: Option<Box<dyn Planner>>,
    pub(crate) remark: Option<UnsuitedStrategy>,
}

/// Why a storm does not have the strategy that the user has asked for.
pub(crate) struct UnsuitedStrategy {
    pub(crate) wanted: &'static str,
    pub(crate) need: &'static str,
    pub(crate) got: &'static str,
}

impl StormPlan {
    /// Combines the length, the rates and the periodic faults of `drawn` with further planners.
    fn of(drawn: FaultPlan, mut planners: Vec<Box<dyn Planner>>) -> Self {
        planners.extend(periodic::planners(&drawn));
        let script = Script {
            description: drawn.lines(),
            lasts: drawn.lasts,
            rates: drawn.rates,
            ..Script::default()
        };
        Self { script, planners, at_points: None, remark: None }
    }

    /// Returns the plan of a storm without periodic faults, and with only those rates that every seed may have.
    fn of_planners(inputs: &PlanInputs<'_>, lasts: Duration, planners: Vec<Box<dyn Planner>>) -> Self {
        let mut drawn = FaultPlan::calm(lasts);
        inputs.adapt_rates(&mut drawn.rates);
        Self::of(drawn, planners)
    }

    /// Returns the plan of exactly these faults, which ends with the last of them.
    pub(crate) fn of_timeline(faults: Vec<TimedFault>) -> Self {
        let lasts = faults.iter().map(TimedFault::end).max().unwrap_or_default();
        let mut plan = Self::of(FaultPlan::calm(lasts), vec![Timeline::boxed(faults)]);
        plan.script.has_own_length = true;
        plan
    }

    /// Returns the plan that replays a script, without the faults that the story no longer allows.
    pub(crate) fn of_script(mut script: Script, weather: &Weather) -> Self {
        if !script.has_own_length {
            let (shortest, longest) = weather.lasts;
            script.lasts = script.lasts.min(longest).max(shortest);
        }
        script.rates.restrict(weather);
        let mut planners = Vec::<Box<dyn Planner>>::new();
        for mut steps in std::mem::take(&mut script.tracks) {
            steps.retain(|step| !matches!(step, PlanStep::Begin(fault) if !weather.may_repeat(fault.kind)));
            planners.push(Box::new(steps));
        }
        Self { script, planners, at_points: None, remark: None }
    }
}

/// The strategies that `general.rs` puts together from the same planners.
#[derive(Clone, Copy, PartialEq, Eq)]
enum GeneralStrategy {
    /// Each fault waits for progress or for an event, and may change the quorum at the same instant.
    Walk,
    /// Groups of related faults at planned times, plus random message, disk and clock faults.
    Episodes,
    /// Episodes, plus faults that are triggered by log lines, disk changes or messages.
    Events,
    /// A walk that strikes each new leader.
    Elections,
    /// A changing minority of the servers is always unavailable, and events trigger more faults.
    Rotation,
    /// A walk in which servers fall far behind, and are struck while they catch up.
    CatchUp,
}

/// The times that the planners of a strategy share.
#[derive(Clone, Copy)]
struct StormTimes {
    /// When the first fault is due.
    onset: Duration,
    /// The base duration, of which those of the faults are fractions.
    scale: Duration,
    /// The length of the storm.
    storm: Duration,
}

impl StormTimes {
    /// Returns how often the faults of one `scale` fit into the storm.
    fn repeats(&self) -> u32 {
        self.storm.as_nanos().div_ceil(self.scale.as_nanos().max(1)).max(1) as u32
    }
}

impl Fault {
    /// Draws the shape, if this is a partition. `partial_percent` of them cut only one direction or some of the links.
    fn with_drawn_shape(mut self, rng: &mut SmallRng, partial_percent: u64) -> Fault {
        use PartitionShape::{Bridge, OneWay};
        if self.kind == Kind::Partitions {
            self.divides_clients = rng.percent(DIVIDES_CLIENTS);
            if rng.percent(partial_percent) {
                self.shape = rng.pick(&[OneWay, OneWay, Bridge]).unwrap_or_default();
            }
        }
        self
    }
}

/// Picks a kind of fault that the story allows, usually from `preferred`. Repeating a kind there makes it more likely.
fn pick_kind(weather: &Weather, rng: &mut SmallRng, preferred: &[Kind]) -> Option<Kind> {
    let any = rng.pick(&weather.allowed(&single_kinds()));
    if rng.percent(10) { any } else { rng.pick(&weather.allowed(preferred)).or(any) }
}

/// Returns the kinds that can strike once at any moment. Upgrades and changes of members are planned separately.
fn single_kinds() -> Vec<Kind> {
    let is_single = |kind: &Kind| kind.can_strike() && !matches!(kind, Kind::Upgrades | Kind::Membership);
    Kind::all().filter(is_single).collect()
}
