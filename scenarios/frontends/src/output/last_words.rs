//! Finds the reason for an exit in a program's last lines, since the very last may be a notice or mere advice.

use std::collections::VecDeque;
use std::time::Duration;

use stormglass_harness::internal::{LogLevel, LogLine, Symptoms, without_values};
use stormglass_sim::process::{Stream, UNSUPPORTED_NOTE};

use super::errors::{has_error_word, is_exit_notice, names_obstacle};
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
    stream: Stream,
    text: Vec<u8>,
}

impl LastWords {
    pub(super) fn read(&mut self, at: Duration, stream: Stream, line: &[u8]) {
        let line = &line[..line.len().min(MAX_LINE)];
        if line.trim_ascii().is_empty() || is_part_of_stack(&String::from_utf8_lossy(line)) {
            return;
        }
        if self.lines.len() == MAX_LINES {
            self.lines.pop_front();
        }
        self.lines.push_back(Line { at, stream, text: line.to_vec() });
    }

    /// Adds the reason for an exit at `now` to its origin, unless that has a telling message.
    pub(super) fn explain(&self, symptoms: &mut Symptoms, now: Duration) {
        let origin = &mut symptoms.origin;
        if origin.message.is_none() {
            origin.last_line = self.reason(now);
        }
        if symptoms.ignores_last_error {
            return;
        }
        let reason = origin.message.iter().chain(&origin.last_line).find(|line| !announces_exit(line));
        if let Some(reason) = reason {
            symptoms.output = self.around(reason);
        } else if let Some(error) = self.error(now) {
            symptoms.output = self.around(&error);
            origin.message = Some(error);
        } else {
            symptoms.output = self.last(now);
        }
    }

    /// Returns the lines that may be messages, the latest first. Operations are none.
    fn messages(&self) -> impl Iterator<Item = &Line> {
        self.lines.iter().rev().filter(|line| {
            let message = line.parse().message;
            !message.starts_with('{') && !message.starts_with(UNSUPPORTED_NOTE) && !announces_exit(&message)
        })
    }

    /// Returns the last lines before an exit at `now`, whatever their words and their stream.
    fn last(&self, now: Duration) -> Vec<String> {
        let mut messages = self.messages().filter(|line| line.at + MAX_AGE_OF_ERROR >= now);
        let Some(last) = messages.next() else { return Vec::new() };
        self.with_earlier(last, messages.take_while(|_| last.parse().level.is_none()))
    }

    /// Returns the line that has `reason` and those before it, if they say more than it. Otherwise returns nothing.
    fn around(&self, reason: &str) -> Vec<String> {
        let mut messages = self.messages().skip_while(|line| line.parse().message != reason);
        let Some(last) = messages.next().filter(|last| !last.is_dated()) else { return Vec::new() };
        // Ordinary output must not split the id of a clear complaint, which "error: check failed" is not.
        let is_clear = last.is_complaint() && telling_words(reason) > 1;
        let adds = |line: &&Line| line.is_complaint() || !is_clear && line.stream == last.stream;
        let lines = self
            .with_earlier(last, messages.take_while(|line| line.at + MAX_AGE >= last.at).take_while(adds));
        // The reason lacks what precedes a level, such as the subject in "index: error: it is torn".
        if lines == [reason] { Vec::new() } else { lines }
    }

    /// Returns the texts of a line and of those before it, since it may be mere advice. A log varies, and so ends them.
    fn with_earlier<'a>(&self, last: &'a Line, earlier: impl Iterator<Item = &'a Line>) -> Vec<String> {
        let is_of_log = |line: &Line| match line.parse().level {
            Some(level) => level < LogLevel::Error,
            None => self.lines.iter().filter(|it| it.shape() == line.shape()).count() > 1,
        };
        let earlier = earlier.take(COMPLAINT_LINES - 1).take_while(|line| !is_of_log(line));
        let mut lines: Vec<_> =
            [last].into_iter().chain(earlier).map(|line| line.text().trim().to_owned()).collect();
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
            None => complains(&message),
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
    /// Returns the first word that is no article, and the number of words, which the lines of one `print` statement tend to share.
    fn shape(&self) -> (Option<String>, usize) {
        let text = self.text();
        let first = text.split_whitespace().find(|word| !is_listed(word, "a an the"));
        (first.map(without_values), text.split_whitespace().count())
    }

    fn is_complaint(&self) -> bool {
        let LogLine { level, message } = self.parse();
        level.map_or_else(
            || complains(&message) || has_error_word(&message),
            |level| level >= LogLevel::Warning,
        )
    }

    /// Returns whether it is an entry of a log that has fields, or a number such as the time before its level.
    fn is_dated(&self) -> bool {
        let (text, message) = (self.text(), self.parse().message);
        text.trim_end()
            .strip_suffix(&message)
            .is_none_or(|start| start.contains(|c: char| c.is_ascii_digit() || c == '='))
    }

    fn parse(&self) -> LogLine {
        LogLine::parse(&self.text())
    }

    fn text(&self) -> String {
        without_colors(&String::from_utf8_lossy(&self.text))
    }
}

fn complains(message: &str) -> bool {
    names_obstacle(message) || words(message).any(|word| is_listed(word, COMPLAINTS))
}

/// Counts the words that say more than an exit notice does.
fn telling_words(message: &str) -> usize {
    words(message).filter(|word| !is_exit_notice(word) && !is_listed(word, FILLERS)).count()
}

/// Returns whether a line says that the program exits, but not why. It may name the program, as in `agent: Exit code:
/// code=1`. A clause such as that in `ENOSPC, aborting` is a reason.
fn announces_exit(message: &str) -> bool {
    let has_exit_word =
        words(message).any(|word| is_listed(word, "exit exited exiting shutdown stopped stopping"));
    let has_only_name = telling_words(message) <= 1 && !message.contains([',', ';']);
    is_exit_notice(message) || has_exit_word && has_only_name && !names_obstacle(message)
}
