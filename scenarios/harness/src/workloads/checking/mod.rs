//! The path of every history, from the calls of clients to failures.
//!
//! ```text
//! front end ► Recorder ► check(operations, CheckRules, CheckContext) ► failures, notes, dispute
//!                 └► export ► `stormglass check` ┘
//! ```
//!
//! [`check`] converts the operations as their [workload](crate::workloads) requires, and hands them to a checker, which
//! is a callback: `checkers` has those of Rust tests, and the crate `stormglass-check` has all others.

mod checkers;
pub(crate) mod export;
pub(crate) mod scans;

use std::borrow::Cow;
use std::collections::BTreeMap;

use stormglass_checker::workloads::{Kind, Operation, Workload};
use stormglass_checker::{ClientNames, CollectByInsert};

pub use self::checkers::{decide, describe_anomaly};
pub use self::export::HistoryNote;
use self::scans::WrongScans;
use super::logs;
use crate::history::dispute::{Contradiction, Dispute};
use crate::history::{
    CheckRules, CheckVerdict, Decision, FoundAnomaly, Level, ModelName, Producer, Recorder, changes,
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
    /// The time from which reads show the final state, even if some have no answer. If `None`, it is inferred from the
    /// history.
    pub(crate) final_from: Option<u64>,
    /// The mistakes of scans that an exported history notes in its header, since it stores each scan as single gets.
    pub(crate) wrong_scans: WrongScans,
}

impl From<Completeness> for CheckContext {
    fn from(completeness: Completeness) -> Self {
        Self { completeness, ..Self::default() }
    }
}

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

/// Checks a history. `checker` gets its operations in the form that it reads.
pub fn check(
    history: &Recorder,
    rules: &CheckRules,
    circumstances: &CheckContext,
    checker: &mut dyn FnMut(&[Operation]) -> Decision,
) -> CheckResult {
    let is_complete = circumstances.completeness != Completeness::Unfinished;
    if rules.needs_complete_history() && !is_complete {
        return CheckResult::default();
    }
    let converted = rules.convert(&history.operations);
    let mut checked = Cow::Borrowed(&*converted);
    if !checked.iter().all(|op| rules.checks(op)) {
        checked.to_mut().retain(|op| rules.checks(op));
    }
    let mut decision = checker(&checked);
    let has_scans = rules.model() == Some(ModelName::Kv) && rules.claims_linearizability();
    // The dispute is what a run's report shows of a violation. A history from a file has no such report.
    let mut dispute = None;
    if let CheckVerdict::Violated(witness) = &decision.conclusion
        && rules.producer != Producer::File
    {
        let named = std::mem::take(&mut decision.contradiction).described_by(witness);
        if has_scans {
            decision.remarks.extend(scans::remark_on_parts(&named.operations, &checked));
        }
        // Untyped operations would treat a list as a set, so use the model's view of them, which keeps the order.
        let is_list = rules.model() == Some(ModelName::AppendList) && decision.entries.len() == checked.len();
        dispute = Some(match is_list {
            true => Dispute::new(&decision.entries, named),
            false => Dispute::of_workload(&rules.as_reads_and_writes(&checked), named),
        });
    }
    // `Failed` is a failure in the checker's own words, such as that of an invalid operation.
    let is_unusable = matches!(decision.conclusion, CheckVerdict::Failed(_));
    let final_from =
        circumstances.final_from.or_else(|| final_reads_from(&history.operations, circumstances));
    let mut assessment = CheckResult { dispute, ..CheckResult::of(decision, rules, final_from) };
    if is_unusable {
        return assessment;
    }
    assessment.read_back(&converted, &history.clients, rules, circumstances.completeness);
    if rules.model() == Some(ModelName::Kv) {
        assessment.further.extend(WrongScans::of(history).or(&circumstances.wrong_scans).failures(rules));
    }
    if has_scans && assessment.failures.is_empty() {
        scans::check_atomicity(&checked, &history.clients, rules, &mut assessment);
    }
    // That the checker is undecided adds nothing if the run ended early, or has a violation anyway.
    if !is_complete || assessment.further.iter().any(|failure| failure.verdict == Verdict::Safety) {
        assessment.failures.retain(|failure| failure.verdict != Verdict::Undecided);
    }
    assessment
}

