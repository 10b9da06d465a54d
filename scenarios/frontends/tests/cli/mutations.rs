//! Drops, repeats, reorders or corrupts one effect of a correct history, and compares the check with a small oracle.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::{Value, json};
use stormglass_check::CheckTable;
use stormglass_harness::Verdict;
use stormglass_harness::internal::history::{Completeness, Producer, Recorder, check, line};
use stormglass_harness::weather::SmallRng;

use crate::Test;

pub(crate) const TESTS: &[Test] = &[
    ("mutations::of_stored_data", of_stored_data),
    ("mutations::of_appends_among_puts", of_appends_among_puts),
    ("mutations::of_the_total_of_a_bank", of_the_total_of_a_bank),
    ("mutations::of_polls", of_polls),
    ("mutations::of_replies_without_state", of_replies_without_state),
    ("mutations::of_the_instant_of_a_scan", of_the_instant_of_a_scan),
];

const SEEDS: u64 = 40;

/// A value that no client writes, and that is no sum of written ones.
const GARBAGE: u64 = 1 << 20;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Mutation {
    Drop,
    Repeat,
    Corrupt,
    Reorder,
    Nothing,
}

const MUTATIONS: [Mutation; 5] =
    [Mutation::Drop, Mutation::Repeat, Mutation::Corrupt, Mutation::Reorder, Mutation::Nothing];

impl Mutation {
    fn apply<T: Copy>(self, effects: &mut Vec<T>, at: usize, garbage: T) {
        match self {
            Mutation::Drop => _ = effects.remove(at),
            Mutation::Repeat => effects.insert(at, effects[at]),
            Mutation::Corrupt => effects[at] = garbage,
            Mutation::Reorder => effects.swap(at, at.saturating_sub(1)),
            Mutation::Nothing => {}
        }
    }
}

/// Returns the ids of a history's failures. Operations without times follow each other.
fn ids(table: &str, lines: &[Value]) -> BTreeSet<String> {
    let mut spec = CheckTable::new(Path::new(""));
    for (key, value) in table.split_whitespace().filter_map(|it| it.split_once('=')) {
        spec.set(key, value).unwrap();
    }
    let spec = spec.finish().unwrap();
    let mut history = Recorder::default();
    for (nth, line) in (1..).zip(lines) {
        let mut fields = json!({"client": nth % 3, "call": 10 * nth, "return": 10 * nth + 1});
        fields.as_object_mut().unwrap().extend(line.as_object().unwrap().clone());
        let mut parsed = line::parse(&fields.to_string()).unwrap();
        parsed.operation.client = history.number(&parsed.client);
        history.operations.push(parsed.operation);
    }
    let rules = spec.rules(Producer::StoryFile);
    let found = check(&history, &rules, &Completeness::Settled.into(), &mut |it| {
        Ok(spec.decide(&rules, it, &history.clients).unwrap())
    });
    let failures = found.failures.iter().chain(&found.further);
    failures
        .inspect(|it| assert_eq!(it.verdict, Verdict::Safety, "{table}: {it:?}"))
        .map(|it| it.id())
        .collect()
}

/// Asserts that neither loss nor duplication shares an id with the other, and that neither hides corruption.
fn assert_distinct(table: &str, [lost, repeated, corrupted, ..]: &[Vec<BTreeSet<String>>; 5]) {
    let [lost, repeated] = [lost, repeated].map(|runs| BTreeSet::from_iter(runs.iter().flatten().cloned()));
    assert!(!lost.is_empty() && !repeated.is_empty() && lost.is_disjoint(&repeated), "{table}");
    assert!(corrupted.iter().all(|ids| ids.is_empty() || !ids.is_subset(&(&lost | &repeated))), "{table}");
}

#[derive(Clone, Debug)]
enum Event {
    Acknowledged(u64),
    Unknown(u64),
    Refused(u64),
    /// A read, with the effects in the store.
    Read(Vec<u64>),
}

/// Returns a history of distinct powers of two that ends with three reads.
fn events(seed: u64, mutation: Mutation) -> Vec<Event> {
    let mut dice = SmallRng(seed);
    let mutated = 1 + dice.below(5);
    let mut effects = Vec::new();
    let mut events = vec![Event::Read(Vec::new())];
    for nth in 0..6 {
        let value = 1 << nth;
        let outcome = if nth == 0 { 7 } else { dice.below(8) };
        events.push(match outcome {
            0 => Event::Refused(value),
            1 | 2 => Event::Unknown(value),
            _ => Event::Acknowledged(value),
        });
        if outcome > 1 {
            let at = effects.len();
            effects.push(value);
            if nth == mutated {
                mutation.apply(&mut effects, at, GARBAGE);
            }
        }
        events.extend(dice.percent(50).then(|| Event::Read(effects.clone())));
    }
    events.extend(vec![Event::Read(effects); 3]);
    events
}

