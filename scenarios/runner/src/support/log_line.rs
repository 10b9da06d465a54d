//! Parses the level and the message of a server's log line, in the usual formats: JSON, logfmt, and text after a date.

use serde::Serialize;
use serde_json::{Map, Value};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
#[doc(hidden)]
pub enum LogLevel {
    Debug,
    Info,
    Warning,
    Error,
    Fatal,
}

impl LogLevel {
    pub fn named(word: &str) -> Option<Self> {
        Some(match &*word.trim_matches(|c: char| !c.is_alphanumeric()).to_ascii_lowercase() {
            "trace" | "trc" | "debug" | "dbg" | "d" => Self::Debug,
            "info" | "inf" | "notice" | "note" | "log" | "i" => Self::Info,
            "warning" | "warn" | "wrn" | "w" => Self::Warning,
            "error" | "err" | "severe" | "e" => Self::Error,
            "fatal" | "ftl" | "panic" | "critical" | "crit" | "f" | "c" => Self::Fatal,
            _ => return None,
        })
    }
}

#[derive(Debug, PartialEq)]
#[doc(hidden)]
pub struct LogLine {
    pub level: Option<LogLevel>,
    /// The line without its date, process and level.
    pub message: String,
}

const MAX_WORDS_BEFORE_LEVEL: usize = 6;

const MONTHS: &str = "Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec";

impl LogLine {
    /// Returns whether a line of a standard stream is a message of an Antithesis SDK, which is not meant for people.
    pub fn is_sdk_message(line: &[u8]) -> bool {
        let object = line.trim_ascii_start().strip_prefix(b"{");
        object.is_some_and(|rest| rest.trim_ascii_start().starts_with(b"\"antithesis_"))
    }

    /// Parses a log line into its level and message. A line in an unknown format has no level.
    pub fn parse(text: &str) -> Self {
        let plain = || Self { level: None, message: text.trim().to_owned() };
        json(text).or_else(|| logfmt(text)).or_else(|| prefixed(text)).unwrap_or_else(plain)
    }
}

fn json(text: &str) -> Option<LogLine> {
    let fields: Map<String, Value> = serde_json::from_str(text).ok()?;
    let field = |names: &[&str]| names.iter().find_map(|name| fields.get(*name)?.as_str());
    let mut message = field(&["msg", "message", "@message"])?.to_owned();
    message.extend(field(&["error", "err"]).map(|error| format!(": {error}")));
    Some(LogLine { level: field(&["level", "@level", "severity", "s"]).and_then(LogLevel::named), message })
}

fn logfmt(text: &str) -> Option<LogLine> {
    let level = text.split(' ').take(MAX_WORDS_BEFORE_LEVEL).find_map(|word| word.strip_prefix("level="))?;
    Some(LogLine { level: LogLevel::named(level), message: text.split_once(" msg=")?.1.to_owned() })
}

/// Reads a level that follows only numbers, a date and words in brackets.
fn prefixed(text: &str) -> Option<LogLine> {
    let (mut rest, mut has_digit) = (text.trim(), false);
    for place in 0..=MAX_WORDS_BEFORE_LEVEL {
        let (word, after) = rest.split_once(char::is_whitespace)?;
        let level = match word {
            // Redis marks the level with a symbol.
            "*" if place > 0 => Some(LogLevel::Info),
            "#" if place > 0 => Some(LogLevel::Warning),
            // A single letter at the start, such as "I", may be an ordinary word.
            _ if place == 0 && word.len() == 1 => None,
            // So may "log", and a word such as "debug" that follows no date.
            _ if word.starts_with("log") || word.starts_with("Log") => None,
            _ if !has_digit && word.chars().all(char::is_alphabetic) && word.contains(char::is_lowercase) => {
                LogLevel::named(word).filter(|level| *level >= LogLevel::Warning)
            }
            _ => LogLevel::named(word),
        };
        if level.is_some() {
            // Without a date before it, the word belongs to the sentence: "panic: …".
            let message = if place == 0 { rest } else { after.trim_start_matches([' ', '|']) };
            return Some(LogLine { level, message: message.to_owned() });
        }
        let is_word = word.chars().all(char::is_alphabetic);
        if is_word && word != "UTC" && word != "GMT" && !MONTHS.split(' ').any(|month| month == word) {
            return None;
        }
        has_digit |= word.contains(|c: char| c.is_ascii_digit());
        rest = after.trim_start();
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_usual_formats_have_a_level_and_a_message() {
        for text in [
            r#"{"level":"warn","ts":"2020-01-01T00:00:12.748Z","msg":"no","error":"leader"}"#,
            "2005:X 01 Jan 2020 00:00:05.372 # no: leader",
            "[1000] 2020/01/01 00:00:09.025233 [WRN] no: leader",
            "2020-01-01 00:00:03.100 UTC [1007] WARNING:  no: leader",
            "2020-01-01 00:00:03,100 [myid:1] - WARN  no: leader",
            "2020-01-01 00:00:03.100000 W | no: leader",
            "ts=2020-01-01T00:00:03Z level=warn msg=no: leader",
        ] {
            assert_eq!(
                LogLine::parse(text),
                LogLine { level: Some(LogLevel::Warning), message: "no: leader".into() },
                "{text}"
            );
        }
        for text in ["I saw no error here", "log: short", "12:00 log is short", "db: debug symbols are lost"]
        {
            assert_eq!(LogLine::parse(text), LogLine { level: None, message: text.into() });
        }
        assert_eq!(LogLine::parse("panic: lost").level, Some(LogLevel::Fatal));
    }
}
