//! The history that clients print: a JSON line before each request, and one after its answer.
//!
//! ```text
//! {"op":"put","key":"x","value":"1"}
//! {"return":true}
//! {"op":"get","key":"x"}
//! {"output":"1"}
//! ```
//!
//! The fields are those of `stormglass check`. The times are those at which the lines are written. A call without an
//! answer has an unknown outcome. A client may also print only the answers, each with its operation, which then counts as
//! called at the client's previous line.

mod ending;
mod generator;
pub(super) mod line;
mod logs;
pub(super) mod recorded;
mod store;
pub(super) mod weights;

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use stormglass_harness::internal::cluster::availability::Attempt;
use stormglass_harness::internal::cluster::store::RARE;
use stormglass_harness::internal::cluster::{Answers, CatchUp, Effect, Keep, Meter, Purpose};
use stormglass_harness::internal::{printable, verdict};
use stormglass_harness::{Stage, Verdict, Violation};
use stormglass_sim::guard;
use stormglass_sim::process::{Program, Stream};

pub(super) use generator::{Generator, workload_of};
pub(super) use line::{Fields, Line, Role, object_of};
use line::{as_checked, with_answer};
use recorded::Recorded;
use weights::Form;

use crate::output::shown;
use stormglass_check::{CheckSpec, Coverage, Ledger, Replicas, attempt_of, changes, is_refusal, observes};

/// The most bytes of a line that a message shows.
const SHOWN: usize = 300;

/// The history of a run. It is checked when the run is over.
pub(super) struct Log {
    stage: Stage,
    history: Rc<RefCell<Recorded>>,
    /// The probes that only the trace shows.
    unchecked: RefCell<Recorded>,
    pub(super) meter: Rc<Meter>,
    clients: RefCell<BTreeMap<String, Client>>,
    pub(super) answers: Rc<RefCell<Answers>>,
    /// A lookup table of the writes in the history, used to tell whether a final read misses any.
    /// It is built when the first final read is answered.
    ledger: RefCell<OnceCell<Option<Ledger>>>,
    catch_up: CatchUp,
    /// The number of operations with which the history has already passed its check.
    valid_length: Rc<Cell<Option<usize>>>,
    /// Whether replicas may still lag. Becomes `MustAgree` when their time to catch up has run out.
    replicas: Rc<Cell<Replicas>>,
}

#[derive(Default)]
struct Client {
    /// Its latest call, until that has ended.
    open: Option<Open>,
    /// Whether it prints its calls, or only answers; `None` before its first line.
    prints_calls: Option<bool>,
    /// The time of its latest line, and the number of the write that completed it.
    latest: u64,
    write: Option<u64>,
}

/// A call that has not ended.
pub(super) struct Open {
    call: usize,
    purpose: Purpose,
    fields: Fields,
}

impl Log {
    pub(super) fn new(stage: &Stage, check: &'static CheckSpec, form: Form, meter: Rc<Meter>) -> Log {
        let answers = Rc::<RefCell<Answers>>::default();
        if form == Form::Store {
            answers.borrow_mut().rare = RARE;
        }
        let history = Rc::new(RefCell::new(Recorded::new(stage.world(), check, form)));
        let replicas = Rc::new(Cell::new(Replicas::MayLag));
        stage.evidence(|evidence| evidence.request_check(&check.title()));
        let valid_length = Rc::new(Cell::new(None));
        stage.add_final_check({
            let (stage, history, replicas) = (stage.clone(), history.clone(), replicas.clone());
            let (answers, valid_length) = (answers.clone(), valid_length.clone());
            move || {
                if valid_length.get() == Some(history.borrow().operations.len()) {
                    return Vec::new();
                }
                let is_complete = answers.borrow().is_complete();
                guard::suspend(|| ending::check(&stage, &history.borrow(), is_complete, replicas.get()))
            }
        });
        stage.describe_wait({
            let history = history.clone();
            move |client| history.borrow().describe_wait(client)
        });
        Log {
            stage: stage.clone(),
            history,
            unchecked: Recorded::new(stage.world(), check, form).into(),
            meter,
            clients: RefCell::default(),
            answers,
            ledger: RefCell::default(),
            catch_up: CatchUp::default(),
            valid_length,
            replicas,
        }
    }

    /// Returns a summary of the answered reads and writes, from which the verdict decides whether
    /// the run has tested enough.
    pub(super) fn evidence(&self) -> verdict::Answers {
        let Coverage { acknowledged, unread } = Coverage::of(&self.history.borrow().operations);
        self.answers.borrow().evidence(acknowledged, unread)
    }

    /// Checks the history after a round of final reads.
    pub(super) fn is_valid(&self) -> bool {
        let history = self.history.borrow();
        let length = Some(history.operations.len());
        let check = || ending::check(&self.stage, &history, true, self.replicas.get());
        let is_valid = self.valid_length.get() == length || guard::suspend(check).is_empty();
        self.valid_length.set(length.filter(|_| is_valid));
        is_valid
    }

    /// Prepares for further writes and another round of final reads, in which replicas get new time to catch up.
    pub(super) fn reopen(&self) {
        self.history.borrow_mut().unmark_final_reads();
        self.ledger.take();
        self.catch_up.reset();
    }

    /// Returns whether the latest final read of an adapter lacks acknowledged writes, although the check lets replicas lag.
    pub(super) fn is_behind(&self, client: &str) -> bool {
        let history = self.history.borrow();
        let operations = &history.operations;
        let ledger = self.ledger.borrow();
        let ledger = ledger.get_or_init(|| history.check.ledger(operations)).as_ref();
        let read = history.latest_of(client).map(|index| &operations[index]);
        ledger.zip(read).is_some_and(|(ledger, read)| ledger.is_behind(operations, read))
    }

