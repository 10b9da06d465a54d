use std::collections::BTreeMap;

use stormglass_base::storage::journal::Logged;

use super::list::{Eviction, List};
use super::*;
use crate::bugs::Bugs;
use crate::message::{Decide, Decision, Part, Prepare, Tid};

fn tid(number: u64) -> Tid {
    Tid { client: number, number: 1 }
}

fn keys(names: &[&str], writes: bool) -> Vec<(String, bool)> {
    names.iter().map(|name| ((*name).to_owned(), writes)).collect()
}

/// What a transaction does that appends `value` to each of these keys.
fn part(names: &[&str], value: i64) -> Part {
    Part { keys: keys(names, true), appends: names.iter().map(|name| ((*name).to_owned(), value)).collect() }
}

/// A range whose server 1 has the lease for the epochs from 0 to 100, in term 1.
fn leased() -> Range {
    let mut range = Range::default();
    range.apply(1, &Command::Lease { holder: 7, server: 1, until: 100 });
    range
}

fn names(names: &[&str]) -> Vec<String> {
    names.iter().map(|name| (*name).to_owned()).collect()
}

#[test]
fn an_epoch_is_read_when_a_majority_has_stored_it() {
    let mut counter = Counter::default();
    counter.receive(5);
    counter.receive(4);
    assert_eq!((counter.latest(), counter.stored()), (5, 0));
    counter.store(5);
    counter.store(4);
    assert_eq!((counter.latest(), counter.stored()), (5, 5));

    let mut restarted = Counter::default();
    counter.snapshot().into_iter().for_each(|record| restarted.replay(record));
    assert_eq!((restarted.latest(), restarted.stored()), (5, 5));

    let majority = |answers: &[u64]| majority(answers, 3, Bugs::NONE);
    assert_eq!(majority(&[5]), None);
    assert_eq!(majority(&[6, 5]), None, "the later one may be stored nowhere else");
    assert_eq!(majority(&[6, 5, 5]), Some(5));
    assert_eq!(majority(&[6, 5, 6]), Some(6));
}

#[test]
fn only_the_holder_of_the_lease_can_prepare_a_transaction() {
    let mut range = leased();
    let prepare = |term| Command::Prepare { term, tid: tid(1), part: part(&["a"], 10) };
    assert!(!range.apply(2, &prepare(0)));
    assert!(range.apply(3, &prepare(1)));
    assert!(range.apply(4, &Command::Lease { holder: 8, server: 2, until: 90 }));
    assert_eq!((range.lease().from, range.lease().until, range.lease().term), (100, 100, 4));
    assert!(!range.apply(5, &prepare(1)), "the leader was replaced");
    let commit = Command::Finish { tid: tid(1), decision: Decision::Commit(50) };
    assert!(range.apply(6, &commit));
    assert!(!range.apply(7, &commit), "a copy appends nothing");
    assert_eq!(range.read(&names(&["a", "b"]), 51), Ok(vec![vec![10], vec![]]));
    assert_eq!(range.read(&names(&["a"]), 50), Ok(vec![vec![]]), "the epoch had just begun");
}

#[test]
fn a_list_leaves_memory_when_it_is_written_and_unused() {
    let mut list = List::default();
    list.append(3, 10);
    assert_eq!(list.evict(), Eviction::Done, "it was used");
    assert_eq!(list.evict(), Eviction::Write(vec![(3, 10)]));
    list.append(4, 11);
    list.written(1);
    assert_eq!(list.read(9), Ok(vec![10, 11]), "it has changed since");
    assert_eq!(list.evict(), Eviction::Done);
    assert_eq!(list.evict(), Eviction::Write(vec![(3, 10), (4, 11)]));
    list.file = 5;
    list.written(2);
    assert_eq!(list.evict(), Eviction::Done);
    assert_eq!(list.read(9), Err(5));
    assert!(!list.load(vec![(3, 10)]), "the disk has lost a number");
    assert!(list.load(vec![(3, 10), (4, 11)]));
    assert_eq!(list.read(4), Ok(vec![10]));
    assert_eq!((list.evict(), list.evict()), (Eviction::Done, Eviction::Done), "nothing has to be written");
    assert_eq!(list.read(9), Err(5));
}

