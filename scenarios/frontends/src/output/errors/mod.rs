//! Finds the reasons for a program's exit in its output: panics, exceptions and error messages.

mod fatal;
mod go;
mod lines;
mod python;
mod rust;
mod stack_trace;
pub(super) mod uncaught;

use stormglass_harness::internal::ErrorOrigin;
use stormglass_sim::process::Stream;

use self::fatal::fatal_message;
use self::lines::Line;
use super::native_stacks::is_part_of_stack;
use super::text::{contains_any, indentation, starts_with_any};
pub(super) use go::Races;
pub(super) use lines::{has_error_word, is_exit_notice, mentions_retry, names_obstacle};
pub(super) use python::Traceback;
pub(super) use stack_trace::StackTrace;

/// A program that prints more unrelated lines than this after an error has survived it.
const SURVIVED_AFTER: usize = 20;

/// The maximum number of origins that are kept of one report.
const MAX_ORIGINS: usize = 100;

/// Tracks the latest error in a stretch of output.
#[derive(Clone, Default)]
pub(super) struct Errors {
    report: Option<Report>,
    races: go::Races,
    /// The unrelated lines since the report, up to `SURVIVED_AFTER` and one more.
    later: Vec<Line>,
    /// The last line that is neither indented nor part of a report.
    last: Option<Line>,
    /// The last line since the report that has a word such as "error".
    last_complaint: Option<Line>,
    /// The last line that was not blank, without its indentation.
    previous: String,
    /// Whether native stack traces are ignored. Their lines look like messages.
    skips_stacks: bool,
}

/// A panic, an exception or a fatal message, which may span many lines.
#[derive(Clone)]
struct Report {
    format: Format,
    stream: Stream,
    /// The line before the report. If the error was logged, this is the log message.
    heading: String,
    /// Whether the runtime or the log level says that the error ends the program.
    is_fatal: bool,
    /// Whether it begins by naming the thread that has ended.
    is_of_thread: bool,
    causes: rust::Causes,
}

#[derive(Clone)]
enum Format {
    Python(Traceback),
    Rust(rust::Panics),
    Go(go::Panic),
    /// A message, with or without a Java or JavaScript stack trace.
    Message(StackTrace),
}

impl Errors {
    pub(super) fn without_stacks(self) -> Errors {
        Errors { skips_stacks: true, ..self }
    }

    pub(super) fn read(&mut self, stream: Stream, line: &str) {
        let line = line.trim_end();
        let text = line.trim_start();
        if text.is_empty() || self.races.read(line) {
            return;
        }
        // Node points at the source of an uncaught exception, so an earlier message was survived.
        if text == "^" {
            self.report.take_if(|it| matches!(it.format, Format::Message(_)) && !it.is_fatal);
        }
        let is_adjacent = self.later.is_empty();
        let is_continued =
            self.report.as_mut().is_some_and(|it| it.stream == stream && it.read(line, is_adjacent));
        if is_continued || self.begin(stream, line) {
            self.later.clear();
            self.last = None;
            self.last_complaint = None;
        } else if self.skips_stacks && is_part_of_stack(line) {
            return;
        } else if indentation(line) == 0 && !text.starts_with("note: ") {
            let line = Line { stream, text: text.to_owned() };
            if self.report.is_some() && self.later.len() <= SURVIVED_AFTER {
                self.later.push(line.clone());
            }
            if line.is_complaint() {
                self.last_complaint = Some(line.clone());
            }
            self.last = Some(line);
        }
        text.clone_into(&mut self.previous);
    }

    /// Begins a new report if this line starts one, or shows that the previous line did.
    fn begin(&mut self, stream: Stream, line: &str) -> bool {
        let text = line.trim_start();
        let mut is_fatal = false;
        let mut causes = rust::Causes::default();
        let format = if let Some(panics) = rust::Panics::begin(text) {
            Format::Rust(panics)
        } else if let Some(traceback) = Traceback::begin(line, &self.previous) {
            Format::Python(traceback)
        } else if let Some(message) = fatal_message(text) {
            is_fatal = !lines::may_be_survived(text);
            Format::Message(StackTrace::new(&message))
        } else if stack_trace::is_frame(line) {
            let mut trace = StackTrace::new(&self.previous);
            trace.read(line);
            Format::Message(trace)
        } else if causes.read(line) && !is_exit_notice(&self.previous) {
            Format::Message(StackTrace::new(&self.previous))
        } else {
            return false;
        };
        let is_of_thread = [line, &self.previous]
            .iter()
            .any(|it| starts_with_any(it, &["Exception in thread ", "thread '"]));
        self.report =
            Some(Report { is_of_thread, format, stream, heading: self.previous.clone(), is_fatal, causes });
        true
    }

    /// Returns the root causes of the latest report, whatever has followed it.
    pub(super) fn causes(&self) -> Vec<ErrorOrigin> {
        self.report.as_ref().map(Report::origins).unwrap_or_default()
    }

    /// Returns whether the latest report is a panic that Go's test runner has caught and raised again.
    pub(super) fn is_panic_of_test(&self) -> bool {
        matches!(&self.report, Some(Report { format: Format::Go(panic), .. }) if panic.is_of_test())
    }

