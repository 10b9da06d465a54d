//! Plans faults at the *sites* of servers, their kinds of disk changes and their named points. Each site has the same chance, however often it is
//! visited, so that the first write to a new file is struck as often as an append.

use std::time::Duration;

use stormglass_sim::activity::{Action, DiskOperation, Event};

use super::timeline::{TimedFault, Timeline};
use super::{PlanInputs, StormTimes};
use crate::faults::planner::{Planner, StormView};
use crate::faults::sites::{error_at, needs_space};
use crate::faults::step::{EventPattern, Fault, FaultTargets, PlanStep, ServerOrder, SiteOdds, Wait};
use crate::support::{RandomStream, SmallRng};
use crate::weather::{Kind, Weather};

/// The longest time for which a struck server is down, or its disk fails.
const MAX_OUTAGE: Duration = Duration::from_millis(200);

/// The fewest sites that a server is assumed to have, as long as a storm has seen only the first ones.
const MIN_SITES: u64 = 4;

/// The percentage of a single server's seeds with this planner in which its disk is nearly full for a while.
const NEARLY_FULL: u64 = 15;

/// The percentage of the seeds that get this planner once a server reaches a named point, whatever their strategy.
const AT_POINTS: u64 = 60;

struct SitePlanner {
    weather: Weather,
    times: StormTimes,
    /// The number of sites that a *round* is expected to strike. A round ends when none of its sites comes any more.
    strikes_per_round: u64,
    odds: SiteOdds,
    rng: SmallRng,
}

/// Returns the planners of a seed, which has them with a chance of `percent`.
pub(super) fn draw(inputs: &PlanInputs<'_>, times: StormTimes, percent: u64) -> Vec<Box<dyn Planner>> {
    use Kind::*;
    let weather = weather_at_sites(inputs);
    let has_faults = weather.allows_any(&[Crashes, PowerLosses, WriteErrors, SyncErrors, FullDisks]);
    let mut rng = SmallRng(RandomStream::Weather("sites").open(inputs.world).next_u64());
    if !has_faults || inputs.topology.servers.is_empty() || !rng.percent(percent) {
        return Vec::new();
    }
    let is_alone = inputs.topology.servers.len() == 1;
    let mut planners = Vec::new();
    if weather.allows(FullDisks) && is_alone && rng.percent(NEARLY_FULL) {
        planners.push(Timeline::boxed(vec![nearly_full_disk(times, &mut rng)]));
    }
    planners.push(SitePlanner::boxed(inputs, times, rng));
    planners
}

/// Draws whether this seed aims faults at named points, and returns the planner that does so.
pub(super) fn draw_for_points(
    inputs: &PlanInputs<'_>,
    storm: Duration,
    rng: &mut SmallRng,
) -> Option<Box<dyn Planner>> {
    let has_faults = !faults_at_points(&weather_at_sites(inputs)).is_empty();
    let times = StormTimes { onset: Duration::ZERO, scale: storm, storm };
    (has_faults && rng.percent(AT_POINTS))
        .then(|| SitePlanner::boxed(inputs, times, SmallRng(rng.below(u64::MAX))))
}

fn faults_at_points(weather: &Weather) -> Vec<Kind> {
    let mut kinds = weather.allowed(&[Kind::Crashes, Kind::PowerLosses]);
    kinds.extend(weather.allows_holds_at_lines().then_some(Kind::Holds));
    kinds
}

/// Returns the faults that may strike at a site. `CrashPoints` permits a crash there, even if the story has no other crashes.
fn weather_at_sites(inputs: &PlanInputs<'_>) -> Weather {
    if inputs.weather.has(Kind::CrashPoints) { inputs.weather.crashes() } else { inputs.weather }
}

