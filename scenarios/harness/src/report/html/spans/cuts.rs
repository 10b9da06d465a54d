//! Recognises in a trace the partitions that a story has made itself: links that are cut and restored at the same time
//! are shown as one fault.

use std::collections::{BTreeMap, BTreeSet};

use super::{OutageKind, Span, SpanKind};
use crate::report::html::words::list;
use crate::report::html::{TEST_NODE, Trace};

/// One direction of a link: the sending node and the receiving node.
pub(super) type Link = (usize, usize);

#[derive(Default)]
pub(super) struct CutLinks {
    /// The links that are cut now, each with the event that cut it.
    open: BTreeMap<Link, usize>,
    /// The partitions, by the times at which their links were cut and restored.
    closed: BTreeMap<(u64, Option<u64>), Partition>,
}

/// Links that were cut from the event `first` to the event `last`.
struct Partition {
    first: usize,
    last: Option<usize>,
    links: Vec<Link>,
}

impl CutLinks {
    /// Records the `link` event with this index.
    pub(super) fn record(&mut self, trace: &Trace<'_>, index: usize) {
        let detail = trace.detail(index);
        let link = (trace.events[index].node, trace.node(&detail.to).unwrap_or(TEST_NODE));
        match &*detail.what {
            "cut" | "hold" => _ = self.open.entry(link).or_insert(index),
            "mend" | "release" => {
                let Some(cut) = self.open.remove(&link) else { return };
                self.close(trace, link, cut, Some(index));
                // After a partial heal, the links that remain cut form a new partition.
                for (other_link, other_cut) in self.open.clone() {
                    if trace.at(other_cut) == trace.at(cut) {
                        self.close(trace, other_link, other_cut, Some(index));
                        self.open.insert(other_link, index);
                    }
                }
            }
            _ => {}
        }
    }

    fn close(&mut self, trace: &Trace<'_>, link: Link, first: usize, last: Option<usize>) {
        let key = (trace.at(first), last.map(|last| trace.at(last)));
        let partition = self.closed.entry(key).or_insert(Partition { first, last, links: Vec::new() });
        partition.first = partition.first.min(first);
        partition.last = partition.last.max(last);
        partition.links.push(link);
    }

    /// Returns the partitions as faults of nodes: greedily, of those that lost most links, until each link has one.
    pub(super) fn spans(mut self, trace: &Trace<'_>) -> Vec<Span> {
        for (link, first) in std::mem::take(&mut self.open) {
            self.close(trace, link, first, None);
        }
        let mut spans = Vec::new();
        for ((from, until), Partition { first, last, mut links }) in self.closed {
            if until == Some(from) {
                continue;
            }
            while let Some(node) = most_affected(&links) {
                spans.push(cut_off_span(trace, node, &links, first, last));
                links.retain(|(from, to)| *from != node && *to != node);
            }
        }
        spans
    }
}

/// Returns the node with the most of these links; the first on a tie.
fn most_affected(links: &[Link]) -> Option<usize> {
    let mut counts: BTreeMap<usize, usize> = BTreeMap::new();
    for (from, to) in links {
        *counts.entry(*from).or_default() += 1;
        *counts.entry(*to).or_default() += 1;
    }
    counts.into_iter().max_by_key(|(node, count)| (*count, std::cmp::Reverse(*node))).map(|(node, _)| node)
}

/// Returns a span that says from whom `node` is cut off, in which direction. Its text is empty if it lost no link.
pub(super) fn cut_off_span(
    trace: &Trace<'_>,
    node: usize,
    cut: &[Link],
    first: usize,
    last: Option<usize>,
) -> Span {
    let own: BTreeSet<&Link> = cut.iter().filter(|(from, to)| *from == node || *to == node).collect();
    let (mut both, mut outgoing, mut incoming) = (Vec::new(), Vec::new(), Vec::new());
    for peer in 0..trace.nodes.len() {
        match (own.contains(&(node, peer)), peer != node && own.contains(&(peer, node))) {
            (true, true) => both.push(trace.name_of(peer)),
            (true, false) => outgoing.push(trace.name_of(peer)),
            (false, true) => incoming.push(trace.name_of(peer)),
            (false, false) => {}
        }
    }
    let mut parts = Vec::new();
    for (verb, peers) in [("is cut off from", both), ("cannot reach", outgoing), ("does not hear", incoming)]
    {
        if !peers.is_empty() {
            parts.push(format!("{verb} {}", list(&peers)));
        }
    }
    let span = Span::new(SpanKind::Fault, node, first, parts.join(", "), "cut off");
    Span { last, outage: Some(OutageKind::CutOff), ..span }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_is_named_after_the_nodes_that_lost_most() {
        let link = |id, at, from, to, what: &str| {
            format!(r#"{{"id":{id},"at":{at},"node":"{from}","event":"link","to":"{to}","what":"{what}"}}"#)
        };
        let lines = [
            link(1, 0, "a", "b", "cut"),
            link(2, 0, "b", "a", "cut"),
            link(3, 0, "c", "b", "cut"),
            link(4, 0, "b", "c", "cut"),
            link(5, 1, "c", "a", "cut"),
            link(6, 9, "a", "b", "mend"),
            link(7, 9, "b", "a", "mend"),
            link(8, 9, "c", "b", "mend"),
            link(9, 9, "b", "c", "mend"),
        ];
        let text = lines.join("\n");
        let trace = Trace::read(&text).unwrap();
        let spans = crate::report::html::spans::spans(&trace);
        let spans: Vec<_> = spans.iter().map(|span| (&*span.text, span.first, span.last)).collect();
        assert_eq!(spans, [("is cut off from a and c", 0, Some(5)), ("does not hear c", 4, None)]);
    }
}
