//! Tests of the limits of the search: long, wide, hard and malformed histories.

use stormglass_checker::models::kv::{self, Kv};
use stormglass_checker::models::queue::{self, Queue};
use stormglass_checker::models::register::{Input, Output, Register};
use stormglass_checker::models::stack::{self, Stack};
use stormglass_checker::{
    Budget, Model, Next, Operation, Paths, Verdict, Why, check_by, check_detailed, check_parallel,
};

type Op = Operation<Input, Output>;

fn check(model: &Register, history: &[Op], budget: Budget) -> Verdict {
    check_by(model, history, budget, Paths::SearchOnly).verdict
}

fn write(value: u64, call: u64, ret: u64) -> Op {
    Operation::completed(value, Input::write("x", &value.to_string()), call, Output::Done, ret)
}

fn read(value: u64, call: u64, ret: u64) -> Op {
    let output = Output::Value(Some(value.to_string().as_str().into()));
    Operation::completed(value, Input::read("x"), call, output, ret)
}

/// Returns `width` concurrent writes, and then concurrent reads. No read in between determines an order, so
/// that refuting two different last values takes every subset of the writes.
fn burst(width: u64, values_read: &[u64]) -> Vec<Op> {
    let mut history: Vec<Op> = (0..width).map(|value| write(value, 0, 10)).collect();
    history.extend(values_read.iter().map(|value| read(*value, 20, 30)));
    history
}

#[test]
fn more_in_flight_than_a_word_has_bits() {
    // Reads during the burst fix the order: write i, read i, write i + 1 …
    let mut history: Vec<Op> = (0..100).map(|value| write(value, 0, 1000)).collect();
    history.extend((0..100).map(|value| read(value, 10 * value, 10 * value + 1)));
    assert!(check(&Register, &history, Budget::default()).is_linearizable());
}

#[test]
fn a_history_that_is_too_wide_is_undecided() {
    let verdict = check(&Register, &burst(1100, &[1099]), Budget::default());
    assert_eq!(verdict, Verdict::Undecided { explored: 0, why: Why::TooWide { operations: 1100 } });
}

/// A thousand operations are in flight whenever another one returns.
#[test]
fn lists_of_operations_in_flight_count_in_the_budget() {
    let mut history: Vec<Op> = (0..1000).map(|value| write(value, 0, 1_000_000)).collect();
    history.extend((1000..5000).map(|value| write(value, 10 * value, 10 * value + 1)));
    let undecided = Verdict::Undecided { explored: 0, why: Why::Memo };
    assert_eq!(check(&Register, &history, Budget { memo: 10_000, ..Budget::default() }), undecided);
    assert!(check(&Register, &history, Budget::default()).is_linearizable());
}

#[test]
fn a_budget_that_runs_out_is_no_pass() {
    let history = burst(20, &[1, 2]);
    let states = Budget { states: 1000, ..Budget::default() };
    assert_eq!(check(&Register, &history, states), Verdict::Undecided { explored: 1000, why: Why::States });
    let memo = Budget { memo: 1000, ..Budget::default() };
    assert!(
        matches!(check(&Register, &history, memo), Verdict::Undecided { why: Why::Memo, .. }),
        "{:?}",
        check(&Register, &history, memo)
    );
    let nothing = Budget { states: 0, memo: 0 };
    assert!(matches!(check(&Register, &history, nothing), Verdict::Undecided { .. }));
    assert!(check(&Register, &history[..12], Budget::default()).is_linearizable());
}

/// Each order of concurrent appends is another state, and a state takes more memory than an entry of the memo.
#[test]
fn the_states_of_appends_count_in_the_budget() {
    let append = |n| Operation::completed(n, kv::Input::append("x", &n.to_string()), 0, kv::Output::Done, 10);
    let mut history: Vec<_> = (0..10).map(append).collect();
    // With a delete in the history, the search cannot compare states with the read in advance.
    history.push(Operation::completed(10, kv::Input::delete("x"), 0, kv::Output::Done, 10));
    history.push(Operation::completed(0, kv::Input::get("x"), 20, kv::Output::Value(Some("00".into())), 30));
    // With an empty token, it cannot merge the texts that no reply shows.
    history.push(Operation::completed(11, kv::Input::append("x", ""), 40, kv::Output::Done, 50));
    assert_states_count(&Kv::default(), &history);
}

