//! The parent's handle to one worker process: sends it requests, reads its results, and notices a hang or an exit.
//! `campaign/protocol.rs` defines the messages.

mod clock;

use std::cell::Cell;
use std::collections::VecDeque;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::Path;
use std::process::{Child, ChildStdin, ExitStatus, Stdio};
use std::rc::Rc;
use std::sync::mpsc::Sender;
use std::time::Duration;

use stormglass_sim::guard;

use self::clock::WorkerClock;
use super::StoryTally;
use super::exit_status::{self, ExitCause, HangLimit};
use super::limits::Limits;
use super::protocol::{self, COSTS, HUNG, HUNG_IN, MARK, PASSED, READY, RUN_BEGINS, TIMEOUT};
use crate::outcome::RunResult;
use crate::run::RunRequest;
use crate::run::costs::CpuCosts;
use crate::support::{Stopwatch, print_wrapped_note};

/// The number of lines of a worker's stderr that are kept for the witness of a run that ends its process.
const OUTPUT_LINES: usize = 12;

/// Real time to wait for the end of a dead worker's stderr: a process that it started may hold the pipe open.
const STDERR_GRACE: Duration = Duration::from_millis(300);

/// The time in which a process that has closed its pipes must end.
pub(super) const EXIT_TIMEOUT: Duration = Duration::from_millis(500);

/// The ratio of a run's limit on a [`WorkerClock`] to its CPU timeout. The former catches blocked runs, which use no CPU.
const REAL_TIME_FACTOR: u32 = 10;

/// The time in which a worker must be ready.
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// What came through a worker's pipes, with the worker's id.
pub(super) enum WorkerEvent {
    Stdout(u64, String),
    Stderr(u64, String),
    /// The end of its stdout: no more answers come.
    StdoutClosed(u64),
    StderrClosed(u64),
}

impl WorkerEvent {
    pub(super) fn worker(&self) -> u64 {
        let (Self::Stdout(id, _) | Self::Stderr(id, _) | Self::StdoutClosed(id) | Self::StderrClosed(id)) =
            self;
        *id
    }

    /// Returns the output of the code under test, which may precede a protocol message on the same line.
    pub(super) fn output(&self) -> Option<&str> {
        let (Self::Stdout(_, line) | Self::Stderr(_, line)) = self else { return None };
        match [MARK, RUN_BEGINS].iter().filter_map(|mark| line.find(mark)).min() {
            Some(0) => None,
            Some(message_start) => Some(&line[..message_start]),
            None => Some(line),
        }
    }
}

/// A running worker process and the requests that it holds.
pub(super) struct WorkerProcess {
    child: Child,
    stdin: Option<ChildStdin>,
    /// The requests without an answer, oldest first. The first one is in progress.
    requests: VecDeque<RunRequest>,
    answered: u64,
    /// The time since the current request began.
    clock: WorkerClock,
    /// Whether it has sent [`READY`], and so has started successfully.
    ready: bool,
    /// The exceeded limit, if the worker was killed because its run hung.
    hung: Option<HangLimit>,
    /// The latest step of that run, if the worker has named it.
    hung_in: Option<String>,
    /// The maximum CPU time for the current run.
    timeout: Duration,
    limits: Limits,
    /// The time since its stdout was closed.
    stdout_closed: Option<Stopwatch>,
    /// Whether its stderr was closed. The code under test may do that while the worker continues.
    stderr_closed: bool,
    /// The last lines of the stderr of the latest run.
    output: VecDeque<String>,
    /// The number of runs that have started, according to the marks on stderr.
    begun: u64,
    /// The sum of the CPU time of all runs, in seconds.
    cpu_seconds: Rc<Cell<f64>>,
    /// The CPU time that executables have used in this worker's runs.
    pub(super) costs: CpuCosts,
    /// The sum of the passes in the batch whose answer comes next.
    pub(super) passed: Option<StoryTally>,
    /// The worker's current folder, on platforms without the guard.
    _scratch: Option<tempfile::TempDir>,
}

/// What a dead worker leaves: the request in progress with the cause of death, and the requests not yet started.
type UnfinishedRuns = (Option<(RunRequest, ExitCause)>, VecDeque<RunRequest>);

