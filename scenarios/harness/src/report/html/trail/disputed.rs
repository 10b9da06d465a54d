//! Builds the table that explains a violated history: its contradicting operations, the copies of the value that they
//! disagree about, and the faults, elections and log lines between them.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use stormglass_checker::Sort;

use super::copies::{LOST_WITH_UNLINKED, ValueCopies};
use super::duplicates::duplications;
use super::operations::{DisputedOp, has_content, operations, servers};
use super::rows::{Row, RowRank};
use super::{Trail, TrailSubject, values};
use crate::history::dispute::{Dispute, DisputedValue};
use crate::outcome::{RunResult, StoryKind};
use crate::report::html::explained::LocatedDispute;
use crate::report::html::key_lines::{self, TimeWindow};
use crate::report::html::steps::describe_fault;
use crate::report::html::words::cut;
use crate::report::html::{EventKind, LogEntry, OutageKind, ParsedRun, Span, SpanKind};
use crate::report::with_aliases;

/// The maximum number of rows that are shown at first, and of all rows.
const SHOWN: usize = 15;
const MAX_ROWS: usize = 200;

/// The steps of a server within this many nanoseconds share a row, up to this many bytes of text.
const TOGETHER: u64 = 50_000_000;
const MAX_JOINED: usize = 130;

/// A warning is quoted with the removal of a copy from a file if they are at most this many nanoseconds apart.
const NEAR: u64 = 200_000_000;

/// The part of a run in which the anomaly arose.
struct AnomalyPeriod<'a> {
    run: &'a ParsedRun<'a>,
    /// The events from the write to the first wrong read.
    events: RangeInclusive<usize>,
    /// The servers that answered these two operations, or that lost a copy.
    suspects: BTreeSet<usize>,
    /// The times of those answers and losses, in nanoseconds.
    moments: Vec<u64>,
}

/// Rows of one kind, the most informative first.
struct RowGroup {
    rows: Vec<Row>,
    /// The number of rows that this group gets before the groups share the remaining room.
    reserved: usize,
}

pub(in crate::report) fn disputed_trail(
    run: &ParsedRun<'_>,
    logs: &[LogEntry],
    outcome: Option<&RunResult>,
) -> Option<Trail> {
    // Do not use `run.past.explained`, which is `None` if the report is about another failure than the history.
    let explained = &LocatedDispute::of(run.trace, run.spans)?;
    let disputed = explained.dispute.disputed.as_ref();
    let name = disputed.map(|value| cut(&with_aliases(&value.value), 40)).unwrap_or_default();
    let copies = ValueCopies::of(run, &name, disputed.map_or(0, |value| value.since));
    let operations = operations(run, explained, &copies, &name);
    let servers = servers(run);
    let mut steps = copies.transfers(&servers);
    steps.extend(copies.changes());
    let period = AnomalyPeriod::of(run, &operations, &steps)?;
    let is_duplicated = disputed.is_some_and(|value| value.reads.iter().any(|read| read.occurrences > 1));
    let wrong_read = operations.iter().find(|op| op.is_first_wrong && is_duplicated);
    let duplications = wrong_read
        .map(|op| duplications(run, &copies, &servers, op.row.event, op.server))
        .unwrap_or_default();
    steps.retain(|step| duplications.iter().all(|row| row.event != step.event));
    let mut repeats: Vec<_> = steps.extract_if(.., |row| row.rank == RowRank::Repetition).collect();
    let mut steps = joined(run, steps, &barriers(run, &operations, &duplications));
    let mut removals: Vec<_> = steps.extract_if(.., |row| row.rank == RowRank::Removal).collect();
    for row in removals.iter_mut() {
        row.remarks.extend(warning_near(logs, row));
    }
    steps.order_by_key(|row| (row.rank == RowRank::Mention, !period.events.contains(&row.event)));
    let mut faults = period.faults(&servers);
    repeats.extend(faults.extract_if(.., |fault| removals.iter().any(|row| names_fault(row, fault))));
    let mut lines = period.log_lines(logs);
    lines.retain(|line| !removals.iter().flat_map(|row| &row.remarks).any(|remark| *remark == line.text));
    for row in removals.iter_mut().chain(lines.iter_mut().filter(|row| row.rank == RowRank::Notable)) {
        row.remarks.extend(period.last_sender(row, &servers));
    }
    let subject = subject(run, disputed, &removals);
    // The write and the contradicting reads come first; without a disputed value, all contradicting operations.
    let is_central = |op: &DisputedOp<'_>| {
        op.is_write || op.row.rank == RowRank::Contradiction && (op.is_reading || disputed.is_none())
    };
    let (central, others): (Vec<_>, Vec<_>) = operations.into_iter().partition(is_central);
    let [central, others] =
        [central, others].map(|rows| rows.into_iter().map(|op| op.row).collect::<Vec<_>>());
    let mut rows = choose([
        RowGroup { rows: central, reserved: SHOWN },
        RowGroup { rows: duplications, reserved: 3 },
        RowGroup { rows: removals, reserved: 5 },
        RowGroup { rows: steps, reserved: 3 },
        RowGroup { rows: faults, reserved: 2 },
        RowGroup { rows: period.elections(), reserved: 2 },
        RowGroup { rows: lines, reserved: 1 },
        RowGroup { rows: others, reserved: 1 },
    ]);
    rows.extend(repeats);
    rows.truncate(MAX_ROWS);
    rows.order_by_key(|row| (row.event, row.rank != RowRank::Fault));
    // Advice on changing the workload does not help someone who is looking at a planted bug.
    let profile = outcome.filter(|run| run.bug.is_none()).map(|run| run.profile);
    let note = note(&explained.dispute, &copies, &name, profile);
    Some(Trail {
        value: disputed.map(|_| name.clone()),
        rows,
        subject,
        title: Some(title(run, disputed, &name)),
        has_copies: !run.trace.value_matches.is_empty(),
        note,
    })
}

