//! Each property has a history that violates it.

use stormglass_base::probe::Ghost as _;

use super::*;
use crate::message::{Ending, Op, Tid};

const T: Tid = Tid { begun: 1, coordinator: 0, epoch: 1 };
const OTHER: Tid = Tid { begun: 2, coordinator: 0, epoch: 1 };

fn append(value: i64) -> Op {
    Op::Append { key: "x".into(), value }
}

fn executed(tid: Tid, op: Op) -> Observation {
    Observation::Executed { participant: 0, tid, op }
}

/// Returns the events after which participant 0 has promised to commit `T`, which appends 7.
fn promised() -> Vec<Observation> {
    vec![
        executed(T, append(7)),
        Observation::Prepared { participant: 0, tid: T, vote: Vote::Yes },
        Observation::Voted { participant: 0, tid: T, vote: Vote::Yes },
    ]
}

fn decided(decision: Decision) -> Observation {
    Observation::Decided { tid: T, decision }
}

fn ended(decision: Decision) -> Observation {
    Observation::Ended { participant: 0, tid: T, decision }
}

fn started(values: &[i64], in_doubt: &[Tid]) -> Observation {
    let lists = values.iter().map(|value| ("x".to_owned(), vec![*value])).collect();
    Observation::Started { participant: 0, lists, in_doubt: in_doubt.iter().copied().collect() }
}

/// Returns the property that the last of these events violates after [`promised`]; the others must be right.
fn violated(events: Vec<Observation>) -> &'static str {
    let mut past = Ghost::default();
    let mut checked = Ok(());
    for event in promised().into_iter().chain(events) {
        assert_eq!(checked, Ok(()));
        checked = past.observe(event);
    }
    checked.err().map_or("", |violation| violation.clause)
}

#[test]
fn each_property_can_fail() {
    use Decision::{Abort, Commit};
    assert_eq!(violated(vec![decided(Commit), ended(Abort)]), "AC1 participants_follow_the_decision");
    assert_eq!(violated(vec![Observation::Presumed { tid: T }, decided(Commit)]), "AC2 decisions_are_final");
    let elsewhere = Observation::Executed { participant: 1, tid: T, op: append(8) };
    let unprepared = Observation::Ended { participant: 1, tid: T, decision: Commit };
    let events = vec![elsewhere.clone(), decided(Abort), unprepared];
    assert_eq!(violated(events), "AC1 participants_follow_the_decision");
    assert_eq!(violated(vec![elsewhere, decided(Commit)]), "AC3 commits_have_all_votes");
    assert_eq!(violated(vec![executed(OTHER, Op::Read { key: "x".into() })]), "T1 locks_exclude");
    assert_eq!(violated(vec![ended(Abort)]), "T2 promises_are_kept");
    assert_eq!(violated(vec![started(&[], &[])]), "T3 promises_survive_crashes");
    assert_eq!(
        violated(vec![decided(Commit), ended(Commit), started(&[], &[])]),
        "T3 promises_survive_crashes"
    );
    assert_eq!(
        violated(vec![decided(Abort), ended(Abort), started(&[7], &[])]),
        "T3 promises_survive_crashes"
    );
}

#[test]
fn a_right_history_violates_nothing() {
    use Decision::Commit;
    // The participant crashes before its record of the commit is durable, and is told again.
    let again = vec![decided(Commit), ended(Commit), started(&[], &[T]), ended(Commit), started(&[7], &[])];
    assert_eq!(violated(again), "");
    // A late copy of the step executes it again, and is dropped.
    let late = vec![
        decided(Commit),
        ended(Commit),
        executed(T, append(7)),
        ended(Decision::Abort),
        started(&[7], &[]),
    ];
    assert_eq!(violated(late), "");
    // A late copy asks for the vote when the transaction is forgotten, then the coordinator restarts.
    let no = Observation::Voted { participant: 0, tid: T, vote: Vote::No };
    assert_eq!(violated(vec![decided(Commit), ended(Commit), no, decided(Commit)]), "");
}

#[test]
fn a_lost_append_is_not_serializable() {
    let now = std::rc::Rc::new(std::cell::Cell::new(0));
    let probe = Probe::new(move || std::time::Duration::from_nanos(now.replace(now.get() + 1)));
    let transact = |client, op, ending: Option<Ending>| {
        let ticket = probe.call(client, || vec![op]);
        if let Some(ending) = ending {
            probe.ret(ticket, || ending);
        }
    };
    let committed = |reads: &[&[i64]]| {
        Some(Ending::Committed { reads: Some(reads.iter().map(|found| found.to_vec()).collect()) })
    };
    let read = || Op::Read { key: "x".into() };
    transact(1, append(7), committed(&[]));
    transact(2, append(8), None);
    transact(3, append(9), Some(Ending::Aborted));
    transact(1, read(), committed(&[&[7, 8]]));
    transact(1, read(), Some(Ending::Committed { reads: None }));
    assert!(strictly_serializable(&probe, Budget::default()).holds());
    transact(1, read(), committed(&[&[8]]));
    assert!(!strictly_serializable(&probe, Budget::default()).holds());
}
