//! What programs print: the last lines for a witness, and all of them for a person.

mod adapter_death;
mod children;
mod dead_threads;
mod errors;
pub(crate) mod failing_stack;
#[cfg(test)]
mod identity_tests;
mod last_children;
mod last_words;
mod native_stacks;
mod pipefail;
mod pipelines;
mod requests;
mod runners;
pub(crate) mod sanitizers;
mod symptoms;
mod test_names;
mod text;

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::io::{self, Write};
use std::rc::Rc;

use stormglass_harness::internal::verdict::{ProcessEnd, ProcessLog};
use stormglass_harness::internal::{LogLine, printable};
use stormglass_sim::process::{Exit, Program, Stream};
use stormglass_sim::{World, guard};

use self::last_children::LastChildren;
use self::last_words::LastWords;
use self::symptoms::SymptomReader;
pub(crate) use adapter_death::{adapter_death, death_in};
pub(crate) use errors::uncaught::Uncaught;
pub(crate) use symptoms::{MAX_LINE, without_colors};
pub(crate) use text::is_shell;

/// The number of lines in a witness, and the most bytes of each.
const LINES: usize = 20;
const LINE_LENGTH: usize = 300;

/// The number of consecutive native frames in a witness. More would displace the error before them.
const FRAMES: usize = 8;

/// How the line begins that names a failure. A backtrace, or the output of further tests, may follow it.
const HEADINGS: [&str; 7] =
    ["panic:", "fatal", "--- fail", "fail:", "exception in thread", "thread '", "assertion"];

/// How the lines begin with which a verbose Go test reports its progress. They would displace its failures.
const GO_PROGRESS: [&str; 6] =
    ["=== RUN ", "=== PAUSE ", "=== CONT ", "=== NAME ", "--- PASS: ", "--- SKIP: "];

/// The last lines of both outputs of a program.
#[derive(Default)]
struct Tail {
    lines: VecDeque<Vec<u8>>,
    /// Of the lines before these, the last heading and the line after it.
    heading: Vec<Vec<u8>>,
    /// The number of native frames with which the output ends.
    frames: usize,
}

impl Tail {
    fn push(&mut self, line: &[u8]) {
        if GO_PROGRESS.iter().any(|start| line.trim_ascii_start().starts_with(start.as_bytes())) {
            return;
        }
        let line = &line[..line.len().min(LINE_LENGTH)];
        self.frames =
            if native_stacks::is_frame(&String::from_utf8_lossy(line)) { self.frames + 1 } else { 0 };
        match self.frames.checked_sub(FRAMES + 1) {
            None => self.lines.push_back(line.to_vec()),
            Some(0) => self.lines.push_back("…".into()),
            Some(_) => {}
        }
        if self.lines.len() > LINES
            && let Some(oldest) = self.lines.pop_front()
        {
            let text = oldest.to_ascii_lowercase();
            if HEADINGS.iter().any(|heading| text.starts_with(heading.as_bytes())) {
                self.heading = vec![oldest];
            } else if self.heading.len() == 1 {
                self.heading.push(oldest);
            }
        }
    }

    /// Returns the lines, each after a line break.
    fn into_text(self) -> String {
        let gap = (self.heading.len() > 1).then(|| "…".as_bytes().to_vec());
        let all = self.heading.into_iter().chain(gap).chain(self.lines);
        all.flat_map(|line| ["\n| ".to_owned(), shown(&line)]).collect()
    }
}

/// Calls `observer` whenever the program ends, passing the last output lines and failure symptoms.
/// Also gives `log` the ends of the program's children and threads, and its last error.
pub(crate) fn on_end(program: Program, log: &ProcessLog, observer: impl Fn(ProcessEnd) + 'static) -> Program {
    let tail = Rc::new(RefCell::new(Tail::default()));
    let filled = tail.clone();
    let reader = Rc::<RefCell<SymptomReader>>::default();
    let of_stall = reader.clone();
    log.read_last_error_with(move || of_stall.borrow().last_error());
    let program = children::report(dead_threads::report(program, log), reader.clone(), log.clone());
    let world = log.stage().world();
    let last_words = Rc::<RefCell<LastWords>>::default();
    let heard = last_words.clone();
    let last_children = Rc::<RefCell<LastChildren>>::default();
    let (of_lines, of_ends) = (last_children.clone(), last_children.clone());
    let program = program.on_child_end(move |child| of_ends.borrow_mut().note_end(child));
    let of_exit = log.clone();
    let program = SymptomReader::attach(&reader, program, log.clone()).on_line(move |stream, line| {
        if !LogLine::is_sdk_message(line) {
            filled.borrow_mut().push(line);
            of_lines.borrow_mut().note_line();
        }
        heard.borrow_mut().read(world.now(), stream, line);
    });
    program.on_exit(move |exit| {
        reader.borrow_mut().advance_to(world.now());
        let mut symptoms = reader.take().finish(exit);
        // With the codes in between, a shell reports the signal that has killed its child.
        if matches!(exit, Exit::Code(1..=128 | 160..)) && symptoms.origin.frames.is_empty() {
            last_words.borrow().explain(&mut symptoms, world.now());
        }
        last_words.take();
        symptoms.last_children = last_children.take().commands();
        if symptoms.origin.message.as_ref().is_some_and(|error| of_exit.expects(error)) {
            (symptoms.is_bug, symptoms.is_defect) = (false, false);
        }
        if exit.is_success()
            && symptoms.tests.iter().all(|test| of_exit.expects(test))
            && (!symptoms.tests.is_empty() || of_exit.expects("a test"))
        {
            symptoms.forget_tests();
        }
        observer(ProcessEnd { symptoms, ..ProcessEnd::new(exit, tail.take().into_text()) })
    })
}

