//! Follows the values of a failed assertion through the logs and messages of all nodes.
//!
//! A *trail* lists where one value was mentioned, the faults that probably disrupted its processing, and the
//! last step before each of those faults. It is a heuristic, and never affects a verdict. For a violated history,
//! [`disputed`] builds a trail from its operations and from the copies of the value that they disagree about. For a
//! server that fails by itself, [`ending`] shows what led to that.

mod actions;
mod copies;
mod disputed;
mod duplicates;
mod ending;
mod operations;
mod rows;
mod server;
mod suspects;
mod values;

use serde::Serialize;
use stormglass_checker::Sort;

use self::actions::{MessageTransfer, NodeOutput, actions};
pub(super) use self::disputed::disputed_trail;
pub(super) use self::ending::ending_trail;
pub(super) use self::operations::answering_server;
pub(super) use self::rows::Row;
use self::rows::rows;
use super::{LogEntry, ParsedRun, SegmentRole};
use crate::outcome::{FailureSignature, Verdict};

/// The maximum number of values to search for in logs and messages.
const MAX_CANDIDATES: usize = 40;
/// The maximum number of values for which the report shows a trail.
const MAX_TRAILS: usize = 10;

/// A word that is mentioned more often than this is too common to be an identifier.
const MAX_MENTIONS: usize = 500;

/// If a failed client has no error message that names a value, values are taken from this many of
/// its last log entries.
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
    /// The value being followed. If the failure names no value, this is `None` and the trail shows
    /// only the last faults.
    pub(super) value: Option<String>,
    pub(super) rows: Vec<Row>,
    /// The heading, unless the subject is a named value.
    pub(super) title: Option<String>,
    /// Whether the value was found in a message or a file.
    pub(super) has_copies: bool,
    /// An explanation of why the value was not found in messages or files.
    pub(super) note: Option<String>,
}

/// Returns a trail for each value in the failure messages that can be traced through the run, the
/// most promising one first.
pub(super) fn trails(run: &ParsedRun<'_>, logs: &[LogEntry], identities: &[FailureSignature]) -> Vec<Trail> {
    let candidates = candidates(run, logs, identities);
    let is_of_client = is_failure_of_client(run, identities);
    if candidates.is_empty() && !is_of_client {
        return Vec::new();
    }
    let actions = actions(run, logs);
    let found = candidates.into_iter().filter_map(|value| follow(run, &actions, value));
    let mut trails: Vec<_> = found.take(MAX_TRAILS).collect();
    if trails.is_empty() && is_of_client {
        // No value could be followed, so show only the last faults and the steps before them.
        let rows = rows(run, &actions, &[], &suspects::latest(run), None);
        trails.extend((!rows.is_empty()).then_some(Trail { rows, ..Trail::default() }));
    }
    trails
}

/// Returns whether the failure was reported by a client: a test runner, or a program that has not
/// answered any request from another node.
pub(super) fn is_failure_of_client(run: &ParsedRun<'_>, identities: &[FailureSignature]) -> bool {
    let serves = || {
        run.messages
            .all
            .iter()
            .any(|msg| msg.from == run.past.node && msg.is_answer && msg.role == SegmentRole::Data)
    };
    match identities.first() {
        Some(FailureSignature::Test { .. }) => true,
        Some(FailureSignature::Exit { .. } | FailureSignature::Assertion { .. }) => !serves(),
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
        let lines = logs.iter().rev().filter(|entry| entry.node == run.past.node).take(LAST_LINES);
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
        | FailureSignature::Check { verdict: Verdict::Safety, .. } => {
            values::words(witness).filter(|word| word.len() > 4 && values::is_id(word)).collect()
        }
        _ => Vec::new(),
    };
    let lists: Vec<Vec<&str>> = identities.iter().map(of_identity).collect();
    let mut all = Vec::new();
    for value in (0..MAX_CANDIDATES).flat_map(|rank| lists.iter().filter_map(move |list| list.get(rank))) {
        if all.len() < MAX_CANDIDATES && !all.contains(value) && run.trace.node(value).is_none() {
            all.push(*value);
        }
    }
    all
}

/// Builds the trail of `value`. Returns `None` if it is mentioned too often, or nowhere except in
/// the failing program's own log.
fn follow(run: &ParsedRun<'_>, actions: &[NodeOutput], value: &str) -> Option<Trail> {
    let failed = run.past.node;
    let mut mentions: Vec<_> =
        actions.iter().filter(|action| values::find(&action.text, value).is_some()).collect();
    mentions.order_by_key(|action| action.event);
    // Drop the failing program's final log entries, which report the failure and so repeat the
    // headline.
    while mentions.pop_if(|last| last.node == failed && last.transfer.is_none()).is_some() {}
    if !(1..=MAX_MENTIONS).contains(&mentions.len()) {
        return None;
    }
    // Ignore the final reads when choosing which faults to suspect: they reveal that the value is
    // wrong, but not when it went wrong.
    let is_read = |action: &&&NodeOutput| {
        let is_listing = |transfer: MessageTransfer| {
            transfer.request.is_some() && values::has_sibling(&action.text, value)
        };
        action.transfer.is_some_and(|transfer| transfer.to == failed || is_listing(transfer))
    };
    let work = &mentions[..mentions.len() - mentions.iter().rev().take_while(is_read).count()];
    let suspects = suspects::of_value(run, actions, work, value);
    Some(Trail {
        value: Some(value.to_owned()),
        rows: rows(run, actions, &mentions, &suspects, Some(value)),
        ..Trail::default()
    })
}
