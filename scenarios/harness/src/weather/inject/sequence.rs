//! Lists the injected faults, in the terms of a story file's `sequence`.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::json;
use stormglass_sim::NodeId;

use super::{Due, Injector};
use crate::weather::Kind;
use crate::weather::partition::Cut;

/// A sequence starts waiting for a log line this long before the line's recorded time.
const LINE_LEAD: Duration = Duration::from_millis(1);

/// The record of a fault that was injected into a node or its network links.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Injected {
    kind: Kind,
    /// The time since the storm began.
    at_ns: u64,
    lasts_ns: u64,
    /// The targets, by name or by role.
    nodes: Vec<String>,
    /// The nodes at the other end of the affected links.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    from: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    command: Option<String>,
    /// The text of the log line at which the fault struck.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    on: Option<String>,
}

impl Injected {
    /// Sets the time of the storm at which the fault has ended.
    pub(super) fn end_at(&mut self, end: Duration) {
        self.lasts_ns = (end.as_nanos() as u64).saturating_sub(self.at_ns);
    }

    /// Formats the fault as an entry of a `sequence`.
    pub(crate) fn to_toml(&self) -> String {
        let time = |ns: u64| format!("\"{}ms\"", (ns / 1000) as f64 / 1e3);
        let lead = if self.on.is_some() { LINE_LEAD.as_nanos() as u64 } else { 0 };
        let mut text =
            format!("{{ at = {}, kind = {}", time(self.at_ns.saturating_sub(lead)), json!(self.kind));
        text.extend(self.on.iter().map(|line| format!(", on = {}", json!(line))));
        text.push_str(&format!(", nodes = {}", json!(self.nodes)));
        text.extend((!self.from.is_empty()).then(|| format!(", from = {}", json!(self.from))));
        text.extend(self.command.iter().map(|name| format!(", command = {}", json!(name))));
        text.extend((!self.kind.is_instant()).then(|| format!(", for = {}", time(self.lasts_ns))));
        text + " }"
    }
}

impl Injector<'_> {
    /// Lists a fault that affects one node.
    pub(super) fn list_fault(&self, due: &Due, node: NodeId, command: Option<&str>) {
        self.list(due, |fault| {
            let name = if self.is_leader(node) { "leader".into() } else { self.world.name(node) };
            Injected { nodes: vec![name], command: command.map(str::to_owned), ..fault }
        });
    }

    /// Lists a fault that suspends the thread that prints `line`. It matches the longest part of
    /// the line without digits, because timestamps and counters differ from run to run.
    pub(super) fn list_hold_at(&self, due: &Due, line: &str) {
        let text = line.split(char::is_numeric).max_by_key(|part| part.len()).unwrap_or_default();
        self.list(due, |fault| Injected { nodes: vec!["printer".into()], on: Some(text.into()), ..fault });
    }

    /// Lists a fault that delays the messages from `senders` to `node`.
    pub(super) fn list_delay(&self, due: &Due, node: NodeId, senders: &[String]) {
        self.list(due, |fault| Injected {
            nodes: vec![self.world.name(node)],
            from: senders.to_vec(),
            ..fault
        });
    }

    /// Lists a partition. The entry cuts both directions even if `cut` is one-way, because a
    /// sequence cannot express that.
    pub(super) fn list_cut(&self, due: &Due, cut: &Cut) {
        let names = |nodes: &[NodeId]| Vec::from_iter(nodes.iter().map(|node| self.world.name(*node)));
        let servers = &self.targets.servers;
        let isolates_leader = |one: &[NodeId], rest: &[NodeId]| {
            matches!(one, [node] if self.is_leader(*node))
                && rest.len() + 1 == servers.len()
                && rest.iter().all(|node| servers.contains(node))
        };
        if !cut.from.is_empty() && !cut.to.is_empty() {
            self.list(due, |fault| {
                match isolates_leader(&cut.from, &cut.to) || isolates_leader(&cut.to, &cut.from) {
                    true => Injected { nodes: vec!["leader".into()], ..fault },
                    false => Injected { nodes: names(&cut.from), from: names(&cut.to), ..fault },
                }
            });
        }
    }

    /// Returns whether the story reported this node as the leader at the current virtual time.
    fn is_leader(&self, node: NodeId) -> bool {
        self.leader.get().is_some_and(|leader| leader.node == node && leader.at == self.world.now())
    }

    fn list(&self, due: &Due, with_targets: impl FnOnce(Injected) -> Injected) {
        let Some(injected) = &mut self.shared.borrow_mut().injected else { return };
        due.records.borrow_mut().injected.push(injected.len());
        injected.push(with_targets(Injected {
            kind: due.strike.kind,
            at_ns: self.now().as_nanos() as u64,
            lasts_ns: self.left(&due.strike).as_nanos() as u64,
            nodes: Vec::new(),
            from: Vec::new(),
            command: None,
            on: None,
        }));
    }
}
