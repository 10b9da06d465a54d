//! Histories of operations on objects: linearizability, and weaker levels.

use std::cell::Cell;
use std::collections::BTreeMap;

use stormglass_checker::decide::{Conclusion, Consistency, Decider, count};
use stormglass_checker::format::jsonl::OperationOf;
use stormglass_checker::format::{Format, Imported, Recorded};
use stormglass_checker::models::versioned_kv;
use stormglass_checker::{self as checker, CheckResult, CollectByInsert, Progress};
use stormglass_harness::internal::Remark;
use stormglass_harness::internal::history::IndexedOp;

use super::Level;
use super::announcement::{Announced, announcing};
use super::any_model::Output;
use super::failed_write::{self, CommentedFailure, Failure};
use super::result::{FileResult, Outcome};
use super::source::Content;
use super::stage::{OpenKeys, Stage};
use super::supervisor::{Message, tell};
use super::weakness::Weakness;
use super::{
    AnyModel, CheckError, CheckSpec, FailedCas, ModelName, Source, Verdict, earlier_state, hints, initial,
    page,
};

/// The columns of the output, after its indentation.
pub(super) const WIDTH: usize = 98;

/// A file of operations that was read.
pub(super) type File<M> = Imported<Recorded<M>>;

/// Tells the supervisor of a violation, which then counts even if its explanation is stopped.
fn report_violation(model: &AnyModel, key: Option<String>) {
    // A program that has failed seems to refuse every operation.
    if !matches!(model, AnyModel::Program(program) if program.failure().is_some()) {
        tell(&Message::Reached(Stage::Explaining { key }));
    }
}

impl CheckSpec {
    /// Checks a history against the model of a data type, such as a register or a queue.
    pub(super) fn object(&self, source: Source<'_>, model: AnyModel) -> Result<FileResult, CheckError> {
        let mut failures = Vec::new();
        let mut imported = match source.open() {
            Content::Text(input) if self.follow => {
                return self.followed(source, input, self.opened(model, &[])?);
            }
            Content::Text(input) => {
                self.options().read_with(&model.decoder(), source.name(), input, Some(&mut failures))?
            }
            Content::Objects(objects) => self.options().read_objects(&model.decoder(), objects)?,
        };
        source.locate(&mut imported.history.lines, &mut imported.clients);
        for CommentedFailure { line, object } in &self.commented_failures {
            let operation = self.options().read_object(&model.decoder(), object.clone()).ok().flatten();
            failures.extend(operation.map(|operation| Failure::new(operation, *line)));
        }
        self.imported(source, imported, model, &failures)
    }

    /// Sets the initial balances if the model is a bank. Returns other models unchanged.
    fn opened(&self, model: AnyModel, history: &[OperationOf<AnyModel>]) -> Result<AnyModel, CheckError> {
        match model {
            AnyModel::Bank(_) => {
                initial::bank(self.initial.as_ref(), history).map(AnyModel::Bank).map_err(CheckError::Initial)
            }
            model => Ok(model),
        }
    }

