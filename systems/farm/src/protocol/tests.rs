//! The protocol without a world.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use stormglass_base::storage::journal::Logged;

use super::*;
use crate::message::{
    Configuration, Ending, Execute, Object, Probed, Record, Region, Replica, Tid, Update, Write, Writes,
};

/// Returns a configuration with one region, whose replicas these machines have had since configuration 1.
fn configuration(id: u64, machines: &[u32]) -> Configuration {
    let replicas = machines.iter().map(|machine| Replica { machine: *machine, since: 1 }).collect();
    let machines = machines.iter().map(|machine| (*machine, 7)).collect();
    Configuration { id, machines, manager: 0, regions: vec![replicas], is_formed: id > 1 }
}

/// Returns the memory of a machine in configuration 2. It has the region, and gives access to it if it is the primary.
fn memory(machine: u32) -> Memory {
    let mut memory = Memory::new(machine, Bugs::NONE);
    for id in [1, 2] {
        memory.change(Change::Install(configuration(id, &[0, 1])));
    }
    memory.change(Change::Drain);
    if machine == 0 {
        memory.change(Change::Activate(0));
    }
    memory
}

fn tid(number: u64) -> Tid {
    Tid { config: 2, machine: 5, number }
}

/// Returns what transaction `number` writes: the object `x` with this version.
fn writes(number: u64, version: u64) -> Writes {
    let object = Object { version, list: vec![number as i64] };
    Writes { tid: tid(number), regions: [0].into(), updates: vec![Update { key: "x".into(), object }] }
}

/// Returns the message that writes the record at `position` of the log.
fn write(position: u64, record: Record) -> Write {
    Write { config: 2, from: 5, position, record, truncated: Vec::new(), oldest: tid(1) }
}

/// Writes a record and executes it. Returns whether it has locked.
fn execute(memory: &mut Memory, position: u64, record: Record) -> Option<bool> {
    memory.change(Change::Write(write(position, record)));
    assert_eq!(memory.ready(), [5]);
    memory.change(Change::Execute(5)).1.map(|executing| executing.is_locked)
}

fn version(memory: &Memory) -> u64 {
    memory.read("x").unwrap().object.version
}

#[test]
fn a_transaction_locks_the_version_that_it_has_read() {
    let mut primary = memory(0);
    assert_eq!(execute(&mut primary, 0, Record::Lock(writes(1, 1))), Some(true));
    assert!(primary.read("x").unwrap().is_locked);
    assert_eq!(execute(&mut primary, 1, Record::Lock(writes(2, 1))), Some(false), "it is locked");
    execute(&mut primary, 2, Record::Abort(tid(2)));
    execute(&mut primary, 3, Record::CommitPrimary(tid(1)));
    assert_eq!((version(&primary), primary.read("x").unwrap().is_locked), (1, false));
    assert_eq!(execute(&mut primary, 4, Record::Lock(writes(3, 1))), Some(false), "it has another version");
    assert_eq!(execute(&mut primary, 5, Record::Lock(writes(4, 2))), Some(true));
    execute(&mut primary, 6, Record::Abort(tid(4)));
    assert_eq!((version(&primary), primary.read("x").unwrap().is_locked), (1, false));
}

#[test]
fn records_are_executed_once_and_in_order() {
    let mut primary = memory(0);
    primary.change(Change::Write(write(1, Record::CommitPrimary(tid(1)))));
    assert_eq!(primary.ready(), [0_u32; 0], "the first record is missing");
    execute(&mut primary, 0, Record::Lock(writes(1, 1)));
    primary.change(Change::Write(write(0, Record::Lock(writes(1, 1)))));
    assert_eq!(primary.change(Change::Execute(5)).0.len(), 1);
    assert_eq!((version(&primary), primary.ready()), (1, vec![]), "the copy is ignored");
}

#[test]
fn a_backup_executes_what_is_truncated_in_any_order() {
    let mut backup = memory(1);
    execute(&mut backup, 0, Record::CommitBackup(writes(1, 1)));
    execute(&mut backup, 1, Record::CommitBackup(writes(2, 2)));
    assert_eq!(backup.read("x"), None, "a backup gives no access");
    let truncate = Write { truncated: vec![tid(2), tid(1)], ..write(2, Record::Truncate) };
    backup.change(Change::Write(truncate));
    assert_eq!(backup.change(Change::Execute(5)).0.len(), 1);
    let region = &backup.regions()[&0];
    assert_eq!(
        (region.unfinished(), region.vote(tid(1)), region.vote(tid(3))),
        (0, Vote::Truncated, Vote::Unknown)
    );
    assert_eq!(region.objects_after(None, 9), [("x".into(), Object { version: 2, list: vec![2] })]);
    // When the coordinator has forgotten them, no vote will be asked for.
    execute(&mut backup, 3, Record::Truncate);
    assert_eq!(backup.regions()[&0].vote(tid(1)), Vote::Truncated);
    backup.change(Change::Write(Write { oldest: tid(2), ..write(4, Record::Truncate) }));
    backup.change(Change::Execute(5));
    let region = &backup.regions()[&0];
    assert_eq!((region.vote(tid(1)), region.vote(tid(2))), (Vote::Unknown, Vote::Truncated));
}

