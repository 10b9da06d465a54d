//! `--html`: the HTML report of a checked history.

use std::collections::BTreeMap;

use stormglass_checker::decide::{DescribedAnomaly, in_words};
use stormglass_checker::format::Imported;
use stormglass_checker::format::events::NemesisEvent;
use stormglass_checker::format::fields::Lines;
use stormglass_checker::transactions::Recorded;
use stormglass_checker::{ClientNames, Next, workloads};
use stormglass_harness::internal::{HistoryPage, Operation, circle, cut, printable};

use super::Level;
use super::objects::File;
use super::result::{FileResult, Outcome};
use super::{CheckSpec, Verdict};

/// Converts a history file's operations to the form that the HTML report draws.
pub(super) fn operations<M: Lines>(model: &M, file: &File<M>) -> Vec<Operation> {
    let operation =
        |(operation, line): (&stormglass_checker::Operation<M::Input, M::Output>, &u64)| Operation {
            client: file.clients.show(operation.client),
            call: operation.call,
            returned: operation.returned_at(),
            text: model.describe(&operation.input, operation.output()).to_string(),
            line: *line,
            state: None,
        };
    file.history.operations.iter().zip(&file.history.lines).map(operation).collect()
}

/// Converts a history file's transactions to the form that the HTML report draws.
pub(super) fn transactions(file: &Imported<Recorded>) -> Vec<Operation> {
    let transaction =
        |(number, transaction): (usize, &stormglass_checker::transactions::Transaction)| Operation {
            client: file.clients.show(transaction.client),
            call: transaction.call,
            returned: transaction.returned,
            text: format!("T{number} {}", in_words(transaction)),
            line: file.history.lines[number],
            state: None,
        };
    file.history.transactions.iter().enumerate().map(transaction).collect()
}

/// Converts a workload's operations to the form that the HTML report draws.
pub(super) fn of_workload(history: &[workloads::Operation], clients: &ClientNames) -> Vec<Operation> {
    let operation = |operation: &workloads::Operation| Operation {
        client: clients.show(operation.client),
        call: operation.call,
        returned: operation.returned_at(),
        text: operation.to_string(),
        line: operation.line,
        state: None,
    };
    history.iter().map(operation).collect()
}

/// The most operations of one key whose states are shown, the most possible states after one, and their longest text.
const MAX_STEPS: usize = 20_000;
const MAX_STATES: usize = 8;
const MAX_CHARS: usize = 160;

/// Adds the states after the operations, in the order that explains them.
pub(super) fn add_states<M: Lines>(operations: &mut [Operation], model: &M, file: &File<M>, order: &[usize]) {
    let history = &file.history.operations;
    let mut keys: BTreeMap<_, Vec<usize>> = BTreeMap::new();
    for index in order {
        keys.entry(model.key(&history[*index].input)).or_default().push(*index);
    }
    for (key, order) in keys {
        let mut states = vec![model.init()];
        for index in order.into_iter().take(MAX_STEPS) {
            states = states_after(model, &states, &history[index]);
            // With too many possible states, or after a step that the model does not allow, none is better than a wrong one.
            if states.is_empty() || states.len() > MAX_STATES {
                break;
            }
            if let Some(operation) = operations.get_mut(index) {
                let words: Vec<_> = states.iter().map(|state| model.show(key, state)).collect();
                operation.state = Some(cut(&printable(&words.join(" or ")), MAX_CHARS));
            }
        }
    }
}

/// Returns the distinct states to which an operation can lead from any of `states`.
fn states_after<M: Lines>(
    model: &M,
    states: &[M::State],
    operation: &stormglass_checker::Operation<M::Input, M::Output>,
) -> Vec<M::State> {
    let mut following = Vec::new();
    for state in states {
        let next = match model.step(state, &operation.input, operation.output()) {
            Next::Nowhere => Vec::new(),
            Next::One(state) => vec![state],
            Next::Any(states) => states,
        };
        for state in next {
            if !following.contains(&state) {
                following.push(state);
            }
        }
    }
    following
}

