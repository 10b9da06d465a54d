//! Scans a program's output for the reason why it exited: a panic, an exception or its last error
//! message.

use stormglass_harness::internal::{ErrorOrigin, LogLevel, LogLine};
use stormglass_sim::process::Stream;

/// If a program prints more than this many unrelated lines after an error, that error is not
/// considered the cause of its exit.
const SURVIVED_AFTER: usize = 20;

/// Words that mark a line on the standard output as an error.
const ERROR_WORDS: [&str; 6] = ["error", "fail", "fatal", "panic", "assert", "exception"];

/// Name prefixes of Go runtime and logger functions. They are skipped when locating a panic,
/// because they are on the stack of many unrelated panics.
const GO_LIBRARIES: [&str; 7] = ["panic", "runtime.", "testing.", "sync.", "log.", "zap", "logrus."];

/// The methods with which a program's own Go logger panics. They are skipped for the same reason.
const GO_LOG_METHODS: [&str; 3] = [".Panic", ".Panicf", ".Panicln"];

/// The parser's state: which part of a panic or exception report it expects on the next line.
#[derive(Clone, Copy, Default, PartialEq)]
enum Expected {
    #[default]
    Nothing,
    /// The message of a Rust panic.
    Message,
    /// The message of a Rust panic that directly follows another panic. It is ignored, because the
    /// first panic is the likely cause.
    Consequence,
    /// The frames of a Python traceback, outermost first, followed by the exception message.
    Traceback,
    /// Java or JavaScript stack frames, innermost first, or the start of a Go stack dump.
    Frames,
    /// The goroutine stack traces that Go prints after a panic.
    Goroutines,
}

/// Tracks the most recent error in the output of one program execution.
#[derive(Default)]
pub(super) struct LastError {
    /// The message and code location of the most recent fatal error, such as a panic.
    report: ErrorOrigin,
    expected: Expected,
    /// The number of unrelated lines printed since `report`.
    age: usize,
    last_line: String,
    last_stream: Option<Stream>,
}

impl LastError {
    pub(super) fn read(&mut self, stream: Stream, line: &str) {
        let text = line.trim();
        if text.is_empty() || self.continue_report(line, text) {
            return;
        }
        if let Some((_, place)) = text.strip_prefix("thread '").and_then(|it| it.split_once(" panicked at "))
        {
            // Keep the first of consecutive panics, because one often causes others, for example by poisoning
            // a lock.
            if self.report.message.is_none() || self.age > 0 {
                let file = place.split(':').next().and_then(|path| path.rsplit('/').next());
                self.begin(None, Expected::Message);
                self.report.frames.extend(file.map(str::to_owned));
            } else {
                self.expected = Expected::Consequence;
            }
        } else if text.starts_with("Traceback (most recent call last)") {
            self.begin(None, Expected::Traceback);
        } else if let Some(message) = fatal_message(text) {
            self.begin(Some(message), Expected::Frames);
        } else if !line.starts_with([' ', '\t']) && !text.starts_with("note: ") && text != "stack backtrace:"
        {
            self.age += 1;
            text.clone_into(&mut self.last_line);
            self.last_stream = Some(stream);
        }
    }

    fn begin(&mut self, message: Option<String>, expected: Expected) {
        *self = LastError {
            report: ErrorOrigin { message, ..ErrorOrigin::default() },
            expected,
            ..LastError::default()
        };
    }

    /// Adds a line to the current error report. Returns false if the line does not belong to the
    /// report.
    fn continue_report(&mut self, line: &str, text: &str) -> bool {
        let is_indented = line.starts_with([' ', '\t']);
        let frames = &mut self.report.frames;
        match self.expected {
            Expected::Traceback if is_indented => {
                if let Some((_, function)) = text.strip_prefix("File ").and_then(|it| it.rsplit_once(", in "))
                {
                    *frames = vec![function.to_owned()];
                }
            }
            Expected::Consequence => self.expected = Expected::Nothing,
            Expected::Message | Expected::Traceback => {
                self.report.message = Some(text.to_owned());
                self.expected = Expected::Nothing;
            }
            Expected::Frames | Expected::Goroutines if text.starts_with("goroutine ") => {
                self.expected = Expected::Goroutines;
            }
            Expected::Frames if is_indented && text.starts_with("at ") => {
                let function = text["at ".len()..].split_once('(').map(|(function, _)| function.trim());
                let is_own = |it: &&str| frames.is_empty() && !it.starts_with("java.");
                frames.extend(function.filter(is_own).map(str::to_owned));
            }
            Expected::Goroutines if is_indented || text.starts_with("created by ") => {}
            Expected::Goroutines if text.ends_with(')') => {
                let function = text.rsplit_once('(').and_then(|(path, _)| path.rsplit('/').next());
                let is_own = |it: &&str| {
                    frames.is_empty()
                        && !GO_LIBRARIES.iter().any(|name| it.starts_with(name))
                        && !GO_LOG_METHODS.iter().any(|name| it.ends_with(name))
                };
                frames.extend(function.filter(is_own).map(str::to_owned));
            }
            _ => return false,
        }
        true
    }

