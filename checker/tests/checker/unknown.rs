//! Long histories with unknown outcomes get a verdict, with a budget that leaves the general search no
//! chance.

use super::histories::Rng;
use std::collections::{BTreeSet, VecDeque};
use stormglass_checker::models::Text;
use stormglass_checker::models::counter::{self, Counter};
use stormglass_checker::models::kv::{self, Kv};
use stormglass_checker::models::priority_queue::{self, PriorityQueue};
use stormglass_checker::models::queue::{self, Queue};
use stormglass_checker::models::stack::{self, Stack};
use stormglass_checker::{Budget, Model, Operation, holds};

const NO_SEARCH: Budget = Budget { states: 0, memo: 0 };

/// Returns a linearizable history of ten clients. `execute` gets the number of an operation and whether it
/// takes effect. One of `rare` operations has an unknown outcome, and half of these take effect.
fn history<I, O>(
    (seed, length, rare): (u64, u64, u64),
    mut execute: impl FnMut(&mut Rng, u64, bool) -> (I, O),
) -> Vec<Operation<I, O>> {
    let mut rng = Rng(seed);
    let mut free = [0_u64; 10];
    let mut times: Vec<[u64; 4]> = (0..length)
        .map(|_| {
            let client = (0..free.len()).min_by_key(|client| free[*client]).unwrap();
            let (call, duration) = (free[client] + 1, 50 + rng.below(950));
            free[client] = call + duration;
            [call + rng.below(duration), call, call + duration, client as u64]
        })
        .collect();
    times.sort_unstable();
    let operation = |(number, [_, call, ret, client]): (u64, [u64; 4])| {
        let is_unknown = rng.below(rare) == 0;
        let takes_effect = !is_unknown || rng.below(2) == 0;
        match (execute(&mut rng, number, takes_effect), is_unknown) {
            ((input, _), true) => Operation::pending(client, input, call),
            ((input, output), false) => Operation::completed(client, input, call, output, ret),
        }
    };
    (0..).zip(times).map(operation).collect()
}

/// Asserts that a history holds, and that it does not without the operations of unknown outcome.
fn assert_decided<M: Model>(model: &M, mut history: Vec<Operation<M::Input, M::Output>>, budget: Budget) {
    assert_eq!(holds(model, &history, budget), Some(true));
    history.retain(|operation| operation.returned.is_some());
    assert_eq!(holds(model, &history, budget), Some(false));
}

fn text(number: u64) -> Text {
    number.to_string().into()
}

#[test]
fn a_queue_with_unknown_dequeues() {
    for seed in 0..4 {
        let mut elements = VecDeque::new();
        let mut history = history((seed, 3000, 60), |rng, number, takes_effect| match rng.below(2) {
            0 => {
                elements.extend(takes_effect.then(|| text(number)));
                (queue::Input::Enqueue { key: "q".into(), value: text(number) }, queue::Output::Done)
            }
            _ => {
                let taken = if takes_effect { elements.pop_front() } else { None };
                (queue::Input::Dequeue { key: "q".into() }, queue::Output::Taken(taken))
            }
        });
        assert_eq!(holds(&Queue, &history, NO_SEARCH), Some(true));
        // Elements were lost that no dequeue can have taken.
        let is_unknown_dequeue = |operation: &Operation<_, _>| {
            operation.returned.is_none() && matches!(operation.input, queue::Input::Dequeue { .. })
        };
        let last = history.iter().map(|operation| operation.call).max().unwrap();
        history.iter_mut().filter(|of| is_unknown_dequeue(of)).for_each(|dequeue| dequeue.call = last);
        assert_eq!(holds(&Queue, &history, NO_SEARCH), Some(false));
    }
}

#[test]
fn a_stack_with_unknown_pops() {
    for seed in 0..4 {
        let mut elements = Vec::new();
        let history = history((seed, 3000, 100), |rng, number, takes_effect| match rng.below(2) {
            0 => {
                elements.extend(takes_effect.then(|| text(number)));
                (stack::Input::Push { key: "s".into(), value: text(number) }, stack::Output::Done)
            }
            _ => (
                stack::Input::Pop { key: "s".into() },
                stack::Output::Taken(elements.pop_if(|_| takes_effect)),
            ),
        });
        assert_decided(&Stack, history, NO_SEARCH);
    }
}

