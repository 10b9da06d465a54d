//! Each property has a history that violates it.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use stormglass_base::probe::Ghost as _;

use super::*;
use crate::bugs::Bugs;
use crate::message::{
    Configuration, Lease, Object, Record, RenewLease, Replica, Tid, Update, Vote, Write, Writes,
};
use crate::protocol::{Change, Memory};

const T: Tid = Tid { config: 2, machine: 0, number: 1 };
const OTHER: Tid = Tid { config: 2, machine: 1, number: 1 };

/// Returns a configuration with these machines, all of which have the only region.
fn configuration(id: u64, machines: &[u32]) -> Configuration {
    let replicas = machines.iter().map(|machine| Replica { machine: *machine, since: 1 }).collect();
    let machines: BTreeMap<u32, u64> = machines.iter().map(|machine| (*machine, 7)).collect();
    Configuration { id, machines, manager: 0, regions: vec![replicas], is_formed: true }
}

fn applied(tid: Tid, version: u64) -> Observation {
    Observation::Applied { machine: 0, applied: Applied { tid, key: "x".into(), version }, config: 2 }
}

fn written(machine: u32, record: Record) -> Observation {
    Observation::Written { machine, record }
}

fn writes() -> Writes {
    Writes { tid: T, regions: [0].into(), updates: Vec::new() }
}

fn committed() -> Observation {
    Observation::Committed { tid: T, configuration: configuration(2, &[0, 1]) }
}

fn decided(commits: bool) -> Observation {
    Observation::Decided { tid: T, commits, votes: vec![Vote::Lock] }
}

/// Returns the property that the last of these events violates in configuration 2; the others must be right.
fn violated(events: Vec<Observation>) -> &'static str {
    let mut past = Ghost::default();
    let mut checked = past.observe(Observation::Configured(configuration(2, &[0, 1])));
    for event in events {
        assert_eq!(checked, Ok(()));
        checked = past.observe(event);
    }
    checked.err().map_or("", |violation| violation.clause)
}

#[test]
fn each_property_can_fail() {
    let again = Observation::Configured(configuration(2, &[0, 1]));
    assert_eq!(violated(vec![again]), "F1 configurations_are_in_order");
    assert_eq!(
        violated(vec![Observation::Configured(configuration(3, &[]))]),
        "F1 configurations_are_in_order"
    );
    assert_eq!(violated(vec![applied(T, 1), applied(OTHER, 1)]), "F2 a_version_has_one_writer");
    assert_eq!(violated(vec![applied(T, 1), applied(OTHER, 3)]), "F2 a_version_has_one_writer");
    let lock = written(0, Record::Lock(writes()));
    let backup = written(1, Record::CommitBackup(writes()));
    let primary = written(0, Record::CommitPrimary(T));
    assert_eq!(violated(vec![lock.clone(), backup.clone(), committed()]), "F3 answers_are_durable");
    assert_eq!(violated(vec![lock.clone(), primary.clone(), committed()]), "F3 answers_are_durable");
    assert_eq!(violated(vec![lock, backup, primary, committed()]), "");
    let answered = |machine, config| Observation::Answered { machine, config };
    assert_eq!(violated(vec![answered(2, 2)]), "F4 only_members_answer");
    let next = Observation::Configured(configuration(3, &[0, 1]));
    assert_eq!(violated(vec![answered(1, 2), next, answered(1, 2)]), "F4 only_members_answer");
    assert_eq!(violated(vec![decided(true), decided(false)]), "F5 decisions_are_final");
    assert_eq!(violated(vec![decided(false), applied(T, 1)]), "F5 decisions_are_final");
    assert_eq!(violated(vec![applied(T, 1), decided(false)]), "F5 decisions_are_final");
    let four = Observation::Configured(configuration(3, &[0, 1, 2, 3]));
    let proposed = |machines: &[u32]| vec![four.clone(), Observation::Proposed(configuration(4, machines))];
    assert_eq!([violated(proposed(&[0])), violated(proposed(&[0, 1]))], ["F6 the_larger_part_goes_on", ""]);
    let second = |machine| {
        let mut next = configuration(3, &[0, 1, 2]);
        next.regions = [0, machine].map(|machine| vec![Replica { machine, since: 3 }]).into();
        vec![Observation::Proposed(next)]
    };
    assert_eq!([violated(second(0)), violated(second(2))], ["F7 replicas_are_spread", ""]);
}