    /// Returns whether a replica that is behind has time left to catch up.
    pub(super) fn may_catch_up(&self, deadline: Duration) -> bool {
        let has_time = self.catch_up.has_time(self.stage.world().now(), deadline);
        if !has_time {
            self.replicas.set(Replicas::MustAgree);
        }
        has_time
    }

    /// Records the operations that the program of a client prints. `is_final` marks them as made after the recovery.
    pub(super) fn listen(self: Rc<Log>, node: &'static str, is_final: bool, program: Program) -> Program {
        let writes = Rc::new(Cell::new(0));
        let counted = writes.clone();
        program.on_output(move |_, _| counted.set(counted.get() + 1)).on_line(move |stream, line| {
            if let Some(line) = object_of(line).filter(|_| stream == Stream::Stdout)
                && let Err(why) = self.record(node, line, writes.get(), is_final)
            {
                self.reject(node, line, &why);
            }
        })
    }

    /// Ends the run because of an invalid line.
    pub(super) fn reject(&self, node: &str, line: &[u8], why: &str) {
        let witness =
            format!("{}\n{node} printed: {}", printable(why), shown(&line[..line.len().min(SHOWN)]));
        self.stage.end(Verdict::Broken, invalid(&witness));
    }

    /// Records a line, which the program on `node` has completed with its `write`th write.
    fn record(&self, node: &str, line: &[u8], write: u64, is_final: bool) -> Result<(), String> {
        let Line { client: name, role, mut fields, .. } = Line::parse(node, line, Role::Call)?;
        fields.extend(is_final.then(|| ("final".to_owned(), true.into())));
        let mut clients = self.clients.borrow_mut();
        let client = clients.entry(name.clone()).or_default();
        let prints_calls = *client.prints_calls.get_or_insert(role == Role::Call);
        if client.write.replace(write) == Some(write) && role != Role::Call {
            return Err("an answer came in one write with the line before, so their times are not known: flush stdout \
                        after each line"
                .to_owned());
        }
        let count = |operation| self.meter.add_own_operation(node, &operation);
        match (role, prints_calls) {
            (Role::Call, true)
                if client
                    .open
                    .as_ref()
                    .is_some_and(|open| line::looks_like_answer(&fields, &open.fields)) =>
            {
                return Err(
                    "a read is repeated with a \"value\": write what it returned as \"output\"".to_owned()
                );
            }
            (Role::Call, true) => {
                if let Some(unanswered) =
                    client.open.replace(self.call(&name, fields, None, Purpose::Workload))
                {
                    count(self.abandon(&unanswered));
                }
            }
            (Role::Call, false) => {
                return Err("a call of a client that has printed only answers so far: print each call before its request, \
                            or end each line with \"type\": \"ok\", \"fail\" or \"info\""
                    .to_owned());
            }
            (_, false) if fields.contains_key("op") => {
                let open = self.call(&name, fields, Some(client.latest), Purpose::Workload);
                count(self.end(open, role, Fields::new())?);
            }
            _ => {
                let open = client.open.take();
                let open = open
                    .ok_or("an answer without a call: print the operation before its request is sent, too")?;
                count(self.end(open, role, fields)?);
            }
        }
        client.latest = self.history.borrow_mut().timestamp();
        Ok(())
    }

    fn history_for(&self, purpose: Purpose) -> &RefCell<Recorded> {
        if purpose == Purpose::Probe(Keep::InTrace) { &self.unchecked } else { &self.history }
    }

    /// Records a call that is made now, or was made `since` an earlier time.
    pub(super) fn call(&self, client: &str, fields: Fields, since: Option<u64>, purpose: Purpose) -> Open {
        if purpose == Purpose::Probe(Keep::InTrace) {
            self.unchecked.borrow_mut().clients.clone_from(&self.history.borrow().clients);
        }
        let mut history = self.history_for(purpose).borrow_mut();
        let call = history.call(client, &as_checked(&fields), since);
        let operation = &history.operations[call];
        if purpose == Purpose::Workload {
            self.answers.borrow_mut().call(&operation.f, changes(operation), self.stage.world().now());
        }
        Open { call, purpose, fields }
    }

    /// Describes a call that will get no answer.
    pub(super) fn abandon(&self, open: &Open) -> Attempt {
        attempt_of(&self.history_for(open.purpose).borrow().operations[open.call], self.stage.world().now())
    }

    /// Records the end of a call.
    pub(super) fn end(&self, open: Open, role: Role, answer: Fields) -> Result<Attempt, String> {
        let Open { call, purpose, fields } = open;
        let fields = with_answer(fields, answer)?;
        let mut history = self.history_for(purpose).borrow_mut();
        match role {
            Role::Failure => history.fail(call),
            Role::Answer => history.answer(call, as_checked(&fields))?,
            Role::Call | Role::Unknown => {}
        }
        let operation = &history.operations[call];
        if role == Role::Answer && purpose == Purpose::Workload {
            let phase = self.stage.world().activity(|activity| activity.phase);
            let effect = Effect {
                observes: observes(operation),
                changes: changes(operation),
                is_refusal: is_refusal(operation),
            };
            self.answers.borrow_mut().answer(&operation.f, effect, phase);
        }
        Ok(attempt_of(operation, self.stage.world().now()))
    }
}

fn invalid(why: &str) -> Violation {
    Violation::new("harness", "clients print valid operations", why)
}
