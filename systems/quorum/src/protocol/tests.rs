//! Tests of the protocol without a world.

use std::collections::BTreeMap;

use stormglass_base::storage::journal::Logged;

use super::objects::Objects;
use super::registers::{self, Replica};
use super::{Record, Storage, majority};
use crate::bugs::Bugs;
use crate::message::{Change, Missing, RequestId, Tagged, Timestamp, Update, Updated, Value, Version};

fn tagged(number: u64, writer: u64) -> Tagged {
    Tagged { timestamp: Timestamp { number, writer }, value: Some(format!("{number}.{writer}")) }
}

fn replica() -> Replica {
    let mut replica = Replica::new(Bugs::NONE);
    replica.install(1, BTreeMap::new());
    replica
}

fn store(replica: &mut Replica, epoch: u64, content: Tagged) -> (bool, bool) {
    let (is_kept, change) = replica.store(epoch, "k".into(), content);
    (is_kept, change.is_some())
}

#[test]
fn a_replica_keeps_the_latest_content() {
    let mut replica = replica();
    assert_eq!(replica.query(1, "k"), Some(Tagged::default()));
    assert_eq!(store(&mut replica, 1, tagged(2, 5)), (true, true));
    for older in [tagged(1, 9), tagged(2, 4), tagged(2, 5)] {
        assert_eq!(store(&mut replica, 1, older), (true, false));
    }
    assert_eq!(replica.query(1, "k"), Some(tagged(2, 5)));
    assert_eq!(store(&mut replica, 1, tagged(2, 6)), (true, true));
    assert_eq!(replica.query(1, "k"), Some(tagged(2, 6)));
}

#[test]
fn a_replica_serves_one_epoch_until_its_end() {
    let mut replica = replica();
    store(&mut replica, 1, tagged(1, 1));
    assert_eq!(store(&mut replica, 2, tagged(2, 1)), (false, false));
    assert_eq!(replica.seal(2), (None, None), "it has not reached the epoch");
    let (registers, change) = replica.seal(1);
    assert_eq!(registers, Some([("k".to_owned(), tagged(1, 1))].into()));
    assert!(change.is_some());
    assert!(replica.seal(1).1.is_none(), "nothing is written twice");
    assert_eq!(replica.query(1, "k"), None);
    assert_eq!(store(&mut replica, 1, tagged(2, 1)), (false, false));

    assert!(replica.install(2, [("k".to_owned(), tagged(3, 1))].into()).is_some());
    assert_eq!(replica.query(2, "k"), Some(tagged(3, 1)));
    assert!(replica.install(2, BTreeMap::new()).is_none());
    assert!(replica.install(1, BTreeMap::new()).is_none());
    let (registers, change) = replica.seal(1);
    assert!(registers.is_some() && change.is_none(), "the former epoch has ended already");
    assert_eq!(replica.query(2, "k"), Some(tagged(3, 1)));
}

#[test]
fn a_replica_reads_its_log() {
    let mut before = replica();
    let mut after = Replica::new(Bugs::NONE);
    after.replay(before.served());
    let changes = [
        before.store(1, "k".into(), tagged(1, 1)).1,
        before.seal(1).1,
        before.install(2, [("l".to_owned(), tagged(1, 1))].into()),
        before.store(2, "k".into(), tagged(2, 1)).1,
    ];
    for change in changes {
        after.replay(change.unwrap());
    }
    assert_eq!(after.served(), before.served());
    let mut sealed = Replica::new(Bugs::NONE);
    before.seal(2);
    sealed.replay(before.served());
    assert_eq!(sealed.query(2, "k"), None);
}

#[test]
fn quorums_have_a_replica_in_common() {
    assert_eq!([1, 2, 3, 4, 5].map(majority), [1, 2, 2, 3, 3]);
    assert_eq!(registers::latest(vec![tagged(1, 1), tagged(1, 2)]), (tagged(1, 2), false));
    assert_eq!(registers::latest(vec![tagged(1, 2), tagged(1, 2)]), (tagged(1, 2), true));
    assert_eq!(registers::next(Timestamp { number: 4, writer: 9 }, 2), Timestamp { number: 5, writer: 2 });
}

/// Passes the changes that `to` lacks.
fn pull(from: &Objects, to: &mut Objects) {
    match from.missing(&to.state().version) {
        Some(deltas) => deltas.into_iter().for_each(|delta| to.apply(delta)),
        None => to.catch_up(from.state().clone(), from.recent().clone()),
    }
}

fn objects() -> [Objects; 3] {
    [1, 2, 3].map(|replica| Objects::new(replica, 100, Bugs::NONE))
}

fn value(sum: i64, items: &[&str]) -> Value {
    Value { sum, items: items.iter().map(|item| (*item).to_owned()).collect() }
}

