//! Draws the strategy of a seed, and combines its planners with the rates of other faults.

use std::time::Duration;

use stormglass_sim::CrashPoint;
use stormglass_sim::chance::Ratio;
use stormglass_sim::net::{Latency, LinkConfig};

use super::mix::{Strategy, StrategyMix};
use super::timeline::{TimedFault, Timeline};
use super::walk::WalkPlanner;
use super::{LATE, PlanInputs, StormPlan, StormTimes, administration, episodes, events, rotation};
use crate::faults::planner::Planner;
use crate::support::{RandomStream, SmallRng};
use crate::weather::{FaultPlan, Kind, PointCrashes, Weather, draw_duration};

/// Up to this length of a storm, the durations of faults grow with it. A longer storm usually has more faults instead.
const LONG_STORM: Duration = Duration::from_secs(40);

/// The most times that a long storm repeats the faults of a short one.
const MAX_REPEATS: u32 = 50;

impl StormPlan {
    pub(crate) fn with_strategy(context: &PlanInputs<'_>, mix: StrategyMix) -> Self {
        let rng = &mut SmallRng(RandomStream::Weather("strategy").open(context.world).next_u64());
        let wanted = mix.draw(rng, context.has_workload && !context.topology.quorum_groups().is_empty());
        let obstacle = obstacle(wanted, context);
        let strategy = if obstacle.is_some() { Strategy::Events } else { wanted };
        let mut context = *context;
        if matches!(strategy, Strategy::Events | Strategy::Rotation | Strategy::Elections) && rng.percent(30)
        {
            context.weather = without_restarts(context.weather);
        }
        let mut drawn = FaultPlan::draw(&context.weather, context.world);
        let scale = draw_scale(&context, drawn.lasts, rng);
        // Every strategy draws episodes (groups of related faults), but most keep only a few rare kinds from them.
        let mut timed = episodes::draw(&context, drawn.lasts, scale);
        let times =
            StormTimes { onset: timed.first().map_or(scale / 10, |it| it.at), scale, storm: drawn.lasts };
        draw_rates(&mut drawn, &context, strategy, &timed, rng);
        context.adapt_rates(&mut drawn.rates);

        let mut planners = Vec::<Box<dyn Planner>>::new();
        let mut wants_reads = false;
        if !matches!(strategy, Strategy::Episodes | Strategy::Events) {
            timed.retain(|it| is_rare_elsewhere(it.fault.kind));
        }
        match strategy {
            Strategy::Episodes => {}
            Strategy::Events => planners = events::draw(&context, times, rng),
            Strategy::Rotation => {
                let turns = rotation::draw(&context, times, rng);
                // A resumed leader may give stale answers. Reads reveal these, unless a restart clears its memory.
                wants_reads = turns.iter().any(|it| it.fault.kind == Kind::Pauses)
                    && !turns.iter().any(|it| it.fault.kind.restarts());
                if !wants_reads {
                    planners = events::draw(&context, times, rng);
                }
                timed.extend(turns);
            }
            Strategy::Walk | Strategy::CatchUp | Strategy::Elections => {
                planners.push(Box::new(WalkPlanner::draw(&context, strategy, times, rng)));
            }
        }
        // Faults at planned times end before the storm does, so that event-triggered faults can strike the recovery.
        let healed = times.storm - scale / 11;
        for it in timed.iter_mut().filter(|it| it.at < healed && strategy != Strategy::Episodes) {
            it.fault.lasts = it.fault.lasts.min(healed - it.at);
        }
        planners.insert(0, Timeline::boxed(timed));
        planners.extend(administration::draw(&context, times, rng));
        let mut plan = Self::of(drawn, planners);
        plan.script.strategies.push(strategy.name().into());
        plan.script.wants_reads = wants_reads;
        plan.remark = obstacle.filter(|_| mix.names(wanted)).map(|need| {
            format!("the strategy `{}` needs {need}, so its seeds got `{}`", wanted.name(), strategy.name())
        });
        plan
    }
}

/// Returns what the story lacks for a strategy.
fn obstacle(
    strategy: Strategy,
    PlanInputs { weather, topology, .. }: &PlanInputs<'_>,
) -> Option<&'static str> {
    use Strategy::*;
    let servers = topology.servers.len();
    match strategy {
        Episodes | Events => None,
        _ if weather.every_kind => Some("a weather without `every_kind`"),
        Walk if servers == 0 => Some("a server"),
        CatchUp if servers < 2 => Some("two servers"),
        Rotation | Elections if servers < 3 => Some("three servers"),
        Elections if weather.leader_line.is_none() => Some("the text that a new leader logs"),
        Rotation if rotation::absences(weather, servers).is_empty() => {
            Some("partitions, pauses, or crashes of a majority")
        }
        _ if weather.allowed(super::walk::ABSENCES).is_empty() => Some("a fault that takes a server away"),
        _ => None,
    }
}

