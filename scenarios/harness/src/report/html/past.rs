//! Finds the event at which a run failed, the chain of its causes, and the nodes of which the node at fault had only
//! stale knowledge.

use std::collections::BTreeMap;

use super::explained::LocatedDispute;
use super::{EventKind, Span, TEST_NODE, Trace};
use crate::outcome::Violation;

/// The most messages in a chain of causes.
const MAX_HOPS: usize = 12;

/// A timer that lasted this many median message latencies counts as a timeout, which begins a chain of causes.
const TIMEOUT_LATENCIES: u64 = 20;

/// Knowledge of a node is stale after this many median message latencies.
const STALE_LATENCIES: u64 = 8;

/// Where a run failed, and how that came about. Events and nodes are indices into the trace.
#[derive(Default)]
pub(super) struct TracedFailure {
    /// The event at which the run went wrong; without a violation, the last one.
    pub(super) event: usize,
    /// The node on which it went wrong.
    pub(super) node: usize,
    /// The chain of causes of the violation, the latest first, back to the request or timeout that began it.
    pub(super) chain: Vec<usize>,
    /// The node at fault: the server that gave a wrong answer, or else the node that failed.
    pub(super) decided_by: usize,
    /// The nodes of which `decided_by` had stale knowledge, each with its last event that `decided_by` could know of.
    pub(super) stale_peers: BTreeMap<usize, usize>,
    /// The operations that contradict each other, if the failure is a violated history.
    pub(super) dispute: Option<LocatedDispute>,
}

impl TracedFailure {
    /// Analyses a trace. `usual_delay` is the median latency of a message, in nanoseconds.
    pub(super) fn of(
        trace: &Trace<'_>,
        spans: &[Span],
        violation: Option<&Violation>,
        usual_delay: u64,
    ) -> Self {
        let events = &trace.events;
        let Some(violation) = violation else { return Self { event: events.len() - 1, ..Self::default() } };
        let failure_event = events.iter().position(|event| event.kind == EventKind::Finding);
        // A history may be violated too, while the report is about another failure.
        let dispute = LocatedDispute::of(trace, spans).filter(|dispute| {
            violation.is_of_history() || failure_event.is_none() && !dispute.evidence.is_secondary
        });
        let wrong_answer_event = dispute.as_ref().and_then(|dispute| spans[dispute.culprit].last);
        let end = wrong_answer_event.or(failure_event).unwrap_or(events.len() - 1);

        // If the test itself reported the failure, blame the node that caused the report, or else one that it names.
        let mut node = events[end].node;
        let mut last_effect = end;
        if node == TEST_NODE {
            node = events[end].cause.map_or(TEST_NODE, |cause| events[cause].node);
        }
        if node == TEST_NODE
            && let Some(named) = first_named_node(trace, violation)
        {
            node = named;
            last_effect = events[..=end].iter().rposition(|event| event.node == named).unwrap_or(end);
        }
        let chain = chain_of_causes(trace, last_effect, usual_delay);

        // A server has decided on a wrong answer by the time that it sends it.
        let last_send = chain.iter().copied().find(|index| events[*index].kind == EventKind::Send);
        let decision_event = if dispute.is_some() { last_send.unwrap_or(last_effect) } else { last_effect };
        let decided_by = match events[decision_event].node {
            TEST_NODE => node,
            server => server,
        };
        let mut stale_peers = stale_knowledge(trace, decision_event, usual_delay);
        stale_peers.retain(|peer, _| *peer != decided_by && ![*peer, decided_by].contains(&TEST_NODE));
        Self { event: end, node, chain, decided_by, stale_peers, dispute }
    }
}

fn first_named_node(trace: &Trace<'_>, violation: &Violation) -> Option<usize> {
    let words = violation.witness.split(|c: char| !(c.is_alphanumeric() || c == '-' || c == '_'));
    let mut words = violation.node.as_deref().into_iter().chain(words);
    words.find_map(|word| trace.node(word).filter(|node| *node != TEST_NODE))
}

/// Follows the causes of `effect` back to a client's request, a timeout or a poll of the test.
fn chain_of_causes(trace: &Trace<'_>, effect: usize, usual_delay: u64) -> Vec<usize> {
    let clients = trace.client_nodes();
    let mut chain = vec![effect];
    let mut hops = 0;
    for index in trace.causes(effect) {
        let event = &trace.events[index];
        chain.push(index);
        let waited = event.cause.map_or(0, |cause| event.at.saturating_sub(trace.at(cause)));
        match event.kind {
            EventKind::Send if hops + 1 == MAX_HOPS || clients.contains(&event.node) => break,
            EventKind::Send => hops += 1,
            EventKind::Timer if waited > TIMEOUT_LATENCIES * usual_delay => break,
            EventKind::Run if event.node == TEST_NODE => break,
            _ => {}
        }
    }
    chain
}

