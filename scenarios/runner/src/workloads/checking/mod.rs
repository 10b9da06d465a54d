//! The path of every history, from the calls of clients to failures.
//!
//! ```text
//! front end ► Recorder ► check(operations, CheckRules, CheckContext) ► failures, notes, dispute
//!                 └► export ► `stormglass check` ┘
//! ```
//!
//! [`check`] converts the operations as their [workload](crate::workloads) requires, and hands them to a callback that
//! knows their model. That callback and `stormglass check` get the verdict and its words from the checker's `decide`.

pub(crate) mod export;
pub(crate) mod scans;

use std::borrow::Cow;
use std::collections::BTreeMap;

use stormglass_checker::decide::Conclusion;
use stormglass_checker::transactions::Phenomenon;
use stormglass_checker::workloads::{self, Kind, Operation, Workload};
use stormglass_checker::{ClientNames, CollectByInsert};

pub use self::export::HistoryNote;
use self::scans::WrongScans;
use super::logs;
use crate::history::dispute::{Contradiction, Dispute};
use crate::history::{
    CheckRules, Checked, FoundAnomaly, IndexedOp, Level, ModelName, Producer, Recorder, ServerDisks, changes,
    read_back,
};
use crate::outcome::{Failure, FailureSignature, Verdict};

/// How far the clients had come when their history ended.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum Completeness {
    /// The final reads are not complete.
    #[default]
    Unfinished,
    /// They are complete, but replicas may still catch up.
    MayLag,
    /// They are complete, and the replicas must agree.
    Settled,
}

/// What a check must know besides the operations.
#[derive(Default)]
pub struct CheckContext {
    pub(crate) completeness: Completeness,
    pub(crate) storm_ended_at: Option<u64>,
    /// The time from which reads show the final state, even if some have no answer. By default it is inferred.
    pub(crate) final_from: Option<u64>,
    /// The mistakes of scans that an exported history notes in its header, since it stores each scan as single gets.
    pub(crate) wrong_scans: WrongScans,
    pub(crate) disks: ServerDisks,
}

impl CheckContext {
    fn is_complete(&self) -> bool {
        self.completeness != Completeness::Unfinished
    }
}

impl From<Completeness> for CheckContext {
    fn from(completeness: Completeness) -> Self {
        Self { completeness, ..Self::default() }
    }
}

/// What a checker has found, or a failure in its own words, such as that of an invalid operation.
pub type CheckerResult = Result<Checked, Box<Failure>>;

/// The result of [`check`].
#[derive(Default)]
pub struct CheckResult {
    /// The checker's failures.
    pub failures: Vec<Failure>,
    /// The failures of final reads and scans, which the checker does not see.
    pub further: Vec<Failure>,
    /// The anomalies that were found, but that the rules tolerate.
    pub allowed: Vec<FoundAnomaly>,
    pub remarks: Vec<String>,
    /// Whether the check has reached a verdict, either a pass or a violation.
    pub(crate) is_decided: bool,
    pub(crate) dispute: Option<Dispute>,
}

/// Checks a history: first with `checker`, and then for what that cannot see, in the final reads and the scans.
pub fn check(
    history: &Recorder,
    rules: &CheckRules,
    context: &CheckContext,
    checker: &mut dyn FnMut(&[Operation]) -> CheckerResult,
) -> CheckResult {
    if rules.needs_complete_history() && !context.is_complete() {
        return CheckResult::default();
    }
    let converted = rules.convert(&history.operations);
    let mut checked = Cow::Borrowed(&*converted);
    if !checked.iter().all(|op| rules.is_for_checker(op)) {
        checked.to_mut().retain(|op| rules.is_for_checker(op));
    }
    let mut found = match checker(&checked) {
        Ok(found) => found,
        Err(failure) => {
            let is_decided = failure.verdict == Verdict::Safety;
            return CheckResult { failures: vec![*failure], is_decided, ..CheckResult::default() };
        }
    };
    let dispute = dispute_of(&mut found, &checked, rules);
    let final_from = context.final_from.or_else(|| final_reads_from(&history.operations, context));
    let allowed = found.decision.found.iter().filter(|anomaly| !anomaly.is_violation);
    let mut result = CheckResult {
        failures: found.failures(rules, final_from, &context.disks),
        further: Vec::new(),
        allowed: allowed.map(FoundAnomaly::of).collect(),
        remarks: found.decision.remarks,
        is_decided: found.decision.conclusion != Conclusion::Undecided,
        dispute,
    };
    result.read_back(&converted, &history.clients, rules, context.completeness);
    result.explain_loss(&converted, &history.clients, rules, context);
    if rules.model() == Some(ModelName::Kv) {
        result.further.extend(WrongScans::of(history).or(&context.wrong_scans).failures(rules));
    }
    if rules.is_linearizable_kv() && result.failures.is_empty() {
        scans::check_atomicity(&checked, &history.clients, rules, &mut result);
    }
    // That the checker is undecided adds nothing if the run ended early, or has a violation anyway.
    if !context.is_complete() || result.further.iter().any(|failure| failure.verdict == Verdict::Safety) {
        result.failures.retain(|failure| failure.verdict != Verdict::Undecided);
    }
    result
}

