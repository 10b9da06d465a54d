//! Finds the reason for an exit in a program's last lines, if the very last does not look like an error.

use std::collections::VecDeque;
use std::time::Duration;

use stormglass_harness::internal::{LogLevel, LogLine, Symptoms, without_values};
use stormglass_sim::process::UNSUPPORTED_NOTE;

use super::errors::{is_exit_notice, names_obstacle};
use super::native_stacks::is_part_of_stack;
use super::text::{is_listed, words};
use super::{MAX_LINE, without_colors};

/// The number of lines in which a complaint is sought, since lines such as "exiting" may follow it.
const COMPLAINT_LINES: usize = 3;

/// A program that runs for longer after a complaint has survived it.
const MAX_AGE: Duration = Duration::from_millis(50);

/// The same for a line that is marked as an error. An orderly shutdown may follow that.
const MAX_LINES: usize = 12;
const MAX_AGE_OF_ERROR: Duration = Duration::from_secs(1);

/// Words that say no more than an exit notice does, as in "the agent is exiting".
const FILLERS: &str = "has is will";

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
        let line = &line[..line.len().min(MAX_LINE)];
        if line.trim_ascii().is_empty() || is_part_of_stack(&String::from_utf8_lossy(line)) {
            return;
        }
        if self.lines.len() == MAX_LINES {
            self.lines.pop_front();
        }
        self.lines.push_back(Line { at, text: line.to_vec() });
    }

    /// Adds the reason for an exit at `now` to its origin, unless that has a telling message.
    pub(super) fn explain(&self, symptoms: &mut Symptoms, now: Duration) {
        let origin = &mut symptoms.origin;
        if origin.message.is_none() {
            origin.last_line = self.reason(now);
        }
        let has_reason = origin.message.iter().chain(&origin.last_line).any(|line| !announces_exit(line));
        if has_reason || symptoms.ignores_last_error {
            return;
        }
        match self.error(now) {
            Some(error) => origin.message = Some(error),
            None => symptoms.output.extend(self.last(now)),
        }
    }

    /// Returns the last lines before an exit at `now`, whatever their words and their stream. Operations are no messages.
    fn last(&self, now: Duration) -> Vec<String> {
        let recent = self.lines.iter().rev().filter(|line| line.at + MAX_AGE_OF_ERROR >= now);
        let mut messages = recent.filter(|line| {
            let message = line.parse().message;
            !message.starts_with('{') && !message.starts_with(UNSUPPORTED_NOTE) && !announces_exit(&message)
        });
        let last = messages.next();
        // The last line may be mere advice. Those before it count too, unless they belong to a log, which varies.
        let is_of_log = |line: &Line| {
            line.parse().level.is_some()
                || self.lines.iter().filter(|it| it.shape() == line.shape()).count() > 1
        };
        let has_no_level = last.is_some_and(|line| line.parse().level.is_none());
        let earlier = messages.take(COMPLAINT_LINES - 1).take_while(|line| has_no_level && !is_of_log(line));
        let mut lines: Vec<_> =
            last.into_iter().chain(earlier).map(|line| line.text().trim().to_owned()).collect();
        lines.reverse();
        lines
    }

    /// Returns the warning or complaint that the program has printed just before its exit at `now`.
    fn reason(&self, now: Duration) -> Option<String> {
        let recent = self.lines.iter().rev().take(COMPLAINT_LINES).filter(|line| line.at + MAX_AGE >= now);
        let LogLine { level, message } =
            recent.map(Line::parse).find(|line| !is_exit_notice(&line.message))?;
        let is_reason = match level {
            Some(level) => level >= LogLevel::Warning,
            None if message.starts_with('{') => false,
            None => names_obstacle(&message) || words(&message).any(|word| is_listed(word, COMPLAINTS)),
        };
        is_reason.then_some(message)
    }

    /// Returns the last error that the program has logged shortly before its exit at `now`.
    fn error(&self, now: Duration) -> Option<String> {
        let as_error = |line: &Line| {
            let LogLine { level, message } = line.parse();
            let has_word = words(&message).any(|word| is_listed(word, "error failed fatal"));
            let is_error = match level {
                Some(level) => level >= LogLevel::Error && line.at + MAX_AGE_OF_ERROR >= now,
                None => has_word && !message.starts_with('{') && line.at + MAX_AGE >= now,
            };
            is_error.then_some(message)
        };
        self.lines.iter().filter_map(as_error).rfind(|message| !announces_exit(message))
    }
}

impl Line {
    /// Returns the first word and the number of words, which the lines of one `print` statement tend to share.
    fn shape(&self) -> (Option<String>, usize) {
        let text = self.text();
        (text.split_whitespace().next().map(without_values), text.split_whitespace().count())
    }

    fn parse(&self) -> LogLine {
        LogLine::parse(&self.text())
    }

    fn text(&self) -> String {
        without_colors(&String::from_utf8_lossy(&self.text))
    }
}

/// Returns whether a line says that the program exits, but not why. It may name the program, as in `agent: Exit code:
/// code=1`. A clause such as that in `ENOSPC, aborting` is a reason.
fn announces_exit(message: &str) -> bool {
    let is_telling = |word: &&str| !is_exit_notice(word) && !is_listed(word, FILLERS);
    let has_exit_word =
        words(message).any(|word| is_listed(word, "exit exited exiting shutdown stopped stopping"));
    let has_only_name = words(message).filter(is_telling).count() <= 1 && !message.contains([',', ';']);
    is_exit_notice(message) || has_exit_word && has_only_name && !names_obstacle(message)
}
