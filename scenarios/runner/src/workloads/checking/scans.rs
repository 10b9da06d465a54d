//! Checks the scans and clears of a key/value store, which touch several keys at once.
//!
//! The model sees a scan as one get for each key of its range, and a clear as one delete for each key. These *parts*
//! have the client and the times of the whole.

use std::borrow::Cow;
use std::collections::BTreeMap;

use stormglass_checker::decide::{Conclusion, Decider};
use stormglass_checker::format::edn::Value;
use stormglass_checker::models::kv::{Input, Kv, Output};
use stormglass_checker::workloads::{Operation, Outcome};
use stormglass_checker::{self as checker, Budget, ClientNames, Model, Next, Phrase, Returned};

use super::CheckResult;
use crate::history::access::canonical;
use crate::history::dispute::{Contradiction, Dispute};
use crate::history::index::{HistoryIndex, NEVER};
use crate::history::line::has_output;
use crate::history::{CheckRules, IndexedOp, Recorder, ScanFault, ScanRule};
use crate::outcome::Failure;
use crate::workloads::kv::{KvOperation, for_model};
use crate::workloads::store::{MAX_SCANNED, scanned_keys};

pub(crate) fn spans_keys(operation: &Operation) -> bool {
    matches!(&*operation.f, "scan" | "clear")
}

/// Returns the pairs of a key and a value that a scan has found.
fn entries(scan: &Operation) -> impl Iterator<Item = &[Value; 2]> {
    let entries = scan.answer().and_then(Value::items).unwrap_or_default();
    entries.iter().filter_map(|entry| entry.items()?.first_chunk())
}

/// Checks the form of a scan or a clear whose answer a client has printed.
pub(crate) fn validate(operation: &Operation) -> Result<(), String> {
    let is_entry = |entry: &Value| matches!(entry.items(), Some([Value::Int(0..), Value::Text(_), ..]));
    match operation.answer() {
        _ if operation.f == "clear" => Ok(()),
        _ if scanned_keys(operation).is_none() => {
            Err(format!("expected the numbers \"from\" and \"to\", at most {MAX_SCANNED} apart"))
        }
        // Go prints an empty list like this.
        Some(Value::Nil) if has_output(operation) => Ok(()),
        Some(Value::List(entries)) if entries.iter().all(is_entry) => Ok(()),
        _ => Err("expected \"output\", a list of keys with their values: [[0, \"text\"]]".to_owned()),
    }
}

/// Replaces each scan and clear with its parts. A scan without an answer has none, and neither has a failed clear.
pub(crate) fn split_by_key(history: &[Operation]) -> Cow<'_, [Operation]> {
    if !history.iter().any(spans_keys) {
        return history.into();
    }
    let mut all_keys = BTreeMap::new();
    all_keys.extend(history.iter().filter_map(|op| op.key.as_ref()).map(|key| (canonical(key), key)));
    let mut parts = Vec::new();
    for whole in history {
        let part = |name: &str, key: &Value| {
            let mut part = Operation::new(whole.client, name, Value::Nil, whole.call);
            part.key = Some(key.clone());
            part.is_final = whole.is_final;
            let answer =
                entries(whole).find(|[other, _]| other == key).map_or(Value::Nil, |[_, value]| value.clone());
            part.outcome = whole.returned_at().map_or(Outcome::Unknown, |at| Outcome::Ok { at, answer });
            part
        };
        match &*whole.f {
            "scan" if whole.answer().is_some() => {
                parts.extend(scanned_keys(whole).iter().flatten().map(|key| part("get", key)))
            }
            "clear" if !whole.has_failed() => parts.extend(all_keys.values().map(|key| part("delete", key))),
            "scan" | "clear" => {}
            _ => parts.push(whole.clone()),
        }
    }
    parts.into()
}

fn are_of_one_operation(one: &Operation, other: &Operation) -> bool {
    one.client == other.client && one.call == other.call
}

/// Returns a remark for a witness that cites a part.
pub(crate) fn remark_on_parts(cited: &[usize], parts: &[Operation]) -> Option<String> {
    let is_part = |one: &Operation| parts.iter().filter(|other| are_of_one_operation(one, other)).count() > 1;
    let remark = "a scan appears here as a read of one of its keys, and a clear as a delete";
    cited.iter().filter_map(|index| parts.get(*index)).any(is_part).then(|| remark.to_owned())
}

/// Descriptions of the first scan with an extra key and the first with unsorted keys. The gets into which a scan is
/// split cannot show these mistakes.
#[derive(Default)]
pub(crate) struct WrongScans {
    pub(crate) extra_entry: Option<String>,
    pub(crate) unsorted: Option<String>,
}

