//! The data that the HTML report's script draws.

use super::points::points;
use super::window::window;
use super::{About, LARGEST};
use crate::client_names::ClientNames;
use crate::explain::{Clock, Explainer, escaped};
use crate::history::Operation;
use crate::model::{Model, Next};
use crate::sort::Sort;
use crate::verdict::Verdict;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

/// The most operations that are drawn, of all keys together.
const MOST: usize = 3000;
/// The most operations that are drawn of the key that is wrong.
const MOST_OF_WRONG: usize = 2000;
/// The most keys that can be selected.
const MOST_KEYS: usize = 300;
/// The byte budget for keys and operations, counting `<` in its escaped form. The rest of the size
/// limit is reserved for the other parts of the report.
const CAPACITY: usize = LARGEST - (128 << 10);
/// The most characters of one text.
const LONGEST: usize = 160;
/// The report computes model states for at most this many operations.
const STEPS: usize = 20_000;
/// The most possible states at one place, for models that are not deterministic.
const STATES: usize = 8;

#[derive(Serialize)]
pub(super) struct Data {
    pub(super) title: String,
    /// The names of the clients that are drawn.
    clients: Vec<String>,
    model: String,
    verdict: &'static str,
    sentences: Vec<String>,
    timed: bool,
    total: usize,
    keys: usize,
    parts: Vec<Part>,
}

/// The operations of one key.
#[derive(Serialize)]
struct Part {
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<String>,
    total: usize,
    wrong: bool,
    operations: Vec<Drawn>,
}

/// One operation. Times in nanoseconds since the first call.
#[derive(Serialize)]
struct Drawn {
    index: usize,
    /// The index of the client's name. JavaScript cannot represent every client number.
    client: u64,
    call: u64,
    #[serde(rename = "return", skip_serializing_if = "Option::is_none")]
    ret: Option<u64>,
    label: String,
    /// The position in the order, from 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    place: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    /// The linearization point.
    point: Option<f64>,
    /// The state after it.
    #[serde(skip_serializing_if = "Option::is_none")]
    state: Option<String>,
    /// `culprit`, `core`, `candidate`.
    #[serde(skip_serializing_if = "Option::is_none")]
    role: Option<&'static str>,
}

impl Data {
    pub(super) fn to_json(&self) -> String {
        // Serializing numbers, strings and lists cannot fail.
        serde_json::to_string(self).unwrap_or_default()
    }
}

pub(super) fn gather<M: Model>(
    model: &M,
    history: &[Operation<M::Input, M::Output>],
    verdict: &Verdict,
    about: &About<'_>,
    clients: &ClientNames,
) -> Data {
    let (words, sentences) = match verdict {
        Verdict::Linearizable { .. } => ("linearizable", Vec::new()),
        Verdict::NotLinearizable(wrong) => {
            let clock = if about.timed { Clock::Nanoseconds } else { Clock::Events };
            let explainer = Explainer::new(model, history).clock(clock).clients(clients.clone());
            ("NOT LINEARIZABLE", explainer.explain(wrong).lines().map(|line| cut(line, 1000)).collect())
        }
        Verdict::Undecided { explored, why, .. } => ("undecided", vec![why.after(*explored)]),
    };
    let mut keys: BTreeMap<Option<&str>, Vec<usize>> = BTreeMap::new();
    for (index, operation) in history.iter().enumerate() {
        keys.entry(model.key(&operation.input)).or_default().push(index);
    }
    let wrong = verdict.counterexample();
    let is_wrong = |key: &Option<&str>| wrong.is_some_and(|wrong| wrong.key.as_deref() == *key);
    let mut picked: Vec<(&Option<&str>, &Vec<usize>)> = keys.iter().collect();
    picked.order_by_key(|(key, _)| !is_wrong(key));
    picked.truncate(MOST_KEYS);
    let most = |wrong_key| match wrong {
        Some(_) if wrong_key => MOST_OF_WRONG,
        Some(_) => (MOST - MOST_OF_WRONG) / picked.len(),
        None => MOST / picked.len(),
    };
    let mut gatherer = Gatherer::new(model, history, verdict);
    let part = |(key, operations): &(&Option<&str>, &Vec<usize>)| {
        let wrong = is_wrong(key);
        let mut part = Part { key: key.map(clip), total: operations.len(), wrong, operations: Vec::new() };
        if !gatherer.fits(&part) {
            return None;
        }
        part.operations = gatherer.draw(**key, operations, wrong, most(wrong));
        Some(part)
    };
    let mut parts: Vec<Part> = picked.iter().map_while(part).collect();
    let drawn = parts.iter().flat_map(|part| &part.operations).map(|operation| operation.client);
    let mut drawn: Vec<u64> = drawn.collect();
    drawn.sort_unstable();
    drawn.dedup();
    for operation in parts.iter_mut().flat_map(|part| &mut part.operations) {
        operation.client = drawn.partition_point(|client| *client < operation.client) as u64;
    }
    Data {
        title: clip(about.title),
        clients: drawn.into_iter().map(|client| clients.show(client)).collect(),
        model: clip(about.model),
        verdict: words,
        sentences,
        timed: about.timed,
        total: history.len(),
        keys: keys.len(),
        parts,
    }
}

