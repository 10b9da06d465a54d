//! Makes the programs of nodes flush each line, so that invariants see it. Also detects programs that still buffer.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use stormglass_harness::internal::verdict::MissingEvidence;
use stormglass_sim::process::{PipeEvent, Program};

use super::Run;
use crate::story_file::member::Member;

const PYTHON_VARIABLE: &str = "PYTHONUNBUFFERED";

/// Perl has no option that turns buffering off, but it runs any code that follows the module's name in `-M`. The
/// variable also reaches a Perl that is embedded or renamed, which the simulator does not recognise.
const PERL_VARIABLE: &str = "PERL5OPT";
const PERL_OPTION: &str = "-Mstrict();$|=1";

/// The size of the smallest common output buffer. If a write is at least this long and ends in the middle of a line,
/// the program has probably flushed a full buffer, and still holds the rest of the line.
const SMALLEST_BUFFER: usize = 1024;

/// The number of bytes at the start of a line in a pipeline that are compared with the invariants.
const MAX_LINE: usize = 64 << 10;

/// The evidence that the processes of one start of a program hold lines which were meant for its output.
#[derive(Default)]
struct Buffers {
    /// The programs that read one pipe and write to another, by pid.
    filters: BTreeMap<i32, Filter>,
    /// The pipe of each process whose latest write has emptied a full buffer.
    broken_off: BTreeMap<i32, u64>,
    /// The incomplete last line in each pipe.
    lines: BTreeMap<u64, Vec<u8>>,
    /// The pipes that have got a forbidden line. That is no violation yet, since the reader may drop or change it.
    forbidden: BTreeSet<u64>,
}

struct Filter {
    input: u64,
    output: u64,
    /// Whether it may keep a line back. For example, `mawk` waits until it has a full buffer of input.
    may_hold: bool,
}

impl Buffers {
    fn note(&mut self, event: &PipeEvent, is_forbidden: impl Fn(&str) -> bool) {
        match event {
            PipeEvent::Began { pid, name, input, output } => {
                self.forget(*pid);
                if let (Some(input), Some(output)) = (*input, *output) {
                    let may_hold = !matches!(name.rsplit('/').next(), Some("grep" | "sed"));
                    self.filters.insert(*pid, Filter { input, output, may_hold });
                }
            }
            PipeEvent::Wrote { pid, pipe, is_stdout, bytes } => {
                if *is_stdout {
                    self.note_size(*pid, *pipe, bytes);
                }
                if *pipe != PipeEvent::PROGRAM_OUTPUT {
                    self.read_lines(*pipe, bytes, is_forbidden);
                }
            }
            PipeEvent::Exited { pid } => self.forget(*pid),
        }
    }

    fn forget(&mut self, pid: i32) {
        self.filters.remove(&pid);
        self.broken_off.remove(&pid);
    }

    fn note_size(&mut self, pid: i32, pipe: u64, bytes: &[u8]) {
        // A filter such as `tee` passes on pieces of any size.
        let is_full = bytes.len() >= SMALLEST_BUFFER
            && (!self.filters.contains_key(&pid) || bytes.len().is_multiple_of(SMALLEST_BUFFER));
        if is_full && !bytes.ends_with(b"\n") {
            self.broken_off.insert(pid, pipe);
        } else {
            self.broken_off.remove(&pid);
        }
    }

    fn read_lines(&mut self, pipe: u64, bytes: &[u8], is_forbidden: impl Fn(&str) -> bool) {
        let mut line = self.lines.remove(&pipe).unwrap_or_default();
        for part in bytes.split_inclusive(|byte| *byte == b'\n') {
            line.extend(part.iter().take(MAX_LINE - line.len()));
            if part.ends_with(b"\n") {
                if is_forbidden(String::from_utf8_lossy(&line).trim_end()) {
                    self.forbidden.insert(pipe);
                }
                line.clear();
            }
        }
        if !line.is_empty() {
            self.lines.insert(pipe, line);
        }
    }

    fn hide_lines(&self) -> bool {
        let mut to_output = BTreeSet::from([PipeEvent::PROGRAM_OUTPUT]);
        while let Some(filter) = (self.filters.values())
            .find(|filter| to_output.contains(&filter.output) && !to_output.contains(&filter.input))
        {
            to_output.insert(filter.input);
        }
        let holds_forbidden = |filter: &Filter| {
            filter.may_hold && self.forbidden.contains(&filter.input) && to_output.contains(&filter.output)
        };
        self.broken_off.values().any(|pipe| to_output.contains(pipe))
            || self.filters.values().any(holds_forbidden)
    }
}

impl Run {
    pub(super) fn flushing_lines(&self, member: &'static Member, mut program: Program) -> Program {
        if !member.environment.contains_key(PYTHON_VARIABLE) {
            program = program.env(PYTHON_VARIABLE, "1");
        }
        let fill = |text: &String| self.setup.settings.fill(text, &member.settings, &self.stage);
        let options = member.environment.get(PERL_VARIABLE).map(fill).unwrap_or_default();
        program = program.env(PERL_VARIABLE, format!("{options} {PERL_OPTION}").trim_start());
        self.noticing_buffer(&member.host.name, program.flushing_lines())
    }

    /// Leaves the run undecided if a process is killed, or still runs at the end, with output in a buffer of its own.
    fn noticing_buffer(&self, name: &'static str, program: Program) -> Program {
        let buffers = Rc::<RefCell<Buffers>>::default();
        let (of_events, stage) = (buffers.clone(), self.stage.clone());
        let end = move || {
            if buffers.take().hide_lines() {
                stage.context().evidence.add_gap(MissingEvidence::BufferedOutput { name: name.to_owned() });
            }
        };
        let end_of_run = end.clone();
        self.stage.context().evidence.add_final_check(move || {
            end_of_run();
            Vec::new()
        });
        let invariants = self.setup.invariants.clone();
        let note = move |event: &PipeEvent| {
            of_events.borrow_mut().note(event, |line| invariants.iter().any(|it| it.forbids(line)));
        };
        program.on_pipe_event(note).on_exit(move |_| end())
    }
}
