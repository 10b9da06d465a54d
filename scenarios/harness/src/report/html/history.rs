//! The HTML report of a recorded history with the checker's result: each client's operations as bars, the
//! linearization, and the operations that contradict each other.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_checker::{CollectByInsert, Sort};

use super::data::MAX_EVENTS;
use super::drawn::{EventColumns, RunData, StepData};
use super::steps::StepKind;
use super::words::{cut, list};
use super::{EmbeddedJson, document};

/// The most characters of an operation.
const LONGEST: usize = 240;

/// The maximum number of faults preceding a violation that are visible when the report opens.
const FAULTS_SHOWN: usize = 3;

/// A history, as `check` has read it, and the result.
#[doc(hidden)]
pub struct HistoryPage<'a> {
    /// The name of the file.
    pub title: &'a str,
    /// `LINEARIZABLE`, `NOT SERIALIZABLE`, `UNDECIDED`.
    pub verdict: String,
    pub is_violated: bool,
    /// What is wrong, in words, the most important line first.
    pub sentences: Vec<String>,
    /// The model, the level and other facts.
    pub about: String,
    pub remarks: &'a [String],
    /// Whether times are nanoseconds. If not, they count events.
    pub is_timed: bool,
    /// The clients' operations, followed by the injected faults starting at index `first_fault`.
    pub operations: &'a [Operation],
    pub first_fault: usize,
    /// A linearization, or its longest valid prefix.
    pub order: &'a [usize],
    /// Whether the order respects real time: each operation took effect between its call and its return.
    pub keeps_time: bool,
    /// The operations that contradict each other.
    pub contradiction: &'a [usize],
    /// The operations shown first if there is no contradiction.
    pub focus: &'a [usize],
    /// The edges of a dependency cycle, each with its reason.
    pub cycle: Vec<(usize, usize, String)>,
}

/// An operation, or a transaction.
#[doc(hidden)]
pub struct Operation {
    pub client: String,
    pub call: u64,
    pub returned: Option<u64>,
    pub text: String,
    /// The line of the file on which it begins.
    pub line: u64,
    /// The model's state after this operation, in the order that explains the history.
    pub state: Option<String>,
}

/// The call or the return of an operation. The derived order is that of the report: by time, faults after operations
/// since a fault without a timestamp inherits the time before it, and calls before returns since they are concurrent.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct HistoryEvent {
    at: u64,
    is_fault: bool,
    is_return: bool,
    operation: usize,
}

/// The events of the operations that the report shows.
#[derive(Default)]
struct ShownEvents {
    events: Vec<HistoryEvent>,
    /// The indices in `events` of each operation's call and return.
    calls: BTreeMap<usize, usize>,
    returns: BTreeMap<usize, usize>,
}