/// Converts the events of Jepsen's fault injector (the nemesis) to faults for the report. A fault
/// lasts from `start-NAME` until the next `stop-NAME`.
fn faults(events: &[NemesisEvent]) -> Vec<Operation> {
    let mut faults: Vec<Operation> = Vec::new();
    let mut started: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    // Jepsen logs each action twice: when it begins, and with its result.
    for action in events.chunk_by(|one, next| one.f == next.f).flat_map(|equal| equal.chunks(2)) {
        let NemesisEvent { f, time: call, line, .. } = &action[0];
        let end = action[action.len() - 1].time;
        if let Some(stopped) = f.strip_prefix("stop").and_then(|name| started.remove(name)) {
            for index in stopped {
                faults[index].returned = Some(end.max(faults[index].call));
            }
            continue;
        }
        if let Some(name) = f.strip_prefix("start") {
            started.entry(name).or_default().push(faults.len());
        }
        let value = action.iter().rev().find_map(|event| event.value.as_ref());
        faults.push(Operation {
            client: "nemesis".to_owned(),
            call: *call,
            // Only `start-NAME` is left open-ended if no stop follows. A plain `start` may just
            // restart a killed node.
            returned: (!f.starts_with("start-")).then_some(end.max(*call)),
            text: value.map_or_else(|| f.clone(), |value| format!("{f} {value}")),
            line: *line,
            state: None,
        });
    }
    faults
}

/// The part of an HTML report that does not depend on the verdict.
pub(super) struct Page {
    subject: String,
    level: Level,
    is_timed: bool,
    /// The operations, followed by the faults.
    operations: Vec<Operation>,
    first_fault: usize,
}

impl CheckSpec {
    pub(super) fn page(
        &self,
        level: Level,
        is_timed: bool,
        mut operations: Vec<Operation>,
        nemesis: &[NemesisEvent],
    ) -> Page {
        let first_fault = operations.len();
        operations.extend(faults(nemesis));
        let subject = self.subject_in_words();
        Page { subject, level, is_timed, operations, first_fault }
    }
}

impl Page {
    pub(super) fn html(&self, result: &FileResult) -> String {
        let &Page { ref subject, level, is_timed, ref operations, first_fault } = self;
        let is_violated = matches!(result.outcome, Outcome::Checked(Verdict::Safety));
        let verdict = match result.outcome {
            Outcome::Checked(Verdict::Holds) => result.adjective.to_uppercase(),
            Outcome::Checked(Verdict::Safety) => format!("NOT {}", result.adjective.to_uppercase()),
            _ => "UNDECIDED".to_owned(),
        };
        let cycle = result.anomalies.iter().find(|anomaly| !anomaly.cycle.is_empty());
        let edges = cycle.into_iter().flat_map(|anomaly| &anomaly.cycle);
        let contradiction = result.named_operations();
        let page = HistoryPage {
            title: &result.file,
            verdict,
            is_violated,
            sentences: sentences(result),
            about: format!("{subject}, {}", result.remark),
            remarks: &Vec::from_iter(result.lost_writes.iter().cloned().chain(result.all_remarks())),
            is_timed,
            operations,
            first_fault,
            order: &result.order,
            keeps_time: matches!(level, Level::Linearizable | Level::StrictSerializable),
            contradiction: &contradiction,
            focus: &result.focus,
            cycle: edges.map(|edge| (edge.from, edge.to, edge.sentence.clone())).collect(),
        };
        page.html()
    }
}

/// Returns the result in words, the most important line first.
fn sentences(result: &FileResult) -> Vec<String> {
    if !result.anomalies.is_empty() {
        let sentence = |anomaly: &DescribedAnomaly| match &anomaly.cycle[..] {
            [] => format!("{}: {}", anomaly.name, anomaly.sentence),
            cycle => {
                let names: Vec<String> = cycle.iter().map(|edge| format!("T{}", edge.from)).collect();
                format!("{}: {}", anomaly.name, circle(&names))
            }
        };
        return result.anomalies.iter().map(sentence).collect();
    }
    match &result.sentence {
        Some(sentence) => sentence.lines().map(|line| line.trim().to_owned()).collect(),
        None => vec!["Nothing contradicts the history".to_owned()],
    }
}
