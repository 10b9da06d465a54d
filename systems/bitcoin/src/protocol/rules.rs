//! What all nodes of a network must have in common.

use std::hash::Hasher;
use std::time::Duration;

use rustc_hash::FxHasher;
use stormglass_base::encoding::encode;
use stormglass_signature::{Digest, SecretKey};

use super::merkle;
use crate::bugs::Bugs;
use crate::message::{Block, Header};

/// How a header proves the work that went into it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProofOfWork {
    /// Its hash is small enough: for real programs.
    Hashes,
    /// Its nonce is a secret of this module, which miners get after the time that the hashes would take: for simulations.
    Simulated,
}

/// The rules of a network.
#[derive(Debug, Clone)]
pub struct Rules {
    /// How work is proven.
    pub proof: ProofOfWork,
    /// Any key of the scheme in which owners sign. It only verifies.
    pub verifier: SecretKey,
    /// The mean time between blocks that the difficulty aims at, in milliseconds.
    pub interval: u64,
    /// After how many blocks the difficulty changes.
    pub adjust_every: u64,
    /// The difficulty of the first blocks.
    pub first_difficulty: u64,
    /// How far the time of a block may be ahead of a node's clock, in milliseconds. It must be short beside the time between two
    /// changes of the difficulty.
    pub max_ahead: u64,
    /// The reward of the first blocks, without fees.
    pub subsidy: u64,
    /// After how many blocks the reward is halved.
    pub halve_every: u64,
    /// After how many blocks a reward can be spent.
    pub maturity: u64,
    /// How many transactions a block may have.
    pub max_transactions: usize,
    /// Planted bugs.
    pub bugs: Bugs,
}

impl Rules {
    /// Returns the rules for a simulation: a block every second.
    pub fn simulated() -> Rules {
        Rules {
            proof: ProofOfWork::Simulated,
            verifier: SecretKey::simulated(0),
            interval: 1000,
            adjust_every: 20,
            first_difficulty: 1000,
            max_ahead: 2000,
            subsidy: 5000,
            halve_every: 210,
            maturity: 3,
            max_transactions: 100,
            bugs: Bugs::NONE,
        }
    }

    /// Returns the rules for real programs: a block every second, too.
    pub fn real() -> Rules {
        Rules {
            proof: ProofOfWork::Hashes,
            verifier: SecretKey::ed25519(&[0; 32]),
            adjust_every: 50,
            max_ahead: 5000,
            halve_every: 210_000,
            max_transactions: 1000,
            ..Rules::simulated()
        }
    }

    /// Returns the reward for a block at this height, without fees (section 6).
    pub fn subsidy(&self, height: u64) -> u64 {
        u32::try_from(height / self.halve_every)
            .map_or(0, |times| self.subsidy.checked_shr(times).unwrap_or(0))
    }

    /// Returns the header of the first block, which has no transactions.
    pub fn genesis(&self) -> Header {
        Header { difficulty: self.first_difficulty, ..Header::default() }
    }

    /// Returns whether a header has the proof for its difficulty (section 4).
    pub fn is_proven(&self, header: &Header) -> bool {
        match self.proof {
            ProofOfWork::Hashes => header.id().first_bits() <= u64::MAX / header.difficulty.max(1),
            ProofOfWork::Simulated => header.nonce == simulated_nonce(header),
        }
    }

    /// Completes a block whose work was done, in a simulation.
    pub fn complete(&self, block: &mut Block) {
        block.header.merkle_root = root(block);
        block.header.nonce = simulated_nonce(&block.header);
    }

    /// Returns the time until a miner finds a block with this difficulty. It is exponentially distributed, since each hash has the same
    /// chance. `random` returns 64 random bits.
    pub fn time_to_block(&self, difficulty: u64, hash_rate: u64, random: impl FnMut() -> u64) -> Duration {
        let mean = u128::from(difficulty) * 1_000_000_000 / u128::from(hash_rate.max(1));
        // In units of 2⁻³².
        let drawn = u128::from(exponential(random));
        Duration::from_nanos(u64::try_from((mean * drawn) >> 32).unwrap_or(u64::MAX))
    }
}

/// Returns the root of the hash tree over the transactions of a block.
pub(crate) fn root(block: &Block) -> Digest {
    let ids: Vec<Digest> = block.transactions.iter().map(|transaction| transaction.id()).collect();
    merkle::root(&ids).0
}

/// Returns the nonce that stands for the proof.
fn simulated_nonce(header: &Header) -> u64 {
    let mut hasher = FxHasher::default();
    hasher.write(&encode(&Header { nonce: 0, ..*header }));
    hasher.finish()
}

/// Draws an exponentially distributed number with mean 1, in units of 2⁻³². It only compares random numbers, so that the result is the same
/// on all machines (von Neumann, "Various Techniques Used in Connection with Random Digits", 1951).
fn exponential(mut random: impl FnMut() -> u64) -> u64 {
    // With zeros for random numbers, as in a reduced run, the result is a half and not zero.
    let mut draw = || (random() >> 32) ^ (1 << 31);
    let mut whole = 0;
    loop {
        let first = draw();
        let (mut last, mut is_odd) = (first, true);
        loop {
            let next = draw();
            if next >= last {
                break;
            }
            (last, is_odd) = (next, !is_odd);
        }
        if is_odd {
            return (whole << 32) + first;
        }
        whole += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a generator that is good enough for a test: SplitMix64.
    fn generator() -> impl FnMut() -> u64 {
        let mut state = 0_u64;
        move || stormglass_sim::chance::split_mix(&mut state)
    }

    #[test]
    fn times_between_blocks_are_exponential() {
        let (rules, mut random) = (Rules::simulated(), generator());
        let mut times: Vec<f64> =
            (0..10_000).map(|_| rules.time_to_block(500, 100, &mut random).as_secs_f64()).collect();
        times.sort_by(f64::total_cmp);
        let mean = times.iter().sum::<f64>() / 10_000.0;
        assert!((4.8..5.2).contains(&mean), "{mean}");
        // The median is ln 2 of the mean; a tenth of the times are above ln 10 of it.
        assert!((3.3..3.6).contains(&times[5000]), "{}", times[5000]);
        assert!((11.0..12.1).contains(&times[9000]), "{}", times[9000]);
        assert_eq!(rules.time_to_block(500, 100, || 0), Duration::from_millis(2500));
    }

    #[test]
    fn a_real_header_is_proven_by_its_hash() {
        let rules = Rules::real();
        let mut header = Header { difficulty: 100, ..Header::default() };
        let tries = (0..10_000).filter(|nonce| {
            header.nonce = *nonce;
            rules.is_proven(&header)
        });
        let found = tries.count();
        assert!((60..140).contains(&found), "{found} of 10,000 hashes");
    }

    #[test]
    fn a_simulated_proof_is_that_of_one_header() {
        let rules = Rules::simulated();
        let mut block = Block { header: rules.genesis(), transactions: Vec::new() };
        assert!(!rules.is_proven(&block.header));
        rules.complete(&mut block);
        assert!(rules.is_proven(&block.header));
        assert!(!rules.is_proven(&Header { time: 1, ..block.header }));
        assert!(!rules.is_proven(&Header { difficulty: 1, ..block.header }));
    }

    #[test]
    fn the_subsidy_ends() {
        let rules = Rules::simulated();
        assert_eq!(
            [0, 209, 210, 420, 210 * 13, u64::MAX].map(|height| rules.subsidy(height)),
            [5000, 5000, 2500, 1250, 0, 0]
        );
    }
}
