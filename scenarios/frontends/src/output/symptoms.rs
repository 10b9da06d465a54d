//! Collects the details that distinguish one failure of a program from another: its failed tests,
//! its last error message and the stack of a crash.

use std::cell::RefCell;
use std::rc::Rc;

use stormglass_harness::internal::{Origin, Symptoms};
use stormglass_sim::process::{Exit, Program, Stream, UNSUPPORTED_NOTE};

use super::failed_tests::FailedTests;
use super::last_error::LastError;
use super::test_reports::TestReports;
use crate::stack::top_functions;

const SIGABRT: i32 = 6;

/// The signals that a thread causes itself, so that its stack shows the cause: SIGILL, SIGTRAP, SIGABRT,
/// SIGBUS, SIGFPE and SIGSEGV.
const CRASHES: [i32; 6] = [4, 5, SIGABRT, 7, 8, 11];

/// The maximum number of bytes that are examined in each line.
const MAX_LINE: usize = 2000;

/// Collects the failed tests, error messages and crash stack of one execution of a program.
#[derive(Default)]
pub(super) struct SymptomReader {
    tests: FailedTests,
    reports: TestReports,
    error: LastError,
    crash: Option<Crash>,
}

/// The latest crash of a process on the node.
struct Crash {
    signal: i32,
    frames: Vec<String>,
}

impl SymptomReader {
    /// Makes `program` pass its output lines and crashes to `reader`. The caller must reset the
    /// reader each time the program exits, so that a restart begins with no symptoms.
    pub(super) fn attach(reader: &Rc<RefCell<SymptomReader>>, program: Program) -> Program {
        let of_lines = reader.clone();
        let of_signals = reader.clone();
        program.on_line(move |stream, line| of_lines.borrow_mut().read(stream, line)).on_fatal_signal(
            move |signal, thread| {
                if CRASHES.contains(&signal) {
                    of_signals.borrow_mut().crash = Some(Crash { signal, frames: top_functions(thread) });
                }
            },
        )
    }

    fn read(&mut self, stream: Stream, line: &[u8]) {
        // Skip the simulator's own note about an unsupported Linux feature. Many programs probe for
        // such features and carry on, so the note does not identify a failure.
        if line.starts_with(UNSUPPORTED_NOTE.as_bytes()) {
            return;
        }
        // Skip JSON lines on stdout that have no log level. They are client operations or protocol
        // messages rather than errors, and some programs print very many of them.
        if stream == Stream::Stdout
            && line.starts_with(b"{")
            && memchr::memmem::find(line, b"level\"").is_none()
        {
            return;
        }
        let line = without_colors(&String::from_utf8_lossy(&line[..line.len().min(MAX_LINE)]));
        self.tests.read(&line);
        self.reports.read(&line);
        self.error.read(stream, &line);
    }

    pub(super) fn finish(self, exit: Exit) -> Symptoms {
        let assertions = self.reports.assertions(&self.tests.names);
        Symptoms { origin: self.origin(exit), assertions, tests: self.tests.names }
    }

    fn origin(&self, exit: Exit) -> Origin {
        // Use the recorded crash only if its signal caused the exit. A shell whose child is killed
        // by a signal exits with 128 plus the signal number.
        let is_cause = |it: &&Crash| exit == Exit::Signal(it.signal) || exit == Exit::Code(128 + it.signal);
        let crash = self.crash.as_ref().filter(is_cause);
        let frames = crash.map(|crash| crash.frames.clone()).unwrap_or_default();
        let is_deliberate = match crash {
            Some(crash) => crash.signal == SIGABRT,
            None => matches!(exit, Exit::Code(1..) | Exit::Signal(SIGABRT)),
        };
        // Look for an error message only if the program aborted or exited with an error code. After
        // a signal such as SIGSEGV or SIGKILL, its last output is unrelated to the cause.
        if !is_deliberate {
            return Origin { message: None, frames };
        }
        self.error.report().unwrap_or_else(|| Origin { message: self.error.last_line(), frames })
    }
}

/// Removes the escape sequences that set colours, and keeps all others.
pub(crate) fn without_colors(line: &str) -> String {
    let mut parts = line.split("\x1b[");
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let command = part.trim_start_matches(|c: char| c.is_ascii_digit() || c == ';');
        plain.extend(command.strip_prefix('m').map_or(["\x1b[", part], |text| ["", text]));
    }
    plain
}