struct Gatherer<'a, M: Model> {
    model: &'a M,
    history: &'a [Operation<M::Input, M::Output>],
    verdict: &'a Verdict,
    /// The order of each key, as far as the verdict has one.
    orders: BTreeMap<Option<&'a str>, Vec<usize>>,
    /// The first call.
    base: u64,
    /// The bytes left.
    left: usize,
}

impl<'a, M: Model> Gatherer<'a, M> {
    fn new(model: &'a M, history: &'a [Operation<M::Input, M::Output>], verdict: &'a Verdict) -> Self {
        let order: &[usize] = match verdict {
            Verdict::Linearizable { witness, .. } => witness,
            Verdict::NotLinearizable(wrong) => &wrong.explained,
            Verdict::Undecided { .. } => &[],
        };
        let mut orders: BTreeMap<Option<&str>, Vec<usize>> = BTreeMap::new();
        for index in order {
            orders.entry(model.key(&history[*index].input)).or_default().push(*index);
        }
        let base = history.iter().map(|operation| operation.call).min().unwrap_or(0);
        Self { model, history, verdict, orders, base, left: CAPACITY }
    }

    /// Returns the operations of one key that are drawn, as long as there are bytes left.
    fn draw(&mut self, key: Option<&str>, operations: &[usize], wrong: bool, most: usize) -> Vec<Drawn> {
        let counterexample = self.verdict.counterexample().filter(|_| wrong);
        let mut roles = BTreeMap::new();
        if let Some(wrong) = counterexample {
            roles.extend(wrong.candidates.iter().map(|index| (*index, "candidate")));
            roles.extend(wrong.operations.iter().map(|index| (*index, "core")));
            roles.insert(wrong.culprit, "culprit");
        }
        let first = roles.keys().copied().collect();
        let focus = counterexample.map(|wrong| wrong.culprit);
        let chosen = window(self.history, operations, &first, focus, most);
        let order = self.orders.get(&key).map_or(&[][..], |order| order);
        let places: BTreeMap<usize, usize> =
            order.iter().enumerate().map(|(at, index)| (*index, at)).collect();
        let points = points(self.history, order, self.base);
        let wanted = chosen.iter().copied().collect();
        let states = states(self.model, self.history, key, order, &wanted);
        let mut drawn = Vec::new();
        for index in chosen {
            let operation = &self.history[index];
            let place = places.get(&index).copied();
            let one = Drawn {
                index,
                client: operation.client,
                call: operation.call - self.base,
                ret: operation.returned_at().map(|at| at.saturating_sub(self.base)),
                label: clip(&self.model.describe(&operation.input, operation.output()).to_string()),
                place: place.map(|place| place + 1),
                point: place.map(|place| points[place]),
                state: states.get(&index).cloned(),
                role: roles.get(&index).copied(),
            };
            if !self.fits(&one) {
                break;
            }
            drawn.push(one);
        }
        drawn.order_by_key(|one| one.call);
        drawn
    }

    /// Deducts an item's size as escaped JSON from the report's byte budget. Returns `false`, and
    /// deducts nothing, if the item does not fit.
    fn fits(&mut self, one: &impl Serialize) -> bool {
        let json = serde_json::to_string(one).unwrap_or_default();
        let left = self.left.checked_sub(json.len() + 5 * json.matches('<').count() + 1);
        self.left = left.unwrap_or(self.left);
        left.is_some()
    }
}

/// Returns the model state after each operation in a linearization. Other crates use this in their
/// reports.
#[doc(hidden)]
pub fn states_after<M: Model>(
    model: &M,
    history: &[Operation<M::Input, M::Output>],
    order: &[usize],
) -> BTreeMap<usize, String> {
    let mut keys: BTreeMap<Option<&str>, Vec<usize>> = BTreeMap::new();
    for index in order {
        keys.entry(model.key(&history[*index].input)).or_default().push(*index);
    }
    let wanted = order.iter().copied().collect();
    keys.iter().flat_map(|(key, order)| states(model, history, *key, order, &wanted)).collect()
}

/// Returns the state after each of the `wanted` operations, along the order of one key.
fn states<M: Model>(
    model: &M,
    history: &[Operation<M::Input, M::Output>],
    key: Option<&str>,
    order: &[usize],
    wanted: &BTreeSet<usize>,
) -> BTreeMap<usize, String> {
    let mut shown = BTreeMap::new();
    let mut states = vec![model.init()];
    for index in order.iter().take(STEPS) {
        let operation = &history[*index];
        let mut following = Vec::new();
        for state in &states {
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
        // Too many possible states, or a step that the model does not allow: show no state rather than a
        // wrong one.
        if following.is_empty() || following.len() > STATES {
            return shown;
        }
        states = following;
        if wanted.contains(index) {
            let words: Vec<String> = states.iter().map(|state| model.show(key, state)).collect();
            shown.insert(*index, clip(&words.join(" or ")));
        }
    }
    shown
}

/// Truncates a text, and removes bidirectional control characters.
fn clip(text: &str) -> String {
    cut(&escaped(text), LONGEST)
}

fn cut(text: &str, longest: usize) -> String {
    match text.char_indices().nth(longest) {
        Some((at, _)) => format!("{}…", &text[..at]),
        None => text.to_owned(),
    }
}
