//! Builds a report's rows for the contradicting operations of a history, each with the server that answered it.

use std::collections::BTreeSet;

use super::copies::ValueCopies;
use super::rows::{Row, RowRank};
use crate::history::dispute::ReadEvidence;
use crate::report::html::explained::LocatedDispute;
use crate::report::html::words::{cut, list, time};
use crate::report::html::{EventKind, ParsedRun, SegmentRole, Span, SpanEnd, SpanKind, TracedMessage};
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
    pub(super) is_reading: bool,
    /// Whether it is the first read with a wrong result.
    pub(super) is_first_wrong: bool,
    pub(super) row: Row,
}

/// Returns the nodes that are not only clients.
pub(super) fn servers(run: &ParsedRun<'_>) -> BTreeSet<usize> {
    // Node 0 is the test itself.
    let mut servers: BTreeSet<_> = (1..run.trace.nodes.len()).collect();
    for (_, event) in run.trace.of_kind(EventKind::Client) {
        _ = servers.remove(&event.node);
    }
    let answers = run.messages.all.iter().filter(|msg| msg.is_answer && msg.role == SegmentRole::Data);
    servers.extend(answers.map(|msg| msg.from));
    servers
}

/// Returns the write and the reads of the disputed value, which is called `name`, and the operations that the check
/// names.
pub(super) fn operations<'a>(
    run: &'a ParsedRun<'_>,
    explained: &LocatedDispute,
    copies: &ValueCopies<'_>,
    name: &str,
) -> Vec<DisputedOp<'a>> {
    let disputed = explained.dispute.disputed.as_ref();
    let span_of = |op: usize| explained.spans.get(&op).copied();
    let write = disputed.and_then(|value| span_of(value.write?));
    let readings = disputed.map_or(&[][..], |value| &value.reads);
    let mut chosen: BTreeSet<_> = explained.contradiction.iter().rev().take(MAX_NAMED).copied().collect();
    let is_extra = |reading: &&ReadEvidence| {
        reading.is_first_wrong || !explained.dispute.named.operations.contains(&reading.operation)
    };
    chosen.extend(readings.iter().filter(is_extra).filter_map(|reading| span_of(reading.operation)));
    chosen.extend(write.into_iter().chain([explained.culprit]));
    let servers = servers(run);
    let operation = |index: usize| {
        let (span, is_write) = (&run.spans[index], write == Some(index));
        let own = readings.iter().filter(|reading| span_of(reading.operation) == Some(index));
        let reading = if is_write { None } else { own.max_by_key(|reading| reading.is_first_wrong) };
        let is_first_wrong = reading.is_some_and(|reading| reading.is_first_wrong);
        let text = match reading {
            Some(reading) => describe(reading, disputed.and_then(|value| value.key.as_deref()), name),
            None => cut(&span.text, 110),
        };
        let reply = reply(run, span, servers.contains(&span.node));
        let server = reply.map(|msg| msg.from).or_else(|| noted_server(run, span));
        let end = span.known_end().unwrap_or(span.first);
        let rank = if is_first_wrong || explained.contradiction.contains(&index) {
            RowRank::Contradiction
        } else {
            RowRank::Operation
        };
        let mut row = Row::new(run, end, span.node, rank, explained.label(index) + &text);
        let decided = reply.map_or(end, |reply| reply.sent);
        let by =
            server.map(|server| format!(" by {}{}", run.trace.called(server), role(run, server, decided)));
        row.remarks.push(outcome(run, span, is_write) + &by.unwrap_or_default());
        row.remarks.extend(if is_write || is_first_wrong {
            reply.and_then(|message| consulted(run, span, message, &servers))
        } else {
            None
        });
        if is_write && span.answer != SpanEnd::Unknown {
            row.remarks.extend(copies.census(decided, &servers));
        } else if is_first_wrong {
            row.remarks.extend(server.and_then(|server| copies.state_of(server, decided)));
        }
        DisputedOp { span, server, is_write, is_reading: reading.is_some(), is_first_wrong, row }
    };
    chosen.into_iter().map(operation).collect()
}

fn describe(reading: &ReadEvidence, key: Option<&str>, name: &str) -> String {
    let key = key.map(|key| format!(" {}", cut(key, 40))).unwrap_or_default();
    let excerpt = with_aliases(&reading.excerpt);
    let remark = match reading.occurrences {
        _ if excerpt == name => String::new(),
        0 => format!(", without {name}"),
        1 => format!(", with {name}"),
        times => format!(", with {name} {times} times"),
    };
    format!("read{key} = {excerpt}{remark}")
}