/// What a read shows of the effects.
type View = fn(&[u64]) -> Value;

/// Tries every instant for every write of unknown outcome.
fn is_linearizable(events: &[Event], state: &[u64], pending: &[u64], view: View) -> bool {
    let with = |list: &[u64], value: &u64| [list, &[*value]].concat();
    let Some((first, rest)) = events.split_first() else { return true };
    let continues = match first {
        Event::Acknowledged(value) => is_linearizable(rest, &with(state, value), pending, view),
        Event::Unknown(value) => is_linearizable(rest, state, &with(pending, value), view),
        Event::Refused(_) => is_linearizable(rest, state, pending, view),
        Event::Read(seen) => view(seen) == view(state) && is_linearizable(rest, state, pending, view),
    };
    continues
        || pending.iter().any(|value| {
            is_linearizable(
                events,
                &with(state, value),
                &Vec::from_iter(pending.iter().copied().filter(|it| it != value)),
                view,
            )
        })
}

/// Returns whether each read lies between the acknowledged and the attempted additions.
fn is_within_bounds(events: &[Event]) -> bool {
    let mut bounds = 0..1;
    events.iter().all(|event| {
        match event {
            Event::Acknowledged(value) => bounds = bounds.start + value..bounds.end + value,
            Event::Unknown(value) => bounds.end += value,
            Event::Refused(_) => {}
            Event::Read(seen) => return bounds.contains(&seen.iter().sum()),
        }
        true
    })
}

/// How a check reads and writes its data.
struct DataType {
    read: &'static str,
    write: &'static str,
    view: View,
    options: &'static str,
    shows: Shows,
}

/// What a read shows, which limits the mutations that a check can tell apart.
#[derive(Clone, Copy, PartialEq)]
enum Shows {
    /// Loss, duplication and corruption all differ.
    EachWrite,
    /// Loss differs from corruption. Writing a register or adding to a set twice in a row changes nothing.
    IdempotentWrites,
    /// Loss differs from the others. A repeated increment and one that has grown both just make the sum too large.
    Sum,
    /// Nothing differs: a lost, repeated or changed transfer leaves one account with too much and one with too little.
    Balances,
}

impl Shows {
    fn assert_ids(self, table: &str, found: &[Vec<BTreeSet<String>>; 5]) {
        let [lost, repeated, corrupted, ..] =
            found.each_ref().map(|runs| BTreeSet::from_iter(runs.iter().flatten()));
        let holds = match self {
            Shows::EachWrite => return assert_distinct(table, found),
            Shows::IdempotentWrites => repeated.is_empty() && lost.is_disjoint(&corrupted),
            Shows::Sum => repeated == corrupted && lost.is_disjoint(&corrupted),
            Shows::Balances => lost == repeated && lost == corrupted,
        };
        assert!(
            holds && !lost.is_empty() && !corrupted.is_empty(),
            "{table}: {lost:?}, {repeated:?}, {corrupted:?}"
        );
    }
}

fn data_type(key: &str, name: &str) -> Option<DataType> {
    let summary = |write, view: View| DataType {
        read: "read",
        write,
        view,
        options: "",
        shows: Shows::IdempotentWrites,
    };
    let list = |write| DataType { shows: Shows::EachWrite, ..summary(write, |it| json!(it)) };
    let sorted: View = |it| {
        let mut all = it.to_vec();
        all.sort_unstable();
        json!(all)
    };
    let bag = |write| DataType { view: sorted, options: "forbid=duplicated,unexpected", ..list(write) };
    let txn = |data| DataType { read: "r", options: "level=strict-serializable", ..data };
    Some(match name {
        "register" | "cas-register" | "lin-kv" => summary("write", |it| json!(it.last())),
        "kv" => DataType {
            view: |it| json!(it.iter().map(|it| format!("-{it}")).reduce(|text, next| text + &next)),
            ..list("append")
        },
        "append-list" => list("append"),
        "set" if key == "model" => summary("add", |it| json!(BTreeSet::from_iter(it))),
        "set" | "set-full" | "g-set" => bag("add"),
        "broadcast" => bag("broadcast"),
        "total-queue" => DataType { read: "drain", ..bag("enqueue") },
        "counter" | "g-counter" | "pn-counter" => {
            DataType { shows: Shows::Sum, ..summary("add", |it| json!(it.iter().sum::<u64>())) }
        }
        "bank" => DataType {
            options: "initial=a=9000000,b=0",
            shows: Shows::Balances,
            ..summary(
                "transfer",
                |it| json!({"a": 9_000_000 - it.iter().sum::<u64>(), "b": it.iter().sum::<u64>()}),
            )
        },
        "list-append" | "txn-list-append" => txn(list("append")),
        "rw-register" | "txn-rw-register" => txn(summary("w", |it| json!(it.last()))),
        // These have the tests below.
        "kafka" | "echo" | "unique-ids" => return None,
        other => panic!("{other} has no mutation test"),
    })
}

