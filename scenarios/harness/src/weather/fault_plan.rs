//! The random faults of one seed.

use std::time::Duration;

use stormglass_checker::Sort;
use stormglass_sim::chance::{Ratio, Stream};
use stormglass_sim::fs::Fault;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::{CrashPoint, World};

use super::crash_points::PointCrashes;
use super::inject::walk::Walk;
use super::partition::Shape;
use super::reactions::Rule;
use super::storm::stream;
use super::strategy::{Planning, Strategy};
use super::strike::{Drawn, Roles};
use super::{Kind, SPARED_FILES, Step, Strike, Target, Weather, episodes};
use crate::support::fault_table::{FaultName, Occurs};
use crate::support::streams::{RandomStream, STYLE};

/// The mean interval between two faults of one kind, and their mean duration.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Rhythm {
    pub(crate) every: Duration,
    pub(crate) lasts: Duration,
}

/// The random faults of one seed: the kinds that exist in the run, and their rates. Drawn once per run, and
/// printed with a failure.
#[derive(Clone, Debug, PartialEq)]
pub struct FaultPlan {
    pub(crate) lasts: Duration,
    pub(crate) link: Option<LinkConfig>,
    pub(crate) partitions: Option<(Rhythm, Vec<Shape>)>,
    pub(crate) crashes: Option<Rhythm>,
    pub(crate) power_losses: Option<Rhythm>,
    pub(crate) pauses: Option<Rhythm>,
    pub(crate) clocks: Option<Clocks>,
    pub(crate) disks: Vec<(Fault, Ratio)>,
    pub(crate) crash_points: Vec<PointCrashes>,
    /// The faults with a time of their own, in that order.
    pub(crate) strikes: Vec<Strike>,
    /// The rules that inject faults in response to events.
    pub(crate) rules: Vec<Rule>,
    pub(super) chain: Option<Chain>,
    /// The number of the storm, if its faults are recorded as steps.
    pub(crate) recorded_as: Option<usize>,
    /// The name under which `shrink` removes the strikes, if it is not that of their kind.
    pub(super) fault_name: Option<FaultName>,
    pub(super) spared_files: &'static [&'static str],
    /// The strategy that produced this plan, or `None` if the story has no strategies.
    pub(crate) strategy: Option<Strategy>,
    /// Whether the workload should favour reads, to detect stale answers from an outdated server.
    pub(crate) wants_reads: bool,
    /// A crash of a minority of the servers after all other faults, for `minority_stays_down`.
    pub(crate) final_outage: Option<Box<FaultPlan>>,
    pub(crate) max_down: usize,
}

/// Faults of which each waits for the one before it.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Chain {
    /// The steps are drawn one by one, while the storm runs.
    Walk(Walk),
    /// The steps are those of another run.
    Stored(Vec<Step>),
}

/// The clock faults of one seed.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Clocks {
    pub(crate) rhythm: Rhythm,
    /// The longest jump, in nanoseconds.
    pub(crate) jump: i64,
    /// The greatest drift, in parts per million.
    pub(crate) drift: i64,
    pub(crate) freezes: bool,
}

impl FaultPlan {
    /// Draws the plan of a storm on this many servers. It has at least one fault, if the weather has any kind.
    pub(crate) fn for_servers(
        weather: &Weather,
        world: World,
        servers: usize,
        planning: Option<&Planning>,
    ) -> FaultPlan {
        let mut plan = FaultPlan::draw_style(weather, world, servers, planning.is_some());
        if let Some(planning) = planning {
            plan.apply_strategy(weather, world, servers, planning);
        }
        if let Some(lasts) = weather.final_outage {
            let stream = stream(world, RandomStream::Weather("final outage"));
            let roles =
                Roles { random: stream.next_u64(), is_aimed: stream.below(2) == 0, prefers_connected: false };
            let ranks = [Target::Leader].into_iter().chain((0..).map(Target::Follower));
            let minority = ranks.take(servers.saturating_sub(1) / 2);
            let outage =
                Strike::new(Kind::Crashes, Duration::ZERO, lasts, minority).drawn(Drawn::plain(roles));
            let fault_name = planning.filter(|it| !it.is_before_format_6).map(|_| FaultName::FINAL_OUTAGE);
            plan.final_outage = Some(Box::new(FaultPlan { fault_name, ..FaultPlan::of(vec![outage]) }));
        }
        plan
    }

