//! Draws from a seed which kinds of faults it gets, and at which rates.

use std::time::Duration;

use stormglass_sim::chance::{Ratio, Stream};
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::{CrashPoint, World};

use super::rates::{DiskRate, FaultRates, PointCrashes};
use super::{Kind, PartitionShape, Weather};
use crate::support::RandomStream;

/// The mean interval between two faults of one kind, and their mean duration.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct PeriodicFault {
    pub(crate) kind: Kind,
    pub(crate) every: Duration,
    pub(crate) lasts: Duration,
}

/// The random faults of one seed: the kinds that exist in the run, and their rates. A failure prints them.
#[derive(Clone, Debug, PartialEq)]
pub struct FaultPlan {
    pub(crate) lasts: Duration,
    pub(crate) rates: FaultRates,
    /// The periodic partitions and outages.
    pub(crate) periodic_faults: Vec<PeriodicFault>,
    pub(crate) shapes: Vec<PartitionShape>,
    pub(crate) clocks: Option<ClockFaults>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct ClockFaults {
    pub(crate) periodic: PeriodicFault,
    /// The longest jump, in nanoseconds.
    pub(crate) jump: i64,
    /// The greatest drift, in parts per million.
    pub(crate) drift: i64,
    pub(crate) freezes: bool,
}

impl Weather {
    pub(crate) fn draw_length(&self, world: World) -> Duration {
        let (shortest, longest) = self.lasts;
        draw_duration(RandomStream::Weather("length").open(world), shortest, longest)
    }
}

impl FaultPlan {
    /// Returns a plan without faults.
    pub(crate) fn calm(lasts: Duration) -> FaultPlan {
        FaultPlan {
            lasts,
            rates: FaultRates::default(),
            periodic_faults: Vec::new(),
            shapes: Vec::new(),
            clocks: None,
        }
    }

    /// Draws the periodic faults and rates of a plan from the streams `weather/…` of the world. A storm may replace the
    /// periodic faults by episodes, which are groups of related faults.
    pub fn draw(weather: &Weather, world: World) -> FaultPlan {
        let mut plan = FaultPlan::calm(weather.draw_length(world));
        let kinds = EnabledKinds::draw(weather, world);
        for kind in [Kind::Partitions, Kind::Clocks, Kind::Crashes, Kind::PowerLosses, Kind::Pauses] {
            let stream = RandomStream::Kind(kind.name()).open(world);
            if weather.has(kind) && (weather.every_kind || stream.chance(kinds.probability)) {
                plan.add_periodic(kind, stream, weather);
            }
        }
        plan.rates.link = weather.has(Kind::Links).then(|| draw_link(&kinds));
        plan.rates.disks = draw_disks(&kinds, weather);
        if weather.has(Kind::CrashPoints) {
            plan.rates.crash_points = draw_crash_points(&kinds, weather);
        }
        plan
    }

    /// Draws how often and for how long a kind strikes, and the details of partitions and clock faults.
    fn add_periodic(&mut self, kind: Kind, stream: Stream, weather: &Weather) {
        let longest = Duration::from_secs(match kind {
            Kind::Pauses => 20,
            Kind::Crashes | Kind::PowerLosses => 3,
            _ => 5,
        });
        let every =
            draw_duration(stream, Duration::from_millis(50), self.lasts.max(Duration::from_millis(51)));
        let lasts = draw_duration(stream, Duration::from_millis(10), longest);
        let periodic = PeriodicFault { kind, every, lasts };
        if kind == Kind::Clocks {
            let jump = stream.log_uniform(1e6, 6e10) as i64;
            let drift = stream.log_uniform(1.0, 1e5) as i64;
            let freezes = stream.chance(Ratio::percent(25)) && weather.freezes;
            self.clocks = Some(ClockFaults { periodic, jump, drift, freezes });
        } else {
            self.periodic_faults.push(periodic);
        }
        if kind == Kind::Partitions {
            // Each shape is used in half of the seeds.
            self.shapes = PartitionShape::ALL.into_iter().filter(|_| stream.below(2) == 0).collect();
        }
    }

