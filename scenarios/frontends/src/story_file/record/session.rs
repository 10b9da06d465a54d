//! The phases of a recording: a read that shows that the keys are fresh, the workload, and the final reads.
#![expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "a recording runs outside every world"
)]

use std::collections::BTreeSet;
use std::sync::{Barrier, Mutex, MutexGuard, OnceLock, PoisonError};
use std::thread::{self, ScopedJoinHandle, sleep};
use std::time::Duration;

use serde_json::Value;
use stormglass_check::{Coverage, Deadline, Ledger, Recording, Replicas};
use stormglass_checker::workloads::Operation;
use stormglass_harness::internal::{Progress, printable};
use stormglass_harness::weather::Dice;

use super::Times;
use super::adapter::{Adapter, Launch};
use super::journal::Journal;
use super::plan::Plan;
use crate::story_file::operations::Generator;
use crate::story_file::operations::line::{Fields, Line, Role, as_checked, is_empty};
use stormglass_harness::internal::cluster::generator::Bias;
use stormglass_harness::internal::cluster::{FINAL_TIMEOUT, RESTART, RETRY};

/// How often the progress is updated, and how often it is printed if stderr is no terminal.
const TICK: Duration = Duration::from_millis(100);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

pub(super) struct Session<'a> {
    plan: &'a Plan,
    first_key: u64,
    times: Times,
    end_of_workload: Deadline,
    /// Separates the workload from the final reads.
    barrier: Barrier,
    ledger: OnceLock<Option<Ledger>>,
    /// The error that has ended the recording.
    error: OnceLock<String>,
    state: Mutex<State>,
}

struct State {
    journal: Journal,
    generator: Generator,
    dice: Dice,
    answered: usize,
    /// What an adapter has last said in place of an answer.
    last_problem: String,
    /// The adapters that have given up their final reads.
    unfinished: BTreeSet<String>,
}

impl<'a> Session<'a> {
    pub(super) fn new(
        plan: &'a Plan,
        journal: Journal,
        first_key: u64,
        times: Times,
    ) -> Result<Self, String> {
        let state = State {
            journal,
            generator: Generator::new(plan.check)?,
            dice: Dice(first_key),
            answered: 0,
            last_problem: "the time was too short".to_owned(),
            unfinished: BTreeSet::new(),
        };
        Ok(Session {
            plan,
            first_key,
            times,
            end_of_workload: Deadline::after(times.time),
            barrier: Barrier::new(plan.adapters.len()),
            ledger: OnceLock::new(),
            error: OnceLock::new(),
            state: Mutex::new(state),
        })
    }

