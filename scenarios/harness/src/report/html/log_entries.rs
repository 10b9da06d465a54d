//! Collects what the nodes printed from a trace, in the order of time. A stack trace is one entry.

use std::collections::BTreeMap;

use serde::Serialize;

use super::{EventKind, Trace};
use crate::support::value_text::cut;
use crate::support::{LogLevel, LogLine};

/// The most characters of a line.
const LONGEST: usize = 2000;

/// The most nanoseconds between the first line of a stack trace and its last.
const TOGETHER: u64 = 100_000_000;

#[derive(Serialize)]
pub(super) struct LogEntry {
    #[serde(skip)]
    pub(super) event: usize,
    pub(super) at: u64,
    pub(super) node: usize,
    pub(super) level: LogLevel,
    pub(super) message: String,
    /// The lines as they were printed.
    pub(super) lines: Vec<String>,
    /// Whether it reports a client's operation or a test result, which the report shows separately.
    #[serde(skip)]
    pub(super) is_shown_elsewhere: bool,
}

impl LogEntry {
    /// Adds a line without a level, if it continues a stack trace. Returns whether it does.
    fn absorb(&mut self, at: u64, text: &str) -> bool {
        if at.saturating_sub(self.at) > TOGETHER {
            return false;
        }
        let is_frame = text.is_empty() || text.starts_with([' ', '\t']);
        let is_part =
            ["Caused by", "stack backtrace", "note: run with"].iter().any(|start| text.starts_with(start));
        // Go prints the names of functions without indentation.
        let is_of_go =
            ["panic:", "fatal error:", "goroutine "].iter().any(|start| self.lines[0].starts_with(start));
        if self.message.starts_with("Traceback (") && !is_frame {
            // Python names the exception last.
            (self.level, self.message) = (LogLevel::Error, text.to_owned());
        } else if !(is_frame || is_part || is_of_go) {
            return false;
        }
        self.lines.push(text.to_owned());
        true
    }
}

pub(super) fn entries(trace: &Trace<'_>) -> Vec<LogEntry> {
    let clients = trace.client_nodes();
    let mut entries: Vec<LogEntry> = Vec::new();
    // The index of each node's latest entry, which its next line may continue.
    let mut latest: BTreeMap<usize, usize> = BTreeMap::new();
    for (index, event) in trace.of_kind(EventKind::Log) {
        let detail = trace.detail(index);
        let LogLine { level, message } = LogLine::parse(&detail.message);
        let text = cut(&detail.message, LONGEST);
        if level.is_none()
            && let Some(&last) = latest.get(&event.node)
            && entries[last].absorb(event.at, &text)
        {
            continue;
        }
        latest.insert(event.node, entries.len());
        let names_error = ["Error", "Exception", "panicked"].iter().any(|word| message.contains(word));
        let guessed_level = if names_error { Some(LogLevel::Error) } else { LogLevel::named(&detail.level) };
        entries.push(LogEntry {
            event: index,
            at: event.at,
            node: event.node,
            level: level.or(guessed_level).unwrap_or(LogLevel::Info),
            is_shown_elsewhere: clients.contains(&event.node) && message.starts_with('{'),
            message: cut(&message, 300),
            lines: vec![text],
        });
    }
    entries
}
