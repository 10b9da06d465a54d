//! Runs an adapter as a process on the host. As in a simulated run, it is restarted if it ends or does not
//! answer in time.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;
use std::{fmt, io};

use stormglass_check::{Deadline, LineProcess};
use stormglass_harness::internal::Stopwatch;

use super::stderr::Stderr;
use crate::story_file::operations::object_of;
use stormglass_harness::internal::cluster::Pace;

/// The time that an adapter gets to start, until a shorter one has been measured.
const MAX_STARTUP: Duration = Duration::from_secs(10);

/// How to start an adapter.
pub(super) struct Launch {
    pub(super) name: String,
    /// The name of its `[[client]]`.
    pub(super) group: String,
    pub(super) program: PathBuf,
    pub(super) arguments: Vec<String>,
    pub(super) environment: BTreeMap<String, String>,
    pub(super) folder: PathBuf,
    pub(super) pace: Pace,
    pub(super) expected_errors: Vec<String>,
    /// The addresses among its arguments and environment variables.
    pub(super) targets: BTreeSet<String>,
}

/// Shows the addresses, but not the arguments, which may contain a password.
impl fmt::Display for Launch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} connects to {}", self.name, Vec::from_iter(self.targets.iter().cloned()).join(", "))
    }
}

pub(super) enum Reply {
    Line(Vec<u8>),
    /// The adapter was killed for having no answer.
    TimedOut,
    Exited {
        stderr: String,
    },
}

struct Process {
    lines: LineProcess,
    stderr: Stderr,
}

pub(super) struct Adapter<'a> {
    pub(super) launch: &'a Launch,
    process: Option<Process>,
    /// The shortest time from a start to the first answer. It is added to the timeout after each start.
    startup: Duration,
}

impl<'a> Adapter<'a> {
    pub(super) fn new(launch: &'a Launch) -> Adapter<'a> {
        Adapter { launch, process: None, startup: MAX_STARTUP }
    }

    pub(super) fn is_running(&self) -> bool {
        self.process.is_some()
    }

    /// Sends an operation, and waits for the reply.
    pub(super) fn ask(&mut self, operation: &str, timeout: Duration) -> Result<Reply, String> {
        match self
            .process
            .as_mut()
            .map(|process| next_object(&mut process.lines, Deadline::after(Duration::ZERO)))
        {
            Some(Ok(_)) => {
                return Err("an adapter prints exactly one JSON line for each operation".to_owned());
            }
            Some(Err(error)) if error.kind() != io::ErrorKind::TimedOut => self.process = None,
            _ => {}
        }
        let start = (!self.is_running()).then(Stopwatch::start);
        let deadline = Deadline::after(if start.is_some() { timeout + self.startup } else { timeout });
        let mut process = self.process.take().map_or_else(|| self.start(), Ok)?;
        let lines = &mut process.lines;
        Ok(match lines.send(operation, deadline).and_then(|()| next_object(lines, deadline)) {
            Ok(line) => {
                self.startup = start.map_or(self.startup, |start| start.elapsed().min(self.startup));
                self.process = Some(process);
                Reply::Line(line)
            }
            Err(error) if error.kind() == io::ErrorKind::TimedOut => Reply::TimedOut,
            Err(_) => {
                #[cfg_attr(
                    not(unix),
                    expect(clippy::drop_non_drop, reason = "only Unix has such processes")
                )]
                drop(process.lines);
                Reply::Exited { stderr: process.stderr.tail() }
            }
        })
    }

    fn start(&self) -> Result<Process, String> {
        let Launch { program, arguments, environment, folder, .. } = self.launch;
        let mut command = Command::new(program);
        command.args(arguments).envs(environment).current_dir(folder);
        #[cfg(target_os = "linux")]
        end_with_this_thread(&mut command);
        Stderr::of(&mut command)
            .and_then(|stderr| Ok(Process { lines: LineProcess::start(&mut command)?, stderr }))
            .map_err(|error| format!("cannot run {}: {error}", program.display()))
    }
}

/// Returns the next line that is a JSON object. Other lines are the adapter's log.
fn next_object(process: &mut LineProcess, deadline: Deadline) -> io::Result<Vec<u8>> {
    loop {
        match object_of(&process.receive(deadline)?) {
            Some(object) => return Ok(object.to_vec()),
            None if deadline.has_passed() => return Err(io::ErrorKind::TimedOut.into()),
            None => {}
        }
    }
}

/// Has Linux kill the adapter if the recording is killed. An adapter that is stuck in an operation would not
/// notice the end of its input.
#[cfg(target_os = "linux")]
#[expect(unsafe_code, reason = "the signal is requested between fork and exec")]
fn end_with_this_thread(command: &mut Command) {
    use rustix::process::{Signal, set_parent_process_death_signal};
    use std::os::unix::process::CommandExt;
    // SAFETY: the closure only makes a system call.
    unsafe { command.pre_exec(|| Ok(set_parent_process_death_signal(Some(Signal::KILL))?)) };
}
