//! Random numbers for the code of a node, from the node's own stream. Outside of a world they come from the
//! operating system.

use std::convert::Infallible;

use rand_core::TryRng;

use crate::engine::{CONTEXT, is_simulated};
use crate::model::random::{DecisionKind, Ratio, scale};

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

/// Returns random bits outside of a world: the next ChaCha8 stream under a key of this thread.
fn real_u64() -> u64 {
    thread_local! {
        static KEY: [u8; 32] = std::array::from_fn(|_| crate::Seed::fresh().0 as u8);
        static STREAM: std::cell::Cell<u64> = const { std::cell::Cell::new(0) };
    }
    KEY.with(|key| crate::model::random::first_bits(key, STREAM.replace(STREAM.get() + 1))[0])
}