/// The primary fails when the backup has a transaction in its log.
#[test]
fn a_new_primary_drains_its_logs_and_recovers_locks() {
    let mut backup = memory(1);
    backup.change(Change::Write(write(0, Record::CommitBackup(writes(1, 1)))));
    backup.change(Change::Install(configuration(3, &[1, 2])));
    assert_eq!((backup.read("x"), backup.regions()[&0].vote(tid(1))), (None, Vote::Unknown));
    backup.change(Change::Drain);
    assert_eq!((backup.read("x"), backup.regions()[&0].vote(tid(1))), (None, Vote::CommitBackup));
    // A record that arrives now is acknowledged, and has no effect.
    backup.change(Change::Write(write(1, Record::CommitBackup(writes(2, 1)))));
    assert_eq!((backup.ready(), backup.drained()), (vec![], 3));
    backup.change(Change::Activate(0));
    assert!(backup.read("x").unwrap().is_locked);
    // Its process restarts.
    let mut restarted = Memory::new(1, Bugs::NONE);
    backup.snapshot().into_iter().for_each(|change| restarted.replay(change));
    assert_eq!(restarted, backup);
    restarted.change(Change::Decide(tid(1), true));
    assert_eq!((version(&restarted), restarted.read("x").unwrap().is_locked), (1, false));
    restarted.change(Change::Truncate(tid(1)));
    assert_eq!(restarted.regions()[&0].vote(tid(1)), Vote::Truncated);
    backup.change(Change::Decide(tid(1), false));
    assert_eq!((version(&backup), backup.regions()[&0].vote(tid(1))), (0, Vote::Abort));
    backup.change(Change::Truncate(tid(1)));
    assert_eq!(backup.regions()[&0].unfinished(), 0);
}

/// Its coordinator was removed with it, and has not noticed.
#[test]
fn a_new_backup_ignores_what_was_written_before() {
    let mut backup = memory(1);
    backup.change(Change::Write(write(0, Record::CommitBackup(writes(1, 1)))));
    let mut next = configuration(4, &[0, 1]);
    next.regions[0][1].since = 4;
    backup.change(Change::Install(next));
    backup.change(Change::Drain);
    assert_eq!(backup.regions()[&0].vote(tid(1)), Vote::Unknown);
}

#[test]
fn replicas_together_know_what_one_of_them_knows() {
    let (mut primary, mut backup) = (memory(0), memory(1));
    execute(&mut primary, 0, Record::Lock(writes(1, 1)));
    execute(&mut backup, 0, Record::CommitBackup(writes(1, 1)));
    for memory in [&mut primary, &mut backup] {
        memory.change(Change::Install(configuration(3, &[0, 1])));
        memory.change(Change::Drain);
    }
    assert_eq!(primary.regions()[&0].vote(tid(1)), Vote::Lock);
    primary.change(Change::Merge(0, backup.regions()[&0].interrupted(3)));
    assert_eq!(primary.regions()[&0].vote(tid(1)), Vote::CommitBackup);
    // One that a replica has truncated is committed.
    backup.change(Change::Decide(tid(1), true));
    backup.change(Change::Truncate(tid(1)));
    primary.change(Change::Merge(0, backup.regions()[&0].interrupted(3)));
    assert_eq!((primary.regions()[&0].vote(tid(1)), version(&primary)), (Vote::CommitPrimary, 1));
}

#[test]
fn a_transaction_is_committed_if_a_client_may_know_it() {
    use Vote::{Abort, CommitBackup, CommitPrimary, Lock, Truncated, Unknown};
    for (votes, commits) in [
        (&[CommitPrimary, Unknown][..], true),
        (&[CommitBackup, Lock], true),
        (&[Truncated, Lock], true),
        (&[CommitBackup, Unknown], false),
        (&[CommitBackup, Abort], false),
        (&[Lock, Lock], false),
    ] {
        assert_eq!(decide(votes, Bugs::NONE), commits, "{votes:?}");
    }
}

