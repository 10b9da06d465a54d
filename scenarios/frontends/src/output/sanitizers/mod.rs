//! Records the reports of sanitizers in a program's output. Most sanitizers let the program continue, or turn its
//! crash into an ordinary exit.

mod place;
mod report;

use std::cell::RefCell;
use std::fs::File;
use std::rc::{Rc, Weak};
use std::time::Duration;

use memchr::memmem;
use stormglass_harness::Stage;
use stormglass_harness::internal::coverage::content_of;
use stormglass_harness::internal::verdict::SanitizerReport;
use stormglass_sim::guard;
use stormglass_sim::process::{ProcessCode, Program, Stream, ThreadState};

use self::report::{Body, Report, UBSAN_HANDLERS};
use super::text::contains_any;
use super::{LINE_LENGTH, shown, without_colors};
use crate::stack;

/// The number of a report's lines in a witness.
const SHOWN_LINES: usize = 40;

struct Reader {
    stage: Stage,
    name: String,
    role: String,
    open: RefCell<Option<Open>>,
}

/// A report to which more lines may belong.
struct Open {
    report: Report,
    stream: Stream,
    at: Duration,
}

/// Records each report of `program` and of its descendants. `role` is the name that its node shares with its replicas.
pub(crate) fn watch(program: Program, stage: &Stage, name: &str, role: &str) -> Program {
    let reader = Rc::new(Reader {
        stage: stage.clone(),
        name: name.into(),
        role: role.into(),
        open: RefCell::default(),
    });
    let of_exit = reader.clone();
    program.on_line(move |stream, line| reader.read(stream, line)).on_exit(move |_| of_exit.close())
}

impl Reader {
    fn read(self: &Rc<Self>, stream: Stream, line: &[u8]) {
        let line = String::from_utf8_lossy(line.trim_ascii_end());
        let may_begin = contains_any(&line, &["Sanitizer: ", "runtime error: ", "ubsan: "])
            || line.ends_with("DATA RACE");
        if let Some(report) = may_begin.then(|| self.begin(&without_colors(&line))).flatten() {
            self.close();
            self.open.replace(Some(Open { report, stream, at: self.stage.world().now() }));
            // The run may end in the middle of the report.
            let reader = self.clone();
            self.stage.context().evidence.add_final_check(move || {
                reader.close();
                Vec::new()
            });
        } else if let Some(open) = self.open.borrow_mut().as_mut().filter(|it| it.stream == stream) {
            open.report.read(&without_colors(&line));
        }
        if self.open.borrow().as_ref().is_some_and(|it| it.report.is_complete()) {
            self.close();
        }
    }

    /// Returns the report that this line begins, unless it is a quotation or a crash that a fault explains.
    fn begin(&self, line: &str) -> Option<Report> {
        let mut report = Report::begin(line)?;
        let world = self.stage.world();
        let Some(node) = world.printing_node() else {
            let is_doubtful = matches!(&report.body, Body::Line { place, .. } if !place.is_unmistakable());
            return (!is_doubtful).then_some(report);
        };
        if report.is_of_signal() && self.stage.context().faults.has_fault_that_explains_crash(node) {
            return None;
        }
        let threads = world.threads_of(node);
        // The author has the code to print a report, and the pid if it names one.
        let mut authors = world.exited_processes_of(node);
        authors.extend(threads.iter().map(|it| ProcessCode { pid: it.pid, code: it.code.clone() }));
        authors.retain(|it| report.pid.is_none_or(|pid| pid == it.pid));
        let is_loaded =
            |mark: &str| authors.iter().flat_map(|it| &it.code).any(|code| has_mark(&code.file, mark));
        guard::suspend(|| {
            report.marks().into_iter().all(is_loaded).then_some(())?;
            if let Body::Line { place, function } = &mut report.body {
                let is_whole = place.is_unmistakable() && place.mark().is_none_or(is_loaded);
                if !is_whole {
                    place.remove_prefix(is_loaded);
                }
                let line = place.file_and_line();
                *function = threads.iter().find_map(|thread| stack::function_at(thread, line.as_ref()?));
                // UBSan does not end the program's unfinished line. Only a thread that is reporting tells such a
                // report from a log message that quotes one.
                (is_whole || function.is_some() || threads.iter().any(is_in_ubsan)).then_some(())?;
            }
            Some(report)
        })
    }

    fn close(&self) {
        let Some(Open { report, at, .. }) = self.open.take().filter(|it| !it.report.is_only_heading()) else {
            return;
        };
        let lines = report.lines.iter().filter(|line| !line.is_empty()).take(SHOWN_LINES);
        let report = SanitizerReport {
            name: self.name.clone(),
            role: self.role.clone(),
            at,
            origin: report.origin(),
            origin_of_exit: report.origin_of_exit(),
            output: String::from_iter(
                lines.map(|line| format!("\n| {:.LINE_LENGTH$}", shown(line.as_bytes()))),
            ),
            detector: report.detector,
        };
        self.stage.context().evidence.add_sanitizer_report(report);
    }
}

fn is_in_ubsan(thread: &ThreadState) -> bool {
    stack::frames(thread).iter().any(|frame| frame.function.starts_with(UBSAN_HANDLERS))
}

/// Returns whether a program or library contains a text. Each text is searched for once in each run.
fn has_mark(file: &Rc<File>, mark: &str) -> bool {
    struct Known {
        file: Weak<File>,
        mark: String,
        is_found: bool,
    }
    thread_local!(static KNOWN: RefCell<Vec<Known>> = const { RefCell::new(Vec::new()) });
    KNOWN.with_borrow_mut(|all| {
        let known = all
            .iter()
            .find(|it| it.file.as_ptr() == Rc::as_ptr(file) && it.mark == mark)
            .map(|it| it.is_found);
        known.unwrap_or_else(|| {
            let is_found = content_of(file).is_ok_and(|it| memmem::find(&it, mark.as_bytes()).is_some());
            all.push(Known { file: Rc::downgrade(file), mark: mark.to_owned(), is_found });
            is_found
        })
    })
}
