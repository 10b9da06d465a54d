//! Builds a report's rows about one server before a failed assertion or a crash: its stops, its file operations and its
//! last log lines.

use std::collections::BTreeSet;
use std::ops::Range;

use stormglass_checker::Sort;

use super::operations::answering_server;
use super::rows::{Row, RowRank};
use crate::report::html::files::{FileActivity, FileEffect, FileOperation};
use crate::report::html::key_lines::may_report_loss;
use crate::report::html::steps::disks::describe_disk_operation;
use crate::report::html::words::{cut, time, without_hex};
use crate::report::html::{
    EventKind, LogEntry, MessageRole, OutageKind, ParsedRun, Span, SpanEnd, SpanKind, TracedMessage,
};

/// The most disk operations that are shown in a row.
const OPERATIONS: usize = 7;

/// The maximum numbers of files shown for one power loss, and of log lines shown after one restart.
const LOSSES: usize = 2;
const FIRST_LINES: usize = 2;

/// The number of log lines after a restart that are searched for a complaint about lost data.
const RECOVERY_LINES: usize = 20;

/// The number of a server's latest stops that are examined.
const MAX_STOPS: usize = 12;
/// The number of latest operations, of all clients, that are searched for one that this server answered.
const LAST_ANSWERS: usize = 12;

/// Steps within this many nanoseconds are taken for one piece of work.
const WORK: u64 = 30_000_000;
/// A stop within this many nanoseconds of a change to a file has probably interrupted the work.
const INTERRUPTED: u64 = 3_000_000;

/// The working directory of the nodes of a story file, which rows leave out.
const FOLDER: &str = " /story/";

/// What one server did up to the failure. A *life* is the range of events from one of its starts to the next stop.
pub(super) struct ServerRows<'a> {
    run: &'a ParsedRun<'a>,
    pub(super) node: usize,
    files: FileActivity,
    logs: Vec<&'a LogEntry>,
    /// Its messages from and to other servers.
    messages: Vec<&'a TracedMessage>,
}

/// A crash, a power loss or an exit, with what came right before and after it.
pub(super) struct ServerStop {
    pub(super) event: usize,
    /// The number of signs that this stop is related to the failure, such as lost data or an interrupted write.
    pub(super) signs: usize,
    pub(super) rows: Vec<Row>,
}

