//! Runs a program as a real process, and connects its standard streams to the story through pipes.

use std::ffi::OsStr;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, Command, Stdio};

use rustix::io::ioctl_fionbio;
use rustix::pipe::{PIPE_BUF, PipeFlags, fcntl_setpipe_size, pipe_with};
use rustix::process::{Pid, PidfdFlags, Signal, kill_process, kill_process_group, pidfd_open};
use stormglass_sim::process::{Exit, External, Stream};

use super::Attempt;
use super::sandbox::Sandbox;

/// The maximum length of an output line, in bytes. Longer lines are split.
const MAX_LINE: usize = 32 << 20;

/// A pipe that captures a program's standard output or error.
///
/// The output of all clients must be read in the order in which it was written: an operation whose
/// start is recorded late could make a correct system look wrong. The pipe therefore holds only one
/// write, and is read once per edge-triggered epoll event. Epoll reports pipes in the order in
/// which they became readable.
struct Output {
    pipe: OwnedFd,
    stream: Stream,
    line: Vec<u8>,
}

impl Output {
    /// Creates a pipe, and redirects the given output stream of `command` into it.
    fn of(command: &mut Command, stream: Stream) -> io::Result<Output> {
        let (pipe, writer) = pipe_with(PipeFlags::CLOEXEC | PipeFlags::DIRECT)?;
        fcntl_setpipe_size(&pipe, PIPE_BUF)?;
        ioctl_fionbio(&pipe, true)?;
        match stream {
            Stream::Stdout => command.stdout(writer),
            Stream::Stderr => command.stderr(writer),
        };
        Ok(Output { pipe, stream, line: Vec::new() })
    }

    /// Reads the data of one `write` call from the pipe and forwards it to the story.
    fn read(&mut self, program: &External) {
        let mut buffer = [0; PIPE_BUF];
        let Ok(count @ 1..) = rustix::io::read(&self.pipe, &mut buffer) else { return };
        if program.has_ended() {
            return;
        }
        program.deliver_output(self.stream, &buffer[..count]);
        for part in buffer[..count].split_inclusive(|byte| *byte == b'\n') {
            self.line.extend(part);
            if self.line.pop_if(|byte| *byte == b'\n').is_some() || self.line.len() > MAX_LINE {
                program.deliver_line(self.stream, &std::mem::take(&mut self.line));
            }
        }
    }

    /// Returns whether all writers have closed the pipe. The check discards any unread data.
    fn is_closed(&self) -> bool {
        rustix::io::read(&self.pipe, &mut [0; PIPE_BUF]) == Ok(0)
    }
}

/// An event that epoll reports for a process: it has written output, or it has exited.
#[derive(Clone, Copy)]
pub(super) enum Event {
    Output(Stream),
    Exit,
}

pub(super) struct Process {
    pub(super) program: External,
    pub(super) child: Child,
    /// Becomes readable when the process has ended.
    _pidfd: OwnedFd,
    outputs: [Output; 2],
}

impl Process {
    /// Starts a program. Calls `watch` with each descriptor that epoll must watch. The output pipes
    /// are passed to `watch` while they are still empty.
    pub(super) fn start(
        program: External,
        sandbox: &Sandbox,
        mut watch: impl FnMut(&OwnedFd, Event) -> io::Result<()>,
    ) -> io::Result<Process> {
        let launch = program.launch();
        let path = &launch.arguments[0];
        let mut command = Command::new(path);
        command.args(&launch.arguments[1..]).env_clear();
        for variable in &launch.environment {
            let mut parts = variable.as_bytes().splitn(2, |byte| *byte == b'=').map(OsStr::from_bytes);
            command.envs(parts.next().zip(parts.next()));
        }
        command.stdin(if launch.has_input { Stdio::piped() } else { Stdio::null() });
        let outputs = [Output::of(&mut command, Stream::Stdout)?, Output::of(&mut command, Stream::Stderr)?];
        outputs.iter().try_for_each(|output| watch(&output.pipe, Event::Output(output.stream)))?;
        let child = sandbox.spawn(command, &launch.folder, launch.user);
        let child = child.attempt(format_args!("run {}", path.display()))?;
        child.stdin.iter().try_for_each(|pipe| ioctl_fionbio(pipe, true))?;
        let pidfd = pidfd_open(Pid::from_child(&child), PidfdFlags::empty())?;
        watch(&pidfd, Event::Exit)?;
        Ok(Process { program, child, _pidfd: pidfd, outputs })
    }

    /// Writes the story's pending input to the process, and kills the process if the story has asked for
    /// that.
    pub(super) fn serve(&mut self) {
        if self.program.has_ended() {
            return;
        }
        let feed = |pipe: &_| self.program.feed(|bytes| rustix::io::write(pipe, bytes).unwrap_or(0));
        self.child.stdin.take_if(|pipe| !feed(&*pipe));
        if self.program.is_killed() {
            _ = kill_process_group(Pid::from_child(&self.child), Signal::KILL);
        }
    }

    pub(super) fn terminate(&self) {
        _ = kill_process(Pid::from_child(&self.child), Signal::TERM);
    }

    pub(super) fn read(&mut self, stream: Stream) {
        self.outputs.iter_mut().filter(|it| it.stream == stream).for_each(|it| it.read(&self.program));
    }

    /// Tells the story that the process has ended.
    pub(super) fn finish(&mut self) -> io::Result<()> {
        let status = self.child.wait()?;
        if self.program.is_killed() || self.program.has_ended() {
            self.program.finish(Exit::Stopped);
            return Ok(());
        }
        for output in &mut self.outputs {
            output.read(&self.program);
            if !output.line.is_empty() {
                self.program.deliver_line(output.stream, &std::mem::take(&mut output.line));
            }
        }
        self.program.finish(status.signal().map_or(Exit::Code(status.code().unwrap_or(0)), Exit::Signal));
        Ok(())
    }

    /// Returns whether the process has ended and no child process still holds its pipes open.
    pub(super) fn is_gone(&mut self) -> bool {
        self.program.has_ended()
            && matches!(self.child.try_wait(), Ok(Some(_)))
            && self.outputs.iter().all(Output::is_closed)
    }
}
