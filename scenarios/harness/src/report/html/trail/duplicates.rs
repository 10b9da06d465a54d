//! Builds a report's rows for the events that may explain why a read returned one value twice.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_checker::Sort;

use super::copies::{ValueCopies, file_name};
use super::rows::{Row, RowRank};
use crate::report::html::trace::TraceEvent;
use crate::report::html::{EventKind, MessageRole, ParsedRun};

/// Returns rows for the possible causes before the event `read`: first a client's last retry, then the events on
/// `reader`, the server that answered the read, and then those on other servers.
pub(super) fn duplications(
    run: &ParsedRun<'_>,
    copies: &ValueCopies<'_>,
    servers: &BTreeSet<usize>,
    read: usize,
    reader: Option<usize>,
) -> Vec<Row> {
    let SecondArrivals { requests, transfers } = second_arrivals(run, copies, servers);
    let mut rows = second_writes(run, copies);
    rows.extend(restarts_with_two_files(run, copies));
    rows.extend(transfers);
    rows.order_by_key(|row| Some(row.node) != reader);
    // Earlier repetitions of a request were probably refused or redirected.
    let request = requests.into_iter().rfind(|row| row.event < read);
    request.into_iter().chain(rows).filter(|row| row.event < read).collect()
}

struct SecondArrivals {
    /// The requests that clients have repeated.
    requests: Vec<Row>,
    /// The second message with the value that has reached each server from another one.
    transfers: Vec<Row>,
}

fn second_arrivals(
    run: &ParsedRun<'_>,
    copies: &ValueCopies<'_>,
    servers: &BTreeSet<usize>,
) -> SecondArrivals {
    let mut arrivals: Vec<_> =
        copies.messages.iter().filter(|msg| servers.contains(&msg.to) && msg.from != msg.to).collect();
    arrivals.order_by_key(|msg| msg.arrived);
    let (mut requests, mut transfers) = (Vec::new(), Vec::new());
    let mut connections = BTreeSet::new();
    let mut counts = BTreeMap::<Option<usize>, usize>::new();
    for message in arrivals {
        let Some(arrived) = message.arrived else { continue };
        let detail = run.trace.detail(message.sent);
        // TCP discards a segment that it already has.
        let is_first = connections.insert((message.from, message.to, detail.from_port));
        if !is_first && detail.seq.is_some() && (message.role == MessageRole::Resent || message.is_copy) {
            continue;
        }
        let is_request = !servers.contains(&message.from);
        // Requests of clients are counted over all servers, and messages between servers for each receiver.
        let count = counts.entry((!is_request).then_some(message.to)).or_default();
        *count += 1;
        let text = format!("receives {} from {}", copies.name, run.trace.name_of(message.from));
        let row = |remark: &str| {
            let remark = if message.is_copy { "the network has duplicated the message" } else { remark };
            Row {
                remarks: vec![remark.to_owned()],
                ..Row::new(run, arrived, message.to, RowRank::Notable, text)
            }
        };
        match *count {
            2.. if is_request => requests.push(row("the client has sent it again")),
            2 => transfers.push(row("for the second time")),
            _ => {}
        }
    }
    SecondArrivals { requests, transfers }
}

fn second_writes(run: &ParsedRun<'_>, copies: &ValueCopies<'_>) -> Vec<Row> {
    // A single write may store the value several times, so the first match sets the normal number of copies.
    let usual = copies.files.first().map_or(1, |first| first.copies);
    let mut rows: Vec<Row> = Vec::new();
    for file in copies.files.iter().filter(|file| file.copies > usual) {
        if rows.iter().all(|row| row.node != file.node) {
            let text = format!("writes {} to {} a second time", copies.name, file_name(file));
            rows.push(Row::new(run, file.event, file.node, RowRank::Notable, text));
        }
    }
    rows
}

/// Returns the last restart of each server that may have loaded the value twice, as from a snapshot and a log.
fn restarts_with_two_files(run: &ParsedRun<'_>, copies: &ValueCopies<'_>) -> impl Iterator<Item = Row> {
    let mut rows = BTreeMap::new();
    for (event, &TraceEvent { node, .. }) in run.trace.of_kind(EventKind::Node) {
        if event < run.failure.event
            && run.trace.detail(event).what == "restart"
            && let [one, other, ..] = copies.files_at(node, event).into_values().collect::<Vec<_>>()[..]
        {
            let text =
                format!("restarts with {} in both {} and {}", copies.name, file_name(one), file_name(other));
            rows.insert(node, Row::new(run, event, node, RowRank::Notable, text));
        }
    }
    rows.into_values()
}