    /// Returns the periodic faults, including those of clocks.
    pub(crate) fn all_periodic(&self) -> impl Iterator<Item = PeriodicFault> {
        self.periodic_faults.iter().copied().chain(self.clocks.map(|clocks| clocks.periodic))
    }

    pub(crate) fn may_have_no_fault(&self) -> bool {
        let is_reliable = |link: &LinkConfig| [link.loss, link.duplicate, link.reorder] == [Ratio::ZERO; 3];
        // An interval is at most 2.1 times its mean.
        self.all_periodic().all(|periodic| periodic.every.mul_f64(2.1) >= self.lasts)
            && self.rates.link.as_ref().is_none_or(is_reliable)
            && self.rates.disks.is_empty()
            && self.rates.crash_points.is_empty()
    }

    /// Turns on the allowed message faults and crash points, if the storm might otherwise have no fault.
    pub(crate) fn ensure_fault(&mut self, weather: &Weather, world: World) {
        if self.may_have_no_fault() {
            let all = EnabledKinds { world, probability: Ratio::ONE };
            self.rates.link = weather.has(Kind::Links).then(|| draw_link(&all));
            if weather.has(Kind::CrashPoints) {
                self.rates.crash_points = draw_crash_points(&all, &weather.without(Kind::PowerLosses));
            }
        }
    }

    /// Removes the periodic partitions and outages, so that another planner can place its own. The disk rates usually
    /// go too, because errors on all disks would hide the effect of a fault on one.
    pub(crate) fn make_room_for_episodes(&mut self, keeps_disk_rates: bool) {
        self.periodic_faults.clear();
        if !keeps_disk_rates {
            self.rates.disks.clear();
        }
    }
}

/// Draws disk faults after which synced data is still there: operations that fail or are slow.
fn draw_disks(kinds: &EnabledKinds, weather: &Weather) -> Vec<DiskRate> {
    let mut rates = Vec::new();
    for (name, kind) in [
        ("disks/sync", Kind::SyncErrors),
        ("disks/read", Kind::ReadErrors),
        ("disks/write", Kind::WriteErrors),
        ("disks/stall", Kind::Stalls),
    ] {
        let stream = RandomStream::Weather(name).open(kinds.world);
        if weather.has(kind) && stream.chance(kinds.probability) {
            rates.push(DiskRate { kind, rate: Ratio::from_f64(stream.log_uniform(0.002, 0.2)) });
        }
    }
    rates
}

/// Draws the crashes right before a reply. They may be power losses if the weather has those.
fn draw_crash_points(kinds: &EnabledKinds, weather: &Weather) -> Vec<PointCrashes> {
    let point = CrashPoint::Replying;
    Vec::from_iter(kinds.stream_if_enabled(RandomStream::Kind(point.into())).map(|stream| PointCrashes {
        point,
        per_million: stream.log_uniform(5e3, 5e5) as u64,
        lasts: draw_duration(stream, Duration::from_millis(10), Duration::from_secs(3)),
        power: weather.has(Kind::PowerLosses) && stream.chance(Ratio::percent(50)),
        prefers_rare_from: None,
    }))
}

/// The probability with which each kind of fault exists in a run (Groce et al., "Swarm Testing", ISSTA 2012).
struct EnabledKinds {
    world: World,
    probability: Ratio,
}

impl EnabledKinds {
    /// In half of the seeds each kind exists with a probability of one half. With a dozen kinds hardly any of these
    /// seeds has only one or two. So the other half of the seeds has about two kinds, however many there are.
    fn draw(weather: &Weather, world: World) -> Self {
        let few = RandomStream::Weather("few").open(world).chance(Ratio::percent(50));
        let probability =
            if few { Ratio::new(2, weather.optional_kinds().max(4)) } else { Ratio::percent(50) };
        Self { world, probability }
    }

