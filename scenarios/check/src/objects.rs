//! Histories of operations on objects: linearizability, and weaker levels.

use std::cell::Cell;
use std::collections::BTreeMap;

use stormglass_checker::consistency;
use stormglass_checker::format::fields::Lines;
use stormglass_checker::format::jsonl::OperationOf;
use stormglass_checker::format::{Format, Imported, Recorded};
use stormglass_checker::models::versioned_kv;
use stormglass_checker::{
    self as checker, Budget, CheckResult, Clock, CollectByInsert, Explainer, Progress, Refined, Why,
};
use stormglass_harness::internal::Remark;
use stormglass_harness::internal::history::IndexedOp;

use super::Level;
use super::announcement::{Announced, announcing};
use super::any_model::Output;
use super::failed_write::{self, CommentedFailure, Failure};
use super::result::{FileResult, Outcome, count};
use super::source::{Content, with_line};
use super::stage::{OpenKeys, Stage};
use super::supervisor::{Message, tell};
use super::weakness::Weakness;
use super::{
    AnyModel, CheckError, CheckSpec, FailedCas, ModelName, Source, Verdict, convergence, earlier_state,
    hints, initial, page, sessions,
};

/// The columns of the output, after its indentation.
pub(super) const WIDTH: usize = 98;

/// The most operations that a sentence names.
pub(super) const NAMED: usize = 12;