/// Returns each node's last event that happened before `decision` in Lamport's sense, if that event is old and the
/// node has sent a message since.
fn stale_knowledge(trace: &Trace<'_>, decision: usize, usual_delay: u64) -> BTreeMap<usize, usize> {
    // A poll of a task may read whatever the previous poll on its node has written, so it depends on that too.
    let mut previous_poll = vec![None; decision + 1];
    let mut last_poll = vec![None; trace.nodes.len()];
    let mut last_send = vec![None; trace.nodes.len()];
    for (index, event) in trace.events[..=decision].iter().enumerate() {
        if event.kind == EventKind::Run {
            previous_poll[index] = last_poll[event.node];
            last_poll[event.node] = Some(index);
        } else if event.kind == EventKind::Send && index < decision {
            last_send[event.node] = Some(index);
        }
    }
    // An event depends only on earlier ones, so one backward pass finds all that happened before the decision.
    let mut happened_before = vec![false; decision + 1];
    happened_before[decision] = true;
    let mut last_known = BTreeMap::new();
    for (index, event) in trace.events[..=decision].iter().enumerate().rev() {
        if happened_before[index] {
            last_known.entry(event.node).or_insert(index);
            for earlier in event.cause.into_iter().chain(previous_poll[index]) {
                happened_before[earlier] = true;
            }
        }
    }
    last_known.retain(|node, event| {
        let age = trace.at(decision).saturating_sub(trace.at(*event));
        age > STALE_LATENCIES * usual_delay && last_send[*node] > Some(*event)
    });
    last_known
}

#[cfg(test)]
mod tests {
    use super::super::spans::spans;
    use super::*;

    /// A client reads from `a`, which knows nothing of the later step of `b`.
    const STALE: &str = r#"{"id":1,"at":0,"node":"b","event":"run","task":2}
{"id":2,"at":0,"node":"b","event":"send","cause":1,"to":"a","kind":"Put"}
{"id":3,"at":1000000,"node":"a","event":"deliver","from":"b","sent":2}
{"id":4,"at":1000000,"node":"a","event":"run","cause":3,"task":3}
{"id":5,"at":2000000,"node":"b","event":"run","task":2}
{"id":6,"at":2000000,"node":"b","event":"send","cause":5,"to":"a","kind":"Put"}
{"at":90000000,"node":"c","event":"client","client":70,"number":0,"what":"call","message":"read x"}
{"id":7,"at":90000000,"node":"c","event":"send","to":"a","kind":"Get"}
{"id":8,"at":91000000,"node":"a","event":"deliver","from":"c","sent":7}
{"id":9,"at":91000000,"node":"a","event":"run","cause":8,"task":3}
{"id":10,"at":91000000,"node":"a","event":"send","cause":9,"to":"c","kind":"Get","reply":"yes"}
{"id":11,"at":92000000,"node":"c","event":"deliver","from":"a","sent":10}
{"at":92000000,"node":"c","event":"client","cause":11,"client":70,"number":0,"what":"return","message":"read x = 1"}
{"id":12,"at":99000000,"node":"world","event":"run","task":0}
{"at":99000000,"node":"world","event":"order","order":[],"operations":[0],"culprit":0}"#;

    #[test]
    fn a_wrong_answer_is_found_by_its_operation() {
        let trace = Trace::read(STALE).unwrap();
        let violation = Violation::new("linearizable", "c", "c0 read x = 1, although c1 had written 2");
        let failure = TracedFailure::of(&trace, &spans(&trace), Some(&violation), 1_000_000);
        let name = |node: usize| &*trace.nodes[node];
        assert_eq!((failure.event, name(failure.node), name(failure.decided_by)), (12, "c", "a"));
        assert_eq!(failure.chain, [12, 11, 10, 9, 8, 7], "back to the request of the client");
        let known: Vec<_> = failure.stale_peers.iter().map(|(node, last)| (name(*node), *last)).collect();
        assert_eq!(known, [("b", 1)], "the second message has not arrived");
    }

    #[test]
    fn what_the_test_found_happened_on_the_node_that_it_names() {
        let text =
            format!("{STALE}\n{}", r#"{"id":13,"at":99000000,"node":"world","event":"finding","cause":12}"#);
        let trace = Trace::read(&text).unwrap();
        let violation = Violation::new("claim", "c", "the list of b is empty");
        let failure = TracedFailure::of(&trace, &[], Some(&violation), 1_000_000);
        assert_eq!((failure.event, &*trace.nodes[failure.node], failure.chain[0]), (15, "b", 5));
    }
}