/// A model of which each step has many outcomes, and whose states weigh nothing.
struct Dice;

impl Model for Dice {
    type State = u64;
    type Input = bool;
    type Output = ();

    fn init(&self) -> u64 {
        0
    }

    fn step(&self, state: &u64, is_legal: &bool, _: Option<&()>) -> Next<u64> {
        Next::Any((0..if *is_legal { 1000 } else { 0 }).map(|face| 1000 * state + face).collect())
    }
}

#[test]
fn the_table_of_states_counts_in_the_budget() {
    let history =
        [(0, true), (2, true), (4, false)].map(|(at, input)| Operation::completed(0, input, at, (), at + 1));
    let verdict =
        check_by(&Dice, &history, Budget { memo: 1500, ..Budget::default() }, Paths::SearchOnly).verdict;
    assert!(matches!(verdict, Verdict::Undecided { explored: ..750, why: Why::Memo }), "{verdict:?}");
}

#[test]
fn the_states_of_queues_count_in_the_budget() {
    let add =
        |value: &str| (queue::Input::Enqueue { key: "x".into(), value: value.into() }, queue::Output::Done);
    let take = (queue::Input::Dequeue { key: "x".into() }, queue::Output::Taken(None));
    assert_states_count(&Queue, &ten_at_once(add, take));
}

#[test]
fn the_states_of_stacks_count_in_the_budget() {
    let add =
        |value: &str| (stack::Input::Push { key: "x".into(), value: value.into() }, stack::Output::Done);
    let take = (stack::Input::Pop { key: "x".into() }, stack::Output::Taken(None));
    assert_states_count(&Stack, &ten_at_once(add, take));
}

/// Returns ten concurrent operations that add different values, followed by `last`.
fn ten_at_once<I, O>(add: impl Fn(&str) -> (I, O), last: (I, O)) -> Vec<Operation<I, O>> {
    let adds = (0..10).map(|n| {
        let (input, output) = add(&n.to_string());
        Operation::completed(n, input, 0, output, 10)
    });
    adds.chain([Operation::completed(0, last.0, 20, last.1, 30)]).collect()
}

/// Asserts that the search runs out of memory long before the memo alone would be full.
fn assert_states_count<M: Model>(model: &M, history: &[Operation<M::Input, M::Output>]) {
    let budget = Budget { memo: 10_000, ..Budget::default() };
    let verdict = check_by(model, history, budget, Paths::SearchOnly).verdict;
    assert!(matches!(verdict, Verdict::Undecided { explored: ..7_000, why: Why::Memo }), "{verdict:?}");
}

/// With more than 64 concurrent operations, a configuration counts for several.
#[test]
fn configurations_of_wide_histories_count_more() {
    let narrow = burst(14, &[1, 2]);
    let unwritten = Operation::completed(0, Input::read("x"), 0, Output::Value(None), 1000);
    let wide = [narrow.clone(), vec![unwritten; 65]].concat();
    let decides = |history: &[Op], states: u64| {
        let budget = Budget { states, ..Budget::default() };
        !matches!(check(&Register, history, budget), Verdict::Undecided { .. })
    };
    let enough = (4..24).map(|power| 1 << power).find(|states| decides(&narrow, *states)).unwrap();
    assert!(!decides(&wide, 2 * enough) && decides(&wide, 8 * enough), "{enough}");
}

/// A configuration of a wide search counts for five, so that a turn may exceed its memory by four. The oldest
/// entries make room for new ones.
#[test]
fn a_wide_history_needs_little_memory() {
    let unwritten = Operation::completed(0, Input::read("x"), 0, Output::Value(None), 10_000);
    let mut history = vec![unwritten; 65];
    history.extend((1..950).map(|value| write(value, 4 * value, 4 * value + 1)));
    for memo in 7_890..7_910 {
        let verdict = check(&Register, &history, Budget { memo, ..Budget::default() });
        assert!(verdict.is_linearizable(), "{memo}: {verdict:?}");
    }
}