/// Bytes that the search for a sequential order may remember, if `--memory` is not given.
const MEMORY: u64 = 1 << 30;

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
        let imported = match source.open() {
            Content::Text(input) if self.follow => {
                return self.followed(source, input, self.opened(model, &[])?);
            }
            Content::Text(input) => {
                self.options().read_with(&model.decoder(), source.name(), input, Some(&mut failures))?
            }
            Content::Objects(objects) => self.options().read_objects(&model.decoder(), objects)?,
        };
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
        self.name_clients(&mut imported.clients);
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
        // Checks change the times.
        let mut drawn = self.wants_page.then(|| page::operations(&model, &imported));
        let refined = checker::refine(&mut imported.history.operations);
        let coarse = refined.coarse;
        let mut result = match level {
            _ if !has_success => FileResult::without_success(file, level, "operation"),
            Level::Sequential => sequential(&model, file, &imported, self.budget(), self.memory),
            Level::Convergence => convergence::check(file, &imported),
            Level::ForkLinearizable => sessions::forks(&model, file, &imported, self.budget()),
            _ if !level.guarantees().is_empty() => sessions::check(&model, file, level, &imported),
            _ => self.linearizable(&model, source, &mut imported, refined, &size),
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
        if level.asks_for_time() {
            result.warn_of_coarse_times(coarse);
        }
        // The operations that make the initial state are not in the file.
        result.order.retain(|index| *index < number);
        result.contradiction.retain(|index| *index < number);
        result.lines.retain(|line| *line > 0);
        result.remark = format!("{size}{}", result.remark);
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
        if let AnyModel::Program(program) = model {
            program.explain(result, imported);
        }
        if let Some(hint) = failed_write::hint(model, imported, failures, result) {
            result.remarks.push(hint);
        } else if let Some(counterexample) = &result.counterexample {
            result.remarks.splice(0..0, self.hints(model, imported, counterexample));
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

    /// Checks with the refined times, and explains with those of the file.
    fn linearizable(
        &self,
        model: &AnyModel,
        source: Source<'_>,
        imported: &mut File<AnyModel>,
        refined: Refined,
        size: &str,
    ) -> FileResult {
        let file = source.name();
        let open = Cell::new(None);
        let Announced { value: found, is_printed } =
            self.search(model, source, &imported.history.operations, size, &open);
        if found.verdict.is_linearizable() {
            tell(&Message::Reached(Stage::Checking));
        }
        let in_client_order = match &found.verdict {
            checker::Verdict::Linearizable { witness } if refined.coarse > 0 => {
                Some(checker::check_client_order(
                    model,
                    &imported.history.operations,
                    witness.clone(),
                    self.budget(),
                ))
            }
            _ => None,
        };
        refined.restore(&mut imported.history.operations);
        let decided_by = decided_by(&found);
        let remark = match decided_by.values().sum() {
            keys @ 2_usize.. if found.verdict.is_linearizable() && !self.is_verbose => {
                format!(", {keys} keys")
            }
            _ => self.if_verbose(format!(", {found}")),
        };
        let result = match found.verdict {
            checker::Verdict::Linearizable { witness, .. } => {
                match in_client_order {
                    Some(checker::Verdict::Linearizable { witness }) => FileResult {
                        keeps_client_order: true,
                        ..FileResult::holds(file, Level::Linearizable, witness)
                    },
                    Some(checker::Verdict::NotLinearizable(found)) => {
                        return against_client_order(model, file, imported, *found);
                    }
                    Some(checker::Verdict::Undecided { explored, why }) => {
                        let remarks = vec!["times are equal, so an order that keeps that of each client had to be searched for".to_owned()];
                        return FileResult {
                            remarks,
                            ..FileResult::stopped(file, Level::Linearizable, why, explored)
                        };
                    }
                    None => FileResult::holds(file, Level::Linearizable, witness),
                }
            }
            checker::Verdict::NotLinearizable(counterexample) => {
                self.not_linearizable(model, file, imported, counterexample)
            }
            checker::Verdict::Undecided { explored, why, .. } => {
                let mut result = FileResult::stopped(file, Level::Linearizable, why, explored);
                if let Some(keys) = open.take() {
                    keys.add_to(&mut result);
                    let history = &imported.history.operations;
                    result.remarks.extend(hints::easier(model, history, result.key.as_deref()));
                }
                result
            }
        };
        FileResult { remark, decided_by, is_announced: is_printed, ..result }
    }

    fn not_linearizable(
        &self,
        model: &AnyModel,
        file: &str,
        imported: &File<AnyModel>,
        counterexample: Box<checker::Counterexample>,
    ) -> FileResult {
        let recorded = &imported.history;
        let history = &recorded.operations;
        let clock = if recorded.timed { Clock::Nanoseconds } else { Clock::Events };
        let explainer = Explainer::new(model, history).clock(clock).clients(imported.clients.clone());
        let sentence = explainer.explain(&counterexample);
        FileResult {
            drawing: Some(explainer.draw(&counterexample, WIDTH)),
            lost_writes: checker::describe_lost_writes(model, history, counterexample.culprit),
            counterexample: Some(counterexample.clone()),
            entries: IndexedOp::all_of(model, if self.has_final_reads { history } else { &[] }),
            key: counterexample.key,
            minimal: Some(counterexample.minimal),
            lines: counterexample.operations.iter().map(|index| recorded.lines[*index]).collect(),
            contradiction: counterexample.operations,
            order: counterexample.explained,
            ..FileResult::violated(file, Level::Linearizable, sentence)
        }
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

/// Returns the violation of a history that only equal times make look linearizable.
fn against_client_order<M: Lines>(
    model: &M,
    file: &str,
    imported: &File<M>,
    found: checker::Counterexample,
) -> FileResult {
    let recorded = &imported.history;
    let explainer = Explainer::new(model, &recorded.operations).clients(imported.clients.clone());
    let lines: Vec<u64> = found.operations.iter().map(|index| recorded.lines[*index]).collect();
    let names = found.operations.iter().zip(&lines).take(NAMED);
    let names: Vec<String> = names.map(|(index, line)| with_line(explainer.name(*index), *line)).collect();
    let more = if lines.len() > NAMED { " and more" } else { "" };
    let sentence = format!(
        "these operations contradict the order in which their clients called them: {}{more}",
        names.join(", ")
    );
    FileResult {
        decided_by: BTreeMap::from([(checker::Path::Search.to_string(), 1)]),
        key: found.key,
        minimal: Some(found.minimal),
        lines,
        contradiction: found.operations,
        order: found.explained,
        ..FileResult::violated(file, Level::Linearizable, sentence)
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

fn decided_by(found: &CheckResult) -> BTreeMap<String, usize> {
    match found.refuted_by {
        Some(path) => BTreeMap::from([(path.to_string(), 1)]),
        None => found.decided_by.iter().map(|(path, keys)| (path.to_string(), *keys)).collect_by_insert(),
    }
}

fn sequential(
    model: &AnyModel,
    file: &str,
    imported: &File<AnyModel>,
    mut budget: Budget,
    memory: Option<u64>,
) -> FileResult {
    let recorded = &imported.history;
    let history = &recorded.operations;
    if memory.is_none() {
        budget.memo = usize::try_from(MEMORY / Budget::ENTRY).unwrap_or(usize::MAX);
    }
    match consistency::sequential(model, history, budget) {
        consistency::Verdict::Holds { order } => FileResult::holds(file, Level::Sequential, order),
        consistency::Verdict::Violated { explained, waiting } => {
            report_violation(model, None);
            let explainer = Explainer::new(model, history).clients(imported.clients.clone());
            let next = waiting.iter().take(3);
            let next = next.map(|index| with_line(explainer.name(*index), recorded.lines[*index]));
            let next = next.collect::<Vec<_>>().join(" or ");
            let more = match waiting.len().saturating_sub(3) {
                0 => String::new(),
                more => format!(" or {more} more"),
            };
            let sentence = format!(
                "no order explains all operations and keeps the order of each client\n\
                 Longest consistent prefix: {}. It cannot continue with {next}{more}.",
                count("operation", explained.len(), 0)
            );
            FileResult {
                order: explained,
                focus: waiting,
                ..FileResult::violated(file, Level::Sequential, sentence)
            }
        }
        consistency::Verdict::Undecided { why: Why::Overlapping { operations }, .. } => {
            let lines = operations.map(|index| recorded.lines[index]);
            FileResult::undecided(file, Level::Sequential, sessions::overlapping(lines))
        }
        consistency::Verdict::Undecided { explored, why } => {
            FileResult::stopped(file, Level::Sequential, why, explored)
        }
    }
}