impl CheckRules {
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
            (Some(Workload::Kafka), _) if logs::names_its_log(operation) => _ = logs::messages(operation)?,
            (_, Some(ModelName::Kv)) if scans::spans_keys(operation) => scans::validate(operation)?,
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn as_reads_and_writes<'a>(&self, converted: &'a [Operation]) -> Cow<'a, [Operation]> {
        if self.own_workload() == Some(Workload::Kafka) {
            logs::as_sets(converted).into()
        } else {
            converted.into()
        }
    }
}

impl CheckResult {
    fn of(decision: Decision, rules: &CheckRules, final_from: Option<u64>) -> Self {
        let mut failures = decision.failures(rules, final_from);
        if rules.producer == Producer::StoryFile {
            // Older findings and known failures have a read of a refused write as `unexpected`.
            for failure in
                failures.iter_mut().filter(|failure| failure.identity == identity_of(Kind::AbortedRead))
            {
                failure.former = Some(identity_of(Kind::Unexpected));
            }
        }
        let Decision { allowed, remarks, .. } = decision;
        let is_decided = failures.iter().all(|failure| failure.verdict == Verdict::Safety);
        Self { failures, further: Vec::new(), allowed, remarks, is_decided, dispute: None }
    }

    /// Compares the final reads of a converted history with its acknowledged writes.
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
        let Some(anomaly) = rules.due_writes(history).and_then(|due| read_back::find(&due, history, clients))
        else {
            return;
        };
        let [lost, found] = [Kind::Lost, anomaly.kind].map(identity_of);
        // The checks of sets call an element lost if the last read lacks it, even if another replica has it.
        if let Some(coarse) =
            self.failures.iter_mut().find(|failure| failure.identity == lost && found != lost)
        {
            *coarse = coarse.clone().refined(found.clone());
        }
        // Fork-linearizability allows a server to show its clients different views forever.
        let may_differ = completeness == Completeness::MayLag && !rules.forbid.contains(&Kind::Diverged)
            || rules.level == Level::ForkLinearizable;
        let is_allowed = rules.allow.iter().any(|kind| [Kind::Lost, anomaly.kind].contains(kind))
            || anomaly.kind == Kind::Diverged && may_differ;
        if is_allowed {
            let is_new = self.allowed.iter().all(|other| other.kind != anomaly.kind);
            self.allowed.extend(is_new.then_some(anomaly));
            return;
        }
        self.allowed.retain(|other| other.kind != anomaly.kind);
        if self.failures.iter().chain(&self.further).all(|failure| failure.identity != found) {
            let mut failure = rules.not_read_back(anomaly.kind, &anomaly.sentence).identified_as(found);
            if anomaly.kind == Kind::Diverged && rules.producer != Producer::RustTest {
                // Earlier versions reported only the checker's violation, so files of known failures list only that.
                let violation = self.failures.iter().find(|failure| failure.verdict == Verdict::Safety);
                failure.former =
                    violation.map(|failure| failure.former.as_ref().unwrap_or(&failure.identity).clone());
            }
            self.further.push(failure);
            self.dispute.get_or_insert_with(|| {
                Dispute::of_workload(
                    history,
                    Contradiction::among(anomaly.operations).described_by(&anomaly.sentence),
                )
            });
            self.is_decided = true;
        }
    }
}

fn identity_of(kind: Kind) -> FailureSignature {
    FailureSignature::Anomaly { class: kind.to_string() }
}

/// Returns the time from which reads show the final state. There is none while a client still waits
/// for a final read, since its replica may have what the others lack.
fn final_reads_from(history: &[Operation], circumstances: &CheckContext) -> Option<u64> {
    let is_complete = circumstances.completeness != Completeness::Unfinished;
    let mut reads = history.iter().filter(|op| op.is_final);
    let is_answered: BTreeMap<u64, bool> =
        reads.clone().map(|read| (read.client, read.answer().is_some())).collect_by_insert();
    match reads.next() {
        Some(first) => {
            (is_complete || is_answered.into_values().all(|answered| answered)).then_some(first.call)
        }
        // No read is marked as final. Use the end of the storm if a call follows it, or else that of the last write.
        None if is_complete => {
            let is_followed = |end: &u64| history.iter().any(|op| op.call >= *end);
            let last_write = history.iter().filter(|op| changes(op)).filter_map(|op| op.returned_at()).max();
            circumstances.storm_ended_at.filter(is_followed).or(last_write.map(|end| end.saturating_add(1)))
        }
        None => None,
    }
}
