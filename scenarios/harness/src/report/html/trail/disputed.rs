//! Builds the table that explains a violated history: its contradicting operations, the copies of the value that they
//! disagree about, and the faults, elections and log lines between them.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use stormglass_checker::Sort;

use super::copies::{LOST_WITH_UNLINKED, ValueCopies};
use super::damage::earlier_damage;
use super::duplicates::duplications;
use super::operations::{DisputedOp, has_content, operations, servers};
use super::overwrites::late_requests;
use super::rows::{Row, RowRank};
use super::{Trail, TrailSubject, values};
use crate::history::dispute::{Dispute, DisputedValue};
use crate::outcome::{RunResult, StoryKind};
use crate::report::html::explained::LocatedDispute;
use crate::report::html::key_lines::{self, TimeWindow};
use crate::report::html::steps::MAX_NEEDED;
use crate::report::html::words::cut;
use crate::report::html::{EventKind, LogEntry, OutageKind, ParsedRun, Span};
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

/// Builds the table in three stages: it collects a group of rows for each kind of evidence, adds remarks to them, and
/// lets [`choose`] share the visible rows among the groups. Returns `None` if the history is not violated.
pub(in crate::report) fn disputed_trail(
    run: &ParsedRun<'_>,
    logs: &[LogEntry],
    outcome: Option<&RunResult>,
) -> Option<Trail> {
    // Do not use `run.failure.dispute`, which is `None` if the report is about another failure than the history.
    let dispute = &LocatedDispute::of(run.trace, run.spans)?;
    let value = dispute.evidence.disputed.as_ref();
    let name = value.map(|value| cut(&with_aliases(&value.value), 40)).unwrap_or_default();
    let copies = ValueCopies::of(run, &name, value.map_or(0, |value| value.since));
    let operations = operations(run, dispute, &copies);
    let servers = servers(run);

    // A step is the arrival or loss of a message with the value, or the change of a file with it.
    let mut steps = copies.transfers(&servers);
    steps.extend(copies.changes());
    let period = AnomalyPeriod::of(run, &operations, &steps)?;
    let is_duplicated = value.is_some_and(|value| value.reads.iter().any(|read| read.occurrences > 1));
    let duplications = match operations.iter().find(|op| op.is_first_wrong) {
        Some(read) if is_duplicated => duplications(run, &copies, &servers, read.row.event, read.server),
        _ => Vec::new(),
    };
    steps.retain(|step| duplications.iter().all(|row| row.event != step.event));
    let mut hidden: Vec<_> = steps.extract_if(.., |row| row.rank == RowRank::Repetition).collect();
    // What follows the wrong read is no cause of it.
    hidden.extend(steps.extract_if(.., |row| row.event > *period.events.end()));
    let mut causes = earlier_damage(run, &copies);
    if let Some(read) = value.and_then(|value| value.reads.iter().find(|read| read.is_first_wrong)) {
        causes.extend(late_requests(run, &copies, &servers, &read.excerpt, &period.events));
    }
    let mut steps = join_steps(run, steps, &barriers(run, &operations, &duplications));
    let mut removals: Vec<_> = steps.extract_if(.., |row| row.rank == RowRank::Removal).collect();
    steps.order_by_key(|row| (row.rank == RowRank::Mention, !period.events.contains(&row.event)));

    // A removal names its fault and quotes a nearby warning, so these need no visible rows of their own.
    let mut faults = period.faults(&servers);
    hidden.extend(faults.extract_if(.., |fault| removals.iter().any(|row| names_fault(row, fault))));
    let mut lines = period.log_lines(logs);
    for row in &mut removals {
        row.remarks.extend(warning_near(logs, row));
        lines.retain(|line| !row.remarks.contains(&line.text));
    }
    for row in removals.iter_mut().chain(lines.iter_mut().filter(|row| row.rank == RowRank::Notable)) {
        row.remarks.extend(period.last_sender(row, &servers));
    }

    // The write and the contradicting reads come first; without a disputed value, all contradicting operations.
    let (mut central, mut others) = (Vec::new(), Vec::new());
    for op in operations {
        if op.is_write || op.row.rank == RowRank::Contradiction && (op.is_read || value.is_none()) {
            central.push(op.row);
        } else {
            others.push(op.row);
        }
    }
    let needed =
        if run.is_shrunk && faults.len() <= MAX_NEEDED { std::mem::take(&mut faults) } else { Vec::new() };
    let is_related = is_related_to_failure(run, value, &removals);
    let mut rows = choose([
        RowGroup { rows: central, reserved: SHOWN },
        RowGroup { rows: needed, reserved: MAX_NEEDED },
        RowGroup { rows: causes, reserved: 2 },
        RowGroup { rows: duplications, reserved: 3 },
        RowGroup { rows: removals, reserved: 5 },
        RowGroup { rows: steps, reserved: 3 },
        RowGroup { rows: faults, reserved: 2 },
        RowGroup { rows: period.elections(), reserved: 2 },
        RowGroup { rows: lines, reserved: 1 },
        RowGroup { rows: others, reserved: 1 },
    ]);
    rows.extend(hidden);
    rows.truncate(MAX_ROWS);
    rows.order_by_key(|row| (row.event, row.rank != RowRank::Fault));
    // Advice on changing the workload does not help someone who is looking at a planted bug.
    let profile = outcome.filter(|run| run.bug.is_none()).map(|run| run.profile);
    Some(Trail {
        subject: if is_related { TrailSubject::Dispute } else { TrailSubject::UnrelatedDispute },
        value: value.is_some().then(|| name.clone()),
        rows,
        title: Some(title(run, value, &name)),
        has_copies: !run.trace.value_matches.is_empty(),
        note: note(&dispute.evidence, &copies, profile),
    })
}