    /// Returns the most recent fatal error, unless the program printed more than `SURVIVED_AFTER`
    /// unrelated lines after it.
    pub(super) fn report(&self) -> Option<ErrorOrigin> {
        (self.report.message.is_some() && self.age <= SURVIVED_AFTER).then(|| self.report.clone())
    }

    /// Returns the last line if it looks like an error. Ordinary output varies between runs, so
    /// using it would make one failure look like many different failures.
    pub(super) fn last_line(&self) -> Option<String> {
        let LogLine { level, message } = LogLine::parse(&self.last_line);
        let lowercase = message.to_ascii_lowercase();
        let is_error = match level {
            Some(level) => level >= LogLevel::Error,
            None if message.starts_with('{') => false,
            None => {
                self.last_stream? == Stream::Stderr || ERROR_WORDS.iter().any(|it| lowercase.contains(it))
            }
        };
        is_error.then_some(message)
    }
}

/// If the line `text` announces a fatal error, such as an uncaught exception or a failed assertion,
/// returns the error message.
pub(in crate::output) fn fatal_message(text: &str) -> Option<String> {
    // Java prints `Exception in thread "NAME" MESSAGE`. Sanitizers end their reports with a line
    // such as `SUMMARY: AddressSanitizer: MESSAGE`.
    let of_java = || Some(text.strip_prefix("Exception in thread \"")?.split_once("\" ")?.1);
    let of_sanitizer = || text.strip_prefix("SUMMARY: ").filter(|it| it.contains("Sanitizer"));
    let of_cpp = || text.strip_prefix("what():").map(str::trim);
    // glibc prints `program: file:line: function: Assertion …`.
    let of_c = || {
        let (place, _) = text.split_once(": Assertion `")?;
        Some(&text[place.rfind(": ").map_or(0, |at| at + 2)..])
    };
    if let Some(message) = of_java().or_else(of_sanitizer).or_else(of_cpp).or_else(of_c) {
        return Some(message.to_owned());
    }
    let first_word = text.split([' ', ':']).next()?;
    if ["Error", "Exception", "Assertion"].iter().any(|ending| first_word.ends_with(ending))
        && first_word != "Error"
        || text.starts_with("Error: ")
    {
        return Some(text.to_owned());
    }
    // To save time, parse the line as a log record only if it may have a fatal log level. "atal"
    // and "anic" match with either case of the first letter.
    let may_be_fatal = ["atal", "FATAL", "anic", "PANIC", "CRIT"].iter().any(|part| text.contains(part));
    let line = may_be_fatal.then(|| LogLine::parse(text))?;
    (line.level == Some(LogLevel::Fatal)).then_some(line.message)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(stream: Stream, output: &str) -> LastError {
        let mut error = LastError::default();
        output.lines().for_each(|line| error.read(stream, line));
        error
    }

    #[test]
    fn reports_of_common_runtimes_are_read() {
        let go = "panic: nil map\n\ngoroutine 7 [running]:\npanic({0x1})\n\t/go/panic.go:8\n\
            a.org/util.(*logger).Panicf(0x1)\n\t/util.go:5\n\
            a.org/db.(*Log).Add(0xc0)\n\t/log.go:3\nmain.main()\n\t/main.go:9";
        let rust = "thread 'a' (7) panicked at src/wal.rs:3:5:\nlost\nnote: run with\n\
            thread 'main' (1) panicked at src/main.rs:9:1:\nPoisonError";
        let python = "Traceback (most recent call last):\n  File \"a.py\", line 9, in <module>\n    pay()\n  \
            File \"a.py\", line 3, in pay\n    d[k]\nKeyError: 'k'";
        let java = "Exception in thread \"t-1\" a.Gone: x\n\tat java.base/java.util.List.get(List.java:1)\n\
            \tat a.Log.add(Log.java:3)\n\tat a.Main.main(Main.java:1)";
        for (output, message, frames) in [
            (go, "panic: nil map", "db.(*Log).Add"),
            (rust, "lost", "wal.rs"),
            (python, "KeyError: 'k'", "pay"),
            (java, "a.Gone: x", "a.Log.add"),
            ("TypeError: no\n    at pay (/a.js:1:2)\n\nNode.js v20", "TypeError: no", "pay"),
            ("db: db.c:3: add: Assertion `n > 0' failed.", "add: Assertion `n > 0' failed.", ""),
            ("2020-01-01 00:00:01 UTC [7] PANIC: bad page\nbye", "bad page", ""),
            (r#"{"level":"fatal","ts":1.5,"msg":"bad log"}"#, "bad log", ""),
        ] {
            let origin = read(Stream::Stderr, output).report().expect(output);
            assert_eq!((origin.message.as_deref(), &*origin.frames.concat()), (Some(message), frames));
        }
    }

    #[test]
    fn ordinary_output_and_survived_errors_are_no_reason() {
        let survived = read(Stream::Stdout, &format!("panic: recovered\n{}", "served\n".repeat(30)));
        assert_eq!((survived.report(), survived.last_line()), (None, None));
        assert_eq!(read(Stream::Stderr, "12:00 INFO served").last_line(), None);
        assert_eq!(read(Stream::Stderr, "no such table").last_line().unwrap(), "no such table");
    }
}
