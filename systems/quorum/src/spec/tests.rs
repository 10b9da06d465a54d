//! Each property fails in a history that breaks it.

use stormglass_base::probe::Ghost as _;

use super::{Ghost, Observation};
use crate::bugs::Bugs;
use crate::message::{Change, Dot, RequestId, State, Tagged, Timestamp, Version};
use crate::protocol::objects::Objects;

/// Returns the name of the property that the last observation violates; all before it are right.
fn violated(history: Vec<Observation>) -> Option<&'static str> {
    let (mut ghost, last) = (Ghost::default(), history.len() - 1);
    let mut results = history.into_iter().map(|seen| ghost.observe(seen)).collect::<Vec<_>>();
    let result = results.remove(last);
    assert!(results.iter().all(Result::is_ok), "{results:?}");
    result.err().map(|violation| violation.clause)
}

fn tagged(number: u64, value: &str) -> Tagged {
    Tagged { timestamp: Timestamp { number, writer: 1 }, value: Some(value.to_owned()) }
}

#[test]
fn registers() {
    let written = |number, value| Observation::Written { key: "k".into(), tagged: tagged(number, value) };
    assert_eq!(violated(vec![written(1, "a"), written(2, "a")]), None);
    assert_eq!(violated(vec![written(1, "a"), written(1, "b")]), Some("Q1 timestamps_are_unique"));

    let kept = |number, content| Observation::Kept {
        replica: 1,
        key: "k".into(),
        tagged: tagged(number, ""),
        content: tagged(content, ""),
    };
    assert_eq!(violated(vec![kept(2, 2), kept(1, 2)]), None);
    assert_eq!(violated(vec![kept(2, 2), kept(1, 1)]), Some("Q2 replicas_keep_the_latest"));

    let started = |number| Observation::Started {
        replica: 1,
        registers: [("k".to_owned(), tagged(number, ""))].into(),
        state: State::default(),
    };
    assert_eq!(violated(vec![kept(2, 2), started(2)]), None);
    assert_eq!(violated(vec![kept(2, 2), started(1)]), Some("Q6 replies_survive_crashes"));
}

/// Makes a change at a replica. Returns its observation.
fn change(objects: &mut Objects, object: &str, change: Change) -> Observation {
    let dot = objects.change(object.into(), change.clone()).dot;
    let id = RequestId { client: dot.replica, number: dot.number };
    Observation::Changed { dot, id, object: object.into(), change, version: objects.state().version.clone() }
}

fn state(objects: &Objects) -> Observation {
    Observation::Objects { replica: objects.replica, state: objects.state().clone() }
}

#[test]
fn objects_have_the_value_of_their_changes() {
    let [mut a, mut b] = [1, 2].map(|replica| Objects::new(replica, 9, Bugs::NONE));
    let mut history = Vec::new();
    for next in [
        Change::Insert("x".into()),
        Change::Insert("y".into()),
        Change::Remove("y".into()),
        Change::Insert("z".into()),
    ] {
        history.push(change(&mut a, "set", next));
    }
    b.join(a.state().clone());
    history.extend([
        change(&mut a, "set", Change::Remove("x".into())),
        change(&mut b, "set", Change::Insert("x".into())),
        change(&mut a, "counter", Change::Add(4)),
        change(&mut b, "counter", Change::Add(-1)),
        change(&mut a, "register", Change::Write("1".into())),
        change(&mut a, "register", Change::Write("2".into())),
        change(&mut b, "register", Change::Write("3".into())),
        state(&a),
        state(&b),
    ]);
    a.join(b.state().clone());
    history.push(state(&a));
    assert_eq!(violated(history.clone()), None);

    let mut wrong = a.state().clone();
    wrong.items.get_mut("set").unwrap().pop_first();
    history.push(Observation::Objects { replica: 1, state: wrong });
    assert_eq!(violated(history), Some("Q3 objects_follow_from_their_changes"));
}

#[test]
fn requests_and_sessions() {
    let mut a = Objects::new(1, 9, Bugs::NONE);
    let first = change(&mut a, "counter", Change::Add(1));
    let Observation::Changed { id, object, change, version, .. } = first.clone() else { panic!() };
    let again = Observation::Changed { dot: Dot { replica: 1, number: 2 }, id, object, change, version };
    assert_eq!(violated(vec![first.clone(), again]), Some("Q4 requests_are_executed_once"));

    let seen = |number| Observation::Seen { client: 5, version: Version([(1, number)].into()) };
    assert_eq!(violated(vec![seen(1), seen(2)]), None);
    assert_eq!(violated(vec![seen(2), seen(1)]), Some("Q5 sessions_go_forward"));

    let started = || Observation::Started { replica: 1, registers: [].into(), state: State::default() };
    assert_eq!(violated(vec![first.clone(), seen(1), started()]), Some("Q6 replies_survive_crashes"));
    assert_eq!(
        violated(vec![first.clone(), started(), first]),
        None,
        "what no client saw did not take place"
    );
}
