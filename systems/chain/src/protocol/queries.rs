//! Queries: answered by the tail, or by every server, which asks the tail for the version of an object that has updates in
//! process (CRAQ, section 2.3).

use std::time::Duration;

use super::Server;
use crate::bugs::{Bug, dirty_read};
use crate::message::{Stamped, Version, VersionQuery};

/// What a server does with a query.
#[derive(Debug, PartialEq, Eq)]
pub enum Answer {
    /// It returns this value.
    Value(Option<Stamped<String>>),
    /// It asks this server, the tail, for the committed version.
    Ask(u32),
    /// It refers to another server, if it knows which.
    Elsewhere(Option<u32>),
}

impl Server {
    /// Decides how to answer a query.
    pub fn query(&self, key: &str, now: Duration) -> Answer {
        let tail = self.chain.tail().filter(|tail| *tail != self.id);
        if !self.may_answer(now) {
            return Answer::Elsewhere(tail);
        }
        match tail {
            Some(_) if !self.is_apportioned => Answer::Elsewhere(tail),
            Some(tail) if self.is_dirty(key) => dirty_read(self, self.bugs, key).unwrap_or(Answer::Ask(tail)),
            _ => Answer::Value(self.clean(key)),
        }
    }

    /// Returns the number of the committed version of an object, 0 if there is none. `None` if this server is not the tail
    /// of the chain that the asking one knows.
    pub fn committed_version(&self, query: &VersionQuery, now: Duration) -> Option<u64> {
        let is_tail = self.chain.tail() == Some(self.id) && self.chain.epoch == query.epoch;
        let may_answer = is_tail && self.may_answer(now);
        may_answer.then(|| self.clean(&query.key).map_or(0, |object| object.version))
    }

    /// Returns the version of an object that the tail has named, or a later one if that is committed here already. Returns
    /// `None` if this server has dropped the version, which it does when the master removes it from the chain.
    pub fn read_at(&self, key: &str, version: u64) -> Option<Option<Stamped<String>>> {
        if let Some(Version { value, .. }) = self.pending.iter().find(|pending| pending.number == version) {
            return Some(Some(Stamped { version, value: value.clone() }));
        }
        let clean = self.clean(key);
        (clean.as_ref().map_or(0, |object| object.version) >= version).then_some(clean)
    }

    /// Returns the committed version of an object, as far as this server knows.
    pub(crate) fn clean(&self, key: &str) -> Option<Stamped<String>> {
        self.store.objects.get(key).cloned()
    }

    /// Returns the last version of an object.
    pub(crate) fn newest(&self, key: &str) -> Option<Stamped<String>> {
        let pending = self.pending.iter().rev().find(|version| version.key == key);
        let stamped = |found: &Version| Stamped { version: found.number, value: found.value.clone() };
        pending.map(stamped).or_else(|| self.clean(key))
    }

    /// Returns whether a version of an object is in process.
    fn is_dirty(&self, key: &str) -> bool {
        self.pending.iter().any(|version| version.key == key) || self.bugs.has(Bug::AlwaysAsks)
    }

    /// Returns whether this server certainly belongs to the chain, and has all that was committed before it joined.
    fn may_answer(&self, now: Duration) -> bool {
        self.is_member() && self.is_ready && (now < self.lease || self.bugs.has(Bug::IgnoresLease))
    }
}