/// Returns whether the row of a removal already names the power loss or the wipe that caused it.
fn names_fault(removal: &Row, fault: &Row) -> bool {
    (removal.node, removal.at) == (fault.node, fault.at) && !removal.text.contains(LOST_WITH_UNLINKED)
}

/// Decides whether the violated history is related to the failure that the report explains.
fn subject(run: &ParsedRun<'_>, disputed: Option<&DisputedValue>, removals: &[Row]) -> TrailSubject {
    let is_named = |value: &DisputedValue| {
        value.is_distinctive
            && run.violation.is_some_and(|why| values::find(&why.witness, &value.value).is_some())
    };
    let is_related = run.past.explained.is_some()
        || disputed.is_some_and(is_named)
        || removals.iter().any(|row| row.node == run.past.node);
    if is_related { TrailSubject::Dispute } else { TrailSubject::UnrelatedDispute }
}

fn title(run: &ParsedRun<'_>, disputed: Option<&DisputedValue>, name: &str) -> String {
    let title = match disputed {
        Some(it) if it.value != name && it.is_distinctive => {
            format!("What happened to {name}, short for {}", it.value)
        }
        Some(DisputedValue { key: Some(key), .. }) => {
            format!("What happened to the value {name} of key {}", cut(key, 40))
        }
        Some(_) => format!("What happened to the value {name}"),
        None => "The operations that contradict each other".to_owned(),
    };
    if run.past.explained.is_some() { title } else { format!("The history is wrong too. {title}") }
}

/// Returns all rows, beginning with those that are shown. After their reserved rows, the groups take turns.
fn choose<const N: usize>(groups: [RowGroup; N]) -> Vec<Row> {
    let mut ranked = Vec::new();
    for RowGroup { rows, reserved } in groups {
        ranked.extend((1_usize..).map(|place| place.saturating_sub(reserved)).zip(rows));
    }
    ranked.order_by_key(|(turn, _)| *turn);
    ranked.into_iter().enumerate().map(|(place, (_, row))| Row { is_shown: place < SHOWN, ..row }).collect()
}

/// Returns the events that may cause later steps, so that rows must not be joined across them.
fn barriers(run: &ParsedRun<'_>, operations: &[DisputedOp<'_>], duplications: &[Row]) -> BTreeSet<usize> {
    let changes =
        run.spans.iter().filter(|span| span.what == SpanKind::Fault || span.is_leader).map(|span| span.first);
    operations.iter().map(|op| &op.row).chain(duplications).map(|row| row.event).chain(changes).collect()
}

