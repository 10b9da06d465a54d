//! Collects what only reports and exports need, such as the current leader. Front ends add it, and none of it affects
//! the run. Some of it goes into the trace as a *state*: a named text that a node shows until it is replaced.

use stormglass_sim::{NodeId, trace};

use super::RunEvidence;
use crate::history::dispute::{Contradiction, Dispute};
use crate::support::span;

/// The name and the value of the state that marks the latest known leader in a trace.
pub const LEADER: &str = "leader";

/// The name of the state that holds the stack of a thread which crashes or fails an assertion.
pub const FAILING_STACK: &str = "failing stack";

/// The name of the state in which a client holds the server that has answered it last.
pub const ANSWERED_BY: &str = "answered by";

/// The number of lies that the outcome of a run lists.
const MAX_LISTED_LIES: usize = 20;

impl RunEvidence {
    /// Adds a line about the random faults of the run to its outcome.
    pub fn add_weather(&self, line: String) {
        self.state.borrow_mut().collected.weather.push(line);
    }

    /// Counts a message that a Byzantine node has tampered with. The first `MAX_LISTED_LIES` are also described.
    pub(crate) fn add_lie(&self, lie: String) {
        let (listed, number) = &mut self.state.borrow_mut().collected.lies;
        *number += 1;
        if listed.len() < MAX_LISTED_LIES {
            listed.push(format!("at {}: {lie}", span(self.world.now())));
        }
    }

    /// Records in the trace that a server has answered the running client.
    pub(crate) fn show_answer_of(&self, server: NodeId) {
        if trace::is_written() {
            trace::state(ANSWERED_BY, self.world.name(server));
        }
    }

    /// Stores the text that `--history` exports. Calls `file` only if the export was requested.
    pub fn keep_history(&self, file: impl FnOnce() -> String) {
        let history = self.setup.wants_history.then(file);
        let collected = &mut self.state.borrow_mut().collected;
        collected.history = history;
        collected.prefers_violated_history = false;
    }

    /// Makes `--history` export a violated history of the story, if there is one, instead of the stored text.
    pub(crate) fn prefer_violated_history(&self) {
        self.state.borrow_mut().collected.prefers_violated_history = true;
    }

    /// Keeps the contradicting operations of a violated history.
    pub fn keep_dispute(&self, dispute: Dispute) {
        self.state.borrow_mut().collected.dispute = Some(dispute);
    }

    /// Keeps the counterexample, if there is one, of a history that has exactly the operations of the trace.
    pub fn keep_counterexample(&self, verdict: &stormglass_checker::Verdict) {
        if let Some(found) = verdict.counterexample() {
            self.keep_dispute(Dispute { named: Contradiction::of(found), ..Dispute::default() });
        }
    }

    /// Marks a server as the leader in the trace, until it stops or another server is marked.
    pub fn show_leader(&self, node: NodeId) {
        if !trace::is_written() {
            return;
        }
        let former = self.state.borrow_mut().shown_leader.replace(node);
        if let Some(former) = former.filter(|former| *former != node) {
            self.world.as_node(former, || trace::state(LEADER, String::new()));
        }
        self.world.as_node(node, || trace::state(LEADER, LEADER.to_owned()));
    }
}

/// Records in the trace the stack of a thread of the running node, the innermost frame first.
pub fn show_stack(thread: i32, frames: &[String]) {
    trace::state(FAILING_STACK, format!("{thread}\n{}", frames.join("\n")));
}
