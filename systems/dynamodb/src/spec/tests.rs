//! Each property has a history that violates it.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_base::probe::Ghost as _;

use super::*;
use crate::message::{Change, Item, ItemWrite, Pending, WriteItem};
use crate::protocol::Rate;

const T: WriteId = WriteId { session: 1, number: 1 };

fn append(key: &str, number: i64) -> ItemWrite {
    ItemWrite { key: key.into(), expected: None, change: Change::Append(number) }
}

fn executed(index: u64, command: Command, effect: Effect, list: &[i64], time: u64) -> Observation {
    let timestamp = Timestamp { time, coordinator: 0 };
    let item = Box::new(Item { list: list.to_vec(), timestamp, lsn: index, ..Item::default() });
    let range = Some((String::new(), None));
    Observation::Executed { group: 0, index, command, effect: Ok(effect), item, range, share: 2 }
}

/// A write of "a" outside of transactions, after which it is this list.
fn wrote(index: u64, number: u64, list: &[i64], time: u64) -> Observation {
    let id = WriteId { session: 9, number };
    let command = Command::Write(WriteItem { id, write: append("a", 7) });
    executed(index, command, Effect::Wrote(Outcome::Written), list, time)
}

fn accepted(index: u64, expected: Option<Vec<i64>>) -> Observation {
    let timestamp = Timestamp { time: 50, coordinator: 1 };
    let write = ItemWrite { expected, ..append("a", 5) };
    let pending = Pending { id: T, timestamp, write };
    executed(index, Command::Prepare(pending), Effect::Voted(Vote::Accepted), &[], 0)
}

fn committed(index: u64, list: &[i64]) -> Observation {
    executed(index, Command::Commit(T, "a".into()), Effect::Settled(true), list, 50)
}

fn begun() -> Observation {
    Observation::Begun { index: 1, id: T, writes: vec![append("a", 5)] }
}

fn decided(index: u64, outcome: Outcome) -> Observation {
    Observation::Decided { index, id: T, outcome }
}

/// Returns the property that the last of these events violates; the others must be right.
fn violated(events: Vec<Observation>) -> &'static str {
    let (mut past, mut checked) = (Ghost::default(), Ok(()));
    for event in events {
        assert_eq!(checked, Ok(()));
        checked = past.observe(event);
    }
    checked.err().map_or("", |violation| violation.clause)
}

#[test]
fn each_property_can_fail() {
    use Outcome::{Conflict, Written};
    let install = Command::Install(Box::default());
    let Observation::Executed { index, command, effect, item, range, .. } =
        executed(1, install, Effect::Moved(None), &[], 0)
    else {
        unreachable!()
    };
    let second = |group, range, share| {
        let (command, effect, item) = (command.clone(), effect.clone(), item.clone());
        Observation::Executed { group, index, command, effect, item, range, share }
    };
    assert_eq!(violated(vec![wrote(1, 1, &[7], 9), second(1, range, 2)]), "D1 one_owner");
    let halves = vec![wrote(1, 1, &[7], 9), second(1, None, 2)];
    assert_eq!(violated([halves, vec![second(2, None, 4)]].concat()), "D11 shares_fit");
    assert_eq!(violated(vec![wrote(1, 1, &[7], 9), wrote(2, 2, &[7, 7], 9)]), "D2 times_increase");
    assert_eq!(violated(vec![wrote(1, 1, &[7], 8), wrote(2, 1, &[7, 7], 9)]), "D3 written_once");
    let mut unnumbered = wrote(2, 2, &[], 10);
    if let Observation::Executed { item, .. } = &mut unnumbered {
        item.lsn = 0;
    }
    assert_eq!(violated(vec![wrote(1, 1, &[7], 9), unnumbered]), "D12 changes_are_numbered");
    assert_eq!(violated(vec![accepted(1, None), committed(2, &[5])]), "D4 ledger_decides");
    let cancel = executed(2, Command::Cancel(T, "a".into()), Effect::Settled(true), &[], 0);
    let start = || vec![accepted(1, None), begun(), decided(2, Written)];
    assert_eq!(violated([start(), vec![cancel]].concat()), "D4 ledger_decides");
    assert_eq!(violated([start(), vec![decided(3, Conflict)]].concat()), "D5 decisions_are_final");
    assert_eq!(violated(vec![begun(), decided(2, Written)]), "D6 commits_have_all_votes");
    let completed = || Observation::Completed { index: 3, id: T };
    assert_eq!(violated([start(), vec![completed()]].concat()), "D7 all_or_nothing");
    let aborted = vec![accepted(1, None), begun(), decided(2, Conflict), completed()];
    assert_eq!(violated(aborted), "D7 all_or_nothing");
    let events = vec![accepted(1, Some(vec![])), begun(), decided(2, Written), wrote(2, 1, &[7], 9)];
    assert_eq!(violated([events, vec![committed(3, &[7, 5])]].concat()), "D8 conditions_hold");
    let read = Observation::ReadEarlier { key: "a".into(), list: vec![8] };
    assert_eq!(violated(vec![wrote(1, 1, &[7], 9), read]), "D9 reads_find_earlier_states");
    let granted = |tokens| {
        let (now, rate) = (Duration::from_secs(2), Rate { tokens: 10, burst: 1 });
        Observation::Granted { now, tokens, rate }
    };
    assert_eq!(
        violated(vec![Observation::BucketStarted, granted(20), granted(12)]),
        "D10 grants_within_rate"
    );
}

