//! Reports the exceptions that have ended threads. A programming error fails the run, and any other one is a note.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use stormglass_harness::internal::verdict::ProcessLog;
use stormglass_harness::internal::{ErrorOrigin, Failure, FailureSignature, Remark, without_values};
use stormglass_harness::{Verdict, Violation};
use stormglass_sim::process::{Exit, Program, Stream};

use super::{Uncaught, without_colors};

/// The most distinct exceptions that are listed for one program.
const MAX_LISTED: usize = 10;

#[derive(Default)]
struct DeadThreads {
    /// The latest report, to which more lines may belong.
    open: Option<Uncaught>,
    /// The earlier ones, by their text without values. Each has whether it fails the run.
    causes: BTreeMap<String, (ErrorOrigin, bool)>,
}

/// Reports each distinct exception that ends a thread or a task of `program`.
pub(super) fn report(program: Program, log: &ProcessLog) -> Program {
    let threads = Rc::<RefCell<DeadThreads>>::default();
    let [of_lines, of_exit] = [(); 2].map(|()| (threads.clone(), log.clone()));
    let of_end = log.clone();
    log.stage().context().evidence.add_final_check(move || {
        threads.borrow_mut().close(&of_end);
        let mut failures = Vec::new();
        for (cause, (origin, is_failure)) in threads.take().causes {
            if is_failure {
                failures.push(failure(&of_end, &cause, origin));
            } else {
                of_end
                    .stage()
                    .context()
                    .evidence
                    .note(Remark::DeadThread { role: &of_end.role(), cause: &cause });
            }
        }
        failures
    });
    program.on_line(move |stream, line| of_lines.0.borrow_mut().read(&of_lines.1, stream, line)).on_exit(
        move |exit| {
            let (threads, log) = &of_exit;
            match exit {
                // The result describes such an exit by the same exception, unless the disk excuses it.
                Exit::Code(1..=128) if !log.has_disk_fault() => threads.borrow_mut().open = None,
                _ => threads.borrow_mut().close(log),
            }
        },
    )
}

fn failure(log: &ProcessLog, cause: &str, origin: ErrorOrigin) -> Failure {
    let (role, message) = (log.role(), origin.message.as_deref().unwrap_or_default());
    let is_class = origin.class().ends_with("Error") || origin.class().ends_with("Exception");
    let advice = log.how_to_expect(if is_class {
        origin.class()
    } else {
        message.split(':').next().unwrap_or(message)
    });
    let witness = format!("in {role}, a programming error ended {cause}{advice}");
    let violation =
        Violation::new("claim", format!("no thread of {role} dies of a programming error"), witness);
    let role = format!("{}/thread", log.identity_role());
    Failure::new(Verdict::Safety, violation).identified_as(FailureSignature::Exit { role, code: 1, origin })
}

impl DeadThreads {
    fn read(&mut self, log: &ProcessLog, stream: Stream, line: &[u8]) {
        let line = without_colors(&String::from_utf8_lossy(line.trim_ascii_end()));
        if let Some(mut report) = Uncaught::begin(stream, &line) {
            self.close(log);
            report.may_be_deliberate = log.has_disk_fault();
            self.open = Some(report);
        } else if let Some(report) = &mut self.open {
            report.read(stream, &line);
        }
    }

    fn close(&mut self, log: &ProcessLog) {
        let Some(report) = self.open.take() else { return };
        let (origin, mut cause) = (report.origin(), report.subject());
        let message = origin.message.as_deref().unwrap_or_default();
        // A thread may give up with an assertion when its disk has failed. Test runners catch those of their tests.
        let is_defect = origin.is_bug() || origin.is_assertion() && !report.may_be_deliberate;
        let is_failure = is_defect && !log.expects(message) && (log.is_of_node() || !report.is_panic());
        cause.extend(origin.message.as_ref().map(|message| format!(": {}", without_values(message))));
        if self.causes.values().filter(|(_, other)| *other == is_failure).count() < MAX_LISTED {
            self.causes.entry(cause).or_insert((origin, false)).1 |= is_failure;
        }
    }
}
