//! Records the failed descendants of a program, each with its own error message.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;

use stormglass_harness::internal::Symptoms;
use stormglass_harness::internal::verdict::{ChildExit, ProcessLog};
use stormglass_sim::process::{Exit, Program, Stream};

use super::MAX_LINE;
use super::symptoms::SymptomReader;

/// The number of lines in which a child's error is searched.
const MAX_LINES: usize = 200;

struct Line {
    stream: Stream,
    text: Vec<u8>,
}

/// Gives `log` each failed descendant of `program`. `reader` has the stack of the latest crash.
pub(super) fn report(program: Program, reader: Rc<RefCell<SymptomReader>>, log: ProcessLog) -> Program {
    // The descendants share their output, so a line is used for at most one of them.
    let unused = Rc::<RefCell<VecDeque<Line>>>::default();
    let lines = unused.clone();
    let keep = move |stream, text: &[u8]| {
        let mut lines = lines.borrow_mut();
        if lines.len() == MAX_LINES {
            lines.pop_front();
        }
        lines.push_back(Line { stream, text: text[..text.len().min(MAX_LINE)].to_vec() });
    };
    let pipelines = Rc::<RefCell<super::pipelines::Pipelines>>::default();
    let of_exit = pipelines.clone();
    let has_seen_defect = Cell::new(false);
    program.on_line(keep).on_exit(move |_| drop(of_exit.take())).on_child_end(move |child| {
        pipelines.borrow_mut().note_end(child).into_iter().for_each(|pid| log.child_handled(pid));
        if child.exit.is_success() {
            return;
        }
        let mut own = SymptomReader::default();
        let shared = if child.has_printed_last { unused.take() } else { VecDeque::new() };
        let mut tests = Vec::new();
        match &child.piped_output {
            // Another process prints these lines, perhaps later, or not at all.
            Some([output, errors]) => {
                read_all(&mut own, Stream::Stderr, errors);
                // The output is often data, which may quote the errors of others, so only a report of tests counts.
                let mut runner = SymptomReader::default();
                read_all(&mut runner, Stream::Stdout, output);
                tests = runner.finish(child.exit).tests;
            }
            None => shared.iter().for_each(|line| own.read(line.stream, &line.text)),
        }
        let Symptoms { mut origin, is_defect, is_bug, tests: own_tests, .. } = own.finish(child.exit);
        tests.extend(own_tests);
        if let Exit::Signal(_) = child.exit {
            origin.frames = reader.borrow().stack(child.exit).frames;
        }
        let name = child.name.rsplit('/').next().unwrap_or_default().to_owned();
        let message = origin.message.as_deref();
        // A Rust program panics if it prints to a pipe whose reader has exited, as `head` does.
        let has_lost_reader = message.is_some_and(|error| error.starts_with("failed printing to"));
        let has_expected_tests = !tests.is_empty() && tests.iter().all(|test| log.expects(test));
        let is_expected = message.is_some_and(|error| log.expects(error))
            || child.piped_output.is_some() && (has_lost_reader || has_expected_tests);
        let [is_defect, is_bug] = [is_defect, is_bug].map(|it| it && !is_expected);
        let is_of_shell = child.parent.as_deref().is_some_and(super::is_shell);
        // Only a defect, or the wrapper that passes it on, can fail the run. Other failures need no look at the script.
        has_seen_defect.update(|earlier| earlier || is_defect);
        let is_handled = pipelines.borrow().is_examined(child.plumbing.output);
        let is_tested =
            has_seen_defect.get() && child.plumbing.is_stage && super::pipefail::is_tested(&log, child);
        log.child_ended(ChildExit {
            name,
            exit: child.exit,
            origin,
            is_defect,
            is_bug,
            is_of_shell,
            is_stage: child.plumbing.is_stage,
            is_handled,
            is_tested,
            has_failed_tests: !tests.is_empty(),
            pid: child.pid,
            parent_pid: child.parent_pid,
        });
    })
}

fn read_all(reader: &mut SymptomReader, stream: Stream, text: &[u8]) {
    let lines = text.split_inclusive(|byte| *byte == b'\n');
    lines.for_each(|line| reader.read(stream, line.strip_suffix(b"\n").unwrap_or(line)));
}
