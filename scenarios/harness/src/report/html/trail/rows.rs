//! Builds the table rows that show what happened to a value, and chooses those that are visible when the report opens.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use stormglass_checker::Sort;

use super::actions::NodeOutput;
use super::suspects::SuspectedFault;
use super::values::find;
use crate::report::html::ParsedRun;
use crate::report::html::steps::describe_fault;
use crate::report::html::words::{cut, time};
use crate::support::LogLevel;

/// The maximum number of rows that are visible when the report opens; about one screenful.
const SHOWN: usize = 17;

/// The maximum length of a row, in characters.
const MAX_TEXT: usize = 400;
/// If more than this many characters precede the traced value in a row, they are abbreviated.
const MAX_LEAD: usize = 80;

/// The minimum text length, in bytes, for an action to be shown as a node's last step before a
/// fault. This skips uninformative messages such as handshake replies.
const MIN_STEP: usize = 4;

/// An error that a node logs within this many nanoseconds of mentioning a value is attributed to that value.
const ERROR_GAP: u64 = 10_000_000;

/// A message is marked as late if its delivery takes at least this many nanoseconds.
const LATE: u64 = 200_000_000;

#[derive(Serialize)]
pub(in crate::report) struct Row {
    pub(in crate::report) at: u64,
    pub(in crate::report) node: usize,
    /// The receiving node, or `None` if the row is not a message.
    pub(in crate::report) to: Option<usize>,
    pub(in crate::report) text: String,
    pub(in crate::report) remarks: Vec<String>,
    pub(in crate::report) is_shown: bool,
    #[serde(skip)]
    pub(in crate::report) event: usize,
    pub(super) level: LogLevel,
    pub(super) rank: RowRank,
}

/// Why a row is in a trail, from the least important reason to the most important one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum RowRank {
    /// The row repeats the text of an earlier row from the same node.
    Repetition,
    /// The row is a reply that repeats the value from its request.
    Echo,
    Mention,
    /// The row has disk operations and messages of a server.
    Step,
    /// The row is the value's first or last mention, or a lost, late or duplicated message.
    Notable,
    /// The row is the last thing that a node did before a suspected fault.
    LastStep,
    Fault,
    /// The last copy of the value on a server, or the last durable one, is removed.
    Removal,
    Operation,
    /// The row is an operation that shows the anomaly.
    Contradiction,
}

