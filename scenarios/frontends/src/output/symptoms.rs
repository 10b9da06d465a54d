//! Collects the details that distinguish one failure of a program from another: its failed tests,
//! its last error message and the stack of a crash.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::LazyLock;
use std::time::Duration;

use memchr::memmem::Finder;
use stormglass_harness::internal::verdict::ProcessLog;
use stormglass_harness::internal::{ErrorOrigin, Symptoms, is_memory_error};
use stormglass_sim::process::{Exit, Program, Stream, UNSUPPORTED_NOTE};

use super::errors::Errors;
use super::native_stacks::is_part_of_stack;
use super::requests::FailedRequest;
use super::runners::Runners;
use super::test_names::TestNames;
use crate::stack::top_functions;

const SIGABRT: i32 = 6;

/// The signals that a thread causes itself, so that its stack shows the cause: SIGILL, SIGTRAP, SIGABRT,
/// SIGBUS, SIGFPE and SIGSEGV.
const CRASHES: [i32; 6] = [4, 5, SIGABRT, 7, 8, 11];

/// The maximum number of bytes that are examined in each line.
pub(crate) const MAX_LINE: usize = 2000;

/// Finds the key of a log level in a line of JSON.
static LEVEL: LazyLock<Finder<'static>> = LazyLock::new(|| Finder::new(b"level\""));

/// Collects the failed tests, error messages and crash stack of one execution of a program.
#[derive(Default)]
pub(super) struct SymptomReader {
    errors: Errors,
    failed_request: FailedRequest,
    /// The errors without those that mislead: a request's exception that the program has survived, and
    /// native stack traces. It is `None` until the program prints either.
    telling_errors: Option<Errors>,
    runners: Runners,
    test_names: TestNames,
    crash: Option<Crash>,
    /// Whether the C library has announced an abort for damaged memory.
    has_memory_error: bool,
}

/// The latest crash of a process on the node.
struct Crash {
    signal: i32,
    frames: Vec<String>,
}

impl SymptomReader {
    /// Makes `program` pass its output lines and crashes to `reader`. The caller must reset the
    /// reader each time the program exits, so that a restart begins with no symptoms.
    pub(super) fn attach(reader: &Rc<RefCell<SymptomReader>>, program: Program, log: ProcessLog) -> Program {
        let of_lines = reader.clone();
        let of_signals = reader.clone();
        let read = move |stream, line: &[u8]| {
            let mut reader = of_lines.borrow_mut();
            reader.advance_to(log.stage().world().now());
            reader.failed_request.read(&log, stream, line);
            reader.read(stream, line);
        };
        program.on_line(read).on_fatal_signal(move |signal, thread| {
            if CRASHES.contains(&signal) {
                super::failing_stack::trace_stack(thread);
                of_signals.borrow_mut().crash = Some(Crash { signal, frames: top_functions(thread) });
            }
        })
    }

    /// Notes that the program still runs at this time.
    pub(super) fn advance_to(&mut self, now: Duration) {
        if self.failed_request.take_survived(now) && self.errors.is_of_thread() {
            self.telling_errors = Some(Errors::default().without_stacks());
        }
    }

    pub(super) fn read(&mut self, stream: Stream, line: &[u8]) {
        // Skip the simulator's own note about an unsupported Linux feature. Many programs probe for
        // such features and carry on, so the note does not identify a failure.
        if line.starts_with(UNSUPPORTED_NOTE.as_bytes()) {
            return;
        }
        // Skip JSON lines on stdout that have no log level. They are client operations or protocol
        // messages rather than errors, and some programs print very many of them.
        if stream == Stream::Stdout && line.starts_with(b"{") && LEVEL.find(line).is_none() {
            return;
        }
        let line = without_colors(&String::from_utf8_lossy(&line[..line.len().min(MAX_LINE)]));
        if self.telling_errors.is_none() && is_part_of_stack(&line) {
            self.telling_errors = Some(self.errors.clone().without_stacks());
        }
        self.has_memory_error |= is_memory_error(&line);
        self.errors.read(stream, &line);
        self.telling_errors.iter_mut().for_each(|errors| errors.read(stream, &line));
        self.runners.read(stream, &line);
        self.test_names.read(&line);
    }