/// Returns the server that has answered an operation, if that is certain.
pub(in crate::report) fn answering_server(run: &ParsedRun<'_>, span: &Span) -> Option<usize> {
    reply(run, span, servers(run).contains(&span.node))
        .map(|msg| msg.from)
        .or_else(|| noted_server(run, span))
}

/// Returns the server that the client itself has noted. An embedded library answers without a message.
fn noted_server(ParsedRun { trace, .. }: &ParsedRun<'_>, span: &Span) -> Option<usize> {
    if span.answer != SpanEnd::Returned {
        return None;
    }
    let end = span.last?;
    let noted = trace.events[..end]
        .iter()
        .rposition(|event| event.kind == EventKind::Answerer && event.node == span.node)?;
    trace.node(&trace.detail(noted).value)
}

/// Returns the message that completed an operation, unless other traffic of the client's node makes that uncertain.
fn reply<'a>(run: &'a ParsedRun<'_>, span: &Span, is_on_server: bool) -> Option<&'a TracedMessage> {
    let during = span.first..span.known_end()?;
    let arrivals = run.messages.all.iter().filter(|msg| {
        msg.to == span.node && has_content(msg) && msg.arrived.is_some_and(|at| during.contains(&at))
    });
    let last = arrivals.clone().max_by_key(|msg| msg.arrived)?;
    let overlaps = |other: &&Span| {
        other.what == SpanKind::Operation
            && other.node == span.node
            && other.first < during.end
            && other.last > Some(during.start)
    };
    let is_alone = run.spans.iter().filter(overlaps).count() == 1;
    // A client on a server's node must be answered by that node. Other clients need a single open operation or a single
    // sender.
    let is_certain = if is_on_server {
        last.from == span.node
    } else {
        is_alone || arrivals.clone().all(|msg| msg.from == last.from)
    };
    is_certain.then(|| original(run, last))
}

/// Returns the first transmission of a segment, at which the server had already decided.
fn original<'a>(run: &'a ParsedRun<'_>, message: &'a TracedMessage) -> &'a TracedMessage {
    let segment = |msg: &TracedMessage| {
        let detail = run.trace.detail(msg.sent);
        (detail.to_port, detail.seq)
    };
    let is_same = |other: &&TracedMessage| {
        other.role == SegmentRole::Data
            && (other.from, other.to) == (message.from, message.to)
            && other.sent < message.sent
            && segment(other) == segment(message)
    };
    if message.role == SegmentRole::Resent {
        run.messages.all.iter().rfind(is_same).unwrap_or(message)
    } else {
        message
    }
}

/// Says which servers the sender of a reply heard from after the request had arrived.
fn consulted(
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
    let peers: Vec<_> = peers.map(|msg| run.trace.called(msg.from)).collect();
    let peers = if peers.is_empty() { "no other server".to_owned() } else { list(&peers) };
    (servers.len() > 1).then(|| format!("since the request it had heard from {peers}"))
}

pub(super) fn has_content(message: &TracedMessage) -> bool {
    matches!(message.role, SegmentRole::Call | SegmentRole::Data | SegmentRole::Resent)
}

fn outcome(run: &ParsedRun<'_>, span: &Span, is_write: bool) -> String {
    let mut text = match span.answer {
        SpanEnd::Unknown => return "called now; its outcome is unknown".to_owned(),
        SpanEnd::Failed => "reported as failed",
        SpanEnd::Returned if is_write => "acknowledged",
        SpanEnd::Returned => "answered",
    }
    .to_owned();
    let at = |event: usize| run.trace.events[event].at;
    let took = at(span.last.unwrap_or(span.first)).saturating_sub(at(span.first));
    text.extend((took >= SLOW).then(|| format!(" after {}", time(took))));
    text
}

/// Says how a server relates to the latest known leader at an event.
fn role(run: &ParsedRun<'_>, server: usize, event: usize) -> &'static str {
    // Numbered servers whose names differ otherwise, such as `a1` and `b1`, belong to groups with their own leaders.
    let group = |node| {
        let name = run.trace.called(node).to_string();
        Some(name.strip_suffix(char::is_numeric)?.trim_end_matches(char::is_numeric).to_owned())
    };
    let leaders = run.spans.iter().rev().filter(|span| span.is_leader && span.first < event);
    let mut leaders = leaders.filter(|span| group(span.node).zip(group(server)).is_none_or(|(a, b)| a == b));
    let Some(latest) = leaders.next() else { return "" };
    if latest.node == server && latest.last.is_none_or(|last| last > event) {
        ", the latest leader"
    } else if latest.node == server
        || leaders.find(|span| span.node != latest.node).is_some_and(|span| span.node == server)
    {
        ", the previous leader"
    } else {
        ""
    }
}
