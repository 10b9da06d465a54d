//! The protocol without a world.

use std::time::Duration;

use super::*;
use crate::bugs::Bugs;
use crate::message::{
    Begin, Change, Command, Effect, Item, ItemWrite, Load, NotServed, Outcome, Partition, PartitionMap,
    Pending, Split, Timestamp, Vote, WriteId, WriteItem,
};

const NONE: Bugs = Bugs::NONE;

fn id(session: u64, number: u64) -> WriteId {
    WriteId { session, number }
}

fn time(time: u64) -> Timestamp {
    Timestamp { time, coordinator: 1 }
}

fn item_write(key: &str, expected: Option<&[i64]>, change: Change) -> ItemWrite {
    ItemWrite { key: key.into(), expected: expected.map(<[i64]>::to_vec), change }
}

/// A storage group that serves all keys.
struct Group(Replica);

impl Group {
    fn new() -> Group {
        Group(Replica { serving: initial(&[], 0), leaving: None })
    }

    fn execute(&mut self, command: Command) -> Result<Effect, NotServed> {
        self.0.execute(&command, NONE)
    }

    /// Writes outside of transactions.
    fn write(&mut self, number: u64, write: ItemWrite) -> Outcome {
        let request = WriteItem { id: id(1, number), write };
        match self.execute(Command::Write(request)) {
            Ok(Effect::Wrote(outcome)) => outcome,
            other => panic!("{other:?}"),
        }
    }

    fn prepare(&mut self, session: u64, at: u64, write: ItemWrite) -> Vote {
        let pending = Pending { id: id(session, 1), timestamp: time(at), write };
        match self.execute(Command::Prepare(pending)) {
            Ok(Effect::Voted(vote)) => vote,
            other => panic!("{other:?}"),
        }
    }

    fn commit(&mut self, session: u64, key: &str) -> bool {
        self.execute(Command::Commit(id(session, 1), key.into())) == Ok(Effect::Settled(true))
    }

    fn cancel(&mut self, session: u64, key: &str) -> bool {
        self.execute(Command::Cancel(id(session, 1), key.into())) == Ok(Effect::Settled(true))
    }

    fn item(&self, key: &str) -> Item {
        self.0.read(key).unwrap()
    }
}

fn conflict(latest: Timestamp, holder: Option<WriteId>) -> Vote {
    Vote::Conflict { latest, holder }
}

#[test]
fn a_write_is_executed_once_if_its_condition_holds() {
    let mut group = Group::new();
    let first = item_write("a", Some(&[]), Change::Append(7));
    assert_eq!(group.write(1, first.clone()), Outcome::Written);
    assert_eq!(group.write(1, first.clone()), Outcome::Written, "a copy gets the same answer");
    assert_eq!(group.write(2, first), Outcome::ConditionFailed);
    let item = group.item("a");
    assert_eq!((&item.list[..], item.timestamp), (&[7][..], Timestamp { time: 1, coordinator: 0 }));
    assert_eq!(group.write(3, item_write("a", Some(&[7]), Change::Append(8))), Outcome::Written);
    let item = group.item("a");
    assert_eq!((&item.list[..], item.timestamp.time), (&[7, 8][..], 2), "the next time");
}

#[test]
fn a_transaction_is_accepted_if_nothing_newer_is_known() {
    let mut group = Group::new();
    group.prepare(5, 50, item_write("a", None, Change::Append(1)));
    group.commit(5, "a");
    let append = || item_write("a", None, Change::Append(2));
    let written = time(50);
    assert_eq!(group.prepare(2, 49, append()), conflict(written, None));
    assert_eq!(group.prepare(2, 60, item_write("a", Some(&[]), Change::Check)), Vote::ConditionFailed);
    assert_eq!(group.prepare(2, 60, append()), Vote::Accepted);
    assert_eq!(group.prepare(2, 60, append()), Vote::Accepted, "a copy");
    assert_eq!(group.prepare(3, 70, append()), conflict(written, Some(id(2, 1))));
    assert!(group.commit(2, "a") && !group.commit(2, "a"));
    assert_eq!((group.item("a").list, group.item("a").timestamp), (vec![1, 2], time(60)));
    assert_eq!(group.prepare(2, 60, append()), conflict(time(60), None), "a late copy");
}

