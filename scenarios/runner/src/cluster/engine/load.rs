//! Varies a generated workload from seed to seed, and over the course of a storm.
//!
//! A constant mix of operations hides bugs: writes repair a stale replica before anyone reads it,
//! and the server never runs its code for being idle or overloaded.

use std::ops::Range;
use std::time::Duration;

use stormglass_sim::World;
use stormglass_sim::chance::Ratio;

use crate::support::{SmallRng, WORKLOAD_PHASES};
use crate::workloads::generator::{Bias, KeySpread};

/// The factor by which a burst raises the rate of operations.
pub(super) const BURST: u32 = 4;

/// What a test has fixed about the mix of its generated operations.
#[derive(Clone, Copy, Debug, Default)]
pub struct OpWeights {
    /// The percentage of operations that are reads, if the test has set it.
    pub read_percent: Option<u64>,
    /// Whether the rate and mix of operations are constant, instead of varying by seed and phase.
    pub is_steady: bool,
}

/// The requests of the clients during one phase. The default has the story's rate and an unbiased mix of operations.
#[derive(Clone, Copy, Default)]
pub(super) struct LoadPattern {
    /// Whether the clients stop their regular requests.
    pub(super) is_silent: bool,
    pub(super) is_burst: bool,
    /// Whether the clients send requests as soon as a fault begins or ends. Such requests can reach
    /// a server before it notices that it is partitioned or was paused.
    pub(super) follows_faults: bool,
    pub(super) bias: Bias,
}

impl LoadPattern {
    /// Returns the load that is most likely to show a stale read: many reads of a key that changes.
    pub(super) fn for_stale_reads(weights: OpWeights) -> Self {
        let bias =
            Bias { read_percent: weights.read_percent.or(Some(70)), keys: KeySpread::Hot, ..Bias::default() };
        Self { follows_faults: true, bias, ..Self::default() }
    }

    /// Returns the load for a race on one key. Reads must outnumber writes, since the next write hides a lost one.
    pub(super) fn for_races(weights: OpWeights) -> Self {
        let bias =
            Bias { read_percent: weights.read_percent.or(Some(70)), keys: KeySpread::One, ..Bias::default() };
        Self { bias, ..Self::default() }
    }
}

/// The schedule by which the load changes during one run.
pub(super) struct LoadSchedule {
    /// The interval of virtual time during which the load varies. Outside it, the default applies.
    during: Range<Duration>,
    /// This seed's base load. A phase may turn it into a burst, silence, only reads or only writes.
    usual: LoadPattern,
    /// The length of each phase, or `None` if this seed uses the `usual` load throughout.
    phase_length: Option<Duration>,
    /// The seed from which the load of each phase is derived.
    salt: u64,
}

impl LoadSchedule {
    /// Draws a random schedule of phases for the time `during`. Returns `None` if this seed has a steady load.
    pub(super) fn draw(world: World, during: Range<Duration>, weights: OpWeights) -> Option<Self> {
        if weights.is_steady {
            return None;
        }
        // 70% of the seeds vary their load. One decision seeds all of it, so shrinking can remove it at once.
        let rng = &mut SmallRng(world.stream(WORKLOAD_PHASES).rarely_below(Ratio::percent(70), 1 << 52)?);
        let bias = Bias {
            read_percent: weights.read_percent.or(rng.pick(&[None, None, Some(20), Some(60), Some(80)])?),
            keys: rng.pick(&[KeySpread::Few, KeySpread::Few, KeySpread::Hot, KeySpread::Many])?,
            ..Bias::default()
        };
        let (follows_faults, is_burst) = (rng.percent(50), rng.percent(10));
        let usual = LoadPattern { bias, follows_faults, is_burst, is_silent: false };
        // A phase is at most a quarter of the storm. Its length is drawn even if the seed has no phases.
        let length = rng.divide_by_up_to((during.end - during.start) / 4, 4);
        let has_phases = rng.percent(60);
        Some(Self { during, usual, phase_length: has_phases.then_some(length), salt: rng.below(u64::MAX) })
    }

    /// Returns the load of the phase that contains the time `now`.
    pub(super) fn at(&self, now: Duration) -> LoadPattern {
        if !self.during.contains(&now) {
            return LoadPattern::default();
        }
        let (usual, elapsed) = (self.usual, now - self.during.start);
        let phase = self.phase_length.and_then(|length| elapsed.as_nanos().checked_div(length.as_nanos()));
        // Every third phase has the usual load, so that a seed always has reads and writes.
        let Some(phase) = phase.filter(|phase| phase % 3 != 0) else { return usual };
        let with_reads =
            |percent| LoadPattern { bias: Bias { read_percent: Some(percent), ..usual.bias }, ..usual };
        match SmallRng(self.salt ^ phase as u64).below(6) {
            0 => LoadPattern { is_burst: true, ..usual },
            1 => LoadPattern { is_silent: true, ..usual },
            2 => with_reads(0),
            3 => with_reads(100),
            _ => usual,
        }
    }
}
