//! Performs the jobs of the adapters, and writes their operations into the journal that they share.
#![expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "a recording runs outside every world"
)]

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::thread::sleep;
use std::time::Duration;

use serde_json::Value;
use stormglass_check::Deadline;
use stormglass_check::printed::{Line, Role};
use stormglass_check::recording::{End, Note, Setup};
use stormglass_checker::workloads::Operation;
use stormglass_harness::internal::cluster::{FINAL_TIMEOUT, RESTART, RETRY};
use stormglass_harness::internal::history::DueWrites;
use stormglass_harness::internal::recovery::ProbeOp;

use super::adapter::{Adapter, Launch, Reply};
use super::journal::{Journal, Open};
use super::ownership::{Foreign, Ownership};
use super::plan::Plan;
use super::workload::Workload;
use super::{Times, signals};

/// How often a thread that waits updates the progress, or looks for an interrupt.
pub(super) const TICK: Duration = Duration::from_millis(100);

/// The number of exits without any answer after which an adapter counts as unable to start.
const MAX_STARTS: usize = 3;

/// The least number of attempts at a final read. Fewer may fail by chance.
const MIN_TRIES: usize = 3;

#[derive(Clone)]
pub(super) enum Job {
    Probe(ProbeOp),
    Work(Deadline),
    /// The final reads, with the writes for which a lagging replica is given time.
    ReadBack(Option<Arc<DueWrites>>),
}

pub(super) struct Session<'a> {
    pub(super) plan: &'a Plan,
    pub(super) times: Times,
    /// The key of a single set or counter. It has none in the history, but the adapter needs a fresh name for it.
    only_key: Option<u64>,
    /// What has ended the recording early.
    end: OnceLock<End>,
    state: Mutex<State>,
}

pub(super) struct State {
    pub(super) journal: Journal,
    pub(super) answered: usize,
    ownership: Ownership,
    /// The adapters of which an operation has timed out.
    pub(super) timed_out: BTreeSet<String>,
    workload: Workload,
    /// The number of exits of each adapter.
    exits: BTreeMap<String, usize>,
    /// The groups of which some adapter has printed a JSON line.
    started: BTreeSet<String>,
}

