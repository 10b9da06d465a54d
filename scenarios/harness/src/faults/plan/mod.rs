//! The planners, and the choice among them. No strategy is best for all bugs, so a campaign mixes them.

mod administration;
pub(crate) mod application;
pub(crate) mod ending;
mod episodes;
mod events;
pub(crate) mod mix;
mod periodic;
mod rare;
pub(crate) mod repeat;
mod rotation;
mod strategy;
pub(crate) mod timeline;
mod walk;

use std::time::Duration;

use stormglass_sim::World;
use stormglass_sim::chance::Ratio;

use self::timeline::Timeline;
use super::planner::Planner;
use super::step::{Fault, PlanStep, Script};
use super::topology::Topology;
use crate::support::{Occurs, STYLE, SmallRng};
use crate::weather::{FaultPlan, FaultRates, Kind, PartitionShape, Weather, lossy_link};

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
    /// The names of the test's actions.
    pub(crate) actions: &'a [String],
    /// Whether clients perform generated operations.
    pub(crate) has_workload: bool,
    /// Whether the test has the check `progress`.
    pub(crate) checks_progress: bool,
    /// Whether a server is restarted after a disk error.
    pub(crate) has_operator: bool,
    /// Whether the seed has drawn a lossy network.
    pub(crate) is_lossy: bool,
}

impl PlanInputs<'_> {
    /// Applies the rules of edition 3 to the rates that a planner has drawn.
    fn adapt_rates(&self, rates: &mut FaultRates) {
        if self.is_lossy {
            rates.link = Some(lossy_link());
        }
        // Errors that all disks have throughout the storm would keep every server restarting.
        rates.disks.retain(|rate| !(self.has_operator && rate.kind.fails_disk()));
    }
}

/// A storm before it begins. Its script has the length and the rates, and gets the planners' steps as they are taken.
pub(crate) struct StormPlan {
    pub(crate) script: Script,
    pub(crate) planners: Vec<Box<dyn Planner>>,
    /// Why a strategy that the user has chosen does not apply.
    pub(crate) remark: Option<String>,
}

impl StormPlan {
    /// Draws periodic faults or episodes (groups of related faults), for a story without fault strategies.
    pub(crate) fn without_strategy(context: &PlanInputs<'_>) -> Self {
        let PlanInputs { world, weather, topology, .. } = context;
        let mut drawn = FaultPlan::draw(weather, *world);
        // `style` is `None` only if shrinking has turned it off. 0 asks for episodes, and 1 keeps disk errors in them.
        let Some(style) = STYLE.open(*world).rarely_below(Ratio::ONE, 4) else {
            return Self::of(drawn, Vec::new());
        };
        // Some kinds occur only in episodes, and a mild plan is one that may pass without any fault.
        let needs_episodes = Kind::that(Occurs::Episode).any(|kind| weather.has(kind)) || drawn.is_mild();
        if needs_episodes || style == 0 && !weather.every_kind {
            let episodes = episodes::draw(context, drawn.lasts, drawn.lasts);
            if !episodes.is_empty() {
                // Remove the periodic partitions and outages. The argument says whether disk errors stay.
                drawn.leave_room(topology.servers.len() == 1 || style == 1);
                return Self::of(drawn, vec![Timeline::boxed(episodes)]);
            }
        }
        drawn.ensure_fault(weather, *world);
        Self::of(drawn, Vec::new())
    }

    fn of(drawn: FaultPlan, mut planners: Vec<Box<dyn Planner>>) -> Self {
        planners.extend(periodic::of(&drawn));
        let script = Script {
            description: drawn.lines(),
            lasts: drawn.lasts,
            rates: drawn.rates,
            ..Script::default()
        };
        Self { script, planners, remark: None }
    }

    /// Returns the plan of exactly these faults, which ends with the last of them.
    pub(crate) fn of_timeline(faults: Vec<timeline::TimedFault>) -> Self {
        let lasts = faults.iter().map(timeline::TimedFault::end).max().unwrap_or_default();
        let mut plan = Self::of(FaultPlan::calm(lasts), vec![Timeline::boxed(faults)]);
        plan.script.has_own_length = true;
        plan
    }

    /// Returns the plan that replays a script, without the faults that the story no longer allows.
    pub(crate) fn of_script(mut script: Script, weather: &Weather) -> Self {
        if !script.has_own_length {
            script.lasts = script.lasts.min(weather.lasts.1).max(weather.lasts.0);
        }
        script.rates.restrict(weather);
        let mut planners = Vec::<Box<dyn Planner>>::new();
        for mut steps in std::mem::take(&mut script.tracks) {
            steps.retain(|step| !matches!(step, PlanStep::Begin(fault) if !weather.may_repeat(fault.kind)));
            planners.push(Box::new(steps));
        }
        Self { script, planners, remark: None }
    }
}

/// The times that the planners of a strategy share.
#[derive(Clone, Copy)]
struct StormTimes {
    /// When the first fault is due.
    onset: Duration,
    /// The base duration, of which those of the faults are fractions.
    scale: Duration,
    storm: Duration,
}

impl StormTimes {
    /// Returns how often the faults of one `scale` fit into the storm.
    fn repeats(&self) -> u32 {
        self.storm.as_nanos().div_ceil(self.scale.as_nanos().max(1)).max(1) as u32
    }
}

impl Fault {
    /// Draws the shape of a partition. `partial` is the percentage that cut only one direction or some of the links.
    fn with_drawn_cut(mut self, rng: &mut SmallRng, partial: u64) -> Fault {
        if self.kind == Kind::Partitions {
            self.divides_clients = rng.percent(DIVIDES_CLIENTS);
            if rng.percent(partial) {
                self.shape = rng
                    .pick(&[PartitionShape::OneWay, PartitionShape::OneWay, PartitionShape::Bridge])
                    .unwrap_or_default();
            }
        }
        self
    }
}

/// Picks a kind of fault that the story allows, usually from `preferred`. Repeating a kind there makes it more likely.
fn pick_kind(weather: &Weather, rng: &mut SmallRng, preferred: &[Kind]) -> Option<Kind> {
    let is_single = |kind: &Kind| kind.can_strike() && !matches!(kind, Kind::Upgrades | Kind::Membership);
    let any = rng.pick(&weather.allowed(&Vec::from_iter(Kind::all().filter(is_single))));
    if rng.percent(10) { any } else { rng.pick(&weather.allowed(preferred)).or(any) }
}
