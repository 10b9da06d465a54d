//! Each property has a history that violates it.

use std::collections::BTreeMap;

use stormglass_base::probe::Ghost as _;

use super::*;
use crate::message::{Part, Tid};
use crate::protocol::Lease;

const T: Tid = Tid { client: 1, number: 1 };
const U: Tid = Tid { client: 2, number: 1 };

fn part(writes: bool) -> Part {
    let appends = if writes { vec![("x".to_owned(), 7)] } else { Vec::new() };
    Part { keys: vec![("x".to_owned(), writes)], appends }
}

fn asked(tid: Tid, writes: bool) -> Observation {
    Observation::Asked { tid, parts: vec![part(writes)], terms: BTreeMap::from([(1, 1)]) }
}

fn prepared(index: u64, tid: Tid) -> Observation {
    Observation::Applied { range: 1, index, command: Command::Prepare { term: 1, tid, part: part(true) } }
}

fn finished(index: u64, tid: Tid, decision: Decision) -> Observation {
    Observation::Applied { range: 1, index, command: Command::Finish { tid, decision } }
}

fn decided(index: u64, tid: Tid, decision: Decision) -> Observation {
    Observation::Decided { index, tid, decision, ended: Vec::new(), known: 1 }
}

fn committed(tid: Tid, epoch: Epoch) -> Vec<Observation> {
    let index = tid.client;
    let decided = decided(index, tid, Decision::Commit(epoch));
    vec![lease(), asked(tid, true), prepared(index + 1, tid), decided]
}

/// The lease of the range until epoch 50.
fn lease() -> Observation {
    let command = Command::Lease { holder: 7, server: 1, until: 50 };
    Observation::Applied { range: 1, index: 1, command }
}

fn read(before: Epoch, found: &[i64]) -> Observation {
    Observation::Read { before, key: "x".to_owned(), found: found.to_vec() }
}

fn locks(keys: &[&str], may_wait: bool) -> Observation {
    let keys = keys.iter().map(|key| ((*key).to_owned(), true)).collect();
    Observation::Locks(Lock { tid: T, keys, may_wait })
}

/// Returns the property that the last of these events violates; the others must be right.
fn violated(events: Vec<Observation>) -> &'static str {
    let mut past = Ghost::default();
    let mut checked = Ok(());
    for event in events {
        assert_eq!(checked, Ok(()));
        checked = past.observe(event);
    }
    checked.err().map_or("", |violation| violation.clause)
}

#[test]
fn each_property_can_fail() {
    assert_eq!(violated(vec![Observation::EpochRead { floor: 5, epoch: 4 }]), "C1 epochs_do_not_decrease");
    assert_eq!(violated([committed(T, 5), committed(U, 4)].concat()), "C2 epochs_follow_conflicts");
    let stored = |server, epoch| Observation::EpochStored { server, epoch };
    let spread = Observation::EpochSpread { servers: 3, epoch: 5 };
    assert_eq!(violated(vec![stored(0, 5), stored(1, 4), spread.clone()]), "C1 epochs_are_stored");
    assert_eq!(violated(vec![stored(0, 5), stored(2, 6), spread]), "");
    let found = Observation::EpochFound { server: 0, epoch: 4 };
    assert_eq!(violated(vec![stored(0, 5), found]), "C1 epochs_survive_restarts");
    let reader = vec![lease(), asked(T, false), decided(1, T, Decision::Commit(5))];
    assert_eq!(violated([reader, committed(U, 4)].concat()), "C2 epochs_follow_conflicts");
    assert_eq!(violated([vec![read(6, &[])], committed(T, 5)].concat()), "C3 snapshots_do_not_change");
    assert_eq!(violated([committed(T, 5), vec![read(6, &[])]].concat()), "C4 snapshots_are_exact");
    assert_eq!(violated([committed(T, 5), vec![read(5, &[7])]].concat()), "C4 snapshots_are_exact");
    let reversed = vec![decided(9, T, Decision::Abort)];
    assert_eq!(violated([committed(T, 5), reversed].concat()), "C5 decisions_are_final");
    let unprepared = vec![lease(), asked(T, true), decided(1, T, Decision::Commit(5))];
    assert_eq!(violated(unprepared), "C5 commits_have_all_votes");
    let aborted = vec![finished(9, T, Decision::Abort)];
    assert_eq!(violated([committed(T, 5), aborted].concat()), "C5 ranges_follow_the_decision");
    assert_eq!(
        violated(vec![prepared(1, T), finished(2, T, Decision::Commit(5))]),
        "C5 ranges_follow_the_decision"
    );
    let forgotten =
        Observation::Decided { index: 9, tid: U, decision: Decision::Abort, ended: vec![T], known: 1 };
    assert_eq!(violated([committed(T, 5), vec![forgotten]].concat()), "C6 commits_are_remembered");
    assert_eq!(violated(vec![locks(&["b"], true), locks(&["a"], true)]), "C7 waits_are_ordered");
    assert_eq!(violated(vec![locks(&["b", "a"], true)]), "C7 waits_are_ordered");
    assert_eq!(violated(vec![Observation::Acted { range: 1, from: 1 }]), "C8 leases_are_disjoint");
    let leads = Observation::Leads { range: 1, term: 1 };
    assert_eq!(violated(vec![leads.clone(), leads]), "C8 terms_have_one_leader");
    assert_eq!(violated(committed(T, 50)), "C8 commits_are_within_leases");
    let leases = (1..=4).map(|index| {
        let command = Command::Lease { holder: 7, server: 1, until: 50 };
        Observation::Applied { range: 1, index, command }
    });
    assert_eq!(violated(leases.collect()), "C8 leases_are_extended");
    let executed = |prepared| {
        let lease = Lease::default();
        Observation::Executed { range: 1, index: 1, has_effect: true, lease, prepared }
    };
    assert_eq!(violated(vec![executed(1), executed(1), executed(2)]), "C10 replicas_agree");
    assert_eq!(violated(vec![Observation::Keeps { range: 1, lost: vec![T] }]), "C9 promises_are_kept");
    let reads = Part { appends: vec![("x".to_owned(), 7)], ..part(false) };
    let asked = Observation::Asked { tid: T, parts: vec![reads], terms: BTreeMap::new() };
    assert_eq!(violated(vec![asked]), "C9 writes_are_locked");
}

#[test]
fn a_right_history_violates_nothing() {
    let events = vec![
        Observation::EpochRead { floor: 0, epoch: 5 },
        Observation::Acted { range: 1, from: 5 },
        locks(&["a", "x"], true),
        // It does not wait.
        locks(&["b"], false),
        read(5, &[]),
        lease(),
        asked(T, true),
        prepared(2, T),
        decided(1, T, Decision::Commit(5)),
        // Another server of the store, and a late request of a range.
        decided(1, T, Decision::Commit(5)),
        decided(2, T, Decision::Commit(5)),
        finished(3, T, Decision::Commit(5)),
        Observation::Decided { index: 3, tid: U, decision: Decision::Abort, ended: vec![T], known: 1 },
        decided(4, T, Decision::Abort),
        read(6, &[7]),
        read(5, &[]),
    ];
    assert_eq!(violated(events), "");
}