fn line_of(event: &Event, name: &str, data: &DataType) -> Value {
    let (kind, value) = match event {
        Event::Read(seen) if data.read == "r" => return json!({"txn": [["r", 0, (data.view)(seen)]]}),
        Event::Read(seen) => return json!({"op": data.read, "output": (data.view)(seen)}),
        Event::Acknowledged(value) => ("ok", value),
        Event::Unknown(value) => ("info", value),
        Event::Refused(value) => ("fail", value),
    };
    let mut line = match name {
        _ if data.read == "r" => json!({"txn": [[data.write, 0, value]]}),
        "bank" => {
            json!({"op": data.write, "from": "a", "to": "b", "amount": value, "ok": (kind == "ok").then_some(true)})
        }
        "kv" => json!({"op": data.write, "value": format!("-{value}")}),
        _ => json!({"op": data.write, "value": value}),
    };
    line["type"] = kind.into();
    line
}

fn of_stored_data() {
    for workload in stormglass_frontends::generated_workloads() {
        let name = workload.name.as_str();
        let Some(data) = data_type(workload.key, name) else { continue };
        let table = format!("{}={name} {}", workload.key, data.options);
        let run = |mutation, seed| {
            let all = events(seed, mutation);
            let writes = all.iter().filter(|it| !matches!(it, Event::Read(_)));
            let with_last_read = Vec::from_iter(writes.chain(all.last()).cloned());
            let is_valid = match name {
                _ if !workload.levels.is_empty() => is_linearizable(&all, &[], &[], data.view),
                "counter" => is_within_bounds(&all),
                _ => is_linearizable(&with_last_read, &[], &[], data.view),
            };
            let (events, finals) = if data.read == "drain" { (&with_last_read, 1) } else { (&all, 3) };
            let mut lines = Vec::from_iter(events.iter().map(|it| line_of(it, name, &data)));
            lines.iter_mut().rev().take(finals).for_each(|read| read["final"] = true.into());
            let found = ids(&table, &lines);
            assert_eq!(found.is_empty(), is_valid, "{table}, {mutation:?}: {events:?}");
            // An increment of unknown outcome can hide whether a wrong sum is too small or too large.
            let is_ambiguous =
                data.shows == Shows::Sum && all.iter().any(|it| matches!(it, Event::Unknown(_)));
            if is_ambiguous { BTreeSet::new() } else { found }
        };
        let found = MUTATIONS.map(|mutation| Vec::from_iter((0..SEEDS).map(|seed| run(mutation, seed))));
        assert!(
            found[0].iter().any(|ids| !ids.is_empty()) && found[4].iter().all(BTreeSet::is_empty),
            "{table}"
        );
        data.shows.assert_ids(&table, &found);
    }
}

fn of_appends_among_puts() {
    // Each word is a put, an append (`-`), a read (`?`) or a final read (`!`).
    let run = |words: &str| {
        let line = |word: &str| match word.split_at(1) {
            (mark @ ("?" | "!"), seen) => json!({"op": "get", "output": seen, "final": mark == "!"}),
            (mark, _) => json!({"op": if mark == "-" { "append" } else { "put" }, "value": word}),
        };
        ids("model=kv", &Vec::from_iter(words.split(' ').map(line)))
    };
    let [doubled, stale, lost] = ["a -1 !a-1-1", "a -1 ?a !a-1", "a -1 b !a-1"].map(run);
    assert_eq!((&(&doubled | &stale) | &lost).len(), 3);
    assert_eq!(run("a -1 b !b-1"), doubled, "a late copy loses nothing");
    assert_eq!(run("a -1 b -2 !b-1-2"), doubled);
    assert_eq!(run("a -1 b -2 !b-1"), lost, "a copy hides no loss");
    assert_eq!(run("a -1 ?a !a-1-1"), stale, "a known stale read stays the only failure");
}

/// The workload tells a corrupted balance from a lost transfer. The model has one id for all its violations.
fn of_the_total_of_a_bank() {
    for (key, is_distinct) in [("workload", true), ("model", false)] {
        let [lost, corrupted] = [0, GARBAGE].map(|balance| {
            let lines = [
                json!({"op": "read", "output": {"a": 9, "b": 0}}),
                json!({"op": "transfer", "from": "a", "to": "b", "amount": 1, "ok": true}),
                json!({"op": "read", "output": {"a": 9, "b": balance}, "final": true}),
            ];
            ids(&format!("{key}=bank initial=a=9,b=0"), &lines)
        });
        assert!(!lost.is_empty() && !corrupted.is_empty());
        assert_eq!(!corrupted.is_subset(&lost), is_distinct, "{key}");
    }
}