#[test]
fn a_right_history_violates_nothing() {
    let read = |list: &[i64]| Observation::ReadEarlier { key: "a".into(), list: list.to_vec() };
    let events = vec![
        wrote(1, 1, &[7], 9),
        accepted(2, Some(vec![7])),
        begun(),
        decided(2, Outcome::Written),
        committed(3, &[7, 5]),
        // Another server executes the same entry, and copies arrive.
        committed(3, &[7, 5]),
        wrote(4, 1, &[7, 5], 50),
        decided(3, Outcome::Written),
        Observation::Completed { index: 4, id: T },
        read(&[]),
        read(&[7]),
        read(&[7, 5]),
    ];
    assert_eq!(violated(events), "");
}

/// Returns a probe whose events all have different times.
fn probe() -> Probe {
    let now = Rc::new(Cell::new(0));
    Probe::new(move || Duration::from_nanos(now.replace(now.get() + 1)))
}

fn run(probe: &Probe, client: u64, op: Op, returned: Option<Returned>) {
    let ticket = probe.call(client, || op);
    if let Some(returned) = returned {
        probe.ret(ticket, || returned);
    }
}

fn read(lists: &[&[i64]]) -> Option<Returned> {
    Some(Returned::Read(lists.iter().map(|list| list.to_vec()).collect()))
}

#[test]
fn a_lost_write_is_not_linearizable() {
    let probe = probe();
    let get = || Op::Get("a".into(), true);
    let outcome = |outcome| Some(Returned::Outcome(outcome));
    run(&probe, 1, Op::Write(append("a", 1)), outcome(Outcome::Written));
    run(&probe, 1, Op::Write(append("a", 2)), outcome(Outcome::Conflict));
    run(&probe, 1, Op::TransactWrite(vec![append("a", 3), append("b", 4)]), None);
    run(&probe, 2, get(), read(&[&[1, 3]]));
    let delete = ItemWrite { key: "a".into(), expected: Some(vec![1]), change: Change::Delete };
    run(&probe, 2, Op::Write(delete.clone()), outcome(Outcome::ConditionFailed));
    run(&probe, 2, Op::Get("a".into(), false), read(&[&[1]]));
    assert!(linearizable(&probe, Budget::default()).is_linearizable());
    let delete = ItemWrite { expected: None, ..delete };
    run(&probe, 2, Op::Write(delete), outcome(Outcome::Written));
    run(&probe, 2, get(), read(&[&[1, 3]]));
    assert!(!linearizable(&probe, Budget::default()).is_linearizable());
}

#[test]
fn half_a_transaction_is_not_serializable() {
    let probe = probe();
    let both = Op::TransactWrite(vec![append("a", 1), append("b", 2)]);
    run(&probe, 1, both, Some(Returned::Outcome(Outcome::Written)));
    let keys = || Op::TransactGet(vec!["a".into(), "b".into()]);
    // Single reads see a transaction item by item, against the order of time.
    run(&probe, 2, Op::Get("a".into(), true), read(&[&[1]]));
    run(&probe, 2, Op::Get("b".into(), true), read(&[&[]]));
    run(&probe, 2, keys(), read(&[&[1], &[2]]));
    assert!(serializable(&probe, Budget::default()).holds());
    assert!(!strictly_serializable(&probe, Budget::default()).holds());
    run(&probe, 2, keys(), read(&[&[1], &[]]));
    assert!(!serializable(&probe, Budget::default()).holds());
}

#[test]
fn a_condition_that_held_is_a_read() {
    let probe = probe();
    let check = |key: &str| ItemWrite { key: key.into(), expected: Some(vec![]), change: Change::Check };
    for (client, writes) in [(1, [check("a"), append("b", 1)]), (2, [check("b"), append("a", 2)])] {
        run(&probe, client, Op::TransactWrite(writes.to_vec()), Some(Returned::Outcome(Outcome::Written)));
    }
    run(&probe, 3, Op::TransactGet(vec!["a".into(), "b".into()]), read(&[&[2], &[1]]));
    assert!(!serializable(&probe, Budget::default()).holds(), "write skew");
}