impl WorkerProcess {
    pub(super) fn start(
        id: u64,
        program: &Path,
        limits: Limits,
        events: &Sender<WorkerEvent>,
        cpu_seconds: Rc<Cell<f64>>,
    ) -> io::Result<Self> {
        // Without the guard, a node's relative paths would lead into the user's project.
        let scratch = (!guard::COVERED).then(tempfile::tempdir).transpose()?;
        let mut command;
        if let Some(scratch) = &scratch {
            command = protocol::command(&std::path::absolute(program)?, limits);
            command.current_dir(scratch);
        } else {
            command = protocol::command(program, limits);
        }
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = if limits.any_addresses {
            command.spawn()?
        } else {
            // Worlds with processes may contain code whose choices depend on addresses.
            guard::with_fixed_addresses(|| command.spawn()).unwrap_or_else(|| command.spawn())?
        };
        let stdin = child.stdin.take();
        if let (Some(out), Some(err)) = (child.stdout.take(), child.stderr.take()) {
            read_lines(id, out, events.clone(), WorkerEvent::Stdout, WorkerEvent::StdoutClosed)?;
            read_lines(id, err, events.clone(), WorkerEvent::Stderr, WorkerEvent::StderrClosed)?;
        }
        Ok(Self {
            _scratch: scratch,
            child,
            stdin,
            requests: VecDeque::new(),
            answered: 0,
            clock: WorkerClock::default(),
            ready: false,
            hung: None,
            hung_in: None,
            timeout: limits.timeout(),
            limits,
            stdout_closed: None,
            stderr_closed: false,
            output: VecDeque::new(),
            begun: 0,
            cpu_seconds,
            costs: CpuCosts::default(),
            passed: None,
        })
    }

    pub(super) fn is_idle(&self) -> bool {
        self.requests.is_empty()
    }

    pub(super) fn unanswered(&self) -> usize {
        self.requests.len()
    }

    /// Closes its stdin, which ends it.
    pub(super) fn dismiss(&mut self) {
        self.stdin = None;
    }

    /// Returns whether both of its pipes have ended.
    pub(super) fn is_closed(&self) -> bool {
        self.stderr_closed && self.stdout_closed.is_some()
    }

    pub(super) fn accepts_requests(&self) -> bool {
        self.stdout_closed.is_none() && self.hung.is_none()
    }

    /// Sends a request. If that fails, the process is ending, and [`finish`](WorkerProcess::finish) returns the request.
    pub(super) fn give(&mut self, request: RunRequest) -> io::Result<()> {
        if self.requests.is_empty() {
            self.clock = WorkerClock::default();
        }
        let describe =
            |error| io::Error::other(format!("{}:{}: {error}", request.recipe.story, request.recipe.seed));
        let line = serde_json::to_string(&request).map_err(describe)?;
        self.requests.push_back(request);
        if let Some(stdin) = &mut self.stdin
            && writeln!(stdin, "{line}").and_then(|()| stdin.flush()).is_err()
        {
            self.stdin = None;
        }
        Ok(())
    }

    /// Handles an event of this worker. Returns a request and its outcome if the event is an answer.
    pub(super) fn handle(&mut self, event: WorkerEvent) -> io::Result<Option<(RunRequest, RunResult)>> {
        match event {
            WorkerEvent::StdoutClosed(_) => self.stdout_closed = Some(Stopwatch::start()),
            WorkerEvent::StderrClosed(_) => self.stderr_closed = true,
            // The worker marks the beginning of each run on stderr, since an answer on stdout may arrive
            // later than the output of the next run.
            WorkerEvent::Stderr(_, line) if line.ends_with(RUN_BEGINS) => {
                self.begun += 1;
                self.output.clear();
            }
            WorkerEvent::Stderr(_, line) => {
                if self.output.len() == OUTPUT_LINES {
                    self.output.pop_front();
                }
                self.output.push_back(line);
            }
            // The code under test may print: only what follows the mark is an answer.
            WorkerEvent::Stdout(_, line) => {
                if let Some(at) = line.find(MARK) {
                    return self.receive(&line[at + MARK.len()..]);
                }
            }
        }
        Ok(None)
    }

    fn receive(&mut self, message: &str) -> io::Result<Option<(RunRequest, RunResult)>> {
        if message == READY {
            self.ready = true;
            self.clock = WorkerClock::default();
        } else if let Some(Ok(millis)) = message.strip_prefix(TIMEOUT).map(str::parse) {
            self.timeout = Duration::from_millis(millis);
        } else if let Some(costs) = message.strip_prefix(COSTS) {
            self.costs.add(&serde_json::from_str(costs)?);
        } else if let Some(tally) = message.strip_prefix(PASSED) {
            self.passed = Some(serde_json::from_str(tally)?);
        } else if let Some(step) = message.strip_prefix(HUNG_IN) {
            self.hung_in = Some(step.to_owned());
        } else if let Some(index) = message.strip_prefix(HUNG) {
            // The run may have been answered since.
            if index.parse() == Ok(self.answered) && !self.requests.is_empty() {
                self.kill(HangLimit::Cpu(self.timeout));
            }
        } else {
            return self.receive_answer(message);
        }
        Ok(None)
    }

    fn receive_answer(&mut self, message: &str) -> io::Result<Option<(RunRequest, RunResult)>> {
        let (seconds, outcome): (f64, RunResult) = serde_json::from_str(message).map_err(|error| {
            io::Error::other(format!("a worker's answer is not valid ({error}): {message}"))
        })?;
        self.charge(seconds);
        self.clock = WorkerClock::default();
        // If the worker was killed for this run, that says nothing about the next one.
        (self.hung, self.hung_in) = (None, None);
        self.timeout = self.limits.timeout();
        self.answered += 1;
        Ok(self.requests.pop_front().map(|request| (request, outcome)))
    }

