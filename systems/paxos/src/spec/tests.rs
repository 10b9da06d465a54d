//! Each property has a history that violates it.

use stormglass_base::probe::Ghost as _;

use super::*;
use crate::message::{Prepare, Pvalue, Snapshot};
use crate::protocol::Memory;

const FIRST: Ballot = Ballot { round: 1, leader: 1 };
const SECOND: Ballot = Ballot { round: 2, leader: 2 };
const LEASE: Duration = Duration::from_millis(300);

fn command(text: &'static str) -> Value {
    Value::Command(text.into())
}

fn started(server: u64, memory: Memory) -> Observation {
    Observation::Started { server, servers: 3, lease: LEASE, memory }
}

/// Returns the memory of an acceptor with one value in slot 1.
fn memory(promised: Ballot, accepted: Option<(Ballot, Value)>) -> Memory {
    let accepted = accepted.into_iter().map(|accepted| (1, accepted)).collect();
    Memory { promised, accepted, snapshot: Snapshot::default() }
}

fn changed(server: u64, memory: Memory, slot_out: Slot) -> Observation {
    Observation::Changed { server, memory, slot_out }
}

fn promised(server: u64, ballot: Ballot, accepted: Vec<Pvalue>) -> Observation {
    let promise = Promise::Granted { snapshot: None, accepted };
    Observation::Promised { server, prepare: Prepare { ballot, slot_out: 1 }, promise }
}

fn proposed(ballot: Ballot, slot: Slot, value: Value) -> Observation {
    let proposals = vec![(slot, value)];
    Observation::Proposed { accept: Accept { ballot, slot_out: 1, snapshot: None, proposals } }
}

fn accepted(server: u64) -> Observation {
    Observation::Accepted { server, ballot: FIRST, slots: vec![1] }
}

fn executed(server: u64, slot: Slot, value: Value) -> Observation {
    Observation::Executed { server, slot, value }
}

/// Returns the events after which servers 1 and 2 of three have accepted "a" in slot 1 of the first ballot.
fn chosen() -> Vec<Observation> {
    let mut events: Vec<_> = (1..=3).map(|server| started(server, Memory::default())).collect();
    events.push(Observation::Prepared { ballot: FIRST });
    for server in [1, 2] {
        events.extend([changed(server, memory(FIRST, None), 1), promised(server, FIRST, vec![])]);
    }
    events.extend(["a", "b"].map(|text| Observation::Submitted { command: command(text) }));
    events.push(proposed(FIRST, 1, command("a")));
    for server in [1, 2] {
        events.extend([changed(server, memory(FIRST, Some((FIRST, command("a")))), 1), accepted(server)]);
    }
    events
}

/// Returns the property that the last of these events violates after [`chosen`]; the others must be right.
fn violated(events: Vec<Observation>) -> &'static str {
    let mut past = Ghost::default();
    let mut checked = Ok(());
    for event in chosen().into_iter().chain(events) {
        assert_eq!(checked, Ok(()));
        checked = past.observe(event);
    }
    checked.err().map_or("", |violation| violation.clause)
}

#[test]
fn each_property_can_fail() {
    let a = || Some((FIRST, command("a")));
    assert_eq!(violated(vec![executed(1, 1, command("b"))]), "A1 decisions_agree");
    assert_eq!(violated(vec![proposed(FIRST, 2, command("c"))]), "A2 proposals_are_valid");
    for (memory, slot_out) in [
        (memory(Ballot::default(), a()), 1),
        (memory(FIRST, None), 1),
        (memory(FIRST, Some((FIRST, command("b")))), 1),
        (memory(FIRST, Some((SECOND, command("a")))), 1),
        (memory(FIRST, a()), 0),
    ] {
        assert_eq!(violated(vec![changed(1, memory, slot_out)]), "A3 acceptors_keep_promises");
    }
    let pvalue = || Pvalue { ballot: FIRST, slot: 1, value: command("a") };
    let second = || {
        let remaining = memory(SECOND, a());
        vec![changed(1, remaining, 1), promised(1, SECOND, vec![pvalue()]), promised(3, SECOND, vec![])]
    };
    assert_eq!(violated([second(), vec![proposed(SECOND, 1, command("a"))]].concat()), "");
    assert_eq!(
        violated([second(), vec![proposed(SECOND, 1, command("b"))]].concat()),
        "A4 proposals_are_safe"
    );
    assert_eq!(violated(vec![proposed(SECOND, 2, command("b"))]), "A4 proposals_are_safe");
    assert_eq!(violated(vec![Observation::Prepared { ballot: FIRST }]), "A5 ballots_are_unique");
    assert_eq!(violated(vec![proposed(FIRST, 1, command("b"))]), "A5 ballots_are_unique");
    let again = vec![executed(1, 1, command("a")), executed(1, 1, command("a"))];
    assert_eq!(violated(again), "A6 slots_are_executed_in_order");
    let back = vec![executed(1, 1, command("a")), Observation::Restored { server: 1, slot_out: 2 }];
    assert_eq!(violated(back), "A6 slots_are_executed_in_order");
    assert_eq!(
        violated(vec![Observation::Answered { slot: 1, command: command("b") }]),
        "A7 results_are_own"
    );
    assert_eq!(violated(vec![Observation::Read { slot_out: 1, answered: 1 }]), "A8 reads_are_current");
    for memory in
        [memory(Ballot::default(), a()), memory(FIRST, None), memory(FIRST, Some((FIRST, Value::Noop)))]
    {
        assert_eq!(violated(vec![started(1, memory)]), "A9 acceptors_remember");
    }
    assert_eq!(violated(vec![promised(1, SECOND, vec![])]), "A10 promises_are_complete");
    let (prepare, snapshot) = (Prepare { ballot: SECOND, slot_out: 1 }, Some(Snapshot::default()));
    let promise = Promise::Granted { snapshot, accepted: vec![pvalue()] };
    let needless = vec![Observation::Promised { server: 1, prepare, promise }];
    assert_eq!(violated(needless), "A10 promises_are_complete");
    for (least, clause) in [(1, ""), (2, "A11 snapshots_are_rare")] {
        let compacted = Observation::Compacted { server: 1, least };
        assert_eq!(violated(vec![executed(1, 1, command("a")), compacted]), clause);
    }
}

