//! The standard streams of a node's first process: pipes whose other ends belong to the test.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::task::Waker;

use crate::engine::with_world;
use crate::guard::output::Standard;
use crate::linux::kernel::{Kernel, OuterEnd, Process};
use crate::process::exec::Handle;
use crate::process::{ChildEnd, Exit, PipeEvent, Stream};
use crate::{NodeId, guard};

/// The number of lines that the message of a failure has, and the most bytes of each.
const LAST_LINES: usize = 10;
const LINE_LENGTH: usize = 500;

pub(super) struct Streams {
    node: NodeId,
    handle: Rc<Handle>,
    input: RefCell<Option<OuterEnd>>,
    outputs: [Output; 2],
    /// The process that wrote the latest output, if it is known.
    last_writer: Cell<Option<i32>>,
}

struct Output {
    stream: Stream,
    end: OuterEnd,
    /// The line that is not complete yet.
    line: RefCell<Vec<u8>>,
    last_lines: RefCell<VecDeque<Vec<u8>>>,
}

impl Streams {
    pub(super) fn new(process: &Process, handle: Rc<Handle>) -> Streams {
        let output = |stream, number| Output {
            stream,
            end: OuterEnd::connect(process, number),
            line: RefCell::default(),
            last_lines: RefCell::default(),
        };
        let input = handle.program.has_input.then(|| OuterEnd::connect(process, 0)).into();
        let outputs = [output(Stream::Stdout, 1), output(Stream::Stderr, 2)];
        if handle.program.flushes_lines {
            outputs[0].end.flush_lines();
            process.family.output.flushes_lines.set(true);
        }
        Streams { node: process.node, handle, input, last_writer: Cell::default(), outputs }
    }

    /// Moves input into its pipe. `waker` is called when more can be moved.
    pub(super) fn feed(&self, waker: &Waker) {
        let (mut end, mut input) = (self.input.borrow_mut(), self.handle.input.borrow_mut());
        let Some(pipe) = &*end else { return };
        input.waker = Some(waker.clone());
        let count = pipe.write(input.bytes.make_contiguous());
        input.bytes.drain(..count);
        if !input.bytes.is_empty() {
            pipe.add_waiter(waker);
        } else if input.is_closed {
            *end = None;
        }
    }

    /// Hands what the programs have written to the test. `writer` is the process that has just run.
    pub(super) fn deliver(&self, writer: Option<i32>) {
        for output in &self.outputs {
            let Some(bytes) = output.end.read() else { continue };
            self.last_writer.set(writer);
            guard::inside(|| {
                self.handle.program.on_output.iter().for_each(|reader| reader(output.stream, &bytes))
            });
            for part in bytes.split_inclusive(|byte| *byte == b'\n') {
                output.line.borrow_mut().extend(part.strip_suffix(b"\n").unwrap_or(part));
                if part.ends_with(b"\n") {
                    self.end_line(output);
                }
            }
        }
    }

    /// Delivers the rest of the output, with lines that have no end.
    pub(super) fn finish(&self) {
        self.deliver(None);
        self.outputs
            .iter()
            .filter(|output| !output.line.borrow().is_empty())
            .for_each(|output| self.end_line(output));
    }

    /// Tells the test that a descendant of the program with these streams has ended.
    pub(super) fn report_child(&self, kernel: &Kernel, child: &Process, exit: Exit) {
        let plumbing = kernel.plumbing(child);
        let end = ChildEnd {
            name: child.name(),
            command_line: child.own_command_line(),
            pid: child.pid,
            last_pid: kernel.last_pid(),
            parent: kernel.parent_name(child),
            parent_pid: child.family.parent.get(),
            exit,
            has_printed_last: self.last_writer.get() == Some(child.pid),
            plumbing,
            piped_output: plumbing.output.map(|_| child.take_tails()),
        };
        guard::inside(|| self.handle.program.on_child_end.iter().for_each(|observer| observer(&end)));
    }

    pub(super) fn report_pipes(&self, events: &[PipeEvent]) {
        for observer in &self.handle.program.on_pipe_event {
            guard::inside(|| events.iter().for_each(&**observer));
        }
    }

    /// Adds a line of the simulator to the standard error of a program that has ended.
    pub(super) fn add_note(&self, note: String) {
        let [_, errors] = &self.outputs;
        errors.line.replace(note.into());
        self.end_line(errors);
    }

    fn end_line(&self, output: &Output) {
        let mut line = output.line.take();
        let stream = if output.stream == Stream::Stdout { Standard::Output } else { Standard::Errors };
        if stream == Standard::Errors || self.handle.program.is_stdout_logged {
            with_world(|world| world.log_line(self.node, stream, &line));
            crate::engine::events::announce_line(self.node, &line);
        }
        let outer = with_world(|world| world.executables.printing.replace(self.node));
        guard::inside(|| self.handle.program.on_line.iter().for_each(|reader| reader(output.stream, &line)));
        with_world(|world| world.executables.printing = outer);
        let mut last_lines = output.last_lines.borrow_mut();
        if last_lines.len() == LAST_LINES {
            last_lines.pop_front();
        }
        line.truncate(LINE_LENGTH);
        last_lines.push_back(line);
    }

    /// Returns the last lines of the standard error, or of the output if there are none. Each begins with a line break.
    pub(super) fn last_lines(&self) -> String {
        let [output, errors] = self.outputs.each_ref().map(|output| output.last_lines.borrow());
        let lines = if errors.is_empty() { output } else { errors };
        let shown = |line: &Vec<u8>| {
            String::from_utf8_lossy(line).replace(|it: char| it.is_control() && it != '\t', " ")
        };
        lines.iter().flat_map(|line| ["\n  ".to_owned(), shown(line)]).collect()
    }
}