/// Returns the answers of machines to a probe. Each has the only region since this configuration, with all objects or not.
fn answers(machines: &[(u32, u64, bool)]) -> BTreeMap<u32, Probed> {
    let regions = |since, is_complete| BTreeMap::from([(0, (since, is_complete))]);
    let answer = |(machine, since, is_complete): &(u32, u64, bool)| {
        (*machine, Probed { boot: 8, regions: regions(*since, *is_complete) })
    };
    machines.iter().map(answer).collect()
}

fn next(current: &Configuration, answers: &BTreeMap<u32, Probed>) -> Option<Vec<(u32, u64)>> {
    let next = next_configuration(current, 1, answers, 4, (1, 2), Bugs::NONE)?;
    assert_eq!((next.id, next.manager), (current.id + 1, 1));
    assert_eq!(next.machines.keys().collect::<Vec<_>>(), answers.keys().collect::<Vec<_>>());
    Some(next.regions[0].iter().map(|replica| (replica.machine, replica.since)).collect())
}

#[test]
fn a_region_goes_to_machines_that_have_all_its_objects() {
    let current = configuration(4, &[0, 1]);
    assert_eq!(next(&current, &answers(&[(0, 1, true), (1, 1, true)])), Some(vec![(0, 1), (1, 1)]));
    assert_eq!(next(&current, &answers(&[(1, 1, true), (2, 0, true)])), Some(vec![(1, 1), (2, 5)]));
    assert_eq!(next(&current, &answers(&[(0, 1, false), (1, 1, true)])), Some(vec![(1, 1), (0, 1)]));
    assert_eq!(next(&current, &answers(&[(0, 1, false)])), None, "no other has the objects");
    assert_eq!(next(&current, &answers(&[(0, 3, true)])), None, "it has missed a configuration");
    let is_enough = |members: &[u32], known: &[u32]| {
        let known: Vec<_> = known.iter().map(|machine| (*machine, 1, true)).collect();
        next(&configuration(4, members), &answers(&known)).is_some()
    };
    assert!(!is_enough(&[0, 1, 2], &[0]) && !is_enough(&[0, 1], &[0]), "the others may have gone on");
    assert!(
        is_enough(&[0], &[0]) && is_enough(&[0, 1], &[0, 2]),
        "more than half of the members, or half of all"
    );
}

#[test]
fn the_first_configuration_is_formed_when_all_members_know_it() {
    let none = Configuration::default();
    let fresh = |machine| (machine, Probed { boot: 8, regions: BTreeMap::new() });
    assert_eq!(next(&none, &[fresh(0)].into()), None, "there are four machines");
    let two: BTreeMap<_, _> = [fresh(0), fresh(1)].into();
    let first = next_configuration(&none, 1, &two, 4, (1, 2), Bugs::NONE).unwrap();
    assert!(!first.is_formed);
    let again = next_configuration(&first, 1, &two, 4, (1, 2), Bugs::NONE).unwrap();
    assert!(!again.is_formed, "they do not know it");
    let known = answers(&[(0, 1, true), (1, 1, true)]);
    assert!(next_configuration(&first, 1, &known, 4, (1, 2), Bugs::NONE).unwrap().is_formed);
}

const LEASE: Duration = Duration::from_millis(200);