/// Joins the consecutive steps of each server. A joined step appears earlier than it happened, so it must not pass
/// its cause: one of the `barriers`, or for a message any step of another server.
fn joined(run: &ParsedRun<'_>, mut steps: Vec<Row>, barriers: &BTreeSet<usize>) -> Vec<Row> {
    steps.order_by_key(|row| row.event);
    let mut rows: Vec<Row> = Vec::new();
    for step in steps {
        let may_pass_sender = run.trace.events[step.event].kind == EventKind::Deliver
            && rows.last().is_some_and(|row| row.node != step.node);
        // A removal, the highest rank among these steps, always keeps its own row.
        let continues = |row: &&mut Row| {
            row.rank.max(step.rank) != RowRank::Removal
                && step.at.abs_diff(row.at) <= TOGETHER
                && row.text.len() + step.text.len() <= MAX_JOINED
                && !may_pass_sender
                && barriers.range(row.event..=step.event).next().is_none()
        };
        match rows.iter_mut().rfind(|row| row.node == step.node).filter(continues) {
            Some(row) => {
                row.text.push_str(&format!("; {}", step.text));
                row.rank = row.rank.max(step.rank);
            }
            None => rows.push(step),
        }
    }
    rows
}

fn warning_near(logs: &[LogEntry], row: &Row) -> Option<String> {
    let near = logs.iter().filter(|entry| entry.node == row.node && entry.at.abs_diff(row.at) <= NEAR);
    near.filter(|entry| key_lines::tells_of_loss(entry))
        .min_by_key(|entry| entry.at.abs_diff(row.at))
        .map(quoted)
}

fn quoted(entry: &LogEntry) -> String {
    format!("logs: {}", cut(&entry.message, 140))
}

