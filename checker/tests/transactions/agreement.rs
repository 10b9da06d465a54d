//! Compares the check with brute force, on all small histories and on random larger ones. Each planted fault
//! must be noticed.

use crate::histories::{self, Rng};
use crate::oracle::{explains, is_serial_order};
use crate::repeated::{compare, with_values};
use std::collections::BTreeMap;
use stormglass_checker::Budget;
use stormglass_checker::transactions::{
    Fault, Initial, Isolation, Level, Op, Transaction, Verdict, check, check_with, jsonl,
};

/// By level, the numbers of histories that violate and that satisfy it.
type Tally = BTreeMap<Level, [usize; 2]>;

fn agree(history: &[Transaction], tally: &mut Tally) {
    for level in Level::ALL {
        let expected = explains(&Initial::new(), history, level);
        let verdict = check(history, level, Budget::default());
        assert!(!matches!(verdict, Verdict::Undecided { .. }), "{level}: {verdict:?} of\n{}", shown(history));
        assert_eq!(verdict.holds(), expected, "{level}: {verdict:#?} of\n{}", shown(history));
        tally.entry(level).or_default()[usize::from(expected)] += 1;
        check_answer(history, level, &verdict);
    }
}

fn shown(history: &[Transaction]) -> String {
    let mut lines = Vec::new();
    jsonl::write(&mut lines, history).unwrap();
    String::from_utf8(lines).unwrap()
}

/// Asserts that the order explains the history, and that cycles are closed.
fn check_answer(history: &[Transaction], level: Level, verdict: &Verdict) {
    if let Verdict::Holds { order } = verdict
        && level >= Level::Serializable
    {
        assert!(
            is_serial_order(&Initial::new(), history, level, order),
            "{level}: {order:?} of\n{}",
            shown(history)
        );
    }
    for anomaly in verdict.anomalies() {
        assert!(level.forbids(anomaly.phenomenon, anomaly.beyond), "{level}: {anomaly:?}");
        let mut followers = anomaly.cycle.iter().cycle().skip(1);
        for step in &anomaly.cycle {
            assert_eq!(Some(step.to), followers.next().map(|next| next.from), "{anomaly:?}");
        }
        let mut met = anomaly.transactions.clone();
        met.sort_unstable();
        met.dedup();
        assert_eq!(met.len(), anomaly.transactions.len(), "{anomaly:?}");
    }
}

/// Asserts that both verdicts occur, each at least once in 20 histories.
fn both_occur(tally: &Tally) {
    println!("{tally:?}");
    for (level, [no, yes]) in tally {
        assert!(20 * yes > *no && 20 * no > *yes, "{level}: {yes} hold, {no} do not");
    }
}

#[test]
fn all_histories_of_two_transactions_over_lists() {
    let mut tally = Tally::new();
    histories::all(true, |history| agree(history, &mut tally));
    both_occur(&tally);
}

#[test]
fn all_histories_of_two_transactions_over_registers() {
    let mut tally = Tally::new();
    histories::all(false, |history| agree(history, &mut tally));
    both_occur(&tally);
}

fn random(lists: bool, seed: u64, count: usize) {
    let (mut rng, mut tally) = (Rng(seed), Tally::new());
    for at in 0..count {
        agree(&histories::random(&mut rng, lists, 3 + at % 3), &mut tally);
    }
    both_occur(&tally);
}

#[test]
fn random_histories_over_lists() {
    random(true, 1, 1500);
}

#[test]
fn random_histories_over_registers() {
    random(false, 2, 1500);
}

#[test]
fn random_histories_with_repeated_values_at_all_levels() {
    let (mut rng, count) = (Rng(4), 3000);
    let mut held = vec![0; Isolation::all().count()];
    for at in 0..count {
        let found = compare(&mut rng, 2 + at % 4).unwrap_or_else(|difference| panic!("{difference}"));
        held.iter_mut().zip(found).for_each(|(held, holds)| *held += usize::from(holds));
    }
    assert!(held.iter().all(|held| (count / 50..count - count / 50).contains(held)), "{held:?}");
}

/// Returns concurrent transactions: eight that write two registers each, and some that read any two of these
/// values.
fn tangle(rng: &mut Rng) -> Vec<Transaction> {
    let writes: Vec<(i64, i64)> = (0..16).map(|value| (value % 2 * 3 + rng.below(3) as i64, value)).collect();
    let mut all: Vec<Vec<Op>> = writes
        .chunks(2)
        .map(|two| two.iter().map(|(key, value)| Op::write(*key, *value)).collect())
        .collect();
    for _ in 0..4 + rng.below(8) {
        let seen = [0, 1].map(|half| writes[2 * rng.below(8) as usize + half]);
        all.push(seen.map(|(key, value)| Op::read(key, value)).into());
    }
    (0..).zip(all).map(|(client, ops)| Transaction::ok(client, 0, rng.below(100), ops)).collect()
}