    pub(super) fn finish(mut self, exit: Exit) -> Symptoms {
        let first_guess = self.origin(exit);
        // A poisoned lock shows that the earlier panic did harm after all.
        let is_unrelated = |errors: &Errors| !errors.latest().is_some_and(|it| it.contains("PoisonError"));
        if let Some(telling) = self.telling_errors.take().filter(is_unrelated) {
            self.errors = telling;
        }
        let origin = self.origin(exit);
        let tests = self.test_names.names().to_vec();
        let assertions = self.test_names.assertions();
        let has_aborted = exit == Exit::Signal(SIGABRT) || exit == Exit::Code(128 + SIGABRT);
        let is_bug = self.is_deliberate(exit) && origin.is_bug() || self.has_memory_error && has_aborted;
        let mut symptoms = Symptoms {
            is_defect: is_bug
                || self.is_deliberate(exit) && (origin.is_assertion() || self.errors.is_panic()),
            is_bug,
            later_pass: self.test_names.later_pass(),
            output: Vec::new(),
            is_of_script: false,
            is_usual: false,
            last_children: Vec::new(),
            ignores_last_error: origin != first_guess,
            origin,
            further_origins: self.reasons(exit).skip(1).collect(),
            report: self.runners.finish(&tests, &assertions),
            tests,
        };
        // Without an exit code that confirms a failure, the output alone must be clear.
        match (exit.is_success(), self.test_names.has_clear_failure()) {
            (true, true) => symptoms.report.has_unnamed |= symptoms.tests.is_empty(),
            (true, false) => symptoms.forget_tests(),
            (false, _) => {}
        }
        symptoms
    }

    /// Returns the latest exception, fatal message or error line, even if the program has survived it.
    pub(super) fn last_error(&self) -> Option<String> {
        self.errors.latest()
    }

    /// Returns the main reason that the program would have if it ended now in this way.
    fn origin(&self, exit: Exit) -> ErrorOrigin {
        self.reasons(exit).next().unwrap_or_else(|| ErrorOrigin {
            message: self.errors.last_line().filter(|_| self.is_deliberate(exit)),
            ..self.stack(exit)
        })
    }

    fn reasons(&self, exit: Exit) -> impl Iterator<Item = ErrorOrigin> {
        let reasons = if self.is_deliberate(exit) { self.errors.reasons() } else { Vec::new() };
        reasons.into_iter().map(|mut origin| {
            // Outside of tests, an assertion needs its source line only if its message has no words.
            let text = origin.message.as_deref().unwrap_or_default().trim_start_matches("AssertionError");
            let before_values = text.split(['[', '{', '(']).next().unwrap_or_default();
            origin.statement.take_if(|_| before_values.contains(char::is_alphabetic));
            origin
        })
    }

    /// Returns the recorded crash if its signal caused the exit. A shell whose child is killed by a
    /// signal exits with 128 plus the signal number.
    fn fatal_crash(&self, exit: Exit) -> Option<&Crash> {
        self.crash
            .as_ref()
            .filter(|it| exit == Exit::Signal(it.signal) || exit == Exit::Code(128 + it.signal))
    }

    pub(super) fn stack(&self, exit: Exit) -> ErrorOrigin {
        ErrorOrigin {
            frames: self.fatal_crash(exit).map(|it| it.frames.clone()).unwrap_or_default(),
            ..ErrorOrigin::default()
        }
    }

    /// Returns whether the program aborted or exited with an error code. After a signal such as
    /// SIGSEGV or SIGKILL, its last output is unrelated to the cause.
    fn is_deliberate(&self, exit: Exit) -> bool {
        match self.fatal_crash(exit) {
            Some(crash) => crash.signal == SIGABRT,
            None => matches!(exit, Exit::Code(1..) | Exit::Signal(SIGABRT)),
        }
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
