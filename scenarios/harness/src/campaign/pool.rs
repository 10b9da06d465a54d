//! Distributes the runs of any command over worker processes, and replaces the workers that die.
//!
//! A worker answers each request before it takes the next. So if it dies, its oldest unanswered request is the cause,
//! and the others go to other workers. After a kill from outside, for example for lack of memory, that request runs
//! once more while no other is running, and only a second kill is its result.

use std::cell::{Cell, RefCell};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use super::exit_status::{self, ExitCause};
use super::limits::{Limits, Workers};
use super::process::{EXIT_TIMEOUT, WorkerEvent, WorkerProcess};
use super::{StoryTally, program};
use crate::outcome::{Failure, RunResult, Verdict, Violation};
use crate::run::RunRequest;
use crate::run::costs::CpuCosts;
use crate::support::ci_log::{inert, inert_in_ci};
use crate::support::secrets;
use crate::support::{Stopwatch, interrupt, print_wrapped_note};

/// A worker holds the request in progress and the next one, so that it never waits for the parent.
const REQUESTS_PER_WORKER: usize = 2;

/// The interval at which the parent checks for workers that hang, while no worker answers.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// The maximum real time counted between two checks. After a longer gap, this process and its workers were suspended.
const MAX_CHECK_GAP: Duration = Duration::from_secs(1);

/// Runs requests in a number of worker processes.
pub struct Pool {
    workers: BTreeMap<u64, WorkerProcess>,
    max_workers: usize,
    limits: Limits,
    /// The executable that workers run; `None` for the current one.
    program: Option<PathBuf>,
    /// Whether the output of the code under test is shown.
    shows_output: bool,
    /// Whether the stdout of the code under test goes to stdout instead of stderr.
    keeps_streams: bool,
    /// The id of the worker that was started last. Ids count from 1.
    last_id: u64,
    /// The total CPU time of the completed runs, in seconds.
    cpu_seconds: Rc<Cell<f64>>,
    /// The CPU time of the completed runs, divided by the number of workers that ran in parallel.
    cpu_per_worker: Rc<Cell<Duration>>,
    /// The sums of the passes of batches, each with the tag of its first run. One is added before the outcome that ends it.
    pub(super) passed: Rc<RefCell<Vec<(usize, StoryTally)>>>,
    /// The highest tag that is still of interest. The rest of a batch is dropped beyond it.
    pub(super) last_tag: Rc<Cell<usize>>,
    /// For each batch that has ended its worker, the tags that have not run again, and that ending.
    lost_batches: Vec<(Vec<usize>, RunResult)>,
    /// Requests to reassign, because their worker ended before starting them.
    returned: VecDeque<RunRequest>,
    /// Requests whose worker was killed from outside. Each is run again while no other request is running.
    to_retry: VecDeque<RunRequest>,
    /// Whether a request from `to_retry` is running.
    is_retrying: bool,
    last_check: Stopwatch,
    events: Receiver<WorkerEvent>,
    sender: Sender<WorkerEvent>,
}

impl Limits {
    /// Creates a pool of workers with these limits.
    #[doc(hidden)]
    pub fn pool(self, max_workers: usize) -> Pool {
        let (sender, events) = channel();
        Pool {
            workers: BTreeMap::new(),
            max_workers: max_workers.max(1),
            limits: self,
            program: None,
            shows_output: false,
            keeps_streams: false,
            last_id: 0,
            cpu_seconds: Rc::default(),
            cpu_per_worker: Rc::default(),
            passed: Rc::default(),
            last_tag: Rc::new(Cell::new(usize::MAX)),
            lost_batches: Vec::new(),
            returned: VecDeque::new(),
            to_retry: VecDeque::new(),
            is_retrying: false,
            last_check: Stopwatch::start(),
            events,
            sender,
        }
    }
}

impl Pool {
    /// Creates a pool with the same limits, and workers of its own.
    pub(super) fn another(&self) -> Pool {
        self.limits.pool(self.max_workers)
    }

    /// Shows the output of the code under test on stderr.
    pub(crate) fn with_output(self) -> Pool {
        Pool { shows_output: true, ..self }
    }

    /// Forwards the stdout and stderr of the code under test to this process's stdout and stderr, respectively.
    pub fn with_streams(self) -> Pool {
        Pool { keeps_streams: true, ..self.with_output() }
    }

    /// Starts the workers from another build of this program, if one is given.
    pub(crate) fn of_program(self, program: Option<&Path>) -> Pool {
        Pool { program: program.map(Path::to_owned), ..self }
    }

    /// Returns a counter of the runs' CPU seconds, which can be read while the pool runs requests.
    pub(crate) fn cpu_seconds(&self) -> Rc<Cell<f64>> {
        self.cpu_seconds.clone()
    }

    /// Returns a counter of the time that the runs would have taken on an idle host.
    pub(super) fn cpu_per_worker(&self) -> Rc<Cell<Duration>> {
        self.cpu_per_worker.clone()
    }

