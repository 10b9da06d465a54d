//! Properties of long histories: one unusual operation costs little, and one wrong read is blamed.

use super::histories::Rng;
use super::long::{Plan, Request, Server};
use stormglass_checker::format::fields::Lines;
use stormglass_checker::models::{append_list, cas_register, counter, kv, queue, set, stack};
use stormglass_checker::{Budget, check, check_detailed, holds};

type Special = fn(&Server) -> Request;

/// A step is an operation that is read, or a state of the search. So a history takes at least as many steps as it
/// has operations, and with this budget at most ten times as many.
fn stays_cheap<M: Lines>(model: &M, operations: usize, ordinary: &[&'static str], unusual: &[Special]) {
    let budget = Budget { states: 9 * operations as u64, ..Budget::default() };
    let mut rng = Rng(148);
    for (kind, special) in unusual.iter().copied().enumerate() {
        for clients in [5, 20, 50] {
            let (seed, at) = (rng.below(u64::MAX), 100 + rng.below(operations as u64 - 100) as usize);
            let history = Plan { seed, operations, clients, ordinary, at, special }.generate::<M>();
            let found = holds(model, &history, budget);
            assert_eq!(
                found,
                Some(true),
                "{ordinary:?}, kind {kind} at {at}, {clients} clients, seed {seed}"
            );
        }
    }
}

#[test]
fn one_unusual_operation_on_a_text_costs_little() {
    let unusual: [Special; 8] = [
        |_| ("delete", String::new()),
        |_| ("put", String::new()),
        |_| ("cas", "new.".into()),
        |_| ("failed cas", "new.".into()),
        |server| ("put", server.old(0)),
        |server| ("put", server.old(30)),
        |server| ("append", server.old(0)),
        |server| ("append", server.old(30)),
    ];
    let appends = ["get", "get", "get", "append", "append", "append", "append", "put"];
    stays_cheap(&kv::Kv::default(), 1000, &appends, &unusual);
    stays_cheap(&kv::Kv::default(), 1000, &["get", "put"], &unusual);
    stays_cheap(&cas_register::CasRegister, 1000, &["get", "put", "cas"], &unusual[3..6]);
}

#[test]
fn one_unusual_operation_on_a_collection_costs_little() {
    let again: [Special; 2] = [|server| ("enqueue", server.old(0)), |server| ("enqueue", server.old(30))];
    stays_cheap(&queue::Queue, 1000, &["enqueue", "dequeue"], &again);
    let again: [Special; 2] = [|server| ("push", server.old(0)), |server| ("push", server.old(30))];
    stays_cheap(&stack::Stack, 1000, &["push", "pop"], &again);
    let again: [Special; 2] = [|it| ("append element", it.old(0)), |it| ("append element", it.old(30))];
    stays_cheap(&append_list::AppendList, 300, &["append element", "read"], &again);
    let unusual: [Special; 5] = [
        |server| ("remove", server.old(0)),
        |server| ("remove", server.old(30)),
        |_| ("remove", "absent".into()),
        |server| ("add", server.old(30)),
        |server| ("contains", server.old(3)),
    ];
    stays_cheap(&set::Set, 300, &["add", "read"], &unusual);
    stays_cheap(
        &counter::Counter,
        1000,
        &["inc", "count"],
        &[|_| ("inc", "5".into()), |_| ("inc", "-1".into())],
    );
}

#[test]
fn frequent_deletes_among_appends_need_no_search() {
    let ordinary = [&["get"; 20][..], &["append"; 17], &["put", "put", "delete"]].concat();
    let special = |_: &Server| ("get", String::new());
    let history = Plan { seed: 1, operations: 5000, clients: 20, ordinary: &ordinary, at: 0, special };
    let found = check_detailed(&kv::Kv::default(), &history.generate::<kv::Kv>(), Budget::default());
    assert_eq!(found.to_string(), "decided by appends (1 key)");
}

fn is_blamed<M: Lines>(model: &M, operations: usize, ordinary: &[&'static str], special: Special) {
    let at = operations / 2;
    let history = Plan { seed: 148, operations, clients: 5, ordinary, at, special }.generate::<M>();
    let verdict = check(model, &history, Budget::default());
    let found = verdict.counterexample().expect("one read is wrong");
    assert!(
        found.operations.contains(&at) && found.operations.len() <= 4,
        "{ordinary:?}: {}",
        found.sentence
    );
    assert_eq!((found.culprit, found.minimal), (at, true), "{ordinary:?}: {}", found.sentence);
}

#[test]
fn the_wrong_read_is_blamed_at_any_length() {
    let swaps = ["get", "get", "put", "cas", "failed cas"];
    let (phantom, stale): (Special, Special) = (|_| ("get of", "none".into()), |it| ("get of", it.old(50)));
    for operations in [1000, 100_000] {
        is_blamed(&cas_register::CasRegister, operations, &swaps, phantom);
        is_blamed(&cas_register::CasRegister, operations, &swaps, stale);
    }
    is_blamed(&kv::Kv::default(), 1000, &["get", "append", "put", "failed cas"], stale);
    is_blamed(&queue::Queue, 1000, &["enqueue", "dequeue"], |it| ("dequeue of", it.old(200)));
}