/// The last different lines of the programs of one node, over all their starts.
#[derive(Clone, Default)]
pub(crate) struct Recent {
    lines: Rc<RefCell<VecDeque<Vec<u8>>>>,
    doubts_certificate: Rc<Cell<bool>>,
}

impl Recent {
    const LINES: usize = 3;

    pub(crate) fn listen(&self, program: Program) -> Program {
        let Recent { lines, doubts_certificate } = self.clone();
        program.on_line(move |_, line| {
            doubts_certificate.update(|known| known || is_about_validity(&String::from_utf8_lossy(line)));
            let (line, mut lines) =
                (line[..line.len().min(LINE_LENGTH)].trim_ascii_end(), lines.borrow_mut());
            if !line.is_empty() && !LogLine::is_sdk_message(line) {
                lines.retain(|other| other != line);
                lines.push_back(line.to_vec());
            }
            if lines.len() > Recent::LINES {
                lines.pop_front();
            }
        })
    }

    /// Returns the lines, each after a line break and the name.
    pub(crate) fn text(&self, name: &str) -> String {
        self.lines.borrow().iter().flat_map(|line| [format!("\n| {name}: "), shown(line)]).collect()
    }

    /// Returns whether any line so far says that a certificate is not valid yet.
    pub(crate) fn doubts_certificate(&self) -> bool {
        self.doubts_certificate.get()
    }
}

/// Knows the words of OpenSSL and Go, Node, Java, rustls and GnuTLS.
fn is_about_validity(line: &str) -> bool {
    ["not yet valid", "NOT_YET_VALID", "NotYetValid", "NotValidYet", "not valid yet", "not yet activated"]
        .iter()
        .any(|words| line.contains(words))
}

/// Shows each line on stderr, with its virtual time and its node.
pub(crate) fn with_logs(program: Program, world: World, name: &'static str) -> Program {
    program.on_line(move |_, line| {
        print(Stream::Stderr, &format!("{:10.6} {name}: {}", world.now().as_secs_f64(), shown(line)));
    })
}

/// Shows a fault or a phase between the lines of `with_logs`.
pub(crate) fn show_event(world: World, text: &str) {
    print(Stream::Stderr, &format!("{:10.6} --- {}", world.now().as_secs_f64(), printable(text)));
}

/// Shows each line on the stream to which the program wrote it.
pub(crate) fn with_output(program: Program) -> Program {
    // These two characters mark the messages of a worker.
    program.on_line(|stream, line| {
        print(stream, &String::from_utf8_lossy(line).replace(['\u{1}', '\u{2}'], "\u{fffd}"))
    })
}

fn print(stream: Stream, line: &str) {
    let line = format!("{line}\n");
    // If the parent is gone, the worker ends by itself.
    _ = guard::suspend(|| match stream {
        Stream::Stdout => io::stdout().write_all(line.as_bytes()),
        Stream::Stderr => io::stderr().write_all(line.as_bytes()),
    });
}

/// Returns a line as text that cannot control a terminal.
pub(crate) fn shown(line: &[u8]) -> String {
    printable(&without_colors(&String::from_utf8_lossy(line.trim_ascii_end())).replace('\t', "    "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn colors_are_dropped_and_other_escape_sequences_are_shown() {
        assert_eq!(shown(b"\x1b[1;31mERROR\x1b[m \x1b[2J some"), r"ERROR \u{1b}[2J some");
    }

    #[test]
    fn a_long_backtrace_does_not_hide_its_panic() {
        let mut tail = Tail::default();
        ["started", "panic: lost", "why"]
            .into_iter()
            .chain(["frame"; 50])
            .for_each(|line| tail.push(line.as_bytes()));
        assert_eq!(tail.into_text(), format!("\n| panic: lost\n| why\n| …{}", "\n| frame".repeat(LINES)));
    }
}