/// A key that is hard to decide does not delay the violation of another key.
#[test]
fn a_violation_is_found_beside_a_hard_key() {
    let mut history = burst(40, &[1, 2]);
    history.push(Operation::completed(0, Input::read("y"), 0, Output::Value(Some("9".into())), 1));
    let verdict = check(&Register, &history, Budget { states: 100_000, ..Budget::default() });
    assert_eq!(verdict.counterexample().and_then(|found| found.key.as_deref()), Some("y"));
}

/// The first of the two dequeues is wrong already, but only together with all dequeues before it.
#[test]
fn two_swapped_elements_of_a_long_queue_are_explained_by_themselves() {
    let text = |number: u64| number.to_string().into();
    let enqueue =
        |number| (queue::Input::Enqueue { key: "q".into(), value: text(number) }, queue::Output::Done);
    let dequeue =
        |number| (queue::Input::Dequeue { key: "q".into() }, queue::Output::Taken(Some(text(number))));
    let all = (0..32).map(enqueue).chain((0..30).chain([31, 30]).map(dequeue));
    let operation = |(at, (input, output))| Operation::completed(0, input, 2 * at, output, 2 * at + 1);
    let history: Vec<_> = (0_u64..).zip(all).map(operation).collect();
    let verdict = check_detailed(&Queue, &history, Budget::default()).verdict;
    assert!(verdict.counterexample().is_some_and(|found| found.operations.len() <= 4), "{verdict:?}");
}

#[test]
fn a_return_before_the_call_is_malformed() {
    let history = [write(1, 0, 5), write(2, 7, 6)];
    let why = Why::Malformed { operation: 1 };
    assert_eq!(check(&Register, &history, Budget::default()), Verdict::Undecided { explored: 0, why });
}

#[test]
fn an_empty_history_is_linearizable() {
    assert_eq!(check(&Register, &[], Budget::default()), Verdict::Linearizable { witness: Vec::new() });
}

/// If the operations of a key do not overlap, the search drops everything before the current one, so that a
/// few entries are enough for any length.
#[test]
fn a_sequential_history_needs_no_memory() {
    let mut history: Vec<Op> = Vec::new();
    for round in 0..5_000 {
        history.push(write(round, 10 * round, 10 * round + 2));
        history.push(read(round, 10 * round + 3, 10 * round + 4));
    }
    let budget = Budget { memo: 2, ..Budget::default() };
    assert!(check(&Register, &history, budget).is_linearizable());
    history[9_001] = read(17, 45_003, 45_004);
    assert!(check(&Register, &history, budget).is_violation());
}

/// Checks hard, easy and wrong keys with every budget on one thread and on several.
#[test]
fn the_result_does_not_depend_on_the_number_of_threads() {
    // Values are repeated, so that only the search decides. In round `late` the queue is empty for one client
    // although an element is left.
    let key = |name: &str, width: u64, late: Option<u64>| {
        let mut history = Vec::new();
        for round in 0..6 {
            for client in 0..width {
                let value = format!("{}", (round + client) % 3);
                let taken = (late != Some(round) || client > 0).then(|| value.as_str().into());
                let (call, ret) = (100 * round, 100 * round + 40);
                let enqueue = queue::Input::Enqueue { key: name.into(), value: value.as_str().into() };
                history.push(Operation::completed(client, enqueue, call, queue::Output::Done, ret));
                let dequeue = queue::Input::Dequeue { key: name.into() };
                let taken = queue::Output::Taken(taken);
                history.push(Operation::completed(client, dequeue, call + 50, taken, ret + 50));
            }
        }
        history
    };
    let parts = [("a", 5, None), ("b", 3, None), ("c", 4, Some(4)), ("d", 2, Some(5)), ("e", 3, None)];
    let (mut wrong, mut undecided) = (0, 0);
    for has_violation in [false, true] {
        let history: Vec<_> = parts
            .into_iter()
            .flat_map(|(name, width, late)| key(name, width, late.filter(|_| has_violation)))
            .collect();
        for budget in [
            Budget { states: 30, ..Budget::default() },
            Budget { states: 3_000, ..Budget::default() },
            Budget { memo: 200, ..Budget::default() },
            Budget { memo: 3_000, ..Budget::default() },
            Budget::default(),
        ] {
            let alone = check_detailed(&Queue, &history, budget);
            wrong += usize::from(alone.verdict.is_violation());
            undecided += usize::from(matches!(alone.verdict, Verdict::Undecided { .. }));
            for cores in [1, 3] {
                assert_eq!(check_parallel(cores, &Queue, &history, budget), alone, "{cores} {budget:?}");
            }
        }
        assert_eq!(check_detailed(&Queue, &history, Budget::default()).verdict.is_violation(), has_violation);
    }
    assert!(wrong > 0 && undecided > 0, "{wrong} {undecided}");
}