/// Returns a fault that leaves room for some appends, but rarely for a compaction.
fn nearly_full_disk(times: StormTimes, rng: &mut SmallRng) -> TimedFault {
    let server = FaultTargets::ranks(ServerOrder::new(rng.below(u64::MAX), false), [0]);
    let fault =
        Fault::new(Kind::FullDisks, server, rng.divide_by_up_to(times.scale / 2, 4), Fault::NO_DETAILS);
    TimedFault::new(times.onset, Fault { free_blocks: 1 << rng.below(8), ..fault })
}

impl Planner for SitePlanner {
    fn next(&mut self, view: &StormView<'_>) -> Option<Vec<PlanStep>> {
        if view.left.is_zero() {
            return None;
        }
        if view.now < self.times.onset {
            return Some(vec![PlanStep::Until(self.times.onset)]);
        }
        let mut steps = Vec::new();
        if let Some(event) = view.event {
            self.odds.tried.push(event.shape);
            steps = self.respond(event, view);
        } else {
            self.odds = SiteOdds { salt: self.rng.below(u64::MAX), ..SiteOdds::default() };
        }
        self.odds.percent = 100 * self.strikes_per_round / view.sites.max(MIN_SITES);
        let (servers, timeout) = (FaultTargets::at(view.world, &view.topology.servers), self.times.scale / 3);
        let pattern = EventPattern::Site(self.odds.clone());
        steps.push(PlanStep::Wait(Wait::for_event(pattern, servers, timeout + MAX_OUTAGE)));
        Some(steps)
    }
}

impl SitePlanner {
    fn boxed(inputs: &PlanInputs<'_>, times: StormTimes, mut rng: SmallRng) -> Box<dyn Planner> {
        // A single server recovers without an election, so more faults fit into its storm.
        let strikes_per_round = if inputs.topology.servers.len() == 1 { 6 } else { 2 } << rng.below(2);
        let weather = weather_at_sites(inputs);
        Box::new(SitePlanner { weather, times, strikes_per_round, odds: SiteOdds::default(), rng })
    }

    fn respond(&mut self, event: &Event, view: &StormView<'_>) -> Vec<PlanStep> {
        let begin = |kind, lasts, variant| {
            PlanStep::Begin(Fault::new(kind, FaultTargets::at(view.world, &[event.node]), lasts, variant))
        };
        let (outages, rng) = (self.weather.allowed(&[Kind::Crashes, Kind::PowerLosses]), &mut self.rng);
        let Action::Changes { operation, .. } = &event.action else {
            // At a named point, a stall may have to outlast the timeouts of others.
            let kind = rng.pick(&faults_at_points(&self.weather));
            let longest = if kind == Some(Kind::Holds) { self.times.scale / 3 } else { MAX_OUTAGE };
            return Vec::from_iter(
                kind.map(|it| begin(it, rng.divide_by_up_to(longest, 64), Fault::NO_DETAILS)),
            );
        };
        let mut errors = vec![error_at(*operation)];
        errors.extend(needs_space(*operation).then_some(Kind::FullDisks));
        let Some(kind) = rng.pick(&[outages.clone(), self.weather.allowed(&errors)].concat()) else {
            return Vec::new();
        };
        let lasts = rng.divide_by_up_to(MAX_OUTAGE, 64);
        if kind.restarts() {
            // Only after a sync is there a moment that no later change offers: the work is durable, but not yet answered.
            let is_after = rng.percent(if *operation == DiskOperation::Sync { 70 } else { 25 });
            let complete = is_after.then_some(PlanStep::Complete);
            return complete.into_iter().chain([begin(kind, lasts, Fault::NO_DETAILS)]).collect();
        }
        let mut steps = vec![begin(kind, lasts, if rng.percent(50) { Fault::ONCE } else { Fault::PLAIN })];
        // A server that has ignored the error still has its data in memory. It must restart before it stores that again.
        if let Some(outage) = rng.pick(&outages).filter(|_| rng.percent(85)) {
            let pause = lasts + rng.divide_by_up_to(lasts, 16);
            steps.extend([PlanStep::Sleep(pause), begin(outage, lasts, Fault::NO_DETAILS)]);
        }
        steps
    }
}
