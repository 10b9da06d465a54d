//! Builds a report's rows for damage that a file had before the disputed value was written behind it. A recovery that stops
//! at the first bad record never reaches that value, although its bytes are durable.

use std::ops::Range;

use super::copies::{ValueCopies, file_name};
use super::rows::{Row, RowRank};
use crate::report::html::trace::ValueMatch;
use crate::report::html::{EventKind, ParsedRun};

/// Bytes of a file that may not be on the disk as they were written.
struct Damage {
    event: usize,
    bytes: Range<u64>,
    cause: DamageCause,
    /// Whether the program has restarted since.
    has_restarted: bool,
}

#[derive(Clone, Copy, PartialEq)]
enum DamageCause {
    FailedSync,
    /// A write has stored only a part of its bytes, and the next one has failed.
    FailedWrite,
    PowerLoss,
}

/// Returns a row for each file that the value was written to behind bytes that a fault had damaged.
pub(super) fn earlier_damage(run: &ParsedRun<'_>, copies: &ValueCopies<'_>) -> Vec<Row> {
    let mut rows: Vec<Row> = Vec::new();
    for file in copies.files.iter().filter(|file| file.readable) {
        if rows.iter().all(|row| row.node != file.node)
            && let Some(damage) = unrepaired_damage(run, file)
        {
            rows.push(describe(run, &damage, file, copies.name));
        }
    }
    rows
}

/// Follows the operations on a file up to the write of the value, and returns the first damage that remains before it.
fn unrepaired_damage(run: &ParsedRun<'_>, file: &ValueMatch) -> Option<Damage> {
    let trace = run.trace;
    let (mut unsynced, mut damage) = (None::<Range<u64>>, None::<Damage>);
    let mut last_write = None;
    for (event, traced) in
        trace.events[..=file.event].iter().enumerate().filter(|(_, it)| it.node == file.node)
    {
        if traced.kind == EventKind::Node {
            damage.iter_mut().for_each(|damage| damage.has_restarted = true);
        }
        if traced.kind != EventKind::Disk {
            continue;
        }
        let detail = trace.detail(event);
        let has_failed = !detail.error.is_empty();
        let cause = match &*detail.op {
            "power_loss" if detail.message.lines().any(|loss| loss.starts_with(&file.path)) => {
                DamageCause::PowerLoss
            }
            _ if detail.path != file.path => continue,
            "sync_file" if has_failed => DamageCause::FailedSync,
            "write" if has_failed => DamageCause::FailedWrite,
            "write" => {
                let written = detail.offset..detail.offset + detail.len;
                damage.take_if(|damage| written.contains(&damage.bytes.start));
                last_write = Some(written.start);
                let start =
                    unsynced.as_ref().map_or(written.start, |earlier| earlier.start.min(written.start));
                unsynced = Some(start..written.end);
                continue;
            }
            "sync_file" => {
                unsynced = None;
                continue;
            }
            "open" if detail.message.is_empty() => continue,
            "open" | "set_len" | "rename_to" | "remove_file" if !has_failed => {
                (unsynced, damage) = (None, None);
                continue;
            }
            _ => continue,
        };
        if let Some(bytes) = unsynced.take() {
            damage.get_or_insert(Damage { event, bytes, cause, has_restarted: false });
        }
    }
    damage.filter(|damage| last_write > Some(damage.bytes.start))
}

fn describe(run: &ParsedRun<'_>, damage: &Damage, file: &ValueMatch, value: &str) -> Row {
    let (path, Range { start, end }) = (file_name(file), &damage.bytes);
    let text = match damage.cause {
        DamageCause::FailedSync => {
            format!("the failed sync may leave a hole in {path}: Linux drops its bytes {start} to {end}")
        }
        DamageCause::FailedWrite => {
            format!("the failed write may leave a torn record in {path}, from byte {start}")
        }
        DamageCause::PowerLoss => {
            format!("the power loss may tear the unsynced bytes {start} to {end} of {path}")
        }
    };
    let how = if damage.has_restarted { "after its restart" } else { "as it carries on" };
    let server = run.trace.name_of(file.node);
    let remark =
        format!("{server} neither rewrites nor truncates those bytes, and {how} writes {value} behind them");
    Row { remarks: vec![remark], ..Row::new(run, damage.event, file.node, RowRank::Removal, text) }
}
