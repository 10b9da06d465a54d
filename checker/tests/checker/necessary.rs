//! Tests of the necessary conditions: long histories with repeated values, in which one reply is wrong, are refuted without
//! a search, and the counterexample has that reply.

use stormglass_checker::models::{append_list, queue, register, set};
use stormglass_checker::{Budget, Counterexample, Model, Operation, Verdict, check};

/// A budget without a search.
const NOTHING: Budget = Budget { states: 0, memo: 0 };

fn refuted<M: Model>(model: &M, history: &[Operation<M::Input, M::Output>]) -> Counterexample {
    match check(model, history, NOTHING) {
        Verdict::NotLinearizable(found) => *found,
        verdict => panic!("expected a violation: {verdict:?}"),
    }
}

/// Returns concurrent writes and reads of three values, four clients at a time.
fn registers(count: u64) -> Vec<Operation<register::Input, register::Output>> {
    use register::{Input, Output};
    let operation = |at: u64| {
        let (client, call) = (at % 4, 10 * (at / 4));
        let value = (at / 8 % 3).to_string();
        match at / 4 % 2 {
            0 => Operation::completed(client, Input::write("x", &value), call, Output::Done, call + 9),
            _ => {
                let seen = Output::Value(Some(value.as_str().into()));
                Operation::completed(client, Input::read("x"), call, seen, call + 9)
            }
        }
    };
    (0..count).map(operation).collect()
}

fn read(value: &str, call: u64) -> Operation<register::Input, register::Output> {
    let output = register::Output::Value(Some(value.into()));
    Operation::completed(9, register::Input::read("x"), call, output, call + 1)
}

#[test]
fn a_value_that_was_not_written_is_named() {
    let mut history = registers(1000);
    history.push(read("7", 1200));
    let found = refuted(&register::Register, &history);
    assert_eq!((&found.operations[..], found.minimal, found.culprit), (&[1000][..], true, 1000));
    // It is written, but later.
    history.push(Operation::completed(
        0,
        register::Input::write("x", "7"),
        3000,
        register::Output::Done,
        3001,
    ));
    let found = refuted(&register::Register, &history);
    assert_eq!((&found.operations[..], found.culprit), (&[1000][..], 1000));
}

#[test]
fn a_value_that_was_overwritten_is_named() {
    let mut history = registers(200);
    assert!(check(&register::Register, &history, Budget::default()).is_linearizable());
    // The last value is 0: 2 was overwritten 80 ns before.
    history.push(read("2", 600));
    let found = refuted(&register::Register, &history);
    assert!(found.operations.contains(&200) && found.culprit == 200, "{found:?}");
}

#[test]
fn a_lost_append_of_a_repeated_element_is_named() {
    use append_list::{AppendList, Input, Output};
    let append = |at: u64| {
        let input = Input::Append { key: "x".into(), value: (at % 3).to_string().into() };
        Operation::completed(at % 4, input, 10 * at, Output::Done, 10 * at + 5)
    };
    let read = |count: u64, call: u64| {
        let seen = (0..count).map(|at| (at % 3).to_string().into()).collect();
        Operation::completed(5, Input::Read { key: "x".into() }, call, Output::Elements(seen), call + 1)
    };
    let mut history: Vec<_> = (0..300).map(append).collect();
    history.push(read(300, 4000));
    assert!(check(&AppendList, &history, NOTHING).counterexample().is_none());
    history.push(read(299, 5000));
    assert_eq!(refuted(&AppendList, &history).culprit, 301);
    // An element that was appended a hundred times, and read once more.
    history.truncate(300);
    history.push(read(301, 4000));
    assert_eq!(refuted(&AppendList, &history).operations, [300]);
}

#[test]
fn an_element_that_was_taken_twice_is_named() {
    use queue::{Input, Output, Queue};
    let enqueue = |value: &str, at| {
        let input = Input::Enqueue { key: "x".into(), value: value.into() };
        Operation::completed(0, input, at, Output::Done, at + 1)
    };
    let dequeue = |value: &str, at| {
        let output = Output::Taken(Some(value.into()));
        Operation::completed(1, Input::Dequeue { key: "x".into() }, at, output, at + 1)
    };
    let mut history: Vec<_> =
        (0..50).flat_map(|at| [enqueue("a", 4 * at), dequeue("a", 4 * at + 2)]).collect();
    history.extend([enqueue("b", 300), dequeue("b", 400), dequeue("b", 500)]);
    let found = refuted(&Queue, &history);
    assert_eq!((&found.operations[..], found.culprit), (&[101, 102][..], 102));
}

#[test]
fn a_lost_element_of_a_set_with_removals_is_named() {
    use set::{Input, Output, Set};
    let done = |input, at| Operation::completed(0, input, at, Output::Done, at + 1);
    let add = |value: &str, at| done(Input::Add { key: "x".into(), value: value.into() }, at);
    let remove = |value: &str, at| done(Input::Remove { key: "x".into(), value: value.into() }, at);
    let read = |seen: &[&str], at| {
        let output = Output::Elements(seen.iter().map(|value| (*value).into()).collect());
        Operation::completed(1, Input::Read { key: "x".into() }, at, output, at + 1)
    };
    let mut history = vec![add("a", 0), add("b", 10), remove("a", 20), read(&["b"], 30)];
    assert!(check(&Set, &history, Budget::default()).is_linearizable());
    history.push(read(&[], 40));
    assert_eq!(refuted(&Set, &history).operations, [1, 4]);
    history[4] = read(&["b", "c"], 40);
    assert_eq!(refuted(&Set, &history).operations, [4]);
}

#[test]
fn a_total_that_no_deposits_give_is_named() {
    use stormglass_checker::models::bank::{Bank, Input, Output};
    let transfer = |at: u64| Input::Transfer { from: "a".into(), to: "b".into(), amount: 1 + at % 7 };
    let mut history: Vec<_> = (0..100).map(|at| Operation::pending(at, transfer(at), at)).collect();
    let seen = Output::Balances([("a".into(), 900), ("b".into(), 101)].into());
    history.push(Operation::completed(100, Input::Read, 200, seen, 201));
    let bank = Bank::new([("a".into(), 1000)]);
    assert_eq!(refuted(&bank, &history).operations, [100]);
    // A deposit of unknown outcome explains the total.
    history.push(Operation::pending(101, Input::Deposit { to: "b".into(), amount: 1 }, 150));
    assert!(check(&bank, &history, NOTHING).counterexample().is_none());
}

#[test]
fn a_queue_refuses_an_element_exactly_if_it_is_full() {
    use stormglass_checker::models::bounded_queue::BoundedQueue;
    let lines = r#"{"client":0,"op":"enqueue","value":1,"call":0,"return":1}
        {"client":1,"op":"enqueue","value":2,"call":2}
        {"client":0,"op":"enqueue","value":3,"ok":false,"call":4,"return":5}
        {"client":0,"op":"dequeue","output":1,"call":6,"return":7}
        {"client":0,"op":"enqueue","value":4,"call":8,"return":9}"#;
    let history = stormglass_checker::format::jsonl::read::<BoundedQueue>("queue", lines.as_bytes()).unwrap();
    let culprit = |capacity| {
        check(&BoundedQueue { capacity }, &history, Budget::default()).counterexample().map(|it| it.culprit)
    };
    assert_eq!([0, 1, 2, 3].map(culprit), [Some(0), None, None, Some(2)]);
    assert_eq!(refuted(&BoundedQueue { capacity: 1 }, &history[1..]).operations, [2]);
}