#[test]
fn lists_that_are_on_disk_survive_a_change_and_a_snapshot() {
    let mut range = leased();
    let commit = |range: &mut Range, number, epoch| {
        range.apply(2, &Command::Prepare { term: 1, tid: tid(number), part: part(&["a"], number as i64) });
        range.apply(3, &Command::Finish { tid: tid(number), decision: Decision::Commit(epoch) });
    };
    commit(&mut range, 1, 5);
    assert_eq!(range.evict(), []);
    let changed = range.evict();
    let [(key, file, versions)] = &changed[..] else { panic!("one list is written") };
    assert_eq!((key.as_str(), *file, &versions[..]), ("a", 1, &[(5, 1)][..]));
    range.written("a", 1);
    assert_eq!(range.evict(), []);
    assert_eq!(range.read(&names(&["a"]), 9), Err(vec![("a".to_owned(), 1)]));
    commit(&mut range, 2, 6);
    assert_eq!(range.read(&names(&["a"]), 9), Ok(vec![vec![1, 2]]));

    let copy: Range = stormglass_base::rsm::decode(&stormglass_base::rsm::encode(&range)).unwrap();
    range.restore(copy);
    assert_eq!(range.read(&names(&["a"]), 9), Ok(vec![vec![1, 2]]));
    range.evict();
    assert_eq!(range.evict()[0].1, 1, "it keeps its file");
}

#[test]
fn a_transaction_waits_for_locks_unless_it_may_not() {
    let mut leader = Leader::new(&leased(), 10, Bugs::NONE);
    assert_eq!(leader.lock(tid(1), &keys(&["a", "c"], true), true), Some(true));
    assert_eq!(leader.lock(tid(2), &keys(&["b", "c"], false), true), None);
    assert_eq!(leader.lock(tid(3), &keys(&["a"], false), false), Some(false));
    assert_eq!(leader.lock(tid(3), &keys(&["b"], false), false), Some(true), "two may read");
    assert_eq!(leader.finish(tid(1)), Some(false), "it has promised nothing");
    assert!(leader.take_change());
    assert_eq!(leader.lock(tid(2), &keys(&["b", "c"], false), true), Some(true));
    assert_eq!(leader.lock(tid(1), &keys(&["a"], true), true), Some(false), "a late copy");
}

#[test]
fn a_promise_is_replicated_once() {
    let mut leader = Leader::new(&leased(), 10, Bugs::NONE);
    let prepare = Prepare { tid: tid(1), term: 1, part: part(&["a"], 10) };
    assert_eq!(leader.prepare(&prepare), Some(Vote::No), "it has no locks");
    leader.lock(tid(1), &prepare.part.keys, true);
    assert_eq!(
        leader.prepare(&Prepare { term: 2, ..prepare.clone() }),
        Some(Vote::No),
        "another leader's locks"
    );
    assert_eq!(leader.prepare(&prepare), Some(Vote::Replicate));
    assert_eq!((leader.prepare(&prepare), leader.finish(tid(1))), (None, None), "both wait for the log");
    leader.prepared(tid(1));
    assert_eq!(leader.prepare(&prepare), Some(Vote::Yes));
    assert_eq!((leader.finish(tid(1)), leader.finish(tid(1))), (Some(true), None));
    leader.end(tid(1));
    assert_eq!(leader.finish(tid(1)), Some(false));

    let reads = Prepare { tid: tid(2), term: 1, part: Part { keys: keys(&["a"], false), appends: vec![] } };
    leader.lock(tid(2), &reads.part.keys, true);
    assert_eq!(leader.prepare(&reads), Some(Vote::Yes));
    assert_eq!(leader.finish(tid(2)), Some(false), "there is nothing to undo");
}

