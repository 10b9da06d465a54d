//! Plans the storms of the general strategies, which combine several planners with the rates of other faults.

use std::time::Duration;

use stormglass_sim::chance::Ratio;
use stormglass_sim::net::{Latency, LinkConfig};

use super::GeneralStrategy::{self, CatchUp, Elections, Episodes, Events, Rotation, Walk};
use super::timeline::{TimedFault, Timeline};
use super::walk::WalkPlanner;
use super::{
    LATE, PlanInputs, StormPlan, StormTimes, administration, episodes, events, reconnection, rotation, sites,
};
use crate::faults::planner::Planner;
use crate::support::{RandomStream, SmallRng};
use crate::weather::{FaultPlan, Kind, Weather, draw_duration};

/// Up to this length of a storm, the durations of faults grow with it. A longer storm usually has more faults instead.
const LONG_STORM: Duration = Duration::from_secs(40);

/// The most times that a long storm repeats the faults of a short one.
const MAX_REPEATS: u32 = 50;

/// The percentage of a cluster's seeds in which the default faults have no disk errors and no slow nodes. A bug of a
/// protocol often needs several crashes in a row, which a mix of all kinds rarely produces.
const SOUND_DISKS: u64 = 50;

/// Draws a storm: its length, the faults that occur at a rate, and then the planners.
pub(super) fn plan(strategy: GeneralStrategy, inputs: &PlanInputs<'_>, rng: &mut SmallRng) -> StormPlan {
    let mut inputs = *inputs;
    if matches!(strategy, Events | Rotation | Elections) && rng.percent(30) {
        inputs.weather = without_restarts(inputs.weather);
    }
    if !inputs.topology.quorum_groups().is_empty() && rng.percent(SOUND_DISKS) {
        inputs.weather = without_disk_faults(inputs.weather);
    }
    let mut drawn = FaultPlan::draw(&inputs.weather, inputs.world);
    let scale = draw_scale(&inputs, drawn.lasts, rng);
    // Every strategy draws episodes (groups of related faults), but most keep only a few rare kinds from them.
    let episodes = episodes::draw(&inputs, drawn.lasts, scale);
    let onset = episodes.first().map_or(scale / 10, |first| first.at);
    let times = StormTimes { onset, scale, storm: drawn.lasts };
    draw_rates(&mut drawn, &inputs, strategy, &episodes, rng);
    inputs.adapt_rates(&mut drawn.rates);

    let (planners, wants_reads) = draw_planners(&inputs, strategy, times, episodes, rng);
    let mut plan = StormPlan::of(drawn, planners);
    plan.script.wants_reads = wants_reads;
    plan
}

/// Draws the planners of a strategy, given the episodes as `timed`. Also returns whether clients should mostly read.
fn draw_planners(
    inputs: &PlanInputs<'_>,
    strategy: GeneralStrategy,
    times: StormTimes,
    mut timed: Vec<TimedFault>,
    rng: &mut SmallRng,
) -> (Vec<Box<dyn Planner>>, bool) {
    let mut planners = Vec::<Box<dyn Planner>>::new();
    let (mut wants_reads, share_of_sites) = (false, share_of_sites(inputs, strategy, timed.is_empty()));
    if !matches!(strategy, Episodes | Events) {
        timed.retain(|strike| is_rare_elsewhere(strike.fault.kind));
    }
    match strategy {
        Episodes => {}
        Events => planners = events::draw(inputs, times, rng),
        Rotation => {
            let turns = rotation::draw(inputs, times, rng);
            // A resumed leader may give stale answers. Reads reveal these, unless a restart clears its memory.
            wants_reads = turns.iter().any(|strike| strike.fault.kind == Kind::Pauses)
                && !turns.iter().any(|strike| strike.fault.kind.restarts());
            if !wants_reads {
                planners = events::draw(inputs, times, rng);
            }
            timed.extend(turns);
        }
        Walk | CatchUp | Elections => planners.push(WalkPlanner::draw(inputs, strategy, times, rng)),
    }
    // Faults at planned times end before the storm does, so that event-triggered faults can strike the recovery.
    let healed = times.storm - times.scale / 11;
    for strike in timed.iter_mut().filter(|strike| strike.at < healed && strategy != Episodes) {
        strike.fault.lasts = strike.fault.lasts.min(healed - strike.at);
    }
    planners.insert(0, Timeline::boxed(timed));
    planners.extend(administration::draw(inputs, times, rng));
    planners.extend(reconnection::draw(inputs, times, rng));
    planners.extend(sites::draw(inputs, times, share_of_sites));
    (planners, wants_reads)
}

/// Returns the percentage of the seeds of a strategy that also aim faults at sites.
fn share_of_sites(inputs: &PlanInputs<'_>, strategy: GeneralStrategy, lacks_episodes: bool) -> u64 {
    let has_points = inputs.weather.has(Kind::CrashPoints);
    match strategy {
        Episodes if !has_points => 30,
        _ if !has_points => 0,
        _ if lacks_episodes => 100,
        Episodes | Events => 75,
        _ if inputs.topology.servers.len() == 1 => 75,
        // The other strategies aim at rare disk changes themselves, and further faults break their long chains.
        _ if inputs.has_workload && !inputs.topology.quorum_groups().is_empty() => 0,
        _ => 15,
    }
}

