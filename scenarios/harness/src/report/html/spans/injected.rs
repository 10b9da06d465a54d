//! The faults of the injector's record. The trace alone does not tell overlapping partitions apart, and has no end for
//! faults such as a stalled disk.

use std::collections::{BTreeMap, BTreeSet};

use super::cuts::{losses, most_affected};
use super::{OutageKind, Span, SpanKind};
use crate::faults::InjectedFault;
use crate::outcome::RunResult;
use crate::report::html::trace::{EventKind, Trace};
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
    /// The link events that they account for.
    pub(super) events: BTreeSet<usize>,
}

#[derive(Default)]
pub(super) struct InjectedSpans {
    faults: Vec<InjectedFault>,
}

impl InjectedSpans {
    pub(super) fn of(outcome: Option<&RunResult>) -> InjectedSpans {
        InjectedSpans { faults: outcome.map(|it| it.faults.clone()).unwrap_or_default() }
    }

    /// Gives a name and an end to the faults of which the trace has only a note.
    pub(super) fn add_ends(&self, trace: &Trace<'_>, spans: &mut [Span]) {
        for span in spans.iter_mut().filter(|it| trace.events[it.first].kind == EventKind::Note) {
            let at = trace.events[span.first].at;
            let may_name = |name: &String| trace.node(name).is_none_or(|node| node == span.node);
            let own = self
                .faults
                .iter()
                .filter(|it| it.storm_began_ns + it.at_ns == at && it.struck.nodes.iter().any(may_name));
            if let [fault] = Vec::from_iter(own)[..]
                && fault.lasts_ns > 0
                && !fault.kind.is_instant()
            {
                fault.kind.name().noun.clone_into(&mut span.short);
                span.last = event_at(trace, at.saturating_add(fault.lasts_ns));
            }
        }
    }

    pub(super) fn partitions(&self, trace: &Trace<'_>) -> InjectedPartitions {
        let (links, mut found) = (cut_links(trace), InjectedPartitions::default());
        let at = |event: usize| trace.events[event].at;
        for fault in self.faults.iter().filter(|fault| fault.kind == FaultKind::Partitions) {
            let from = fault.storm_began_ns + fault.at_ns;
            let until = from.saturating_add(fault.lasts_ns);
            let lasting = links
                .iter()
                .filter(|it| at(it.first) <= from && it.last.is_none_or(|last| at(last) >= until));
            let mut sides = [&fault.struck.nodes, &fault.struck.from]
                .map(|side| Vec::from_iter(side.iter().filter_map(|it| trace.node(it))));
            if fault.struck.from.is_empty() {
                let new = Vec::from_iter(lasting.clone().filter(|it| at(it.first) == from).map(|it| it.ends));
                sides = [Vec::from_iter(most_affected(&new)), Vec::from_iter(0..trace.nodes.len())];
            }
            let crosses = |one, other| sides[0].contains(&one) && sides[1].contains(&other);
            let own = Vec::from_iter(lasting.filter(|it| {
                crosses(it.ends.0, it.ends.1) || !fault.struck.one_way && crosses(it.ends.1, it.ends.0)
            }));
            found.events.extend(own.iter().flat_map(|it| [it.first].into_iter().chain(it.last)));
            let Some(first) =
                own.iter().map(|it| it.first).find(|it| at(*it) == from).or(event_at(trace, from))
            else {
                continue;
            };
            let ends = Vec::from_iter(own.iter().map(|it| it.ends));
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
    Some(trace.events.partition_point(|it| it.at < time)).filter(|it| *it < trace.events.len())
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
            open.remove(&ends).into_iter().flatten().for_each(|link| links[link].last = Some(index));
        }
    }
    links
}
