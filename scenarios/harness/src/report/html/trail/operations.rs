//! Builds a report's rows for the contradicting operations of a history, each with the server that answered it.

use std::collections::BTreeSet;

use super::copies::ValueCopies;
use super::rows::{Row, RowRank};
use crate::history::dispute::ReadEvidence;
use crate::report::html::explained::LocatedDispute;
use crate::report::html::trace::TraceEvent;
use crate::report::html::words::{cut, list, time};
use crate::report::html::{EventKind, MessageRole, ParsedRun, Span, SpanEnd, TEST_NODE, TracedMessage};
use crate::report::with_aliases;

/// The maximum number of a contradiction's operations that get a row.
const MAX_NAMED: usize = 4;

/// A row gives the duration of an operation that took at least this many nanoseconds.
const SLOW: u64 = 100_000_000;

/// An operation that is evidence of a violated history. The *disputed value* is what such operations disagree on.
pub(super) struct DisputedOp<'a> {
    pub(super) span: &'a Span,
    pub(super) server: Option<usize>,
    /// Whether it writes the disputed value.
    pub(super) is_write: bool,
    /// Whether it reads the key of the disputed value.
    pub(super) is_read: bool,
    /// Whether it is the first read with a wrong result.
    pub(super) is_first_wrong: bool,
    pub(super) row: Row,
}

/// Returns the nodes that are not only clients.
pub(super) fn servers(run: &ParsedRun<'_>) -> BTreeSet<usize> {
    let clients = run.trace.client_nodes();
    let mut servers: BTreeSet<_> =
        (TEST_NODE + 1..run.trace.nodes.len()).filter(|node| !clients.contains(node)).collect();
    let answers = run.messages.all.iter().filter(|msg| msg.is_answer && msg.role == MessageRole::Data);
    servers.extend(answers.map(|msg| msg.from));
    servers
}

/// Returns the write and the reads of the disputed value, and the operations that the check names. The remarks of each
/// row say who answered it and, for the write and the first wrong read, where the value was at that time.
pub(super) fn operations<'a>(
    run: &'a ParsedRun<'_>,
    dispute: &LocatedDispute,
    copies: &ValueCopies<'_>,
) -> Vec<DisputedOp<'a>> {
    let value = dispute.evidence.disputed.as_ref();
    let span_of = |op: usize| dispute.span_of.get(&op).copied();
    let write = value.and_then(|value| span_of(value.write?));
    let reads = value.map_or(&[][..], |value| &value.reads);
    let mut chosen: BTreeSet<_> = dispute.contradiction.iter().rev().take(MAX_NAMED).copied().collect();
    chosen.extend(write.into_iter().chain([dispute.culprit]));
    for read in reads {
        if read.is_first_wrong || !dispute.evidence.named.operations.contains(&read.operation) {
            chosen.extend(span_of(read.operation));
        }
    }
    let servers = servers(run);
    let operation = |index: usize| {
        let span = &run.spans[index];
        let is_write = write == Some(index);
        let own_reads = reads.iter().filter(|read| span_of(read.operation) == Some(index));
        let read = if is_write { None } else { own_reads.max_by_key(|read| read.is_first_wrong) };
        let is_first_wrong = read.is_some_and(|read| read.is_first_wrong);
        let text = match read {
            Some(read) => describe_read(read, value.and_then(|value| value.key.as_deref()), copies.name),
            None => cut(&span.text, 110),
        };
        let is_contradictory = is_first_wrong || dispute.contradiction.contains(&index);
        let rank = if is_contradictory { RowRank::Contradiction } else { RowRank::Operation };
        let mut row = Row::new(run, span.listed_at(), span.node, rank, dispute.label(index) + &text);

        let reply = reply(run, span, &servers);
        let server = answering_server(run, span);
        let decision_event = reply.map_or(row.event, |reply| reply.sent);
        let by = server.map(|server| {
            format!(" by {}{}", run.trace.name_of(server), describe_role(run, server, decision_event))
        });
        row.remarks.push(describe_outcome(run, span, is_write) + &by.unwrap_or_default());
        if let Some(reply) = reply
            && (is_write || is_first_wrong)
        {
            row.remarks.extend(describe_peers_heard(run, span, reply, &servers));
        }
        if is_write && span.outcome != SpanEnd::Unknown {
            row.remarks.extend(copies.describe_durability(decision_event, &servers));
        } else if is_first_wrong {
            row.remarks.extend(server.and_then(|server| copies.state_of(server, decision_event)));
        }
        DisputedOp { span, server, is_write, is_read: read.is_some(), is_first_wrong, row }
    };
    chosen.into_iter().map(operation).collect()
}

/// Describes what a read returned, and how often it has the value that is called `name`.
fn describe_read(read: &ReadEvidence, key: Option<&str>, name: &str) -> String {
    let label = if key.is_some_and(|key| key.parse::<i128>().is_ok()) { " key" } else { "" };
    let key = key.map(|key| format!("{label} {}", cut(key, 40))).unwrap_or_default();
    let excerpt = with_aliases(&read.excerpt);
    let remark = match read.occurrences {
        _ if excerpt == name => String::new(),
        0 => format!(", without {name}"),
        1 => format!(", with {name}"),
        times => format!(", with {name} {times} times"),
    };
    format!("read{key} = {excerpt}{remark}")
}