    pub(super) fn run(self) -> Result<Recording, String> {
        thread::scope(|scope| {
            let clients =
                Vec::from_iter(self.plan.adapters.iter().map(|launch| scope.spawn(|| self.client(launch))));
            let progress = Progress::of_messages(PROGRESS_INTERVAL);
            while !clients.iter().all(ScopedJoinHandle::is_finished) {
                progress.message(self.describe_progress());
                sleep(TICK);
            }
        });
        self.error.into_inner().map_or(Ok(()), Err)?;
        Ok(self.state.into_inner().unwrap_or_else(PoisonError::into_inner).into_recording(self.plan))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn describe_progress(&self) -> String {
        let state = self.state();
        let phase = match self.end_of_workload.left() {
            Duration::ZERO => "recovery and final reads".to_owned(),
            left => format!("{:.0} s left", left.as_secs_f64()),
        };
        format!("{} operations, {} answered; {phase}", state.journal.history.operations.len(), state.answered)
    }

    fn client(&self, launch: &Launch) {
        let mut adapter = Adapter::new(launch);
        let stop = |why| _ = self.error.set(format!("{}: {why}", launch.name));
        self.work(&mut adapter).unwrap_or_else(stop);
        self.barrier.wait();
        if self.error.get().is_none() && self.state().answered > 0 {
            sleep(self.times.recovery);
            self.read_finally(&mut adapter).unwrap_or_else(stop);
        }
    }

    fn work(&self, adapter: &mut Adapter<'_>) -> Result<(), String> {
        let pace = adapter.launch.pace;
        let bias = Bias { read_percent: self.plan.read_percent, ..Bias::default() };
        while !self.end_of_workload.has_passed() && self.error.get().is_none() {
            let mut state = self.state();
            let pause = pace.pause.mul_f64(0.1 + state.dice.below(1_800_000) as f64 / 1e6);
            let random = state.dice.below(u64::MAX);
            // Nothing is written until a read has shown that there is no data to overwrite.
            let operation = match state.answered {
                0 => state.generator.final_reads().swap_remove(0),
                _ => state.generator.next(random, bias),
            };
            drop(state);
            if self.perform(adapter, operation, pace.timeout)?.returned_at().is_none() {
                self.state().generator.unknown();
            }
            let pause = if adapter.is_running() { pause } else { pause.max(RESTART) };
            sleep(pause.min(self.end_of_workload.left()));
        }
        Ok(())
    }

    fn read_finally(&self, adapter: &mut Adapter<'_>) -> Result<(), String> {
        let limit = self.times.final_timeout;
        let timeout = adapter.launch.pace.timeout.max(FINAL_TIMEOUT.min(limit));
        let catch_up = Deadline::after(limit);
        let reads = self.state().generator.final_reads();
        for mut read in reads {
            read["final"] = true.into();
            let give_up = Deadline::after(limit);
            while self.error.get().is_none() {
                let performed = self.perform(adapter, read.clone(), timeout)?;
                match performed.answer() {
                    Some(_) if catch_up.has_passed() || !self.is_behind(&performed) => break,
                    None if give_up.has_passed() => {
                        self.state().unfinished.insert(adapter.launch.name.clone());
                        return Ok(());
                    }
                    _ => sleep(RETRY.min(limit)),
                }
            }
        }
        Ok(())
    }

    /// Returns whether a final read lacks acknowledged writes, at a level that lets replicas lag.
    fn is_behind(&self, read: &Operation) -> bool {
        let operations = &self.state().journal.history.operations;
        let ledger = self.ledger.get_or_init(|| self.plan.check.ledger(operations));
        ledger.as_ref().is_some_and(|ledger| ledger.is_behind(operations, read))
    }

    /// Performs a generated operation on fresh keys, and returns it as it was recorded.
    fn perform(
        &self,
        adapter: &mut Adapter<'_>,
        mut operation: Value,
        timeout: Duration,
    ) -> Result<Operation, String> {
        let name = &adapter.launch.name;
        shift_keys(&mut operation, self.first_key);
        let open = self.state().journal.call(name, operation.as_object().cloned().unwrap_or_default())?;
        let index = open.index;
        // A single set or counter has no key in the history, but the adapter needs a fresh name for it.
        let is_one_object = self.plan.mix.has_state() && !self.plan.mix.has_keys();
        if is_one_object {
            operation["key"] = self.first_key.into();
        }
        let line = adapter.ask(&operation.to_string(), timeout)?;
        let mut state = self.state();
        let Some(line) = line else {
            state.last_problem = format!("{name} ended or did not answer in time");
            return Ok(state.journal.history.operations[index].clone());
        };
        let printed = || format!("{name} printed: {:.300}", printable(&String::from_utf8_lossy(&line)));
        let quote = |why: String| format!("{why}\nfor {operation}, {}", printed());
        let mut answer = Line::answer(name, &line, &operation).map_err(quote)?;
        answer.fields.retain(|field, _| !is_one_object || field != "key");
        let is_answered = answer.role == Role::Answer;
        if is_answered
            && state.answered == 0
            && self.plan.mix.has_state()
            && has_data(&operation, &answer.fields)
        {
            let why = "a fresh key has data already, so nothing is written; the adapter must use the key that it is given";
            return Err(quote(why.to_owned()));
        }
        state.journal.end(open, answer).map_err(quote)?;
        if is_answered {
            state.answered += 1;
        } else {
            state.last_problem = printed();
        }
        Ok(state.journal.history.operations[index].clone())
    }
}

impl State {
    fn into_recording(self, plan: &Plan) -> Recording {
        let history = self.journal.history;
        let has_final_reads = self.answered > 0 && self.unfinished.len() < plan.adapters.len();
        let gap = if self.answered == 0 {
            Some("no operation was answered: is the cluster reachable?")
        } else if plan.mix.has_state() && Coverage::of(&history.operations).acknowledged == 0 {
            Some("no write was acknowledged")
        } else {
            (!has_final_reads).then_some("no adapter completed its final reads, so writes may have been lost")
        };
        Recording {
            operations: history.operations,
            clients: history.clients,
            final_reads: has_final_reads.then_some(if self.unfinished.is_empty() {
                Replicas::MustAgree
            } else {
                Replicas::MayLag
            }),
            gap: gap.map(|gap| format!("{gap}\n{}", self.last_problem)),
            remarks: self
                .unfinished
                .iter()
                .map(|name| format!("{name} did not complete its final reads"))
                .collect(),
        }
    }
}

/// Adds `first_key` to the keys of a generated operation, which are counted from 0.
fn shift_keys(operation: &mut Value, first_key: u64) {
    let shift =
        |key: &mut Value| *key = (first_key + key.as_u64().expect("generated keys are numbers")).into();
    operation.get_mut("key").into_iter().for_each(shift);
    let steps = operation.get_mut("txn").and_then(Value::as_array_mut);
    steps.into_iter().flatten().for_each(|step| shift(&mut step[1]));
}

/// Returns whether the answer to a read shows any data.
fn has_data(read: &Value, answer: &Fields) -> bool {
    let mut fields = answer.clone();
    fields.insert("op".to_owned(), read["op"].clone());
    let fields = as_checked(&fields);
    let mut steps = fields.get("txn").and_then(Value::as_array).into_iter().flatten();
    !is_empty(fields.get("output")) || steps.any(|step| !is_empty(step.get(2)))
}
