//! Finds the exceptions that end a thread or a task, while their process keeps running.

use stormglass_harness::internal::ErrorOrigin;
use stormglass_sim::process::Stream;

use super::{Errors, Format};
use crate::output::text::{starts_with_any, words};

/// An exception's report is over after this many lines that do not belong to it.
const MAX_UNRELATED: u32 = 4;

/// The names that runtimes give to any thread, without their numbers.
const GENERIC_NAMES: [&str; 6] =
    ["", "Thread", "pool-thread", "unnamed", "tokio-runtime-worker", "tokio-rt-worker"];

/// The lines with which Python's `socketserver` and `_thread` begin a traceback.
const PYTHON_HEADINGS: [&str; 2] =
    ["Exception occurred during processing of request", "Exception ignored in thread"];

/// Returns whether Python may print this line in a traceback. Other threads can log in between.
fn fits_traceback(line: &str) -> bool {
    let class = line.split(": ").next().unwrap_or_default();
    !class.contains([' ', '-'])
        || starts_with_any(line, &[" ", "Traceback ", "During handling ", "The above "])
}

/// The report that a runtime prints when an exception ends a thread or a task.
pub(crate) struct Uncaught {
    /// The name of the thread, or `None` for a task.
    pub(crate) thread: Option<String>,
    stream: Stream,
    errors: Errors,
    /// The line that has the error, for Perl and Ruby, whose reports `errors` does not read.
    plain: Option<String>,
    unrelated: u32,
    /// Whether a fault of the disk came before it.
    pub(crate) may_be_deliberate: bool,
}

impl Uncaught {
    /// Returns a report if `line` begins one, in the words of Python, Java, Rust, Perl or Ruby.
    pub(crate) fn begin(stream: Stream, line: &str) -> Option<Uncaught> {
        let mut errors = Errors::default();
        let mut plain = None;
        let thread = if let Some(rest) = line.strip_prefix("Exception in thread \"") {
            errors.read(stream, line);
            Some(rest.split_once('"')?.0)
        } else if let Some(rest) = line.strip_prefix("Exception in thread ") {
            Some(rest.strip_suffix(':')?)
        } else if let Some(rest) = line.strip_prefix("thread '").filter(|it| it.contains(" panicked at ")) {
            errors.read(stream, line);
            Some(rest.split_once('\'')?.0)
        } else if let Some((_, error)) =
            line.strip_prefix("Thread ").and_then(|it| it.split_once(" terminated abnormally: "))
        {
            plain = Some(error.to_owned());
            Some("Thread")
        } else if line.starts_with("#<Thread:") && line.contains("> terminated with exception") {
            // The error is in the next line.
            plain = Some(String::new());
            Some("Thread")
        } else if starts_with_any(line, &PYTHON_HEADINGS) {
            Some("Thread")
        } else if line.ends_with("Task exception was never retrieved") {
            None
        } else {
            return None;
        };
        Some(Uncaught {
            thread: thread.map(str::to_owned),
            stream,
            errors,
            plain,
            unrelated: 0,
            may_be_deliberate: false,
        })
    }

    pub(crate) fn read(&mut self, stream: Stream, line: &str) {
        if stream != self.stream || line.is_empty() || self.unrelated > MAX_UNRELATED {
            return;
        }
        if let Some(plain) = &mut self.plain {
            if plain.is_empty() {
                line.split_once("': ").map_or(line, |(_, error)| error).clone_into(plain);
            }
            return;
        }
        let belongs = match &mut self.errors.report {
            Some(report) if matches!(report.format, Format::Python(_)) && !fits_traceback(line) => false,
            Some(report) => report.read(line, self.unrelated == 0),
            None => self.errors.begin(stream, line),
        };
        self.unrelated += u32::from(!belongs);
    }

    /// Names the thread or the task in a way that does not depend on how many others there were.
    pub(crate) fn subject(&self) -> String {
        let name = self.thread.as_deref().unwrap_or_default();
        // Python's default name is `Thread-7 (function)`.
        let function = name.strip_suffix(')').and_then(|it| it.split_once(" (")).map(|(_, it)| it.to_owned());
        let stem = Vec::from_iter(words(name)).join("-");
        if function.is_none() && !GENERIC_NAMES.contains(&stem.as_str()) {
            return format!(
                "the thread `{}`",
                name.replace(|c: char| c.is_ascii_digit(), "").trim_end_matches(['-', '_'])
            );
        }
        let mut subject = if self.thread.is_some() { "a thread" } else { "a task" }.to_owned();
        subject.extend(
            function.or_else(|| self.origin().frames.into_iter().next()).map(|it| format!(" in {it}")),
        );
        subject
    }

    /// Returns whether it is a panic of Rust, which a `#[should_panic]` test also prints.
    pub(crate) fn is_panic(&self) -> bool {
        self.errors.report.as_ref().is_some_and(|report| matches!(report.format, Format::Rust(_)))
    }

    pub(crate) fn origin(&self) -> ErrorOrigin {
        self.plain
            .as_ref()
            .map(ErrorOrigin::of)
            .or_else(|| self.errors.causes().into_iter().next())
            .unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thread_is_named_without_its_number() {
        for [first, second, subject] in [
            ["Exception in thread Thread-7 (poll):", "OSError: gone", "a thread in poll"],
            ["thread 'poll-7' panicked at src/a.rs:3:5:", "gone", "the thread `poll`"],
            ["Thread 7 terminated abnormally: gone at a.pl line 3.", "later", "a thread"],
            [
                "#<Thread:0x07 a.rb:1 run> terminated with exception:",
                "a.rb:2:in 'f': gone (IOError)",
                "a thread",
            ],
        ] {
            let mut report = Uncaught::begin(Stream::Stderr, first).unwrap();
            report.read(Stream::Stderr, second);
            assert_eq!(report.subject(), subject);
            assert!(report.origin().message.unwrap().contains("gone"), "{first}");
        }
    }

    #[test]
    fn the_first_exception_of_a_thread_is_kept() {
        let traceback =
            |error| format!("Traceback (most recent call last):\n  File \"a.py\", line 1, in f\n{error}\n");
        for output in [
            format!(
                "Exception in thread poll:\n{}{}",
                traceback("another thread logs\nOSError: gone"),
                traceback("KeyError: 1")
            ),
            "Exception in thread \"poll\" java.io.IOException: gone\n\tat a.B.f(B.java:3)\nlater".to_owned(),
            "thread 'poll' (7) panicked at src/a.rs:3:5:\ngone".to_owned(),
        ] {
            let mut lines = output.lines();
            let mut report = Uncaught::begin(Stream::Stderr, lines.next().unwrap()).unwrap();
            lines.for_each(|line| report.read(Stream::Stderr, line));
            assert_eq!(report.thread.as_deref(), Some("poll"));
            assert!(report.origin().message.unwrap().contains("gone"), "{output}");
        }
    }
}
