//! What front ends tell the stage only for reports. None of it affects the run.

use stormglass_sim::{NodeId, trace};

use crate::Stage;
use crate::dispute::{Contradiction, Dispute};

/// The name and the value of the state that marks the latest known leader in a trace.
pub(crate) const LEADER: &str = "leader";

/// The name of the state that holds the stack of a thread which crashes or fails an assertion.
pub(crate) const FAILING_STACK: &str = "failing stack";

/// The name of the state in which a client holds the server that has answered it last.
pub(crate) const ANSWERED_BY: &str = "answered by";

impl Stage {
    /// Shows the stack of a thread of the running node, the innermost frame first.
    #[doc(hidden)]
    pub fn show_stack(thread: i32, frames: &[String]) {
        trace::state(FAILING_STACK, format!("{thread}\n{}", frames.join("\n")));
    }

    /// Shows that a server has answered the running client.
    pub(crate) fn show_answer_of(&self, server: NodeId) {
        if trace::is_written() {
            trace::state(ANSWERED_BY, self.world().name(server));
        }
    }

    /// Keeps the file for `--history`, if that is wanted.
    #[doc(hidden)]
    pub fn keep_history(&self, file: impl FnOnce() -> String) {
        let is_wanted = self.record.borrow().wants_history;
        let history = is_wanted.then(file);
        self.record.borrow_mut().history = history;
        self.record.borrow_mut().prefers_violated_history = false;
    }

    /// Lets a violated history of the story replace the file that was just kept.
    pub(crate) fn prefer_violated_history(&self) {
        self.record.borrow_mut().prefers_violated_history = true;
    }

    #[doc(hidden)]
    pub fn keep_dispute(&self, dispute: Dispute) {
        self.record.borrow_mut().dispute = Some(dispute);
    }

    /// Keeps the counterexample, if there is one, of a history that has exactly the operations of the trace.
    #[doc(hidden)]
    pub fn keep_counterexample(&self, verdict: &stormglass_checker::Verdict) {
        if let Some(found) = verdict.counterexample() {
            self.keep_dispute(Dispute { named: Contradiction::of(found), ..Dispute::default() });
        }
    }

    /// Shows a server as the leader, until it stops or another one is shown.
    #[doc(hidden)]
    pub fn show_leader(&self, node: NodeId) {
        if !trace::is_written() {
            return;
        }
        let former = self.record.borrow_mut().shown_leader.replace(node);
        if let Some(former) = former.filter(|former| *former != node) {
            self.world().as_node(former, || trace::state(LEADER, String::new()));
        }
        self.world().as_node(node, || trace::state(LEADER, LEADER.to_owned()));
    }
}