#[test]
fn answers_follow_from_promises_and_leases() {
    let (just, over) = (LEASE - Duration::from_nanos(1), LEASE);
    let asked = |at, ballot, is_granted| Observation::Asked { server: 3, at, ballot, is_granted };
    let follows = || Observation::Followed { server: 3, at: Duration::ZERO, leader: 1 };
    let promised = |ballot| changed(3, memory(ballot, None), 1);
    for (at, before, ballot, is_granted, is_right) in [
        (just, FIRST, SECOND, false, true),
        (over, FIRST, SECOND, false, false),
        (over, SECOND, FIRST, false, true),
        (just, FIRST, FIRST, true, true),
        (just, SECOND, SECOND, true, false),
        (over, SECOND, SECOND, true, true),
        (over, SECOND, FIRST, true, false),
    ] {
        let clause = violated(vec![follows(), promised(before), asked(at, ballot, is_granted)]);
        assert_eq!(clause, if is_right { "" } else { "A12 promises_have_a_reason" });
    }
    let own = |round| {
        let ballot = Ballot { round, leader: 3 };
        let heard = Observation::Heard { server: 3, ballot: SECOND };
        violated(vec![heard, promised(ballot), asked(over, ballot, true)])
    };
    assert_eq!([own(2), own(3)], ["A13 ballots_rise", ""]);
    let named = |at, leader| violated(vec![follows(), Observation::Redirected { server: 3, at, leader }]);
    assert_eq!([named(just, Some(1)), named(over, None)], ["", ""]);
    assert_eq!([named(just, None), named(over, Some(3))], ["A14 refusals_name_the_leader"; 2]);
}

#[test]
fn what_no_answer_said_may_be_lost() {
    // Server 3 accepts the value and crashes before it can answer. The others were never asked.
    let accepts = changed(3, memory(FIRST, Some((FIRST, command("a")))), 1);
    let events = vec![accepts, started(3, Memory::default()), promised(3, SECOND, vec![])];
    assert_eq!(violated(events), "");
}

#[test]
fn acceptances_of_different_ballots_are_no_majority() {
    let mut events = vec![Observation::Prepared { ballot: SECOND }, proposed(FIRST, 2, command("b"))];
    let with = |ballot| {
        let accepted = [(1, (FIRST, command("a"))), (2, (ballot, command("b")))].into();
        Memory { promised: ballot, accepted, snapshot: Snapshot::default() }
    };
    events.extend([changed(1, with(FIRST), 1)]);
    events.push(Observation::Accepted { server: 1, ballot: FIRST, slots: vec![2] });
    let slot = |slot, text| Pvalue { ballot: FIRST, slot, value: command(text) };
    let keeps = Memory { promised: SECOND, ..with(FIRST) };
    events.push(changed(1, keeps, 1));
    events.push(promised(1, SECOND, vec![slot(1, "a"), slot(2, "b")]));
    events.push(changed(2, memory(SECOND, Some((FIRST, command("a")))), 1));
    events.push(promised(2, SECOND, vec![slot(1, "a")]));
    events.push(proposed(SECOND, 2, command("b")));
    events.push(changed(2, with(SECOND), 1));
    events.push(Observation::Accepted { server: 2, ballot: SECOND, slots: vec![2] });
    events.push(executed(2, 1, command("a")));
    events.push(executed(2, 2, command("b")));
    assert_eq!(violated(events), "A1 decisions_agree");
}
