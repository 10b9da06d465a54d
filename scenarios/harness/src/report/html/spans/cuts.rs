//! Recognises in a trace the partitions that a story has made itself: links that are cut and restored at the same time
//! are shown as one fault.

use std::collections::BTreeMap;

use super::{OutageKind, Span, SpanKind};
use crate::report::html::Trace;
use crate::report::html::words::list;

#[derive(Default)]
pub(super) struct CutLinks {
    /// The event that cut each link, by its ends.
    open: BTreeMap<(usize, usize), usize>,
    /// The partitions, by the times at which their links were cut and restored.
    closed: BTreeMap<(u64, Option<u64>), Partition>,
}

#[derive(Default)]
struct Partition {
    first: Option<usize>,
    last: Option<usize>,
    links: Vec<(usize, usize)>,
}

impl CutLinks {
    /// Records the change of a link from the node of the event.
    pub(super) fn change(&mut self, trace: &Trace<'_>, index: usize, to: usize, what: &str) {
        let link = (trace.events[index].node, to);
        match what {
            "cut" | "hold" => _ = self.open.entry(link).or_insert(index),
            "mend" | "release" => {
                let Some(first) = self.open.remove(&link) else { return };
                self.close(trace, link, first, Some(index));
                // A partial heal starts a new partition.
                let is_part = |other: &usize| trace.events[*other].at == trace.events[first].at;
                let rest = self.open.iter().filter(|(_, other)| is_part(other));
                let rest: Vec<_> = rest.map(|(link, other)| (*link, *other)).collect();
                for (link, first) in rest {
                    self.close(trace, link, first, Some(index));
                    self.open.insert(link, index);
                }
            }
            _ => {}
        }
    }

    fn close(&mut self, trace: &Trace<'_>, link: (usize, usize), first: usize, last: Option<usize>) {
        let key = (trace.events[first].at, last.map(|last| trace.events[last].at));
        let partition = self.closed.entry(key).or_default();
        partition.first = Some(partition.first.map_or(first, |known| known.min(first)));
        partition.last = partition.last.max(last);
        partition.links.push(link);
    }

    /// Returns the partitions as faults of nodes. Greedily names the nodes that lost most links, until every
    /// cut link has a named end.
    pub(super) fn spans(mut self, trace: &Trace<'_>) -> Vec<Span> {
        for (link, first) in std::mem::take(&mut self.open) {
            self.close(trace, link, first, None);
        }
        let mut spans = Vec::new();
        for ((from, until), partition) in self.closed {
            let Partition { first: Some(first), last, mut links } = partition else { continue };
            if until == Some(from) {
                continue;
            }
            while let Some(node) = most_affected(&links) {
                let text = losses(trace, node, &links);
                links.retain(|(from, to)| *from != node && *to != node);
                spans.push(Span {
                    last,
                    outage: Some(OutageKind::CutOff),
                    ..Span::new(SpanKind::Fault, node, first, text, "cut off")
                });
            }
        }
        spans
    }
}

/// Returns the node with the most of these links; the first on a tie.
pub(super) fn most_affected(links: &[(usize, usize)]) -> Option<usize> {
    let mut counts: BTreeMap<usize, usize> = BTreeMap::new();
    for (from, to) in links {
        *counts.entry(*from).or_default() += 1;
        *counts.entry(*to).or_default() += 1;
    }
    counts.into_iter().max_by_key(|(node, count)| (*count, std::cmp::Reverse(*node))).map(|(node, _)| node)
}

/// Says from whom a node is cut off, in which direction.
pub(super) fn losses(trace: &Trace<'_>, node: usize, links: &[(usize, usize)]) -> String {
    // For each peer: whether the link to it is cut, and whether the link from it is.
    let mut peers: BTreeMap<usize, (bool, bool)> = BTreeMap::new();
    for (from, to) in links {
        if *from == node {
            peers.entry(*to).or_default().0 = true;
        } else if *to == node {
            peers.entry(*from).or_default().1 = true;
        }
    }
    let ways = [
        ((true, true), "is cut off from"),
        ((true, false), "cannot reach"),
        ((false, true), "does not hear"),
    ];
    let parts = ways.into_iter().filter_map(|(way, verb)| {
        let names = peers.iter().filter(|(_, found)| **found == way).map(|(peer, _)| trace.called(*peer));
        let names: Vec<&str> = names.collect();
        (!names.is_empty()).then(|| format!("{verb} {}", list(&names)))
    });
    parts.collect::<Vec<_>>().join(", ")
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
        let spans = crate::report::html::spans::spans(&trace, None);
        let spans: Vec<_> = spans.iter().map(|span| (&*span.text, span.first, span.last)).collect();
        assert_eq!(spans, [("is cut off from a and c", 0, Some(5)), ("does not hear c", 4, None)]);
    }
}