impl WrongScans {
    pub(crate) fn of(history: &Recorder) -> WrongScans {
        let mut wrong = WrongScans::default();
        for scan in history.operations.iter().filter(|op| op.f == "scan") {
            let (Some(keys), Some([from, to])) = (scanned_keys(scan), scan.value.items()) else { continue };
            let client = history.clients.show(scan.client);
            let name = format!("{client}'s scan of {}..{}", canonical(from), canonical(to));
            // The positions in `keys` of the entries so far.
            let mut found = Vec::new();
            for [key, _] in entries(scan) {
                let position = keys.iter().position(|in_range| in_range == key);
                let Some(position) = position.filter(|position| !found.contains(position)) else {
                    let witness = format!("{name} has an extra entry for the key {key}");
                    wrong.extra_entry.get_or_insert(witness);
                    continue;
                };
                if let Some(&previous) = found.last()
                    && previous > position
                {
                    wrong
                        .unsorted
                        .get_or_insert(format!("{name} has the key {key} after {}", keys[previous]));
                }
                found.push(position);
            }
        }
        wrong
    }

    pub(crate) fn or(self, other: &WrongScans) -> WrongScans {
        WrongScans {
            extra_entry: self.extra_entry.or(other.extra_entry.clone()),
            unsorted: self.unsorted.or(other.unsorted.clone()),
        }
    }

    pub(crate) fn failures(self, rules: &CheckRules) -> impl Iterator<Item = Failure> {
        let unsorted = if rules.scans.contains(&ScanRule::Sorted) { self.unsorted } else { None };
        let extra = self.extra_entry.map(|witness| ScanFault::Range.failure(witness));
        extra.into_iter().chain(unsorted.map(|witness| ScanFault::Order.failure(witness)))
    }
}

/// Checks that scans are atomic, if the rules require it. The caller has found each key linearizable by itself.
///
/// It searches for a linearization again, in which each *batch* of parts takes effect at one instant. Only the keys
/// that batches connect are searched together.
pub(crate) fn check_atomicity(
    parts: &[Operation],
    clients: &ClientNames,
    rules: &CheckRules,
    result: &mut CheckResult,
) {
    if !rules.scans.contains(&ScanRule::Atomic) {
        return;
    }
    let typed: Vec<_> = parts.iter().map(for_model).collect();
    let batches = batches(parts, &typed);
    let as_operation = |batch: &Vec<usize>| {
        let KvOperation { client, call, ref returned, .. } = typed[batch[0]];
        let returned = returned.as_ref().map(|returned| Returned { at: returned.at, output: () });
        checker::Operation { client, input: batch.clone(), call, returned }
    };
    for keys in connected_keys(&batches, &typed) {
        let of_keys = batches.iter().filter(|batch| keys.contains(&typed[batch[0]].input.key().as_str()));
        let mut history: Vec<_> = of_keys.map(as_operation).collect();
        let model = SeveralKeys { keys, parts: &typed };
        let decision = Decider::new(clients, Budget::default()).linearizable(&model, &mut history);
        let sentence = decision.sentence.unwrap_or_default();
        match decision.conclusion {
            Conclusion::Holds => {}
            Conclusion::Undecided => {
                result.failures =
                    vec![rules.undecided(&format!("it is unknown whether scans are atomic: {sentence}"))];
            }
            Conclusion::Violated => {
                result.further.push(ScanFault::Atomicity.failure(sentence));
                let cited =
                    decision.contradiction.iter().flat_map(|at| &history[*at].input).copied().collect();
                result.dispute = Some(Dispute::of_workload(parts, Contradiction::among(cited)));
                return;
            }
        }
    }
}

/// Groups the indices of the relevant parts into batches. The gets of a scan form one batch, except those whose key no
/// client writes meanwhile: it has one value throughout, so its get is a batch by itself, as any other operation is.
fn batches(parts: &[Operation], typed: &[KvOperation]) -> Vec<Vec<usize>> {
    let index = HistoryIndex::new(&IndexedOp::all_of(&Kv::default(), typed));
    let is_kept = relevant_operations(typed);
    let overlaps_write = |get: &KvOperation| {
        let Some(key) = index.keys.get(&Some(get.input.key().clone())) else { return false };
        let end = get.returned_at().unwrap_or(NEVER);
        let mut writes = key.writes.iter().filter(|write| is_kept[write.operation]);
        writes.any(|write| write.span.call <= end && get.call <= write.visible_at)
    };
    let are_of_one_scan = |one: &usize, next: &usize| {
        parts[*one].f == "get" && are_of_one_operation(&parts[*one], &parts[*next])
    };
    let kept: Vec<_> = (0..parts.len()).filter(|at| is_kept[*at]).collect();
    let mut batches = Vec::new();
    for whole in kept.chunk_by(are_of_one_scan) {
        let (together, alone): (Vec<usize>, Vec<usize>) =
            whole.iter().copied().partition(|at| whole.len() > 1 && overlaps_write(&typed[*at]));
        batches.extend(alone.into_iter().map(|at| vec![at]));
        if !together.is_empty() {
            batches.push(together);
        }
    }
    batches
}

