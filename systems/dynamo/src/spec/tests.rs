//! Each property fails in a history that breaks it.

use stormglass_base::probe::Ghost as _;

use super::{Budget, Ghost, Observation, Op, Probe, Verdict, carts_are_complete};
use crate::message::{Dot, Object, Version};

/// Returns the name of the property that the last observation violates; all before it are right.
fn violated(history: Vec<Observation>) -> Option<&'static str> {
    let (mut ghost, last) = (Ghost::default(), history.len() - 1);
    let mut results = history.into_iter().map(|seen| ghost.observe(seen)).collect::<Vec<_>>();
    let result = results.remove(last);
    assert!(results.iter().all(Result::is_ok), "{results:?}");
    result.err().map(|violation| violation.clause)
}

fn dot(number: u64) -> Dot {
    Dot { replica: 1, number }
}

fn version(number: u64) -> Version {
    Version([(1, number)].into())
}

/// A put by node `a`, whose random number is 1.
fn coordinated(number: u64, read: u64) -> Observation {
    let context = if read == 0 { Version::default() } else { version(read) };
    Observation::Coordinated { node: "a".into(), key: "k".into(), dot: dot(number), context }
}

/// What a node has after `context` puts.
fn object(versions: &[u64], context: u64) -> Object {
    let versions = versions.iter().map(|number| (dot(*number), String::new())).collect();
    Object { versions, context: version(context) }
}

fn holds(node: &str, versions: &[u64], context: u64) -> Observation {
    Observation::Holds { node: node.into(), key: "k".into(), object: object(versions, context) }
}

fn keeps(node: &str, context: u64) -> Observation {
    Observation::Keeps { node: node.into(), key: "k".into(), context: version(context) }
}

fn started(node: &str, id: u64, context: u64) -> Observation {
    Observation::Started { node: node.into(), id, contexts: [("k".to_owned(), version(context))].into() }
}

fn accepted(number: u64, nodes: &[&str]) -> Observation {
    let nodes = nodes.iter().map(ToString::to_string).collect();
    Observation::Accepted { key: "k".into(), dot: dot(number), nodes, wanted: 2 }
}

fn read(accepted: usize, nodes: &[&str], versions: &[u64], context: u64) -> Observation {
    Observation::Read {
        key: "k".into(),
        accepted,
        nodes: nodes.iter().map(ToString::to_string).collect(),
        replicas: 3,
        object: object(versions, context),
    }
}

#[test]
fn versions() {
    let puts = || vec![coordinated(1, 0), coordinated(2, 0), coordinated(3, 1)];
    let after = |last: Observation| puts().into_iter().chain([last]).collect::<Vec<_>>();
    assert_eq!(violated(after(holds("a", &[2, 3], 3))), None);
    for wrong in [&[3][..], &[1, 2, 3], &[2], &[]] {
        assert_eq!(violated(after(holds("a", wrong, 3))), Some("D1 versions_follow_from_puts"));
        assert_eq!(violated(after(read(0, &["a", "b"], wrong, 3))), Some("D1 versions_follow_from_puts"));
    }
    assert_eq!(violated(after(coordinated(3, 0))), Some("D2 puts_have_different_identities"));
    assert_eq!(violated(after(coordinated(4, 0))), None);
}

#[test]
fn disks() {
    let puts = || vec![coordinated(1, 0), keeps("a", 1)];
    let after = |more: Vec<Observation>| puts().into_iter().chain(more).collect::<Vec<_>>();
    assert_eq!(violated(after(vec![accepted(1, &["a", "b"])])), Some("D3 accepted_puts_are_on_disks"));
    assert_eq!(violated(after(vec![keeps("b", 1), accepted(1, &["a", "b"])])), None);
    let lost = Observation::LostDisk("b".into());
    assert_eq!(violated(after(vec![keeps("b", 1), lost, accepted(1, &["a", "b"])])), None);

    let deleted = || Observation::Deleted { node: "a".into(), key: "k".into(), copies: 2 };
    let held = || vec![holds("a", &[1], 1), keeps("b", 1)];
    let history = |more: Vec<Observation>| after(held().into_iter().chain(more).collect());
    assert_eq!(violated(history(vec![deleted()])), Some("D4 deleted_objects_are_elsewhere"));
    assert_eq!(violated(history(vec![keeps("c", 1), deleted()])), None);
}

#[test]
fn crashes() {
    let history = vec![coordinated(1, 0), coordinated(2, 0), keeps("b", 2)];
    let after = |last: Observation| history.clone().into_iter().chain([last]).collect::<Vec<_>>();
    assert_eq!(violated(after(started("b", 5, 2))), None);
    assert_eq!(violated(after(started("b", 5, 1))), Some("D5 replies_survive_crashes"));

    // Node a has forgotten its put 2, which b has or has not.
    let seen = |more: Vec<Observation>| history[..2].iter().cloned().chain(more).collect::<Vec<_>>();
    let visible = seen(vec![keeps("b", 2), holds("b", &[1, 2], 2), started("a", 1, 1)]);
    assert_eq!(violated(visible), Some("D5 replies_survive_crashes"));
    let again = seen(vec![keeps("b", 1), holds("b", &[1], 1), started("a", 1, 1), coordinated(2, 0)]);
    assert_eq!(violated(again), None, "what no other process has seen did not take place");
}

