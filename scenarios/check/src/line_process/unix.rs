//! The process on Unix, where its pipes can be polled.

use std::io::{self, BufRead, BufReader, ErrorKind, Write};
use std::os::fd::AsFd;
use std::os::unix::process::CommandExt;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::{ioctl_fionbio, retry_on_intr};
use rustix::process::{Pid, Signal, kill_process_group};

use super::Deadline;
use crate::supervisor::{Message, tell};

/// The maximum length of a line, in bytes.
const MAX_LINE: usize = 64 << 20;

impl Deadline {
    pub(crate) fn wait_for(self, pipe: &impl AsFd, event: PollFlags) -> io::Result<()> {
        let wait = || poll(&mut [PollFd::new(pipe, event)], Timespec::try_from(self.left()).ok().as_ref());
        if retry_on_intr(wait)? == 0 { Err(ErrorKind::TimedOut.into()) } else { Ok(()) }
    }
}

/// A running program, whose process group is killed when this is dropped. Its methods fail with
/// [`ErrorKind::TimedOut`] at their deadline, and with [`ErrorKind::BrokenPipe`] if it has ended.
pub struct LineProcess {
    child: Child,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
    /// The beginning of the next line.
    partial: Vec<u8>,
}

impl LineProcess {
    pub fn start(command: &mut Command) -> io::Result<LineProcess> {
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).process_group(0);
        // Python would keep its answers in a buffer.
        let mut child = command.env("PYTHONUNBUFFERED", "1").spawn()?;
        tell(&Message::Started { group: child.id() });
        let input = child.stdin.take().expect("stdin is a pipe");
        let output = BufReader::new(child.stdout.take().expect("stdout is a pipe"));
        let process = LineProcess { child, input, output, partial: Vec::new() };
        ioctl_fionbio(&process.input, true)?;
        Ok(process)
    }

    /// Writes `line` and a line break.
    pub fn send(&mut self, line: &str, deadline: Deadline) -> io::Result<()> {
        let line = [line, "\n"].concat();
        let mut rest = line.as_bytes();
        while !rest.is_empty() {
            match self.input.write(rest) {
                Ok(count) => rest = &rest[count..],
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    deadline.wait_for(&self.input, PollFlags::OUT)?
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Returns the next line. The program's last line needs no line break.
    pub fn receive(&mut self, deadline: Deadline) -> io::Result<Vec<u8>> {
        while !self.partial.ends_with(b"\n") {
            if self.partial.len() > MAX_LINE {
                return Err(io::Error::other("its answer is longer than 64 MiB"));
            }
            if self.output.buffer().is_empty() {
                deadline.wait_for(self.output.get_ref(), PollFlags::IN)?;
            }
            match self.output.fill_buf()?.read_until(b'\n', &mut self.partial)? {
                0 if self.partial.is_empty() => return Err(ErrorKind::BrokenPipe.into()),
                0 => break,
                count => self.output.consume(count),
            }
        }
        Ok(std::mem::take(&mut self.partial))
    }
}

impl Drop for LineProcess {
    fn drop(&mut self) {
        // The group exists until its leader is waited for, so the id cannot be another's.
        _ = kill_process_group(Pid::from_child(&self.child), Signal::KILL);
        tell(&Message::Ended { group: self.child.id() });
        _ = self.child.wait();
    }
}
