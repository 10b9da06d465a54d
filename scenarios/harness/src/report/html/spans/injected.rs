//! Turns the injector's log into the intervals of faults in a report. The trace alone does not tell overlapping
//! partitions apart, and has no end for faults such as a stalled disk.

use std::collections::{BTreeMap, BTreeSet};

use super::Span;
use super::cuts::{Link, cut_off_span, most_affected};
use crate::faults::InjectedFault;
use crate::report::html::{EventKind, TEST_NODE, Trace};
use crate::weather::Kind as FaultKind;

/// The events between which one direction of a link was cut.
struct CutLink {
    ends: Link,
    first: usize,
    last: Option<usize>,
}

#[derive(Default)]
pub(super) struct InjectedPartitions {
    pub(super) spans: Vec<Span>,
    /// The link events that these partitions explain, which must not be reported again as cuts made by the story.
    pub(super) events: BTreeSet<usize>,
}

/// Gives a label and an end to the faults of which the trace has only a note.
pub(super) fn add_ends_of_notes(trace: &Trace<'_>, faults: &[InjectedFault], spans: &mut [Span]) {
    for span in spans.iter_mut().filter(|span| trace.events[span.first].kind == EventKind::Note) {
        let at = trace.at(span.first);
        let may_be_its_node = |name: &String| trace.node(name).is_none_or(|node| node == span.node);
        let matching = faults.iter().filter(|fault| {
            fault.storm_began_ns + fault.at_ns == at && fault.struck.nodes.iter().any(may_be_its_node)
        });
        // If several faults match the note, its end stays unknown.
        if let [fault] = matching.collect::<Vec<_>>()[..]
            && fault.lasts_ns > 0
            && !fault.kind.is_instant()
        {
            fault.kind.name().noun.clone_into(&mut span.label);
            span.last = first_event_from(trace, at.saturating_add(fault.lasts_ns));
        }
    }
}

/// Returns a span for each node on the smaller side of each injected partition.
pub(super) fn injected_partitions(trace: &Trace<'_>, faults: &[InjectedFault]) -> InjectedPartitions {
    let all_cuts = cut_links(trace);
    let nodes = |names: &[String]| -> Vec<_> { names.iter().filter_map(|name| trace.node(name)).collect() };
    let mut partitions = InjectedPartitions::default();
    for fault in faults.iter().filter(|fault| fault.kind == FaultKind::Partitions) {
        let start = fault.storm_began_ns + fault.at_ns;
        let end = start.saturating_add(fault.lasts_ns);
        // The partition's cuts are those that last for its whole duration, and lead from one side to the other.
        let mut cuts: Vec<_> = all_cuts.iter().filter(|cut| trace.at(cut.first) <= start).collect();
        cuts.retain(|cut| cut.last.is_none_or(|last| trace.at(last) >= end));
        let is_new = |cut: &&&CutLink| trace.at(cut.first) == start;
        let (isolated, others) = if fault.struck.from.is_empty() {
            // The log does not name the other side, so assume that the node which lost most links was isolated.
            let new_links: Vec<_> = cuts.iter().filter(is_new).map(|cut| cut.ends).collect();
            (most_affected(&new_links).into_iter().collect(), (0..trace.nodes.len()).collect())
        } else {
            (nodes(&fault.struck.nodes), nodes(&fault.struck.from))
        };
        let crosses = |from: &usize, to: &usize| isolated.contains(from) && others.contains(to);
        cuts.retain(|CutLink { ends: (from, to), .. }| {
            crosses(from, to) || !fault.struck.one_way && crosses(to, from)
        });
        partitions.events.extend(cuts.iter().flat_map(|cut| [cut.first].into_iter().chain(cut.last)));

        let first = cuts.iter().find(is_new).map(|cut| cut.first).or(first_event_from(trace, start));
        let Some(first) = first else { continue };
        let links: Vec<_> = cuts.iter().map(|cut| cut.ends).collect();
        let smaller_side = if others.len() < isolated.len() { &others } else { &isolated };
        for &node in smaller_side {
            let span = cut_off_span(trace, node, &links, first, first_event_from(trace, end));
            if !span.text.is_empty() && end > start {
                partitions.spans.push(span);
            }
        }
    }
    partitions
}

fn first_event_from(trace: &Trace<'_>, time: u64) -> Option<usize> {
    let event = trace.events.partition_point(|event| event.at < time);
    (event < trace.events.len()).then_some(event)
}

fn cut_links(trace: &Trace<'_>) -> Vec<CutLink> {
    let (mut links, mut open) = (Vec::new(), BTreeMap::new());
    for (index, event) in trace.of_kind(EventKind::Link) {
        let detail = trace.detail(index);
        let ends = (event.node, trace.node(&detail.to).unwrap_or(TEST_NODE));
        if detail.what == "cut" {
            open.entry(ends).or_insert_with(Vec::new).push(links.len());
            links.push(CutLink { ends, first: index, last: None });
        } else if detail.what == "mend" {
            for link in open.remove(&ends).into_iter().flatten() {
                links[link].last = Some(index);
            }
        }
    }
    links
}