#[test]
fn puts_that_are_on_no_disk() {
    let after = |more: Vec<Observation>| [coordinated(1, 0)].into_iter().chain(more).collect::<Vec<_>>();
    assert_eq!(violated(after(vec![holds("a", &[1], 1)])), None);
    assert_eq!(violated(after(vec![holds("b", &[1], 1)])), Some("D7 others_see_durable_puts"));
    assert_eq!(violated(after(vec![read(0, &["a"], &[1], 1)])), Some("D7 others_see_durable_puts"));
    assert_eq!(violated(after(vec![keeps("a", 1), holds("b", &[1], 1)])), None);
}

#[test]
fn numbers_of_nodes() {
    let after = |more: Vec<Observation>| {
        let put = [coordinated(1, 0), holds("a", &[1], 1), keeps("a", 1)];
        put.into_iter().chain(more).collect::<Vec<_>>()
    };
    let other = || {
        let (key, dot) = ("k".into(), Dot { replica: 2, number: 1 });
        Observation::Coordinated { node: "a".into(), key, dot, context: Version::default() }
    };
    let deleted = || Observation::Deleted { node: "a".into(), key: "k".into(), copies: 0 };
    assert_eq!(violated(after(vec![started("a", 1, 1), coordinated(2, 0)])), None);
    assert_eq!(violated(after(vec![other()])), Some("D8 nodes_keep_their_numbers"));
    assert_eq!(violated(after(vec![started("a", 2, 1)])), Some("D8 nodes_keep_their_numbers"));
    assert_eq!(violated(after(vec![deleted(), other()])), None);
    assert_eq!(violated(after(vec![Observation::LostDisk("a".into()), started("a", 2, 0), other()])), None);
}

#[test]
fn reads() {
    let put = [coordinated(1, 0), keeps("a", 1), keeps("b", 1), accepted(1, &["a", "b"])];
    let after = |last: Observation| put.iter().cloned().chain([last]).collect::<Vec<_>>();
    assert_eq!(violated(after(read(1, &["b", "c"], &[1], 1))), None);
    assert_eq!(violated(after(read(1, &["b", "c"], &[], 0))), Some("D6 quorums_overlap"));
    assert_eq!(
        violated(after(read(0, &["b", "c"], &[], 0))),
        None,
        "the read began before the put was accepted"
    );
    assert_eq!(violated(after(read(1, &["c", "d"], &[], 0))), None, "others have taken the places of owners");
}

#[test]
fn owners_have_the_same_in_the_end() {
    let mut ghost = Ghost::default();
    let mut unfinished = |seen: Observation| {
        ghost.observe(seen).unwrap();
        ghost.unfinished(2).is_some()
    };
    assert!(!unfinished(coordinated(1, 0)), "no node has it");
    assert!(unfinished(holds("a", &[1], 1)));
    assert!(unfinished(keeps("a", 1)));
    assert!(!unfinished(holds("b", &[1], 1)));
    assert!(unfinished(holds("c", &[1], 1)), "three nodes have it");
    [keeps("a", 1), keeps("b", 1), keeps("c", 1)].into_iter().for_each(|seen| _ = unfinished(seen));
    assert!(!unfinished(Observation::Deleted { node: "c".into(), key: "k".into(), copies: 2 }));
    assert!(!unfinished(coordinated(2, 1)));
    assert!(unfinished(holds("a", &[2], 2)));
    assert!(unfinished(keeps("a", 2)));
    assert!(!unfinished(holds("b", &[2], 2)));
}

#[test]
fn carts() {
    let check = |items: &[&str]| {
        let time = std::cell::Cell::new(0);
        let probe = Probe::new(move || {
            time.set(time.get() + 1);
            std::time::Duration::from_secs(time.get())
        });
        for item in ["x", "y"] {
            let ticket = probe.call(1, || Op::Add("cart".into(), item.into()));
            probe.ret(ticket, Default::default);
        }
        // Its outcome is unknown.
        drop(probe.call(2, || Op::Add("cart".into(), "z".into())));
        let ticket = probe.call(1, || Op::Items("cart".into()));
        probe.ret(ticket, || items.iter().map(ToString::to_string).collect());
        matches!(carts_are_complete(&probe, Budget::default()), Verdict::Linearizable { .. })
    };
    assert!(check(&["x", "y"]) && check(&["x", "y", "z"]));
    assert!(!check(&["x", "z"]) && !check(&["x", "y", "w"]));
}
