//! Turns the records of injected faults into intervals. Their events alone do not tell overlapping partitions apart,
//! and have no end for faults such as a stalled disk.

use std::collections::BTreeSet;

use super::Span;
use super::cuts::{Link, cut_off_span};
use crate::report::html::{EventKind, Trace};
use crate::weather::Kind as FaultKind;

#[derive(Default)]
pub(super) struct InjectedPartitions {
    pub(super) spans: Vec<Span>,
    /// The link events that these partitions explain, which must not be reported again as cuts made by the story.
    pub(super) events: BTreeSet<usize>,
}

/// Finds the lines of a trace by the ids of its events. Lines such as notes have no id.
struct EventIndex(Vec<(u64, usize)>);

impl EventIndex {
    fn new(trace: &Trace<'_>) -> Self {
        let events = trace.events.iter().enumerate().filter(|(_, event)| event.id != 0);
        Self(events.map(|(index, event)| (event.id, index)).collect())
    }

    /// Returns the index of the first line after the event with this id.
    fn after(&self, id: u64) -> usize {
        let earlier = &self.0[..self.0.partition_point(|(other, _)| *other <= id)];
        earlier.last().map_or(0, |(_, index)| index + 1)
    }
}

/// Gives a label and an end to the faults whose only line is a note.
pub(super) fn add_ends_of_notes(trace: &Trace<'_>, spans: &mut [Span]) {
    let index = EventIndex::new(trace);
    let mut notes =
        Vec::from_iter(spans.iter_mut().filter(|span| trace.events[span.first].kind == EventKind::Note));
    let is_noted = |kind| {
        use FaultKind::{Commands, Delays, FullDisks, Holds, Membership, SlowNodes, Stalls};
        matches!(kind, Commands | Delays | FullDisks | Holds | Membership | SlowNodes | Stalls)
    };
    for fault in trace.faults.iter().filter(|fault| is_noted(fault.kind) && fault.end > fault.start) {
        let node = fault.targets.first().and_then(|scope| trace.node(scope.nodes.first()?));
        let begin = index.after(fault.after_event);
        let Some(own) = notes.iter().position(|span| span.first >= begin && Some(span.node) == node) else {
            continue;
        };
        let span = notes.remove(own);
        fault.kind.name().noun.clone_into(&mut span.label);
        span.last = fault.until_event.map(|id| index.after(id).saturating_sub(1).max(span.first));
    }
}

/// Returns a span for each node on the smaller side of each injected partition.
pub(super) fn injected_partitions(trace: &Trace<'_>) -> InjectedPartitions {
    let (index, mut partitions) = (EventIndex::new(trace), InjectedPartitions::default());
    let nodes = |names: &[String]| Vec::from_iter(names.iter().filter_map(|name| trace.node(name)));
    let of_partitions = trace.faults.iter().filter(|fault| fault.kind == FaultKind::Partitions);
    for fault in of_partitions {
        let cuts = Vec::from_iter(
            fault.targets.iter().map(|cut| (nodes(&cut.nodes), nodes(&cut.from), cut.one_way)),
        );
        let links_of = |(these, those, one_way): &(Vec<usize>, Vec<usize>, bool)| -> Vec<Link> {
            let outward = these.iter().flat_map(|from| those.iter().map(|to| (*from, *to)));
            outward.clone().chain(outward.filter(|_| !one_way).map(|(from, to)| (to, from))).collect()
        };
        let links: BTreeSet<Link> = cuts.iter().flat_map(links_of).collect();
        // The fault changes all its links at once, right after the event that its record names.
        let changes = |id, what: &str| {
            let is_own = |at: &usize| {
                let (event, detail) = (&trace.events[*at], trace.detail(*at));
                event.kind == EventKind::Link
                    && detail.what == what
                    && trace.node(&detail.to).is_some_and(|to| links.contains(&(event.node, to)))
            };
            let lines = (index.after(id)..trace.events.len()).filter(|at| trace.events[*at].id != 0);
            Vec::from_iter(lines.take_while(is_own))
        };
        let (made, mended) =
            (changes(fault.after_event, "cut"), fault.until_event.map(|id| changes(id, "mend")));
        // If another fault has cut these links too, none changes, and the event that the record names marks the time.
        let line_of = |id| index.after(id).saturating_sub(1);
        let first = made.first().copied().unwrap_or(line_of(fault.after_event));
        let last = fault.until_event.map(|id| line_of(id).max(first));
        let last = mended.iter().flatten().next().copied().or(last);
        partitions.events.extend(made.into_iter().chain(mended.into_iter().flatten()));
        for cut @ (these, those, _) in cuts.iter().filter(|_| fault.end > fault.start) {
            let smaller_side = if those.len() < these.len() { those } else { these };
            let spans =
                smaller_side.iter().map(|node| cut_off_span(trace, *node, &links_of(cut), first, last));
            partitions.spans.extend(spans.filter(|span| !span.text.is_empty()));
        }
    }
    partitions
}
