//! Adds the nodes and histories of a Rust story to the evidence, when its run is over.

use stormglass_checker::Model;
use stormglass_sim::NodeId;
use stormglass_sim::activity::{CaughtPanic, Ending, Phase};

use super::RunContext;
use crate::outcome::verdict::{
    AnswerSummary, Execution, NodePanic, NodeRecord, PriorFault, Process, ProcessEnd, ProcessKind,
};
use crate::story::history::History;

const SIGTERM: i32 = 15;

impl RunContext {
    /// Records each node's final state and the caught panics as evidence for the verdict. Call this
    /// after the run, before the world is dropped.
    pub(crate) fn record_programs(&self, panics: Vec<CaughtPanic>) {
        if self.setup.has_front_end {
            return;
        }
        let world = self.world;
        let rules = &self.setup.story;
        // Only a plain `Story` of edition 1 whose nodes are all native records none of them.
        let is_recorded =
            rules.covers_native_nodes() || world.all_nodes().any(|node| !self.clients.is_native(node));
        let nodes = if is_recorded {
            world.all_nodes().map(|node| self.node_record(node)).collect()
        } else {
            Vec::new()
        };
        let describe = |panic: CaughtPanic| NodePanic {
            node: world.name(panic.node),
            message: panic.message,
            place: panic.place,
        };
        let panics = panics.into_iter().map(describe).collect();
        let awaits_answer = self.clients.awaits_answer();
        self.evidence.set_final_state(rules.edition.fails_on_errors, nodes, panics, awaits_answer);
    }

    /// Describes the panics that are tolerated because of disk errors. Call this before the world is dropped.
    pub(crate) fn describe_excused_panics(&self, panics: Vec<CaughtPanic>) -> Vec<String> {
        let describe = |CaughtPanic { node, message, .. }| {
            format!("{} panicked after an injected disk error: {message:.200}", self.world.name(node))
        };
        panics.into_iter().map(describe).collect()
    }

    /// Adds a history to the evidence, when the run is over.
    pub(crate) fn record_history<M: Model>(&self, history: &History<M>) {
        if self.setup.has_front_end {
            return;
        }
        let answers = if self.setup.story.covers_native_nodes() {
            history.answers()
        } else {
            // For a plain `Story` in edition 1, only count the answers, and ignore an empty
            // history.
            if history.is_empty() {
                return;
            }
            AnswerSummary {
                answered: history.answered() as u64,
                last_read: Some(Phase::Before),
                ..AnswerSummary::default()
            }
        };
        let outage = self.clients.calm_since().and_then(|calm| history.outage_since(calm));
        // A cluster test finds outages with its own probes, which the history may lack.
        let outage = if self.faults.has_workload() { None } else { outage };
        self.evidence.add_history(answers, history.has_read_after_fault(), outage);
    }

    fn node_record(&self, node: NodeId) -> NodeRecord {
        let world = self.world;
        let name = world.name(node);
        let subject = if self.clients.is_client(node) { ProcessKind::Client } else { ProcessKind::Node };
        let mut process = Process::new(&name, &name, subject, self.clients.expectation(node));
        process.node = Some(node);
        process.starts = world.endings(node).into_iter().map(|ending| self.start(node, ending)).collect();
        NodeRecord {
            process,
            state: self.clients.program_state(node),
            is_awaited: self.clients.is_observed(node),
            is_in_storm: self.clients.has_role(node),
            is_damaged: self.faults.is_damaged(node),
            has_listened: self.clients.has_listened(node),
            has_listened_since_start: world.has_listened(node),
            is_listening: world.is_listening(node),
            traffic: world.traffic_of(node),
            failed_attempt: world.failed_attempt(node),
        }
    }

    fn start(&self, node: NodeId, ending: Ending) -> Execution {
        let prior_fault = match ending.had_disk_fault {
            _ if ending.was_damaged && self.faults.was_damaged(node, ending.at) => Some(PriorFault::Damage),
            true => Some(PriorFault::DiskError),
            false => self.faults.member_list().was_leaving(node, ending.at).then_some(PriorFault::Removal),
        };
        // If the program called `exit`, its error text begins with the exit status. Strip that.
        let error = ending.error.unwrap_or_default();
        let error = error.trim_start_matches(&ending.exit.to_string()).trim();
        let mut end = ProcessEnd::new(ending.exit, error.lines().flat_map(|line| ["\n", line]).collect());
        end.symptoms.origin.message = error.lines().next_back().map(str::to_owned);
        end.stop_signal = ending.was_terminated.then_some(SIGTERM);
        // A program is allowed to exit after a disk fault.
        end.is_supervised = ending.had_disk_fault || self.clients.may_exit(node);
        Execution {
            at: ending.started_at,
            lasted: ending.at - ending.started_at,
            prior_fault,
            end: Some(end),
            ..Execution::default()
        }
    }
}
