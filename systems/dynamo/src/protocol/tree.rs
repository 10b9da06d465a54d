//! Hash trees, by which two nodes find out cheaply which keys differ (section 4.7; Merkle, 1987).

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use stormglass_base::encoding::encode;
use stormglass_base::fnv::fnv64;

use super::ring::PARTITIONS;

/// The place of the root. The children of the node at `n` are at `16 n` to `16 n + 15`.
pub const ROOT: u32 = 1;

const FAN_OUT: u32 = 16;

/// The number of levels below the root.
pub const LEVELS: u32 = 2;

/// The places of the leaves.
const LEAVES: Range<u32> = FAN_OUT * FAN_OUT..2 * FAN_OUT * FAN_OUT;

/// The hashes of one partition, by their places. Where there is no key, there is no hash.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tree(BTreeMap<u32, u64>);

/// Returns the leaf for a position on the ring.
pub fn leaf(position: u64) -> u32 {
    let in_partition = position << PARTITIONS.ilog2();
    LEAVES.start + (in_partition >> (u64::BITS - LEAVES.start.ilog2())) as u32
}

fn children(parent: u32) -> Range<u32> {
    if parent < LEAVES.start { FAN_OUT * parent..FAN_OUT * (parent + 1) } else { 0..0 }
}

impl Tree {
    /// Returns the hash of the whole partition.
    pub fn root(&self) -> u64 {
        self.0.get(&ROOT).copied().unwrap_or_default()
    }

    /// Adds an entry to a leaf, or removes it if it is there, by its hash.
    pub fn toggle(&mut self, leaf: u32, entry: u64) {
        // The order of the entries does not matter.
        let hash = self.0.get(&leaf).copied().unwrap_or_default() ^ entry;
        self.set(leaf, hash);
        let mut place = leaf;
        for _ in 0..LEVELS {
            place /= FAN_OUT;
            let below: Vec<_> = self.0.range(children(place)).collect();
            let hash = if below.is_empty() { 0 } else { fnv64(&encode(&below)) };
            self.set(place, hash);
        }
    }

    fn set(&mut self, place: u32, hash: u64) {
        match hash {
            0 => _ = self.0.remove(&place),
            _ => _ = self.0.insert(place, hash),
        }
    }

    /// Returns the hashes of all children of these nodes.
    pub fn below(&self, parents: &[u32]) -> BTreeMap<u32, u64> {
        let below = parents.iter().flat_map(|parent| self.0.range(children(*parent)));
        below.map(|(place, hash)| (*place, *hash)).collect()
    }

    /// Returns the children of these nodes that have another hash in the tree of another node.
    pub fn differing(&self, parents: &[u32], theirs: &BTreeMap<u32, u64>) -> Vec<u32> {
        let own = self.below(parents);
        let places: BTreeSet<u32> = own.keys().chain(theirs.keys()).copied().collect();
        places.into_iter().filter(|place| own.get(place) != theirs.get(place)).collect()
    }
}