/// Returns whether other planners rarely produce this kind, so that every strategy keeps it from the episodes.
fn is_rare_elsewhere(kind: Kind) -> bool {
    matches!(kind, Kind::Upgrades | Kind::Failovers | Kind::ClientPauses) || kind.destroys_data()
}

/// Removes the faults that restart a server if others remain, because a restart repairs whatever is wrong in memory.
fn without_restarts(weather: Weather) -> Weather {
    if weather.every_kind || weather.allowed(&[Kind::Partitions, Kind::Pauses]).is_empty() {
        return weather;
    }
    let restarts = |it: &Kind| it.is_outage() && !matches!(it, Kind::Pauses | Kind::Upgrades);
    Kind::all().filter(restarts).fold(weather.without(Kind::CrashPoints), Weather::without)
}

/// Draws the base duration, of which the durations of faults are fractions.
fn draw_scale(context: &PlanInputs<'_>, storm: Duration, rng: &mut SmallRng) -> Duration {
    if storm <= LONG_STORM || !context.weather.may_outlast_clients && rng.percent(25) {
        return storm;
    }
    let least = (LONG_STORM / 2).max(storm / MAX_REPEATS);
    let most = if context.weather.may_outlast_clients && rng.percent(80) { LONG_STORM } else { storm };
    draw_duration(RandomStream::Weather("scale").open(context.world), least, most)
}

/// Decides which faults of single messages, blocks and clocks accompany a strategy.
fn draw_rates(
    drawn: &mut FaultPlan,
    context: &PlanInputs<'_>,
    strategy: Strategy,
    episodes: &[TimedFault],
    rng: &mut SmallRng,
) {
    let PlanInputs { world, weather, topology, .. } = context;
    if episodes.is_empty() {
        drawn.ensure_fault(weather, *world);
    } else {
        // Remove the periodic partitions and outages. The argument says whether disk errors stay.
        drawn.leave_room(topology.servers.len() == 1 || rng.percent(25));
    }
    let rates = &mut drawn.rates;
    if strategy != Strategy::Episodes && !episodes.is_empty() {
        // Faults at a rate slow the cluster down, which leaves few writes and events to wait for.
        rates.crash_points.clear();
        if rng.percent(if strategy == Strategy::Walk { 85 } else { 70 }) {
            rates.link = None;
        }
        if rng.percent(70) {
            rates.disks.clear();
            drawn.clocks.take_if(|_| !weather.every_kind);
        }
    }
    let has_points = weather.has(Kind::CrashPoints);
    if (strategy == Strategy::Episodes || strategy == Strategy::Events && has_points)
        && let Some(crashes) = draw_rare_crashes(weather, episodes, drawn.lasts, rng)
    {
        rates.crash_points.retain(|other| other.point != crashes.point);
        rates.crash_points.push(crashes);
    }
    // TCP discards copies, and one late segment stops its whole connection.
    let uses_tcp = topology.servers.iter().any(|server| world.has_ever_listened(*server));
    if weather.has(Kind::Links) && !context.checks_progress && rng.percent(if uses_tcp { 4 } else { 40 }) {
        let (fast, late) = (Duration::from_millis(1), rng.divide_by_up_to(LATE, 8));
        let slow_share = Ratio::percent(if uses_tcp { 1 } else { 2 << rng.below(4) });
        let latency = Latency::TwoHumped { fast: (fast, 5 * fast), slow: (late / 20, late), slow_share };
        rates.link = Some(LinkConfig {
            latency,
            duplicate: Ratio::percent(6 << rng.below(4)),
            ..LinkConfig::default()
        });
    }
}

/// Decides whether this seed crashes servers after unusual syncs, such as that of a snapshot. In half of these seeds
/// the crashes start when the longest fault ends, to hit the affected server while it recovers; otherwise at a random
/// time.
fn draw_rare_crashes(
    weather: &Weather,
    episodes: &[TimedFault],
    storm: Duration,
    rng: &mut SmallRng,
) -> Option<PointCrashes> {
    let [points, crashes, power] =
        [Kind::CrashPoints, Kind::Crashes, Kind::PowerLosses].map(|kind| weather.has(kind));
    let exists = (points || crashes || power) && rng.percent(if points { 75 } else { 30 });
    let longest = episodes.iter().filter(|it| it.end() < storm).max_by_key(|it| it.fault.lasts);
    let any_time = storm / 100 * (5 + rng.below(55) as u32);
    exists.then(|| PointCrashes {
        point: CrashPoint::Synced,
        per_million: 200_000 + rng.below(350_000),
        lasts: rng.divide_by_up_to(Duration::from_millis(200), 32),
        power: power && (!points && !crashes || rng.percent(50)),
        prefers_rare_from: Some(longest.filter(|_| rng.percent(50)).map_or(any_time, TimedFault::end)),
    })
}
