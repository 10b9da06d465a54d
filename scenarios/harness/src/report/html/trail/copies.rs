//! Builds the rows of a report that tell in which messages and files the value behind a violated history was found, and
//! what removed it from a file.
//!
//! Compression and encryption hide bytes, so no sentence here says that a server lacks the value.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_checker::Sort;

use super::rows::{Row, RowRank};
use crate::report::html::trace::ValueMatch;
use crate::report::html::words::list;
use crate::report::html::{EventKind, MessageRole, ParsedRun, TracedMessage};

const NO_OTHER: &str = "it is found in no other file there";

/// The phrase for a value that vanished when a deleted file was closed. Such a row does not name the fault behind it.
pub(super) const LOST_WITH_UNLINKED: &str = "is lost with the unlinked";

/// The files of one server that have the value, by inode.
type ValueFiles<'a> = BTreeMap<u64, &'a ValueMatch>;

/// The most files that a row about a power loss names.
const MAX_FILES: usize = 3;

/// The times of a history may be this many nanoseconds ahead of those of the trace.
const HISTORY_LEAD: u64 = 1000;

/// The messages and files in which the value was found.
pub(super) struct ValueCopies<'a> {
    run: &'a ParsedRun<'a>,
    /// The value as the report calls it.
    pub(super) name: &'a str,
    pub(super) messages: Vec<&'a TracedMessage>,
    /// The state of a file after each change that concerns the value, in order.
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
    /// Collects the matches from the time `since` on, at which the value was written. Earlier ones are coincidences.
    pub(super) fn of(run: &'a ParsedRun<'a>, name: &'a str, since: u64) -> ValueCopies<'a> {
        let is_early = |file: &&ValueMatch| run.trace.at(file.event) < since.saturating_sub(HISTORY_LEAD);
        let all = &run.trace.value_matches;
        let early: BTreeSet<_> = all.iter().filter(is_early).map(|file| (file.node, file.inode)).collect();
        let in_files = all.iter().filter(|file| file.inode.is_some());
        let files = in_files.filter(|file| !early.contains(&(file.node, file.inode))).collect();
        let in_messages = all.iter().filter(|file| file.inode.is_none() && !is_early(file));
        let sends: BTreeSet<_> = in_messages.map(|file| file.event).collect();
        let messages = run.messages.all.iter().filter(|msg| sends.contains(&msg.sent)).collect();
        ValueCopies { run, name, messages, files }
    }

    /// Returns the files of a node that have the value just before an event.
    pub(super) fn files_at(&self, node: usize, event: usize) -> ValueFiles<'a> {
        let mut files = ValueFiles::new();
        for file in self.files.iter().filter(|file| file.node == node && file.event < event) {
            apply(&mut files, file);
        }
        files
    }

    /// Says which nodes have a copy at an event, and whether it is durable, unless no file ever had the value.
    pub(super) fn describe_durability(&self, event: usize, servers: &BTreeSet<usize>) -> Option<String> {
        self.files.first()?;
        let (mut durable, mut volatile, mut received) = (Vec::new(), Vec::new(), Vec::new());
        for (node, name) in self.run.trace.nodes.iter().enumerate() {
            let files = self.files_at(node, event);
            if is_durable(&files) {
                durable.push(name.as_str());
            } else if !files.is_empty() {
                volatile.push(name.as_str());
            } else if servers.contains(&node)
                && self.senders_to(node, event).any(|from| servers.contains(&from))
            {
                received.push(name.as_str());
            }
        }
        let mut text = match durable.len() {
            0 => "no durable copy found".to_owned(),
            1 => format!("1 durable copy found, on {}", durable[0]),
            count => format!("{count} durable copies found, on {}", list(&durable)),
        };
        if !volatile.is_empty() {
            text += &format!("; not yet durable on {}", list(&volatile));
        }
        if !received.is_empty() {
            text += &format!("; received but found in no file on {}", list(&received));
        }
        Some(text)
    }

    /// Returns the nodes from which `node` has received the value before an event.
    fn senders_to(&self, node: usize, event: usize) -> impl Iterator<Item = usize> {
        let arrived = self.messages.iter().filter(move |msg| msg.arrived.is_some_and(|at| at < event));
        arrived.filter(move |msg| msg.to == node).map(|msg| msg.from)
    }

    /// Returns the last event before `event` at which the value changed in a file of `node`.
    fn last_change(&self, node: usize, event: usize) -> Option<usize> {
        Some(self.files.iter().rfind(|file| file.node == node && file.event < event)?.event)
    }

    /// Says what has been found of the value on a server up to an event.
    pub(super) fn state_of(&self, node: usize, event: usize) -> Option<String> {
        let (name, server) = (self.name, self.run.trace.name_of(node));
        if let Some(file) = self.files_at(node, event).values().next() {
            Some(format!("{name} is in {server}'s {}", file_name(file)))
        } else if self.last_change(node, event).is_some() {
            Some(format!("{name} is no longer found in {server}'s files"))
        } else if self.senders_to(node, event).next().is_some() {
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
        let (mut links, mut reached) = (BTreeSet::new(), BTreeSet::new());
        let mut rows: Vec<Row> = Vec::new();
        for message in messages {
            let [from, to] = [message.from, message.to].map(|node| run.trace.name_of(node));
            let is_request = !servers.contains(&message.from);
            let event = message.arrived.unwrap_or(message.sent);
            let is_stored = !self.files_at(message.to, event).is_empty();
            // After a server has lost its last copy, the next arrival counts as a first one again.
            let removed_at = if is_stored { None } else { self.last_change(message.to, event) };
            let is_first = links.insert((from, to, message.arrived.is_some(), removed_at));
            let is_needed = !is_stored && !reached.contains(&(to, removed_at));
            if message.arrived.is_some() && (is_first || is_request && message.role != MessageRole::Resent) {
                let rank = if from == to && rows.iter().any(|row| row.node == message.to) {
                    // Another process of the same node, such as a gateway, has passed it on.
                    RowRank::Repetition
                } else if is_request {
                    // A server that does nothing else with a request has probably redirected it.
                    RowRank::Mention
                } else if is_needed {
                    reached.insert((to, removed_at));
                    RowRank::Notable
                } else {
                    RowRank::Repetition
                };
                let again = if is_first { "" } else { " again" };
                rows.push(Row::new(
                    run,
                    event,
                    message.to,
                    rank,
                    format!("receives {name}{again} from {from}"),
                ));
            } else if let Some(loss) = &message.lost
                && is_first
                && is_needed
            {
                let fate = match &*loss.why {
                    "Partition" | "CutInFlight" => "but the link is cut",
                    "NodeDown" => "which is down",
                    _ => "but the message is lost",
                };
                // The row has the time of the loss, since the fault may have begun while the message was in flight.
                let text = format!("sends {name} to {to}, {fate}");
                rows.push(Row::new(run, loss.event, message.from, RowRank::Notable, text));
            }
        }
        rows
    }

    /// Returns a row for each change of a file that has the value.
    pub(super) fn changes(&self) -> Vec<Row> {
        let mut files_of_node: BTreeMap<usize, ValueFiles<'_>> = BTreeMap::new();
        let mut unlinked = BTreeSet::new();
        let mut rows = Vec::new();
        // One event may change several files.
        for changed in self.files.chunk_by(|one, next| (one.event, one.node) == (next.event, next.node)) {
            let files = files_of_node.entry(changed[0].node).or_default();
            let before = files.clone();
            for file in changed {
                apply(files, file);
            }
            for file in changed.iter().filter(|file| file.unlinked) {
                // An unlinking matters only if no linked file has the value too.
                if unlinked.insert((file.node, file.inode)) && files.values().all(|other| other.unlinked) {
                    rows.extend(self.unlinking_row(file));
                }
            }
            match self.cause(changed[0]) {
                DiskChange::PowerLoss => rows.extend(self.power_loss_row(changed[0], &before, files)),
                _ => rows.extend(changed.iter().filter_map(|file| self.change_row(file, &before, files))),
            }
        }
        rows
    }

    /// Returns a row for the rename or deletion that unlinked an open file.
    fn unlinking_row(&self, file: &ValueMatch) -> Option<Row> {
        let trace = self.run.trace;
        (0..=file.event).rev().filter(|event| self.is_on_disk_of(file, *event)).find_map(|event| {
            let detail = trace.detail(event);
            let text = match &*detail.op {
                _ if detail.path != file.path || !detail.error.is_empty() => return None,
                "rename_to" => {
                    format!("replaces {} by a rename, but keeps the old file open", file_name(file))
                }
                "remove_file" => format!("deletes {}, but keeps it open", file_name(file)),
                _ => return None,
            };
            Some(Row::new(self.run, event, file.node, RowRank::Removal, text))
        })
    }

    fn is_on_disk_of(&self, file: &ValueMatch, event: usize) -> bool {
        let event = &self.run.trace.events[event];
        event.kind == EventKind::Disk && event.node == file.node
    }

    /// Tells in one row what a power loss has done to all copies on a server.
    fn power_loss_row(
        &self,
        first: &ValueMatch,
        before: &ValueFiles<'_>,
        after: &ValueFiles<'_>,
    ) -> Option<Row> {
        let names = |files: &ValueFiles<'_>| {
            files.values().take(MAX_FILES).map(|file| file_name(file)).collect::<Vec<_>>().join(" and ")
        };
        let mut dropped = before.clone();
        dropped.retain(|inode, _| !after.contains_key(inode));
        let (name, lost, kept) = (self.name, names(&dropped), names(after));
        let row = |rank, text| Row::new(self.run, first.event, first.node, rank, text);
        if dropped.is_empty() {
            let text = format!("the bytes of {name} in {kept} survive the power loss");
            return (!after.is_empty() && !is_durable(before)).then(|| row(RowRank::Notable, text));
        }
        let text = if dropped.values().all(|file| file.unlinked) {
            format!("{name} {LOST_WITH_UNLINKED} {lost}")
        } else if dropped.values().all(|file| !file.synced) {
            format!("the power loss drops the unsynced {name} from {lost}")
        } else if dropped.values().all(|file| file.synced && !file.durable) {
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

    /// Describes how the value entered a file, left it, or became more durable in it. `before` and `after` are the
    /// server's files with the value.
    fn change_row(&self, file: &ValueMatch, before: &ValueFiles<'_>, after: &ValueFiles<'_>) -> Option<Row> {
        let (name, cause) = (self.name, self.cause(file));
        let path = if file.unlinked { format!("the unlinked {}", file_name(file)) } else { file_name(file) };
        let row = |rank, text| Row::new(self.run, file.event, file.node, rank, text);
        let notable_if = |is_news| if is_news { RowRank::Notable } else { RowRank::Repetition };
        let Some(old) = before.get(&file.inode?) else {
            let text = format!("writes {name} to {path}{}", if file.durable { " durably" } else { "" });
            return file.readable.then(|| row(notable_if(before.is_empty()), text));
        };
        if !file.readable {
            let rest = match after.values().next() {
                None => NO_OTHER.to_owned(),
                Some(other) if is_durable(after) => format!("it is still in {}", file_name(other)),
                Some(other) => format!("the remaining copy, in {}, is not durable", file_name(other)),
            };
            let was_last = after.is_empty() || is_durable(before) && !is_durable(after);
            // A copy under another path may be one that the server never reads.
            let may_be_unread = matches!(cause, DiskChange::Rename | DiskChange::Truncation)
                && after.values().all(|other| other.path != old.path);
            let rank = if was_last { RowRank::Removal } else { notable_if(may_be_unread) };
            return Some(Row { remarks: vec![rest], ..row(rank, describe_removal(cause, name, old)) });
        }
        let is_safer = file.synced && !old.synced || file.durable && !old.durable;
        let text = match cause {
            _ if !is_safer => return None,
            _ if file.unlinked => format!("syncs {path}"),
            _ if !file.durable => format!("syncs {path}, whose directory entry is not durable yet"),
            _ if old.synced => format!("the directory entry of {path} becomes durable"),
            DiskChange::Sync if after.len() > 1 => format!("syncs the copy in {path}"),
            DiskChange::Sync => format!("syncs {path}"),
            _ => format!("the kernel writes {path} back"),
        };
        Some(row(notable_if(!is_durable(before)), text))
    }

    /// Finds the cause among the disk events that directly precede a match of the value.
    fn cause(&self, file: &ValueMatch) -> DiskChange {
        let trace = self.run.trace;
        let is_near =
            |event: &usize| self.is_on_disk_of(file, *event) && trace.at(*event) == trace.at(file.event);
        let cause = |event| {
            let detail = trace.detail(event);
            let truncates = detail.op == "set_len" || detail.op == "open" && detail.message == "truncated";
            match &*detail.op {
                "wipe" => DiskChange::Wipe,
                "power_loss" => DiskChange::PowerLoss,
                "sync_everything" => DiskChange::Sync,
                // A file may be truncated through a hard link, which has another path.
                _ if truncates && !file.readable && event == file.event => DiskChange::Truncation,
                _ if detail.path != file.path => DiskChange::Unknown,
                "sync_file" => DiskChange::Sync,
                _ if file.readable => DiskChange::Unknown,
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

fn describe_removal(cause: DiskChange, name: &str, file: &ValueMatch) -> String {
    let path = file_name(file);
    match cause {
        DiskChange::Wipe => format!("loses {path}, which had {name}, with its disk"),
        DiskChange::Rename => format!("replaces {path}, which had {name}, by a rename"),
        DiskChange::Deletion => format!("deletes {path}, which had {name}"),
        DiskChange::Truncation => format!("truncates {path}, which removes {name}"),
        DiskChange::Write => format!("overwrites {name} in {path}"),
        _ if file.unlinked => format!("{name} {LOST_WITH_UNLINKED} {path}"),
        DiskChange::PowerLoss | DiskChange::Sync | DiskChange::Unknown => {
            format!("{name} is no longer found in {path}")
        }
    }
}

fn apply<'a>(files: &mut ValueFiles<'a>, file: &'a ValueMatch) {
    let inode = file.inode.unwrap_or_default();
    if file.readable {
        files.insert(inode, file);
    } else {
        files.remove(&inode);
    }
}

fn is_durable(files: &ValueFiles<'_>) -> bool {
    files.values().any(|file| file.durable)
}

/// Returns the name of a file; of a long one, only the end.
pub(super) fn file_name(file: &ValueMatch) -> String {
    let name = file.path.rsplit('/').next().unwrap_or_default();
    match name.char_indices().nth_back(12) {
        Some((start, _)) if name.len() > 30 => format!("…{}", &name[start..]),
        _ => name.to_owned(),
    }
}