#[test]
fn a_priority_queue_with_unknown_takes() {
    use priority_queue::{Input, Output};
    for seed in 0..4 {
        let mut elements = BTreeSet::new();
        let history = history((seed, 3000, 100), |rng, number, takes_effect| match rng.below(2) {
            0 => {
                let priority = rng.below(20) as i64;
                elements.extend(takes_effect.then_some((priority, number)));
                (Input::Push { key: "p".into(), value: text(number), priority }, Output::Done)
            }
            _ => {
                let taken = if takes_effect { elements.pop_first() } else { None };
                (Input::Pop { key: "p".into() }, Output::Taken(taken.map(|(_, number)| text(number))))
            }
        });
        assert_decided(&PriorityQueue, history, NO_SEARCH);
    }
}

#[test]
fn a_counter_with_unknown_increments() {
    use counter::{Input, Output};
    for (seed, length, least, values) in [(1, 60_000, 1, 5), (2, 3000, -3, 8), (3, 3000, 1, 1000)] {
        let mut sum = 0;
        let history = history((seed, length, 100), |rng, _, takes_effect| match rng.below(2) {
            0 => {
                let by = least + rng.below(values) as i64;
                sum += if takes_effect { by } else { 0 };
                (Input::Inc { key: "c".into(), by }, Output::Done)
            }
            _ => (Input::Read { key: "c".into() }, Output::Value(sum)),
        });
        assert_decided(&Counter, history, NO_SEARCH);
    }
}

/// Each read by itself is within the bounds of the increments.
#[test]
fn a_counter_that_goes_back_among_unknown_increments() {
    use counter::{Input, Output};
    let inc = |by| Input::Inc { key: "c".into(), by };
    let read =
        |at, sum| Operation::completed(0, Input::Read { key: "c".into() }, at, Output::Value(sum), at + 1);
    let mut history: Vec<_> = (0..2000).map(|at| Operation::pending(1, inc(1 + at as i64 % 2), at)).collect();
    history.extend((0..1000).map(|at| read(2000 + 2 * at, at as i64)));
    assert_eq!(holds(&Counter, &history, NO_SEARCH), Some(true));
    history.push(read(5000, 998));
    assert_eq!(holds(&Counter, &history, NO_SEARCH), Some(false));
}

/// With compare-and-sets and deletes, only the search decides; and any open append may be why one failed.
#[test]
fn open_appends_are_not_tried_in_every_order() {
    use kv::{Input, Output};
    for seed in 0..4 {
        let mut value: Option<String> = None;
        let mut history = history((seed, 300, 6), |rng, number, takes_effect| {
            let token = format!("{number},");
            match rng.below(12) {
                0 if takes_effect => {
                    value = None;
                    (Input::delete("k"), Output::Done)
                }
                1 => (Input::cas("k", Some("other"), &token), Output::Swapped(false)),
                2..6 => (Input::get("k"), Output::Value(value.as_deref().map(Text::from))),
                _ => {
                    if takes_effect {
                        value.get_or_insert_default().push_str(&token);
                    }
                    (Input::append("k", &token), Output::Done)
                }
            }
        });
        let budget = Budget { states: 2_000_000, ..Budget::default() };
        assert_eq!(holds(&Kv::default(), &history, budget), Some(true), "{seed}");
        let twice = history.iter().rev().find_map(|operation| match operation.output() {
            Some(Output::Value(Some(seen))) => Some(format!("{seen}{seen}")),
            _ => None,
        });
        let twice = Output::Value(twice.map(Text::from));
        history.push(Operation::completed(0, Input::get("k"), 1 << 40, twice, 1 << 41));
        assert_eq!(holds(&Kv::default(), &history, budget), Some(false), "{seed}");
    }
}
