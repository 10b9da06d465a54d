//! Records the history of a simulated cluster test: stamps each call and reply with virtual time, shows it in the
//! trace, and has the whole checked after the final reads.

use std::cell::{Cell, Ref, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use stormglass_checker::export::capture;
use stormglass_checker::workloads::{Kind, Operation, Outcome};
use stormglass_checker::{ClientNames, CollectByInsert};
use stormglass_sim::activity::Phase;

use super::engine::{Purpose, ReplyEffect, ReplyTally};
use super::misfits::MisfitAnswers;
use crate::Stage;
use crate::history::access::{Verb, accesses, canonical, is_refusal};
use crate::history::{CheckRules, DueWrites, Level, ReadCoverage, Recorder, changes, observes};
use crate::outcome::{Failure, MissingEvidence, Remark, verdict};
use crate::recovery::{Attempt, DataAccess, OpEnding};
use crate::support::{nanos, span};
use crate::workloads::checking::{CheckContext, CheckResult, CheckerResult, Completeness, check, export};
use crate::workloads::large_values;

/// A function that decides whether a history obeys the rules.
pub type Checker = Box<dyn Fn(&CheckRules, &[Operation], &ClientNames) -> CheckerResult>;

/// The history of a run. It is checked after each round of final reads, and when the run is over.
pub struct RunHistory {
    stage: Stage,
    pub rules: CheckRules,
    checker: Option<Checker>,
    pub answers: Rc<RefCell<ReplyTally>>,
    pub misfits: Rc<MisfitAnswers>,
    /// The operations that the checker gets. It also numbers the clients of both recorders.
    checked: RefCell<Recorder>,
    /// The probes that only the trace shows.
    unchecked: RefCell<Recorder>,
    latest: RefCell<BTreeMap<String, LatestCall>>,
    /// An index of the writes that final reads must reflect. It is built on demand, and dropped at each write.
    due_writes: RefCell<Option<DueWrites>>,
    /// Whether a lagging replica has used up its time to catch up.
    is_overdue: Cell<bool>,
    /// The failures of the complete history, if it has not changed since its check.
    failures: RefCell<Option<Vec<Failure>>>,
}

/// A call that has not ended. A client has at most one.
#[derive(Clone, Copy)]
pub struct OpenCall {
    pub(crate) index: usize,
    pub(crate) purpose: Purpose,
}

/// The latest call of a client.
struct LatestCall {
    call: OpenCall,
    /// Its text in the trace.
    text: String,
}

impl RunHistory {
    /// Begins a history. Without a checker, it only shows that clients were served.
    pub fn open(
        stage: &Stage,
        rules: CheckRules,
        checker: Option<Checker>,
        answers: Rc<RefCell<ReplyTally>>,
    ) -> Rc<RunHistory> {
        if checker.is_some() {
            stage.context().evidence.request_check(&rules.title());
        }
        let history = Rc::new(RunHistory {
            stage: stage.clone(),
            rules,
            checker,
            answers,
            misfits: MisfitAnswers::open(stage),
            checked: RefCell::default(),
            unchecked: RefCell::default(),
            latest: RefCell::default(),
            due_writes: RefCell::default(),
            is_overdue: Cell::default(),
            failures: RefCell::default(),
        });
        let checked = history.clone();
        stage.context().evidence.add_final_check(move || {
            let is_complete = checked.answers.borrow().is_complete();
            checked.take_failures(is_complete)
        });
        let waited = Rc::downgrade(&history);
        stage.describe_wait(move |client| waited.upgrade()?.describe_wait(client));
        history
    }

    /// Records a call that is made now, or was made `since` an earlier time. `text` describes it in the trace.
    pub fn call(
        &self,
        client: &str,
        mut operation: Operation,
        text: String,
        since: Option<u64>,
        purpose: Purpose,
    ) -> OpenCall {
        let world = self.stage.world();
        if purpose == Purpose::Workload {
            self.answers.borrow_mut().call(name_of(&operation), changes(&operation), world.now());
        }
        operation.client = self.checked.borrow_mut().number(client);
        world.client_event(operation.client, "call", &text);
        let mut recorder = self.recorder(purpose).borrow_mut();
        let at = since.unwrap_or_else(|| recorder.timestamp(world.now()));
        let call = OpenCall { index: recorder.call(operation, at), purpose };
        drop(recorder);
        self.latest.borrow_mut().insert(client.to_owned(), LatestCall { call, text });
        self.note_change(call);
        call
    }

    /// Records the connection that has carried a call. Levels other than linearizability treat each as its own client.
    pub(crate) fn set_session(&self, call: OpenCall, session: u32) {
        if self.rules.level != Level::Linearizable {
            let client = self.client_of(call);
            let number = self.checked.borrow_mut().session(&client, session);
            self.recorder(call.purpose).borrow_mut().operations[call.index].client = number;
        }
    }

    /// Replaces a call with the `answered` operation.
    pub fn answer(&self, call: OpenCall, answered: Operation, text: String) {
        let world = self.stage.world();
        if call.purpose == Purpose::Workload {
            let effect = ReplyEffect {
                observes: observes(&answered),
                changes: changes(&answered),
                is_refusal: is_refusal(&answered),
            };
            self.answers.borrow_mut().answer(
                name_of(&answered),
                effect,
                world.activity(|activity| activity.phase),
            );
        }
        if call.purpose != Purpose::Workload && self.answers.borrow().rare.contains(&&*answered.f) {
            self.stage.context().evidence.note_probed_operation(&answered.f);
        }
        self.misfits.note_valid(&answered.f);
        self.recorder(call.purpose).borrow_mut().end(call.index, answered, world.now());
        self.latest.borrow_mut().insert(self.client_of(call), LatestCall { call, text });
        self.trace_end(call, "return");
    }

    /// Records that a call has certainly had no effect.
    pub fn fail(&self, call: OpenCall) {
        self.recorder(call.purpose).borrow_mut().fail(call.index, self.stage.world().now());
        self.trace_end(call, "fail");
    }

    fn trace_end(&self, call: OpenCall, event: &str) {
        let client = self.client_of(call);
        let number = self.checked.borrow_mut().number(&client);
        let text = &self.latest.borrow()[&client].text;
        self.stage.world().client_event(number, event, text);
        self.note_change(call);
    }

    /// Drops the cached results that this call makes stale.
    fn note_change(&self, call: OpenCall) {
        if call.purpose.is_checked() {
            self.failures.take();
            if changes(&self.operation(call)) {
                self.due_writes.take();
            }
        }
    }

    fn recorder(&self, purpose: Purpose) -> &RefCell<Recorder> {
        if purpose.is_checked() { &self.checked } else { &self.unchecked }
    }

    fn operation(&self, call: OpenCall) -> Ref<'_, Operation> {
        Ref::map(self.recorder(call.purpose).borrow(), |recorder| &recorder.operations[call.index])
    }

    fn client_of(&self, call: OpenCall) -> String {
        self.checked.borrow().clients.get(self.operation(call).client).unwrap_or_default().to_owned()
    }

    /// Describes for the check of the recovery a call that has just ended, or that will get no answer.
    pub fn attempt(&self, call: OpenCall) -> Attempt {
        attempt_of(&self.operation(call), self.stage.world().now())
    }

    /// Returns the present time of the history, for a call that is recorded later.
    pub fn timestamp(&self) -> u64 {
        self.checked.borrow_mut().timestamp(self.stage.world().now())
    }

    /// Describes the latest operation of a client, with its answer if it has one.
    pub fn describe_latest(&self, client: &str) -> Option<String> {
        Some(self.latest.borrow().get(client)?.text.clone())
    }

    fn describe_wait(&self, client: &str) -> Option<String> {
        let latest = self.latest.borrow();
        let LatestCall { call, text } = latest.get(client)?;
        let operation = self.operation(*call);
        let waited = span(self.stage.world().now().saturating_sub(Duration::from_nanos(operation.call)));
        (operation.outcome == Outcome::Unknown)
            .then(|| format!("{client} has waited {waited} for its {text}"))
    }

    /// Returns whether the latest final read of a client lacks a write that its replica may still get.
    pub fn is_behind(&self, client: &str) -> bool {
        let history = &self.checked.borrow().operations;
        let mut due = self.due_writes.borrow_mut();
        *due = due.take().or_else(|| self.rules.due_writes(history));
        let Some(read) = self.latest.borrow().get(client).map(|latest| latest.call) else { return false };
        due.as_ref().is_some_and(|due| due.is_behind(history, &self.operation(read)))
    }

    /// Records that a replica has not caught up in time.
    pub fn note_overdue(&self) {
        self.is_overdue.set(true);
    }

    /// Turns the final reads so far into ordinary ones.
    pub fn reopen(&self) {
        self.checked.borrow_mut().reopen();
    }

    /// Returns whether the history passes its check after a round of final reads.
    pub fn is_valid(&self) -> bool {
        let is_complete = true;
        let failures = self.take_failures(is_complete);
        self.failures.borrow_mut().insert(failures).is_empty()
    }

    /// Takes the cached failures, or else checks the history and records the result in the evidence.
    fn take_failures(&self, is_complete: bool) -> Vec<Failure> {
        if let Some(failures) = self.failures.take() {
            return failures;
        }
        let completeness = match is_complete {
            false => Completeness::Unfinished,
            true if self.is_overdue.get() => Completeness::Settled,
            true => Completeness::MayLag,
        };
        let circumstances = CheckContext {
            storm_ended_at: self.stage.context().faults.storm_ended_at(),
            final_from: self.answers.borrow().final_from.filter(|_| self.rules.is_basic).map(nanos),
            disks: self.stage.context().evidence.disks(),
            ..completeness.into()
        };
        let history = self.checked.borrow();
        self.stage.context().evidence.keep_history(|| self.export(&history, &circumstances));
        let has_answers = history.operations.iter().any(|op| op.answer().is_some());
        let (Some(checker), true) = (&self.checker, has_answers) else { return Vec::new() };
        let failures = check(&history, &self.rules, &circumstances, &mut |operations| {
            checker(&self.rules, operations, &history.clients)
        })
        .record(&self.stage, &self.rules);
        if failures.is_empty() {
            // If the story has another history that is violated, `--history` exports that one.
            self.stage.context().evidence.prefer_violated_history();
        }
        failures
    }

    fn export(&self, history: &Recorder, circumstances: &CheckContext) -> String {
        // Only the check sees the operations in the types of the user's model.
        let checker = self.checker.as_ref().filter(|_| self.rules.has_own_model());
        let typed =
            checker.and_then(|it| capture(|| _ = it(&self.rules, &history.operations, &history.clients)));
        typed.map_or_else(|| export::write(history, &self.rules, circumstances), export::write_typed)
    }

    /// Summarizes the answered reads and writes, from which the verdict decides whether the run has tested enough.
    pub fn evidence(&self) -> verdict::AnswerSummary {
        let ReadCoverage { acknowledged, unread } =
            ReadCoverage::counting(&self.checked.borrow().operations, self.rules.has_own_model());
        let answers = self.answers.borrow().evidence(acknowledged, unread);
        match self.checker {
            Some(_) => answers,
            // The comparison of the replicas' states takes the place of the final reads.
            None => verdict::AnswerSummary { last_read: Some(Phase::Calm), unread_writes: 0, ..answers },
        }
    }
}

