//! Finds the peers from which the node that caused a failure had received nothing, so that a report can name that as a
//! cause.
//!
//! A silence may be normal. It is reported only if a message from the peer was lost, and if a message from that peer
//! does arrive during the same period of a passing run.

use super::words::{list, time};
use super::{CausalPast, Messages, Span, SpanKind, Trace, TracedMessage};

/// Reduces `past.known` to the silent servers that were heard in the passing run `other`, and returns a sentence about
/// them.
pub(super) fn confirm(
    past: &mut CausalPast,
    trace: &Trace<'_>,
    messages: &Messages,
    spans: &[Span],
    other: Option<&Trace<'_>>,
) -> Option<String> {
    let CausalPast { end, decided_by, .. } = *past;
    let now = trace.events[end].at;
    let is_client = |node| spans.iter().any(|span| span.what == SpanKind::Operation && span.node == node);
    let other = other.map(|other| (other, Messages::of(other)));
    // `known` has each peer's last event that could have influenced `decided_by`, the node at fault.
    past.known.retain(|node, last| {
        let since = trace.events[*last].at;
        // A node that was down missed messages for another reason.
        let is_missed = |msg: &TracedMessage| {
            let is_lost =
                msg.lost.as_ref().is_some_and(|loss| !matches!(&*loss.why, "NodeDown" | "NoListener"));
            is_lost && (msg.from, msg.to) == (*node, decided_by) && (*last..end).contains(&msg.sent)
        };
        let is_heard = |(other, messages): &(&Trace<'_>, Messages)| {
            let ends = [*node, decided_by].map(|node| other.node(&trace.nodes[node]));
            let between = messages.all.iter().filter(|msg| [Some(msg.from), Some(msg.to)] == ends);
            between
                .filter_map(|msg| msg.arrived)
                .any(|arrival| (since + 1..now).contains(&other.events[arrival].at))
        };
        let is_long = now.saturating_sub(since) > 20 * messages.usual_delay;
        is_long
            && !is_client(*node)
            && !is_client(decided_by)
            && messages.all.iter().any(is_missed)
            && other.as_ref().is_some_and(is_heard)
    });
    // News can also travel through other nodes, so the link has usually been silent for longer than `known` says.
    let direct = messages.all.iter().filter(|msg| msg.to == decided_by && past.known.contains_key(&msg.from));
    let last = direct.filter_map(|msg| msg.arrived).filter(|arrival| *arrival <= end).max();
    let duration = last.map(|last| format!(" for {}", time(now.saturating_sub(trace.events[last].at))));
    let names: Vec<&str> = past.known.keys().map(|node| trace.called(*node)).collect();
    (!names.is_empty()).then(|| {
        format!(
            "{} had received no message from {}{}",
            trace.called(decided_by),
            list(&names),
            duration.unwrap_or_default()
        )
    })
}