/// Runs the checker of a workload of Maelstrom or Jepsen.
pub fn check_workload(
    workload: Workload,
    rules: &CheckRules,
    history: &[Operation],
    clients: &ClientNames,
) -> CheckerResult {
    let mut settings = rules.settings();
    settings.clients = clients.clone();
    match workloads::check(workload, history, &settings) {
        Ok(report) => Ok(report.decision().into()),
        Err(error) => Err(rules.malformed(format!("{}: {error}", history[error.operation])).into()),
    }
}

/// Returns the conflicting operations that the HTML report highlights. The checker sees a scan as one read for each
/// key, so if it cites such a read, this also adds a remark that says so to `found`.
fn dispute_of(found: &mut Checked, checked: &[Operation], rules: &CheckRules) -> Option<Dispute> {
    // A history from a file has no report.
    let contradiction = found.contradiction().filter(|_| rules.producer != Producer::File)?;
    if rules.is_linearizable_kv() {
        found.decision.remarks.extend(scans::remark_on_parts(&contradiction.operations, checked));
    }
    // Untyped operations would treat a list as a set, and do not have the values of the user's model.
    if rules.has_own_model()
        || rules.model() == Some(ModelName::AppendList) && found.entries.len() == checked.len()
    {
        return Some(Dispute::new(&found.entries, contradiction));
    }
    Some(Dispute::of_workload(&rules.as_reads_and_writes(checked), contradiction))
}

impl CheckRules {
    fn is_linearizable_kv(&self) -> bool {
        self.model() == Some(ModelName::Kv) && self.claims_linearizability()
    }

    /// Returns whether final reads may lack acknowledged writes in this way, `Lost` or `Diverged`.
    fn tolerates(&self, kind: Kind, completeness: Completeness) -> bool {
        let may_lag = completeness == Completeness::MayLag && !self.forbid.contains(&Kind::Diverged);
        // Fork-linearizability allows a server to show its clients different views forever.
        let may_diverge = may_lag || self.level == Level::ForkLinearizable;
        self.allow.contains(&Kind::Lost)
            || self.allow.contains(&kind)
            || kind == Kind::Diverged && may_diverge
    }

    /// Converts operations to the form that their checker reads. Those that have this form stay as they are.
    pub fn convert<'a>(&self, history: &'a [Operation]) -> Cow<'a, [Operation]> {
        match (self.own_workload(), self.model()) {
            (Some(Workload::Kafka), _) => logs::for_checker(history),
            (_, Some(ModelName::Kv)) => scans::split_by_key(history),
            _ => history.into(),
        }
    }

    /// Fails if the answer to an operation that [`convert`](Self::convert) changes has the wrong form. Returns whether
    /// it is such an operation. The checker validates all others.
    pub fn validate(&self, operation: &Operation) -> Result<bool, String> {
        match (self.own_workload(), self.model()) {
            (Some(Workload::Kafka), _) if logs::has_log_key(operation) => _ = logs::messages(operation)?,
            (_, Some(ModelName::Kv)) if scans::spans_keys(operation) => scans::validate(operation)?,
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn as_reads_and_writes<'a>(&self, converted: &'a [Operation]) -> Cow<'a, [Operation]> {
        let has_logs = self.own_workload() == Some(Workload::Kafka);
        if has_logs { logs::as_sets(converted).into() } else { converted.into() }
    }
}

