//! Builds a report's rows about one server before a failed assertion or a crash: its stops, its file operations and its
//! last log lines.

use std::collections::BTreeSet;
use std::ops::Range;

use stormglass_checker::Sort;

use super::operations::answering_server;
use super::rows::{Row, RowRank};
use crate::report::html::files::{FileActivity, FileEffect, FileOperation};
use crate::report::html::key_lines::tells_of_loss;
use crate::report::html::steps::describe_fault;
use crate::report::html::steps::disks::operation;
use crate::report::html::words::{cut, time, without_hex};
use crate::report::html::{
    EventKind, LogEntry, OutageKind, ParsedRun, SegmentRole, Span, SpanEnd, SpanKind, TracedMessage,
};

/// The most disk operations that are shown in a row.
const OPERATIONS: usize = 7;

/// The maximum numbers of files shown for one power loss, and of log lines shown after one restart.
const LOSSES: usize = 2;
const FIRST_LINES: usize = 2;

/// The number of a server's latest stops that are examined.
const MAX_STOPS: usize = 12;
/// The number of latest operations, of all clients, that are searched for one that this server answered.
const LAST_ANSWERS: usize = 12;

/// Steps within this many nanoseconds are taken for one piece of work.
const WORK: u64 = 30_000_000;

/// The working directory of the nodes of a story file, which rows leave out.
const FOLDER: &str = " /story/";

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
    pub(super) weight: usize,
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
            matches!(msg.role, SegmentRole::Data | SegmentRole::Resent)
                && (msg.from == node) != (msg.to == node)
                && servers.is_superset(&[msg.from, msg.to].into())
        };
        ServerRows {
            run,
            node,
            files: FileActivity::of(run.trace, node, run.past.end),
            logs: logs
                .iter()
                .filter(|entry| entry.node == node && entry.event < run.past.end && !entry.is_shown_elsewhere)
                .collect(),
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
        let end = self.run.past.end;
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
            span.answer == SpanEnd::Returned && span.last.is_some_and(|at| events.contains(&at))
        };
        let mut returned: Vec<_> = self.run.spans.iter().filter(has_returned).collect();
        returned.order_by_key(|span| span.last);
        let last = returned
            .into_iter()
            .rev()
            .take(LAST_ANSWERS)
            .find(|span| answering_server(self.run, span) == Some(self.node))?;
        let (server, called) = (self.run.trace.called(self.node), time(self.at(last.first)));
        let row = Row::new(self.run, last.last?, last.node, RowRank::Operation, cut(&last.text, 80));
        Some(Row { remarks: vec![format!("called at {called}, answered by {server}")], ..row })
    }

    pub(super) fn stops(&self) -> Vec<ServerStop> {
        let is_stop = |span: &&Span| {
            span.node == self.node
                && self.at(span.first) < self.at(self.run.past.end)
                && (span.outage == Some(OutageKind::Down) || span.what == SpanKind::Exit)
        };
        self.run
            .spans
            .iter()
            .rev()
            .filter(is_stop)
            .take(MAX_STOPS)
            .filter_map(|span| self.stop(span))
            .collect()
    }

    /// Describes a stop. Returns `None` if the server never restarted, since the state of its disk then had no effect.
    fn stop(&self, span: &Span) -> Option<ServerStop> {
        let event = span.first;
        let restart = self.starts().find(|start| (event..self.run.past.end).contains(start))?;
        let life = self.start_before(event)..event;
        let next_life = restart..self.starts().find(|start| *start > restart).unwrap_or(self.run.past.end);
        let changes = self.last_changes(&life);
        // A change of a file just before the stop suggests that the work was unfinished.
        let is_interrupted = changes.first().is_some_and(|last| last.at + WORK / 10 >= self.at(event));
        let losses = self.losses(event..restart);
        let recovery: Vec<_> = self.logs.iter().filter(|entry| next_life.contains(&entry.event)).collect();
        let complaint = recovery.iter().take(10 * FIRST_LINES).position(|entry| tells_of_loss(entry));
        let is_failing = self.node == self.run.past.node;
        let is_last = next_life.end >= self.run.past.end;
        let signs = [is_interrupted, !losses.is_empty(), complaint.is_some(), is_failing, is_last];

        let mut rows = vec![match span.what {
            SpanKind::Exit => self.row(event, RowRank::Notable, span.text.clone()),
            _ => self.row(event, RowRank::Fault, describe_fault(self.run, span)),
        }];
        rows.extend(
            changes
                .into_iter()
                .chain(losses)
                .chain(self.last_exchange(&life))
                .chain(self.last_lines(event, 1)),
        );
        rows.push(self.row(restart, RowRank::Step, "restarts".to_owned()));
        let lines = &recovery[complaint.unwrap_or(0)..];
        rows.extend(
            lines
                .iter()
                .take(if complaint.is_some() { FIRST_LINES } else { 1 })
                .map(|entry| self.log_row(entry)),
        );
        // What a server writes after a complaint is its attempt at a repair.
        if let (Some(_), [first, second, ..]) = (complaint, lines) {
            rows.extend(self.last_changes(&(first.event..second.event)));
        }
        Some(ServerStop { event, weight: signs.into_iter().filter(|sign| *sign).count(), rows })
    }

    /// Returns what a power loss took from the files that the server reads afterwards, and how they were written.
    fn losses(&self, downtime: Range<usize>) -> Vec<Row> {
        let trace = self.run.trace;
        let mut rows = Vec::new();
        for event in downtime.filter(|event| {
            trace.events[*event].kind == EventKind::Disk && trace.events[*event].node == self.node
        }) {
            let detail = trace.detail(event);
            // Each line begins with the path of a file.
            let losses = if detail.op == "power_loss" { &*detail.message } else { "" };
            let lines = losses.lines().filter_map(|loss| loss.split_once(' '));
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
        let changes = self
            .files
            .0
            .iter()
            .rev()
            .filter(|op| events.contains(&op.event) && op.effect != FileEffect::Reads);
        let mut rows: Vec<_> = changes.filter_map(|op| self.disk_row(op)).take(OPERATIONS).collect();
        let end = rows.first().map_or(0, |last| last.at);
        // A slow disk may need longer than `WORK`, so also keep all operations since the server last sent a message.
        let sent = self
            .messages
            .iter()
            .rfind(|msg| msg.from == self.node && msg.role == SegmentRole::Data && msg.sent < events.end);
        rows.retain(|row| row.at + WORK >= end || sent.is_some_and(|msg| msg.sent < row.event));
        rows
    }

    /// Returns the last message to another server, and the one that it probably answers.
    fn last_exchange(&self, events: &Range<usize>) -> Vec<Row> {
        let is_sent = |msg: &&&TracedMessage| {
            msg.from == self.node && msg.role == SegmentRole::Data && events.contains(&msg.sent)
        };
        let Some(last) = self.messages.iter().rfind(is_sent) else { return Vec::new() };
        let text = format!("sends {} to {}", self.content(last), self.run.trace.called(last.to));
        let request = self.last_arrival(&(events.start..last.sent));
        request.into_iter().chain([self.row(last.sent, RowRank::Step, text)]).collect()
    }

    /// Returns the message that arrived right before the end of these events.
    fn last_arrival(&self, events: &Range<usize>) -> Option<Row> {
        let arrivals = self
            .messages
            .iter()
            .filter(|msg| msg.to == self.node && msg.arrived.is_some_and(|at| events.contains(&at)));
        let last = arrivals.max_by_key(|msg| msg.arrived)?;
        let text = format!("receives {} from {}", self.content(last), self.run.trace.called(last.from));
        Some(self.row(last.arrived?, RowRank::Step, text)).filter(|row| row.at + WORK >= self.at(events.end))
    }

    fn content(&self, message: &TracedMessage) -> String {
        match self.run.trace.detail(message.sent).payload {
            text if text.starts_with('"') => cut(&text, 60),
            _ => format!("a packet of {} bytes", message.bytes),
        }
    }

    fn starts(&self) -> impl Iterator<Item = usize> {
        let trace = self.run.trace;
        let own = trace
            .of_kind(EventKind::Node)
            .filter(|(_, event)| event.node == self.node)
            .map(|(event, _)| event);
        own.filter(|event| matches!(&*trace.detail(*event).what, "start" | "restart"))
    }

    fn start_before(&self, event: usize) -> usize {
        self.starts().take_while(|start| *start < event).last().unwrap_or(0)
    }

    fn disk_row(&self, step: &FileOperation) -> Option<Row> {
        let text = operation(&self.run.trace.detail(step.event));
        let text = match &step.from {
            Some(from) => format!("rename {from} {}", text?),
            None => text.unwrap_or_else(|| format!("read {}", step.path)),
        };
        Some(self.row(step.event, RowRank::Step, text.replace(FOLDER, " ")))
    }

    fn log_row(&self, entry: &LogEntry) -> Row {
        Row {
            level: entry.level,
            ..self.row(entry.event, RowRank::Mention, format!("logs: {}", cut(&entry.message, 160)))
        }
    }

    fn row(&self, event: usize, rank: RowRank, text: String) -> Row {
        Row::new(self.run, event, self.node, rank, text)
    }

    fn at(&self, event: usize) -> u64 {
        self.run.trace.events[event].at
    }
}
