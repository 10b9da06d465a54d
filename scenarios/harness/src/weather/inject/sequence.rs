//! Formats the injected faults as entries for a story file's `sequence`.

use std::time::Duration;

use serde_json::json;
use stormglass_sim::NodeId;

use super::{Due, Injector};
use crate::weather::partition::Cut;

/// The sequence starts waiting for a log line this long before the line's recorded time.
const LINE_LEAD: Duration = Duration::from_millis(1);

impl Injector<'_> {
    /// Adds a `sequence` entry for a fault that affects one node.
    pub(super) fn list_fault(&self, due: &Due, node: NodeId, command: Option<&str>) {
        self.list(due, || {
            let name = if self.is_leader(node) { "leader".into() } else { self.world.name(node) };
            let command = command.map(|command| format!(", command = {}", json!(command)));
            format!("nodes = [{}]{}", json!(*name), command.unwrap_or_default())
        });
    }

    /// Adds an entry that suspends the thread that prints `line`. The entry matches the longest
    /// part of the line without digits, because timestamps and counters differ from run to run.
    pub(super) fn list_hold_at(&self, due: &Due, line: &str) {
        let text = line.split(char::is_numeric).max_by_key(|part| part.len()).unwrap_or_default();
        self.list_before(LINE_LEAD, due, || format!("on = {}, nodes = [\"printer\"]", json!(text)));
    }

    /// Adds a `sequence` entry that delays the messages from `senders` to `node`.
    pub(super) fn list_delay(&self, due: &Due, node: NodeId, senders: &[String]) {
        self.list(due, || format!("nodes = [{}], from = {}", json!(self.world.name(node)), json!(senders)));
    }

    /// Adds a `sequence` entry for a partition. The entry cuts both directions even if `cut` is
    /// one-way, because a sequence cannot express that.
    pub(super) fn list_cut(&self, due: &Due, cut: &Cut) {
        let names = |nodes: &[NodeId]| json!(Vec::from_iter(nodes.iter().map(|node| self.world.name(*node))));
        let servers = &self.targets.servers;
        let isolates_leader = |one: &[NodeId], rest: &[NodeId]| {
            matches!(one, [node] if self.is_leader(*node))
                && rest.len() + 1 == servers.len()
                && rest.iter().all(|node| servers.contains(node))
        };
        if !cut.from.is_empty() && !cut.to.is_empty() {
            self.list(due, || {
                match isolates_leader(&cut.from, &cut.to) || isolates_leader(&cut.to, &cut.from) {
                    true => "nodes = [\"leader\"]".to_owned(),
                    false => format!("nodes = {}, from = {}", names(&cut.from), names(&cut.to)),
                }
            });
        }
    }

    /// Returns whether the story reported this node as the leader at the current virtual time.
    fn is_leader(&self, node: NodeId) -> bool {
        self.leader.get().is_some_and(|leader| leader.node == node && leader.at == self.world.now())
    }

    fn list(&self, due: &Due, targets: impl FnOnce() -> String) {
        self.list_before(Duration::ZERO, due, targets);
    }

    fn list_before(&self, lead: Duration, due: &Due, targets: impl FnOnce() -> String) {
        let Some(entries) = &mut self.shared.borrow_mut().sequence else { return };
        let time = |time: Duration| format!("\"{}ms\"", time.as_micros() as f64 / 1e3);
        let lasts = match due.strike.kind {
            kind if kind.is_instant() => String::new(),
            _ => format!(", for = {}", time(self.left(&due.strike))),
        };
        let at = time(self.now().saturating_sub(lead));
        entries.push(format!("{{ at = {at}, kind = {}, {}{lasts} }}", json!(due.strike.kind), targets()));
    }
}
