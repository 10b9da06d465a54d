//! Tests of the memory budget with states that grow without a bound.

use stormglass_checker::models::Text;
use stormglass_checker::models::bank::{self, Bank};
use stormglass_checker::models::queue::{Input, Output, Queue};
use stormglass_checker::models::register::{self, Register};
use stormglass_checker::online::{Online, Standing};
use stormglass_checker::{Budget, Model, Next, Operation, Role, Verdict, Why, check, consistency};

/// Returns operations on a queue that always has `waiting` elements or one more. There are few distinct
/// elements, so that only the search can decide.
fn long_queue(waiting: u64, count: u64) -> Vec<Operation<Input, Output>> {
    let value = |nth: u64| format!("v{}", nth % 10).into();
    let mut history = Vec::new();
    let mut operation = |input, output| {
        let at = 2 * history.len() as u64;
        history.push(Operation::completed(at % 4, input, at, output, at + 1));
    };
    let enqueue = |nth| Input::Enqueue { key: "q".into(), value: value(nth) };
    for nth in 0..waiting {
        operation(enqueue(nth), Output::Done);
    }
    for nth in 0..count {
        operation(enqueue(waiting + nth), Output::Done);
        operation(Input::Dequeue { key: "q".into() }, Output::Taken(Some(value(nth))));
    }
    history
}

#[test]
fn a_long_queue_takes_little_memory() {
    let budget = Budget { memo: 10_000, ..Budget::default() };
    let verdict = check(&Queue, &long_queue(500, 1000), budget);
    assert!(verdict.is_linearizable(), "{}", format!("{verdict:?}").chars().take(300).collect::<String>());
}

/// Each order of the operations in flight leads to another state, after each of which there is a dequeue.
#[test]
fn many_states_of_a_long_queue_take_little_memory() {
    let mut history = long_queue(2000, 0);
    let start = 2 * history.len() as u64;
    let enqueue = |nth: u64| Input::Enqueue { key: "q".into(), value: format!("w{nth}").into() };
    let dequeue = |client, at, value: &str, end| {
        Operation::completed(
            client,
            Input::Dequeue { key: "q".into() },
            at,
            Output::Taken(Some(value.into())),
            end,
        )
    };
    let put = |nth| Operation::completed(nth, enqueue(nth), start + nth, Output::Done, start + 50);
    history.extend((0..6).map(put));
    history.push(dequeue(6, start + 6, "v0", start + 50));
    history.push(dequeue(0, start + 60, "v9", start + 61));
    let verdict = check(&Queue, &history, Budget { memo: 30_000, ..Budget::default() });
    assert!(verdict.is_violation(), "{verdict:?}");
}

/// Returns deposits to 500 accounts, one after the other, with a read of all balances after every `period` of
/// them.
fn many_accounts(period: u64) -> Vec<Operation<bank::Input, bank::Output>> {
    use bank::{Input, Output};
    let account = |nth: u64| -> Text { format!("a{}", nth % 500).into() };
    let mut balances = std::collections::BTreeMap::new();
    let mut history = Vec::new();
    for nth in 1..=1500 {
        *balances.entry(account(nth)).or_insert(0) += 1;
        history.push((Input::Deposit { to: account(nth), amount: 1 }, Output::Done));
        if nth % period == 0 {
            history.push((Input::Read, Output::Balances(balances.clone())));
        }
    }
    let operation = |(at, (input, output))| Operation::completed(at % 4, input, 2 * at, output, 2 * at + 1);
    (0_u64..).zip(history).map(operation).collect()
}

#[test]
fn states_before_a_cut_are_dropped() {
    let judge = |period| {
        check(&Bank::default(), &many_accounts(period), Budget { memo: 100_000, ..Budget::default() })
    };
    assert!(judge(10).is_linearizable());
    assert!(matches!(judge(2000), Verdict::Undecided { why: Why::Memo, .. }));
}

#[test]
fn states_count_in_the_sequential_search() {
    let judge = |memo| {
        consistency::sequential(&Bank::default(), &many_accounts(2000), Budget { memo, ..Budget::default() })
    };
    assert!(matches!(judge(100_000), consistency::Verdict::Undecided { why: Why::Memo, .. }));
    assert!(judge(2_000_000).holds());
}

#[test]
fn states_count_while_a_history_grows() {
    let judge = |memo| {
        let mut online = Online::new(Bank::default(), Budget { memo, ..Budget::default() });
        for nth in 0..300 {
            let deposit = bank::Input::Deposit { to: format!("a{nth}").into(), amount: 1 };
            let ticket = online.call(0, deposit);
            online.returned(ticket, bank::Output::Done);
        }
        online.standing() == Standing::Explained
    };
    assert!(!judge(150) && judge(5_000));
}

/// A state counts once, however many configurations and open operations refer to it.
#[test]
fn a_shared_state_counts_once_while_a_history_grows() {
    use stormglass_checker::models::set::{Input, Output, Set};
    let mut online = Online::new(Set, Budget { memo: 100_000, ..Budget::default() });
    let add = |value: String| Input::Add { key: "s".into(), value: value.into() };
    for nth in 0..300 {
        let ticket = online.call(0, add(format!("v{nth}")));
        online.returned(ticket, Output::Done);
    }
    let tickets: Vec<_> = (0..5).map(|client| online.call(client, add(format!("w{client}")))).collect();
    for ticket in tickets {
        assert_eq!(online.returned(ticket, Output::Done), Standing::Explained);
    }
}

/// A register with large values.
struct Blobs;

impl Model for Blobs {
    type State = <Register as Model>::State;
    type Input = register::Input;
    type Output = register::Output;

    fn init(&self) -> Self::State {
        Register.init()
    }

    fn step(
        &self,
        state: &Self::State,
        input: &Self::Input,
        output: Option<&Self::Output>,
    ) -> Next<Self::State> {
        Register.step(state, input, output)
    }

    fn weight(&self, _: &Self::State) -> usize {
        1000
    }

    fn settles(&self, input: &Self::Input, output: &Self::Output) -> bool {
        Register.settles(input, output)
    }

    fn role<'a>(&self, input: &'a Self::Input, output: Option<&'a Self::Output>) -> Role<'a> {
        Register.role(input, output)
    }
}

/// The search refers to values of registers by the numbers of their states, which change when states are
/// dropped.
#[test]
fn a_register_may_have_large_values() {
    use register::{Input, Output};
    let write = |nth: u64| {
        Operation::completed(
            nth % 3,
            Input::write("x", &(nth % 4).to_string()),
            2 * nth,
            Output::Done,
            2 * nth + 1,
        )
    };
    let mut history: Vec<_> = (0..40).map(write).collect();
    let read =
        |value: &str| Operation::completed(0, Input::read("x"), 90, Output::Value(Some(value.into())), 91);
    history.push(read("3"));
    assert!(check(&Blobs, &history, Budget::default()).is_linearizable());
    history[40] = read("2");
    assert!(check(&Blobs, &history, Budget::default()).is_violation());
}
