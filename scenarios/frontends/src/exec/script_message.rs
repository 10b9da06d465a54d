//! Collects the message of a check, a setup or a repair: what it prints itself, whatever the stream and the words.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use stormglass_harness::internal::{LogLine, Symptoms, comparable_line, seed_of};
use stormglass_sim::World;
use stormglass_sim::process::{ChildEnd, Program, Stream, UNSUPPORTED_NOTE};

use crate::output::{MAX_LINE, is_shell, without_colors};

/// The number of last lines that are kept, of shells and of other programs each.
const MAX_LINES: usize = 200;

/// The programs that print data when they fail.
const COMPARISONS: [&str; 4] = ["cmp", "diff", "diff3", "sdiff"];

/// How the lines begin with which a script reports tests. Each failed test is a failure of its own.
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
    /// A program that has failed, and so may be the actual check. So may one that is unknown.
    Check,
    /// A program that has not failed, such as `date` or `cat`.
    Helper,
    Comparison,
}

impl Writer {
    /// Returns the process whose line is being read: the one that is in a call that writes.
    fn current(world: World) -> Writer {
        let mut threads = world.printing_node().map(|node| world.threads_of(node)).unwrap_or_default();
        threads.retain(|thread| matches!(thread.call, Some("write" | "writev" | "sendfile" | "splice")));
        let kind = |name: &str| match name {
            _ if is_shell(name) || name.ends_with(".sh") => WriterKind::Shell,
            _ if COMPARISONS.contains(&name) => WriterKind::Comparison,
            // It passes on the lines of a program whose failure the pipeline hides.
            "tee" => WriterKind::Check,
            _ => WriterKind::Helper,
        };
        // The earlier stages of a pipeline may be writing too.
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

    /// Returns a hash, since a finding stores it and the line may hold a secret.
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

    /// `is_usual` says whether the script prints the line with this hash also when it passes.
    pub(super) fn add_to(&self, symptoms: &mut Symptoms, script: &str, is_usual: &dyn Fn(&str) -> bool) {
        let mut lines = Vec::from(self.lines.take());
        // The signature has the stable parts of a report of tests, or of a stack.
        if !symptoms.report.failures.is_empty() {
            lines.retain(|line| line.is_of_shell() && !TAP.iter().any(|start| line.text.starts_with(start)));
        } else if !symptoms.origin.frames.is_empty() {
            lines.retain(|line| line.is_of_shell() || line.stream == Stream::Stdout);
        }
        let is_usual = |line: &Line| is_usual(&line.hash(script));
        if lines.iter().any(|line| line.is_of_shell() && !is_usual(line)) {
            lines.retain(|line| matches!(line.writer.kind, WriterKind::Shell | WriterKind::Check));
        }
        // The usual line before the first other one stays, because it says how far the script has come.
        let usual = lines.iter().take_while(|line| is_usual(line)).count();
        let (heading, rest) = lines[usual.saturating_sub(1)..].split_at(usual.min(1));
        let message = heading.iter().chain(rest.iter().filter(|line| !is_usual(line)));
        symptoms.output = message.map(|line| line.text.clone()).collect();
        symptoms.is_of_script = true;
        symptoms.is_usual = rest.is_empty();
    }
}
