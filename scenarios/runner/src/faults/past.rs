//! Summarizes the earlier events of a storm, which decide whether a new event triggers a fault.
//!
//! The *shape* of an event is a hash that similar events share, such as log lines that differ only in numbers.

use std::collections::BTreeMap;

use stormglass_sim::NodeId;
use stormglass_sim::activity::{Action, Event};

use super::step::{EventOdds, EventSource};
use crate::support::SmallRng;

/// A message counts as large if it is at least this many times the mean message size.
const LARGE: usize = 4;

#[derive(Default)]
pub(super) struct PastEvents {
    /// The patterns of *spared* files, such as lock files, whose changes trigger no fault.
    pub(super) spared_files: &'static [&'static str],
    /// The servers that were restarted by a fault and have sent nothing since.
    pub(super) recovering: Vec<NodeId>,
    /// The servers whose latest action, apart from printing, was a change to a spared file.
    pub(super) at_spared_file: Vec<NodeId>,
    /// The number and the total size of the messages between servers.
    messages: usize,
    bytes: usize,
    /// The number of events with each shape.
    pub(super) counts: BTreeMap<u64, u64>,
    /// The shape of each server's latest disk change.
    pub(super) last_changes: BTreeMap<NodeId, u64>,
}

impl PastEvents {
    /// Returns whether it is a server's event, and the first of its shape.
    pub(super) fn add(&mut self, event: &Event, servers: &[NodeId]) -> bool {
        if !servers.contains(&event.node) {
            return false;
        }
        let count = *self.counts.entry(event.shape).and_modify(|count| *count += 1).or_insert(1);
        if let Action::Changes { .. } = event.action {
            self.last_changes.insert(event.node, event.shape);
        }
        if !matches!(event.action, Action::Printed(_)) {
            self.at_spared_file.retain(|node| *node != event.node);
            if self.changes_spared_file(event) {
                self.at_spared_file.push(event.node);
            }
        }
        if let Action::Sent { to, bytes } = event.action {
            self.recovering.retain(|node| *node != event.node);
            if servers.contains(&to) {
                self.messages += 1;
                self.bytes += bytes;
            }
        }
        count == 1
    }

    pub(super) fn count(&self, event: &Event) -> u64 {
        self.counts.get(&event.shape).copied().unwrap_or_default()
    }

    /// Decides whether this event triggers a fault. Events of a rare shape are more likely to.
    pub(super) fn draw_is_trigger(&self, odds: &EventOdds, event: &Event, servers: &[NodeId]) -> bool {
        let is_of_source = match (odds.source, &event.action) {
            (EventSource::All, _)
            | (EventSource::Disk, Action::Changes { .. })
            | (EventSource::Log, Action::Printed(_))
            | (EventSource::Connections, Action::Connects(_))
            | (EventSource::Network, Action::Connects(_) | Action::Sent { .. }) => true,
            (EventSource::Recovery, Action::Changes { .. }) => self.recovering.contains(&event.node),
            (EventSource::LargeMessages, Action::Sent { to, bytes }) => {
                servers.contains(to) && bytes * self.messages >= LARGE * self.bytes
            }
            _ => false,
        };
        let percent = (odds.if_new / self.count(event).max(1)).max(odds.if_common);
        is_of_source && SmallRng(odds.salt ^ event.shape).percent(percent)
    }

    /// Returns whether an event changes a file at which no fault may strike.
    pub(super) fn changes_spared_file(&self, event: &Event) -> bool {
        let Action::Changes { path, .. } = &event.action else { return false };
        let name = path.rsplit('/').next().unwrap_or_default();
        self.spared_files.iter().any(|pattern| is_match(pattern, name))
    }
}

/// Matches a name against a pattern in which `*` stands for any text.
fn is_match(pattern: &str, name: &str) -> bool {
    // This runs for every change of a disk, and building a pattern allocates. Most names differ in their endings.
    let ending = pattern.rsplit('*').next().unwrap_or_default();
    // No name contains a NUL, so no other character is special.
    name.ends_with(ending) && wildmatch::WildMatchPattern::<'*', '\0'>::new(pattern).matches(name)
}

#[cfg(test)]
mod tests {
    use super::is_match;

    #[test]
    fn a_star_stands_for_any_text() {
        let names = ["a.pid", "LOCK", "a.pid.tmp", "a"];
        let matching = |pattern| Vec::from_iter(names.into_iter().filter(|name| is_match(pattern, name)));
        assert_eq!(matching("*.pid"), ["a.pid"]);
        assert_eq!(matching("LOCK"), ["LOCK"]);
        assert_eq!(matching("a*pid*"), ["a.pid", "a.pid.tmp"]);
        assert!(matching("a*a").is_empty());
    }
}
