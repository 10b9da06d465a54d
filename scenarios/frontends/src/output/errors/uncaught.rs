//! Finds the exceptions that end a thread or a task, while their process keeps running.

use stormglass_harness::internal::Origin;
use stormglass_sim::process::Stream;

use super::{Errors, Format};
use crate::output::text::starts_with_any;

/// An exception's report is over after this many lines that do not belong to it.
const MAX_UNRELATED: u32 = 4;

/// The exceptions that show a mistake in the code, whatever the environment did.
const PROGRAMMING_ERRORS: &str = "AssertionError AttributeError ImportError IndexError KeyError \
    ModuleNotFoundError NameError RecursionError TypeError UnboundLocalError ZeroDivisionError \
    RangeError ReferenceError ArithmeticException ArrayIndexOutOfBoundsException ClassCastException \
    ConcurrentModificationException IndexOutOfBoundsException NullPointerException StackOverflowError";

/// The same for the panics of Go and Rust, which have no types.
const PROGRAMMING_PANICS: [&str; 7] = [
    "runtime error: ",
    "assignment to entry in nil map",
    "concurrent map ",
    "send on closed channel",
    "close of closed channel",
    "index out of bounds: ",
    "called `Option::unwrap()`",
];

/// JavaScript's `fetch` reports network errors with this type.
const FETCH_ERRORS: [&str; 2] = ["TypeError: fetch failed", "TypeError: terminated"];

/// Returns whether a program's last error is one that no unavailable dependency justifies.
pub(crate) fn is_programming_error(origin: &Origin) -> bool {
    let message = origin.message.as_deref().unwrap_or_default();
    let class = message.split([':', ' ']).next().and_then(|name| name.rsplit('.').next());
    PROGRAMMING_ERRORS.split(' ').any(|name| Some(name) == class) && !FETCH_ERRORS.contains(&message)
        || PROGRAMMING_PANICS.iter().any(|text| message.contains(text))
}

/// Returns whether Python may print this line in a traceback. Other threads can log in between.
fn fits_traceback(line: &str) -> bool {
    let class = line.split(": ").next().unwrap_or_default();
    !class.contains(' ') || starts_with_any(line, &[" ", "Traceback ", "During handling ", "The above "])
}

/// The report that a runtime prints when an exception ends a thread or a task.
pub(crate) struct Uncaught {
    /// The name of the thread, or `None` for a task.
    pub(crate) thread: Option<String>,
    stream: Stream,
    errors: Errors,
    unrelated: u32,
}

impl Uncaught {
    /// Returns a report if `line` begins one, in the words of Python, Java or Rust.
    pub(crate) fn begin(stream: Stream, line: &str) -> Option<Uncaught> {
        let mut errors = Errors::default();
        let thread = if let Some(rest) = line.strip_prefix("Exception in thread \"") {
            errors.read(stream, line);
            Some(rest.split_once('"')?.0)
        } else if let Some(rest) = line.strip_prefix("Exception in thread ") {
            Some(rest.strip_suffix(':')?)
        } else if let Some(rest) = line.strip_prefix("thread '").filter(|it| it.contains(" panicked at ")) {
            errors.read(stream, line);
            Some(rest.split_once('\'')?.0)
        } else if line.ends_with("Task exception was never retrieved") {
            None
        } else {
            return None;
        };
        Some(Uncaught { thread: thread.map(str::to_owned), stream, errors, unrelated: 0 })
    }

    pub(crate) fn read(&mut self, stream: Stream, line: &str) {
        if stream != self.stream || line.is_empty() || self.unrelated > MAX_UNRELATED {
            return;
        }
        let belongs = match &mut self.errors.report {
            Some(report) if matches!(report.format, Format::Python(_)) && !fits_traceback(line) => false,
            Some(report) => report.read(line, self.unrelated == 0),
            None => self.errors.begin(stream, line),
        };
        self.unrelated += u32::from(!belongs);
    }

    pub(crate) fn origin(&self) -> Origin {
        self.errors.causes().into_iter().next().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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

    #[test]
    fn a_network_error_is_no_programming_error() {
        for message in
            ["TypeError: x is null", "java.lang.NullPointerException", "runtime error: index out of range"]
        {
            assert!(is_programming_error(&Origin::of(message)), "{message}");
        }
        for message in ["TypeError: fetch failed", "Error: connect ECONNREFUSED", "DuplicateKeyError: 3", ""]
        {
            assert!(!is_programming_error(&Origin::of(message)), "{message}");
        }
    }
}
