//! Counts what a run has tested: the faults that struck, restarts, and the outcomes of the clients' operations.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::WorldState;
use crate::NodeId;

/// A part of a run, relative to its random faults.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Phase {
    /// Before the storm, or in a run without one.
    #[default]
    Before,
    /// During the storm.
    Storm,
    /// After it.
    Calm,
}

/// The operations of one phase, by their outcomes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Operations {
    /// Those that were answered in the phase.
    pub ok: u64,
    /// Those that ended in it, certainly without an effect.
    pub failed: u64,
    /// Those that were called in it and have not ended.
    pub unknown: u64,
}

/// What a part of a run has cost. Unlike CPU time, these counts follow from the seed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Cost {
    /// The events of the world.
    pub events: u64,
    /// The system calls that the simulated kernel has answered.
    pub system_calls: u64,
    /// The starts of nodes that a fault had stopped.
    pub restarts: u64,
    /// The operations that clients have called.
    pub operations: u64,
    /// The virtual time, in nanoseconds.
    pub simulated_ns: u64,
}

impl Cost {
    /// Applies a function to each pair of counts.
    #[must_use]
    pub fn combine(self, other: Cost, function: fn(u64, u64) -> u64) -> Cost {
        Cost {
            events: function(self.events, other.events),
            system_calls: function(self.system_calls, other.system_calls),
            restarts: function(self.restarts, other.restarts),
            operations: function(self.operations, other.operations),
            simulated_ns: function(self.simulated_ns, other.simulated_ns),
        }
    }
}

/// The counts of a run so far. They have no effect on it.
#[derive(Clone, Debug)]
pub struct Activity {
    /// The present phase.
    pub phase: Phase,
    /// The number of faults by kind, which is a noun in the singular.
    pub faults: BTreeMap<&'static str, u64>,
    /// The kinds of the disk faults among them.
    pub disk_faults: Vec<crate::model::random::FaultKind>,
    /// The number of starts of nodes that a fault had stopped.
    pub restarts: u64,
    operations: [Operations; 3],
    pub(crate) system_calls: u64,
    /// The cost of the run until its first storm began, and until its latest storm ended.
    cost_before_storm: Option<Cost>,
    cost_before_calm: Option<Cost>,
    /// The phases of each client's calls that have not ended.
    open: BTreeMap<u64, Vec<Phase>>,
    stopped: Vec<NodeId>,
    /// The time at which each link was cut, until its partition has blocked a message. Links that
    /// are cut at one instant are one partition.
    unnoticed_cuts: BTreeMap<[NodeId; 2], u64>,
}

impl Default for Activity {
    fn default() -> Activity {
        Activity::NONE
    }
}

impl Activity {
    pub(crate) const NONE: Activity = Activity {
        phase: Phase::Before,
        faults: BTreeMap::new(),
        disk_faults: Vec::new(),
        restarts: 0,
        operations: [Operations { ok: 0, failed: 0, unknown: 0 }; 3],
        system_calls: 0,
        cost_before_storm: None,
        cost_before_calm: None,
        open: BTreeMap::new(),
        stopped: Vec::new(),
        unnoticed_cuts: BTreeMap::new(),
    };

    /// Returns the operations of a phase.
    pub fn operations(&self, phase: Phase) -> Operations {
        self.operations[phase as usize]
    }

    /// Counts a fault.
    #[cold]
    pub fn add_fault(&mut self, kind: &'static str) {
        *self.faults.entry(kind).or_default() += 1;
    }

    /// Counts a stage of an operation: "call", or the "return" or "fail" of the client's latest call.
    pub fn add_operation(&mut self, client: u64, stage: &str) {
        let (now, open) = (&mut self.operations[self.phase as usize], self.open.entry(client).or_default());
        match stage {
            "call" => {
                now.unknown += 1;
                return open.push(self.phase);
            }
            "return" => now.ok += 1,
            "fail" => now.failed += 1,
            _ => return,
        }
        if let Some(called) = open.pop() {
            self.operations[called as usize].unknown -= 1;
        }
    }

    /// Takes back the count of a fault.
    pub fn remove_fault(&mut self, kind: &'static str) {
        self.faults.entry(kind).and_modify(|count| *count -= 1);
        self.faults.retain(|_, count| *count > 0);
    }

    /// Returns whether some partition has not blocked any message, and is therefore not counted.
    pub fn has_unnoticed_partition(&self) -> bool {
        !self.unnoticed_cuts.is_empty()
    }

    /// Returns whether there was any fault, even a partition that has blocked no message.
    pub fn has_injected_fault(&self) -> bool {
        !self.faults.is_empty() || self.has_unnoticed_partition()
    }

    pub(crate) fn add_cut(&mut self, link: [NodeId; 2], now: u64) {
        self.unnoticed_cuts.insert(link, now);
    }

    /// Counts the partition that has cut this link, if this is the first message that it blocks.
    pub(crate) fn add_blocked_message(&mut self, link: [NodeId; 2]) {
        if let Some(&cut_at) = self.unnoticed_cuts.get(&link) {
            self.unnoticed_cuts.retain(|_, at| *at != cut_at);
            self.add_fault("partition");
        }
    }

    /// Counts a fault after which a node needs a restart.
    pub(crate) fn add_stop(&mut self, node: NodeId, kind: &'static str) {
        self.add_fault(kind);
        self.stopped.push(node);
    }

    pub(crate) fn add_start(&mut self, node: NodeId) {
        self.restarts += u64::from(self.stopped.contains(&node));
        self.stopped.retain(|other| *other != node);
    }
}

impl WorldState {
    fn cost(&self) -> Cost {
        let Activity { system_calls, restarts, operations, .. } = self.activity;
        let operations = operations.iter().map(|phase| phase.ok + phase.failed + phase.unknown).sum();
        Cost { events: self.events, system_calls, restarts, operations, simulated_ns: self.now }
    }

    pub(crate) fn enter_phase(&mut self, phase: Phase) {
        let cost = self.cost();
        self.activity.phase = phase;
        self.activity.cost_before_storm.get_or_insert(cost);
        self.activity.cost_before_calm = (phase == Phase::Calm).then_some(cost);
    }

    /// Returns the cost of each [`Phase`] so far. The time between two storms counts for the storm.
    pub(crate) fn phase_costs(&self) -> [Cost; 3] {
        let total = self.cost();
        let start = self.activity.cost_before_storm.unwrap_or(total);
        let until_calm = self.activity.cost_before_calm.unwrap_or(total);
        [
            start,
            until_calm.combine(start, u64::saturating_sub),
            total.combine(until_calm, u64::saturating_sub),
        ]
    }
}

/// Calls [`Activity::add_operation`], if this thread runs a world.
pub fn count_operation(client: u64, stage: &str) {
    if super::is_simulated() {
        super::with_world(|world| world.activity.add_operation(client, stage));
    }
}
