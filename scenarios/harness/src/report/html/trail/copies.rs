//! Builds the rows of a report that tell in which messages and files the value behind a violated history was found, and
//! what removed it from a file.
//!
//! Compression and encryption hide bytes, so no sentence here says that a server lacks the value.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_checker::Sort;

use super::rows::{Row, RowRank};
use crate::report::html::trace::ValueMatch;
use crate::report::html::words::list;
use crate::report::html::{EventKind, ParsedRun, SegmentRole, TracedMessage};

const NO_OTHER: &str = "it is found in no other file there";

/// The phrase for a value that vanished when a deleted file was closed. Such a row does not name the fault behind it.
pub(super) const LOST_WITH_UNLINKED: &str = "is lost with the unlinked";

/// The files of one server that have the value, by inode.
type ValueFiles<'a> = BTreeMap<u64, &'a ValueMatch>;

/// The messages and files in which the value was found.
pub(super) struct ValueCopies<'a> {
    run: &'a ParsedRun<'a>,
    /// The value as the report calls it.
    pub(super) name: &'a str,
    pub(super) messages: Vec<&'a TracedMessage>,
    pub(super) files: Vec<&'a ValueMatch>,
}

/// The disk operation that has changed a file.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum DiskChange {
    Wipe,
    PowerLoss,
    Rename,
    Deletion,
    Truncation,
    Write,
    Sync,
    Unknown,
}

impl<'a> ValueCopies<'a> {
    /// Collects the matches from `since` on, the time at which the value was written. An earlier match is a
    /// coincidence.
    pub(super) fn of(run: &'a ParsedRun<'a>, name: &'a str, since: u64) -> ValueCopies<'a> {
        // The times of a history are slightly ahead of those of the trace.
        let is_early = |found: &&ValueMatch| run.trace.events[found.event].at < since.saturating_sub(1000);
        let all = &run.trace.value_matches;
        let early: BTreeSet<_> = all.iter().filter(is_early).map(|found| (found.node, found.inode)).collect();
        let in_files = all.iter().filter(|found| found.inode.is_some());
        let files = in_files.filter(|found| !early.contains(&(found.node, found.inode))).collect();
        let in_messages = all.iter().filter(|found| found.inode.is_none() && !is_early(found));
        let sends: BTreeSet<_> = in_messages.map(|found| found.event).collect();
        let messages = run.messages.all.iter().filter(|msg| sends.contains(&msg.sent)).collect();
        ValueCopies { run, name, messages, files }
    }

    pub(super) fn files_at(&self, node: usize, event: usize) -> ValueFiles<'a> {
        let mut files = ValueFiles::new();
        for found in self.files.iter().filter(|found| found.node == node && found.event < event) {
            apply(&mut files, found);
        }
        files
    }

    /// Describes which nodes have a copy at an event, and whether it is durable. Returns `None` if the value was never
    /// found in any file.
    pub(super) fn census(&self, event: usize, servers: &BTreeSet<usize>) -> Option<String> {
        self.files.first()?;
        let (mut durable, mut volatile, mut received) = (Vec::new(), Vec::new(), Vec::new());
        for (node, name) in self.run.trace.nodes.iter().enumerate() {
            match self.files_at(node, event) {
                files if is_durable(&files) => durable.push(name.as_str()),
                files if !files.is_empty() => volatile.push(name.as_str()),
                _ if self.messages.iter().any(|msg| {
                    msg.to == node
                        && servers.contains(&msg.from)
                        && servers.contains(&node)
                        && msg.arrived.is_some_and(|at| at < event)
                }) =>
                {
                    received.push(name.as_str())
                }
                _ => {}
            }
        }
        let mut text = match durable.len() {
            0 => "no durable copy found".to_owned(),
            1 => format!("1 durable copy found, on {}", durable[0]),
            count => format!("{count} durable copies found, on {}", list(&durable)),
        };
        text.extend((!volatile.is_empty()).then(|| format!("; not yet durable on {}", list(&volatile))));
        text.extend(
            (!received.is_empty()).then(|| format!("; received but found in no file on {}", list(&received))),
        );
        Some(text)
    }

