//! Finds the reason for an exit in a program's last line, if that does not look like an error.

use std::collections::VecDeque;
use std::time::Duration;

use stormglass_harness::internal::{LogLevel, LogLine};

use super::errors::{is_exit_notice, names_obstacle};
use super::native_stacks::is_part_of_stack;
use super::text::{is_listed, words};
use super::{LINE_LENGTH, without_colors};

/// The number of lines that are kept, since lines such as "exiting" may follow the reason.
const MAX_LINES: usize = 3;

/// A program that runs for longer after a line has survived what the line reports.
const MAX_AGE: Duration = Duration::from_millis(50);

/// Further words by which a line without a level differs from ordinary output.
const COMPLAINTS: &str = "bad broken corrupted damaged mismatch torn truncated unexpected unknown wrong";

/// The last lines of one execution of a program.
#[derive(Default)]
pub(super) struct LastWords {
    lines: VecDeque<Line>,
}

struct Line {
    at: Duration,
    text: Vec<u8>,
}

impl LastWords {
    pub(super) fn read(&mut self, at: Duration, line: &[u8]) {
        let line = &line[..line.len().min(LINE_LENGTH)];
        if line.trim_ascii().is_empty() || is_part_of_stack(&String::from_utf8_lossy(line)) {
            return;
        }
        if self.lines.len() == MAX_LINES {
            self.lines.pop_front();
        }
        self.lines.push_back(Line { at, text: line.to_vec() });
    }

    /// Returns the warning or complaint that the program has printed just before its exit at `now`.
    pub(super) fn reason(&self, now: Duration) -> Option<String> {
        let recent = self.lines.iter().filter(|line| line.at + MAX_AGE >= now);
        let LogLine { level, message } = recent
            .map(|line| LogLine::parse(&without_colors(&String::from_utf8_lossy(&line.text))))
            .rfind(|line| !is_exit_notice(&line.message))?;
        let is_reason = match level {
            Some(level) => level >= LogLevel::Warning,
            None if message.starts_with('{') => false,
            None => names_obstacle(&message) || words(&message).any(|word| is_listed(word, COMPLAINTS)),
        };
        is_reason.then_some(message)
    }
}