/// Builds the rows of a trail in chronological order. `mentions` must be in that order too.
pub(super) fn rows(
    run: &ParsedRun<'_>,
    actions: &[NodeOutput],
    mentions: &[&NodeOutput],
    suspects: &[SuspectedFault<'_>],
    value: Option<&str>,
) -> Vec<Row> {
    let at = |event: usize| run.trace.events[event].at;
    let mut rows = BTreeMap::new();
    for (index, mention) in mentions.iter().enumerate() {
        let mut row = Row::of(run, mention, value);
        let is_same = |other: &&&NodeOutput| {
            other.node == mention.node
                && other.text == mention.text
                && other.transfer.map(|transfer| transfer.to) == row.to
        };
        let earlier = mentions[..index].iter().filter(is_same).count();
        let total = mentions.iter().filter(is_same).count();
        let request = mention.transfer.and_then(|transfer| transfer.request);
        let is_echo =
            request.zip(value).is_some_and(|(action, value)| find(&actions[action].text, value).is_some());
        // A message that is sent twice may be a retry, and is notable. Further copies and repeated log lines are not.
        row.rank = match earlier {
            _ if index == 0 || index + 1 == mentions.len() => RowRank::Notable,
            2.. => RowRank::Repetition,
            _ if !row.remarks.is_empty() => RowRank::Notable,
            _ if is_echo => RowRank::Echo,
            _ if total > 1 && row.to.is_some() => RowRank::Notable,
            1 => RowRank::Repetition,
            0 => RowRank::Mention,
        };
        row.remarks.extend((total > 1).then(|| format!("{} of {total} times", earlier + 1)));
        rows.insert(mention.event, row);
        // If this is a reply, also show its request if that has a remark. A delayed request, for
        // example, explains a late reply.
        let request = request.map(|request| Row::of(run, &actions[request], value));
        if let Some(request) = request.filter(|request| !request.remarks.is_empty()) {
            rows.entry(request.event).or_insert(request);
        }
    }
    // Add errors that a node logged just after mentioning the value. They are probably related,
    // although a stack trace rarely contains the value itself.
    let mut errors = BTreeSet::new();
    for error in
        actions.iter().filter(|action| action.level >= LogLevel::Error && action.node != run.past.node)
    {
        let is_near = |event: usize| event < error.event && at(error.event).abs_diff(at(event)) <= ERROR_GAP;
        if mentions.iter().any(|mention| mention.node == error.node && is_near(mention.event))
            && errors.insert(&error.text)
        {
            rows.entry(error.event).or_insert_with(|| Row::of(run, error, value));
        }
    }
    for SuspectedFault { fault, node, .. } in suspects {
        let before = |action: &&NodeOutput| action.event_on(*node).filter(|event| *event < fault.first);
        let steps = actions.iter().filter(|action| action.text.len() >= MIN_STEP && before(action).is_some());
        if let Some(step) = steps.max_by_key(before) {
            let row = rows.entry(step.event).or_insert_with(|| Row::of(run, step, value));
            row.rank = RowRank::LastStep;
            row.remarks.push(format!("last event of {} before the fault", run.trace.called(*node)));
            row.remarks.dedup();
        }
        let text = describe_fault(run, fault);
        let action =
            NodeOutput { event: fault.first, node: fault.node, text, level: LogLevel::Info, transfer: None };
        rows.insert(fault.first, Row { rank: RowRank::Fault, ..Row::of(run, &action, None) });
    }
    let mut rows: Vec<_> = rows.into_values().collect();
    let distance = |row: &Row| suspects.iter().map(|suspect| at(suspect.fault.first).abs_diff(row.at)).min();
    rows.order_by_key(|row| (Reverse(row.rank), distance(row)));
    for row in rows.iter_mut().take(SHOWN) {
        row.is_shown = true;
    }
    rows.order_by_key(|row| row.event);
    rows
}

impl Row {
    pub(super) fn new(run: &ParsedRun<'_>, event: usize, node: usize, rank: RowRank, text: String) -> Row {
        let at = run.trace.events[event].at;
        Row {
            at,
            event,
            node,
            to: None,
            text,
            remarks: Vec::new(),
            is_shown: false,
            level: LogLevel::Info,
            rank,
        }
    }

    fn of(run: &ParsedRun<'_>, action: &NodeOutput, value: Option<&str>) -> Row {
        let at = run.trace.events[action.event].at;
        let fate = action.transfer.and_then(|transfer| match transfer.arrived {
            None => Some("never arrived".to_owned()),
            Some(_) if transfer.is_rejected => Some("the receiver had closed the connection".to_owned()),
            Some(event) => {
                let delay = run.trace.events[event].at.saturating_sub(at);
                (delay >= LATE).then(|| format!("arrived {} later", time(delay)))
            }
        });
        Row {
            to: action.transfer.map(|transfer| transfer.to),
            remarks: fate.into_iter().collect(),
            level: action.level,
            ..Row::new(run, action.event, action.node, RowRank::Mention, excerpt(&action.text, value))
        }
    }
}

/// Shortens `text` for display, keeping its beginning and the part that contains `value`.
fn excerpt(text: &str, value: Option<&str>) -> String {
    let lead = &text[..value.and_then(|value| find(text, value)).unwrap_or(0)];
    match lead.char_indices().nth_back(MAX_LEAD / 4) {
        Some((start, _)) if lead.chars().count() > MAX_LEAD => {
            format!("{} {}", cut(lead, MAX_LEAD / 2), cut(&text[start..], MAX_TEXT))
        }
        _ => cut(text, MAX_TEXT),
    }
}
