//! Follows the values of a failed assertion through the logs and messages of all nodes.
//!
//! A *trail* lists where one value was mentioned, the faults that probably disrupted its processing, and the
//! last step before each of those faults. It is a heuristic, and never affects a verdict. For a violated history,
//! [`disputed`] builds a trail from its operations and from the copies of the value that they disagree about. For a
//! server that fails by itself, [`ending`] shows what led to that.

mod actions;
mod copies;
mod damage;
mod disputed;
mod duplicates;
mod ending;
mod operations;
mod overwrites;
mod rows;
mod server;
mod suspects;
mod values;

use serde::Serialize;
use stormglass_checker::Sort;

use self::actions::{NodeOutput, node_outputs};
pub(super) use self::disputed::disputed_trail;
pub(super) use self::ending::ending_trail;
pub(super) use self::operations::answering_server;
use self::rows::{Row, rows};
use super::{LogEntry, MessageRole, ParsedRun};
use crate::outcome::{FailureSignature, Verdict};

/// The maximum number of values to search for in logs and messages.
const MAX_CANDIDATES: usize = 40;
/// The maximum number of values for which the report shows a trail.
const MAX_TRAILS: usize = 10;

/// A word that is mentioned more often than this is too common to be an identifier.
const MAX_MENTIONS: usize = 500;

/// If a failed client's error names no value, values are taken from this many of its last log entries.
const LAST_LINES: usize = 3;

/// What a trail is about.
#[derive(Clone, Copy, Default, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum TrailSubject {
    /// A value in the message of the failure.
    #[default]
    NamedValue,
    /// A violated history that is the failure, or has to do with it.
    Dispute,
    /// A violated history that nothing connects with the failure.
    UnrelatedDispute,
    /// An assertion or a crash.
    Ending,
}

#[derive(Default, Serialize)]
pub(super) struct Trail {
    pub(super) subject: TrailSubject,
    /// The value being followed. If the failure names none, the trail shows only the last faults.
    pub(super) value: Option<String>,
    pub(super) rows: Vec<Row>,
    /// The heading, unless the subject is a named value.
    pub(super) title: Option<String>,
    /// Whether the value was found in a message or a file.
    pub(super) has_copies: bool,
    /// An explanation of why the value was not found in messages or files.
    pub(super) note: Option<String>,
}

/// Returns a trail for each value in the failure messages that the run mentions, the most promising one first.
pub(super) fn trails(run: &ParsedRun<'_>, logs: &[LogEntry], identities: &[FailureSignature]) -> Vec<Trail> {
    let candidates = candidates(run, logs, identities);
    let is_of_client = is_failure_of_client(run, identities);
    if candidates.is_empty() && !is_of_client {
        return Vec::new();
    }
    let outputs = node_outputs(run, logs);
    let found = candidates.into_iter().filter_map(|value| follow(run, &outputs, value));
    let mut trails: Vec<_> = found.take(MAX_TRAILS).collect();
    if trails.is_empty() && is_of_client {
        // No value could be followed, so show only the last faults and the steps before them.
        let rows = rows(run, &outputs, &[], &suspects::latest(run), None);
        if !rows.is_empty() {
            trails.push(Trail { rows, ..Trail::default() });
        }
    }
    trails
}

/// Returns whether the failure was reported by a client: a test runner, or a program that has not
/// answered any request from another node.
pub(super) fn is_failure_of_client(run: &ParsedRun<'_>, identities: &[FailureSignature]) -> bool {
    let mut answers = run.messages.all.iter().filter(|msg| msg.is_answer && msg.role == MessageRole::Data);
    match identities.first() {
        Some(FailureSignature::Test { .. }) => true,
        Some(FailureSignature::Exit { .. } | FailureSignature::Assertion { .. }) => {
            !answers.any(|msg| msg.from == run.failure.node)
        }
        _ => false,
    }
}

/// Returns the values named in the run's failure messages. Takes one from each failure in turn, so
/// that a single failure cannot use up the limit.
fn candidates<'a>(
    run: &ParsedRun<'a>,
    logs: &'a [LogEntry],
    identities: &'a [FailureSignature],
) -> Vec<&'a str> {
    let witness = run.violation.map_or("", |violation| &violation.witness);
    let of_last_lines = || {
        let lines = logs.iter().rev().filter(|entry| entry.node == run.failure.node).take(LAST_LINES);
        lines.flat_map(|entry| values::of_assertion(&entry.message)).collect()
    };
    let of_identity = |identity: &'a FailureSignature| match identity {
        FailureSignature::Test { name, assertion, .. } => {
            values::of_assertion(assertion.as_ref().unwrap_or(name))
        }
        FailureSignature::Exit { origin, .. } => {
            let found = origin.message.as_deref().map(values::of_assertion).unwrap_or_default();
            if found.is_empty() && is_failure_of_client(run, identities) { of_last_lines() } else { found }
        }
        FailureSignature::Signal { origin, .. } => {
            values::of_assertion(origin.message.as_deref().unwrap_or_default())
        }
        FailureSignature::Assertion { message } => {
            let mut all = values::of_assertion(witness);
            // Ids that the assertion's message names come first.
            all.order_by_key(|value| !values::is_id(value) || values::find(message, value).is_none());
            all
        }
        // In a checker's message, short words name clients, transactions and anomalies rather than values.
        FailureSignature::Anomaly { .. }
        | FailureSignature::History { .. }
        | FailureSignature::Rule { .. }
        | FailureSignature::Check { verdict: Verdict::Safety, .. } => {
            values::words(witness).into_iter().filter(|word| word.len() > 4 && values::is_id(word)).collect()
        }
        _ => Vec::new(),
    };
    let lists: Vec<Vec<&str>> = identities.iter().map(of_identity).collect();
    let mut all = Vec::new();
    for rank in 0..MAX_CANDIDATES {
        for value in lists.iter().filter_map(|list| list.get(rank)) {
            if !all.contains(value) && run.trace.node(value).is_none() {
                all.push(*value);
            }
        }
    }
    all.truncate(MAX_CANDIDATES);
    all
}

/// Builds the trail of `value`, unless it is mentioned too often, or only in the failing program's own log.
fn follow(run: &ParsedRun<'_>, outputs: &[NodeOutput], value: &str) -> Option<Trail> {
    let failed = run.failure.node;
    let mut mentions: Vec<_> =
        outputs.iter().filter(|output| values::find(&output.text, value).is_some()).collect();
    mentions.order_by_key(|output| output.event);
    // Drop the failing program's final log entries, which report the failure and so repeat the headline.
    while mentions.pop_if(|last| last.node == failed && last.transfer.is_none()).is_some() {}
    if !(1..=MAX_MENTIONS).contains(&mentions.len()) {
        return None;
    }
    // Ignore the final reads when choosing the suspected faults: they reveal that the value is wrong, but not when it
    // went wrong. A read is a message to the failing client, or an answer that lists similar values too.
    let is_read = |output: &NodeOutput| {
        let Some(transfer) = output.transfer else { return false };
        transfer.to == failed || transfer.request.is_some() && values::has_sibling(&output.text, value)
    };
    let final_reads = mentions.iter().rev().take_while(|output| is_read(output)).count();
    let suspects = suspects::of_value(run, outputs, &mentions[..mentions.len() - final_reads], value);
    Some(Trail {
        value: Some(value.to_owned()),
        rows: rows(run, outputs, &mentions, &suspects, Some(value)),
        ..Trail::default()
    })
}