#[test]
fn a_cancelled_transaction_leaves_nothing() {
    let mut group = Group::new();
    assert_eq!(group.prepare(2, 60, item_write("a", None, Change::Append(2))), Vote::Accepted);
    assert!(!group.cancel(3, "a") && group.cancel(2, "a"));
    assert_eq!(group.item("a"), Item::default());
}

#[test]
fn deletions_and_checks_of_absent_items_leave_their_time() {
    let mut group = Group::new();
    group.write(1, item_write("a", None, Change::Append(1)));
    group.prepare(5, 80, item_write("a", None, Change::Delete));
    group.commit(5, "a");
    let deleted = time(80);
    assert_eq!(group.prepare(2, 70, item_write("a", None, Change::Append(2))), conflict(deleted, None));
    assert_eq!(group.item("b").timestamp, deleted, "any absent item may have been the deleted one");
    assert!(group.item("b").lsn > 0);
    assert_eq!(group.prepare(2, 90, item_write("b", Some(&[]), Change::Check)), Vote::Accepted);
    assert!(group.commit(2, "b"));
    assert_eq!(group.prepare(3, 85, item_write("b", None, Change::Append(2))), conflict(time(90), None));
}

#[test]
fn a_single_write_goes_before_a_pending_transaction_that_does_not_depend_on_the_item() {
    let mut group = Group::new();
    assert_eq!(group.prepare(2, 60, item_write("a", None, Change::Append(2))), Vote::Accepted);
    assert_eq!(group.write(1, item_write("a", None, Change::Append(1))), Outcome::Written);
    assert!(group.commit(2, "a"));
    assert_eq!(group.item("a").list, [1, 2]);
    assert_eq!(group.prepare(2, 70, item_write("b", Some(&[]), Change::Append(2))), Vote::Accepted);
    assert_eq!(group.write(2, item_write("b", None, Change::Append(1))), Outcome::Conflict);
    assert_eq!(group.prepare(3, 61, item_write("a", None, Change::Append(3))), Vote::Accepted);
    assert_eq!(group.write(3, item_write("a", None, Change::Append(4))), Outcome::Written);
    assert_eq!(
        group.write(4, item_write("a", None, Change::Append(5))),
        Outcome::Conflict,
        "no time is left"
    );
}

#[test]
fn a_split_moves_items_with_their_transactions() {
    let mut group = Group::new();
    group.write(1, item_write("m", None, Change::Append(1)));
    assert_eq!(group.prepare(2, 60, item_write("p", None, Change::Append(2))), Vote::Accepted);
    let split = Command::Split("m".into());
    let Ok(Effect::Moved(Some(upper))) = group.execute(split.clone()) else { panic!("nothing was moved") };
    assert_eq!((&*upper.from, &upper.to, upper.share, upper.items.len()), ("m", &None, 2, 2));
    assert_eq!(group.0.read("m"), Err(NotServed::WrongPartition));
    assert_eq!(group.item("lz"), Item::default());
    assert_eq!(group.execute(split.clone()), Ok(Effect::Moved(Some(upper.clone()))), "a copy");

    let mut other = Group(Replica::default());
    assert_eq!(other.0.read("m"), Err(NotServed::WrongPartition));
    let install = Command::Install(upper);
    other.execute(install.clone()).unwrap();
    assert!(other.commit(2, "p"));
    other.execute(install).unwrap();
    assert_eq!(other.item("p").list, [2], "a late copy changes nothing");
    assert_eq!(other.write(1, item_write("m", None, Change::Append(1))), Outcome::Written);
    assert_eq!(other.item("m").list, [1], "the new group knows the clients' last writes");

    group.execute(Command::Forget("x".into())).unwrap();
    assert!(group.0.leaving.is_some());
    group.execute(Command::Forget("m".into())).unwrap();
    assert_eq!(group.execute(split), Ok(Effect::Moved(None)));
}

