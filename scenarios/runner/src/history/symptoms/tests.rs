//! Tests the symptoms of small histories.

use proptest::prelude::*;
use stormglass_checker::models::{counter, kv, register, set};
use stormglass_checker::{Budget, Model, Operation, check};

use super::*;
use crate::outcome::{Verdict, Violation};

fn symptoms<M: Model>(
    model: &M,
    history: &[Operation<M::Input, M::Output>],
    final_from: Option<u64>,
) -> Vec<HistorySymptom> {
    let failures = split(
        Failure::new(Verdict::Safety, Violation::new("", "", "")),
        &IndexedOp::all_of(model, history),
        final_from,
        &Default::default(),
    );
    let symptom = |failure: Failure| {
        if let FailureSignature::History { symptom, .. } = failure.identity { Some(symptom) } else { None }
    };
    failures.into_iter().filter_map(symptom).collect()
}

/// Returns the symptoms of operations that follow each other. In `text`, `w1` writes 1, `u1` does so
/// without an answer, `r1` reads 1, and `f1` is a final read. Each operation has its own client.
fn of_text<M: Model>(
    model: M,
    text: &str,
    make: impl Fn(bool, &str) -> (M::Input, M::Output),
) -> Vec<HistorySymptom> {
    let history =
        (1..).zip(text.split(' ')).map(|(nth, word)| match make(word.starts_with(['r', 'f']), &word[1..]) {
            (input, _) if word.starts_with('u') => Operation::pending(nth, input, 2 * nth),
            (input, output) => Operation::completed(nth, input, 2 * nth, output, 2 * nth + 1),
        });
    let final_from = text.split(' ').position(|word| word.starts_with('f')).map(|at| 2 * at as u64 + 2);
    symptoms(&model, &Vec::from_iter(history), final_from)
}

fn of_register(is_read: bool, value: &str) -> (register::Input, register::Output) {
    match is_read {
        true => {
            (register::Input::read("x"), register::Output::Value((!value.is_empty()).then(|| value.into())))
        }
        false => (register::Input::write("x", value), register::Output::Done),
    }
}

#[test]
fn registers_have_their_symptoms() {
    for (text, expected) in [
        ("w1 w2 r1 f2", &[Stale][..]),
        ("w1 w2 r1", &[Stale]),
        ("w1 w2 f1 f2", &[Stale]),
        ("w1 u2 r2 r1 f2", &[Stale]),
        ("w1 w2 r1 f1 f1", &[Lost]),
        ("w1 u2 r2 f1", &[Undone]),
        ("u1 r1 w2 f1", &[Lost]),
        ("w1 f", &[Lost]),
        ("w1 f7", &[NeverWritten]),
        ("r1 w1 r", &[NeverWritten, Stale]),
        ("u1 u2 r1 r2 r1", &[Misordered]),
    ] {
        assert_eq!(of_text(register::Register, text, of_register), expected, "{text}");
    }
}

#[test]
fn sets_and_counters_have_their_symptoms() {
    let of_set = |is_read: bool, value: &str| match is_read {
        true => (
            set::Input::Read { key: "x".into() },
            set::Output::Elements(value.split(',').map(Into::into).collect()),
        ),
        false => (set::Input::Add { key: "x".into(), value: value.into() }, set::Output::Done),
    };
    for (text, expected) in [
        ("w1 w2 r2 u3 f1,2", Stale),
        ("w1 w2 f2", Lost),
        ("w1 u2 r1,2 f1", Undone),
        ("w1 f1,7", NeverWritten),
    ] {
        assert_eq!(of_text(set::Set, text, of_set), [expected], "{text}");
    }
    let of_counter = |is_read: bool, value: &str| match is_read {
        true => (counter::Input::Read { key: "x".into() }, counter::Output::Value(value.parse().unwrap())),
        false => (counter::Input::Inc { key: "x".into(), by: value.parse().unwrap() }, counter::Output::Done),
    };
    for (text, expected) in [("w1 w2 r1 u-1 f2", Stale), ("w1 w2 f2", Lost), ("w1 u1 f3", NeverWritten)] {
        assert_eq!(of_text(counter::Counter, text, of_counter), [expected], "{text}");
    }
}

#[test]
fn each_part_of_a_value_with_appends_counts() {
    let of_kv = |is_read: bool, value: &str| match is_read {
        true => (kv::Input::get("x"), kv::Output::value(Some(value))),
        false if value.starts_with('-') => (kv::Input::append("x", value), kv::Output::Done),
        false => (kv::Input::put("x", value), kv::Output::Done),
    };
    for (read, expected) in [
        ("1-2-2-23", Misordered),
        ("1-2-23-2", Misordered),
        ("-2-23", Lost),
        ("1-23", Lost),
        ("1-7-23", NeverWritten),
        ("1é-2-23", NeverWritten),
    ] {
        assert_eq!(of_text(kv::Kv::default(), &format!("w1 w-2 w-23 f{read}"), of_kv), [expected], "{read}");
    }
}

proptest! {
    #[test]
    fn no_read_of_a_linearizable_history_has_a_symptom(
        steps in prop::collection::vec((any::<bool>(), 0..3_u8, 0..20_u64, 0..9_u64), 1..30),
    ) {
        let mut history = Vec::new();
        for (client, (is_read, value, call, takes)) in (0..).zip(steps) {
            let (input, output) = of_register(is_read, &value.to_string());
            history.push(Operation::completed(client, input, 2 * call, output, 2 * (call + takes) + 1));
            if check(&register::Register, &history, Budget::default()).counterexample().is_some() {
                history.pop();
            }
        }
        prop_assert!(symptoms(&register::Register, &history, Some(20)).iter().all(|it| *it == Misordered));
    }
}