impl<'a> ServerRows<'a> {
    pub(super) fn new(
        run: &'a ParsedRun<'a>,
        logs: &'a [LogEntry],
        node: usize,
        servers: &BTreeSet<usize>,
    ) -> ServerRows<'a> {
        let is_with_peer = |msg: &&TracedMessage| {
            matches!(msg.role, MessageRole::Data | MessageRole::Resent)
                && (msg.from == node) != (msg.to == node)
                && servers.is_superset(&[msg.from, msg.to].into())
        };
        let is_own = |entry: &&LogEntry| {
            entry.node == node && entry.event < run.failure.event && !entry.is_shown_elsewhere
        };
        ServerRows {
            run,
            node,
            files: FileActivity::of(run.trace, node, run.failure.event),
            logs: logs.iter().filter(is_own).collect(),
            messages: run.messages.all.iter().filter(is_with_peer).collect(),
        }
    }

    /// Returns the last log lines before an event. Of consecutive lines that differ only in numbers, the last counts.
    pub(super) fn last_lines(&self, before: usize, count: usize) -> Vec<Row> {
        let mut lines: Vec<_> = self.logs.iter().rev().filter(|entry| entry.event < before).collect();
        lines.dedup_by_key(|entry| entry.message.replace(char::is_numeric, ""));
        lines.into_iter().take(count).map(|entry| self.log_row(entry)).collect()
    }

    /// Returns what the failing node did last, and what had happened to the files that it was reading.
    pub(super) fn steps_before_failure(&self) -> Vec<Row> {
        let end = self.run.failure.event;
        let life = self.start_before(end)..end;
        let reads = self.files.suspect_reads(self.run.violation.map_or("", |violation| &violation.witness));
        let mut rows = if reads.is_empty() { self.last_changes(&life) } else { Vec::new() };
        for read in reads {
            let changes =
                self.files.history(&read.path, read.event).into_iter().chain(self.files.last_discard(read));
            rows.extend(changes.chain([read]).filter_map(|op| self.disk_row(op)));
        }
        rows.extend(self.last_exchange(&life));
        rows.extend(self.last_arrival(&life));
        rows.extend(self.last_answer(&life));
        // Add the node's last writes during its last partition, because the other servers may not know of them.
        let is_cut = |span: &&Span| {
            span.node == self.node && span.outage == Some(OutageKind::CutOff) && life.contains(&span.first)
        };
        if let Some(partition) = self.run.spans.iter().rfind(is_cut) {
            rows.extend(self.last_changes(&(partition.first..partition.last.unwrap_or(end))));
        }
        rows
    }

    /// Returns the last operation that the server answered, if it is among the last `LAST_ANSWERS` that returned.
    fn last_answer(&self, events: &Range<usize>) -> Option<Row> {
        let has_returned = |span: &&Span| {
            span.outcome == SpanEnd::Returned && span.last.is_some_and(|at| events.contains(&at))
        };
        let mut returned: Vec<_> = self.run.spans.iter().filter(has_returned).collect();
        returned.order_by_key(|span| span.last);
        let mut latest = returned.into_iter().rev().take(LAST_ANSWERS);
        let last = latest.find(|span| answering_server(self.run, span) == Some(self.node))?;
        let (server, called) = (self.run.trace.name_of(self.node), time(self.at(last.first)));
        let row = Row::new(self.run, last.last?, last.node, RowRank::Operation, cut(&last.text, 80));
        Some(Row { remarks: vec![format!("called at {called}, answered by {server}")], ..row })
    }

    pub(super) fn stops(&self) -> Vec<ServerStop> {
        let is_stop = |span: &&Span| {
            span.node == self.node
                && self.at(span.first) < self.at(self.run.failure.event)
                && (span.outage == Some(OutageKind::Down) || span.kind == SpanKind::Exit)
        };
        let stops = self.run.spans.iter().rev().filter(is_stop);
        stops.take(MAX_STOPS).filter_map(|span| self.stop(span)).collect()
    }

    /// Describes a stop. Returns `None` if the server never restarted, since the state of its disk then had no effect.
    fn stop(&self, span: &Span) -> Option<ServerStop> {
        let event = span.first;
        let restart = self.starts().find(|start| (event..self.run.failure.event).contains(start))?;
        let life = self.start_before(event)..event;
        let next_life =
            restart..self.starts().find(|start| *start > restart).unwrap_or(self.run.failure.event);
        let changes = self.last_changes(&life);
        let is_interrupted = changes.first().is_some_and(|last| last.at + INTERRUPTED >= self.at(event));
        let losses = self.losses(event..restart);
        let recovery: Vec<_> = self.logs.iter().filter(|entry| next_life.contains(&entry.event)).collect();
        let complaint = recovery.iter().take(RECOVERY_LINES).position(|entry| may_report_loss(entry));
        let is_failing = self.node == self.run.failure.node;
        let is_last = next_life.end >= self.run.failure.event;
        let signs = [is_interrupted, !losses.is_empty(), complaint.is_some(), is_failing, is_last];

        let mut rows = vec![match span.kind {
            SpanKind::Exit => self.row(event, RowRank::Notable, span.text.clone()),
            _ => Row::of_fault(self.run, span),
        }];
        rows.extend(changes.into_iter().chain(losses));
        rows.extend(self.last_exchange(&life));
        rows.extend(self.last_lines(event, 1));
        rows.push(self.row(restart, RowRank::Step, "restarts".to_owned()));
        if let Some(complaint) = complaint {
            rows.extend(recovery[complaint..].iter().take(FIRST_LINES).map(|entry| self.log_row(entry)));
            // What a server writes after a complaint is its attempt at a repair.
            if let [first, second, ..] = recovery[complaint..] {
                rows.extend(self.last_changes(&(first.event..second.event)));
            }
        } else {
            rows.extend(recovery.first().map(|entry| self.log_row(entry)));
        }
        Some(ServerStop { event, signs: signs.into_iter().filter(|sign| *sign).count(), rows })
    }

    /// Returns what a power loss took from the files that the server reads afterwards, and how they were written.
    fn losses(&self, downtime: Range<usize>) -> Vec<Row> {
        let mut rows = Vec::new();
        for event in self.own_events(EventKind::Disk).filter(|event| downtime.contains(event)) {
            let detail = self.run.trace.detail(event);
            if detail.op != "power_loss" {
                continue;
            }
            // Each line begins with the path of a file.
            let lines = detail.message.lines().filter_map(|loss| loss.split_once(' '));
            for (path, loss) in lines.filter(|(path, _)| self.files.is_read_after(path, event)).take(LOSSES) {
                let text = format!("power loss: {path} {}", cut(&without_hex(loss), 160));
                rows.push(self.row(event, RowRank::Removal, text.replace(FOLDER, " ")));
                rows.extend(self.files.history(path, event).into_iter().filter_map(|op| self.disk_row(op)));
            }
        }
        rows
    }

    /// Returns the last piece of work on the disk, the latest operation first.
    fn last_changes(&self, events: &Range<usize>) -> Vec<Row> {
        let operations = self.files.operations.iter().rev().filter(|op| events.contains(&op.event));
        let changes = operations.filter(|op| op.effect != FileEffect::Reads);
        let mut rows: Vec<_> = changes.filter_map(|op| self.disk_row(op)).take(OPERATIONS).collect();
        let end = rows.first().map_or(0, |last| last.at);
        // A slow disk may need longer than `WORK`, so also keep all operations since the server last sent a message.
        let sent = self.last_sent(&(0..events.end));
        rows.retain(|row| row.at + WORK >= end || sent.is_some_and(|msg| msg.sent < row.event));
        rows
    }

    fn last_sent(&self, events: &Range<usize>) -> Option<&'a TracedMessage> {
        let mut sent = self.messages.iter().copied().filter(|msg| msg.from == self.node);
        sent.rfind(|msg| msg.role == MessageRole::Data && events.contains(&msg.sent))
    }

    /// Returns the last message to another server, and the one that it probably answers.
    fn last_exchange(&self, events: &Range<usize>) -> Vec<Row> {
        let Some(last) = self.last_sent(events) else { return Vec::new() };
        let text = format!("sends {} to {}", self.content(last), self.run.trace.name_of(last.to));
        let request = self.last_arrival(&(events.start..last.sent));
        request.into_iter().chain([self.row(last.sent, RowRank::Step, text)]).collect()
    }

    /// Returns the message that arrived right before the end of these events.
    fn last_arrival(&self, events: &Range<usize>) -> Option<Row> {
        let received = self.messages.iter().filter(|msg| msg.to == self.node);
        let arrivals = received.filter(|msg| msg.arrived.is_some_and(|at| events.contains(&at)));
        let last = arrivals.max_by_key(|msg| msg.arrived)?;
        let text = format!("receives {} from {}", self.content(last), self.run.trace.name_of(last.from));
        Some(self.row(last.arrived?, RowRank::Step, text)).filter(|row| row.at + WORK >= self.at(events.end))
    }

    fn content(&self, message: &TracedMessage) -> String {
        match self.run.trace.detail(message.sent).payload {
            text if text.starts_with('"') => cut(&text, 60),
            _ => format!("a packet of {} bytes", message.bytes),
        }
    }

    fn own_events(&self, kind: EventKind) -> impl Iterator<Item = usize> {
        self.run.trace.of_kind(kind).filter(|(_, event)| event.node == self.node).map(|(index, _)| index)
    }

    fn starts(&self) -> impl Iterator<Item = usize> {
        let is_start = |event: &usize| matches!(&*self.run.trace.detail(*event).what, "start" | "restart");
        self.own_events(EventKind::Node).filter(is_start)
    }

    fn start_before(&self, event: usize) -> usize {
        self.starts().take_while(|start| *start < event).last().unwrap_or(0)
    }

    fn disk_row(&self, step: &FileOperation) -> Option<Row> {
        let text = describe_disk_operation(&self.run.trace.detail(step.event));
        let text = match &step.from {
            Some(from) => format!("rename {from} {}", text?),
            None => text.unwrap_or_else(|| format!("read {}", step.path)),
        };
        Some(self.row(step.event, RowRank::Step, text.replace(FOLDER, " ")))
    }

    fn log_row(&self, entry: &LogEntry) -> Row {
        let text = format!("logs: {}", cut(&entry.message, 160));
        Row { level: entry.level, ..self.row(entry.event, RowRank::Mention, text) }
    }

    fn row(&self, event: usize, rank: RowRank, text: String) -> Row {
        Row::new(self.run, event, self.node, rank, text)
    }

    fn at(&self, event: usize) -> u64 {
        self.run.trace.at(event)
    }
}
