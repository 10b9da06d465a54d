//! Locates in the trace the operations that the checker has found contradictory, so that a report can mark them.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_checker::{CollectByInsert, Sort};

use super::{EventKind, Span, SpanEnd, SpanKind, Trace};
use crate::history::dispute::{Dispute, OpStamp};

/// The maximum lead of a history's timestamp over the trace's time, in nanoseconds. A history keeps its timestamps
/// distinct by adding a nanosecond for each call or return within one instant.
const MAX_LEAD: u64 = 100_000;

/// The checker's evidence for a violated history. Operations are given as indices into the run's spans, except in
/// `dispute`, which numbers them as the history does.
#[derive(Debug)]
pub(super) struct LocatedDispute {
    /// An order that explains as many operations as possible.
    pub(super) order: Vec<usize>,
    /// Operations that contradict each other.
    pub(super) contradiction: Vec<usize>,
    /// The operation whose result cannot be explained.
    pub(super) culprit: usize,
    /// The acknowledged writes that the last read of their key lacks.
    pub(super) missing: BTreeSet<usize>,
    pub(super) dispute: Dispute,
    /// The span of each operation that `dispute` mentions.
    pub(super) spans: BTreeMap<usize, usize>,
}

impl LocatedDispute {
    pub(super) fn of(trace: &Trace<'_>, all: &[Span]) -> Option<Self> {
        let line = trace.events.iter().rposition(|event| event.kind == EventKind::Order)?;
        let dispute: Dispute = serde_json::from_str(trace.line(line)).ok()?;
        // Without timestamps, the history has the trace's operations in order, except those that failed.
        let spans = if dispute.stamps.is_empty() {
            let is_checked = |index: &usize| {
                all[*index].what == SpanKind::Operation && all[*index].answer != SpanEnd::Failed
            };
            (0..all.len()).filter(is_checked).enumerate().collect_by_insert()
        } else {
            by_time(trace, all, &dispute.stamps)
        };
        let find = |numbers: &[usize]| {
            numbers.iter().filter_map(|number| spans.get(number).copied()).collect::<Vec<_>>()
        };
        let contradiction = find(&dispute.named.operations);
        let latest = contradiction.iter().max_by_key(|span| all[**span].last);
        let culprit = *dispute.named.culprit.and_then(|number| spans.get(&number)).or(latest)?;
        let (order, missing) = (find(&dispute.named.order), find(&dispute.missing).into_iter().collect());
        Some(Self { order, contradiction, culprit, missing, dispute, spans })
    }

    /// Returns the name by which the witness calls a transaction, with a space after it; nothing for other operations.
    pub(super) fn label(&self, span: usize) -> String {
        match self.dispute.named.operations.iter().find(|number| self.spans.get(number) == Some(&span)) {
            Some(number) if self.dispute.has_transactions => format!("T{number} "),
            _ => String::new(),
        }
    }
}

/// The call or the end of an operation in the trace.
struct OpBoundary {
    event: usize,
    span: usize,
    is_end: bool,
    /// Its timestamp as a history would record it, which is later than that of the previous boundary.
    time: u64,
}

/// Maps the history's numbers of operations to spans, by matching their timestamps and clients.
fn by_time(trace: &Trace<'_>, spans: &[Span], stamps: &[OpStamp]) -> BTreeMap<usize, usize> {
    let mut edges = Vec::new();
    for (span, it) in spans.iter().enumerate().filter(|(_, span)| span.what == SpanKind::Operation) {
        let end = it.known_end();
        let edge =
            |event| OpBoundary { event, span, is_end: event != it.first, time: trace.events[event].at };
        edges.extend([it.first].into_iter().chain(end).map(edge));
    }
    edges.order_by_key(|edge| edge.event);
    let mut latest = 0_u64;
    for edge in &mut edges {
        latest = edge.time.max(latest.saturating_add(1));
        edge.time = latest;
    }
    let at = |edge: &OpBoundary| trace.events[edge.event].at;
    let find = |stamp: &OpStamp| {
        let earlier = &edges[..edges.partition_point(|edge| at(edge) <= stamp.at)];
        let instant = earlier.last().map(at).filter(|at| stamp.at.abs_diff(*at) <= MAX_LEAD)?;
        let near = earlier.iter().rev().take_while(|edge| at(edge) == instant);
        let is_foreign =
            |edge: &OpBoundary| spans[edge.span].client.map(|(client, _)| client) != stamp.client;
        let edge = near
            .filter(|boundary| boundary.is_end == stamp.is_end)
            .min_by_key(|boundary| (is_foreign(boundary), boundary.time.abs_diff(stamp.at)))?;
        Some((stamp.operation, edge.span))
    };
    stamps.iter().filter_map(find).collect_by_insert()
}
