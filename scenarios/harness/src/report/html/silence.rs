//! Finds the peers from which the node that caused a failure had received nothing. A report names that as a cause.
//!
//! A silence may be normal. It is reported only if a message from the peer was lost, and if a message from that peer
//! does arrive during the same period of a passing run.

use std::collections::BTreeMap;

use super::words::{list, time};
use super::{Messages, ParsedRun, Trace, TracedMessage};

/// A silence must last this many median message latencies.
const MIN_LATENCIES: u64 = 20;

/// Returns the silent servers, each with its last event that the node at fault could know of.
pub(super) fn silent_peers(run: &ParsedRun<'_>, passing: Option<&Trace<'_>>) -> BTreeMap<usize, usize> {
    let ParsedRun { trace, messages, failure, .. } = run;
    let Some(passing) = passing else { return BTreeMap::new() };
    let passing_messages = Messages::of(passing);
    let is_client = |node| run.spans.iter().any(|span| span.is_operation() && span.node == node);
    let mut peers = failure.stale_peers.clone();
    peers.retain(|&peer, &mut last_known| {
        let link = [peer, failure.decided_by];
        let (since, until) = (trace.at(last_known), trace.at(failure.event));
        let is_lost = |msg: &TracedMessage| {
            // A node that was down missed messages for another reason.
            msg.lost.as_ref().is_some_and(|loss| !matches!(&*loss.why, "NodeDown" | "NoListener"))
                && [msg.from, msg.to] == link
                && (last_known..failure.event).contains(&msg.sent)
        };
        let passing_link = link.map(|node| passing.node(&trace.nodes[node]));
        let arrives_in_passing_run = |msg: &TracedMessage| {
            [Some(msg.from), Some(msg.to)] == passing_link
                && msg.arrived.is_some_and(|arrival| (since + 1..until).contains(&passing.at(arrival)))
        };
        until.saturating_sub(since) > MIN_LATENCIES * messages.usual_delay
            && !link.into_iter().any(is_client)
            && messages.all.iter().any(is_lost)
            && passing_messages.all.iter().any(arrives_in_passing_run)
    });
    peers
}

/// Returns a sentence about the result of [`silent_peers`], unless that is empty.
pub(super) fn describe(run: &ParsedRun<'_>, peers: &BTreeMap<usize, usize>) -> Option<String> {
    let ParsedRun { trace, messages, failure, .. } = run;
    let names: Vec<&str> = peers.keys().map(|node| trace.name_of(*node)).collect();
    let mut text =
        format!("{} had received no message from {}", trace.name_of(failure.decided_by), list(&names));
    // News can also travel through other nodes, so measure the silence from the last direct message.
    let direct =
        messages.all.iter().filter(|msg| msg.to == failure.decided_by && peers.contains_key(&msg.from));
    if let Some(last) = direct.filter_map(|msg| msg.arrived).filter(|arrival| *arrival <= failure.event).max()
    {
        text += &format!(" for {}", time(trace.at(failure.event).saturating_sub(trace.at(last))));
    }
    (!peers.is_empty()).then_some(text)
}