impl CheckResult {
    /// Compares the final reads of a converted history with its acknowledged writes. What they lack becomes an allowed
    /// anomaly or a further failure, unless the checker has reported it already.
    pub fn read_back(
        &mut self,
        history: &[Operation],
        clients: &ClientNames,
        rules: &CheckRules,
        completeness: Completeness,
    ) {
        if completeness == Completeness::Unfinished {
            return;
        }
        let history = &*rules.as_reads_and_writes(history);
        let Some(due) = rules.due_writes(history) else { return };
        let Some(anomaly) = read_back::find(&due, history, clients) else { return };
        let signature = signature_of(anomaly.kind);
        // The checks of sets call an element lost if the last read lacks it, even if another replica has it.
        if anomaly.kind == Kind::Diverged
            && let Some(lost) =
                self.failures.iter_mut().find(|failure| failure.identity == signature_of(Kind::Lost))
        {
            lost.identity = signature.clone();
        }
        if rules.tolerates(anomaly.kind, completeness) {
            if self.allowed.iter().all(|other| other.kind != anomaly.kind) {
                self.allowed.push(anomaly);
            }
            return;
        }
        self.allowed.retain(|other| other.kind != anomaly.kind);
        if self.failures.iter().chain(&self.further).any(|failure| failure.identity == signature) {
            return;
        }
        self.further.push(rules.not_read_back(anomaly.kind, &anomaly.sentence).identified_as(signature));
        let contradiction = Contradiction::among(anomaly.operations).with_headline_of(&anomaly.sentence);
        self.dispute.get_or_insert_with(|| Dispute::of_workload(history, contradiction));
        self.is_decided = true;
    }

    /// If faults have lost a write, adds its fate to that failure, which then stands for the cycles that a loss causes.
    fn explain_loss(
        &mut self,
        history: &[Operation],
        clients: &ClientNames,
        rules: &CheckRules,
        context: &CheckContext,
    ) {
        let is_violated = self.failures.iter().chain(&self.further).any(|it| it.verdict == Verdict::Safety);
        if !is_violated
            || context.storm_ended_at.is_none()
            || !context.is_complete()
            || rules.allow.contains(&Kind::Lost)
        {
            return;
        }
        let history = &*rules.as_reads_and_writes(history);
        let found = rules.index_writes(history).and_then(|due| read_back::find(&due, history, clients));
        let Some(anomaly) = found.filter(|anomaly| anomaly.kind == Kind::Lost) else { return };
        let plain = signature_of(Kind::Lost);
        if rules.level.isolation().is_some() {
            let cycles =
                Vec::from_iter(self.failures.extract_if(.., |failure| may_be_effect_of_loss(failure)));
            self.further.retain(|failure| failure.identity != plain);
            let mut loss = rules.not_read_back(Kind::Lost, &anomaly.sentence).identified_as(plain.clone());
            if let Some(cycle) = cycles.into_iter().next() {
                loss.violation.witness +=
                    &format!("\nto the checker, this looks like:\n{}", cycle.violation.witness);
                loss.former = Some(cycle.identity);
            }
            self.failures.insert(0, loss);
        }
        let fate = context.disks.fate_of(IndexedOp::of(&history[anomaly.operations[0]]));
        for failure in self.failures.iter_mut().chain(&mut self.further).filter(|it| it.identity == plain) {
            failure.identity = FailureSignature::Anomaly { class: Kind::Lost.to_string(), fate };
        }
    }
}

/// Returns whether a failure is an anomaly of transactions that a lost write can cause. It invents and repeats no value.
fn may_be_effect_of_loss(failure: &Failure) -> bool {
    use Phenomenon::{DirtyUpdate, DuplicateElements, G1a, G1b, GarbageRead, Internal};
    let independent = [GarbageRead, DuplicateElements, DirtyUpdate, G1a, G1b, Internal].map(Phenomenon::name);
    matches!(&failure.identity, FailureSignature::Anomaly { class, .. } if !independent.contains(&class.as_str()))
}

fn signature_of(kind: Kind) -> FailureSignature {
    FailureSignature::Anomaly { class: kind.to_string(), fate: None }
}

/// Returns the time from which reads show the final state. There is none while a client still waits
/// for a final read, since its replica may have what the others lack.
fn final_reads_from(history: &[Operation], context: &CheckContext) -> Option<u64> {
    let finals = || history.iter().filter(|op| op.is_final);
    if let Some(first) = finals().next() {
        let is_last_answered: BTreeMap<u64, bool> =
            finals().map(|read| (read.client, read.answer().is_some())).collect_by_insert();
        let have_all_answered = is_last_answered.into_values().all(|is_answered| is_answered);
        return (context.is_complete() || have_all_answered).then_some(first.call);
    }
    if !context.is_complete() {
        return None;
    }
    // No read is marked as final. Use the end of the storm if a call follows it, or else that of the last write.
    let is_followed = |end: &u64| history.iter().any(|op| op.call >= *end);
    let last_write = history.iter().filter(|op| changes(op)).filter_map(|op| op.returned_at()).max();
    context.storm_ended_at.filter(is_followed).or(last_write.map(|end| end.saturating_add(1)))
}