    /// Returns the CPU time that executables have used in the current workers.
    pub(crate) fn costs(&self) -> CpuCosts {
        let mut costs = CpuCosts::default();
        self.workers.values().for_each(|worker| costs.add(&worker.costs));
        costs
    }

    /// Runs the requests from `next` and passes each outcome to `done`, until none is left or in flight.
    ///
    /// `next` is called again after each outcome, so it may return another request after `None`.
    /// If the command has caught a signal, this fails without waiting for the runs in flight.
    pub fn drive(
        &mut self,
        next: &mut dyn FnMut() -> Option<RunRequest>,
        done: &mut dyn FnMut(&RunRequest, RunResult),
    ) -> io::Result<()> {
        self.drive_by_worker(&mut |_| next(), done, &|| false)
    }

    /// Like [`drive`](Pool::drive), but `next` gets the id of the worker that will run the request. Once
    /// `is_cancelled`, it ends the workers without waiting for their runs.
    pub(crate) fn drive_by_worker(
        &mut self,
        next: &mut dyn FnMut(u64) -> Option<RunRequest>,
        done: &mut dyn FnMut(&RunRequest, RunResult),
        is_cancelled: &dyn Fn() -> bool,
    ) -> io::Result<()> {
        let mut most_busy = 1;
        loop {
            self.stop_if_interrupted()?;
            if is_cancelled() {
                self.workers.values_mut().for_each(WorkerProcess::dismiss);
                return Ok(());
            }
            self.assign(next)?;
            if self.is_finished() {
                return Ok(());
            }
            most_busy = most_busy.max(self.workers.values().filter(|worker| !worker.is_idle()).count());
            let cpu_before = self.cpu_seconds.get();
            // The pool holds a sender, so the only error is a timeout.
            if let Ok(event) = self.events.recv_timeout(CHECK_INTERVAL) {
                self.handle(event, done)?;
            }
            while let Ok(event) = self.events.try_recv() {
                self.handle(event, done)?;
            }
            self.check_workers(done)?;
            let share = Duration::from_secs_f64((self.cpu_seconds.get() - cpu_before) / most_busy as f64);
            self.cpu_per_worker.update(|sum| sum + share);
        }
    }

    fn is_finished(&self) -> bool {
        // A worker that accepts no requests is about to be removed; its replacement may get some.
        let is_waiting = |worker: &WorkerProcess| worker.is_idle() && worker.accepts_requests();
        self.returned.is_empty() && self.to_retry.is_empty() && self.workers.values().all(is_waiting)
    }

    fn stop_if_interrupted(&mut self) -> io::Result<()> {
        let Some(signal) = interrupt::signal() else { return Ok(()) };
        self.workers.values_mut().for_each(WorkerProcess::dismiss);
        Err(io::Error::other(format!("interrupted by {signal}")))
    }

    /// Gives requests to the workers that hold the fewest. Starts another worker before a request has to wait.
    fn assign(&mut self, next: &mut dyn FnMut(u64) -> Option<RunRequest>) -> io::Result<()> {
        if self.is_retrying || !self.to_retry.is_empty() {
            return self.assign_retry();
        }
        self.returned.retain(|request| request.tag <= self.last_tag.get());
        while let Some(id) = self.choose_worker()
            && let Some(request) = self.returned.pop_front().or_else(|| next(id))
        {
            self.worker(id)?.give(request)?;
        }
        Ok(())
    }

    /// Returns the id of an idle worker, or else of one to be started, or else of one with room in its queue.
    fn choose_worker(&self) -> Option<u64> {
        let accepting = self.workers.iter().filter(|(_, worker)| worker.accepts_requests());
        match accepting.map(|(id, worker)| (worker.unanswered(), *id)).min() {
            Some((0, id)) => Some(id),
            _ if self.workers.len() < self.max_workers => Some(self.last_id + 1),
            Some((unanswered, id)) if unanswered < REQUESTS_PER_WORKER => Some(id),
            _ => None,
        }
    }

    /// Runs a request again in a new process, as soon as all workers are idle.
    fn assign_retry(&mut self) -> io::Result<()> {
        if self.is_retrying || !self.workers.values().all(WorkerProcess::is_idle) {
            return Ok(());
        }
        let Some(request) = self.to_retry.pop_front() else { return Ok(()) };
        self.workers.clear();
        self.worker(self.last_id + 1)?.give(request)?;
        self.is_retrying = true;
        Ok(())
    }

    /// Returns the worker with this id, which is started if it does not exist yet.
    fn worker(&mut self, id: u64) -> io::Result<&mut WorkerProcess> {
        match self.workers.entry(id) {
            Entry::Occupied(entry) => Ok(entry.into_mut()),
            Entry::Vacant(entry) => {
                self.last_id = id;
                let program = self.program.clone().map_or_else(program::file, Ok)?;
                let cpu_seconds = self.cpu_seconds.clone();
                Ok(entry.insert(WorkerProcess::start(id, &program, self.limits, &self.sender, cpu_seconds)?))
            }
        }
    }