    /// Checks a history that was read.
    pub(super) fn imported(
        &self,
        source: Source<'_>,
        mut imported: File<AnyModel>,
        model: AnyModel,
        failures: &[Failure],
    ) -> Result<FileResult, CheckError> {
        let file = source.name();
        let level = self.level();
        let recorded = &mut imported.history;
        source.hide_lines(&mut recorded.lines);
        let number = recorded.operations.len();
        let unknown = recorded.operations.iter().filter(|operation| operation.returned.is_none()).count();
        let is_unknown =
            |output| matches!(output, None | Some(&Output::VersionedKv(versioned_kv::Output::Maybe)));
        if number == 0 && !imported.has_events {
            return Err(CheckError::Empty(nothing(recorded.format)));
        }
        let has_success = !recorded.operations.iter().all(|operation| is_unknown(operation.output()));
        let size = count("operation", number, unknown);
        self.report_read(number, unknown, &size);
        let model = if has_success { self.opened(model, &recorded.operations)? } else { model };
        let weakness = Weakness::of(&model, &recorded.operations, level.asks_for_time());
        if let Some(state) = self.initial.as_ref().filter(|_| has_success && !self.model.has_own_state()) {
            initial::add(state, &model, self.model, &mut recorded.operations, &mut imported.clients)
                .map_err(CheckError::Initial)?;
            recorded.lines.resize(recorded.operations.len(), 0);
        }
        let mut drawn = self.wants_page.then(|| page::operations(&model, &imported));
        let mut result = match level.consistency().expect("the level was validated") {
            _ if !has_success => FileResult::without_success(file, level, "operation"),
            Consistency::Linearizable => self.linearizable(&model, source, &mut imported, &size),
            weaker => {
                let Recorded { operations, lines, timed, .. } = &mut imported.history;
                let on_violation = &|| report_violation(&model, None);
                let decider = Decider { on_violation, ..self.decider(&imported.clients, lines, *timed) };
                FileResult::of(file, level, decider.decide(&model, operations, weaker))
            }
        };
        let is_violation = result.outcome == Outcome::Checked(Verdict::Safety);
        if is_violation {
            report_violation(&model, result.key.clone());
        }
        if let Some(operations) = &mut drawn {
            page::add_states(operations, &model, &imported, &result.order);
            operations.truncate(number);
        }
        if is_violation {
            self.explain(&mut result, &model, &imported, failures);
        }
        result.warn_of_coarse_times();
        // The operations that make the initial state are not in the file.
        result.order.retain(|index| *index < number);
        result.contradiction.retain(|index| *index < number);
        result.lines.retain(|line| *line > 0);
        result.remark = format!("{size}{}", result.detail);
        (result.operations, result.unknown_outcomes) = (number, unknown);
        result.remarks.extend(imported.remarks);
        result.missing_evidence = weakness.as_ref().and_then(Weakness::missing_evidence).map(str::to_owned);
        if let (Some(Weakness::AllOverlap), Outcome::Checked(Verdict::Holds)) = (weakness, result.outcome) {
            result.remarks.push(format!("warning: {}", Remark::AllOverlap));
        }
        result.format = Some(imported.history.format.to_string());
        result.page =
            drawn.map(|operations| self.page(level, imported.history.timed, operations, &imported.nemesis));
        Ok(result)
    }

    /// Adds what else might explain a violation.
    fn explain(
        &self,
        result: &mut FileResult,
        model: &AnyModel,
        imported: &File<AnyModel>,
        failures: &[Failure],
    ) {
        if let Some(found) = &result.decision.counterexample {
            let Recorded { operations, lines, timed, .. } = &imported.history;
            result.drawing = Some(
                self.decider(&imported.clients, lines, *timed)
                    .explainer(model, operations)
                    .draw(found, WIDTH),
            );
            result.entries = IndexedOp::all_of(model, if self.has_final_reads { operations } else { &[] });
        }
        if let AnyModel::Program(program) = model {
            program.explain(result, imported);
        }
        if let Some(hint) = failed_write::hint(model, imported, failures, result) {
            result.remarks.push(hint);
        } else if let Some(counterexample) = &result.decision.counterexample {
            result.decision.remarks.splice(0..0, self.hints(model, imported, counterexample));
        }
        if self.model == ModelName::Bank && self.initial.is_none() && result.remarks.is_empty() {
            result.remarks.extend(earlier_state::money::<AnyModel>(&imported.history.operations));
        }
    }

