//! Adds the nodes and histories of a Rust story to the evidence, when its run is over. Front ends record their own.

use stormglass_checker::Model;
use stormglass_sim::NodeId;
use stormglass_sim::activity::{CaughtPanic, Ending, Phase};

use super::RunContext;
use crate::faults::operator::Operator;
use crate::faults::state::OverdueStop;
use crate::outcome::verdict::{
    Execution, Expectation, NodeRecord, PriorFault, Process, ProcessEnd, ProcessKind, ProgramState,
    hang_in_stop,
};
use crate::outcome::{Doubt, MissingEvidence, Remark, Unrestarted};
use crate::story::history::History;

const SIGTERM: i32 = 15;

impl RunContext {
    /// Records each node's final state. Call this after the run, before the world is dropped.
    pub(crate) fn record_programs(&self) {
        self.record_unrestarted_servers();
        if self.setup.has_front_end {
            return;
        }
        let world = self.world;
        let rules = &self.setup.story;
        self.record_hangs_in_stop();
        if world.shares_statics() {
            self.evidence.add_gap(MissingEvidence::SharedStatics);
        }
        let is_server = |node| self.clients.has_listened(node) || self.clients.has_role(node);
        if !rules.is_built_in && world.all_nodes().any(is_server) {
            self.evidence.note_servers();
        }
        let nodes = world.all_nodes().map(|node| self.node_record(node)).collect();
        self.evidence.set_final_state(nodes, !rules.ends_at_return, self.clients.awaits_answer());
    }

    /// Returns the programs, with their names, that still run although the story has given them time to finish, and that are
    /// known neither as clients nor as servers. Call this before the world is dropped.
    pub(crate) fn unfinished_programs(&self) -> Vec<(NodeId, String)> {
        if self.setup.has_front_end || self.setup.story.ends_at_return || self.evidence.ended_by().is_some() {
            return Vec::new();
        }
        let is_unfinished = |node: &NodeId| {
            self.world.is_linked(*node)
                && !self.clients.has_listened(*node)
                && self.clients.program_state(*node) == ProgramState::Running
                && self.clients.expectation(*node) == Expectation::Unknown
        };
        self.world.all_nodes().filter(is_unfinished).map(|node| (node, self.world.name(node))).collect()
    }

    fn record_hangs_in_stop(&self) {
        let hang = |node| {
            let OverdueStop::Hung(waited) = self.faults.take_overdue_stop(node)? else { return None };
            let advice =
                "if it is not meant to stop, add to the weather: `.without(weather::Kind::Restarts)`";
            let name = self.world.name(node);
            Some(hang_in_stop(&name, name.trim_end_matches(|c: char| c.is_ascii_digit()), waited, advice))
        };
        let failures = self.world.all_nodes().filter_map(hang).collect();
        self.evidence.add_final_check(|| failures);
    }

    /// Records what the runner needs to decide whether the operator's restart could cure this run.
    fn record_unrestarted_servers(&self) {
        let operator = self.faults.operator();
        let names = |servers: Option<Vec<NodeId>>| {
            servers.into_iter().flatten().map(|it| self.world.name(it)).collect()
        };
        let is_storm_over = self.world.activity(|activity| activity.phase) == Phase::Calm;
        let servers: Vec<_> = names(operator.as_ref().map(Operator::unrestarted));
        if !servers.is_empty() {
            let (silent, allows_silence) =
                (names(operator.as_ref().map(Operator::silent)), self.faults.allows_silence());
            self.evidence.raise([Doubt::Unrestarted(Unrestarted {
                servers,
                silent,
                allows_silence,
                is_storm_over,
            })]);
        }
        self.evidence.examination().has_own_ending =
            is_storm_over && !self.setup.has_front_end && !self.faults.has_workload();
    }

    /// Describes the panics that are tolerated because of disk errors. Call this before the world is dropped.
    pub(crate) fn describe_excused_panics(&self, panics: Vec<CaughtPanic>) -> Vec<String> {
        let describe = |CaughtPanic { node, message, .. }| {
            Remark::PanicAfterDiskError { node: &self.world.name(node), message: &format!("{message:.200}") }
                .to_string()
        };
        panics.into_iter().map(describe).collect()
    }

    /// Adds a history to the evidence, when the run is over.
    pub(crate) fn record_history<M: Model>(&self, history: &History<M>) {
        if self.setup.has_front_end {
            return;
        }

        let outage = self.clients.storm_ended_at().and_then(|end| history.outage_since(end));
        // A cluster test finds outages with its own probes, which a further history may lack.
        let outage = if self.faults.has_workload() { None } else { outage };
        self.evidence.add_history(history.answers(), history.has_read_after_fault(), outage);
    }

    fn node_record(&self, node: NodeId) -> NodeRecord {
        let world = self.world;
        let name = world.name(node);
        let kind = if self.clients.is_client(node) { ProcessKind::Client } else { ProcessKind::Node };
        // Each node is a role of its own.
        let mut process = Process::new(&name, &name, kind, self.clients.expectation(node));
        process.node = Some(node);
        process.starts = world.endings(node).into_iter().map(|ending| self.execution(node, ending)).collect();
        NodeRecord {
            process,
            state: self.clients.program_state(node),
            is_in_storm: self.clients.has_role(node),
            is_damaged: self.faults.is_damaged(node),
            has_listened: self.clients.has_listened(node),
            has_listened_since_start: world.has_listened(node),
            is_listening: world.is_listening(node),
            traffic: world.traffic_of(node),
            failed_attempt: world.failed_attempt(node),
        }
    }

    /// Describes one execution of a node's program, with the fault that may explain its end.
    fn execution(&self, node: NodeId, ending: Ending) -> Execution {
        let prior_fault = if ending.was_damaged && self.faults.was_damaged(node, ending.at) {
            Some(PriorFault::Damage)
        } else if ending.had_disk_fault {
            Some(PriorFault::DiskError)
        } else {
            self.faults.member_list().was_leaving(node, ending.at).then_some(PriorFault::Removal)
        };
        // If the program called `exit`, its error text begins with the exit status. Strip that.
        let error = ending.error.unwrap_or_default();
        let error = error.trim_start_matches(&ending.exit.to_string()).trim();
        let mut end = ProcessEnd::new(ending.exit, error.lines().flat_map(|line| ["\n", line]).collect());
        end.symptoms.origin.message = error.lines().next_back().map(|line| line.trim_start().to_owned());
        end.symptoms.is_bug = end.symptoms.origin.is_bug();
        end.symptoms.is_defect = end.symptoms.is_bug;
        end.stop_signal = ending.was_terminated.then_some(SIGTERM);
        // A program is allowed to exit after a disk fault.
        end.is_supervised = ending.had_disk_fault || self.clients.may_exit(node);
        let lasted = ending.at - ending.started_at;
        Execution { at: ending.started_at, lasted, prior_fault, end: Some(end), ..Execution::default() }
    }
}