/// Says which operations the search needs. Each write of unknown outcome doubles its states, so those that no client
/// has seen are left out, together with the refusals of compare-and-set that they could explain.
fn relevant_operations(history: &[KvOperation]) -> Vec<bool> {
    let mut is_kept = vec![true; history.len()];
    for (at, unknown) in history.iter().enumerate().filter(|(_, op)| op.returned.is_none()) {
        let (Input::Put { key, value } | Input::Append { key, value } | Input::Cas { key, value, .. }) =
            &unknown.input
        else {
            continue;
        };
        let of_key = || history.iter().enumerate().filter(|(_, op)| op.input.key() == key);
        // A write may have been seen if a get returns its value, or a compare-and-set expects it and is not refused.
        is_kept[at] = of_key().any(|(_, other)| match (&other.input, other.output()) {
            (_, Some(Output::Swapped(false))) => false,
            (Input::Cas { from: Some(seen), .. }, _) | (_, Some(Output::Value(Some(seen)))) => {
                seen.contains(&**value)
            }
            _ => false,
        });
        for (refusal, _) in of_key().filter(|(_, op)| op.output() == Some(&Output::Swapped(false))) {
            is_kept[refusal] &= is_kept[at];
        }
    }
    is_kept
}

/// Returns the groups of keys that the batches with several parts connect.
fn connected_keys<'a>(batches: &[Vec<usize>], parts: &'a [KvOperation]) -> Vec<Vec<&'a str>> {
    let mut groups = Vec::<Vec<&str>>::new();
    for batch in batches.iter().filter(|batch| batch.len() > 1) {
        let keys: Vec<_> = batch.iter().map(|at| parts[*at].input.key().as_str()).collect();
        let joined = groups.extract_if(.., |group| group.iter().any(|key| keys.contains(key)));
        let group = joined.flatten().filter(|key| !keys.contains(key)).chain(keys.iter().copied()).collect();
        groups.push(group);
    }
    groups
}

/// The model `kv` for operations that consist of several `parts`, which they name by their indices.
struct SeveralKeys<'a> {
    keys: Vec<&'a str>,
    parts: &'a [KvOperation],
}

impl Model for SeveralKeys<'_> {
    type State = Vec<<Kv as Model>::State>;
    type Input = Vec<usize>;
    type Output = ();

    fn init(&self) -> Self::State {
        vec![Kv::default().init(); self.keys.len()]
    }

    fn step(&self, state: &Self::State, batch: &Vec<usize>, reply: Option<&()>) -> Next<Self::State> {
        let mut state = state.clone();
        for part in batch.iter().map(|at| &self.parts[*at]) {
            let key = self.keys.iter().position(|key| part.input.key() == key);
            let key = key.expect("a batch is within its group");
            let Next::One(next) = Kv::default().step(&state[key], &part.input, reply.and(part.output()))
            else {
                return Next::Nowhere;
            };
            state[key] = next;
        }
        Next::One(state)
    }

    fn weight(&self, state: &Self::State) -> usize {
        state.iter().map(|value| size_of_val(value) + Kv::default().weight(value)).sum()
    }

    fn read_only(&self, batch: &Vec<usize>, reply: Option<&()>) -> bool {
        let first = &self.parts[batch[0]];
        Kv::default().read_only(&first.input, reply.and(first.output()))
    }

    fn describe(&self, batch: &Vec<usize>, _: Option<&()>) -> Phrase {
        let phrase = |at: &usize| Kv::default().describe(&self.parts[*at].input, self.parts[*at].output());
        if let [only] = &batch[..] {
            return phrase(only);
        }
        let gets: Vec<_> = batch.iter().map(|at| phrase(at).rest).collect();
        Phrase { verb: "scan", past: "scanned", rest: gets.join(", ") }
    }

    fn show(&self, _: Option<&str>, state: &Self::State) -> String {
        let shown = self.keys.iter().zip(state).map(|(key, value)| Kv::default().show(Some(key), value));
        shown.collect::<Vec<_>>().join(", ")
    }
}
