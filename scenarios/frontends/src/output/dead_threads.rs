//! Lists the exceptions that have ended threads in the notes of a run, so that a pass shows them too.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use stormglass_harness::internal::verdict::ProcessLog;
use stormglass_harness::internal::without_values;
use stormglass_sim::process::{Exit, Program, Stream};

use super::{Uncaught, without_colors};

/// The most distinct exceptions that are listed for one program.
const MAX_LISTED: usize = 10;

#[derive(Default)]
struct DeadThreads {
    /// The latest report, to which more lines may belong.
    open: Option<Uncaught>,
    /// The earlier ones, without their values.
    causes: BTreeSet<String>,
}

/// Adds a note to the run for each distinct exception that ends a thread or a task of `program`.
pub(super) fn report(program: Program, log: &ProcessLog) -> Program {
    let threads = Rc::<RefCell<DeadThreads>>::default();
    let of_lines = threads.clone();
    let of_exit = threads.clone();
    let stage = log.stage().clone();
    let role = log.role();
    log.stage().context().evidence.add_final_check(move || {
        threads.borrow_mut().close();
        for cause in threads.take().causes {
            stage.context().evidence.note(format!("{role}: an uncaught exception ended {cause}"));
        }
        Vec::new()
    });
    program.on_line(move |stream, line| of_lines.borrow_mut().read(stream, line)).on_exit(move |exit| {
        match exit {
            // The result describes such an exit by the same exception.
            Exit::Code(1..=128) => of_exit.borrow_mut().open = None,
            _ => of_exit.borrow_mut().close(),
        }
    })
}

impl DeadThreads {
    fn read(&mut self, stream: Stream, line: &[u8]) {
        let line = without_colors(&String::from_utf8_lossy(line.trim_ascii_end()));
        if let Some(report) = Uncaught::begin(stream, &line) {
            self.close();
            self.open = Some(report);
        } else if let Some(report) = &mut self.open {
            report.read(stream, &line);
        }
    }

    fn close(&mut self) {
        let Some(report) = self.open.take().filter(|_| self.causes.len() < MAX_LISTED) else { return };
        let mut cause = report.subject();
        cause.extend(report.origin().message.map(|message| format!(": {}", without_values(&message))));
        self.causes.insert(cause);
    }
}
