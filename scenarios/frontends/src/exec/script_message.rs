//! Collects the lines with which a check, a setup or a repair explains its failure. They are chosen by the process that
//! has printed them, and not by their stream or their words.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use stormglass_harness::internal::{LogLine, Symptoms, comparable_line, seed_of};
use stormglass_sim::World;
use stormglass_sim::process::{ChildEnd, Program, Stream, UNSUPPORTED_NOTE};

use crate::output::{MAX_LINE, is_shell, without_colors};

/// How many of the last lines are kept. The limit applies separately to shells and to other programs.
const MAX_LINES: usize = 200;

/// The programs that print data when they fail.
const COMPARISONS: [&str; 4] = ["cmp", "diff", "diff3", "sdiff"];

/// The prefixes of the lines with which a script reports tests in TAP format. Each failed test is a separate failure.
const TAP: [&str; 3] = ["ok ", "not ok ", "1.."];

#[derive(Default)]
pub(super) struct ScriptMessage {
    lines: Rc<RefCell<VecDeque<Line>>>,
}

struct Line {
    text: String,
    stream: Stream,
    writer: Writer,
}

/// The process that has printed a line.
#[derive(Clone, Copy)]
struct Writer {
    pid: Option<i32>,
    began_at: Duration,
    kind: WriterKind,
}

#[derive(Clone, Copy, PartialEq)]
enum WriterKind {
    Shell,
    /// A program that has failed, and so may be the actual check. An unknown writer is also treated as one.
    Check,
    /// A program that has not failed, such as `date` or `cat`.
    Helper,
    Comparison,
}

impl Writer {
    /// Returns the process that is printing the current line. It is recognised by being in a system call that writes.
    fn current(world: World) -> Writer {
        let mut threads = world.printing_node().map(|node| world.threads_of(node)).unwrap_or_default();
        threads.retain(|thread| matches!(thread.call, Some("write" | "writev" | "sendfile" | "splice")));
        let kind = |name: &str| match name {
            _ if is_shell(name) || name.ends_with(".sh") => WriterKind::Shell,
            _ if COMPARISONS.contains(&name) => WriterKind::Comparison,
            // `tee` may pass on the lines of a program whose failure the pipeline hides.
            "tee" => WriterKind::Check,
            _ => WriterKind::Helper,
        };
        // The earlier stages of a pipeline may be writing too. The last stage has the highest pid.
        let thread = threads.iter().max_by_key(|thread| thread.pid);
        Writer {
            pid: thread.map(|thread| thread.pid),
            began_at: world.printing_thread().began_at,
            kind: thread.map_or(WriterKind::Check, |thread| kind(&thread.name)),
        }
    }
}

impl Line {
    fn is_of_shell(&self) -> bool {
        self.writer.kind == WriterKind::Shell
    }

    /// Returns a hash of the line. A finding stores this instead of the text, which may hold a secret.
    fn hash(&self, script: &str) -> String {
        format!("{:x}", seed_of(&format!("{script}\n{}", comparable_line(&self.text))))
    }
}

impl ScriptMessage {
    pub(super) fn listen(&self, program: Program, world: World) -> Program {
        let (lines, of_children) = (self.lines.clone(), self.lines.clone());
        let read = move |stream, line: &[u8]| {
            let text = without_colors(String::from_utf8_lossy(&line[..line.len().min(MAX_LINE)]).trim());
            if text.is_empty() || text.starts_with(UNSUPPORTED_NOTE) || LogLine::is_sdk_message(line) {
                return;
            }
            let mut lines = lines.borrow_mut();
            // Looking at the threads is too slow for each line of a long output.
            let is_same =
                |last: &Writer| lines.len() >= MAX_LINES && last.began_at == world.printing_thread().began_at;
            let writer = lines.back().map(|line| line.writer).filter(is_same);
            let line = Line { text, stream, writer: writer.unwrap_or_else(|| Writer::current(world)) };
            let is_alike = |other: &Line| other.is_of_shell() == line.is_of_shell();
            if lines.iter().filter(|other| is_alike(other)).count() == MAX_LINES
                && let Some(oldest) = lines.iter().position(is_alike)
            {
                lines.remove(oldest);
            }
            lines.push_back(line);
        };
        let note_failure = move |child: &ChildEnd| {
            let mut lines = of_children.borrow_mut();
            let Some(last) = lines.back().map(|line| line.writer).filter(|_| child.has_printed_last) else {
                return;
            };
            for Line { writer, .. } in lines.iter_mut() {
                if writer.pid == last.pid && writer.kind == WriterKind::Helper {
                    writer.kind = WriterKind::Check;
                }
            }
        };
        program.on_line(read).on_child_end(note_failure)
    }

    /// Returns the hashes by which `add_to` recognises these lines in another run of `script`.
    pub(super) fn hashes(&self, script: &str) -> Vec<String> {
        self.lines.borrow().iter().map(|line| line.hash(script)).collect()
    }

    /// Sets the output of `symptoms` to the lines that explain the failure of `script`. `is_usual` says whether the
    /// script also prints the line with this hash when it passes.
    pub(super) fn add_to(&self, symptoms: &mut Symptoms, script: &str, is_usual: &dyn Fn(&str) -> bool) {
        let mut lines = Vec::from(self.lines.take());
        // Leave out test reports and stack traces, because the signature already has their stable parts.
        if !symptoms.report.failures.is_empty() {
            lines.retain(|line| line.is_of_shell() && !TAP.iter().any(|start| line.text.starts_with(start)));
        } else if !symptoms.origin.frames.is_empty() {
            lines.retain(|line| line.is_of_shell() || line.stream == Stream::Stdout);
        }
        let is_usual = |line: &Line| is_usual(&line.hash(script));
        if lines.iter().any(|line| line.is_of_shell() && !is_usual(line)) {
            lines.retain(|line| matches!(line.writer.kind, WriterKind::Shell | WriterKind::Check));
        }
        // Drop the lines that a passing run prints too, except the one just before the first unusual line. That one
        // shows how far the script has come.
        let usual = lines.iter().take_while(|line| is_usual(line)).count();
        let (heading, rest) = lines[usual.saturating_sub(1)..].split_at(usual.min(1));
        let message = heading.iter().chain(rest.iter().filter(|line| !is_usual(line)));
        symptoms.output = message.map(|line| line.text.clone()).collect();
        symptoms.is_of_script = true;
        symptoms.is_usual = rest.is_empty();
    }
}
