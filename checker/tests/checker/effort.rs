//! Tests that explaining a violation takes bounded work, even if no small counterexample exists.

use std::cell::Cell;
use stormglass_checker::consistency::{Forks, fork_linearizable};
use stormglass_checker::models::bank::{Bank, Input, Output};
use stormglass_checker::transactions::{self, Level, Op, Transaction};
use stormglass_checker::{Budget, Model, Next, Operation, Seen, check, draw};

/// A bank model that panics when the checker has called it too often.
struct Metered {
    bank: Bank,
    work_left: Cell<usize>,
}

impl Metered {
    fn new() -> Metered {
        let bank = Bank::new((0..5).map(|account| (account.to_string().as_str().into(), 1000)));
        Metered { bank, work_left: Cell::new(1_000_000) }
    }

    fn charge(&self, work: usize) {
        self.work_left.set(self.work_left.get().checked_sub(work).expect("the work is bounded"));
    }
}

impl Model for Metered {
    type State = <Bank as Model>::State;
    type Input = Input;
    type Output = Output;

    fn init(&self) -> Self::State {
        self.bank.init()
    }

    fn step(&self, state: &Self::State, input: &Input, output: Option<&Output>) -> Next<Self::State> {
        self.charge(1);
        self.bank.step(state, input, output)
    }

    fn read_only(&self, input: &Input, output: Option<&Output>) -> bool {
        self.bank.read_only(input, output)
    }

    fn bounds(&self, others: &[Seen<'_, Self>]) -> Vec<bool> {
        self.bank.bounds(others)
    }

    fn is_reachable<'c>(
        &self,
        state: &Self::State,
        read: (&Input, &Output),
        changes: &dyn Fn() -> [Vec<Seen<'c, Self>>; 2],
    ) -> bool {
        self.charge(changes()[1].len().min(40).pow(2) / 2);
        self.bank.is_reachable(state, read, changes)
    }
}

/// Returns one client's transfers and reads. The last read wrongly returns the initial balances.
fn forgotten_transfers(count: usize) -> Vec<Operation<Input, Output>> {
    let name = |account: usize| account.to_string().as_str().into();
    let read = |balances: [i64; 5]| (Input::Read, Output::Balances((0..5).map(name).zip(balances).collect()));
    let mut balances = [1000; 5];
    let mut steps = Vec::new();
    for number in 0..count {
        let from = number % 5;
        let to = (from + 1 + number / 3 % 4) % 5;
        let amount = 1 + number as u64 % 7;
        balances[from] -= amount as i64;
        balances[to] += amount as i64;
        steps.push((Input::Transfer { from: name(from), to: name(to), amount }, Output::Transferred(true)));
        steps.push(read(balances));
    }
    steps.push(read([1000; 5]));
    (0..)
        .zip(steps)
        .map(|(at, (input, output))| Operation::completed(0, input, 2 * at, output, 2 * at + 1))
        .collect()
}

#[test]
fn a_sequential_bank_is_refuted_and_drawn() {
    for count in [50, 1000] {
        let history = forgotten_transfers(count);
        let verdict = check(&Metered::new(), &history, Budget::default());
        let mut found = verdict.counterexample().expect("the last read is wrong").clone();
        assert_eq!(found.culprit, 2 * count);
        found.operations = (0..history.len()).collect();
        let drawn = draw(&Bank::default(), &history, &found, 100);
        assert!(drawn.contains("earlier operations are not drawn") && drawn.contains("=|"), "{drawn}");
    }
}

#[test]
fn a_sequential_bank_has_no_forked_views() {
    let found = fork_linearizable(&Metered::new(), &forgotten_transfers(500), Budget::default());
    assert!(matches!(found, Forks::Violated { minimal: false, .. }));
}

/// The stale read creates a cycle through all transactions, but also a cycle through just two.
#[test]
fn a_stale_read_after_many_transactions_has_a_short_cycle() {
    const COUNT: u64 = 10_000;
    let op = |at: u64| if at < COUNT { Op::append(at as i64, 1) } else { Op::null(0) };
    let history =
        Vec::from_iter((0..=COUNT).map(|at| Transaction::ok(at % 3, 2 * at, 2 * at + 1, vec![op(at)])));
    let verdict = transactions::check(&history, Level::StrictSerializable, Budget::default());
    assert!(verdict.anomalies().iter().any(|anomaly| anomaly.cycle.len() == 2));
}
