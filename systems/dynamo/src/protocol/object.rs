//! Versions and what replaces them (section 4.4).
//!
//! Objects are *closed*: a node whose context has a put has its value, or that of a put that has replaced it. Each rule here
//! keeps that, and so two objects with the same context are the same.

use crate::bugs::{Bug, Bugs};
use crate::message::{Dot, Object, Version};

impl Object {
    /// Adds the value of a client that has read versions with this `context`, and replaces these. `node` is the number of the
    /// coordinator. All others stay as siblings of the new one.
    pub fn put(&mut self, node: u64, context: &Version, value: String, bugs: Bugs) -> Dot {
        let replaces_all = bugs.has(Bug::LastWriteWins);
        self.versions.retain(|dot, _| !context.has(*dot) && !replaces_all);
        self.context.join(context);
        let dot = Dot { replica: node, number: self.context.last(node).saturating_add(1) };
        self.context.add(dot);
        self.versions.insert(dot, value);
        dot
    }

    /// Takes in what another node has of the same key. A version that only one of them has stays, unless the other has seen it.
    pub fn join(&mut self, other: &Object, bugs: Bugs) {
        if bugs.has(Bug::LongerHistoryWins) {
            return crate::bugs::take_longer(self, other);
        }
        let Object { versions, context } = self;
        versions.retain(|dot, _| other.versions.contains_key(dot) || !other.context.has(*dot));
        let new = other.versions.iter().filter(|(dot, _)| !context.has(**dot));
        versions.extend(new.map(|(dot, value)| (*dot, value.clone())));
        context.join(&other.context);
    }

    /// Returns the different values: one that a client has put twice, since it had no reply, is one.
    pub fn values(&self) -> Vec<&str> {
        let mut values: Vec<&str> = self.versions.values().map(String::as_str).collect();
        values.sort_unstable();
        values.dedup();
        values
    }
}
