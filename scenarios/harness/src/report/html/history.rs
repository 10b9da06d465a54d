//! The HTML report of a recorded history with the checker's result: each client's operations as bars, the
//! linearization, and the operations that contradict each other.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_checker::{CollectByInsert, Sort};

use super::data::MAX_EVENTS;
use super::drawn::{EventColumns, RunData, StepData};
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
    /// Whether the order respects real time, so that each operation took effect between its call and its
    /// return.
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

/// The call and return events of the operations shown in the report, in chronological order.
struct HistoryEvents {
    /// Maps each operation to the indices of its call and its return in `events`.
    of: BTreeMap<usize, (usize, Option<usize>)>,
    /// The time of each event, and the index of its operation.
    events: Vec<(u64, usize)>,
}

impl HistoryPage<'_> {
    /// Returns the HTML.
    pub fn html(&self) -> String {
        let ranks = self.ranks();
        let timeline = self.timeline(&ranks);
        let run = self.run(&ranks, &timeline);
        let data = EmbeddedJson {
            title: self.title.to_owned(),
            verdict: self.verdict.clone(),
            failed: self.is_violated,
            witness: &self.sentences,
            about: format!("{}, {}", self.title, self.about),
            remarks: self.remarks,
            is_history: true,
            untimed: !self.is_timed,
            runs: vec![run],
            ..EmbeddedJson::default()
        };
        document::page(self.title, &data, document::ReportKind::Run)
    }

    /// Returns the operations of the contradiction and of the dependency cycle.
    fn wrong(&self) -> BTreeSet<usize> {
        let ends = self.cycle.iter().flat_map(|(from, to, _)| [*from, *to]);
        self.contradiction.iter().copied().chain(ends).collect()
    }

    /// Returns the indices of the last `FAULTS_SHOWN` faults that began before the last operation
    /// involved in the violation returned.
    fn latest_faults(&self) -> Vec<usize> {
        let end = self.wrong().into_iter().filter_map(|index| self.operations[index].returned).max();
        let faults = (self.first_fault..self.operations.len()).rev();
        faults.filter(|index| Some(self.operations[*index].call) < end).take(FAULTS_SHOWN).collect()
    }

    /// Maps the index of each operation to show to its rank. Operations involved in the violation
    /// rank first, then those nearest in time. If there are none, a violated history is shown from
    /// its end and any other from its start.
    fn ranks(&self) -> BTreeMap<usize, usize> {
        let mut first = self.wrong();
        first.extend(self.focus);
        let call = |index: usize| self.operations[index].call;
        let middle = if first.is_empty() && self.is_violated {
            u64::MAX
        } else {
            first.iter().map(|index| call(*index)).max().unwrap_or(0)
        };
        first.extend(self.latest_faults());
        let distance = |index: &usize| (!first.contains(index), call(*index).abs_diff(middle));
        let mut all: Vec<usize> = (0..self.operations.len()).collect();
        all.order_by_key(distance);
        all.into_iter()
            .take(MAX_EVENTS / 2)
            .enumerate()
            .map(|(rank, index)| (index, rank))
            .collect_by_insert()
    }

    fn timeline(&self, ranks: &BTreeMap<usize, usize>) -> HistoryEvents {
        let start = self.operations.iter().map(|op| op.call).min().unwrap_or(0);
        let mut moments = Vec::new();
        for &index in ranks.keys() {
            let Operation { call, returned, .. } = self.operations[index];
            // Sort faults after operations with the same time, because a fault without a timestamp
            // inherits the time of the event before it.
            let is_fault = index >= self.first_fault;
            moments.push((call - start, is_fault, false, index));
            // A call at the same time as a return is concurrent with it, so calls sort first.
            moments.extend(returned.map(|at| (at.saturating_sub(start), is_fault, true, index)));
        }
        moments.order();
        let mut of: BTreeMap<usize, (usize, Option<usize>)> = BTreeMap::new();
        for (event, (_, _, is_return, index)) in moments.iter().enumerate() {
            let entry = of.entry(*index).or_insert((event, None));
            if *is_return {
                entry.1 = Some(event);
            }
        }
        HistoryEvents { of, events: moments.into_iter().map(|(at, .., index)| (at, index)).collect() }
    }

    fn run(&self, ranks: &BTreeMap<usize, usize>, timeline: &HistoryEvents) -> RunData {
        // The first column is that of the test, which has no part in a history.
        let mut nodes = vec!["world".to_owned()];
        let mut columns: BTreeMap<&str, usize> = BTreeMap::new();
        for index in ranks.keys() {
            columns.entry(&self.operations[*index].client).or_insert_with_key(|client| {
                nodes.push((*client).to_owned());
                nodes.len() - 1
            });
        }
        let column = |index: usize| columns[&*self.operations[index].client];
        let (wrong, last) = (self.wrong(), timeline.events.len().saturating_sub(1));
        let returns = |index: &usize| timeline.of.get(index).and_then(|(_, returned)| *returned);
        let last_of_clients = timeline.events.iter().rposition(|(_, index)| *index < self.first_fault);
        let end = wrong.iter().filter_map(returns).max().or(last_of_clients).unwrap_or(last);
        let places = self.places(timeline);
        let mut steps = Vec::with_capacity(ranks.len() + 1);
        for (event, (_, index)) in timeline.events.iter().enumerate() {
            let (call, returned) = timeline.of[index];
            if call == event {
                // A long history shows the operations with the highest scores first.
                let score = if wrong.contains(index) { 3.0 } else { 2.0 } + 1.0 / (1.0 + ranks[index] as f32);
                let step = StepData { score, wrong: wrong.contains(index), ..self.step(*index) };
                let (last, place) = (returned.unwrap_or(last), places.get(index).copied());
                steps.push(StepData { first: call, last, node: column(*index), place, ..step });
            }
            if event == end && self.is_violated {
                let text = self.sentences.first().cloned().unwrap_or_default();
                let (node, look) = (column(*index), "violation");
                steps.push(StepData {
                    first: end,
                    last: end,
                    node,
                    text,
                    score: 1e9,
                    look,
                    ..StepData::default()
                });
            }
        }
        let event = |index: &usize| timeline.of.get(index).map(|(call, _)| *call);
        let edge = |(from, to, why): &(usize, usize, String)| Some((event(from)?, event(to)?, why.clone()));
        RunData {
            clients: (1..nodes.len()).collect(),
            nodes,
            events: EventColumns {
                // An operation is named by its number, from 1.
                id: timeline.events.iter().map(|(_, index)| *index as u64 + 1).collect(),
                at: timeline.events.iter().map(|(at, _)| *at).collect(),
                node: timeline.events.iter().map(|(_, index)| column(*index)).collect(),
                cause: vec![-1; timeline.events.len()],
                text: (0..)
                    .zip(&timeline.events)
                    .map(|(event, (_, index))| usize::from(timeline.of[index].0 != event))
                    .collect(),
                texts: vec!["call".to_owned(), "return".to_owned()],
                ..EventColumns::default()
            },
            steps,
            end,
            total: 2 * self.operations.len(),
            left_out: self.operations.len() - ranks.len(),
            ends_at: timeline.events.last().map_or(0, |(at, _)| *at),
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
            look: if is_fault { "fault" } else { "operation" },
            facts,
            ..StepData::default()
        }
    }

    /// Returns the position of each operation in the order, and the event after which it took effect.
    fn places(&self, timeline: &HistoryEvents) -> BTreeMap<usize, (usize, usize)> {
        let mut latest = 0;
        let place = |(number, index): (usize, &usize)| {
            let (call, _) = timeline.of.get(index)?;
            latest = latest.max(*call);
            Some((*index, (number + 1, if self.keeps_time { latest } else { *call })))
        };
        self.order.iter().enumerate().filter_map(place).collect_by_insert()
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
