//! Recognises the exceptions and connections that healthy services have too, and that explain no stop.

use std::time::Duration;

use stormglass_sim::NodeId;
use stormglass_sim::activity::{ConnectionEnd, ThreadHistory};

use super::Diagnosis;

/// A handler's connection ends within this time before or after the report of its exception.
const SAME_MOMENT: Duration = Duration::from_millis(100);

/// The longest time from a request to the exception of a handler that leaves its connection open.
const MAX_HANDLING: Duration = Duration::from_secs(5);

/// The requests after whose answer a client still waits for data.
const SUBSCRIPTIONS: [&str; 5] = ["SUBSCRIBE", "PSUBSCRIBE", "SSUBSCRIBE", "SUB", "LISTEN"];

/// Returns the first word of a connection's last request, if it begins with one.
pub(super) fn verb(end: &ConnectionEnd) -> Option<&str> {
    end.request.split(' ').next().filter(|it| !it.is_empty() && it.chars().all(|c| c.is_ascii_alphabetic()))
}

/// Returns whether no data is due on a connection. Event loops also watch the idle connections of their pools.
pub(super) fn is_idle(end: &ConnectionEnd) -> bool {
    let has_subscribed =
        verb(end).is_some_and(|verb| SUBSCRIPTIONS.iter().any(|it| it.eq_ignore_ascii_case(verb)));
    !end.is_unanswered() && end.pushes == 0 && !has_subscribed
}

impl Diagnosis {
    /// Returns whether a thread began after its node's startup, and so probably for one request or job.
    pub(super) fn is_transient(&self, node: NodeId, thread: ThreadHistory) -> bool {
        let first_request = self.world.served(node).first_request_at;
        // A restarted node creates its workers after the first fault.
        let first_fault =
            self.world.fault_marks().first().map(|it| it.at).filter(|_| self.world.endings(node).is_empty());
        first_request.or(first_fault).is_some_and(|startup_end| thread.began_at > startup_end)
    }

    /// Returns whether a node left a request unanswered at this time, and has answered others since. That
    /// shows the failure of one handler in an event loop or a thread pool.
    pub(super) fn has_dropped_request(&self, node: NodeId, at: Duration, ends: &[ConnectionEnd]) -> bool {
        let served = self.world.served(node);
        let is_leaked = |end: &ConnectionEnd| {
            end.node == node
                && !end.is_outgoing
                && end.is_unanswered()
                && (end.used_at..end.used_at + MAX_HANDLING).contains(&at)
        };
        served.last_answer_at > at
            && (served.dropped_at.iter().any(|it| it.abs_diff(at) <= SAME_MOMENT)
                || ends.iter().any(is_leaked))
    }

    /// Returns whether a node runs the application, rather than a dependency or a client.
    pub(super) fn is_of_application(&self, node: NodeId) -> bool {
        let name = self.world.name(node);
        let position = self.setup.nodes.iter().position(|it| it.host.name == name);
        position.is_some_and(|it| self.setup.application.contains(&it) || !self.world.has_listened(node))
    }
}