/// Returns the name of an operation in the user's model, if it has one.
fn name_of(operation: &Operation) -> &str {
    operation.details.as_ref().map(|it| &it.name).filter(|name| !name.is_empty()).unwrap_or(&operation.f)
}

pub(crate) fn ending_of(operation: &Operation) -> OpEnding {
    match operation.outcome {
        Outcome::Ok { .. } if is_refusal(operation) => OpEnding::Declined,
        Outcome::Ok { .. } => OpEnding::Answered,
        Outcome::Failed { .. } => OpEnding::Failed,
        Outcome::Unknown => OpEnding::Unknown,
    }
}

/// Describes for the check of the recovery an operation that has ended at the time `end`.
pub fn attempt_of(operation: &Operation, end: Duration) -> Attempt {
    let writes =
        accesses(operation).into_iter().filter(|access| !matches!(access.verb, Verb::Read | Verb::Lookup));
    let mut keys: BTreeSet<String> = writes.filter_map(|write| write.key).collect_by_insert();
    if Verb::of(&operation.f) == Verb::Transfer {
        keys.extend(["from", "to"].iter().filter_map(|side| operation.value.get(side)).map(canonical));
    }
    let access =
        if changes(operation) { DataAccess::Write(keys.into_iter().collect()) } else { DataAccess::Read };
    // The new value of a compare-and-set is its last item.
    let value = operation.value.items().and_then(<[_]>::last).unwrap_or(&operation.value);
    Attempt {
        name: operation.f.clone(),
        access,
        large_bytes: value.name().and_then(large_values::length).unwrap_or(0),
        during: Duration::from_nanos(operation.call)..end,
        ending: ending_of(operation),
        error: None,
        error_source: crate::outcome::ErrorSource::Program,
    }
}

impl CheckResult {
    /// Adds the check, the anomalies that it has tolerated and its dispute to a run, and returns all failures.
    pub fn record(self, stage: &Stage, rules: &CheckRules) -> Vec<Failure> {
        let evidence = &stage.context().evidence;
        if self.is_decided {
            evidence.check_ran(&rules.title());
        }
        for anomaly in &self.allowed {
            match anomaly.kind {
                Kind::NoRead => evidence.add_gap(MissingEvidence::NoRead),
                kind => evidence.note(Remark::AllowedAnomaly { kind: kind.name() }),
            }
        }
        if let Some(dispute) = self.dispute {
            evidence.keep_dispute(dispute);
        }
        self.failures.into_iter().chain(self.further).collect()
    }
}