    /// Draws whether a kind of fault exists in this run. If so, returns its stream for the further draws.
    fn stream_if_enabled(&self, kind: RandomStream<'_>) -> Option<Stream> {
        let stream = kind.open(self.world);
        stream.chance(self.probability).then_some(stream)
    }
}

/// Draws a duration between these two, log-uniformly.
pub(crate) fn draw_duration(stream: Stream, min: Duration, max: Duration) -> Duration {
    if min >= max {
        return min;
    }
    Duration::from_nanos(stream.log_uniform(min.as_nanos() as f64, max.as_nanos() as f64) as u64)
}

/// Draws a duration around a mean. Fixed intervals would never hit what happens between them.
pub(crate) fn about(stream: Stream, mean: Duration) -> Duration {
    mean.mul_f64(0.1) + Duration::from_nanos(stream.below(2 * mean.as_nanos().clamp(1, 1 << 62) as u64))
}

/// Draws the latency of all links, and the shares of messages that they lose, duplicate and reorder.
fn draw_link(kinds: &EnabledKinds) -> LinkConfig {
    let rate = |name: &str, max: f64| {
        let stream = kinds.stream_if_enabled(RandomStream::Weather(name));
        stream.map_or(Ratio::ZERO, |stream| Ratio::from_f64(stream.log_uniform(0.001, max)))
    };
    let stream = RandomStream::Weather("latency").open(kinds.world);
    let base = draw_duration(stream, Duration::from_micros(50), Duration::from_millis(50));
    let latency = match stream.below(5) {
        0 => Latency::Constant(base),
        1 => Latency::Uniform(base, base * 10),
        2 => Latency::Exponential { min: base, mean: base * 2 },
        3 => Latency::LogNormal { min: base, median: base, sigma_milli: 1200 },
        _ => Latency::TwoHumped {
            fast: (base, base * 2),
            slow: (base * 20, base * 60),
            slow_share: Ratio::from_f64(stream.log_uniform(0.01, 0.5)),
        },
    };
    LinkConfig {
        latency,
        loss: rate("loss", 0.4),
        duplicate: rate("duplicate", 0.4),
        reorder: rate("reorder", 0.5),
        ..LinkConfig::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use stormglass_sim::{Seed, Sim};

    /// Returns the number of kinds of faults, of a dozen, that exist with this seed.
    fn kinds(seed: u64) -> usize {
        let weather = Weather::lasting(Duration::from_secs(1), Duration::from_secs(9)).links().partitions();
        let weather = weather.crashes().power_losses().pauses().clocks().disks();
        let drawn = std::rc::Rc::new(std::cell::Cell::new(0));
        let count = drawn.clone();
        Sim::new(Seed(seed)).run(move |world| async move {
            let plan = FaultPlan::draw(&weather, world);
            let link = plan.rates.link.expect("there are links");
            let links =
                [link.loss, link.duplicate, link.reorder].iter().filter(|rate| **rate != Ratio::ZERO).count();
            count.set(
                links
                    + plan.periodic_faults.len()
                    + plan.rates.disks.len()
                    + usize::from(plan.clocks.is_some()),
            );
        });
        drawn.get()
    }

    #[test]
    fn a_disk_gets_only_the_chosen_faults() {
        let weather = Weather::lasting(Duration::ZERO, Duration::ZERO).with(Kind::ReadErrors);
        let draw = |seed| {
            Sim::new(Seed(seed)).run(|world| async move { FaultPlan::draw(&weather, world).rates.disks })
        };
        let drawn: Vec<_> = (0..20).flat_map(|seed| draw(seed).unwrap()).collect();
        assert!(!drawn.is_empty() && drawn.iter().all(|it| it.kind == Kind::ReadErrors), "{drawn:?}");
    }

    #[test]
    fn some_seeds_have_one_kind_of_fault_and_others_most_kinds() {
        let seeds = 1000;
        let counts: Vec<usize> = (0..seeds).map(kinds).collect();
        let share =
            |of: fn(usize) -> bool| counts.iter().filter(|kinds| of(**kinds)).count() * 100 / counts.len();
        assert!(share(|kinds| kinds == 1) >= 10, "{} %", share(|kinds| kinds == 1));
        assert!(share(|kinds| kinds >= 6) >= 20, "{} %", share(|kinds| kinds >= 6));
        assert!(share(|kinds| kinds == 0) <= 10, "{} %", share(|kinds| kinds == 0));
    }
}
