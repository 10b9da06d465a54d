//! The hash tree over the transactions of a block (sections 7 and 8).
//!
//! A level with an odd number of hashes repeats the last one. So two lists can have the same root: `a b c` and `a b c c`. A list in
//! which two neighbours are equal is therefore not taken for that of the header (CVE-2012-2459).

use stormglass_signature::Digest;

/// Returns the root, and whether the tree has no equal neighbours.
pub(crate) fn root(leaves: &[Digest]) -> (Digest, bool) {
    let (mut level, mut is_unique) = (leaves.to_vec(), true);
    while level.len() > 1 {
        is_unique &= level.chunks_exact(2).all(|pair| pair[0] != pair[1]);
        level = above(&level);
    }
    (level.first().copied().unwrap_or_default(), is_unique)
}

/// Returns the neighbours on the way from a leaf to the root.
pub(crate) fn branch(leaves: &[Digest], mut index: usize) -> Vec<Digest> {
    let (mut level, mut branch) = (leaves.to_vec(), Vec::new());
    while level.len() > 1 {
        branch.push(level[(index ^ 1).min(level.len() - 1)]);
        (level, index) = (above(&level), index / 2);
    }
    branch
}

/// Returns the root of the tree in which a leaf has this place.
pub(crate) fn root_of_branch(leaf: Digest, mut index: u32, branch: &[Digest]) -> Digest {
    branch.iter().fold(leaf, |hash, neighbour| {
        let is_right = index % 2 == 1;
        index /= 2;
        if is_right { parent(neighbour, &hash) } else { parent(&hash, neighbour) }
    })
}

fn above(level: &[Digest]) -> Vec<Digest> {
    level.chunks(2).map(|pair| parent(&pair[0], pair.last().unwrap_or(&pair[0]))).collect()
}

/// Hashes two neighbours. The number makes the input longer than that of any transaction which looks like a pair.
fn parent(left: &Digest, right: &Digest) -> Digest {
    Digest::of(&(u64::MAX, left, right))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_branch_leads_to_the_root() {
        let leaves: Vec<Digest> = (0..7).map(|n| Digest::of(&n)).collect();
        for count in 1..=leaves.len() {
            let (leaves, other) = leaves.split_at(count);
            let (root, is_unique) = root(leaves);
            assert!(is_unique);
            for (index, leaf) in (0..).zip(leaves) {
                let branch = branch(leaves, index as usize);
                assert_eq!(root_of_branch(*leaf, index, &branch), root, "{index} of {count}");
                for other in other {
                    assert_ne!(root_of_branch(*other, index, &branch), root);
                }
            }
        }
    }

    #[test]
    fn repeated_leaves_are_noticed() {
        let [a, b, c] = [1, 2, 3].map(|n| Digest::of(&n));
        let original = root(&[a, b, c]);
        assert!(original.1);
        assert_eq!(root(&[a, b, c, c]), (original.0, false));
        assert_eq!(root(&[]), (Digest::default(), true));
    }
}