    /// Replaces the drawn faults with the steps that another run had in its storm number `storm`. Leaves out
    /// the kinds that the story no longer allows.
    pub(crate) fn follow(&mut self, steps: &[Step], storm: usize, weather: &Weather) {
        let is_allowed = |step: &Step| {
            weather.allows(step.kind) && step.kind.can_strike()
                || step.kind == Kind::Crashes && step.after.is_some() && weather.has(Kind::CrashPoints)
        };
        let steps = steps.iter().filter(|step| step.storm == storm && is_allowed(step));
        self.chain = Some(Chain::Stored(steps.cloned().collect()));
        self.strikes.clear();
        self.rules.clear();
    }

    /// Draws a plan with either periodic faults or episodes (small groups of related faults).
    fn draw_style(weather: &Weather, world: World, servers: usize, has_strategies: bool) -> FaultPlan {
        let mut plan = FaultPlan::draw(weather, world);
        let Some(style) = stream(world, STYLE).rarely_below(Ratio::ONE, 4) else { return plan };
        let needs_episodes = has_strategies || Kind::that(Occurs::Episode).any(|kind| weather.has(kind));
        let is_mild = plan.is_mild();
        if needs_episodes || is_mild || style == 0 && !weather.every_kind {
            plan.strikes = episodes::draw(weather, world, plan.lasts, servers);
        }
        if has_strategies && let Some(crashes) = plan.draw_rare_crashes(weather, world) {
            plan.crash_points.retain(|other| other.point != crashes.point);
            plan.crash_points.push(crashes);
        }
        if !plan.strikes.is_empty() {
            // Errors of all disks at once would hide what the errors of one disk do to a cluster.
            plan.disks.retain(|_| servers == 1 || style == 1);
            return FaultPlan { partitions: None, crashes: None, power_losses: None, pauses: None, ..plan };
        }
        if is_mild {
            let all = Kinds { world, probability: Ratio::ONE };
            plan.link = plan.link.map(|_| draw_link(&all));
            if weather.has(Kind::CrashPoints) && plan.crash_points.is_empty() {
                plan.crash_points = draw_crash_points(&all, false);
            }
        }
        plan
    }

    /// Decides whether this seed crashes servers after unusual syncs, such as that of a snapshot. In half of these seeds the crashes
    /// start when the longest fault ends, to hit the affected server while it recovers; otherwise at a random time.
    fn draw_rare_crashes(&self, weather: &Weather, world: World) -> Option<PointCrashes> {
        let stream = stream(world, RandomStream::Weather("rare syncs"));
        let [points, crashes, power] =
            [Kind::CrashPoints, Kind::Crashes, Kind::PowerLosses].map(|kind| weather.has(kind));
        let exists =
            (points || crashes || power) && stream.chance(Ratio::percent(if points { 75 } else { 30 }));
        let longest =
            self.strikes.iter().filter(|strike| strike.end() < self.lasts).max_by_key(|strike| strike.lasts);
        let any_time = self.lasts / 100 * stream.range(5..60) as u32;
        exists.then(|| PointCrashes {
            point: CrashPoint::Synced,
            probability: stream.log_uniform(0.2, 0.6),
            lasts: draw_duration(stream, Duration::from_millis(5), Duration::from_millis(200)),
            power: power && (!points && !crashes || stream.chance(Ratio::percent(50))),
            prefers_rare_from: Some(longest.filter(|_| stream.below(2) == 0).map_or(any_time, Strike::end)),
        })
    }

