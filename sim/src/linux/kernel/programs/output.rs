//! What the test learns about the output of each process, including output that goes into a pipeline.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use crate::engine::executables::{PipeEvent, Plumbing};
use crate::linux::kernel::abi::Fd;
use crate::linux::kernel::file::{File, Kind};
use crate::linux::kernel::pipe::Channel;
use crate::linux::kernel::{Kernel, Process};
use crate::linux::quirks::buffering;

/// The number of bytes that are kept of the end of each output.
const TAIL: usize = 16 << 10;

#[derive(Default)]
pub(crate) struct OutputRecord {
    /// Whether the process and its descendants are made to write each line at once.
    pub(crate) flushes_lines: Cell<bool>,
    /// Whether its program is about to choose a buffering by asking for a terminal.
    will_ask: Cell<bool>,
    /// The pipes that were its standard input and output when its program began. Many close these before they exit.
    pipes: RefCell<[Option<Rc<Channel>>; 2]>,
    /// The ends of what it has written to its standard output and error.
    tails: RefCell<[Vec<u8>; 2]>,
    /// Whether it has begun a program, and the test has not heard of that yet.
    has_begun: Cell<bool>,
    /// Its writes to pipes of which the test has not heard yet.
    writes: RefCell<Vec<PipeWrite>>,
}

struct PipeWrite {
    pipe: Rc<Channel>,
    is_stdout: bool,
    bytes: Vec<u8>,
}

impl OutputRecord {
    pub(super) fn inherited(&self) -> OutputRecord {
        OutputRecord { flushes_lines: self.flushes_lines.clone(), ..OutputRecord::default() }
    }

    /// Returns whether this request for the settings of a terminal is to succeed, although the file is none.
    pub(in crate::linux::kernel) fn feigns_terminal(&self, fd: Fd) -> bool {
        fd.0 == libc::STDOUT_FILENO && self.will_ask.take()
    }

    pub(in crate::linux::kernel) fn note_write(&self, fd: Fd, file: &File, bytes: &[u8]) {
        if let (1 | 2, Kind::Pipe(pipe), true) = (fd.0, &file.kind, self.flushes_lines.get()) {
            let write = PipeWrite { pipe: pipe.channel.clone(), is_stdout: fd.0 == 1, bytes: bytes.to_vec() };
            self.writes.borrow_mut().push(write);
        }
        // What goes to `/dev/null` was discarded on purpose.
        if matches!(fd.0, 1 | 2) && !matches!(file.kind, Kind::Device(_)) {
            let tail = &mut self.tails.borrow_mut()[fd.0 as usize - 1];
            tail.extend_from_slice(&bytes[bytes.len().saturating_sub(TAIL)..]);
            if tail.len() > 2 * TAIL {
                tail.drain(..tail.len() - TAIL);
            }
        }
    }
}

impl Process {
    /// Notes that the process has begun another program.
    pub(super) fn begin_output(&self) {
        let output = &self.family.output;
        output.will_ask.set(output.flushes_lines.get() && buffering::asks_at_start(&self.program()));
        output.pipes.replace([0, 1].map(|fd| self.pipe_at(fd)));
        output.has_begun.set(output.flushes_lines.get());
        output.tails.take();
    }

    fn pipe_at(&self, fd: i32) -> Option<Rc<Channel>> {
        let descriptors = self.descriptors.borrow();
        let Kind::Pipe(pipe) = &descriptors.get(&fd)?.file.kind else { return None };
        Some(pipe.channel.clone())
    }

    /// Returns the pipe that is its standard input or output, or was before it closed that.
    fn standard_pipe(&self, fd: i32) -> Option<Rc<Channel>> {
        self.pipe_at(fd).or_else(|| self.family.output.pipes.borrow()[fd as usize].clone())
    }

    /// Takes the ends of its standard output and error.
    pub(crate) fn take_tails(&self) -> [Vec<u8>; 2] {
        self.family.output.tails.take()
    }

    /// Returns the arguments of its program, each followed by a zero byte, unless it is only a copy of its parent.
    pub(crate) fn own_command_line(&self) -> Option<Vec<u8>> {
        self.family.has_executed.get().then(|| self.command_line.borrow().clone())
    }
}

impl Kernel {
    pub(crate) fn last_pid(&self) -> i32 {
        self.programs.last_pid.get()
    }

    fn number_of(&self, pipe: &Channel) -> u64 {
        pipe.number.get().unwrap_or_else(|| {
            self.programs.last_pipe.update(|last| last + 1);
            pipe.number.set(Some(self.programs.last_pipe.get()));
            self.programs.last_pipe.get()
        })
    }

    /// Returns the place of a process in a pipeline.
    pub(crate) fn plumbing(&self, process: &Process) -> Plumbing {
        let has = |other: &Process, fd, pipe: &Rc<Channel>| {
            other.pipe_at(fd).is_some_and(|own| Rc::ptr_eq(&own, pipe))
        };
        // A shell reads the output of `$(…)` from another fd, and the reader in `> >(…)` is a child of the writer. The
        // script gets the exit code in both cases.
        let is_of_pipeline = |pipe: &Rc<Channel>| {
            let reads = |other: &Rc<Process>| other.family.parent.get() != process.pid && has(other, 0, pipe);
            !pipe.has_reader() || self.programs.all().iter().any(reads)
        };
        let output = process.standard_pipe(1).filter(is_of_pipeline);
        let parent = self.programs.get(process.family.parent.get());
        let is_stage = (output.as_ref().zip(parent))
            .is_some_and(|(pipe, parent)| !has(&parent, 1, pipe) && !has(&parent, 2, pipe));
        let [input, output] =
            [process.standard_pipe(0), output].map(|pipe| pipe.map(|pipe| self.number_of(&pipe)));
        Plumbing { input, output, is_stage }
    }

    /// Takes what a process has done with pipes since the last call, if it is made to write each line at once.
    pub(crate) fn take_pipe_events(&self, process: &Process) -> Vec<PipeEvent> {
        let (record, pid) = (&process.family.output, process.pid);
        let mut events = Vec::new();
        for PipeWrite { pipe, is_stdout, bytes } in record.writes.take() {
            events.push(PipeEvent::Wrote { pid, pipe: self.number_of(&pipe), is_stdout, bytes });
        }
        if record.has_begun.take() {
            let [input, output] =
                [0, 1].map(|fd| process.standard_pipe(fd).map(|pipe| self.number_of(&pipe)));
            // Writes in the same turn are those of the new program, or else are taken for them.
            events.insert(0, PipeEvent::Began { pid, name: process.name(), input, output });
        }
        events
    }
}
