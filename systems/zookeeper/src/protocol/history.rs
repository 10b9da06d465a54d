//! The transactions of one server, the tree that they lead to, and fuzzy snapshots (Hunt et al., section 4.3).

use std::ops::Bound::{Excluded, Unbounded};

use crate::bugs::{Bug, Bugs};
use crate::message::{Difference, Tree, Txn, Zxid};

/// A snapshot is begun when this many transactions have followed on the last, or as many as there are nodes.
const SNAPSHOT_AFTER: usize = 16;

/// The history of one server.
#[derive(Debug, Default)]
pub(crate) struct History {
    /// The transactions after `oldest`. The last ones before `start` are kept for followers that lag.
    pub(super) log: Vec<Txn>,
    pub(crate) oldest: Zxid,
    pub(super) keep: usize,
    pub(crate) start: Zxid,
    /// A copy of the tree that was begun at `start`. It may have some changes of later transactions.
    pub(super) snapshot: Tree,
    /// The next one, while it is being made.
    pub(super) next: Option<(Zxid, Tree)>,
    pub(crate) tree: Tree,
    /// The last transaction that the tree has.
    pub(crate) applied: Zxid,
    pub(crate) bugs: Bugs,
}

impl History {
    pub(crate) fn last(&self) -> Zxid {
        self.log.last().map_or(self.start, |txn| txn.zxid)
    }

    /// Returns the transactions after this one.
    pub(crate) fn after(&self, zxid: Zxid) -> &[Txn] {
        &self.log[self.log.partition_point(|txn| txn.zxid <= zxid)..]
    }

    /// Returns everything.
    pub(crate) fn content(&self) -> Difference {
        let txns = self.after(self.start).to_vec();
        Difference { snapshot: Some(self.snapshot.clone()), after: self.start, txns }
    }

    /// Returns what a server with this last transaction needs to have the same history. The part that both have ends with
    /// the last transaction that both can have, because the leader of each epoch proposed one after the other.
    pub(crate) fn difference(&self, last: Zxid) -> Difference {
        if last < self.oldest || self.bugs.has(Bug::SendsSnapshots) {
            return self.content();
        }
        let txns = self.after(last).to_vec();
        let common = &self.log[..self.log.len() - txns.len()];
        Difference { snapshot: None, after: common.last().map_or(self.oldest, |txn| txn.zxid), txns }
    }

    /// Replaces what differs. It was not applied, because it was not committed.
    pub(crate) fn install(&mut self, difference: Difference) {
        let Difference { snapshot, after, txns } = difference;
        if let Some(snapshot) = snapshot {
            let History { keep, bugs, .. } = *self;
            let (tree, log, next) = (snapshot.clone(), Vec::new(), None);
            *self = History {
                log,
                oldest: after,
                keep,
                start: after,
                snapshot,
                next,
                tree,
                applied: after,
                bugs,
            };
        } else if !self.bugs.has(Bug::KeepsTail) {
            self.log.truncate(self.log.len() - self.after(after).len());
        }
        self.log.extend(txns);
    }

    /// Applies the next transaction up to this one.
    pub(crate) fn deliver(&mut self, committed: Zxid) -> Option<Txn> {
        let txn = self.after(self.applied).first().filter(|txn| txn.zxid <= committed)?.clone();
        self.tree.apply(&txn);
        self.applied = txn.zxid;
        self.copy_nodes();
        Some(txn)
    }

    /// Copies some more nodes for the next snapshot. Those that were copied earlier may have changed since.
    fn copy_nodes(&mut self) {
        let nodes = &self.tree.nodes;
        if self.next.is_none() && self.after(self.start).len() >= SNAPSHOT_AFTER.max(nodes.len()) {
            let copy = Tree { nodes: [].into(), sessions: self.tree.sessions.clone() };
            self.next = Some((self.applied, copy));
        }
        let Some((start, copy)) = &mut self.next else { return };
        let last = copy.nodes.last_key_value().map_or(Unbounded, |(path, _)| Excluded(path.clone()));
        let mut rest = nodes.range((last, Unbounded)).map(|(path, node)| (path.clone(), node.clone()));
        copy.nodes.extend(rest.by_ref().take(1 + nodes.len() / 16));
        if rest.next().is_none() {
            self.start = if self.bugs.has(Bug::DatesSnapshotsLate) { self.applied } else { *start };
            self.snapshot = std::mem::take(copy);
            self.next = None;
            let before = self.log.len() - self.after(self.start).len();
            let mut dropped = self.log.drain(..before.saturating_sub(self.keep));
            self.oldest = dropped.next_back().map_or(self.oldest, |txn| txn.zxid);
        }
    }
}
