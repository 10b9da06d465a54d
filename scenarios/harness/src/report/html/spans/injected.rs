//! Turns the injector's log into the intervals of faults in a report. The trace alone does not tell overlapping
//! partitions apart, and has no end for faults such as a stalled disk.

use std::collections::{BTreeMap, BTreeSet};

use super::cuts::{losses, most_affected};
use super::{OutageKind, Span, SpanKind};
use crate::faults::InjectedFault;
use crate::outcome::RunResult;
use crate::report::html::{EventKind, Trace};
use crate::weather::Kind as FaultKind;

/// The events between which one direction of a link was cut.
struct CutLink {
    ends: (usize, usize),
    first: usize,
    last: Option<usize>,
}

#[derive(Default)]
pub(super) struct InjectedPartitions {
    pub(super) spans: Vec<Span>,
    /// The link events that these partitions explain, which must not be reported again as cuts made by the story.
    pub(super) events: BTreeSet<usize>,
}

#[derive(Default)]
pub(super) struct InjectedSpans {
    faults: Vec<InjectedFault>,
}

impl InjectedSpans {
    pub(super) fn of(outcome: Option<&RunResult>) -> Self {
        Self { faults: outcome.map(|run| run.faults.clone()).unwrap_or_default() }
    }

    /// Gives a name and an end to the faults of which the trace has only a note.
    pub(super) fn add_ends(&self, trace: &Trace<'_>, spans: &mut [Span]) {
        for span in spans.iter_mut().filter(|span| trace.events[span.first].kind == EventKind::Note) {
            let at = trace.events[span.first].at;
            let may_name = |name: &String| trace.node(name).is_none_or(|node| node == span.node);
            let own = self.faults.iter().filter(|fault| {
                fault.storm_began_ns + fault.at_ns == at && fault.struck.nodes.iter().any(may_name)
            });
            // If several faults match the note, its end stays unknown.
            if let [fault] = own.collect::<Vec<_>>()[..]
                && fault.lasts_ns > 0
                && !fault.kind.is_instant()
            {
                fault.kind.name().noun.clone_into(&mut span.short);
                span.last = event_at(trace, at.saturating_add(fault.lasts_ns));
            }
        }
    }

    /// Returns a span for each node on the smaller side of each injected partition.
    pub(super) fn partitions(&self, trace: &Trace<'_>) -> InjectedPartitions {
        let (links, mut found) = (cut_links(trace), InjectedPartitions::default());
        let at = |event: usize| trace.events[event].at;
        for fault in self.faults.iter().filter(|fault| fault.kind == FaultKind::Partitions) {
            let from = fault.storm_began_ns + fault.at_ns;
            let until = from.saturating_add(fault.lasts_ns);
            let lasting = links
                .iter()
                .filter(|link| at(link.first) <= from && link.last.is_none_or(|last| at(last) >= until));
            // The partition cuts `struck.nodes` off from `struck.from`.
            let mut sides = [&fault.struck.nodes, &fault.struck.from]
                .map(|side| side.iter().filter_map(|name| trace.node(name)).collect::<Vec<_>>());
            // The log does not name the other side, so assume that the node which lost most links was isolated.
            if fault.struck.from.is_empty() {
                let new: Vec<_> =
                    lasting.clone().filter(|link| at(link.first) == from).map(|link| link.ends).collect();
                sides = [most_affected(&new).into_iter().collect(), (0..trace.nodes.len()).collect()];
            }
            let crosses = |one, other| sides[0].contains(&one) && sides[1].contains(&other);
            let own: Vec<_> = lasting
                .filter(|link| {
                    crosses(link.ends.0, link.ends.1)
                        || !fault.struck.one_way && crosses(link.ends.1, link.ends.0)
                })
                .collect();
            found.events.extend(own.iter().flat_map(|link| [link.first].into_iter().chain(link.last)));
            let Some(first) =
                own.iter().map(|link| link.first).find(|event| at(*event) == from).or(event_at(trace, from))
            else {
                continue;
            };
            let ends: Vec<_> = own.iter().map(|link| link.ends).collect();
            for &node in &sides[usize::from(sides[1].len() < sides[0].len())] {
                let span = Span::new(SpanKind::Fault, node, first, losses(trace, node, &ends), "cut off");
                if !span.text.is_empty() && until > from {
                    found.spans.push(Span {
                        last: event_at(trace, until),
                        outage: Some(OutageKind::CutOff),
                        ..span
                    });
                }
            }
        }
        found
    }
}

fn event_at(trace: &Trace<'_>, time: u64) -> Option<usize> {
    Some(trace.events.partition_point(|event| event.at < time)).filter(|event| *event < trace.events.len())
}

fn cut_links(trace: &Trace<'_>) -> Vec<CutLink> {
    let (mut links, mut open) = (Vec::new(), BTreeMap::new());
    for (index, event) in trace.of_kind(EventKind::Link) {
        let detail = trace.detail(index);
        let ends = (event.node, trace.node(&detail.to).unwrap_or(0));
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