/// Returns whether other planners rarely produce this kind, so that every strategy keeps it from the episodes.
fn is_rare_elsewhere(kind: Kind) -> bool {
    matches!(kind, Kind::Upgrades | Kind::Failovers | Kind::ClientPauses) || kind.destroys_data()
}

/// Removes the faults that restart a server if others remain, because a restart repairs whatever is wrong in memory.
fn without_restarts(weather: Weather) -> Weather {
    if weather.every_kind || !weather.allows_any(&[Kind::Partitions, Kind::Pauses]) {
        return weather;
    }
    let restarts = |kind: &Kind| kind.is_outage() && !matches!(kind, Kind::Pauses | Kind::Upgrades);
    Kind::all().filter(restarts).fold(weather.without(Kind::CrashPoints), Weather::without_only)
}

/// Removes the faults that make a disk fail or a node slow, unless the test has listed its kinds or has no crashes.
fn without_disk_faults(weather: Weather) -> Weather {
    let has_crashes = weather.allows_any(&[Kind::Crashes, Kind::PowerLosses]);
    if weather.every_kind || !weather.has_defaults || !has_crashes {
        return weather;
    }
    [Kind::Disks, Kind::FullDisks, Kind::SlowNodes].into_iter().fold(weather, Weather::without)
}

/// Draws the base duration, of which the durations of faults are fractions.
fn draw_scale(inputs: &PlanInputs<'_>, storm: Duration, rng: &mut SmallRng) -> Duration {
    if storm <= LONG_STORM || !inputs.weather.may_outlast_clients && rng.percent(25) {
        return storm;
    }
    let least = (LONG_STORM / 2).max(storm / MAX_REPEATS);
    let most = if inputs.weather.may_outlast_clients && rng.percent(80) { LONG_STORM } else { storm };
    draw_duration(RandomStream::Weather("scale").open(inputs.world), least, most)
}

/// Decides which faults of single messages, blocks and clocks accompany a strategy.
fn draw_rates(
    drawn: &mut FaultPlan,
    inputs: &PlanInputs<'_>,
    strategy: GeneralStrategy,
    episodes: &[TimedFault],
    rng: &mut SmallRng,
) {
    let PlanInputs { world, weather, topology, .. } = inputs;
    if episodes.is_empty() {
        drawn.ensure_fault(weather, *world);
    } else {
        let keeps_disk_rates = topology.servers.len() == 1 || rng.percent(25);
        drawn.make_room_for_episodes(keeps_disk_rates);
    }
    let rates = &mut drawn.rates;
    if strategy != Episodes && !episodes.is_empty() {
        // Faults at a rate slow the cluster down, which leaves few writes and events to wait for.
        rates.crash_points.clear();
        if rng.percent(if strategy == Walk { 85 } else { 70 }) {
            rates.link = None;
        }
        if rng.percent(70) {
            rates.disks.clear();
            if !weather.every_kind {
                drawn.clocks = None;
            }
        }
    }
    // TCP discards copies, and one late segment stops its whole connection.
    let uses_tcp = topology.servers.iter().any(|server| world.has_ever_listened(*server));
    if weather.has(Kind::Links) && rng.percent(if uses_tcp { 4 } else { 40 }) {
        rates.link = Some(draw_late_messages(uses_tcp, rng));
    } else if weather.has(Kind::Links) && !uses_tcp && rng.percent(20) {
        rates.link = Some(racing_copies());
    }
}

/// Returns links on which a copy often overtakes its original by less than a usual timeout. The sender then gets an
/// answer to either, and has no reason to suspect that its request was executed twice.
fn racing_copies() -> LinkConfig {
    let [fastest, fast, slow, slowest] = [1, 5, 20, 150].map(Duration::from_millis);
    let latency =
        Latency::TwoHumped { fast: (fastest, fast), slow: (slow, slowest), slow_share: Ratio::percent(30) };
    LinkConfig { latency, duplicate: Ratio::percent(40), ..LinkConfig::default() }
}

/// Draws links on which a few messages come up to seconds late, and some arrive twice.
fn draw_late_messages(uses_tcp: bool, rng: &mut SmallRng) -> LinkConfig {
    let fast = (Duration::from_millis(1), Duration::from_millis(5));
    let late = rng.divide_by_up_to(LATE, 8);
    let slow_share = Ratio::percent(if uses_tcp { 1 } else { 2 << rng.below(4) });
    let latency = Latency::TwoHumped { fast, slow: (late / 20, late), slow_share };
    LinkConfig { latency, duplicate: Ratio::percent(6 << rng.below(4)), ..LinkConfig::default() }
}