    fn handle(&mut self, event: WorkerEvent, done: &mut dyn FnMut(&RunRequest, RunResult)) -> io::Result<()> {
        self.stop_if_interrupted()?;
        self.show(&event);
        let Some(worker) = self.workers.get_mut(&event.worker()) else { return Ok(()) };
        if let Some((mut request, outcome)) = worker.handle(event)? {
            if let Some(passed) = worker.passed.take() {
                let (first, count) = (request.tag, passed.runs as usize);
                request.skip_seeds(count);
                self.passed.borrow_mut().push((first, passed));
            }
            self.returned.extend(request.split_batch());
            self.is_retrying = false;
            done(&request, self.with_lost_batch(&request, outcome));
        }
        Ok(())
    }

    /// Makes the last seed of a batch undecided if that has ended its worker, although all its seeds pass alone.
    fn with_lost_batch(&mut self, request: &RunRequest, mut outcome: RunResult) -> RunResult {
        let Some(index) = self.lost_batches.iter().position(|(tags, _)| tags.contains(&request.tag)) else {
            return outcome;
        };
        let (mut tags, lost) = self.lost_batches.swap_remove(index);
        tags.retain(|tag| *tag != request.tag);
        if outcome.digest.is_none() {
            return outcome;
        } else if !tags.is_empty() {
            self.lost_batches.push((tags, lost));
            return outcome;
        }
        let how = lost.violation().map_or("", |violation| &violation.witness);
        let witness = format!(
            "a process ended while it ran the seeds from {} on, but none does that alone: {how}",
            lost.seed
        );
        let failure =
            Failure::new(Verdict::Undecided, Violation::new("determinism", "a seed gives one run", witness));
        outcome.edit_failures(|all| all.push(failure));
        outcome
    }

    fn show(&self, event: &WorkerEvent) {
        let Some(text) = event.output() else { return };
        if self.shows_output {
            crate::run::inputs::declare_secrets();
            // The stream may be closed.
            _ = match event {
                _ if !self.keeps_streams => writeln!(io::stderr(), "{}", inert(&secrets::mask(text))),
                WorkerEvent::Stdout(..) => {
                    io::stdout().write_all(&inert_in_ci(format!("{text}\n").as_bytes()))
                }
                _ => io::stderr().write_all(&inert_in_ci(format!("{text}\n").as_bytes())),
            };
        }
    }

    /// Ends the workers and shows their remaining output, which has its own pipe and may lag behind the results.
    pub fn finish_output(mut self) {
        self.workers.values_mut().for_each(WorkerProcess::dismiss);
        while !self.workers.values().all(WorkerProcess::is_closed) {
            // A process that the worker started may hold a pipe open.
            let Ok(event) = self.events.recv_timeout(EXIT_TIMEOUT) else { return };
            self.show(&event);
            // Its outcomes are no longer of interest.
            _ = self.workers.get_mut(&event.worker()).map(|worker| worker.handle(event));
        }
    }

    /// Kills the workers that hang, and turns the end of a process into the outcome of its request.
    fn check_workers(&mut self, done: &mut dyn FnMut(&RunRequest, RunResult)) -> io::Result<()> {
        let passed = std::mem::replace(&mut self.last_check, Stopwatch::start()).elapsed().min(MAX_CHECK_GAP);
        for worker in self.workers.values_mut() {
            worker.check_time(passed);
        }
        let ended: Vec<u64> =
            self.workers.iter().filter(|(_, worker)| worker.has_ended()).map(|(id, _)| *id).collect();
        for id in ended {
            let Some(worker) = self.workers.remove(&id) else { continue };
            let was_retrying = std::mem::take(&mut self.is_retrying);
            let (lost, returned) = worker.finish(was_retrying)?;
            self.returned.extend(returned);
            match lost {
                None => {}
                // Any of its seeds may be the cause, so each runs again by itself.
                Some((mut request, cause)) if !request.batch.is_empty() => {
                    let mut all = request.split_batch();
                    all.insert(0, request);
                    if let ExitCause::Run(outcome) = cause {
                        self.lost_batches.push((all.iter().map(|request| request.tag).collect(), *outcome));
                    }
                    self.returned.extend(all);
                }
                Some((request, ExitCause::Run(outcome))) => {
                    done(&request, self.with_lost_batch(&request, *outcome))
                }
                Some((request, ExitCause::Outside(status))) if was_retrying => {
                    let violation = exit_status::killed_twice(status);
                    done(&request, exit_status::outcome(&request, Verdict::Safety, violation, ""));
                }
                Some((request, ExitCause::Outside(status))) => {
                    print_wrapped_note(format!(
                        "a worker process was killed from outside ({status}); {}:{} is run again",
                        request.recipe.story, request.recipe.seed
                    ));
                    self.to_retry.push_back(request);
                }
            }
        }
        Ok(())
    }
}

// These constructors are here because `limits.rs` must not import this file.
impl Workers {
    #[doc(hidden)]
    pub fn pool(self) -> Pool {
        self.limits.pool(self.count())
    }

    /// Creates a pool with a single worker.
    #[doc(hidden)]
    pub fn one(self) -> Pool {
        self.limits.pool(1)
    }
}