impl<'a> AnomalyPeriod<'a> {
    fn of(run: &'a ParsedRun<'a>, operations: &[DisputedOp<'_>], steps: &[Row]) -> Option<Self> {
        let has_wrong_read = operations.iter().any(|op| op.is_first_wrong);
        let central = operations.iter().filter(|op| op.is_write || op.is_first_wrong || !has_wrong_read);
        let removals = steps.iter().filter(|row| row.rank == RowRank::Removal);
        // What makes a single operation wrong may go back to the first fault.
        let start = central.clone().map(|op| op.span.first).min();
        let start = if central.clone().count() > 1 { start } else { None };
        let first_fault = run.spans.iter().find(|span| span.what == SpanKind::Fault).map(|span| span.first);
        Some(AnomalyPeriod {
            run,
            events: start.or(first_fault).unwrap_or(0)..=central.clone().map(|op| op.row.event).max()?,
            suspects: central
                .clone()
                .filter_map(|op| op.server)
                .chain(removals.clone().map(|row| row.node))
                .collect(),
            moments: central.map(|op| op.row.at).chain(removals.map(|row| row.at)).collect(),
        })
    }

    fn at(&self, event: usize) -> u64 {
        self.run.trace.events[event].at
    }

    /// Returns the time between a span and the nearest of `moments`.
    fn distance(&self, span: &Span) -> Option<u64> {
        let (from, until) = (self.at(span.first), span.last.map_or(u64::MAX, |last| self.at(last)));
        self.moments.iter().map(|at| from.saturating_sub(*at).max(at.saturating_sub(until))).min()
    }

    fn faults(&self, servers: &BTreeSet<usize>) -> Vec<Row> {
        let run = self.run;
        let earlier =
            run.spans.iter().filter(|span| span.what == SpanKind::Fault && span.first <= *self.events.end());
        let is_over = |span: &Span| span.last.is_some_and(|last| last < *self.events.start());
        let is_outage = |span: &Span| match run.trace.events[span.first].kind {
            EventKind::Node => true,
            EventKind::Note => span.last != Some(span.first),
            _ => span.outage.is_some(),
        };
        // The state of a server at the write may stem from its last outage before it.
        let ended = earlier.clone().filter(|span| is_over(span) && is_outage(span));
        let last_outage = |node: &usize| Some(ended.clone().rfind(|span| span.node == *node)?.first);
        let last_outages: Vec<_> = self.suspects.iter().filter_map(last_outage).collect();
        let mut faults: Vec<_> = earlier
            .filter(|span| run.is_reduced || !is_over(span) || last_outages.contains(&span.first))
            .collect();
        // `false` sorts first: prefer faults of servers, then ongoing ones, outages, related and near ones.
        faults.order_by_key(|span| {
            let is_related = self.suspects.contains(&span.node) || span.outage == Some(OutageKind::CutOff);
            (!servers.contains(&span.node), is_over(span), !is_outage(span), !is_related, self.distance(span))
        });
        let rows = faults
            .into_iter()
            .map(|span| Row::new(run, span.first, span.node, RowRank::Fault, describe_fault(run, span)));
        let mut seen = BTreeSet::new();
        rows.filter(|row| seen.insert(row.text.clone())).collect()
    }

    /// Names the server whose message came right before a row, since it may have given the order.
    fn last_sender(&self, row: &Row, servers: &BTreeSet<usize>) -> Option<String> {
        let ParsedRun { trace, messages, .. } = self.run;
        let of_peers = messages.all.iter().filter(|msg| {
            msg.to == row.node && msg.from != msg.to && servers.contains(&msg.from) && has_content(msg)
        });
        let last = of_peers.filter(|msg| msg.arrived < Some(row.event)).max_by_key(|msg| msg.arrived)?;
        let arrived = last.arrived.filter(|event| self.at(*event).abs_diff(row.at) <= TOGETHER)?;
        let mut since = trace.events[arrived..].iter().take_while(|event| event.at <= row.at);
        let was_stopped = since.any(|event| event.kind == EventKind::Node && event.node == row.node);
        (!was_stopped).then(|| format!("right after a message from {}", trace.called(last.from)))
    }

    /// Returns the changes of the leader, beginning with the last one before this period if it deposed a suspect.
    fn elections(&self) -> Vec<Row> {
        let mut leaders: Vec<_> =
            self.run.spans.iter().filter(|span| span.is_leader && span.first <= *self.events.end()).collect();
        leaders.dedup_by(|later, first| later.node == first.node && later.first < *self.events.start());
        let earlier = leaders.partition_point(|span| span.first < *self.events.start());
        let deposes_suspect = earlier > 1 && self.suspects.contains(&leaders[earlier - 2].node);
        leaders.drain(..earlier - usize::from(deposes_suspect));
        leaders.order_by_key(|span| self.distance(span));
        let row = |span: &Span| {
            Row::new(self.run, span.first, span.node, RowRank::Mention, format!("is now the {}", span.text))
        };
        leaders.into_iter().map(row).collect()
    }

    fn log_lines(&self, logs: &[LogEntry]) -> Vec<Row> {
        let window =
            TimeWindow { first_fault: self.at(*self.events.start()), violation: self.at(*self.events.end()) };
        let logs = &logs[..logs.partition_point(|entry| entry.event <= *self.events.end())];
        let mut lines: Vec<_> =
            key_lines::choose(logs, &[], window).into_iter().map(|index| &logs[index]).collect();
        // Of equal lines only one is chosen, but a loss matters on each suspect.
        for node in &self.suspects {
            let loss = logs.iter().rfind(|entry| {
                entry.node == *node && self.events.contains(&entry.event) && key_lines::names_loss(entry)
            });
            lines.extend(loss.filter(|loss| lines.iter().all(|entry| entry.event != loss.event)));
        }
        lines.order_by_key(|entry| {
            Reverse((key_lines::names_loss(entry), self.suspects.contains(&entry.node)))
        });
        let row = |entry: &LogEntry| Row {
            level: entry.level,
            ..Row::new(
                self.run,
                entry.event,
                entry.node,
                if key_lines::tells_of_loss(entry) { RowRank::Notable } else { RowRank::Mention },
                quoted(entry),
            )
        };
        lines.into_iter().map(row).collect()
    }
}

/// Explains why the trail shows no messages or no files with the value.
fn note(
    dispute: &Dispute,
    copies: &ValueCopies<'_>,
    name: &str,
    profile: Option<StoryKind>,
) -> Option<String> {
    // Only a long, unique value can be recognised among other bytes.
    if !dispute.disputed.as_ref().filter(|value| value.write.is_some())?.is_distinctive {
        let setting = match profile? {
            StoryKind::StoryFile => "values = \"distinctive\" in [workload]",
            StoryKind::Linked | StoryKind::Executables => "Workload::distinctive_values()",
            StoryKind::Command | StoryKind::Maelstrom => return None,
        };
        return Some(format!(
            "To follow a value through messages and files, write long, unique values: {setting}"
        ));
    }
    let (place, reason) = match (copies.messages.is_empty(), copies.files.is_empty()) {
        _ if !dispute.is_searched => return None,
        (false, false) => return None,
        (true, true) => ("message or file", ""),
        (true, false) => ("message", ""),
        (false, true) => ("file", "kept only in memory, "),
    };
    Some(format!(
        "{name} was found in no {place}: it may be {reason}encrypted, compressed or encoded otherwise"
    ))
}