#[test]
fn changes_of_the_configuration_wait_and_have_a_reason() {
    let (lease, after) = (Duration::from_millis(200), Duration::from_millis);
    let request = |seen| RenewLease { machine: 1, boot: 7, config: 2, seen };
    let renewed = |seen, stamp| Observation::Renewed {
        manager: 0,
        request: request(seen),
        lease: Lease { config: 2, is_manager: true, is_committed: true, is_granted: true, stamp },
    };
    let outwaited = |at| Observation::Outwaited { next: configuration(3, &[0]), at, lease };
    let granted = |at| violated(vec![renewed(None, 100_000_000), outwaited(at)]);
    assert_eq!([granted(after(400)), granted(after(399))], ["", "F8 leases_are_outwaited"]);
    let heard = |at| violated(vec![Observation::Heard { machine: 0, at: after(100) }, outwaited(at)]);
    assert_eq!([heard(after(700)), heard(after(699))], ["", "F8 leases_are_outwaited"]);

    let proposed = |manager, machines: &[u32]| {
        violated(vec![Observation::Proposed(Configuration { manager, ..configuration(3, machines) })])
    };
    assert_eq!([proposed(1, &[0, 1]), proposed(0, &[0, 1, 2])], ["", ""]);
    assert_eq!([proposed(2, &[0, 1, 2]), proposed(0, &[0, 1])], ["F9 changes_have_a_reason"; 2]);
    let found = |stored| violated(vec![Observation::Found { stored, committed: 2 }]);
    assert_eq!([found(2), found(1)], ["", "F10 the_service_remembers"]);
    let repeated = |seen| violated(vec![renewed(None, 5), renewed(Some(seen), 6)]);
    assert_eq!([repeated(5), repeated(6)], ["", "F11 members_repeat_stamps"]);
}

/// Returns the memory of a replica with a transaction in its log, which the configuration has interrupted.
fn interrupted(machine: u32, record: fn(Writes) -> Record) -> Rc<RefCell<Memory>> {
    let mut memory = Memory::new(machine, Bugs::NONE);
    memory.change(Change::Install(Configuration { is_formed: false, ..configuration(1, &[0, 1]) }));
    memory.change(Change::Install(configuration(2, &[0, 1])));
    memory.change(Change::Drain);
    let update = Update { key: "x".into(), object: Object { version: 1, list: vec![1] } };
    let record = record(Writes { updates: vec![update], ..writes() });
    let write = Write { config: 2, from: 5, position: 0, record, truncated: Vec::new(), oldest: T };
    memory.change(Change::Write(write));
    memory.change(Change::Install(configuration(3, &[0, 1])));
    memory.change(Change::Drain);
    Rc::new(RefCell::new(memory))
}

#[test]
fn replicas_are_compared() {
    let memories = [interrupted(0, Record::Lock), interrupted(1, Record::CommitBackup)];
    let started = || {
        let started =
            |machine: u32| Observation::Started { machine, memory: memories[machine as usize].clone() };
        let next = Observation::Configured(configuration(3, &[0, 1]));
        vec![next, started(0), started(1)]
    };
    let then = |event| violated([started(), vec![event]].concat());
    let applied = Observation::Applied {
        machine: 0,
        applied: Applied { tid: T, key: "x".into(), version: 1 },
        config: 3,
    };
    assert_eq!(then(applied.clone()), "F12 effects_are_known");
    let (activated, replicated) =
        (Observation::Activated { machine: 0, region: 0 }, Observation::Replicated { machine: 0, region: 0 });
    assert_eq!(then(activated.clone()), "F13 open_transactions_are_locked");
    assert_eq!(then(replicated.clone()), "F14 replicas_know_the_same");

    let backup = memories[1].borrow().regions()[&0].interrupted(3);
    memories[0].borrow_mut().change(Change::Merge(0, backup));
    memories[0].borrow_mut().change(Change::Activate(0));
    assert_eq!([then(activated), then(replicated)], ["", ""]);
    let unrest = || {
        let mut past = Ghost::default();
        started().into_iter().for_each(|event| _ = past.observe(event));
        past.unrest()
    };
    assert!(unrest().is_some(), "the transaction has not ended");
    for memory in &memories {
        memory.borrow_mut().change(Change::Decide(T, true));
        memory.borrow_mut().change(Change::Truncate(T));
    }
    assert_eq!((then(applied), unrest()), ("", None));
}

#[test]
fn a_cluster_has_settled_when_new_backups_have_their_regions() {
    let mut past = Ghost::default();
    _ = past.observe(Observation::Configured(configuration(2, &[0, 1])));
    assert!(past.has_settled(2, 2));
    let mut next = configuration(3, &[0, 1, 2]);
    next.regions[0][2].since = 3;
    _ = past.observe(Observation::Configured(next));
    assert!(!past.has_settled(3, 3));
    _ = past.observe(Observation::Copied { machine: 2, region: 0 });
    assert!(past.has_settled(3, 3) && !past.has_settled(4, 3) && !past.has_settled(3, 2));
}