#[test]
fn changes_at_the_same_time_converge() {
    let [mut a, mut b, mut c] = objects();
    a.change("set".into(), Change::Insert("x".into()));
    a.change("set".into(), Change::Insert("y".into()));
    pull(&a, &mut b);
    b.change("set".into(), Change::Remove("x".into()));
    b.change("set".into(), Change::Remove("y".into()));
    a.change("set".into(), Change::Insert("x".into()));
    a.change("counter".into(), Change::Add(5));
    b.change("counter".into(), Change::Add(-3));
    b.change("counter".into(), Change::Add(1));
    a.change("register".into(), Change::Write("a".into()));
    b.change("register".into(), Change::Write("b".into()));
    pull(&b, &mut c);
    pull(&a, &mut c);
    pull(&c, &mut a);
    pull(&a, &mut b);
    for replica in [&a, &b, &c] {
        assert_eq!(replica.state(), a.state());
        assert_eq!(replica.read("set"), value(0, &["x"]));
        assert_eq!(replica.read("counter"), value(3, &[]));
        assert_eq!(replica.read("register"), value(0, &["a", "b"]));
    }
    c.change("register".into(), Change::Write("c".into()));
    assert_eq!(c.read("register"), value(0, &["c"]));
    assert_eq!(a.missing(&a.state().version), Some(Vec::new()));
}

#[test]
fn a_replica_that_lacks_too_much_gets_the_whole_state() {
    let [mut a, mut b, _] = objects();
    a.change("set".into(), Change::Insert("x".into()));
    pull(&a, &mut b);
    a.change("set".into(), Change::Remove("x".into()));
    b.change("set".into(), Change::Insert("y".into()));
    for _ in 0..98 {
        a.change("counter".into(), Change::Add(1));
    }
    assert_eq!(a.missing(&Version::default()).map(|deltas| deltas.len()), Some(100));
    a.change("counter".into(), Change::Add(1));
    assert_eq!(a.missing(&Version::default()), None);
    assert_eq!(
        a.missing(&b.state().version).map(|deltas| deltas.len()),
        Some(100),
        "it lacks only later ones"
    );
    a.change("counter".into(), Change::Add(1));
    assert_eq!(a.missing(&b.state().version), None);
    pull(&a, &mut b);
    assert_eq!((b.read("set"), b.read("counter")), (value(0, &["y"]), value(100, &[])));
    assert_eq!(b.missing(&Version::default()), None, "it has not received the first changes");
    assert_eq!(b.missing(&a.state().version).map(|deltas| deltas.len()), Some(1));
}

#[test]
fn whole_states_are_not_passed_on_while_changes_continue() {
    let mut replicas: Vec<Objects> = (0..10).map(|replica| Objects::new(replica, 200, Bugs::NONE)).collect();
    let mut states = Vec::new();
    for round in 0..200 {
        for to in 0..10 {
            replicas[to].change("counter".into(), Change::Add(1));
            // The first replica is behind, and then the others, by what it has changed meanwhile.
            let from = (to + 1 + (7 * round + to * to) % 9) % 10;
            if round < 50 && (to == 0 || from == 0) {
                continue;
            }
            let [source, target] = replicas.get_disjoint_mut([from, to]).unwrap();
            states.extend(source.missing(&target.state().version).is_none().then_some(round));
            pull(source, target);
        }
    }
    assert!(
        states.last().is_some_and(|last| (50..70).contains(last)),
        "whole states in the rounds {states:?}"
    );
    for (from, to) in (0..18).map(|step| (step % 10, (step + 1) % 10)) {
        let [source, target] = replicas.get_disjoint_mut([from, to]).unwrap();
        pull(source, target);
    }
    assert!(replicas.iter().all(|replica| replica.read("counter") == value(2000, &[])));
}

#[test]
fn a_request_is_executed_once_and_survives_a_restart() {
    let mut storage = Storage::new(7, 100, Bugs::NONE);
    let update = |replica, number, seen: &Version| Update {
        replica,
        id: RequestId { client: 1, number },
        object: "counter".into(),
        change: Change::Add(1),
        seen: seen.clone(),
    };
    let nothing = Version::default();
    assert_eq!(storage.update(update(8, 1, &nothing)), (Updated::Another, None));
    let (Updated::Done(version), Some(record)) = storage.update(update(7, 1, &nothing)) else { panic!() };
    let mut restarted = Storage::new(9, 100, Bugs::NONE);
    restarted.replay(Record::Id(7));
    restarted.replay(record);
    let mut compacted = Storage::new(9, 100, Bugs::NONE);
    storage.snapshot().into_iter().for_each(|record| compacted.replay(record));
    for storage in [&mut storage, &mut restarted, &mut compacted] {
        assert_eq!(storage.update(update(7, 1, &nothing)), (Updated::Done(version.clone()), None));
        let later = Version([(7, 2)].into());
        assert_eq!(storage.update(update(7, 2, &later)), (Updated::Behind, None));
        assert!(storage.update(update(7, 2, &version)).1.is_some());
        assert_eq!(storage.objects.read("counter"), value(2, &[]));
    }
}

#[test]
fn replies_travel_as_they_are() {
    let [mut a, ..] = objects();
    let delta = a.change("set".into(), Change::Insert("x".into()));
    for missing in [Missing::Deltas(vec![delta]), Missing::State(a.state().clone(), a.recent().clone())] {
        let bytes = postcard::to_stdvec(&missing).unwrap();
        assert_eq!(postcard::from_bytes::<Missing>(&bytes).unwrap(), missing);
    }
}