    /// Creates the plan of exactly these faults.
    pub(crate) fn of(mut strikes: Vec<Strike>) -> FaultPlan {
        strikes.order_by_key(|strike| strike.at);
        FaultPlan {
            lasts: strikes.iter().map(Strike::end).max().unwrap_or_default(),
            link: None,
            partitions: None,
            crashes: None,
            power_losses: None,
            pauses: None,
            clocks: None,
            disks: Vec::new(),
            crash_points: Vec::new(),
            strikes,
            rules: Vec::new(),
            chain: None,
            recorded_as: None,
            fault_name: None,
            spared_files: SPARED_FILES,
            strategy: None,
            wants_reads: false,
            final_outage: None,
            max_down: usize::MAX,
        }
    }

    /// Returns whether the storm may pass without a fault.
    fn is_mild(&self) -> bool {
        let partitions = self.partitions.as_ref().map(|(rhythm, _)| *rhythm);
        let rhythms = [
            partitions,
            self.crashes,
            self.power_losses,
            self.pauses,
            self.clocks.map(|clocks| clocks.rhythm),
        ];
        let is_reliable = |link: &LinkConfig| [link.loss, link.duplicate, link.reorder] == [Ratio::ZERO; 3];
        // An interval is at most 2.1 times its mean.
        rhythms.iter().flatten().all(|rhythm| rhythm.every.mul_f64(2.1) >= self.lasts)
            && self.link.as_ref().is_none_or(is_reliable)
            && self.disks.is_empty()
            && self.crash_points.is_empty()
    }

    /// Draws the rhythms and rates of a plan from the streams `weather/…` of the world. A storm may replace the rhythms by episodes.
    pub fn draw(weather: &Weather, world: World) -> FaultPlan {
        let lasts =
            draw_duration(stream(world, RandomStream::Weather("length")), weather.lasts.0, weather.lasts.1);
        let kinds = Kinds::draw(weather, world);
        let rhythm = |fault: FaultName, allowed: bool, longest: Duration| {
            let kind = RandomStream::Kind(fault);
            let stream = if weather.every_kind && allowed {
                stream(world, kind)
            } else {
                kinds.exists(kind, allowed)?
            };
            let every =
                draw_duration(stream, Duration::from_millis(50), lasts.max(Duration::from_millis(51)));
            Some((Rhythm { every, lasts: draw_duration(stream, Duration::from_millis(10), longest) }, stream))
        };
        let partitions = rhythm(
            Kind::Partitions.name(),
            weather.has(Kind::Partitions),
            Duration::from_secs(5),
        )
        .map(|(rhythm, stream)| (rhythm, Shape::ALL.into_iter().filter(|_| stream.below(2) == 0).collect()));
        let clocks = rhythm(Kind::Clocks.name(), weather.has(Kind::Clocks), Duration::from_secs(5)).map(
            |(rhythm, stream)| Clocks {
                rhythm,
                jump: stream.log_uniform(1e6, 6e10) as i64,
                drift: stream.log_uniform(1.0, 1e5) as i64,
                freezes: stream.chance(Ratio::percent(25)) && weather.freezes,
            },
        );
        FaultPlan {
            lasts,
            link: weather.has(Kind::Links).then(|| draw_link(&kinds)),
            partitions,
            crashes: rhythm(Kind::Crashes.name(), weather.has(Kind::Crashes), Duration::from_secs(3))
                .map(|drawn| drawn.0),
            power_losses: rhythm(
                Kind::PowerLosses.name(),
                weather.has(Kind::PowerLosses),
                Duration::from_secs(3),
            )
            .map(|drawn| drawn.0),
            pauses: rhythm(Kind::Pauses.name(), weather.has(Kind::Pauses), Duration::from_secs(20))
                .map(|drawn| drawn.0),
            clocks,
            disks: draw_disks(&kinds, weather),
            crash_points: if weather.has(Kind::CrashPoints) {
                draw_crash_points(&kinds, weather.has(Kind::PowerLosses))
            } else {
                Vec::new()
            },
            spared_files: weather.spared_files,
            max_down: weather.max_down,
            ..FaultPlan::of(Vec::new())
        }
    }
}