/// Returns whether the row of a removal already names the power loss or the wipe that caused it.
fn names_fault(removal: &Row, fault: &Row) -> bool {
    (removal.node, removal.at) == (fault.node, fault.at) && !removal.text.contains(LOST_WITH_UNLINKED)
}

/// Returns whether the violated history has to do with the failure that the report explains.
fn is_related_to_failure(run: &ParsedRun<'_>, value: Option<&DisputedValue>, removals: &[Row]) -> bool {
    let is_in_witness = |value: &DisputedValue| {
        run.violation.is_some_and(|violation| values::find(&violation.witness, &value.value).is_some())
    };
    run.failure.dispute.is_some()
        || value.is_some_and(|value| value.is_distinctive && is_in_witness(value))
        || removals.iter().any(|row| row.node == run.failure.node)
}

fn title(run: &ParsedRun<'_>, disputed: Option<&DisputedValue>, name: &str) -> String {
    let title = match disputed {
        Some(DisputedValue { value, is_distinctive: true, .. }) if value != name => {
            format!("What happened to {name}, short for {value}")
        }
        Some(DisputedValue { key: Some(key), .. }) => {
            format!("What happened to the value {name} of key {}", cut(key, 40))
        }
        Some(_) => format!("What happened to the value {name}"),
        None => "The operations that contradict each other".to_owned(),
    };
    if run.failure.dispute.is_some() { title } else { format!("The history is wrong too. {title}") }
}

/// Returns all rows, beginning with those that are shown. After their reserved rows, the groups take turns.
fn choose<const N: usize>(groups: [RowGroup; N]) -> Vec<Row> {
    let mut ranked = Vec::new();
    for RowGroup { rows, reserved } in groups {
        // The reserved rows all have turn 0.
        ranked.extend(
            rows.into_iter().enumerate().map(|(index, row)| ((index + 1).saturating_sub(reserved), row)),
        );
    }
    ranked.order_by_key(|(turn, _)| *turn);
    // The faults of a shrunk run must not displace all else.
    let faults = ranked.iter().filter(|(turn, row)| *turn == 0 && row.rank == RowRank::Fault).count();
    let shown = SHOWN + faults.saturating_sub(SHOWN / 3);
    ranked.into_iter().enumerate().map(|(place, (_, row))| Row { is_shown: place < shown, ..row }).collect()
}

/// Returns the events that may cause later steps, so that rows must not be joined across them.
fn barriers(run: &ParsedRun<'_>, operations: &[DisputedOp<'_>], duplications: &[Row]) -> BTreeSet<usize> {
    let changes = run.spans.iter().filter(|span| span.is_fault() || span.is_leader).map(|span| span.first);
    operations.iter().map(|op| &op.row).chain(duplications).map(|row| row.event).chain(changes).collect()
}

/// Joins the consecutive steps of each server. A joined step appears earlier than it happened, so it must not pass
/// its cause: one of the `barriers`, or for a message any step of another server.
fn join_steps(run: &ParsedRun<'_>, mut steps: Vec<Row>, barriers: &BTreeSet<usize>) -> Vec<Row> {
    steps.order_by_key(|row| row.event);
    let mut rows: Vec<Row> = Vec::new();
    for step in steps {
        let may_pass_sender = run.trace.events[step.event].kind == EventKind::Deliver
            && rows.last().is_some_and(|row| row.node != step.node);
        // A removal, the highest rank among these steps, always keeps its own row.
        let can_join = |row: &Row| {
            row.rank.max(step.rank) != RowRank::Removal
                && step.at.abs_diff(row.at) <= TOGETHER
                && row.text.len() + step.text.len() <= MAX_JOINED
                && !may_pass_sender
                && barriers.range(row.event..=step.event).next().is_none()
        };
        match rows.iter_mut().rfind(|row| row.node == step.node) {
            Some(row) if can_join(row) => {
                row.text.push_str(&format!("; {}", step.text));
                row.rank = row.rank.max(step.rank);
            }
            _ => rows.push(step),
        }
    }
    rows
}

