//! Checks the in-memory history of a simulated run, and reports the result.

use serde_json::Value as Json;
use stormglass_checker::format::edn::Value;
use stormglass_checker::format::jsonl::Reader;
use stormglass_checker::workloads::{self, Kind, Operation, Workload};
use stormglass_checker::{ClientNames, Model};
use stormglass_harness::internal::cluster::final_reads::Anomaly;
use stormglass_harness::internal::verdict::{Evidence, Gap};
use stormglass_harness::internal::{Contradiction, Failure, Identified};

use super::{
    AnomalyClass, AnyModel, BuiltIn, CheckError, CheckSpec, FileResult, Level, Outcome, Source, Test, Verdict,
};

pub enum Conclusion {
    /// The check found nothing wrong. The run can still fail another check or be undecided.
    NoViolation,
    Undecided {
        why: String,
    },
    Violated {
        /// The most serious class of anomalies.
        class: AnomalyClass,
        identities: Vec<Identified>,
        explanation: String,
    },
}

/// The result of checking the history of a run.
pub struct Report {
    pub conclusion: Conclusion,
    /// Lost writes in a history that has another violation too.
    pub further: Option<Conclusion>,
    /// The anomalies that occurred but are allowed.
    pub allowed: Vec<Anomaly>,
    /// What might explain a violation.
    pub remarks: Vec<String>,
    /// The operations of the conclusion's first violation.
    pub contradiction: Contradiction,
}

impl Report {
    /// Records that the named check has run, and which anomalies it has tolerated.
    pub fn record(&self, check: &str, evidence: &mut Evidence) {
        if !matches!(self.conclusion, Conclusion::Undecided { .. }) {
            evidence.check_ran(check);
        }
        for anomaly in &self.allowed {
            match anomaly.kind {
                Kind::NoRead => evidence.add_gap(Gap::NoRead),
                kind => evidence.note(format!("the history has the allowed anomaly `{kind}`")),
            }
        }
    }
}

impl CheckSpec {
    /// Returns the check's display name, such as "the history (register, linearizable)".
    pub fn title(&self) -> String {
        let subject = self.built_in().map_or_else(|| "model program".to_owned(), BuiltIn::name);
        match self.own_workload() {
            Some(_) => format!("the history ({subject})"),
            None => format!("the history ({subject}, {})", self.level().name()),
        }
    }

    /// Checks a history in the JSON Lines format that `stormglass check` reads and that the clients
    /// in story files print.
    pub fn check_lines(&self, lines: &str) -> Result<Report, CheckError> {
        self.check_source(Source::Run(lines), &Test::default()).map(|result| self.report(result))
    }

    /// Checks already parsed operations. `self` must specify a workload, as it does when created by
    /// [`CheckSpec::of_workload`].
    pub fn check_operations(
        &self,
        history: &[Operation],
        clients: &ClientNames,
    ) -> Result<Report, CheckError> {
        let workload = self.subject.workload.expect("the check is that of a workload");
        let mut settings = self.settings(&Test::default())?;
        settings.clients = clients.clone();
        let found = workloads::check(workload, history, &settings).map_err(|error| {
            let operation = &history[error.operation];
            CheckError::Invalid { line: operation.line, why: format!("{operation}: {error}") }
        })?;
        let result = super::workloads::result(workload, "", &found, history);
        Ok(Report { remarks: found.remarks, ..self.report(result) })
    }

