//! Builds a report's rows for the return of an older value, which a wrong read has found in place of the disputed one. A
//! request with it that is repeated or late overwrites the newer value.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use super::copies::ValueCopies;
use super::operations::has_content;
use super::rows::{Row, RowRank};
use super::values;
use crate::report::html::words::time;
use crate::report::html::{MessageRole, ParsedRun, TracedMessage};
use crate::report::with_aliases;

/// A shorter value could occur in any message by chance.
const MIN_LENGTH: usize = 6;

/// Returns a row for each request with the value `older` that reaches a server during the events `period`, after the
/// disputed value has. Replication sends both values, or sends the older one to a server that lacks the newer.
pub(super) fn late_requests(
    run: &ParsedRun<'_>,
    copies: &ValueCopies<'_>,
    servers: &BTreeSet<usize>,
    older: &str,
    period: &RangeInclusive<usize>,
) -> Vec<Row> {
    if older.len() < MIN_LENGTH || !values::is_id(older) {
        return Vec::new();
    }
    let carries_older = |message: &&TracedMessage| {
        let is_request = has_content(message) && !message.is_answer && message.role != MessageRole::Resent;
        is_request
            && servers.contains(&message.to)
            && copies.messages.iter().all(|newer| newer.sent != message.sent)
            && values::find(&run.trace.detail(message.sent).payload, older).is_some()
    };
    let requests = Vec::from_iter(run.messages.all.iter().filter(carries_older));
    let row = |request: &&TracedMessage| {
        let arrived = request.arrived.filter(|event| period.contains(event))?;
        copies
            .messages
            .iter()
            .find(|newer| newer.to == request.to && newer.arrived.is_some_and(|at| at < arrived))?;
        let sender = run.trace.name_of(request.from);
        let first = requests.iter().find(|other| other.from == request.from)?;
        let sent_at = time(run.trace.at(first.sent));
        let remark = match first.sent == request.sent {
            true => format!("{sender} had sent it at {sent_at}"),
            false => format!("{sender} repeats its request of {sent_at}"),
        };
        let text = format!("receives the older {} from {sender}, after {}", with_aliases(older), copies.name);
        Some(Row { remarks: vec![remark], ..Row::new(run, arrived, request.to, RowRank::Removal, text) })
    };
    requests.iter().filter_map(row).collect()
}