fn warning_near(logs: &[LogEntry], row: &Row) -> Option<String> {
    let near = logs.iter().filter(|entry| entry.node == row.node && entry.at.abs_diff(row.at) <= NEAR);
    let warnings = near.filter(|entry| key_lines::may_report_loss(entry));
    warnings.min_by_key(|entry| entry.at.abs_diff(row.at)).map(quoted)
}

fn quoted(entry: &LogEntry) -> String {
    format!("logs: {}", cut(&entry.message, 140))
}

impl<'a> AnomalyPeriod<'a> {
    fn of(run: &'a ParsedRun<'a>, operations: &[DisputedOp<'_>], steps: &[Row]) -> Option<Self> {
        let has_wrong_read = operations.iter().any(|op| op.is_first_wrong);
        let central: Vec<_> =
            operations.iter().filter(|op| op.is_write || op.is_first_wrong || !has_wrong_read).collect();
        let end = central.iter().map(|op| op.row.event).max()?;
        let start = if central.len() > 1 {
            central.iter().map(|op| op.span.first).min()?
        } else {
            // What makes a single operation wrong may go back to the first fault.
            run.spans.iter().find(|span| span.is_fault()).map_or(0, |span| span.first)
        };
        let removals = || steps.iter().filter(|row| row.rank == RowRank::Removal);
        let suspects =
            central.iter().filter_map(|op| op.server).chain(removals().map(|row| row.node)).collect();
        let moments = central.iter().map(|op| &op.row).chain(removals()).map(|row| row.at).collect();
        Some(AnomalyPeriod { run, events: start..=end, suspects, moments })
    }

    fn at(&self, event: usize) -> u64 {
        self.run.trace.at(event)
    }

    /// Returns the time between a span and the nearest of `moments`.
    fn distance(&self, span: &Span) -> Option<u64> {
        let (from, until) = (self.at(span.first), span.last.map_or(u64::MAX, |last| self.at(last)));
        self.moments.iter().map(|at| from.saturating_sub(*at).max(at.saturating_sub(until))).min()
    }

    /// Returns the faults that overlap this period, the most relevant first; in a shrunk run, also all earlier ones.
    fn faults(&self, servers: &BTreeSet<usize>) -> Vec<Row> {
        let run = self.run;
        let earlier = run.spans.iter().filter(|span| span.is_fault() && span.first <= *self.events.end());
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
            .filter(|span| run.is_shrunk || !is_over(span) || last_outages.contains(&span.first))
            .collect();
        // `false` sorts first: prefer faults of servers, then ongoing ones, outages, related and near ones.
        faults.order_by_key(|span| {
            let is_related = self.suspects.contains(&span.node) || span.outage == Some(OutageKind::CutOff);
            (!servers.contains(&span.node), is_over(span), !is_outage(span), !is_related, self.distance(span))
        });
        Row::of_distinct_faults(run, &faults)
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
        (!was_stopped).then(|| format!("right after a message from {}", trace.name_of(last.from)))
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
            TimeWindow { start: self.at(*self.events.start()), violation: self.at(*self.events.end()) };
        let logs = &logs[..logs.partition_point(|entry| entry.event <= *self.events.end())];
        let mut lines: Vec<_> =
            key_lines::choose(logs, &[], window).into_iter().map(|index| &logs[index]).collect();
        // Of equal lines only one is chosen, but a loss matters on each suspect.
        for node in &self.suspects {
            let loss = logs.iter().rfind(|entry| {
                entry.node == *node
                    && self.events.contains(&entry.event)
                    && key_lines::has_loss_keyword(entry)
            });
            lines.extend(loss.filter(|loss| lines.iter().all(|entry| entry.event != loss.event)));
        }
        lines.order_by_key(|entry| {
            Reverse((key_lines::has_loss_keyword(entry), self.suspects.contains(&entry.node)))
        });
        let row = |entry: &LogEntry| {
            let rank = if key_lines::may_report_loss(entry) { RowRank::Notable } else { RowRank::Mention };
            Row { level: entry.level, ..Row::new(self.run, entry.event, entry.node, rank, quoted(entry)) }
        };
        lines.into_iter().map(row).collect()
    }
}

/// Explains why the trail shows no messages or no files with the value.
fn note(dispute: &Dispute, copies: &ValueCopies<'_>, profile: Option<StoryKind>) -> Option<String> {
    let written_value = dispute.disputed.as_ref().filter(|value| value.write.is_some())?;
    // Only a long, unique value can be recognised among other bytes.
    if !written_value.is_distinctive {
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
    let name = copies.name;
    Some(format!(
        "{name} was found in no {place}: it may be {reason}encrypted, compressed or encoded otherwise"
    ))
}