/// Of a few transactions, all writes are ordered at once. Among others, one conflict after the other is
/// repaired.
#[test]
fn random_histories_among_other_transactions() {
    let mut rng = Rng(5);
    for at in 0..600 {
        let small =
            if at % 2 == 0 { histories::random(&mut rng, at % 8 == 0, 4 + at % 3) } else { tangle(&mut rng) };
        let others = (100..132).map(|key| Transaction::ok(key as u64, 0, 100, vec![Op::write(key, 1)]));
        let history: Vec<Transaction> = small.iter().cloned().chain(others).collect();
        for level in Level::ALL {
            let verdict = check(&history, level, Budget::default());
            let expected = check(&small, level, Budget::default()).holds();
            assert_eq!(
                (verdict.holds(), verdict.anomalies().is_empty()),
                (expected, expected),
                "{}",
                shown(&small)
            );
            check_answer(&history, level, &verdict);
        }
    }
}

/// Returns the number of random histories until a check with a planted fault disagrees with brute force.
fn noticed_after(fault: Fault, most: usize) -> Option<usize> {
    let mut rng = Rng(3);
    (0..most).find(|at| {
        let mut history = histories::random(&mut rng, at % 2 == 0, 3 + at % 3);
        if at % 4 == 1 {
            history = with_values(3, history);
        }
        Level::ALL.into_iter().any(|level| {
            let verdict = check_with(&history, level, Budget::default(), fault);
            let is_decided = !matches!(verdict, Verdict::Undecided { .. });
            is_decided && verdict.holds() != explains(&Initial::new(), &history, level)
        })
    })
}

/// If `b` is chosen to come before `a`, neither can `h` read before `g` writes, nor `h2` before `g2`. The
/// times of the returns determine the first choice.
#[test]
fn a_choice_that_fails_is_taken_back() {
    let transactions = [
        ("a", vec![Op::write("x", 1), Op::write("a", 1)]),
        ("g", vec![Op::read("a", 1), Op::write("z", 2), Op::write("g", 1)]),
        ("g2", vec![Op::read("a", 1), Op::write("z2", 2), Op::write("g2", 1)]),
        ("c", vec![Op::write("y", 1)]),
        ("f", vec![Op::write("z", 1), Op::write("f", 1)]),
        ("f2", vec![Op::write("z2", 1), Op::write("f2", 1)]),
        ("h", vec![Op::read("z", 1), Op::read("g2", 1)]),
        ("h2", vec![Op::read("z2", 1), Op::read("g", 1)]),
        ("b", vec![Op::read("f", 1), Op::read("f2", 1), Op::write("x", 2)]),
        ("d", vec![Op::write("y", 2)]),
        ("reads a and d", vec![Op::read("x", 1), Op::read("y", 2)]),
        ("reads b and c", vec![Op::read("x", 2), Op::read("y", 1)]),
    ];
    // Of a few transactions, all writes would be ordered at once.
    let others = (0..40).map(|key| vec![Op::write(key, 1)]);
    let numbered = (0..).zip(transactions.into_iter().map(|(_, ops)| ops).chain(others));
    let mut history: Vec<Transaction> = numbered.map(|(at, ops)| Transaction::ok(at, 0, 0, ops)).collect();
    let (mut rng, mut taken_back) = (Rng(6), 0);
    for _ in 0..200 {
        history.iter_mut().for_each(|transaction| transaction.returned = Some(rng.below(1000)));
        let verdict = check(&history, Level::Serializable, Budget::default());
        assert!(verdict.holds());
        check_answer(&history, Level::Serializable, &verdict);
        let faulty = check_with(&history, Level::Serializable, Budget::default(), Fault::NeverBacksUp);
        taken_back += usize::from(!faulty.holds());
    }
    assert!(taken_back > 0);
}

#[test]
fn every_planted_fault_is_noticed() {
    let mut unnoticed = Vec::new();
    for fault in [
        Fault::AntiDependenciesForgotten,
        Fault::RealTimeForgotten,
        Fault::ProcessForgotten,
        Fault::ShorterTakenAsPrefix,
        Fault::UnobservedForgotten,
        Fault::UnknownTakenAsFailed,
        Fault::AbortedTakenAsCommitted,
        Fault::OpenIntervals,
        Fault::IntermediateTakenAsFinal,
        Fault::WriteConflictsIgnored,
        Fault::InferredReversed,
        Fault::WeakerTakenAsStronger,
        Fault::SerialTakenAsRealTime,
        Fault::InternalIgnored,
    ] {
        let by = noticed_after(fault, 4000);
        println!("{fault:?} is noticed after {by:?} histories");
        unnoticed.extend(by.is_none().then_some(fault));
    }
    assert!(unnoticed.is_empty(), "{unnoticed:?} went unnoticed");
}
