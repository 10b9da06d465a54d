//! The replicated state and its leader, without a world.

use std::time::Duration;

use super::*;
use crate::bugs::Bugs;
use crate::message::{Commit, Decision, Op, Part, Prepare, Prepared, Tid, Timestamp};

const NOW: Interval = Interval { earliest: 90, latest: 110 };
/// The end of the lease.
const UNTIL: Timestamp = 1000;

fn tid(begun: Timestamp) -> Tid {
    Tid { begun, client: 1, number: 1 }
}

fn lease(holder: u64, until: Timestamp, closed: Timestamp) -> Command {
    Command::Lease { holder, server: holder, until, closed }
}

fn step(term: u64, begun: Timestamp, step: Step) -> Command {
    Command::Transaction { term, tid: tid(begun), step }
}

fn part(reads: &[&str], appends: &[&str]) -> Part {
    Part {
        term: (!reads.is_empty()).then_some(1),
        reads: reads.iter().map(|key| (*key).to_owned()).collect(),
        appends: appends.iter().map(|key| ((*key).to_owned(), 7)).collect(),
    }
}

fn prepared(timestamp: Timestamp, part: Part) -> Step {
    Step::Prepare { timestamp, coordinator: 1, part }
}

fn read(key: &str) -> [Op; 1] {
    [Op::Read { key: key.to_owned() }]
}

fn keys(key: &str) -> Vec<String> {
    vec![key.to_owned()]
}

/// Returns a group whose leader has the term 1, after these commands.
fn group(commands: &[Command]) -> Group {
    let mut group = Group::new(Bugs::NONE);
    assert!(group.apply(1, &lease(1, UNTIL, 0)));
    for (index, command) in (2..).zip(commands) {
        assert!(group.apply(index, command), "{command:?}");
    }
    group
}

fn leader(group: &Group) -> Leader {
    Leader::new(group, Duration::from_nanos(100), Bugs::NONE)
}

#[test]
fn a_lease_begins_after_the_one_before_it() {
    let mut group = group(&[lease(1, UNTIL + 100, 50)]);
    let is_closed = |group: &Group, at| group.is_safe(&[], at);
    assert_eq!((group.lease().term, group.lease().until), (1, UNTIL + 100));
    assert!(is_closed(&group, 50) && !is_closed(&group, 51));
    // The other server asks for less than the first one has.
    assert!(group.apply(3, &lease(2, UNTIL, 60)));
    let second = group.lease();
    assert_eq!((second.term, second.from, second.until), (3, UNTIL + 100, UNTIL + 100));
    assert!(!is_closed(&group, 51), "the leader has promised nothing yet");
    assert!(group.apply(4, &lease(2, UNTIL + 500, 0)));
    let held = |time| group.lease().is_held(Interval::around(time, 10), Bugs::NONE);
    let ends = [UNTIL + 110, UNTIL + 111, UNTIL + 489, UNTIL + 490];
    assert_eq!(ends.map(held), [false, true, true, false]);
    let late = step(1, 1, Step::Decide { decision: Decision::Commit(99), appends: Vec::new() });
    assert!(!group.apply(5, &late), "the leader of term 1 is replaced");
}

#[test]
fn lists_have_all_their_versions() {
    let decide = |begun, timestamp| {
        let decision = Decision::Commit(timestamp);
        step(1, begun, Step::Decide { decision, appends: vec![("x".to_owned(), begun as i64)] })
    };
    let mut group = group(&[decide(1, 10), decide(2, 20)]);
    assert_eq!(group.read("x", 9), (vec![], 0));
    assert_eq!(group.read("x", 10), (vec![1], 10));
    assert_eq!(group.read("x", 25), (vec![1, 2], 20));
    assert_eq!((group.is_safe(&keys("x"), 20), group.is_safe(&keys("x"), 21)), (true, false));
    assert!(group.apply(4, &Command::Forget(2)));
    assert_eq!([0, 1, 2].map(|begun| group.has_forgotten(tid(begun))), [true, true, false]);
    assert_eq!(group.decision(tid(1)), Some(Decision::Abort), "a late copy changes nothing");
    assert_eq!((group.decision(tid(2)), group.oldest_decision()), (Some(Decision::Commit(20)), 2));
}

#[test]
fn a_prepared_transaction_delays_reads_of_what_it_writes() {
    let mut group = group(&[step(1, 1, prepared(10, part(&["r"], &["x"]))), lease(1, UNTIL, 50)]);
    let safe = |group: &Group, key, at| group.is_safe(&keys(key), at);
    assert_eq!([safe(&group, "x", 9), safe(&group, "x", 10), safe(&group, "r", 50)], [true, false, true]);
    assert_eq!(group.oldest_in_doubt(), 1);
    // Its commit is later than what the leader had promised.
    assert!(group.apply(9, &step(1, 1, Step::Resolve(Decision::Commit(70)))));
    assert!(safe(&group, "x", 70) && !safe(&group, "x", 71));
    assert_eq!(group.read("x", 70), (vec![7], 70));
    assert!(!group.apply(10, &step(1, 1, Step::Resolve(Decision::Commit(70)))), "it has ended");
}

