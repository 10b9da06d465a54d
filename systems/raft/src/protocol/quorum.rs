//! Majorities: of one set of voters, and of both sets while a configuration is joint (§6).

use std::collections::BTreeSet;

use super::raft::Raft;
use crate::bugs;
use crate::message::ServerId;

/// Returns how many of `voters` are a majority.
pub(crate) fn majority(voters: usize) -> usize {
    voters / 2 + 1
}

/// Returns the `n`th largest value, or 0 if there are fewer.
pub(crate) fn nth_largest(values: impl Iterator<Item = u64>, n: usize) -> u64 {
    // Most majorities fit, so that most calls need no allocation.
    let (mut few, mut many) = ([0; 8], Vec::new());
    let largest = few.get_mut(..n).unwrap_or_else(|| {
        many.resize(n, 0);
        &mut many
    });
    for mut value in values {
        for place in largest.iter_mut() {
            let greater = value.max(*place);
            (*place, value) = (greater, value.min(*place));
        }
    }
    largest.last().copied().unwrap_or(0)
}

impl Raft {
    /// Returns the largest value that a quorum of the configuration in force has reached, where `value`
    /// returns that of each server.
    pub(super) fn quorum_value(&self, value: impl Fn(ServerId) -> u64) -> u64 {
        let config = self.configuration();
        if let Some(wrong) = bugs::quorum_value(self.config.bugs, config, &value) {
            return wrong;
        }
        let reached = |voters: &BTreeSet<ServerId>| {
            nth_largest(voters.iter().map(|&id| value(id)), majority(voters.len()))
        };
        let new = reached(&config.voters);
        if config.outgoing.is_empty() { new } else { new.min(reached(&config.outgoing)) }
    }
}

#[cfg(test)]
mod tests {
    use super::nth_largest;

    #[test]
    fn values_are_counted_from_the_largest() {
        let largest = |n| nth_largest([3, 7, 7, 1].into_iter(), n);
        assert_eq!([1, 2, 3, 4, 5].map(largest), [7, 7, 3, 1, 0]);
        assert_eq!(nth_largest(0..30, 12), 18, "more than fit without an allocation");
    }
}
