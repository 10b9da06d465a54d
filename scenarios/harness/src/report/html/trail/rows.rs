//! Builds the table rows that show what happened to a value, and chooses those that are visible when the report opens.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use stormglass_checker::Sort;

use super::actions::NodeOutput;
use super::suspects::SuspectedFault;
use super::values::find;
use crate::report::html::steps::describe_fault;
use crate::report::html::words::{cut, time};
use crate::report::html::{ParsedRun, Span};
use crate::support::LogLevel;

/// The maximum number of rows that are visible when the report opens; about one screenful.
const SHOWN: usize = 17;

/// The maximum length of a row, in characters.
const MAX_TEXT: usize = 400;
/// If more than this many characters precede the traced value in a row, they are abbreviated.
const MAX_LEAD: usize = 80;

/// A node's last step before a fault needs this many bytes of text, which skips messages such as handshake replies.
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

/// Builds the rows of a value's trail in the order of time: its `mentions`, which must be in that order too, the errors
/// that followed them, and each suspected fault with the last step before it.
pub(super) fn rows(
    run: &ParsedRun<'_>,
    outputs: &[NodeOutput],
    mentions: &[&NodeOutput],
    suspects: &[SuspectedFault<'_>],
    value: Option<&str>,
) -> Vec<Row> {
    let trace = run.trace;
    let row_of = |output| Row::of_output(run, output, value);
    let mut rows = BTreeMap::new();
    for (index, &mention) in mentions.iter().enumerate() {
        let request = mention.transfer.and_then(|transfer| transfer.request).map(|index| &outputs[index]);
        let is_echo =
            request.is_some_and(|request| value.and_then(|value| find(&request.text, value)).is_some());
        rows.insert(mention.event, rank_mention(row_of(mention), mentions, index, is_echo));
        // Also show the request of a reply if it has a remark. A delayed request, for example, explains a late reply.
        if let Some(row) = request.map(row_of)
            && !row.remarks.is_empty()
        {
            rows.entry(row.event).or_insert(row);
        }
    }
    // An error just after a mention is probably related, although a stack trace rarely contains the value itself.
    let mut seen_errors = BTreeSet::new();
    for error in
        outputs.iter().filter(|output| output.level >= LogLevel::Error && output.node != run.failure.node)
    {
        let follows_mention = mentions.iter().any(|mention| {
            let gap = trace.at(error.event).abs_diff(trace.at(mention.event));
            mention.node == error.node && mention.event < error.event && gap <= ERROR_GAP
        });
        if follows_mention && seen_errors.insert(&error.text) {
            rows.entry(error.event).or_insert_with(|| row_of(error));
        }
    }
    for &SuspectedFault { fault, node, .. } in suspects {
        let event_before_fault =
            |output: &NodeOutput| output.event_on(node).filter(|event| *event < fault.first);
        let earlier = outputs.iter().filter(|output| event_before_fault(output).is_some());
        let steps = earlier.filter(|output| output.text.len() >= MIN_STEP);
        if let Some(step) = steps.max_by_key(|output| event_before_fault(output)) {
            let row = rows.entry(step.event).or_insert_with(|| row_of(step));
            row.rank = RowRank::LastStep;
            row.remarks.push(format!("last event of {} before the fault", trace.name_of(node)));
            row.remarks.dedup();
        }
        let row = Row::of_fault(run, fault);
        rows.insert(fault.first, Row { text: cut(&row.text, MAX_TEXT), ..row });
    }
    // Show the highest ranks first, and within a rank the rows nearest to a suspected fault.
    let mut rows: Vec<_> = rows.into_values().collect();
    let distance =
        |row: &Row| suspects.iter().map(|suspect| trace.at(suspect.fault.first).abs_diff(row.at)).min();
    rows.order_by_key(|row| (Reverse(row.rank), distance(row)));
    for row in rows.iter_mut().take(SHOWN) {
        row.is_shown = true;
    }
    rows.order_by_key(|row| row.event);
    rows
}

/// Ranks the `row` of `mentions[index]`, and adds a remark if other mentions are equal to it.
fn rank_mention(mut row: Row, mentions: &[&NodeOutput], index: usize, is_echo: bool) -> Row {
    let is_same = |other: &NodeOutput| {
        other.node == row.node
            && other.text == mentions[index].text
            && other.transfer.map(|transfer| transfer.to) == row.to
    };
    let earlier = mentions[..index].iter().filter(|other| is_same(other)).count();
    let total = mentions.iter().filter(|other| is_same(other)).count();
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
    if total > 1 {
        row.remarks.push(format!("{} of {total} times", earlier + 1));
    }
    row
}

impl Row {
    pub(super) fn new(run: &ParsedRun<'_>, event: usize, node: usize, rank: RowRank, text: String) -> Row {
        let (at, level) = (run.trace.at(event), LogLevel::Info);
        Row { at, event, node, to: None, text, remarks: Vec::new(), is_shown: false, level, rank }
    }

    pub(super) fn of_fault(run: &ParsedRun<'_>, fault: &Span) -> Row {
        Row::new(run, fault.first, fault.node, RowRank::Fault, describe_fault(run, fault))
    }

    /// Returns a row for each fault in the same order, but only the first of those with equal texts.
    pub(super) fn of_distinct_faults(run: &ParsedRun<'_>, faults: &[&Span]) -> Vec<Row> {
        let mut rows: Vec<_> = faults.iter().map(|fault| Row::of_fault(run, fault)).collect();
        let mut seen = BTreeSet::new();
        rows.retain(|row| seen.insert(row.text.clone()));
        rows
    }

    fn of_output(run: &ParsedRun<'_>, output: &NodeOutput, value: Option<&str>) -> Row {
        let at = run.trace.at(output.event);
        let fate = output.transfer.and_then(|transfer| match transfer.arrived {
            None => Some("never arrived".to_owned()),
            Some(_) if transfer.is_rejected => Some("the receiver had closed the connection".to_owned()),
            Some(event) => {
                let delay = run.trace.at(event).saturating_sub(at);
                (delay >= LATE).then(|| format!("arrived {} later", time(delay)))
            }
        });
        Row {
            to: output.transfer.map(|transfer| transfer.to),
            remarks: fate.into_iter().collect(),
            level: output.level,
            ..Row::new(run, output.event, output.node, RowRank::Mention, excerpt(&output.text, value))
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