    pub(super) fn report(&self, result: FileResult) -> Report {
        let contradiction = Contradiction {
            operations: result.named_operations(),
            order: result.order,
            culprit: result.counterexample.map(|found| found.culprit),
        };
        let sentence = result.sentence.unwrap_or_default();
        let conclusion = match result.outcome {
            Outcome::Checked(Verdict::Holds) => Conclusion::NoViolation,
            Outcome::Checked(Verdict::Safety) => Conclusion::Violated {
                class: result.classes.first().copied().unwrap_or(AnomalyClass::Level(self.level())),
                identities: AnomalyClass::identities(&result.classes),
                explanation: match result.lost_writes {
                    None => sentence,
                    Some(lost) => format!("{lost}\n{sentence}"),
                },
            },
            _ => Conclusion::Undecided { why: sentence },
        };
        let allowed = result.allowed.into_iter().map(|it| Anomaly {
            kind: it.kind,
            cases: it.values.len(),
            sentence: it.sentence,
            operations: it.operations,
        });
        Report {
            conclusion,
            further: None,
            allowed: allowed.collect(),
            remarks: result.remarks,
            contradiction,
        }
    }

    /// Splits the failure of a history that is not linearizable as [`Failure::by_symptom`] does.
    pub fn by_symptom(&self, failure: Failure, lines: &str, final_from: Option<u64>) -> Vec<Failure> {
        let split = |model: AnyModel| {
            let mut file = self.options().read_with(&model.decoder(), "", lines.as_bytes()).ok()?;
            if let Some(state) = self.initial.as_ref().filter(|_| !self.model.has_own_state()) {
                super::initial::add(
                    state,
                    &model,
                    self.model,
                    &mut file.history.operations,
                    &mut file.clients,
                )
                .ok()?;
            }
            Some(failure.clone().by_symptom(&model, &file.history.operations, final_from))
        };
        self.object_model().and_then(split).unwrap_or_else(|| vec![failure])
    }

    /// Describes the operation in a JSON line, as the built-in model formats it. Returns `None` if
    /// the check has no built-in object model.
    pub fn describe_line(&self, line: impl FnOnce() -> String) -> Result<Option<String>, CheckError> {
        let Some(model) = self.object_model() else { return Ok(None) };
        let line = line();
        let mut reader = Reader::<AnyModel, _>::new("", line.as_bytes()).ignoring(&self.ignore_fields);
        let operation = reader.next_with(&model.decoder()).transpose()?;
        Ok(operation.map(|operation| model.describe(&operation.input, operation.output()).to_string()))
    }

    /// Returns what the check demands, such as "the history is linearizable".
    pub fn claim(&self) -> String {
        match self.own_workload() {
            Some(workload) => format!("the history satisfies {workload}"),
            None => format!("the history is {}", self.level().adjective()),
        }
    }

    /// Returns the opposite of the [`claim`](Self::claim).
    pub fn negated_claim(&self) -> String {
        match self.own_workload() {
            Some(workload) => format!("the history violates {workload}"),
            None => format!("the history is not {}", self.level().adjective()),
        }
    }

    /// Returns whether the check treats the end of a history as the final state. Such a check could reject a
    /// prefix of a valid history.
    pub fn needs_complete_history(&self) -> bool {
        match self.own_workload() {
            None => self.level() == Level::Convergence,
            Some(Workload::Bank | Workload::Counter | Workload::LongFork | Workload::UniqueIds) => false,
            Some(Workload::Echo) => self.rules.forbid.contains(&Kind::Unanswered),
            Some(_) => true,
        }
    }

    /// Returns whether the lines of the history may mark final reads.
    pub fn takes_final_marks(&self) -> bool {
        self.own_workload().is_some()
    }
}

/// Converts a JSON value to the EDN value type that an [`Operation`] stores.
pub fn edn(json: &Json) -> Value {
    match json {
        Json::Null => Value::Nil,
        Json::Bool(value) => Value::Bool(*value),
        Json::Number(number) => number.as_i64().map_or_else(|| Value::Number(number.to_string()), Value::Int),
        Json::String(text) => Value::Text(text.clone()),
        Json::Array(items) => Value::List(items.iter().map(edn).collect()),
        Json::Object(fields) => {
            Value::Map(fields.iter().map(|(key, value)| (Value::Text(key.clone()), edn(value))).collect())
        }
    }
}