    /// Runs the linearizability checker. `size` describes the history in the headline of a violation, and `open`
    /// receives the keys without a verdict.
    fn search(
        &self,
        model: &AnyModel,
        source: Source<'_>,
        history: &[OperationOf<AnyModel>],
        size: &str,
        open: &Cell<Option<OpenKeys>>,
    ) -> Announced<CheckResult> {
        let program = if let AnyModel::Program(program) = model { Some(program) } else { None };
        // A program answers one question at a time. The number of its answers limits the effort for a
        // counterexample, so it must not depend on a race between threads.
        let threads = if program.is_some() { 1 } else { source.threads() };
        let mut budget = self.budget();
        if self.has_deadline && self.budget.is_none() {
            budget.states = u64::MAX;
        }
        let check = |announce: &dyn Fn(String)| {
            checker::check_announcing(threads, model, history, budget, &|progress| match progress {
                Progress::Open { key, operations, others } => {
                    let keys = OpenKeys { hardest: key.map(str::to_owned), operations, others };
                    tell(&Message::Reached(Stage::Searching(keys.clone())));
                    open.set(Some(keys));
                }
                Progress::Refuted { .. } if program.is_some_and(|program| program.failure().is_some()) => {}
                Progress::Refuted { key, path } => {
                    tell(&Message::Reached(Stage::Explaining { key: key.map(str::to_owned) }));
                    let violated = FileResult::violated(source.name(), Level::Linearizable, String::new());
                    announce(
                        FileResult {
                            remark: format!("{size}{}", self.if_verbose(format!(", refuted by {path}"))),
                            ..violated
                        }
                        .text(),
                    );
                }
            })
        };
        match self.announces && program.is_some() {
            true => announcing(check),
            false => Announced { value: check(&drop), is_printed: false },
        }
    }

    /// Decides linearizability, and adds to the result how the search went.
    fn linearizable(
        &self,
        model: &AnyModel,
        source: Source<'_>,
        imported: &mut File<AnyModel>,
        size: &str,
    ) -> FileResult {
        let Recorded { operations, lines, timed, .. } = &mut imported.history;
        let open = Cell::new(None);
        let (mut decided_by, mut detail, mut is_announced) = Default::default();
        let decider = self.decider(&imported.clients, lines, *timed);
        let mut decision = decider.linearizable_by(model, operations, |history| {
            let Announced { value: found, is_printed } = self.search(model, source, history, size, &open);
            if found.verdict.is_linearizable() {
                tell(&Message::Reached(Stage::Checking));
                open.take();
            }
            (decided_by, is_announced) = (algorithms(&found), is_printed);
            detail = match found.decided_by.values().sum() {
                keys @ 2_usize.. if found.verdict.is_linearizable() && !self.is_verbose => {
                    format!(", {keys} keys")
                }
                _ => self.if_verbose(format!(", {found}")),
            };
            found.verdict
        });
        if decision.conclusion == Conclusion::Violated && decision.counterexample.is_none() {
            // Only the further search for the order of each client has found it.
            decided_by = BTreeMap::from([(checker::Path::Search.to_string(), 1)]);
        } else {
            decision.detail = detail;
        }
        let mut result = FileResult {
            decided_by,
            is_announced,
            ..FileResult::of(source.name(), Level::Linearizable, decision)
        };
        if let Some(keys) = open.take().filter(|_| result.conclusion == Conclusion::Undecided) {
            keys.add_to(&mut result);
            let easier = hints::easier(model, operations, result.key.as_deref());
            result.remarks.extend(easier);
        }
        result
    }

    fn if_verbose(&self, text: String) -> String {
        if self.is_verbose { text } else { String::new() }
    }

    /// Names what else might explain a violation.
    fn hints(
        &self,
        model: &AnyModel,
        imported: &File<AnyModel>,
        counterexample: &checker::Counterexample,
    ) -> Vec<String> {
        let mut hints = Vec::new();
        if self.failed_cas == FailedCas::Compared {
            hints.extend(hints::failed_cas(imported, counterexample));
        }
        if !self.missing_is_empty {
            hints.extend(hints::missing_is_empty(model, &imported.history.operations, counterexample));
        }
        if self.initial.is_none() && hints.is_empty() {
            hints.extend(earlier_state::hint(model, self.model, imported, counterexample));
        }
        hints
    }
}

/// Explains why there is nothing to check: a verdict would hide that nothing was recorded.
fn nothing(format: Format) -> String {
    let what = match format {
        Format::Jsonl => "one operation per line",
        _ => "the events of operations",
    };
    format!("expected {what}; there is no operation in it")
}

fn algorithms(found: &CheckResult) -> BTreeMap<String, usize> {
    match found.refuted_by {
        Some(path) => BTreeMap::from([(path.to_string(), 1)]),
        None => found.decided_by.iter().map(|(path, keys)| (path.to_string(), *keys)).collect_by_insert(),
    }
}