#[test]
fn the_first_decision_counts() {
    let (mut ledger, writes) = (Ledger::default(), vec![item_write("a", None, Change::Append(1))]);
    let begin = |time| Begin { id: id(1, 1), timestamp: self::time(time), writes: writes.clone() };
    assert_eq!(ledger.begin(&begin(5), NONE).timestamp, time(5));
    assert_eq!(ledger.begin(&begin(6), NONE).timestamp, time(5), "the token is known");
    assert_eq!(ledger.scan(&[]).len(), 1);
    assert_eq!(ledger.decide(id(1, 1), Outcome::Written, NONE), Outcome::Written);
    assert_eq!(ledger.decide(id(1, 1), Outcome::Conflict, NONE), Outcome::Written);
    ledger.complete(id(1, 1), 10);
    assert_eq!(ledger.scan(&[]), []);
    let found = ledger.scan(&[id(1, 1), id(9, 9)]);
    assert!(found[0].1.as_ref().is_some_and(|entry| entry.is_complete));
    assert_eq!(found[1], (id(9, 9), None));
    for number in 2..=11 {
        assert!(number < 11 || ledger.scan(&[id(1, 1)])[0].1.is_some());
        ledger.begin(&Begin { id: id(1, number), ..begin(7) }, NONE);
        ledger.complete(id(1, number), 10);
        ledger.complete(id(1, number), 10);
    }
    assert_eq!(ledger.scan(&[id(1, 1)]), [(id(1, 1), None)], "the oldest one is forgotten");
}

#[test]
fn a_coordinator_commits_if_all_accept() {
    let accepted = Some(Vote::Accepted);
    assert_eq!(propose(&[accepted, accepted], NONE), Outcome::Written);
    assert_eq!(propose(&[accepted, None], NONE), Outcome::Conflict);
    assert_eq!(propose(&[None, Some(Vote::ConditionFailed)], NONE), Outcome::ConditionFailed);
    assert_eq!(propose(&[accepted, Some(conflict(time(1), None))], NONE), Outcome::Conflict);
    let write = |key| item_write(key, None, Change::Delete);
    assert!(is_valid(&[write("a"), write("b")]) && !is_valid(&[write("a"), write("b"), write("a")]));
}

#[test]
fn items_that_change_between_two_reads_are_no_snapshot() {
    let item = |lsn| Item { lsn, ..Item::default() };
    let write = item_write("a", None, Change::Delete);
    let pending = Item { pending: Some(Pending { id: id(1, 1), timestamp: time(1), write }), ..item(3) };
    assert!(is_snapshot(&[item(3), pending.clone()], &[item(3), item(3)], NONE));
    assert!(!is_snapshot(&[item(3), item(3)], &[item(3), item(4)], NONE));
    assert!(!is_snapshot(&[item(3)], &[pending], NONE));
}

#[test]
fn no_time_is_used_twice() {
    let mut clock = TransactionClock::default();
    assert_eq!(clock.next(10, 2), Timestamp { time: 10, coordinator: 2 });
    assert_eq!(clock.next(10, 2).time, 11);
    clock.learn(time(30), 12);
    clock.learn(time(20), 12);
    assert_eq!(clock.next(12, 2).time, 31);
    assert_eq!(clock.next(100, 2).time, 119, "it stays ahead");
}

#[test]
fn a_split_needs_an_unused_group() {
    let mut map = PartitionMap::new(&["m".into()]);
    assert_eq!(PartitionMap::default().group_of("a"), None);
    assert_eq!(["", "l", "m", "z"].map(|key| map.group_of(key)), [Some(0), Some(0), Some(1), Some(1)]);
    assert_eq!(map.begin_split("x", 2), None);
    assert_eq!(map.begin_split("m", 3), None, "a partition begins there");
    let split = Some(Split { at: "x".into(), source: 1, target: 2 });
    assert_eq!(map.begin_split("x", 3), split);
    assert_eq!(map.begin_split("c", 4), split, "one at a time");
    map.finish_split("c");
    assert_eq!((map.group_of("x"), &map.split), (Some(1), &split));
    map.finish_split("x");
    assert_eq!((map.group_of("x"), map.group_of("w"), &map.split), (Some(2), Some(1), &None));
}

