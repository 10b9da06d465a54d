//! Histories of operations on objects: linearizability, and weaker levels.

use std::collections::BTreeMap;

use stormglass_checker::consistency;
use stormglass_checker::format::fields::Lines;
use stormglass_checker::format::jsonl::OperationOf;
use stormglass_checker::format::{Format, Imported, Recorded};
use stormglass_checker::models::versioned_kv;
use stormglass_checker::{
    self as checker, Budget, CheckResult, Clock, CollectByInsert, Explainer, Refined, Why,
};
use stormglass_harness::internal::history::IndexedOp;

use super::Level;
use super::announcement::{Announced, announcing};
use super::any_model::Output;
use super::result::{FileResult, Outcome, count};
use super::source::{Content, with_line};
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

impl CheckSpec {
    /// Checks a history against the model of a data type, such as a register or a queue.
    pub(super) fn object(&self, source: Source<'_>, model: AnyModel) -> Result<FileResult, CheckError> {
        let imported = match source.open() {
            Content::Text(input) if self.follow => {
                return self.followed(source, input, self.opened(model, &[])?);
            }
            Content::Text(input) => self.options().read_with(&model.decoder(), source.name(), input)?,
            Content::Objects(objects) => self.options().read_objects(&model.decoder(), objects)?,
        };
        self.imported(source, imported, model)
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
        let model = if has_success { self.opened(model, &recorded.operations)? } else { model };
        let warning =
            super::weakness::warning(&model, &recorded.operations).filter(|_| level.asks_for_time());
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
        if let Some(operations) = &mut drawn {
            page::add_states(operations, &model, &imported, &result.order);
            operations.truncate(number);
        }
        let is_violation = result.outcome == Outcome::Checked(Verdict::Safety);
        if is_violation && let AnyModel::Program(program) = &model {
            program.explain(&mut result, &imported);
        }
        if is_violation
            && self.model == ModelName::Bank
            && self.initial.is_none()
            && result.remarks.is_empty()
        {
            result.remarks.extend(earlier_state::money::<AnyModel>(&imported.history.operations));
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
        if result.outcome == Outcome::Checked(Verdict::Holds) {
            result.remarks.extend(warning.map(str::to_owned));
        }
        result.format = Some(imported.history.format.to_string());
        result.page =
            drawn.map(|operations| self.page(level, imported.history.timed, operations, &imported.nemesis));
        Ok(result)
    }

    /// Runs the linearizability checker. `size` describes the history in the headline of a violation.
    fn search(
        &self,
        model: &AnyModel,
        source: Source<'_>,
        history: &[OperationOf<AnyModel>],
        size: &str,
    ) -> Announced<CheckResult> {
        let program = if let AnyModel::Program(program) = model { Some(program) } else { None };
        // A program answers one question at a time. The number of its answers limits the effort for a
        // counterexample, so it must not depend on a race between threads.
        let threads = if program.is_some() { 1 } else { source.threads() };
        let check = |announce: &dyn Fn(String)| {
            checker::check_announcing(threads, model, history, self.budget(), &|path| {
                if program.is_none_or(|program| program.failure().is_none()) {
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
        let Announced { value: found, is_printed } =
            self.search(model, source, &imported.history.operations, size);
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
        let recorded = &imported.history;
        let history = &recorded.operations;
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
                let clock = if recorded.timed { Clock::Nanoseconds } else { Clock::Events };
                let explainer = Explainer::new(model, history).clock(clock).clients(imported.clients.clone());
                let sentence = explainer.explain(&counterexample);
                FileResult {
                    drawing: Some(explainer.draw(&counterexample, WIDTH)),
                    remarks: self.hints(model, imported, &counterexample),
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
            checker::Verdict::Undecided { explored, why, .. } => {
                FileResult::stopped(file, Level::Linearizable, why, explored)
            }
        };
        FileResult { remark, decided_by, is_announced: is_printed, ..result }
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

fn sequential<M: Lines>(
    model: &M,
    file: &str,
    imported: &File<M>,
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