    /// Says what has been found of the value on a server up to an event.
    pub(super) fn state_of(&self, node: usize, event: usize) -> Option<String> {
        let (name, server) = (self.name, self.run.trace.called(node));
        if let Some(file) = self.files_at(node, event).values().next() {
            Some(format!("{name} is in {server}'s {}", file_name(file)))
        } else if self.files.iter().any(|found| found.node == node && found.event < event) {
            Some(format!("{name} is no longer found in {server}'s files"))
        } else if self.messages.iter().any(|msg| msg.to == node && msg.arrived.is_some_and(|at| at < event)) {
            Some(format!("{name} had reached {server}"))
        } else if !self.files.is_empty() {
            Some(format!("{name} was not found on {server} until then"))
        } else {
            self.messages.first().map(|_| format!("{name} was found in no message that had reached {server}"))
        }
    }

    /// Returns a row for the first arrival and the first loss on each link to one of `servers`.
    pub(super) fn transfers(&self, servers: &BTreeSet<usize>) -> Vec<Row> {
        let ValueCopies { run, name, .. } = self;
        let mut messages: Vec<_> = self.messages.iter().filter(|msg| servers.contains(&msg.to)).collect();
        messages.order_by_key(|msg| msg.arrived.unwrap_or(msg.sent));
        let (mut links, mut reached, mut rows) = (BTreeSet::new(), BTreeSet::new(), Vec::new());
        for message in messages {
            let [from, to] = [message.from, message.to].map(|node| run.trace.called(node));
            let is_request = !servers.contains(&message.from);
            let event = message.arrived.unwrap_or(message.sent);
            let is_stored = !self.files_at(message.to, event).is_empty();
            // After a server has lost its last copy, the next arrival counts as a first one again.
            let removed_at = self
                .files
                .iter()
                .rfind(|found| !is_stored && found.node == message.to && found.event < event)
                .map(|found| found.event);
            let is_new = links.insert((from, to, message.arrived.is_some(), removed_at));
            let is_retry =
                is_request && !is_new && message.role != SegmentRole::Resent && message.arrived.is_some();
            if !is_new && !is_retry {
                continue;
            }
            if let Some(arrived) = message.arrived {
                let rank = match is_request {
                    // Another process of the same node, such as a gateway, has passed it on.
                    _ if from == to && rows.iter().any(|row: &Row| row.node == message.to) => {
                        RowRank::Repetition
                    }
                    // A server that does nothing else with a request has probably redirected it.
                    true => RowRank::Mention,
                    false if !is_stored && reached.insert((to, removed_at)) => RowRank::Notable,
                    false => RowRank::Repetition,
                };
                let again = if is_retry { " again" } else { "" };
                rows.push(Row::new(
                    run,
                    arrived,
                    message.to,
                    rank,
                    format!("receives {name}{again} from {from}"),
                ));
            } else if let Some(loss) = message.lost.as_ref()
                && !is_stored
                && !reached.contains(&(to, removed_at))
            {
                let fate = match &*loss.why {
                    "Partition" | "CutInFlight" => "but the link is cut",
                    "NodeDown" => "which is down",
                    _ => "but the message is lost",
                };
                rows.push(Row::new(
                    run,
                    // The fault may have begun while the message was in flight.
                    loss.at,
                    message.from,
                    RowRank::Notable,
                    format!("sends {name} to {to}, {fate}"),
                ));
            }
        }
        rows
    }