/// Returns the server that has answered an operation, if that is certain.
pub(in crate::report) fn answering_server(run: &ParsedRun<'_>, span: &Span) -> Option<usize> {
    reply(run, span, &servers(run)).map(|msg| msg.from).or_else(|| noted_server(run, span))
}

/// Returns the server that the client itself has noted. An embedded library answers without a message.
fn noted_server(ParsedRun { trace, .. }: &ParsedRun<'_>, span: &Span) -> Option<usize> {
    if span.outcome != SpanEnd::Returned {
        return None;
    }
    let is_note = |event: &TraceEvent| event.kind == EventKind::Answerer && event.node == span.node;
    let noted = trace.events[..span.last?].iter().rposition(is_note)?;
    trace.node(&trace.detail(noted).value)
}

/// Returns the message that completed an operation, unless other traffic of the client's node makes that uncertain.
fn reply<'a>(run: &'a ParsedRun<'_>, span: &Span, servers: &BTreeSet<usize>) -> Option<&'a TracedMessage> {
    let during = span.first..span.known_end()?;
    let arrivals = run.messages.all.iter().filter(|msg| {
        msg.to == span.node && has_content(msg) && msg.arrived.is_some_and(|at| during.contains(&at))
    });
    let last = arrivals.clone().max_by_key(|msg| msg.arrived)?;
    let overlaps = |other: &&Span| {
        other.is_operation()
            && other.node == span.node
            && other.first < during.end
            && other.last > Some(during.start)
    };
    let is_alone = run.spans.iter().filter(overlaps).count() == 1;
    // A client on a server's node must be answered by that node. Others need one open operation, or one sender.
    let is_certain = if servers.contains(&span.node) {
        last.from == span.node
    } else {
        is_alone || arrivals.clone().all(|msg| msg.from == last.from)
    };
    is_certain.then(|| original(run, last))
}

/// Returns the first transmission of a segment, at which the server had already decided.
fn original<'a>(run: &'a ParsedRun<'_>, message: &'a TracedMessage) -> &'a TracedMessage {
    let resent = run.trace.detail(message.sent);
    let is_same_segment = |msg: &TracedMessage| {
        let detail = run.trace.detail(msg.sent);
        (detail.to_port, detail.seq) == (resent.to_port, resent.seq)
    };
    if message.role != MessageRole::Resent {
        return message;
    }
    let mut earlier =
        run.messages.all.iter().filter(|msg| msg.role == MessageRole::Data && msg.sent < message.sent);
    earlier
        .rfind(|msg| (msg.from, msg.to) == (message.from, message.to) && is_same_segment(msg))
        .unwrap_or(message)
}

/// Says which servers the sender of a reply heard from after the request had arrived.
fn describe_peers_heard(
    run: &ParsedRun<'_>,
    span: &Span,
    reply: &TracedMessage,
    servers: &BTreeSet<usize>,
) -> Option<String> {
    let arrivals = run.messages.all.iter().filter(|msg| {
        msg.to == reply.from
            && has_content(msg)
            && msg.arrived.is_some_and(|at| (span.first..reply.sent).contains(&at))
    });
    let request = arrivals.clone().filter(|msg| msg.from == span.node).filter_map(|msg| msg.arrived).min()?;
    let peers = arrivals
        .filter(|msg| msg.from != msg.to && servers.contains(&msg.from) && msg.arrived > Some(request));
    let peers: Vec<_> = peers.map(|msg| run.trace.name_of(msg.from)).collect();
    let peers = if peers.is_empty() { "no other server".to_owned() } else { list(&peers) };
    (servers.len() > 1).then(|| format!("since the request it had heard from {peers}"))
}

pub(super) fn has_content(message: &TracedMessage) -> bool {
    matches!(message.role, MessageRole::Call | MessageRole::Data | MessageRole::Resent)
}

fn describe_outcome(run: &ParsedRun<'_>, span: &Span, is_write: bool) -> String {
    let text = match span.outcome {
        SpanEnd::Unknown => return "called now; its outcome is unknown".to_owned(),
        SpanEnd::Failed => "reported as failed",
        SpanEnd::Returned if is_write => "acknowledged",
        SpanEnd::Returned => "answered",
    };
    let took = run.trace.at(span.last.unwrap_or(span.first)).saturating_sub(run.trace.at(span.first));
    if took >= SLOW { format!("{text} after {}", time(took)) } else { text.to_owned() }
}

/// Says how a server relates to the latest known leader at an event.
fn describe_role(run: &ParsedRun<'_>, server: usize, event: usize) -> &'static str {
    // Numbered servers whose names differ otherwise, such as `a1` and `b1`, belong to groups with their own leaders.
    let group = |node| {
        Some(run.trace.name_of(node).strip_suffix(char::is_numeric)?.trim_end_matches(char::is_numeric))
    };
    let is_of_group = |node| group(node).is_none() || group(server).is_none() || group(node) == group(server);
    let mut leaders =
        run.spans.iter().rev().filter(|span| span.is_leader && span.first < event && is_of_group(span.node));
    let Some(latest) = leaders.next() else { return "" };
    let previous = leaders.map(|span| span.node).find(|node| *node != latest.node);
    if latest.node == server && latest.last.is_none_or(|last| last > event) {
        ", the latest leader"
    } else if latest.node == server || previous == Some(server) {
        ", the previous leader"
    } else {
        ""
    }
}
