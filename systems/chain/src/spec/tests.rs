//! Each property has events that violate it.

use std::cell::Cell;
use std::time::Duration;

use stormglass_base::probe::Ghost as _;

use super::*;
use crate::message::{Change, Store, Update, WriteId};

fn version(number: u64, value: &str) -> Version {
    Version { number, id: WriteId { session: number, number: 1 }, key: "k".into(), value: value.into() }
}

fn chain(epoch: u64, servers: &[u32]) -> Observation {
    Observation::Chain(Chain { epoch, servers: servers.to_vec(), is_extending: false })
}

/// Returns a server with these updates, all on disk, of which the first are committed.
fn server(server: u32, committed: usize, updates: &[Version]) -> Observation {
    let mut store = Store::default();
    updates[..committed].iter().for_each(|version| store.apply(version.clone()));
    let (pending, durable) = (updates[committed..].to_vec(), updates.len() as u64);
    Observation::Server { server, state: View { store, pending, durable } }
}

fn read(server: u32, version: u64, value: &str, named: Option<u64>) -> Observation {
    let found = Some(Stamped { version, value: value.into() });
    Observation::Read { server, key: "k".into(), found, named }
}

/// Returns the property that the last of these events violates, after one update was committed by servers 0 and 1.
fn violated(events: Vec<Observation>) -> &'static str {
    let a = [version(1, "a")];
    let before = [chain(1, &[0, 1]), server(0, 0, &a), server(1, 0, &a), server(1, 1, &a), server(0, 1, &a)];
    let (mut past, mut checked) = (Ghost::default(), Ok(()));
    for event in before.into_iter().chain(events) {
        assert_eq!(checked, Ok(()));
        checked = past.observe(event);
    }
    checked.err().map_or("", |violation| violation.clause)
}

#[test]
fn each_property_can_fail() {
    let (a, b, c) = (version(1, "a"), version(2, "ab"), version(2, "ac"));
    let ab = [a.clone(), b.clone()];
    let h1 = "H1 updates_propagate";
    assert_eq!(violated(vec![server(1, 1, &ab)]), h1, "the predecessor has no second update");
    assert_eq!(violated(vec![server(0, 1, &ab), server(1, 1, &[a.clone(), c])]), h1);
    assert_eq!(violated(vec![server(0, 1, &[a.clone(), version(3, "")])]), h1, "a gap");
    assert_eq!(violated(vec![server(0, 1, &ab), server(0, 2, &ab)]), "H2 commits_are_everywhere");
    let (id, change) = (b.id, Change::Append("b".into()));
    let returned = Observation::Returned(Op::Update(Update { id, key: "k".into(), change }));
    assert_eq!(violated(vec![server(0, 1, &ab), returned]), "H3 replies_are_committed");
    let h4 = "H4 commits_are_kept";
    assert_eq!(violated(vec![server(1, 0, &[])]), h4, "a lost disk");
    assert_eq!(violated(vec![server(1, 1, &[version(1, "b")])]), h4, "another value");
    assert_eq!(violated(vec![server(2, 0, &[]), chain(2, &[2])]), h4, "the new chain lacks a commit");
    let h8 = "H8 one_chain_per_epoch";
    assert_eq!(violated(vec![chain(1, &[0])]), h8);
    assert_eq!(violated(vec![chain(2, &[0]), Observation::MasterStarted(Chain::default())]), h8);
    let h5 = "H5 only_members_answer";
    assert_eq!(violated(vec![chain(2, &[0]), read(1, 1, "a", None)]), h5);
    let h6 = "H6 queries_see_the_last_commit";
    assert_eq!(violated(vec![read(0, 1, "b", None)]), h6);
    assert_eq!(violated(vec![server(0, 1, &ab), read(0, 2, "ab", Some(1))]), h6, "not committed");
    assert_eq!(violated(vec![read(0, 1, "a", Some(2))]), h6);
    let named = Observation::Named { server: 1, key: "k".into(), version: 0 };
    assert_eq!(violated(vec![named]), h6);
    let again = Version { number: 2, ..a.clone() };
    assert_eq!(violated(vec![server(0, 1, &[a, again])]), "H7 executed_once");
}

#[test]
fn a_right_history_violates_nothing() {
    let (a, b) = (version(1, "a"), version(2, "ab"));
    let ab = [a.clone(), b];
    let events = vec![
        server(0, 1, &ab),
        server(1, 1, &ab),
        server(1, 2, &ab),
        read(1, 2, "ab", None),
        // A restarted server knows of fewer commits.
        server(0, 0, &ab),
        read(0, 1, "a", Some(1)),
        chain(2, &[1]),
        // A removed server may be behind.
        server(0, 1, &ab[..1]),
    ];
    assert_eq!(violated(events), "");
}

#[test]
fn a_stale_read_is_not_linearizable() {
    let now = Cell::new(0);
    let probe = Probe::new(move || Duration::from_nanos(now.replace(now.get() + 1)));
    let operation = |op, found: Option<&str>| {
        let ticket = probe.call(1, || op);
        probe.ret(ticket, || found.map(str::to_owned));
    };
    let update =
        |change| Op::Update(Update { id: WriteId { session: 1, number: 1 }, key: "k".into(), change });
    let get = || Op::Get("k".into());
    operation(get(), None);
    operation(update(Change::Put(String::new())), None);
    operation(get(), Some(""));
    operation(update(Change::Append("a".into())), None);
    operation(get(), Some("a"));
    assert!(linearizable(&probe, Budget::default()).is_linearizable());
    operation(get(), Some(""));
    assert!(linearizable(&probe, Budget::default()).is_violation());
}
