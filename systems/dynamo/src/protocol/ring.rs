//! The ring: which nodes keep a key (sections 4.2, 4.3 and 6.2).

use std::collections::BTreeMap;

use stormglass_base::encoding::encode;
use stormglass_base::fnv::fnv64;

use crate::message::{Change, Membership};

/// The number of partitions of the ring, a power of two. All have the same size, and always the same keys.
pub const PARTITIONS: u32 = 64;

/// The number of places of each node in the ring (*tokens*).
const TOKENS: u32 = 8;

/// Takes in what another node knows of the membership. Returns whether anything is new.
pub fn merge(membership: &mut Membership, other: &Membership) -> bool {
    let mut is_changed = false;
    for (node, change) in other {
        if membership.get(node).is_none_or(|known| known < change) {
            membership.insert(node.clone(), *change);
            is_changed = true;
        }
    }
    is_changed
}

/// Returns the change after which a node is a member or not; `None` if that is so already.
pub fn next_change(membership: &Membership, node: &str, is_member: bool) -> Option<Change> {
    let known = membership.get(node).copied().unwrap_or(Change { number: 0, is_member: false });
    (known.is_member != is_member).then(|| Change { number: known.number + 1, is_member })
}

/// Returns the place of a key or a token on the ring.
pub fn position(text: &str) -> u64 {
    // The upper bits of FNV-1a differ too little between short texts; these steps (those of MurmurHash3) spread them.
    let mut hash = fnv64(text.as_bytes());
    for factor in [0xff51_afd7_ed55_8ccd, 0xc4ce_b9fe_1a85_ec53_u64] {
        hash = (hash ^ hash >> 33).wrapping_mul(factor);
    }
    hash ^ hash >> 33
}

/// Returns the partition of a position.
pub fn partition(position: u64) -> u32 {
    (position >> (u64::BITS - PARTITIONS.ilog2())) as u32
}

/// Returns the first position of a partition.
pub fn start(partition: u32) -> u64 {
    // That after the last partition is the first one again.
    u64::from(partition) << (u64::BITS - PARTITIONS.ilog2())
}

/// Which nodes keep which partition. It follows from the membership alone.
#[derive(Debug, Default)]
pub struct Ring {
    /// Its identity: nodes that know the same membership have the same ring.
    pub id: u64,
    /// For each partition all members, in the order in which they are asked.
    preferences: Vec<Vec<String>>,
}

impl Ring {
    /// Returns the ring of a membership.
    pub fn new(membership: &Membership) -> Ring {
        let members = membership.iter().filter(|(_, change)| change.is_member).map(|(node, _)| node);
        let tokens = |node: &'_ String| {
            let node = node.clone();
            (0..TOKENS).map(move |number| (position(&format!("{node} {number}")), node.clone()))
        };
        let tokens: BTreeMap<u64, String> = members.flat_map(tokens).collect();
        let preferences = (0..PARTITIONS).map(|partition| preference_list(&tokens, partition)).collect();
        Ring { id: fnv64(&encode(membership)), preferences }
    }

    /// Returns the *preference list* of a partition: all members. The first N of them are its owners.
    pub fn preference_list(&self, partition: u32) -> &[String] {
        self.preferences.get(partition as usize).map_or(&[], Vec::as_slice)
    }
}

/// Returns the nodes in the order of their first tokens after the end of a partition.
fn preference_list(tokens: &BTreeMap<u64, String>, partition: u32) -> Vec<String> {
    let end = start(partition + 1);
    let mut nodes: Vec<String> = Vec::new();
    for node in tokens.range(end..).chain(tokens.range(..end)).map(|(_, node)| node) {
        if !nodes.contains(node) {
            nodes.push(node.clone());
        }
    }
    nodes
}