fn map_op(
    client: u64,
    input: kv::Input,
    (call, output, ret): (u64, kv::Output, u64),
) -> Operation<kv::Input, kv::Output> {
    Operation::completed(client, input, call, output, ret)
}

/// Two clients append at the same times, in another order than the search tries first. There are appends of
/// unknown outcome, and a failed compare-and-set, for which any of them may be the reason.
#[test]
fn operations_without_a_visible_effect_are_left_out_first() {
    let append = |value: String| kv::Input::append("x", &value);
    let mut history: Vec<_> = (0..12)
        .map(|client| Operation::pending(10 + client, append(format!("u{client},")), client))
        .collect();
    let mut order = String::new();
    for round in 0..8 {
        let (call, ret) = (100 + 10 * round, 109 + 10 * round);
        for client in 0..2 {
            history.push(map_op(client, append(format!("{client}.{round},")), (call, kv::Output::Done, ret)));
        }
        order.push_str(&format!("1.{round},0.{round},"));
    }
    let failed = (200, kv::Output::Swapped(false), 209);
    history.push(map_op(0, kv::Input::cas("x", Some("other"), "new"), failed));
    let seen = (210, kv::Output::Value(Some(order.as_str().into())), 219);
    history.push(map_op(0, kv::Input::get("x"), seen));
    let verdict = check_by(&Kv::default(), &history, Budget::default(), Paths::SearchOnly).verdict;
    assert!(verdict.is_linearizable(), "{verdict:?}");
}

/// Without the append of unknown outcome, the compare-and-set would not have failed.
#[test]
fn an_operation_without_a_visible_effect_may_be_needed() {
    let put = map_op(0, kv::Input::put("x", "a"), (0, kv::Output::Done, 9));
    let failed = map_op(0, kv::Input::cas("x", Some("a"), "b"), (20, kv::Output::Swapped(false), 29));
    let unseen = Operation::pending(1, kv::Input::append("x", "u"), 5);
    let holds = |history: &[Operation<kv::Input, kv::Output>]| {
        check_by(&Kv::default(), history, Budget::default(), Paths::SearchOnly).verdict.is_linearizable()
    };
    assert!(holds(&[put.clone(), unseen, failed.clone()]));
    assert!(!holds(&[put, failed]));
}

/// A model that panics for one key.
struct Fragile;

impl Model for Fragile {
    type State = ();
    type Input = &'static str;
    type Output = ();

    fn init(&self) {}

    fn step(&self, (): &(), key: &&'static str, _: Option<&()>) -> Next<()> {
        assert_ne!(*key, "dear", "no step");
        Next::when(*key != "cheap", || ())
    }

    fn key<'a>(&self, key: &'a &'static str) -> Option<&'a str> {
        Some(key)
    }
}

#[test]
fn a_panic_of_the_model_ends_the_check() {
    let is_violation = |keys: [&'static str; 3]| {
        let history = keys.map(|key| Operation::completed(0, key, 0, (), 1));
        let checked = std::panic::catch_unwind(|| check_parallel(2, &Fragile, &history, Budget::default()));
        checked.map(|checked| checked.verdict.is_violation()).ok()
    };
    assert_eq!(is_violation(["a", "dear", "e"]), None);
    // A single thread refutes this history before it comes to the key that panics.
    assert_eq!(is_violation(["cheap", "dear", "e"]), Some(true));
}

/// Each read needs another write of unknown outcome.
#[test]
fn thousands_of_unknown_outcomes_are_decided() {
    let mut history: Vec<Op> = Vec::new();
    for round in 0..2500 {
        history.push(Op { returned: None, ..write(round % 2, 10 * round, 10 * round) });
        history.push(read(round % 2, 10 * round + 1, 10 * round + 2));
    }
    assert!(check(&Register, &history, Budget::default()).is_linearizable());
    history.push(read(0, 30_000, 30_001));
    assert!(check(&Register, &history, Budget::default()).is_violation());
}