#[test]
fn the_next_leader_waits_for_the_end_of_the_lease_and_has_the_promises() {
    let mut range = leased();
    range.apply(2, &Command::Prepare { term: 1, tid: tid(1), part: part(&["a"], 10) });
    range.apply(3, &Command::Lease { holder: 8, server: 2, until: 0 });
    let mut leader = Leader::new(&range, 99, Bugs::NONE);
    assert!(!leader.has_begun());
    assert_eq!(leader.next_renewal(40), 99);
    leader.learn(100);
    assert!(leader.has_begun());
    assert_eq!(leader.next_renewal(40), 110);
    assert_eq!(leader.lock(tid(2), &keys(&["a"], false), true), None);
    assert_eq!(leader.writers(&names(&["a", "b"])), [tid(1)]);
    assert!(!leader.have_ended(&[tid(1)]));
    assert_eq!(leader.finish(tid(1)), Some(true));
    leader.end(tid(1));
    assert!(leader.have_ended(&[tid(1)]));
}

#[test]
fn transactions_without_a_client_end() {
    let mut leader = Leader::new(&leased(), 10, Bugs::NONE);
    leader.lock(tid(1), &keys(&["a"], true), true);
    leader.lock(tid(2), &keys(&["b"], false), true);
    leader.learn(20);
    leader.prepare(&Prepare {
        tid: tid(2),
        term: 1,
        part: Part { keys: keys(&["b"], false), appends: vec![] },
    });
    leader.learn(30);
    assert_eq!(leader.overdue(20), []);
    leader.learn(31);
    assert_eq!(leader.overdue(20), []);
    assert!(leader.have_ended(&[tid(1)]) && !leader.have_ended(&[tid(2)]));
    leader.learn(41);
    assert_eq!(leader.overdue(20), [tid(2)]);
    assert_eq!(leader.overdue(20), [], "it was asked for a moment ago");
}

#[test]
fn the_first_decision_stands_until_it_is_forgotten() {
    let mut decisions = Decisions::new(Bugs::NONE);
    let decide = |tid, decision, ended: &[Tid]| Decide { tid, decision, ended: ended.to_vec() };
    assert_eq!(decisions.decide(&decide(tid(1), Decision::Commit(5), &[])), Decision::Commit(5));
    assert_eq!(decisions.decide(&decide(tid(1), Decision::Abort, &[])), Decision::Commit(5));
    assert_eq!(decisions.decide(&decide(tid(2), Decision::Abort, &[tid(1)])), Decision::Abort);
    assert_eq!(decisions.len(), 1);
    assert!(!decisions.is_empty());
}

#[test]
fn a_commit_needs_all_votes_and_an_epoch_within_the_leases() {
    let decide = |votes: &[Option<u64>]| decide(votes, 50, Bugs::NONE);
    assert_eq!(decide(&[Some(51), Some(60)]), Decision::Commit(50));
    assert_eq!(decide(&[Some(50), Some(60)]), Decision::Abort);
    assert_eq!(decide(&[None, Some(60)]), Decision::Abort);
}

#[test]
fn keys_belong_to_the_last_range_that_begins_before_them() {
    let starts = names(&["", "d", "m"]);
    assert_eq!(["", "c", "d", "lz", "m", "z"].map(|key| range_of(&starts, key)), [0, 0, 1, 1, 2, 2]);
    let locked: BTreeMap<String, bool> =
        keys(&["a", "d"], true).into_iter().chain(keys(&["e"], false)).collect();
    let parts = parts(&starts, &locked, &[("d".to_owned(), 1), ("a".to_owned(), 2)]);
    assert_eq!(parts.keys().copied().collect::<Vec<_>>(), [0, 1]);
    assert_eq!(parts[&0], part(&["a"], 2));
    assert_eq!(parts[&1].keys, [("d".to_owned(), true), ("e".to_owned(), false)]);
    assert_eq!(parts[&1].appends, [("d".to_owned(), 1)]);
}
