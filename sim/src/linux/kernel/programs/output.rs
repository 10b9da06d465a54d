//! What the test learns about the output of each process, including output that goes into a pipeline.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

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
    /// The pipes that were its standard output and error when its program began. Many close these before they exit.
    pipes: RefCell<Vec<Rc<Channel>>>,
    /// The ends of what it has written to these two.
    tails: RefCell<[Vec<u8>; 2]>,
}

/// The output of a process that is part of a pipeline.
pub(crate) struct PipedOutput {
    /// Whether its parent has set up the pipe, rather than passing on its own output.
    pub(crate) is_stage: bool,
    /// The ends of its standard output and error.
    pub(crate) tails: [Vec<u8>; 2],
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
        output.pipes.replace(self.output_pipes());
        output.tails.take();
    }

    fn pipe_at(&self, fd: i32) -> Option<Rc<Channel>> {
        let descriptors = self.descriptors.borrow();
        let Kind::Pipe(pipe) = &descriptors.get(&fd)?.file.kind else { return None };
        Some(pipe.channel.clone())
    }

    fn output_pipes(&self) -> Vec<Rc<Channel>> {
        [1, 2].into_iter().filter_map(|fd| self.pipe_at(fd)).collect()
    }
}

impl Kernel {
    /// Takes the output of a process, if that is the input of another one. A shell reads the output of `$(…)` from
    /// another fd, and to its end.
    pub(crate) fn take_piped_output(&self, process: &Process) -> Option<PipedOutput> {
        let output = &process.family.output;
        let mut pipes = [output.pipes.take(), process.output_pipes()].concat();
        let inputs = Vec::from_iter(self.programs.all().iter().filter_map(|other| other.pipe_at(0)));
        let is_among = |pipe: &Rc<Channel>, all: &[Rc<Channel>]| all.iter().any(|it| Rc::ptr_eq(it, pipe));
        pipes.retain(|pipe| is_among(pipe, &inputs) || !pipe.has_reader());
        let of_parent = self.programs.get(process.family.parent.get()).map(|parent| parent.output_pipes());
        let is_stage =
            of_parent.is_some_and(|of_parent| pipes.iter().any(|pipe| !is_among(pipe, &of_parent)));
        (!pipes.is_empty()).then(|| PipedOutput { is_stage, tails: output.tails.take() })
    }
}