impl HistoryPage<'_> {
    /// Returns the HTML.
    pub fn html(&self) -> String {
        let data = EmbeddedJson {
            title: self.title.to_owned(),
            verdict: self.verdict.clone(),
            failed: self.is_violated,
            witness: &self.sentences,
            about: format!("{}, {}", self.title, self.about),
            remarks: self.remarks,
            is_history: true,
            untimed: !self.is_timed,
            runs: vec![self.run_data()],
            ..EmbeddedJson::default()
        };
        document::page(self.title, &data, document::ReportKind::Run)
    }

    /// Returns the operations of the contradiction and of the dependency cycle.
    fn wrong(&self) -> BTreeSet<usize> {
        let ends = self.cycle.iter().flat_map(|(from, to, _)| [*from, *to]);
        self.contradiction.iter().copied().chain(ends).collect()
    }

    /// Returns the last `FAULTS_SHOWN` faults that began before the last wrong operation returned.
    fn latest_faults(&self) -> Vec<usize> {
        let end = self.wrong().into_iter().filter_map(|index| self.operations[index].returned).max();
        let faults = (self.first_fault..self.operations.len()).rev();
        faults.filter(|index| Some(self.operations[*index].call) < end).take(FAULTS_SHOWN).collect()
    }

    /// Maps the operations that are shown to their ranks. Those involved in the violation rank first, then those
    /// nearest in time. If there are none, a violated history is shown from its end and any other from its start.
    fn ranks(&self) -> BTreeMap<usize, usize> {
        let mut involved = self.wrong();
        involved.extend(self.focus);
        let call = |index: usize| self.operations[index].call;
        let fallback = if self.is_violated { u64::MAX } else { 0 };
        let centre = involved.iter().map(|index| call(*index)).max().unwrap_or(fallback);
        involved.extend(self.latest_faults());
        let mut ranked: Vec<usize> = (0..self.operations.len()).collect();
        ranked.order_by_key(|index| (!involved.contains(index), call(*index).abs_diff(centre)));
        ranked.truncate(MAX_EVENTS / 2);
        ranked.into_iter().zip(0..).collect_by_insert()
    }

    fn shown_events(&self, operations: impl Iterator<Item = usize>) -> ShownEvents {
        let start = self.operations.iter().map(|op| op.call).min().unwrap_or(0);
        let mut shown = ShownEvents::default();
        for operation in operations {
            let Operation { call, returned, .. } = self.operations[operation];
            let is_fault = operation >= self.first_fault;
            let call = HistoryEvent { at: call - start, is_fault, is_return: false, operation };
            if let Some(at) = returned {
                shown.events.push(HistoryEvent { at: at.saturating_sub(start), is_return: true, ..call });
            }
            shown.events.push(call);
        }
        shown.events.order();
        for (index, event) in shown.events.iter().enumerate() {
            shown.calls.entry(event.operation).or_insert(index);
            if event.is_return {
                shown.returns.insert(event.operation, index);
            }
        }
        shown
    }

    /// Presents the history as a run: each client is a node, and each operation a step from its call to its return.
    fn run_data(&self) -> RunData {
        let ranks = self.ranks();
        let ShownEvents { events, calls, returns } = self.shown_events(ranks.keys().copied());
        // The first node is the test, which has no part in a history.
        let mut nodes = vec!["world".to_owned()];
        let mut node_of_client: BTreeMap<&str, usize> = BTreeMap::new();
        for client in ranks.keys().map(|index| &self.operations[*index].client) {
            if !node_of_client.contains_key(client.as_str()) {
                node_of_client.insert(client, nodes.len());
                nodes.push(client.clone());
            }
        }
        let node_of = |operation: usize| node_of_client[&*self.operations[operation].client];
        let wrong = self.wrong();
        let last_event = events.len().saturating_sub(1);
        let last_wrong_return = wrong.iter().filter_map(|operation| returns.get(operation).copied()).max();
        let end =
            last_wrong_return.or(events.iter().rposition(|event| !event.is_fault)).unwrap_or(last_event);
        let linearization = self.linearization(&calls);
        let mut steps = Vec::with_capacity(ranks.len() + 1);
        for (index, &HistoryEvent { operation, .. }) in events.iter().enumerate() {
            let node = node_of(operation);
            if calls[&operation] == index {
                let wrong = wrong.contains(&operation);
                // A long history shows the operations with the highest scores first.
                let score = if wrong { 3.0 } else { 2.0 } + 1.0 / (1.0 + ranks[&operation] as f32);
                let last = returns.get(&operation).copied().unwrap_or(last_event);
                let place = linearization.get(&operation).copied();
                steps.push(StepData {
                    first: index,
                    last,
                    node,
                    place,
                    score,
                    wrong,
                    ..self.step(operation)
                });
            }
            if index == end && self.is_violated {
                let text = self.sentences.first().cloned().unwrap_or_default();
                let step = StepData { look: StepKind::Violation, text, score: 1e9, ..StepData::default() };
                steps.push(StepData { first: end, last: end, node, ..step });
            }
        }
        let edge = |(from, to, why): &(usize, usize, String)| {
            Some((*calls.get(from)?, *calls.get(to)?, why.clone()))
        };
        let mut columns =
            EventColumns { texts: vec!["call".into(), "return".into()], ..EventColumns::default() };
        for (index, event) in events.iter().enumerate() {
            // An operation is named by its number, from 1.
            columns.id.push(event.operation as u64 + 1);
            columns.at.push(event.at);
            columns.node.push(node_of(event.operation));
            columns.cause.push(-1);
            columns.text.push(usize::from(calls[&event.operation] != index));
        }
        RunData {
            clients: (1..nodes.len()).collect(),
            nodes,
            events: columns,
            steps,
            end,
            total: 2 * self.operations.len(),
            left_out: self.operations.len() - ranks.len(),
            ends_at: events.last().map_or(0, |event| event.at),
            cycle: self.cycle.iter().filter_map(edge).collect(),
            ..RunData::default()
        }
    }

    fn step(&self, index: usize) -> StepData {
        let Operation { client, text, line, state, returned, .. } = &self.operations[index];
        let is_fault = index >= self.first_fault;
        let result = if returned.is_some() || is_fault { "" } else { ", without an answer" };
        let mut facts = vec![("line", line.to_string())];
        facts.extend(state.as_ref().map(|state| ("state after it", cut(state, LONGEST))));
        let before = self.cycle.iter().filter(|(from, ..)| *from == index);
        facts.extend(before.map(|(_, _, why)| ("comes first", why.clone())));
        StepData {
            text: format!("{client}: {}{result}", cut(text, LONGEST)),
            short: format!("{}{}", cut(text, LONGEST), if result.is_empty() { "" } else { " ?" }),
            look: if is_fault { StepKind::Fault } else { StepKind::Operation },
            facts,
            ..StepData::default()
        }
    }

    /// Returns the position of each operation in the order, and the event after which it took effect.
    fn linearization(&self, calls: &BTreeMap<usize, usize>) -> BTreeMap<usize, (usize, usize)> {
        let mut positions = BTreeMap::new();
        let mut latest_call = 0;
        for (number, operation) in self.order.iter().enumerate() {
            let Some(&call) = calls.get(operation) else { continue };
            latest_call = call.max(latest_call);
            positions.insert(*operation, (number + 1, if self.keeps_time { latest_call } else { call }));
        }
        positions
    }
}

/// Describes a dependency cycle.
pub fn circle(names: &[String]) -> String {
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    match &names[..] {
        [one, other] => format!("{one} must come before {other}, and {other} before {one}"),
        many => format!("{} must each come before the next, and the last before the first", list(many)),
    }
}
