//! Each property has a history that violates it.

use stormglass_base::probe::Ghost as _;

use super::*;
use crate::message::{Part, Tid};
use crate::protocol::{Command, Lease};

const T: Tid = Tid { begun: 1, client: 1, number: 1 };
const U: Tid = Tid { begun: 1, client: 2, number: 1 };

fn applied(group: u32, index: u64, command: Command) -> Observation {
    let lease = Lease { holder: 1, server: 1, term: 1, from: 0, until: 100 };
    Observation::Applied { group, index, lease, command }
}

fn step(group: u32, index: u64, tid: Tid, step: Step) -> Observation {
    applied(group, index, Command::Transaction { term: 1, tid, step })
}

fn x(value: i64) -> Vec<(String, i64)> {
    vec![("x".to_owned(), value)]
}

fn prepare(index: u64, timestamp: Timestamp) -> Observation {
    let part = Part { appends: x(7), ..Part::default() };
    step(1, index, T, Step::Prepare { timestamp, coordinator: 0, part })
}

fn decide(index: u64, timestamp: Timestamp) -> Observation {
    let decision = Decision::Commit(timestamp);
    step(0, index, T, Step::Decide { decision, appends: vec![("y".to_owned(), 8)] })
}

fn resolve(decision: Decision) -> Observation {
    step(1, 9, T, Step::Resolve(decision))
}

fn read(at: Timestamp, found: &[i64]) -> Observation {
    Observation::Read { at, key: "x".to_owned(), found: found.to_vec() }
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
    let acted = |term| Observation::Acted { group: 1, term };
    assert_eq!(violated(vec![acted(1), acted(2), acted(1)]), "S2 leases_are_disjoint");
    assert_eq!(violated(vec![prepare(2, 10), prepare(3, 10)]), "S3 timestamps_increase");
    assert_eq!(violated(vec![prepare(2, 101)]), "S3 timestamps_increase");
    let closes = Command::Lease { holder: 1, server: 1, until: 100, closed: 20 };
    let events = vec![applied(1, 1, closes.clone()), applied(1, 2, closes), prepare(3, 20)];
    assert_eq!(violated(events), "S3 timestamps_increase");
    assert_eq!(violated(vec![prepare(2, 10), decide(2, 9)]), "S4 commits_follow_the_votes");
    let asked = Observation::Asked(T, vec![1, 2]);
    assert_eq!(violated(vec![prepare(2, 10), asked, decide(2, 12)]), "S4 commits_follow_the_votes");
    let events = vec![Observation::Finished(U, 20), Observation::Began(T), decide(2, 20)];
    assert_eq!(violated(events), "S6 timestamps_follow_real_time");
    let events = vec![Observation::Finished(U, 20), Observation::ReadsAt(19)];
    assert_eq!(violated(events), "S6 timestamps_follow_real_time");
    assert_eq!(violated(vec![prepare(2, 10), decide(2, 12), read(12, &[])]), "S7 reads_are_exact");
    assert_eq!(violated(vec![prepare(2, 10), decide(2, 12), read(11, &[7])]), "S7 reads_are_exact");
    assert_eq!(violated(vec![read(12, &[]), prepare(2, 10), decide(2, 12)]), "S7 snapshots_do_not_change");
    let events = vec![prepare(2, 10), decide(2, 12), resolve(Decision::Abort)];
    assert_eq!(violated(events), "S8 groups_agree");
    assert_eq!(violated(vec![prepare(2, 10), resolve(Decision::Abort)]), "S8 groups_agree");
    let events = vec![prepare(2, 10), decide(2, 12), applied(0, 3, Command::Forget(2))];
    assert_eq!(violated(events), "S9 decisions_are_remembered");
    assert_eq!(violated(vec![Observation::Keeps { group: 1, lost: vec![T] }]), "S10 promises_are_kept");
    let executed = |prepared| {
        let lease = Lease::default();
        Observation::Executed { group: 1, index: 1, has_effect: true, lease, prepared }
    };
    assert_eq!(violated(vec![executed(1), executed(1), executed(2)]), "S11 replicas_agree");
    assert_eq!(violated(vec![Observation::Began(T), Observation::Began(T)]), "S12 identities_are_new");
    let events = vec![Observation::Finished(T, 5), Observation::Began(Tid { number: 2, ..T })];
    assert_eq!(violated(events), "S12 identities_are_new");
}

#[test]
fn a_right_history_violates_nothing() {
    let events = vec![
        Observation::Finished(U, 5),
        Observation::Began(T),
        Observation::Asked(T, vec![1]),
        read(9, &[]),
        prepare(2, 10),
        // Another server of the group.
        prepare(2, 10),
        decide(2, 12),
        read(11, &[]),
        applied(0, 3, Command::Forget(1)),
        // The participant forgets its own decisions.
        applied(1, 5, Command::Forget(2)),
        resolve(Decision::Commit(12)),
        read(12, &[7]),
        Observation::Finished(T, 12),
        Observation::ReadsAt(12),
    ];
    assert_eq!(violated(events), "");
}

#[test]
fn a_violation_names_its_transaction_without_the_debug_format() {
    let text = identities_are_new(&Ghost::default(), &Observation::Began(Tid { begun: 0, ..T })).unwrap_err();
    assert!(text.starts_with("transaction T0.1 has the start time 0"), "{text}");
}
