//! Decides when each client performs its next operation, and how that operation is drawn.
//!
//! In a *burst*, clients pause less, and in a *spike* hardly at all. During *contention*, they use one key at once.

use std::cell::OnceCell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_sim::activity::Phase;
use stormglass_sim::time::{sleep, timeout};

use super::PhasePlan;
use super::load::{BURST, LoadPattern, LoadSchedule};
use super::peaks::LoadPeaks;
use crate::Stage;
use crate::faults::idle::IdlePeriods;
use crate::story::context::ConditionInputs;
use crate::weather::conditions::{Condition, Dimension};
use crate::workloads::generator::{Bias, KeySpread};

/// The minimum delay before an adapter is restarted. It limits the CPU time spent on restarts.
pub const RESTART: Duration = Duration::from_millis(300);

/// The factor by which a spike shortens pauses. They stay above zero, so that the order of the clients varies and
/// virtual time passes.
const SPIKE: u32 = 1000;

/// The percentage of reads during contention. A race needs two writes, and a later read that shows their result.
const CONTENTION_READS: u64 = 25;

/// The speed of one client.
#[derive(Clone, Copy, Debug)]
pub struct Pace {
    /// The mean pause between two operations.
    pub pause: Duration,
    /// Whether the user has chosen that pause, so that no spike may skip it.
    pub is_binding: bool,
    /// The time after which the outcome of an operation is unknown.
    pub timeout: Duration,
}

impl Pace {
    /// Five operations in a second, with two seconds for each.
    pub const DEFAULT: Pace =
        Pace { pause: Duration::from_millis(200), is_binding: false, timeout: Duration::from_secs(2) };
}

/// A client between two operations.
pub(super) struct IdleClient {
    /// Its number, from 0.
    pub(super) client: usize,
    pub(super) pace: Pace,
    /// The pause that was drawn for it.
    pub(super) pause: Duration,
    /// Whether its latest operation was answered.
    pub(super) was_answered: bool,
    pub(super) needs_restart: bool,
}

/// How the load varies during a run.
struct LoadVariation {
    schedule: Option<LoadSchedule>,
    peaks: Option<LoadPeaks>,
}

pub(super) struct Pacer {
    stage: Stage,
    plan: PhasePlan,
    idle: Rc<IdlePeriods>,
    /// It is drawn on first use, after the startup that several seeds share, so that each seed gets its own.
    variation: OnceCell<LoadVariation>,
}

impl Pacer {
    pub(super) fn new(stage: Stage, plan: PhasePlan) -> Pacer {
        Pacer { idle: stage.context().faults.idle_periods(), stage, plan, variation: OnceCell::new() }
    }

    /// Waits until a client's next operation is due. Returns how to draw it, or `None` during a period without
    /// requests.
    pub(super) async fn wait(&self, waiting: IdleClient) -> Option<Bias> {
        let IdleClient { client, pace, pause, was_answered, needs_restart } = waiting;
        let variation = self.variation.get_or_init(|| self.draw_variation(pace));
        self.idle.await_end().await;
        let (load, now) = (self.load(variation), self.now());
        let is_over = self.stage.world().activity(|activity| activity.phase) == Phase::Calm;
        let peaks = variation.peaks.as_ref().filter(|_| !is_over && !load.is_silent && !needs_restart);
        // A spike must not flood a server that refuses, nor leave a backlog that `progress` would take for an outage.
        let spikes = peaks.filter(|_| was_answered && !pace.is_binding && self.plan.progress.is_none());
        if spikes.is_some_and(|it| it.take_spike(client, now, self.stage.context().faults.wants_writes())) {
            sleep(pause / SPIKE).await;
            return Some(Bias { keeps_server: true, ..load.bias });
        }
        // While the system recovers, a burst would only add operations that fail.
        let speed = if load.is_burst && (was_answered || peaks.is_none()) { BURST } else { 1 };
        let contention = peaks.and_then(|it| it.until_contention(client, now, pace.pause / speed));
        let pause = contention.unwrap_or(pause / speed);
        let pause = spikes.and_then(|it| it.until_spike(client, now)).map_or(pause, |until| until.min(pause));
        // Whether the beginning or end of a fault has cut the pause short.
        let mut is_prompted = false;
        if needs_restart || !load.follows_faults {
            sleep(if needs_restart { pause.max(RESTART) } else { pause }).await;
        } else {
            is_prompted = timeout(pause, self.stage.context().faults.next_fault_change()).await.is_ok();
        }
        self.idle.await_end().await;
        let LoadPattern { is_silent, bias, .. } = self.load(variation);
        match contention {
            _ if is_prompted => Some(bias),
            _ if is_silent => None,
            Some(_) if peaks.is_some_and(|peaks| !peaks.shares_key(now)) => Some(bias),
            Some(_) => Some(Bias {
                keys: KeySpread::One,
                read_percent: bias.read_percent.or(Some(CONTENTION_READS)),
                ..bias
            }),
            None => Some(bias),
        }
    }

    /// Returns the time by which the load is planned. It stands still during idle periods.
    fn now(&self) -> Duration {
        self.idle.busy_time(self.stage.world())
    }

    fn draw_variation(&self, pace: Pace) -> LoadVariation {
        let (world, context) = (self.stage.world(), self.stage.context());
        let PhasePlan { storm, weights, spikes, progress, .. } = self.plan;
        let schedule = LoadSchedule::draw(world, self.now()..self.now() + storm, weights);
        let limits = spikes.filter(|_| !weights.is_steady && context.switches().has_load_peaks);
        let peaks = limits.and_then(|limits| {
            if !context.conditions.are_drawn() {
                return LoadPeaks::draw(world, storm, limits);
            }
            let excluded = (pace.is_binding || progress.is_some()).then_some(Condition::DenseLoad);
            let inputs = ConditionInputs { has_single_server: limits.has_single_server, excluded };
            LoadPeaks::of_condition(
                context.conditions.draw(Dimension::Load, inputs),
                self.now(),
                storm,
                limits,
            )
        });
        LoadVariation { schedule, peaks }
    }

    fn load(&self, LoadVariation { schedule, .. }: &LoadVariation) -> LoadPattern {
        let PhasePlan { weights, progress, .. } = self.plan;
        let load = if self.stage.context().faults.wants_reads() && !weights.is_steady {
            LoadPattern::for_stale_reads(weights)
        } else {
            schedule.as_ref().map(|schedule| schedule.at(self.now())).unwrap_or_default()
        };
        // The `progress` check needs clients that keep writing, so if it is enabled, replace a load
        // that has few writes with the default load.
        let lacks_writes = load.is_silent || load.bias.read_percent.is_some_and(|percent| percent > 50);
        let mut load = if lacks_writes && progress.is_some() { LoadPattern::default() } else { load };
        load.bias.read_percent = load.bias.read_percent.or(weights.read_percent);
        // The next fault waits for many writes, so supply them quickly.
        if self.stage.context().faults.wants_writes() && !weights.is_steady {
            let bias = Bias { read_percent: weights.read_percent.or(Some(0)), ..load.bias };
            return LoadPattern { is_burst: true, is_silent: false, bias, ..load };
        }
        load
    }
}