impl<'a> Session<'a> {
    pub(super) fn new(
        plan: &'a Plan,
        mut journal: Journal,
        first_key: u64,
        times: Times,
    ) -> Result<Self, String> {
        let workload = Workload::new(plan, first_key)?;
        journal.note(&Note::Setup(Setup { operations: workload.operations(), ..plan.setup.clone() }))?;
        journal.recording.availability.scope.is_read_only = plan.weights.read_percent == Some(100);
        let state = State {
            journal,
            answered: 0,
            ownership: Ownership::new(plan.mix, plan.read),
            timed_out: BTreeSet::new(),
            workload,
            exits: BTreeMap::new(),
            started: BTreeSet::new(),
        };
        let only_key = (plan.mix.has_state() && !plan.mix.has_keys()).then_some(first_key);
        Ok(Session { plan, times, only_key, end: OnceLock::new(), state: Mutex::new(state) })
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn has_ended(&self) -> bool {
        self.end.get().is_some()
    }

    /// Writes the last line of the file.
    pub(super) fn finish(&self) -> Result<(), String> {
        self.state().journal.note(&Note::End(self.end.get().cloned().unwrap_or(End::Completed)))
    }

    pub(super) fn execute(&self, adapter: &mut Adapter<'_>, job: Job) {
        let result = match job {
            _ if self.has_ended() => Ok(()),
            Job::Probe(task) => {
                let operation = self.state().workload.probe(task);
                operation
                    .map_or(Ok(()), |it| self.perform(adapter, it, adapter.launch.pace.timeout).map(drop))
            }
            Job::Work(end) => self.work(adapter, end),
            Job::ReadBack(due) => self.read_back(adapter, due.as_deref()),
        };
        if let Err(why) = result {
            _ = self.end.set(End::Aborted { error: format!("{}: {why}", adapter.launch.name) });
        }
    }

    /// Waits for `pause`, unless the workload ends earlier. Returns whether it continues.
    pub(super) fn wait(&self, pause: Duration, end: Deadline) -> bool {
        let pause = Deadline::after(pause);
        while !(end.has_passed() || self.has_ended() || signals::is_interrupted()) {
            if pause.has_passed() {
                return true;
            }
            sleep(pause.left().min(end.left()).min(TICK));
        }
        false
    }

    fn work(&self, adapter: &mut Adapter<'_>, end: Deadline) -> Result<(), String> {
        let pace = adapter.launch.pace;
        let mut pause = Duration::ZERO;
        while self.wait(if adapter.is_running() { pause } else { pause.max(RESTART) }, end) {
            let operation = self.state().workload.draw(&adapter.launch.name);
            if let Some(operation) = operation
                && self.perform(adapter, operation, pace.timeout)?.returned_at().is_none()
            {
                self.state().workload.note_unknown();
            }
            pause = self.state().workload.pause(pace.pause);
        }
        Ok(())
    }

    fn read_back(&self, adapter: &mut Adapter<'_>, due: Option<&DueWrites>) -> Result<(), String> {
        let limit = self.times.final_timeout;
        let timeout = adapter.launch.pace.timeout.max(FINAL_TIMEOUT.min(limit));
        let catch_up = Deadline::after(limit);
        let name = &adapter.launch.name;
        let mut reads = VecDeque::from(self.state().workload.final_reads());
        let is_behind = |request: &Value, read: &Operation| {
            let state = self.state();
            state.workload.is_behind(name, request)
                || due.is_some_and(|it| it.is_behind(&state.journal.recording.operations, read))
        };
        while let Some(mut read) = reads.pop_front() {
            read["final"] = true.into();
            let give_up = Deadline::after(limit);
            for tries in 1.. {
                let performed = self.perform(adapter, read.clone(), timeout)?;
                if let Some(next) =
                    performed.answer().and_then(|_| self.state().workload.continuation(name, &read))
                {
                    reads.push_front(next);
                    break;
                }
                match performed.answer() {
                    _ if self.has_ended() => return Ok(()),
                    Some(_) if catch_up.has_passed() || !is_behind(&read, &performed) => break,
                    None if tries >= MIN_TRIES && give_up.has_passed() => return Ok(()),
                    _ => sleep(RETRY.min(limit)),
                }
            }
        }
        self.state().journal.note(&Note::ReadBack { client: adapter.launch.name.clone() })
    }

    /// Performs an operation, and returns it as it was recorded. If a key that it would write cannot be shown to be
    /// empty, this returns the read that has failed instead.
    fn perform(
        &self,
        adapter: &mut Adapter<'_>,
        operation: Value,
        timeout: Duration,
    ) -> Result<Operation, String> {
        let read_before = || self.state().ownership.read_before(&operation);
        if let Some(read) = read_before() {
            let read = self.send(adapter, read, timeout)?;
            if self.has_ended() || read_before().is_some() {
                return Ok(read);
            }
        }
        self.send(adapter, operation, timeout)
    }

    fn send(
        &self,
        adapter: &mut Adapter<'_>,
        mut operation: Value,
        timeout: Duration,
    ) -> Result<Operation, String> {
        let launch = adapter.launch;
        let open = self.state().journal.call(&launch.name, self.plan.weights.recorded_call(&operation))?;
        let index = open.index;
        if let Some(key) = self.only_key {
            operation["key"] = key.into();
        }
        match adapter.ask(&operation.to_string(), timeout)? {
            Reply::Line(line) => self.accept(launch, open, &operation, &line).map_err(|why| {
                format!("{why}\nfor {operation}, {} printed: {}", launch.name, quote(&line))
            })?,
            Reply::TimedOut => {
                self.state().timed_out.insert(launch.name.clone());
                self.state().journal.abandon(open, "no answer in time".to_owned())?;
            }
            Reply::Exited { stderr } => {
                let death = crate::output::death_in(&stderr)
                    .map(|it| (it.class().to_owned(), it.message.unwrap_or_default()));
                if let Some((class, error)) =
                    death.filter(|(_, error)| !launch.expected_errors.iter().any(|it| error.contains(it)))
                {
                    self.state().journal.note(&Note::Death { client: launch.name.clone(), error, class })?;
                }
                *self.state().exits.entry(launch.name.clone()).or_default() += 1;
                self.state()
                    .journal
                    .abandon(open, format!("the adapter exited\n{stderr}").trim_end().to_owned())?;
            }
        }
        Ok(self.state().journal.recording.operations[index].clone())
    }

    /// Ends an operation with the line that its adapter has printed.
    fn accept(&self, launch: &Launch, open: Open, operation: &Value, line: &[u8]) -> Result<(), String> {
        let Line { role, mut fields, .. } = Line::answer(&launch.name, line, operation)?;
        fields.retain(|field, _| self.only_key.is_none() || field != "key");
        let mut state = self.state();
        state.started.insert(launch.group.clone());
        let mut generated = operation.clone();
        if let Some(fields) = generated.as_object_mut().filter(|_| self.only_key.is_some()) {
            fields.remove("key");
        }
        let owned = if matches!(role, Role::Answer) {
            state.ownership.note_answer(&generated, &fields)
        } else {
            Ok(())
        };
        let fields = self.plan.weights.recorded_end(operation, fields);
        match role {
            Role::Answer if matches!(owned, Err(Foreign::Key)) => {
                let why = "a fresh key has data already, so nothing more is written; the adapter must use the key that it is given";
                Err(why.to_owned())
            }
            Role::Answer => {
                state.answered += 1;
                state.workload.note_reply(&launch.name, operation, &fields);
                // The history keeps the answer, which is a violation if the store has invented the value.
                state.journal.answer(open, fields)?;
                owned.map_err(|_| {
                    "a key has a value that no client has written, so nothing more is written".to_owned()
                })
            }
            Role::Failure => state.journal.fail(open, fields, quote(line)),
            Role::Call | Role::Unknown => state.journal.abandon(open, quote(line)),
        }
    }

    /// Ends the recording if no adapter of a group has started. Call it only after a while, because an adapter
    /// may exit for as long as its server is down.
    pub(super) fn end_if_never_started(&self) {
        let state = self.state();
        let mut adapters = self.plan.adapters.iter().zip(&self.plan.setup.adapters);
        let never_starts = |it: &Launch| {
            !state.started.contains(&it.group) && state.exits.get(&it.name) >= Some(&MAX_STARTS)
        };
        if let Some((launch, _)) = adapters.find(|(launch, target)| !target.idle && never_starts(launch)) {
            _ = self.end.set(End::NeverStarted { client: launch.name.clone() });
        }
    }
}

fn quote(line: &[u8]) -> String {
    format!("{:.300}", String::from_utf8_lossy(line))
}