    /// Returns a row for each change of a file that has the value.
    pub(super) fn changes(&self) -> Vec<Row> {
        let (mut disks, mut rows) = (BTreeMap::<usize, ValueFiles<'_>>::new(), Vec::new());
        let mut unlinked = BTreeSet::new();
        for together in self.files.chunk_by(|one, next| (one.event, one.node) == (next.event, next.node)) {
            let files = disks.entry(together[0].node).or_default();
            let before = files.clone();
            for file in together.iter() {
                apply(files, file);
            }
            let is_orphan =
                |found: &&&ValueMatch| found.unlinked != 0 && unlinked.insert((found.node, found.inode));
            rows.extend(together.iter().filter(is_orphan).filter_map(|found| self.unlinking(found, files)));
            match self.cause(together[0]) {
                DiskChange::PowerLoss => rows.extend(self.power_loss(together[0], &before, files)),
                _ => rows.extend(together.iter().filter_map(|file| self.change(file, &before, files))),
            }
        }
        rows
    }

    /// Returns a row for the rename or deletion that unlinked an open file, unless a linked file has the value too.
    fn unlinking(&self, file: &ValueMatch, files: &ValueFiles<'_>) -> Option<Row> {
        let trace = self.run.trace;
        let is_own = |event: &usize| {
            trace.events[*event].kind == EventKind::Disk && trace.events[*event].node == file.node
        };
        let row = (0..=file.event).rev().filter(is_own).find_map(|event| {
            let detail = Some(trace.detail(event))
                .filter(|detail| detail.path == file.path && detail.error.is_empty())?;
            let text = match &*detail.op {
                "rename_to" => {
                    format!("replaces {} by a rename, but keeps the old file open", file_name(file))
                }
                "remove_file" => format!("deletes {}, but keeps it open", file_name(file)),
                _ => return None,
            };
            Some(Row::new(self.run, event, file.node, RowRank::Removal, text))
        });
        if files.values().all(|found| found.unlinked != 0) { row } else { None }
    }

    /// Tells in one row what a power loss has done to all copies on a server.
    fn power_loss(&self, first: &ValueMatch, before: &ValueFiles<'_>, after: &ValueFiles<'_>) -> Option<Row> {
        let names = |files: &[&ValueMatch]| {
            files.iter().take(3).map(|found| file_name(found)).collect::<Vec<_>>().join(" and ")
        };
        let dropped: Vec<_> =
            before.iter().filter(|(inode, _)| !after.contains_key(inode)).map(|(_, found)| *found).collect();
        let (name, lost, kept) =
            (self.name, names(&dropped), names(&after.values().copied().collect::<Vec<_>>()));
        let row = |rank, text| Row::new(self.run, first.event, first.node, rank, text);
        if dropped.is_empty() {
            let text = format!("the bytes of {name} in {kept} survive the power loss");
            return (!after.is_empty() && !is_durable(before)).then(|| row(RowRank::Notable, text));
        }
        let text = if dropped.iter().all(|found| found.unlinked != 0) {
            format!("{name} {LOST_WITH_UNLINKED} {lost}")
        } else if dropped.iter().all(|found| found.synced == 0) {
            format!("the power loss drops the unsynced {name} from {lost}")
        } else if dropped.iter().all(|found| found.synced != 0 && found.durable == 0) {
            format!("the power loss drops {lost}, which had {name} but no durable directory entry")
        } else {
            format!("the power loss drops {name} from {lost}")
        };
        let rest =
            if after.is_empty() { NO_OTHER.to_owned() } else { format!("its bytes survive in {kept}") };
        let rank =
            if is_durable(before) && is_durable(after) { RowRank::Repetition } else { RowRank::Removal };
        Some(Row { remarks: vec![rest], ..row(rank, text) })
    }

    fn change(&self, file: &ValueMatch, before: &ValueFiles<'_>, after: &ValueFiles<'_>) -> Option<Row> {
        let (name, path, cause) = (self.name, file_name(file), self.cause(file));
        let path = if file.unlinked == 0 { path } else { format!("the unlinked {path}") };
        let row = |is_news, text| {
            Row::new(
                self.run,
                file.event,
                file.node,
                if is_news { RowRank::Notable } else { RowRank::Repetition },
                text,
            )
        };
        let Some(old) = before.get(&file.inode?) else {
            let text = format!("writes {name} to {path}{}", if file.durable == 0 { "" } else { " durably" });
            return (file.readable != 0).then(|| row(before.is_empty(), text));
        };
        // The value is no longer in the file.
        if file.readable == 0 {
            let is_last = after.is_empty() || is_durable(before) && !is_durable(after);
            let rest = match after.values().next() {
                None => NO_OTHER.to_owned(),
                Some(other) if is_durable(after) => format!("it is still in {}", file_name(other)),
                Some(other) => format!("the remaining copy, in {}, is not durable", file_name(other)),
            };
            let rank = match cause {
                _ if is_last => RowRank::Removal,
                // The remaining copy may be one that the server never reads.
                DiskChange::Rename | DiskChange::Truncation
                    if after.values().all(|found| found.path != old.path) =>
                {
                    RowRank::Notable
                }
                _ => RowRank::Repetition,
            };
            return Some(Row { rank, remarks: vec![rest], ..row(true, removal(cause, name, old)) });
        }
        let text = match cause {
            _ if file.synced <= old.synced && file.durable <= old.durable => return None,
            _ if file.unlinked != 0 => format!("syncs {path}"),
            _ if file.durable == 0 => format!("syncs {path}, whose directory entry is not durable yet"),
            _ if old.synced != 0 => format!("the directory entry of {path} becomes durable"),
            DiskChange::Sync if after.len() > 1 => format!("syncs the copy in {path}"),
            DiskChange::Sync => format!("syncs {path}"),
            _ => format!("the kernel writes {path} back"),
        };
        Some(row(!is_durable(before), text))
    }

    /// Finds the cause among the disk events that directly precede a match of the value.
    fn cause(&self, file: &ValueMatch) -> DiskChange {
        let trace = self.run.trace;
        let is_near = |index: &usize| {
            let event = &trace.events[*index];
            event.kind == EventKind::Disk
                && event.node == file.node
                && event.at == trace.events[file.event].at
        };
        let cause = |index| {
            let detail = trace.detail(index);
            match &*detail.op {
                "wipe" => DiskChange::Wipe,
                "power_loss" => DiskChange::PowerLoss,
                "sync_everything" => DiskChange::Sync,
                // A file may be truncated through a hard link, which has another path.
                "set_len" | "open"
                    if file.readable == 0
                        && index == file.event
                        && (detail.op == "set_len" || detail.message == "truncated") =>
                {
                    DiskChange::Truncation
                }
                _ if detail.path != file.path => DiskChange::Unknown,
                "sync_file" => DiskChange::Sync,
                _ if file.readable != 0 => DiskChange::Unknown,
                "rename_to" => DiskChange::Rename,
                "remove_file" => DiskChange::Deletion,
                "set_len" | "open" => DiskChange::Truncation,
                "write" => DiskChange::Write,
                _ => DiskChange::Unknown,
            }
        };
        // Of several causes, the one that `DiskChange` lists first wins.
        (0..=file.event).rev().take_while(is_near).map(cause).min().unwrap_or(DiskChange::Unknown)
    }
}

fn removal(cause: DiskChange, name: &str, file: &ValueMatch) -> String {
    let path = file_name(file);
    match cause {
        DiskChange::Wipe => format!("loses {path}, which had {name}, with its disk"),
        DiskChange::Rename => format!("replaces {path}, which had {name}, by a rename"),
        DiskChange::Deletion => format!("deletes {path}, which had {name}"),
        DiskChange::Truncation => format!("truncates {path}, which removes {name}"),
        DiskChange::Write => format!("overwrites {name} in {path}"),
        _ if file.unlinked != 0 => format!("{name} {LOST_WITH_UNLINKED} {path}"),
        DiskChange::PowerLoss | DiskChange::Sync | DiskChange::Unknown => {
            format!("{name} is no longer found in {path}")
        }
    }
}

fn apply<'a>(files: &mut ValueFiles<'a>, file: &'a ValueMatch) {
    let inode = file.inode.unwrap_or_default();
    if file.readable == 0 {
        files.remove(&inode);
    } else {
        files.insert(inode, file);
    }
}

fn is_durable(files: &ValueFiles<'_>) -> bool {
    files.values().any(|file| file.durable != 0)
}

/// Returns the name of a file; of a long one, only the end.
pub(super) fn file_name(file: &ValueMatch) -> String {
    let name = file.path.rsplit('/').next().unwrap_or_default();
    match name.char_indices().nth_back(12) {
        Some((start, _)) if name.len() > 30 => format!("…{}", &name[start..]),
        _ => name.to_owned(),
    }
}