/// Draws disk faults after which synced data is still there: operations that fail or are slow.
fn draw_disks(kinds: &Kinds, weather: &Weather) -> Vec<(Fault, Ratio)> {
    let stall = Fault::Stall(Duration::from_millis(300));
    let faults = [
        ("disks/sync", Fault::SyncError, weather.has(Kind::SyncErrors)),
        ("disks/read", Fault::ReadError, weather.has(Kind::ReadErrors)),
        ("disks/write", Fault::WriteError, weather.has(Kind::WriteErrors)),
        ("disks/stall", stall, weather.has(Kind::Stalls)),
    ];
    let drawn = faults.map(|(name, fault, is_chosen)| {
        let stream = kinds.exists(RandomStream::Weather(name), is_chosen)?;
        Some((fault, Ratio::from_f64(stream.log_uniform(0.002, 0.2))))
    });
    drawn.into_iter().flatten().collect()
}

fn draw_crash_points(kinds: &Kinds, power: bool) -> Vec<PointCrashes> {
    let drawn = [CrashPoint::Synced, CrashPoint::Replying].map(|point| {
        let stream = kinds.exists(RandomStream::Kind(point.into()), true)?;
        Some(PointCrashes {
            point,
            probability: stream.log_uniform(0.005, 0.5),
            lasts: draw_duration(stream, Duration::from_millis(10), Duration::from_secs(3)),
            power: power && stream.chance(Ratio::percent(50)),
            prefers_rare_from: None,
        })
    });
    drawn.into_iter().flatten().collect()
}

/// Decides which kinds of faults exist in a run (Groce et al., "Swarm Testing", ISSTA 2012).
struct Kinds {
    world: World,
    probability: Ratio,
}

impl Kinds {
    /// In half of the seeds each kind exists with a probability of one half. With a dozen kinds hardly any of
    /// these seeds has only one or two. So the other half of the seeds has about two kinds, however many
    /// there are.
    fn draw(weather: &Weather, world: World) -> Kinds {
        let few = stream(world, RandomStream::Weather("few")).chance(Ratio::percent(50));
        let probability =
            if few { Ratio::new(2, weather.optional_kinds().max(4)) } else { Ratio::percent(50) };
        Kinds { world, probability }
    }

    /// Returns the stream of a kind of fault if it exists in this run.
    fn exists(&self, kind: RandomStream<'_>, allowed: bool) -> Option<Stream> {
        let stream = stream(self.world, kind);
        (allowed && stream.chance(self.probability)).then_some(stream)
    }
}

/// Draws a duration between these two, log-uniformly.
pub(super) fn draw_duration(stream: Stream, min: Duration, max: Duration) -> Duration {
    if min >= max {
        return min;
    }
    Duration::from_nanos(stream.log_uniform(min.as_nanos() as f64, max.as_nanos() as f64) as u64)
}

fn draw_link(kinds: &Kinds) -> LinkConfig {
    let rate = |name: &str, max: f64| {
        let stream = kinds.exists(RandomStream::Weather(name), true);
        stream.map_or(Ratio::ZERO, |stream| Ratio::from_f64(stream.log_uniform(0.001, max)))
    };
    let stream = stream(kinds.world, RandomStream::Weather("latency"));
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
            let link = plan.link.expect("there are links");
            let links =
                [link.loss, link.duplicate, link.reorder].iter().filter(|rate| **rate != Ratio::ZERO).count();
            let outages = [plan.crashes, plan.power_losses, plan.pauses];
            let others = outages.iter().flatten().count() + plan.disks.len();
            let more = usize::from(plan.partitions.is_some()) + usize::from(plan.clocks.is_some());
            count.set(links + others + more);
        });
        drawn.get()
    }

    #[test]
    fn a_disk_gets_only_the_chosen_faults() {
        let weather = Weather::lasting(Duration::ZERO, Duration::ZERO).with(Kind::ReadErrors);
        let draw =
            |seed| Sim::new(Seed(seed)).run(|world| async move { FaultPlan::draw(&weather, world).disks });
        let drawn: Vec<_> = (0..20).flat_map(|seed| draw(seed).unwrap()).collect();
        assert!(!drawn.is_empty() && drawn.iter().all(|(fault, _)| *fault == Fault::ReadError), "{drawn:?}");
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
