//! Random numbers for the code of a node, from the node's own stream. Outside of a world they come from the
//! operating system.

use std::convert::Infallible;

use rand_core::{Rng, TryRng};

use crate::engine::{CONTEXT, is_simulated};
use crate::random::{DecisionKind, Ratio, scale};

/// Returns 64 random bits.
pub fn random_u64() -> u64 {
    if !is_simulated() {
        return real_u64();
    }
    CONTEXT.with(|context| {
        let world = &mut *context.world.borrow_mut();
        let stream = world.node_rand(context.node.get());
        world.chance.bits(stream)
    })
}

/// Returns a uniform number in `0..n`; 0 if `n` is 0.
pub fn below(n: u64) -> u64 {
    scale(random_u64(), n)
}

/// Returns true with probability `ratio`.
pub fn chance(ratio: Ratio) -> bool {
    ratio.admits(random_u64())
}

/// Returns a random number generator that draws from the node's own stream.
pub fn rng() -> NodeRng {
    NodeRng
}

/// The generator of [`rng`].
#[derive(Clone, Copy, Debug)]
pub struct NodeRng;

impl TryRng for NodeRng {
    type Error = Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        Ok((random_u64() >> 32) as u32)
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        Ok(random_u64())
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Infallible> {
        for chunk in bytes.chunks_mut(8) {
            chunk.copy_from_slice(&random_u64().to_le_bytes()[..chunk.len()]);
        }
        Ok(())
    }
}

/// Returns the branch, below `branches`, that `select!` polls first.
#[doc(hidden)]
pub fn first_branch(branches: u32) -> u32 {
    if !is_simulated() {
        return (real_u64() % u64::from(branches.max(1))) as u32;
    }
    CONTEXT.with(|context| {
        let world = &mut *context.world.borrow_mut();
        let stream = world.node_rand(context.node.get());
        world.chance.below(stream, DecisionKind::SelectBranch, u64::from(branches.max(1))) as u32
    })
}

fn real_u64() -> u64 {
    use rand_core::SeedableRng;
    use std::cell::RefCell;
    thread_local! {
        static REAL: RefCell<Option<rand_chacha::ChaCha8Rng>> = const { RefCell::new(None) };
    }
    REAL.with(|real| {
        let mut real = real.borrow_mut();
        let fresh = || {
            let mut key = [0; 32];
            for part in key.chunks_mut(4) {
                part.copy_from_slice(&(crate::Seed::fresh().0 as u32).to_le_bytes());
            }
            rand_chacha::ChaCha8Rng::from_seed(key)
        };
        real.get_or_insert_with(fresh).next_u64()
    })
}