    fn charge(&self, seconds: f64) {
        self.cpu_seconds.update(|sum| sum + seconds);
        super::timer::count_run(seconds);
    }

    /// Adds the real time that has passed, and kills the worker if its run takes too long.
    pub(super) fn check_time(&mut self, passed: Duration) {
        if self.requests.is_empty() || !self.accepts_requests() {
            return;
        }
        let limit = if self.ready { self.timeout.saturating_mul(REAL_TIME_FACTOR) } else { START_TIMEOUT };
        let was_stopped = self.clock.is_stopped();
        let pid = self.child.id();
        if self.clock.advance(passed, limit, || guard::host_usage(pid)) {
            self.kill(HangLimit::RealTime(limit));
        } else if self.clock.is_stopped() && !was_stopped {
            print_wrapped_note(format!(
                "a signal has stopped the worker process {pid}; its run waits for SIGCONT"
            ));
        }
    }

    fn kill(&mut self, reason: HangLimit) {
        self.hung = Some(reason);
        // An error means that it has ended by itself.
        let _ = self.child.kill();
    }

    /// Returns whether the process has ended and its output is complete.
    pub(super) fn has_ended(&self) -> bool {
        self.stdout_closed.is_some_and(|since| self.stderr_closed || since.elapsed() > STDERR_GRACE)
    }

    /// Reaps the process. Returns the request in progress with the cause of death, and the requests not yet
    /// started. `is_retry` says that the request in progress has already lost a worker.
    pub(super) fn finish(mut self, is_retry: bool) -> io::Result<UnfinishedRuns> {
        drop(self.stdin.take());
        let (status, ended_itself) = self.wait()?;
        // If a run closed its stderr, the output that is left is of an earlier run.
        if self.ready && self.begun != self.answered + 1 {
            self.output.clear();
        }
        let output = self.output.make_contiguous().join("\n");
        let from_outside = ended_itself && self.hung.is_none() && exit_status::is_from_outside(status);
        // A failed start is an error of the command, except for a first kill from outside, which is retried.
        if !self.ready && (!from_outside || is_retry) {
            return Err(io::Error::other(format!(
                "a worker process ended before it was ready ({status}): {output}"
            )));
        }
        let mut requests = std::mem::take(&mut self.requests);
        let Some(request) = requests.pop_front() else { return Ok((None, requests)) };
        if from_outside {
            return Ok((Some((request, ExitCause::Outside(status))), requests));
        }
        // A dead worker cannot report its CPU time. Count its clock instead, so that a CPU budget still runs out.
        self.charge(self.clock.elapsed().as_secs_f64());
        let (verdict, mut violation) = exit_status::classify(self.hung, status, &output);
        violation
            .witness
            .extend(self.hung.and(self.hung_in.as_ref()).map(|step| format!("\nlast seen running: {step}")));
        let outcome = exit_status::outcome(&request, verdict, violation, &output);
        Ok((Some((request, ExitCause::Run(Box::new(outcome)))), requests))
    }

    /// Waits for the end of the process, and kills it after a while. Returns whether it ended itself. A
    /// process closes its pipes shortly before it ends.
    fn wait(&mut self) -> io::Result<(ExitStatus, bool)> {
        const POLL: Duration = Duration::from_millis(1);
        let pid = self.child.id();
        let mut clock = WorkerClock::default();
        while !clock.advance(POLL, EXIT_TIMEOUT, || guard::host_usage(pid)) && !clock.is_stopped() {
            if let Some(status) = self.child.try_wait()? {
                return Ok((status, true));
            }
            std::thread::park_timeout(POLL);
        }
        let _ = self.child.kill();
        Ok((self.child.wait()?, false))
    }
}

impl Drop for WorkerProcess {
    fn drop(&mut self) {
        drop(self.stdin.take());
        // Give the worker time to write its coverage and to reap its children, whose CPU time would otherwise be lost.
        let _ = self.wait();
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Starts a thread that sends an event for each line of a pipe, and one for its end.
fn read_lines(
    id: u64,
    pipe: impl Read + Send + 'static,
    events: Sender<WorkerEvent>,
    on_line: fn(u64, String) -> WorkerEvent,
    on_end: fn(u64) -> WorkerEvent,
) -> io::Result<()> {
    std::thread::Builder::new().name(format!("pipe {id}")).spawn(move || {
        let mut pipe = BufReader::new(pipe);
        let mut line = Vec::new();
        while let Ok(1..) = pipe.read_until(b'\n', &mut line) {
            // Discard a partial line: the process was killed while writing.
            if !line.ends_with(b"\n") && line.windows(MARK.len()).any(|part| part == MARK.as_bytes()) {
                break;
            }
            let text = String::from_utf8_lossy(&line).trim_end_matches(['\n', '\r']).to_owned();
            if events.send(on_line(id, text)).is_err() {
                return;
            }
            line.clear();
        }
        let _ = events.send(on_end(id));
    })?;
    Ok(())
}

#[cfg(test)]
mod tests;