#[test]
fn the_first_partitions_cover_all_keys() {
    let split_at = ["g".to_owned(), "m".to_owned()];
    let range = |index| initial(&split_at, index).map(|Partition { from, to, share, .. }| (from, to, share));
    let expected = [
        Some((String::new(), Some("g".to_owned()), 3)),
        Some(("g".to_owned(), Some("m".to_owned()), 3)),
        Some(("m".to_owned(), None, 3)),
        None,
    ];
    assert_eq!([0, 1, 2, 3].map(range), expected);
}

#[test]
fn a_partition_is_split_where_both_sides_have_load() {
    let load = |counts: &[(&str, u64)]| {
        let mut counter = LoadCounter::default();
        counts.iter().for_each(|(key, units)| counter.count(key, *units));
        let load = counter.report();
        assert_eq!(counter.report(), Load::default());
        load
    };
    let expected = |units, key: Option<&str>| Load { units, split_at: key.map(str::to_owned) };
    assert_eq!(load(&[("a", 2), ("b", 3), ("a", 2), ("c", 3)]), expected(10, Some("b")));
    assert_eq!(load(&[("a", 1), ("b", 3)]), expected(4, Some("b")));
    assert_eq!(load(&[("a", 1), ("b", 9), ("c", 1)]), expected(11, None), "a single hot item");
    assert_eq!(load(&[("a", 9)]), expected(9, None));
    let mut counter = LoadCounter::default();
    (0..3000).for_each(|key| counter.count(&key.to_string(), 1));
    assert_eq!(counter.report().units, 3000, "also of keys that are not counted one by one");
}

fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

#[test]
fn unused_capacity_is_kept_for_bursts() {
    let rate = |tokens, burst| Rate { tokens, burst };
    let mut admission = PartitionAdmission::default();
    let mut admitted = |at, provisioned| {
        (0..1000).take_while(|_| admission.admits(seconds(at), 2, provisioned, rate(100, 1))).count()
    };
    assert_eq!(admitted(0, Some(rate(10, 3))), 5, "the tokens of one second");
    assert_eq!(admitted(1, Some(rate(10, 3))), 5);
    assert_eq!(admitted(100, Some(rate(10, 3))), 15);
    assert_eq!(admitted(200, Some(rate(1000, 3))), 50, "the storage node has a limit, too");
    assert_eq!(admitted(201, None), 50);
}

#[test]
fn routers_share_the_throughput_by_their_demand() {
    let (mut global, rate) = (GlobalAdmission::default(), Rate { tokens: 100, burst: 1 });
    let mut grant = |at, router, wanted| global.grant(Duration::from_millis(at), router, wanted, rate, NONE);
    assert_eq!(grant(0, 1, 60), 60);
    assert_eq!(grant(0, 2, 60), 20, "half of what is left");
    assert_eq!(grant(500, 1, 10), 10);
    assert_eq!(grant(5000, 1, 300), 100);
    assert_eq!(grant(5000, 2, 1), 0);
}

#[test]
fn a_router_asks_for_few_tokens_at_a_time() {
    let mut local = LocalTokens::default();
    let at = Duration::from_millis;
    assert_eq!(local.take(at(0), 2), Err(Some(2)));
    assert!(local.add(at(0), 102, 102, 2));
    (0..50).for_each(|_| assert_eq!(local.take(at(10), 2), Ok(())));
    assert_eq!(local.take(at(10), 2), Err(Some(13)), "an eighth of the demand");
    assert!(!local.add(at(10), 1, 13, 2));
    assert_eq!(local.take(at(20), 2), Err(None), "it got less than it wanted");
    assert_eq!(local.take(at(60), 2), Err(Some(13)));
    assert!(local.add(at(60), 13, 13, 2));
    assert_eq!(local.take(at(1000), 2), Err(Some(13)), "tokens expire");
}
