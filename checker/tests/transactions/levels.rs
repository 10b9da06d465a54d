//! Examples of initial states, repeated values and read uncommitted.

use crate::papers::concurrent;
use stormglass_checker::Budget;
use stormglass_checker::transactions::{
    Anomaly, Initial, Isolation, Level, Op, Status, Transaction, Verdict, check, check_from,
};

/// Both transactions read the value that the third writes, and only one of them can come right after it.
#[test]
fn no_initial_value_is_guessed() {
    let update = || vec![Op::read("x", 2), Op::write("x", 1)];
    let history = concurrent(vec![update(), update(), vec![Op::write("x", 2)]]);
    let verdict = check(&history, Level::StrictSerializable, Budget::default());
    assert_eq!(verdict.anomalies()[0].name(), "lost-update");
    let two = Initial::from([("x".into(), 2.into())]);
    assert!(check_from(&two, &history, Level::StrictSerializable.into(), Budget::default()).holds());
}

#[test]
fn repeated_values_name_the_reads_that_have_no_order() {
    let update = || vec![Op::read("x", 2), Op::write("x", 1)];
    let write = || vec![Op::write("x", 2)];
    let history = concurrent(vec![write(), write(), update(), vec![Op::read("x", 1)], update(), update()]);
    let verdict = check(&history, Level::SnapshotIsolation, Budget::default());
    let said = "no order explains what T2, T4, T5 read, whichever of the equal writes they saw";
    assert_eq!(verdict.anomalies()[0].sentence, said);
    assert!(check(&history[..5], Level::Serializable, Budget::default()).holds());
    let Verdict::Undecided { why, .. } = check(&history, Level::Serializable, Budget { states: 1, memo: 1 })
    else {
        panic!("one state must not be enough")
    };
    assert!(why.to_string().starts_with("T0 and T1 both wrote 2 to x, so a search was needed"), "{why}");
}

#[test]
fn read_uncommitted_forbids_dirty_writes_and_permits_dirty_reads() {
    let names = |history: &[Transaction]| {
        let verdict = check_from(&Initial::new(), history, Isolation::ReadUncommitted, Budget::default());
        assert_eq!(verdict.holds(), verdict.anomalies().is_empty());
        verdict.anomalies().iter().map(Anomaly::name).collect::<Vec<_>>().join(" ")
    };
    let both = |value: i64| vec![Op::append("x", value), Op::append("y", value)];
    let mut lists = concurrent(vec![both(1), both(2), vec![Op::list("x", [1, 2]), Op::list("y", [2, 1])]]);
    assert_eq!(names(&lists), "G0");
    lists[0].status = Status::Fail;
    assert_eq!(names(&lists), "");
    let after = |read, write| vec![Op::write(write, 1), Op::read(read, 1), Op::write(read, 2)];
    assert_eq!(names(&concurrent(vec![after("x", "y"), after("y", "x")])), "G0");
    let circular = |read, write| vec![Op::write(write, 1), Op::read(read, 1), Op::write(write, 2)];
    assert_eq!(names(&concurrent(vec![circular("x", "y"), circular("y", "x")])), "");
    assert_eq!(names(&concurrent(vec![vec![Op::read("x", 1)]])), "garbage-read");
    assert_eq!(names(&concurrent(vec![both(1), vec![Op::list("x", [1, 1])]])), "duplicate-elements");

    let (write, read) = (|value: i64| Op::write("x", value), |value: i64| Op::read("x", value));
    assert_eq!(names(&concurrent(vec![vec![write(5), read(6), write(7)], vec![write(6)]])), "G0");
    assert_eq!(names(&concurrent(vec![vec![write(1), read(2)], vec![write(2), read(1)]])), "G0");
    assert_eq!(names(&concurrent(vec![vec![write(1), read(2)], vec![write(2)]])), "");
    for alone in [
        vec![write(1), read(2), write(2)],
        vec![write(1), write(2), read(1)],
        vec![write(1), Op::null("x")],
        vec![Op::list("x", [1]), Op::append("x", 1)],
    ] {
        assert_eq!(names(&concurrent(vec![alone])), "internal");
    }
}
