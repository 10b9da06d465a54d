//! The second worker, to which a worker that has run worlds passes the runs that need a fork.
//!
//! A fork inherits all static variables. Each world that has run before would change them, if only std's counter of threads, from
//! which `fastrand` and `tempfile` derive their numbers. So forks are only made by a process in which no world has run.

use std::io::{self, BufRead, BufReader, Write};
use std::process::{Child, ChildStdout, Stdio};

use super::limits::Limits;
use super::program;
use super::protocol::{self, MARK};
use crate::outcome::RunResult;
use crate::run::Unit;
use crate::support::json::from_bytes;

pub(super) struct Relay {
    /// It ends with its stdin.
    child: Child,
    answers: BufReader<ChildStdout>,
}

impl Relay {
    /// Starts the second worker. It inherits the fixed addresses and the stderr of this one.
    pub(super) fn start(limits: Limits) -> io::Result<Relay> {
        let mut command = protocol::command(&program::file()?, limits);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let answers = BufReader::new(child.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?);
        Ok(Relay { child, answers })
    }

    /// Runs `unit` in the relay worker and forwards its output to stdout. Returns the CPU time in
    /// seconds and the outcome.
    pub(super) fn run(&mut self, unit: &Unit) -> io::Result<(f64, RunResult)> {
        let units = self.child.stdin.as_mut().ok_or(io::ErrorKind::BrokenPipe)?;
        units.write_all(format!("{}\n", serde_json::to_string(unit)?).as_bytes())?;
        loop {
            let mut line = Vec::new();
            if self.answers.read_until(b'\n', &mut line)? == 0 {
                return Err(io::Error::other(format!("it has ended with {}", self.child.wait()?)));
            }
            let mark = line.windows(MARK.len()).position(|part| part == MARK.as_bytes());
            let (printed, message) = line.split_at(mark.unwrap_or(line.len()));
            io::stdout().write_all(printed)?;
            // Its other messages are of no interest: it watches the time of its forks itself.
            if let Some(answer) = message.strip_prefix(MARK.as_bytes()).filter(|rest| rest.starts_with(b"["))
            {
                return Ok(from_bytes(answer)?);
            }
        }
    }
}
