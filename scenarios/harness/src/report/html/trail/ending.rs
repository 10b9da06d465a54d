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
use crate::report::html::{EventKind, LogEntry, ParsedRun, TEST_NODE};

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

/// Builds the table, if it is a server that has failed, by an assertion, a signal, a sanitizer's report or an exit.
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
    let failed = run.failure.node;
    if !is_of_program || failed == TEST_NODE || outcome.profile == StoryKind::Command {
        return None;
    }
    let mut nodes = servers(run);
    nodes.insert(failed);
    let servers: Vec<_> = nodes.iter().map(|node| ServerRows::new(run, logs, *node, &nodes)).collect();
    let mut rows = faults(run, &nodes);
    rows.extend(small_faults(run));
    let mut stops: Vec<_> = servers.iter().flat_map(ServerRows::stops).collect();
    stops.order_by_key(|stop| (Reverse(stop.signs), Reverse(stop.event)));
    rows.extend(stops.into_iter().take(STOPS).flat_map(|stop| stop.rows));
    for server in &servers {
        if server.node == failed {
            rows.extend(server.last_lines(run.failure.event, OWN_LINES));
            rows.extend(server.steps_before_failure());
        } else {
            rows.extend(server.last_lines(run.failure.event, OTHER_LINES));
        }
    }
    rows.order_by_key(|row| row.event);
    let mut seen = BTreeSet::new();
    rows.retain(|row| seen.insert((row.event, row.text.clone())));
    let place = stack(run).map(|frames| format!(" in {frames}")).unwrap_or_default();
    rows.push(Row::new(run, run.failure.event, failed, RowRank::Contradiction, format!("fails{place}")));
    Some(Trail {
        subject: TrailSubject::Ending,
        title: Some(format!("What led to the failure on {}", run.trace.name_of(failed))),
        rows: join_steps(rows),
        ..Trail::default()
    })
}

/// Returns the latest faults. Those of clients and of clocks come only if there is room.
fn faults(run: &ParsedRun<'_>, servers: &BTreeSet<usize>) -> Vec<Row> {
    let mut faults: Vec<_> = run.faults().rev().collect();
    faults.order_by_key(|span| {
        let kind = run.trace.events[span.first].kind;
        (!servers.contains(&span.node), kind == EventKind::Clock, kind == EventKind::Disk)
    });
    Row::of_distinct_faults(run, &faults).into_iter().take(FAULTS).collect()
}

/// Returns rows for randomly lost messages and for a shrunk run's preemptions, each only if there are at most `FEW`.
fn small_faults(run: &ParsedRun<'_>) -> Vec<Row> {
    let trace = run.trace;
    let mut rows = Vec::new();
    let losses: Vec<_> = run.messages.all.iter().filter(|msg| msg.is_lost_at_random()).collect();
    if losses.len() <= FEW {
        for lost in losses {
            let text = format!("a message to {} is lost", trace.name_of(lost.to));
            rows.push(Row::new(run, lost.sent, lost.from, RowRank::Notable, text));
        }
    }
    if run.is_shrunk && trace.of_kind(EventKind::Thread).count() <= FEW {
        for (index, event) in trace.of_kind(EventKind::Thread) {
            rows.push(Row::new(run, index, event.node, RowRank::Notable, trace.detail(index).message.into()));
        }
    }
    rows.retain(|row| row.event <= run.failure.event);
    rows
}

/// Describes the stack of the failing thread, the innermost function first.
fn stack(run: &ParsedRun<'_>) -> Option<String> {
    let ParsedRun { trace, failure, .. } = run;
    let recent_events = |kind| {
        let own = trace.of_kind(kind).filter(|(_, event)| event.node == failure.node);
        own.filter(|(_, event)| event.at + TOGETHER >= trace.at(failure.event)).map(|(index, _)| index)
    };
    let stacks: Vec<_> = recent_events(EventKind::Stack).filter(|event| *event < failure.event).collect();
    let last = *stacks.last()?;
    // A step runs one thread, so its system calls tell which of several stacks is meant.
    let call =
        recent_events(EventKind::Syscall).find(|call| trace.events[*call].cause == trace.events[last].cause);
    let running = call.and_then(|call| trace.detail(call).thread).map(|id| id.to_string());
    let mut texts = stacks.iter().rev().map(|event| trace.detail(*event).value);
    // The first line of a stack is the id of its thread.
    let text = texts.find(|text| running.is_none() || text.lines().next() == running.as_deref())?;
    Some(text.split_once('\n')?.1.replace('\n', ", from "))
}

/// Joins the steps of a server that no other row separates.
fn join_steps(all: Vec<Row>) -> Vec<Row> {
    let mut rows: Vec<Row> = Vec::new();
    for next in all {
        if let Some(row) = rows.last_mut()
            && [row.rank, next.rank] == [RowRank::Step; 2]
            && row.node == next.node
            && next.at.abs_diff(row.at) <= TOGETHER
            && row.text.len() + next.text.len() <= MAX_JOINED
        {
            row.text += &format!("; {}", next.text);
        } else {
            rows.push(Row { is_shown: true, ..next });
        }
    }
    rows
}
