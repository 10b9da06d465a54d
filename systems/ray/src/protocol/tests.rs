//! Tests of the protocol without a world.

use std::time::Duration;

use super::control::Control;
use super::table::{Effect, Lost, Table};
use crate::bugs::Bugs;
use crate::message::{Argument, Borrow, Finished, Heartbeat, Location, ObjectId, Task, Value, WorkerId};

fn worker(name: &str) -> WorkerId {
    WorkerId { address: name.into(), number: 1 }
}

fn object(owner: &str, number: u64) -> ObjectId {
    ObjectId { owner: worker(owner), number }
}

fn table() -> Table {
    Table::new(worker("me"), Bugs::NONE)
}

fn task(arguments: Vec<Argument>) -> Task {
    Task { function: "f".into(), arguments }
}

fn value(objects: Vec<ObjectId>) -> Value {
    Value { objects, ..Value::default() }
}

fn borrow(object: &ObjectId, number: u64, refers: bool) -> Borrow {
    Borrow { borrower: worker("b"), object: object.clone(), number, refers }
}

#[test]
fn an_object_is_freed_with_its_last_reference_and_frees_its_arguments() {
    let mut table = table();
    let argument = table.create(Err(value(vec![object("other", 5)])));
    _ = table.refer(&object("other", 5));
    let result = table.create(Ok(task(vec![Argument::Value(argument.clone())])));
    assert_eq!(table.take_effects(), [Effect::Execute(2)]);
    assert!(table.lend(borrow(&result, 1, true)));
    table.release(vec![result.clone()]);
    assert_eq!(table.take_freed(), [], "another worker refers to it");
    assert!(table.lend(borrow(&result, 2, false)));
    assert_eq!(table.take_freed(), [result.clone(), argument]);
    assert!(matches!(&table.take_effects()[..], [Effect::Return(message)] if !message.refers));
    assert_eq!((table.refer(&result), table.size()), (Err(Lost), 0));
}

#[test]
fn of_the_messages_of_a_borrower_the_last_one_counts() {
    let mut table = table();
    let id = table.create(Err(value(vec![])));
    for message in [borrow(&id, 3, true), borrow(&id, 2, false)] {
        table.lend(message);
    }
    table.release(vec![id.clone()]);
    assert_eq!(table.take_freed(), []);
    table.fail(&worker("b"));
    assert_eq!(table.take_freed(), [id]);
}

#[test]
fn a_lost_value_is_computed_again() {
    let mut table = table();
    let id = table.create(Ok(task(vec![])));
    table.assign(1, 1, Some(worker("x")));
    assert!(table.finish(1, 1, worker("x"), Finished::Large(vec![])));
    assert_eq!(table.locate(1), Location::At(worker("x")));
    table.take_effects();
    table.fail(&worker("x"));
    assert!(!table.take_effects().contains(&Effect::Execute(1)), "it is not needed yet");
    assert_eq!(table.locate(1), Location::Pending);
    assert_eq!((table.take_effects(), table.attempt(1)), (vec![Effect::Execute(1)], Some(2)));
    assert!(!table.finish(1, 1, worker("x"), Finished::Large(vec![])), "a result of the first attempt");
    assert!(table.finish(1, 2, worker("y"), Finished::Small(value(vec![object("z", 1)]))));
    table.fail(&worker("z"));
    assert_eq!(table.locate(id.number), Location::Pending, "the value refers to a lost object");
}

#[test]
fn a_task_is_given_up_with_the_owner_of_an_argument() {
    let mut table = table();
    _ = table.refer(&object("x", 1));
    let first = table.create(Ok(task(vec![Argument::Value(object("x", 1))])));
    let second = table.create(Ok(task(vec![Argument::Value(first)])));
    table.retry(1, 1);
    assert_eq!((table.locate(1), table.attempt(1)), (Location::Pending, Some(2)));
    table.fail(&worker("x"));
    table.retry(1, 2);
    table.retry(2, 1);
    assert_eq!((table.locate(1), table.locate(second.number)), (Location::Unknown, Location::Unknown));
}

#[test]
fn a_task_that_always_finds_an_object_lost_is_given_up() {
    let mut table = table();
    table.create(Ok(task(vec![Argument::Data("data".into())])));
    let attempts = (1..1000).take_while(|attempt| {
        table.retry(1, *attempt);
        table.attempt(1).is_some()
    });
    assert!(attempts.count() > 100, "the failure may not be known yet");
    assert_eq!(table.locate(1), Location::Unknown);
}

#[test]
fn a_value_without_a_task_is_lost_with_the_objects_in_it() {
    let mut table = table();
    _ = table.refer(&object("x", 1));
    table.create(Err(value(vec![object("x", 1)])));
    table.create(Err(value(vec![])));
    table.fail(&worker("x"));
    assert_eq!((table.locate(1), table.locate(2)), (Location::Unknown, Location::Here(value(vec![]))));
}

#[test]
fn the_control_store_is_final() {
    let (second, mut control) = (Duration::from_secs(1), Control::default());
    let heartbeat = |name: &str, known: &[&str]| Heartbeat {
        worker: worker(name),
        executes: true,
        known: known.iter().map(|name| worker(name)).collect(),
        failed: Vec::new(),
    };
    control.receive(second, heartbeat("a", &["b"]));
    assert_eq!(control.check(2 * second, second), []);
    assert_eq!(control.receive(2 * second, heartbeat("a", &[])).executors, [worker("a")]);
    assert_eq!(control.check(3 * second, second), [worker("b")], "it was named and has sent nothing");
    assert_eq!(control.receive(3 * second, heartbeat("b", &[])).failed, [worker("b")]);
    assert_eq!(control.receive(3 * second, heartbeat("a", &["b"])).failed, [worker("b")]);
}

#[test]
fn a_worker_that_has_failed_borrows_nothing() {
    let mut table = table();
    let id = table.create(Err(value(vec![])));
    table.fail(&worker("b"));
    assert!(!table.lend(borrow(&id, 1, true)));
    table.release(vec![id.clone()]);
    assert_eq!(table.take_freed(), [id]);
}