fn after(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

#[test]
fn a_lease_begins_with_the_request_and_needs_all_members() {
    let current = configuration(2, &[0, 1]);
    let (mut manager, mut member) = (Leases::new(LEASE, Bugs::NONE), Leases::new(LEASE, Bugs::NONE));
    manager.install(true, &current, 0, after(0));
    (manager.committed, member.committed) = (2, 2);
    let mut renew = |sent| {
        let request = member.request(1, 7, 2);
        let lease = manager.answer(request, &current, (0, 7), after(sent + 10));
        member.renewed(lease, 2, after(sent), after(sent + 50));
        let is_valid = |at| member.is_valid(&current, (1, 7), after(at));
        (lease.is_granted, is_valid(sent + 199), is_valid(sent + 200))
    };
    assert_eq!(renew(100), (false, false, false), "the manager does not know that it is followed");
    assert_eq!(renew(200), (true, true, false));
    assert!(
        manager.is_valid(&current, (0, 7), after(309)) && !manager.is_valid(&current, (0, 7), after(310))
    );
    assert!(
        !manager.is_valid(&current, (0, 8), after(250)),
        "an earlier process of the machine was a member"
    );
    assert!(!manager.needs_change(&current, 0, after(509)) && manager.needs_change(&current, 0, after(510)));
    assert!(
        !member.suspects_manager(&current, 0, after(549)) && member.suspects_manager(&current, 0, after(550))
    );
    assert!(!member.suspects_manager(&current, 1, after(649)), "members wait for each other");
}

#[test]
fn a_member_that_does_not_hear_its_manager_is_replaced() {
    let current = configuration(2, &[0, 1]);
    let (mut manager, member) = (Leases::new(LEASE, Bugs::NONE), Leases::new(LEASE, Bugs::NONE));
    manager.install(true, &current, 0, after(0));
    manager.committed = 2;
    manager.holds(1, after(0));
    let mut asks = |at| {
        manager.answer(member.request(1, 7, 2), &current, (0, 7), after(at));
        manager.needs_change(&current, 0, after(at))
    };
    assert!(!asks(599) && asks(600));
}

#[test]
fn a_manager_that_was_replaced_tells_its_members() {
    let current = configuration(2, &[0, 1]);
    let (mut manager, member) = (Leases::new(LEASE, Bugs::NONE), Leases::new(LEASE, Bugs::NONE));
    let mut manages = |configuration, at| {
        manager.replaced(3, after(at));
        manager.answer(member.request(1, 7, 2), configuration, (0, 7), after(at)).is_manager
    };
    assert!(!manages(&current, 10), "another machine manages configuration 3, and may not know it");
    assert!(manages(&configuration(3, &[0, 1]), 20));
}

#[test]
fn a_new_manager_gives_members_the_time_to_ask() {
    let current = configuration(2, &[0, 1]);
    let mut manager = Leases::new(LEASE, Bugs::NONE);
    manager.install(false, &current, 0, after(100));
    manager.committed = 2;
    manager.holds(1, after(100));
    assert!(!manager.needs_change(&current, 0, after(399)) && manager.needs_change(&current, 0, after(400)));
}

#[test]
fn a_configuration_waits_for_leases_of_removed_machines() {
    let (before, after_it) = (configuration(2, &[0, 1]), configuration(3, &[0]));
    let mut manager = Leases::new(LEASE, Bugs::NONE);
    manager.install(true, &before, 0, after(0));
    manager.committed = 2;
    manager.holds(1, after(90));
    let request = Leases::new(LEASE, Bugs::NONE).request(1, 7, 2);
    assert!(manager.answer(request, &before, (0, 7), after(100)).is_granted);
    manager.install(true, &after_it, 0, after(150));
    assert_eq!((manager.left(after(150)), manager.left(after(400))), (after(250), after(0)));
    // Another machine that takes over does not know which leases there are.
    let mut other = Leases::new(LEASE, Bugs::NONE);
    other.heard = after(100);
    other.install(false, &configuration(3, &[0]), 0, after(450));
    assert_eq!(other.left(after(450)), after(250));
}

#[test]
fn a_client_that_has_given_up_a_transaction_does_not_repeat_the_next() {
    let mut coordinator = Coordinator::new(5);
    let request = |number| Execute { client: 1, number, boot: 7, ops: Vec::new() };
    assert_eq!(
        [1, 1, 7].map(|number| coordinator.admit(&request(number))),
        [Admission::New, Admission::Late, Admission::New]
    );
    coordinator.answered(&request(1), Ending::Aborted);
    assert_eq!(coordinator.admit(&request(7)), Admission::Late);
    coordinator.answered(&request(7), Ending::Aborted);
    assert_eq!(
        [7, 1].map(|number| coordinator.admit(&request(number))),
        [Admission::Known(Ending::Aborted), Admission::Late]
    );
}

#[test]
fn a_coordinator_remembers_a_transaction_until_its_client_has_the_answer() {
    let mut coordinator = Coordinator::new(5);
    coordinator.install(&configuration(2, &[5]));
    let regions: BTreeSet<Region> = [0].into();
    let tid = coordinator.begin(regions.clone());
    coordinator.truncate(tid, [1].into());
    assert_eq!(coordinator.to_truncate(), [1]);
    let write = coordinator.write(2, 1, Record::Truncate).unwrap();
    assert_eq!((write.position, write.truncated.as_slice(), write.oldest), (0, &[tid][..], tid));
    coordinator.written(1, &write.truncated);
    assert_eq!(coordinator.write(2, 1, Record::Truncate).unwrap().oldest, tid, "the client waits");
    assert_eq!(coordinator.write(1, 1, Record::Truncate), None, "the configuration is another");
    coordinator.install(&configuration(3, &[5]));
    assert_eq!(coordinator.interrupted(), [(tid, regions)]);
    coordinator.install(&configuration(5, &[5]));
    assert_eq!((coordinator.interrupted().len(), coordinator.decided(tid)), (1, None));
    coordinator.decide(tid, true);
    assert_eq!(coordinator.decided(tid), Some(true));
    coordinator.end(tid);
    assert_eq!(
        coordinator.write(5, 1, Record::Truncate).unwrap().oldest,
        Tid { config: 5, machine: 5, number: 1 }
    );
}
