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

/// The request pattern of the clients during one phase. The default uses the story's request rate
/// and an unbiased mix of operations.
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
}

/// The schedule by which the load changes during one run.
pub(super) struct LoadSchedule {
    /// The interval of virtual time during which the load varies. Outside it, the default applies.
    during: Range<Duration>,
    /// This seed's base load. A phase may turn it into a burst, silence, only reads or only writes.
    usual: LoadPattern,
    /// The length of each phase, or `None` if this seed uses the `usual` load throughout.
    length: Option<Duration>,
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
        let duration = during.end - during.start;
        Some(Self {
            during,
            usual: LoadPattern {
                bias,
                follows_faults: rng.percent(50),
                is_burst: rng.percent(10),
                ..LoadPattern::default()
            },
            length: Some(rng.divide_by_up_to(duration / 4, 4)).filter(|_| rng.percent(60)),
            salt: rng.below(u64::MAX),
        })
    }

    pub(super) fn at(&self, now: Duration) -> LoadPattern {
        if !self.during.contains(&now) {
            return LoadPattern::default();
        }
        let usual = self.usual;
        let phase = self
            .length
            .and_then(|length| (now - self.during.start).as_nanos().checked_div(length.as_nanos()));
        let reading =
            |percent| LoadPattern { bias: Bias { read_percent: Some(percent), ..usual.bias }, ..usual };
        // Every third phase has the usual load, so that a seed always has reads and writes.
        match phase.filter(|phase| phase % 3 != 0).map(|phase| SmallRng(self.salt ^ phase as u64).below(6)) {
            Some(0) => LoadPattern { is_burst: true, ..usual },
            Some(1) => LoadPattern { is_silent: true, ..usual },
            Some(2) => reading(0),
            Some(3) => reading(100),
            _ => usual,
        }
    }
}
