//! [`Seeds`], with which a user tells `check` which seeds to run.

use stormglass_sim::Seed;

/// The environment variable that makes a test run one seed only.
pub(crate) const SEED_VARIABLE: &str = "STORMGLASS_SEED";

/// Returns whether the user has asked for one seed, to replay its failure.
pub(super) fn is_replay() -> bool {
    std::env::var_os(SEED_VARIABLE).is_some()
}

/// The seeds of one [`check`](crate::check).
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Seeds {
    pub(super) from: u64,
    pub(super) count: u64,
}

impl Seeds {
    /// Returns `count` new seeds in each test run. A failure prints the one that failed.
    pub fn fresh(count: u64) -> Seeds {
        Seeds { from: Seed::fresh().0, count }
    }

    /// Returns one seed: to replay a failure, or to keep it as a regression test.
    pub fn one(seed: u64) -> Seeds {
        Seeds { from: seed, count: 1 }
    }

    /// Returns the same seeds in each test run.
    pub fn range(seeds: std::ops::Range<u64>) -> Seeds {
        Seeds { from: seeds.start, count: seeds.end.saturating_sub(seeds.start) }
    }

    pub(crate) fn counted(from: u64, count: u64) -> Seeds {
        Seeds { from, count }
    }

    /// Iterates over the seeds.
    pub fn iter(self) -> impl Iterator<Item = Seed> {
        (0..self.count).map(move |n| Seed(self.from.wrapping_add(n)))
    }

    /// Returns these seeds from `seed` on.
    pub(crate) fn starting_with(self, seed: Seed) -> Seeds {
        let skipped = seed.0.wrapping_sub(self.from);
        Seeds { from: seed.0, count: self.count - skipped }
    }

    /// Returns only the seed in `STORMGLASS_SEED` if that variable is set, or else `self`.
    ///
    /// # Panics
    /// If the value of the environment variable is not a seed.
    pub(crate) fn or_from_environment(self) -> Seeds {
        let Ok(text) = std::env::var(SEED_VARIABLE) else { return self };
        let Seed(seed) = text.parse().unwrap_or_else(|error| panic!("{SEED_VARIABLE}: {error}"));
        Seeds::one(seed)
    }
}
