//! Decides what a single line of output says about a program's exit.

use stormglass_harness::internal::{LogLevel, LogLine};
use stormglass_sim::process::Stream;

use crate::output::text::{contains_any, is_listed, starts_with_any, words};

/// Words that mark a line without a log level as an error.
const ERROR_WORDS: [&str; 6] = ["error", "fail", "fatal", "panic", "assert", "exception"];

/// A line that has only these words announces an exit without giving a reason.
const EXIT_NOTICE_WORDS: &str = "abort aborted aborting after an application attempts bye cleaning closing code \
    command core done down due dumped error errors exception exit exited exiting fail failed fatal giving goodbye \
    main now occurred process program retries root server shutdown shutting startup status stopped stopping target \
    targets terminated terminating test tests the to unexpected unhandled up with worker";

/// The prefixes of the lines with which build tools report that their child has failed.
const WRAPPERS: [&str; 8] = [
    "make: ",
    "make[",
    "npm ",
    "FAIL\t",
    "error: test failed",
    "error: test run failed",
    "error: doctest failed",
    "error: Recipe ",
];

/// The prefixes of lines that continue the message of an exception, mostly from database drivers.
const CONTINUATIONS: [&str; 10] =
    ["(", "[SQL", "[parameters", "DETAIL:", "HINT:", "CONTEXT:", "LINE ", "+ ", "- ", "? "];

/// A line that is not part of a panic or an exception.
#[derive(Clone)]
pub(super) struct Line {
    pub(super) stream: Stream,
    pub(super) text: String,
}

impl Line {
    /// Returns the line's message if it looks like an error.
    pub(super) fn error(&self) -> Option<String> {
        let LogLine { level, message } = LogLine::parse(&self.text);
        let is_error = match level {
            Some(level) => level >= LogLevel::Error,
            None if message.starts_with('{') => false,
            None => self.stream == Stream::Stderr || has_error_word(&message),
        };
        is_error.then_some(message)
    }

    /// Returns whether the line is an error by its words, and not merely by its stream.
    pub(super) fn is_complaint(&self) -> bool {
        // This runs for every line, so parse only those that can match.
        contains_any(&self.text, &["rror", "ERR", "fail", "Fail", "FAIL", "xception"]) && self.may_be_reason()
    }

    pub(super) fn has_error_level(&self) -> bool {
        // Python's default log format has no space after the level.
        starts_with_any(&self.text, &["ERROR:", "CRITICAL:"])
            || LogLine::parse(&self.text).level >= Some(LogLevel::Error)
    }

    /// Returns whether the line could be the reason for an exit, instead of an exception before it.
    pub(super) fn may_be_reason(&self) -> bool {
        !starts_with_any(&self.text, &CONTINUATIONS)
            && !starts_with_any(&self.text, &["DEBUG:", "INFO:", "WARNING:"])
            && self.error().is_some_and(|message| !is_exit_notice(&message))
    }
}

pub(in crate::output) fn has_error_word(text: &str) -> bool {
    contains_any(&text.to_ascii_lowercase(), &ERROR_WORDS)
}

/// Returns whether a line without a word such as "error" still says why a program cannot continue.
pub(in crate::output) fn names_obstacle(text: &str) -> bool {
    words(text).any(|word| is_listed(word, "already cannot corrupt could deadlock denied exists invalid locked missing refused refusing stale unable"))
}

pub(in crate::output) fn is_exit_notice(message: &str) -> bool {
    starts_with_any(message, &WRAPPERS) || words(message).all(|word| is_listed(word, EXIT_NOTICE_WORDS))
}

pub(in crate::output) fn mentions_retry(text: &str) -> bool {
    words(text).any(|word| is_listed(word, "retry retrying again attempt reconnecting ignoring"))
}

/// Returns whether programs also print this first line of an error when they continue afterwards.
pub(super) fn may_be_survived(text: &str) -> bool {
    let first_word = text.split([' ', ':']).next().unwrap_or_default();
    let is_exception = first_word.ends_with("Error") || first_word.ends_with("Exception");
    is_exception && !text.starts_with("Exception in thread \"main\"") || text.contains("http: panic serving")
}
