//! Locates in the trace the operations that the checker has found contradictory, so that a report can mark them.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_checker::{CollectByInsert, Sort};

use super::{EventKind, Span, SpanEnd, Trace};
use crate::history::dispute::{Dispute, OpStamp};

/// The maximum lead of a history's timestamp over the trace's time, in nanoseconds. A history keeps its timestamps
/// distinct by adding a nanosecond for each call or return within one instant.
const MAX_LEAD: u64 = 100_000;

/// A *dispute* is the checker's evidence for a violated history. This type gives its operations as indices into the
/// run's spans, whereas `evidence` numbers them as the history does.
pub(super) struct LocatedDispute {
    /// An order that explains as many operations as possible.
    pub(super) order: Vec<usize>,
    /// Operations that contradict each other.
    pub(super) contradiction: Vec<usize>,
    /// The operation whose result cannot be explained.
    pub(super) culprit: usize,
    /// The acknowledged writes that the last read of their key lacks.
    pub(super) missing: BTreeSet<usize>,
    pub(super) evidence: Dispute,
    /// The span of each operation that `evidence` mentions.
    pub(super) span_of: BTreeMap<usize, usize>,
}

impl LocatedDispute {
    /// Reads the dispute from the trace's last `order` event, if there is one.
    pub(super) fn of(trace: &Trace<'_>, spans: &[Span]) -> Option<Self> {
        let (line, _) = trace.of_kind(EventKind::Order).last()?;
        let evidence: Dispute = serde_json::from_str(trace.line(line)).ok()?;
        // Without timestamps, the history has the trace's operations in order, except those that failed.
        let span_of = if evidence.stamps.is_empty() {
            let is_checked = |span: &Span| span.is_operation() && span.outcome != SpanEnd::Failed;
            (0..spans.len()).filter(|index| is_checked(&spans[*index])).enumerate().collect_by_insert()
        } else {
            match_by_time(trace, spans, &evidence.stamps)
        };
        let locate = |operations: &[usize]| -> Vec<usize> {
            operations.iter().filter_map(|number| span_of.get(number).copied()).collect()
        };
        let contradiction = locate(&evidence.named.operations);
        let last_to_end = contradiction.iter().max_by_key(|span| spans[**span].last);
        let culprit = *evidence.named.culprit.and_then(|number| span_of.get(&number)).or(last_to_end)?;
        let order = locate(&evidence.named.order);
        let missing = locate(&evidence.missing).into_iter().collect();
        Some(Self { order, contradiction, culprit, missing, evidence, span_of })
    }

    /// Returns the name by which the witness calls a transaction, with a space after it; nothing for other operations.
    pub(super) fn label(&self, span: usize) -> String {
        match self.evidence.named.operations.iter().find(|number| self.span_of.get(number) == Some(&span)) {
            Some(number) if self.evidence.has_transactions => format!("T{number} "),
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
    history_time: u64,
}

/// Maps the history's numbers of operations to spans, by matching their timestamps and clients.
fn match_by_time(trace: &Trace<'_>, spans: &[Span], stamps: &[OpStamp]) -> BTreeMap<usize, usize> {
    let mut boundaries = Vec::new();
    for (index, span) in spans.iter().enumerate().filter(|(_, span)| span.is_operation()) {
        for event in [span.first].into_iter().chain(span.known_end()) {
            boundaries.push(OpBoundary { event, span: index, is_end: event != span.first, history_time: 0 });
        }
    }
    boundaries.order_by_key(|boundary| boundary.event);
    let mut previous = 0_u64;
    for boundary in &mut boundaries {
        boundary.history_time = trace.at(boundary.event).max(previous.saturating_add(1));
        previous = boundary.history_time;
    }
    // Among the boundaries of the last instant up to a stamp, prefer that of its client, and then the nearest.
    let at = |boundary: &OpBoundary| trace.at(boundary.event);
    let find = |stamp: &OpStamp| {
        let earlier = &boundaries[..boundaries.partition_point(|boundary| at(boundary) <= stamp.at)];
        let instant = earlier.last().map(at).filter(|at| stamp.at.abs_diff(*at) <= MAX_LEAD)?;
        let simultaneous = earlier.iter().rev().take_while(|boundary| at(boundary) == instant);
        let best =
            simultaneous.filter(|boundary| boundary.is_end == stamp.is_end).min_by_key(|boundary| {
                (spans[boundary.span].client != stamp.client, boundary.history_time.abs_diff(stamp.at))
            })?;
        Some((stamp.operation, best.span))
    };
    stamps.iter().filter_map(find).collect_by_insert()
}