/// The consumer whose poll is mutated may be new, behind, caught up or rewound, or in its final polls.
fn of_polls() {
    let run = |mutation: Mutation, seed| {
        let mut dice = SmallRng(seed);
        let mutated = dice.below(16);
        let mut log = Vec::<[u64; 2]>::new();
        let mut lines = Vec::new();
        let mut position = 0;
        let mut is_valid = true;
        let poll = |from: u64, reply: &[[u64; 2]], is_final: bool| json!({"client": 9, "op": "poll", "key": 0, "value": from, "output": reply, "final": is_final});
        for round in 0..16 {
            for _ in
                0..[0, 0, 1, 3][if round == 0 { 3 } else { dice.below(4) as usize }] * u64::from(round < 14)
            {
                let offset = 2 * log.len() as u64;
                log.push([offset, 100 + offset]);
                lines.push(json!({"op": "send", "key": 0, "value": 100 + offset, "output": offset}));
            }
            if round == 14 || dice.percent(5) {
                position = 0;
            }
            let (earlier, due) = log.split_at(log.partition_point(|it| it[0] < position));
            let mut reply = due[..due.len().min(3)].to_vec();
            if round == mutated && mutation == Mutation::Repeat && dice.percent(50) {
                reply.splice(..0, earlier.last().copied());
            } else if round == mutated && !reply.is_empty() {
                let at = dice.below(reply.len() as u64) as usize;
                mutation.apply(&mut reply, at, [due[at][0], GARBAGE]);
            }
            is_valid &= due.starts_with(&reply);
            lines.push(poll(position, &reply, round >= 14));
            position = reply.last().map_or(position, |last| last[0] + 1);
        }
        lines.push(poll(0, &log, true));
        let found = ids("workload=kafka", &lines);
        assert_eq!(found.is_empty(), is_valid, "{mutation:?}: {}", json!(lines));
        found
    };
    assert_distinct(
        "kafka",
        &MUTATIONS.map(|mutation| Vec::from_iter((0..5 * SEEDS).map(|seed| run(mutation, seed)))),
    );
}

fn of_replies_without_state() {
    for (mutation, at) in MUTATIONS.into_iter().flat_map(|it| (0..5).map(move |at| (it, at))) {
        let mut replies = Vec::from_iter(0..5);
        mutation.apply(&mut replies, at, GARBAGE);
        let generated = Vec::from_iter(replies.iter().map(|id| json!({"op": "generate", "output": id})));
        assert_eq!(
            ids("workload=unique-ids", &generated).is_empty(),
            BTreeSet::from_iter(&replies).len() == replies.len()
        );
        let echoes = Vec::from_iter(
            (0..).zip(&replies).map(|(sent, echo)| json!({"op": "echo", "value": sent, "output": echo})),
        );
        assert_eq!(
            ids("workload=echo", &echoes).is_empty(),
            echoes.iter().all(|it| it["value"] == it["output"])
        );
    }
}

/// A scan that overlaps consecutive writes takes each key from any of their states. It is atomic if it equals one state.
fn of_the_instant_of_a_scan() {
    let mut verdicts = BTreeSet::new();
    for seed in 0..5 * SEEDS {
        let mut dice = SmallRng(seed);
        let mut states = vec![[None; 3]];
        let mut lines = vec![json!({"op": "put", "key": 0, "value": "unseen", "type": "info"})];
        for nth in 0..5 {
            let key = dice.below(3) as usize;
            let value = dice.percent(75).then_some(nth);
            states.push(states[nth]);
            states[nth + 1][key] = value;
            lines.push(
                json!({"op": if value.is_some() { "put" } else { "delete" }, "key": key, "value": value}),
            );
        }
        let seen = [0, 1, 2].map(|key| states[dice.below(6) as usize][key]);
        let output = Vec::from_iter((0..3).filter_map(|key| Some(json!([key, seen[key]?.to_string()]))));
        lines.push(json!({"client": 9, "op": "scan", "from": 0, "to": 3, "output": output, "call": 1}));
        assert!(ids("model=kv scans=sorted", &lines).is_empty());
        assert_eq!(
            ids("model=kv scans=atomic", &lines).is_empty(),
            states.contains(&seen),
            "{}",
            json!(lines)
        );
        verdicts.insert(states.contains(&seen));
    }
    assert_eq!(verdicts.len(), 2);
}