    /// Returns whether the latest report is a panic of Go or Rust that the program has not survived.
    pub(super) fn is_panic(&self) -> bool {
        let report = self.report.as_ref().filter(|_| self.later.len() <= SURVIVED_AFTER);
        report.is_some_and(|it| matches!(it.format, Format::Go(_) | Format::Rust(_)) && it.ends_program())
    }

    /// Returns whether the latest report is that of an exception which has ended only its thread.
    pub(super) fn is_of_thread(&self) -> bool {
        self.report.as_ref().is_some_and(|it| it.is_of_thread && !it.ends_program())
    }

    /// Removes and returns the data races that Go's detector has reported.
    pub(super) fn take_races(&mut self) -> Vec<ErrorOrigin> {
        std::mem::take(&mut self.races.found)
    }

    /// Returns the reasons for an exit at this point. If there is none, see `last_line`.
    pub(super) fn reasons(&self) -> Vec<ErrorOrigin> {
        let races = &self.races.found;
        if !races.is_empty() && self.races.are_only_failure {
            return races.clone();
        }
        let mut reasons = self.unsurvived();
        if !races.is_empty() && reasons.is_empty() {
            reasons.extend(self.last_line().filter(|it| !is_exit_notice(it)).map(ErrorOrigin::of));
        }
        reasons.extend_from_slice(races);
        reasons
    }

    /// Returns the causes of the latest report, or the error message that has superseded it.
    fn unsurvived(&self) -> Vec<ErrorOrigin> {
        let Some(report) = self.report.as_ref().filter(|_| self.later.len() <= SURVIVED_AFTER) else {
            return Vec::new();
        };
        let mut origins = report.origins();
        let later_line = self.later.iter().rfind(|line| line.may_be_reason());
        let Some(later_line) = later_line.filter(|_| !report.ends_program()) else { return origins };
        let message = later_line.error().unwrap_or_default();
        let was_retried =
            mentions_retry(&report.heading) || self.later.iter().any(|it| mentions_retry(&it.text));
        if was_retried || later_line.has_error_level() {
            return vec![ErrorOrigin::of(message)];
        }
        // The line may be the real reason, a remark on the exception, or the rest of its message.
        // Dropping either of the two could merge different bugs.
        for origin in origins.iter_mut().filter(|origin| origin.statement.is_none()) {
            let earlier = origin.context.take().map(|it| format!("; {it}")).unwrap_or_default();
            origin.context = Some(format!("followed by {message}{earlier}"));
        }
        origins
    }

    /// Like `reasons`, but returns only errors that cannot be mistaken for the noise with which test
    /// runners and their wrappers end.
    pub(super) fn clear_reasons(&self) -> Vec<ErrorOrigin> {
        let mut reasons = self.unsurvived();
        reasons.retain(|origin| {
            let Some(report) = &self.report else { return false };
            let message = origin.message.as_deref().unwrap_or_default();
            (report.ends_program() || !origin.frames.is_empty())
                && !report.heading.starts_with("Exception ignored")
                && !contains_any(message, &["CalledProcessError", "Error: Command failed"])
        });
        if reasons.is_empty() && starts_with_any(&self.previous, &["error: ", "Error: "]) {
            reasons.extend((!is_exit_notice(&self.previous)).then(|| ErrorOrigin::of(&self.previous)));
        }
        reasons
    }

    /// Returns the last line if it looks like an error. Ordinary output varies between runs, so
    /// using it would make one failure look like many.
    pub(super) fn last_line(&self) -> Option<String> {
        self.last.as_ref()?.error()
    }

    /// Returns the message of the latest error, even if the program has survived it.
    pub(super) fn latest(&self) -> Option<String> {
        let first = |origins: Vec<ErrorOrigin>| origins.into_iter().next()?.message;
        let is_fatal = self.report.as_ref().is_some_and(Report::ends_program);
        first(self.unsurvived())
            .filter(|_| is_fatal)
            .or_else(|| self.last_complaint.as_ref()?.error())
            .or_else(|| first(self.causes()))
            // Many programs log everything to stderr, so the stream says nothing here.
            .or_else(|| self.last_line().filter(|line| names_obstacle(line)))
    }
}

impl Report {
    /// Returns false if the line is not part of this report. `is_adjacent` says that no unrelated line
    /// has been printed since the report's last one.
    fn read(&mut self, line: &str, is_adjacent: bool) -> bool {
        if is_adjacent && self.causes.read(line) {
            return true;
        }
        match &mut self.format {
            Format::Python(traceback) => traceback.read(line),
            Format::Rust(panics) => panics.read(line, is_adjacent),
            Format::Go(panic) => panic.read(line),
            Format::Message(_) if is_adjacent && line.starts_with("Node.js v") => {
                self.is_fatal = true;
                true
            }
            Format::Message(trace) if go::starts_goroutine(line) => {
                self.format = Format::Go(go::Panic::new(trace.message()));
                true
            }
            Format::Message(trace) => trace.read(line),
        }
    }

    fn ends_program(&self) -> bool {
        self.is_fatal || matches!(&self.format, Format::Rust(panics) if panics.has_main())
    }

    fn origins(&self) -> Vec<ErrorOrigin> {
        let mut origins = match &self.format {
            Format::Python(traceback) => traceback.origins(),
            Format::Rust(panics) => panics.origins(),
            Format::Go(panic) => panic.origins(),
            Format::Message(trace) => trace.origins(),
        };
        if let Some(origin) = origins.first_mut() {
            self.causes.apply(origin);
        }
        origins
    }
}
