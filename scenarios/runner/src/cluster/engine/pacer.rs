//! Decides when each client performs its next operation, and how that operation is drawn.
//!
//! In a *burst*, clients pause less; `load.rs` plans these, and silent periods. `peaks.rs` plans the *peaks*: in a
//! *spike* clients hardly pause at all, and during *contention* they use one key at once.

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

/// The factor by which a spike shortens pauses. They stay above zero, so that time passes and the order varies.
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
    /// Replaces `peaks` under the fault strategy `races`, whose clients must work without pauses.
    racing_peaks: Option<LoadPeaks>,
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

    /// Waits until a client's next operation is due: at once in a spike, and otherwise after its pause, which a burst,
    /// a peak or a fault may shorten. Returns how to draw the operation, or `None` during a period without requests.
    pub(super) async fn wait(&self, waiting: IdleClient) -> Option<Bias> {
        let IdleClient { client, pace, pause, was_answered, needs_restart } = waiting;
        let variation = self.variation.get_or_init(|| self.draw_variation(pace));
        self.idle.await_end().await;
        let (load, now) = (self.load(variation), self.now());
        let is_storm_over = self.stage.world().activity(|activity| activity.phase) == Phase::Calm;
        let faults = &self.stage.context().faults;
        let racing_peaks = variation.racing_peaks.as_ref().filter(|_| faults.wants_contention());
        let has_peaks = !(is_storm_over || load.is_silent || needs_restart);
        let peaks = if has_peaks { racing_peaks.or(variation.peaks.as_ref()) } else { None };
        // A spike must not flood a server that refuses, nor leave a backlog that `progress` would take for an outage.
        let may_spike = was_answered && !pace.is_binding && self.plan.progress.is_none();
        let spikes = if may_spike { peaks } else { None };
        let is_spike_wanted = faults.wants_writes() || racing_peaks.is_some();
        if spikes.is_some_and(|spikes| spikes.take_spike(client, now, is_spike_wanted)) {
            sleep(pause / SPIKE).await;
            return Some(Bias { keeps_server: true, ..load.bias });
        }

        // While the system recovers, a burst would only add operations that fail.
        let speed = if load.is_burst && (was_answered || peaks.is_none()) { BURST } else { 1 };
        let until_contention =
            peaks.and_then(|peaks| peaks.until_contention(client, now, pace.pause / speed));
        let mut pause = until_contention.unwrap_or(pause / speed);
        if let Some(until_spike) = spikes.and_then(|spikes| spikes.until_spike(client, now)) {
            pause = pause.min(until_spike);
        }
        let mut is_woken_by_fault = false;
        if needs_restart {
            sleep(pause.max(RESTART)).await;
        } else if load.follows_faults {
            is_woken_by_fault = timeout(pause, faults.next_fault_change()).await.is_ok();
        } else {
            sleep(pause).await;
        }

        // The load may have changed during the pause.
        self.idle.await_end().await;
        let LoadPattern { is_silent, bias, .. } = self.load(variation);
        if is_woken_by_fault {
            Some(bias)
        } else if is_silent {
            None
        } else if until_contention.is_some() && peaks.is_some_and(|peaks| peaks.shares_key(now)) {
            let read_percent = bias.read_percent.or(Some(CONTENTION_READS));
            Some(Bias { keys: KeySpread::One, read_percent, ..bias })
        } else {
            Some(bias)
        }
    }

    /// Returns the time by which the load is planned. It stands still during idle periods.
    fn now(&self) -> Duration {
        self.idle.busy_time(self.stage.world())
    }

    fn draw_variation(&self, pace: Pace) -> LoadVariation {
        let during = self.now()..self.now() + self.plan.storm;
        let schedule = LoadSchedule::draw(self.stage.world(), during, self.plan.weights);
        LoadVariation { schedule, peaks: self.draw_peaks(pace), racing_peaks: self.racing_peaks() }
    }

    /// Returns the spikes of a dense load, unless the user has chosen the load.
    fn racing_peaks(&self) -> Option<LoadPeaks> {
        let chosen = self.stage.context().conditions.set_by_user(Dimension::Load);
        if self.plan.weights.is_steady || chosen.is_some() {
            return None;
        }
        LoadPeaks::of_condition(Condition::DenseLoad, self.now(), self.plan.storm, self.plan.spikes?)
    }

    /// Draws the peaks, which follow from the load that the seed draws among its conditions.
    fn draw_peaks(&self, pace: Pace) -> Option<LoadPeaks> {
        let (context, limits) = (self.stage.context(), self.plan.spikes?);
        if self.plan.weights.is_steady {
            return None;
        }
        let excluded = (pace.is_binding || self.plan.progress.is_some()).then_some(Condition::DenseLoad);
        let inputs = ConditionInputs { has_single_server: limits.has_single_server, excluded };
        let load = context.conditions.draw(Dimension::Load, inputs);
        LoadPeaks::of_condition(load, self.now(), self.plan.storm, limits)
    }

    /// Returns the load that is scheduled for now, unless a fault strategy or the check `progress` needs another.
    fn load(&self, LoadVariation { schedule, .. }: &LoadVariation) -> LoadPattern {
        let PhasePlan { weights, progress, .. } = self.plan;
        let load = if self.stage.context().faults.wants_reads() && !weights.is_steady {
            LoadPattern::for_stale_reads(weights)
        } else if self.stage.context().faults.wants_contention() && !weights.is_steady {
            LoadPattern::for_races(weights)
        } else {
            schedule.as_ref().map(|schedule| schedule.at(self.now())).unwrap_or_default()
        };
        // The check `progress` needs clients that keep writing.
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
