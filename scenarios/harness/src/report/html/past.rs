//! Follows the causes of a violation backwards through the trace, and finds the events that the failing node could not
//! know of.

use std::collections::{BTreeMap, BTreeSet};

use rustc_hash::FxHashMap;

use super::explained::LocatedDispute;
use super::{EventKind, Span, Trace};
use crate::outcome::Violation;

/// How the violation came about. Events are given by index.
#[derive(Debug, Default)]
pub(super) struct CausalPast {
    /// The event at which the run went wrong; without a violation, the last one.
    pub(super) end: usize,
    /// The node on which it happened; 0 is the test itself.
    pub(super) node: usize,
    /// The chain of causes of the violation, the latest first, back to the request or timeout that began it.
    pub(super) chain: Vec<usize>,
    /// The node that made the wrong decision: the server that gave a wrong answer.
    pub(super) decided_by: usize,
    /// Maps each node of which `decided_by` had only outdated knowledge to its last event that could have influenced
    /// the decision.
    pub(super) known: BTreeMap<usize, usize>,
    /// What the checker found out about a violated history.
    pub(super) explained: Option<LocatedDispute>,
}

/// The most messages in a chain of causes.
const MAX_HOPS: usize = 12;

/// Finds the violation in a trace, and its causes. `usual_delay` is the median latency of a message, in nanoseconds.
pub(super) fn past(
    trace: &Trace<'_>,
    spans: &[Span],
    violation: Option<&Violation>,
    usual_delay: u64,
) -> CausalPast {
    let mut past = CausalPast { end: trace.events.len() - 1, ..CausalPast::default() };
    let found = trace.events.iter().position(|event| event.kind == EventKind::Finding);
    let Some(violation) = violation else { return past };
    // Use the checker's evidence only if the violated history is the failure that is being explained.
    let is_its_own = |dispute: &LocatedDispute| {
        violation.is_of_history() || found.is_none() && !dispute.dispute.is_secondary
    };
    past.explained = LocatedDispute::of(trace, spans).filter(is_its_own);
    let answer = past.explained.as_ref().and_then(|explained| spans[explained.culprit].last);
    past.end = answer.or(found).unwrap_or(past.end);
    let mut start = past.end;
    past.node = match trace.events[start].node {
        0 => trace.events[start].cause.map_or(0, |cause| trace.events[cause].node),
        node => node,
    };
    if past.node == 0
        && let Some(node) = named(trace, violation)
    {
        // The test reported it, and named a node.
        past.node = node;
        let is_of_node = |index: &usize| trace.events[*index].node == node;
        start = (0..=past.end).rev().find(is_of_node).unwrap_or(start);
    }
    past.chain = chain(trace, start, usual_delay);
    let decided = match past.explained {
        // The server had decided when it sent its answer.
        Some(_) => past.chain.iter().copied().find(|index| trace.events[*index].kind == EventKind::Send),
        None => None,
    };
    let decided = decided.unwrap_or(start);
    // If the event belongs to a check of the test (node 0), blame the node on which the violation happened.
    past.decided_by = Some(trace.events[decided].node).filter(|node| *node != 0).unwrap_or(past.node);
    past.known = known(trace, decided, past.decided_by, usual_delay);
    past
}

/// Returns the first node that the violation names.
fn named(trace: &Trace<'_>, violation: &Violation) -> Option<usize> {
    let words = violation.witness.split(|c: char| !(c.is_alphanumeric() || c == '-' || c == '_'));
    let mut words = violation.node.as_deref().into_iter().chain(words);
    words.find_map(|word| trace.node(word).filter(|node| *node != 0))
}

/// Follows the causes back to a client's request or a long wait; earlier events are merely predecessors.
fn chain(trace: &Trace<'_>, start: usize, usual_delay: u64) -> Vec<usize> {
    let clients: BTreeSet<usize> =
        trace.events.iter().filter(|event| event.kind == EventKind::Client).map(|event| event.node).collect();
    let mut chain = vec![start];
    let mut hops = 0;
    for index in trace.causes(start) {
        let event = &trace.events[index];
        chain.push(index);
        let waited = event.cause.map_or(0, |cause| event.at.saturating_sub(trace.events[cause].at));
        let begins = match event.kind {
            EventKind::Send => {
                hops += 1;
                hops == MAX_HOPS || clients.contains(&event.node)
            }
            EventKind::Timer => waited > 20 * usual_delay,
            EventKind::Run => event.node == 0,
            _ => false,
        };
        if begins {
            break;
        }
    }
    chain
}

/// Returns each other node's last event that could have influenced the event `decided` on the node `own`. A node is
/// included only if that event is old and the node has sent a message since.
fn known(trace: &Trace<'_>, decided: usize, own: usize, usual_delay: u64) -> BTreeMap<usize, usize> {
    let mut latest: FxHashMap<usize, usize> = FxHashMap::default();
    // A step may have read whatever an earlier step of its node has written.
    let before: Vec<Option<usize>> = trace.events[..=decided]
        .iter()
        .enumerate()
        .map(
            |(index, event)| {
                if event.kind == EventKind::Run { latest.insert(event.node, index) } else { None }
            },
        )
        .collect();
    let mut is_known = vec![false; decided + 1];
    let mut known: BTreeMap<usize, usize> = BTreeMap::new();
    let mut todo = vec![decided];
    while let Some(index) = todo.pop() {
        if std::mem::replace(&mut is_known[index], true) {
            continue;
        }
        let last = known.entry(trace.events[index].node).or_insert(index);
        *last = index.max(*last);
        todo.extend(trace.events[index].cause);
        todo.extend(before[index]);
    }
    let mut sent: BTreeMap<usize, usize> = BTreeMap::new();
    for (index, event) in
        trace.events[..decided].iter().enumerate().filter(|(_, event)| event.kind == EventKind::Send)
    {
        sent.insert(event.node, index);
    }
    let now = trace.events[decided].at;
    known.retain(|node, last| {
        let silence = now.saturating_sub(trace.events[*last].at);
        own != 0 && *node != own && *node != 0 && silence > 8 * usual_delay && sent.get(node) > Some(&*last)
    });
    known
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
        let past = past(&trace, &spans(&trace, None), Some(&violation), 1_000_000);
        let name = |node: usize| &*trace.nodes[node];
        assert_eq!((past.end, name(past.node), name(past.decided_by)), (12, "c", "a"));
        assert_eq!(past.chain, [12, 11, 10, 9, 8, 7], "back to the request of the client");
        let known: Vec<_> = past.known.iter().map(|(node, last)| (name(*node), *last)).collect();
        assert_eq!(known, [("b", 1)], "the second message has not arrived");
    }

    #[test]
    fn what_the_test_found_happened_on_the_node_that_it_names() {
        let text =
            format!("{STALE}\n{}", r#"{"id":13,"at":99000000,"node":"world","event":"finding","cause":12}"#);
        let trace = Trace::read(&text).unwrap();
        let violation = Violation::new("claim", "c", "the list of b is empty");
        let past = past(&trace, &[], Some(&violation), 1_000_000);
        assert_eq!((past.end, &*trace.nodes[past.node], past.chain[0]), (15, "b", 5));
    }
}