#[test]
fn an_older_transaction_takes_the_lock_from_a_younger_one() {
    let mut leader = leader(&group(&[]));
    assert_eq!(leader.lock(NOW, tid(20), &read("x")), Some(true));
    let write = Prepare { tid: tid(10), coordinator: 1, part: part(&[], &["x"]) };
    assert_eq!(leader.prepare(NOW, UNTIL, &write), Some(Some(1)));
    assert_eq!(leader.lock(NOW, tid(20), &read("x")), Some(false), "it was aborted");
    assert_eq!(leader.lock(NOW, tid(30), &read("x")), None, "a younger one waits");
    assert_eq!(leader.take_changes(), (vec![], true));
    // An older one waits, too, because the holder is prepared. Its coordinator is asked once.
    assert_eq!(leader.lock(NOW, tid(5), &read("x")), None);
    assert_eq!(leader.lock(NOW, tid(5), &read("x")), None);
    assert_eq!(leader.take_changes(), (vec![(1, tid(10))], false));
    leader.end(tid(10));
    assert_eq!(leader.lock(NOW, tid(5), &read("x")), Some(true));
}

#[test]
fn a_transaction_that_is_too_old_is_aborted() {
    let mut leader = leader(&group(&[]));
    assert_eq!(leader.lock(NOW, tid(0), &read("x")), Some(true));
    let later = Interval::around(201, 100);
    assert_eq!(leader.tick(later), 301);
    assert_eq!(leader.lock(later, tid(0), &read("x")), Some(false));
    assert_eq!(leader.lock(later, tid(1), &read("x")), Some(true));
    let write = Prepare { tid: tid(2), coordinator: 1, part: part(&[], &["x"]) };
    leader.abort(tid(1));
    assert_eq!(
        leader.prepare(later, UNTIL, &write),
        Some(Some(302)),
        "later than the time that was returned"
    );
}

#[test]
fn a_new_leader_knows_what_was_promised() {
    let mut group = group(&[step(1, 10, prepared(20, part(&["r"], &["x"])))]);
    assert!(group.apply(9, &lease(2, UNTIL * 2, 0)));
    let mut second = leader(&group);
    assert_eq!(second.lock(NOW, tid(30), &read("x")), None);
    assert_eq!(second.lock(NOW, tid(30), &read("r")), Some(true));
    let write = |begun, key| Prepare { tid: tid(begun), coordinator: 1, part: part(&[], &[key]) };
    assert_eq!(second.prepare(NOW, UNTIL * 2, &write(40, "r")), None, "the lock of the read is there");
    assert_eq!(second.prepare(NOW, UNTIL, &write(40, "y")), None, "the lease is over");
    assert_eq!(second.prepare(NOW, UNTIL * 2, &write(40, "y")), Some(Some(UNTIL + 1)));
    let lost = Prepare { tid: tid(50), coordinator: 1, part: part(&["z"], &["z"]) };
    assert_eq!(second.prepare(NOW, UNTIL * 2, &lost), Some(None), "the first leader had its lock");
}

#[test]
fn a_commit_needs_all_votes_and_the_highest_timestamp() {
    let decide = |votes: &[Option<Timestamp>], now| {
        let mut leader = leader(&group(&[lease(1, UNTIL, 40)]));
        let commit = Commit { tid: tid(80), participants: vec![1, 2], part: part(&[], &["x"]) };
        assert!(leader.request(now, commit.clone()) && !leader.request(now, commit));
        for (participant, timestamp) in (1..).zip(votes) {
            assert!(!leader.vote(Prepared { tid: tid(80), participant, timestamp: *timestamp }));
        }
        leader.decide(now, UNTIL, tid(80)).map(|(decision, _)| decision)
    };
    assert_eq!(decide(&[Some(50)], NOW), None);
    assert_eq!(decide(&[Some(50), Some(60)], NOW), Some(Decision::Commit(110)));
    assert_eq!(decide(&[Some(50), Some(200)], NOW), Some(Decision::Commit(200)));
    assert_eq!(decide(&[Some(50), Some(2)], Interval { earliest: 0, latest: 3 }), Some(Decision::Commit(50)));
    assert_eq!(decide(&[Some(5), Some(2)], Interval { earliest: 0, latest: 3 }), Some(Decision::Commit(5)));
    assert_eq!(decide(&[None], NOW), Some(Decision::Abort));
}

#[test]
fn a_read_at_the_leader_moves_later_writes_behind_it() {
    let mut leader = leader(&group(&[]));
    let write = |begun| Prepare { tid: tid(begun), coordinator: 1, part: part(&[], &["x"]) };
    assert_eq!(leader.close(&keys("x"), 50, 49), None, "the time has not come");
    assert_eq!(leader.close(&keys("x"), 50, 50), Some(()));
    assert_eq!(leader.prepare(NOW, UNTIL, &write(10)), Some(Some(51)));
    assert_eq!(leader.close(&keys("x"), 51, UNTIL), None);
    assert_eq!(leader.close(&keys("x"), 50, UNTIL), Some(()));
    assert_eq!(leader.close(&keys("y"), 60, UNTIL), Some(()));
    leader.resolve(Decision::Commit(90));
    leader.end(tid(10));
    assert_eq!(leader.prepare(NOW, UNTIL, &write(20)), Some(Some(91)));
}
