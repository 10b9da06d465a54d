//! Builds a report's rows for the return of an older value, which a wrong read has found in place of the disputed one. A
//! request with it that is repeated or late overwrites the newer value.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use super::copies::ValueCopies;
use super::operations::has_content;
use super::rows::{Row, RowRank};
use super::values;
use crate::report::html::words::time;
use crate::report::html::{ParsedRun, TracedMessage};
use crate::report::with_aliases;

/// A shorter id, or a number with fewer digits, could occur in any message by chance.
const MIN_LENGTH: usize = 6;
const MIN_DIGITS: usize = 9;

/// Returns a row for each request with the value `older` that reaches a server during the events `period`, after the
/// disputed value has. Replication sends both values, or sends the older one to a server that lacks the newer.
pub(super) fn late_requests(
    run: &ParsedRun<'_>,
    copies: &ValueCopies<'_>,
    servers: &BTreeSet<usize>,
    older: &str,
    period: &RangeInclusive<usize>,
) -> Vec<Row> {
    let is_long_number = older.len() >= MIN_DIGITS && older.bytes().all(|byte| byte.is_ascii_digit());
    if !is_long_number && (older.len() < MIN_LENGTH || !values::is_id(older)) {
        return Vec::new();
    }
    let carries_older = |message: &&TracedMessage| {
        has_content(message)
            && !message.is_answer
            && servers.contains(&message.to)
            && copies.messages.iter().all(|newer| newer.sent != message.sent)
            && values::find(&run.trace.detail(message.sent).payload, older).is_some()
    };
    let requests = distinct_requests(run, run.messages.all.iter().filter(carries_older));
    let row = |request: &SentRequest| {
        let arrived = request.arrived.filter(|event| period.contains(event))?;
        let mut newer = copies.messages.iter().filter(|newer| newer.to == request.to);
        newer.find(|newer| newer.arrived.is_some_and(|event| event < arrived))?;
        let sender = run.trace.name_of(request.from);
        let alike = requests.iter().filter(|other| (other.from, other.to) == (request.from, request.to));
        let times = Vec::from_iter(alike.map(|other| time(run.trace.at(other.sent))));
        let remark = match &times[..] {
            [first, .., last] => {
                format!("{sender} has repeated this request: it sent it at {first} and at {last}")
            }
            _ => format!("{sender} had sent it at {}", times.concat()),
        };
        let text = format!("receives the older {} from {sender}, after {}", with_aliases(older), copies.name);
        Some(Row { remarks: vec![remark], ..Row::new(run, arrived, request.to, RowRank::Removal, text) })
    };
    requests.iter().filter_map(row).collect()
}

/// What a program has sent once, however often TCP has transmitted it.
struct SentRequest {
    from: usize,
    to: usize,
    /// The port and the sequence number of a TCP segment.
    segment: Option<[u64; 2]>,
    sent: usize,
    arrived: Option<usize>,
}

fn distinct_requests<'a>(
    run: &ParsedRun<'_>,
    messages: impl Iterator<Item = &'a TracedMessage>,
) -> Vec<SentRequest> {
    let mut requests: Vec<SentRequest> = Vec::new();
    for &TracedMessage { from, to, sent, arrived, .. } in messages {
        let detail = run.trace.detail(sent);
        let segment = detail.seq.map(|seq| [detail.from_port, seq]);
        match requests.iter_mut().find(|it| segment.is_some() && (it.from, it.segment) == (from, segment)) {
            Some(known) => known.arrived = known.arrived.into_iter().chain(arrived).min(),
            None => requests.push(SentRequest { from, to, segment, sent, arrived }),
        }
    }
    requests
}
