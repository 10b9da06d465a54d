//! Builds the table that explains a failed assertion or a crash: the latest faults, what servers were doing when they
//! were stopped, their last log lines, and the stack of the failing thread.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use stormglass_checker::Sort;

use super::operations::servers;
use super::rows::{Row, RowRank};
use super::server::ServerRows;
use super::{Trail, TrailSubject, is_failure_of_client};
use crate::outcome::{FailureSignature, RunResult, StoryKind};
use crate::report::html::steps::describe_fault;
use crate::report::html::{EventKind, LogEntry, ParsedRun, Span, SpanKind};

/// The maximum numbers of faults and of stops (crashes, power losses and exits) that are shown.
const FAULTS: usize = 6;
const STOPS: usize = 3;

/// The number of last log lines of the failing node, and of each other server.
const OWN_LINES: usize = 4;
const OTHER_LINES: usize = 2;

/// Lost messages, and the preemptions of a shrunk run, are likely to matter if there are at most this many.
const FEW: usize = 6;

/// The steps of a server within this many nanoseconds share a row, up to this many bytes of text.
const TOGETHER: u64 = 50_000_000;
const MAX_JOINED: usize = 240;

pub(in crate::report) fn ending_trail(
    run: &ParsedRun<'_>,
    logs: &[LogEntry],
    outcome: &RunResult,
) -> Option<Trail> {
    let identities = outcome.identities();
    let is_of_program = match identities.first()? {
        FailureSignature::Assertion { .. }
        | FailureSignature::Signal { .. }
        | FailureSignature::Sanitizer { .. } => true,
        FailureSignature::Exit { .. } => !is_failure_of_client(run, &identities),
        _ => false,
    };
    let failed = run.past.node;
    // Only the failure of a server gets this table. Node 0 is the test itself.
    if !is_of_program || failed == 0 || outcome.profile == StoryKind::Command {
        return None;
    }
    let mut nodes = servers(run);
    nodes.insert(failed);
    let servers: Vec<_> = nodes.iter().map(|node| ServerRows::new(run, logs, *node, &nodes)).collect();
    let mut rows = faults(run, &nodes);
    rows.extend(small_faults(run));
    let mut stops: Vec<_> = servers.iter().flat_map(ServerRows::stops).collect();
    stops.order_by_key(|stop| (Reverse(stop.weight), Reverse(stop.event)));
    rows.extend(stops.into_iter().take(STOPS).flat_map(|stop| stop.rows));
    for server in &servers {
        rows.extend(
            server.last_lines(run.past.end, if server.node == failed { OWN_LINES } else { OTHER_LINES }),
        );
        if server.node == failed {
            rows.extend(server.steps_before_failure());
        }
    }
    rows.order_by_key(|row| row.event);
    let mut seen = BTreeSet::new();
    rows.retain(|row| seen.insert((row.event, row.text.clone())));
    let place = stack(run).map(|frames| format!(" in {frames}")).unwrap_or_default();
    rows.push(Row::new(run, run.past.end, failed, RowRank::Contradiction, format!("fails{place}")));
    Some(Trail {
        subject: TrailSubject::Ending,
        title: Some(format!("What led to the failure on {}", run.trace.called(failed))),
        rows: joined(rows),
        ..Trail::default()
    })
}

/// Returns the latest faults. Those of clients and of clocks come only if there is room.
fn faults(run: &ParsedRun<'_>, servers: &BTreeSet<usize>) -> Vec<Row> {
    let kind = |span: &Span| run.trace.events[span.first].kind;
    let earlier = run.spans.iter().rev().filter(|span| span.first <= run.past.end);
    let mut faults: Vec<_> = earlier.filter(|span| span.what == SpanKind::Fault).collect();
    faults.order_by_key(|span| {
        (!servers.contains(&span.node), kind(span) == EventKind::Clock, kind(span) == EventKind::Disk)
    });
    let mut seen = BTreeSet::new();
    let rows = faults
        .into_iter()
        .map(|span| Row::new(run, span.first, span.node, RowRank::Fault, describe_fault(run, span)));
    rows.filter(|row| seen.insert(row.text.clone())).take(FAULTS).collect()
}

/// Returns rows for randomly lost messages and for a shrunk run's preemptions, each only if there are at most `FEW`.
fn small_faults(run: &ParsedRun<'_>) -> impl Iterator<Item = Row> {
    let trace = run.trace;
    let losses = run.messages.all.iter().filter(|msg| msg.is_accident()).map(|lost| {
        Row::new(
            run,
            lost.sent,
            lost.from,
            RowRank::Notable,
            format!("a message to {} is lost", trace.called(lost.to)),
        )
    });
    let preemptions = trace.of_kind(EventKind::Thread).map(|(event, switch)| {
        Row::new(run, event, switch.node, RowRank::Notable, trace.detail(event).message.into_owned())
    });
    let end = run.past.end;
    let preemptions = if run.is_reduced { preemptions.take(FEW + 1).collect() } else { Vec::new() };
    let groups = [losses.take(FEW + 1).collect(), preemptions];
    groups.into_iter().filter(|rows| rows.len() <= FEW).flatten().filter(move |row| row.event <= end)
}

/// Describes the stack of the failing thread, the innermost function first.
fn stack(run: &ParsedRun<'_>) -> Option<String> {
    let ParsedRun { trace, past, .. } = run;
    let is_recent = |event: &usize| trace.events[*event].at + TOGETHER >= trace.events[past.end].at;
    let own = |kind| {
        trace
            .of_kind(kind)
            .filter(|(_, event)| event.node == past.node)
            .map(|(event, _)| event)
            .filter(is_recent)
    };
    let stacks: Vec<_> = own(EventKind::Stack).filter(|event| *event < past.end).collect();
    let last = *stacks.last()?;
    // A step runs one thread, so its system calls tell which of several stacks is meant.
    let call = own(EventKind::Syscall).find(|call| trace.events[*call].cause == trace.events[last].cause);
    let running = call.and_then(|call| trace.detail(call).thread).map(|id| id.to_string());
    let mut texts = stacks.iter().rev().map(|event| trace.detail(*event).value);
    // The first line of a stack is the id of its thread.
    let text = texts.find(|text| running.is_none() || text.lines().next() == running.as_deref())?;
    Some(text.split_once('\n')?.1.replace('\n', ", from "))
}

/// Joins the steps of a server that no other row separates.
fn joined(all: Vec<Row>) -> Vec<Row> {
    let mut rows: Vec<Row> = Vec::new();
    for next in all {
        let continues = |row: &&mut Row| {
            [row.rank, next.rank] == [RowRank::Step; 2]
                && row.node == next.node
                && next.at.abs_diff(row.at) <= TOGETHER
                && row.text.len() + next.text.len() <= MAX_JOINED
        };
        match rows.last_mut().filter(continues) {
            Some(row) => row.text.push_str(&format!("; {}", next.text)),
            None => rows.push(Row { is_shown: true, ..next }),
        }
    }
    rows
}
