//! Each property has events that violate it.

use stormglass_base::probe::Ghost as _;

use super::*;
use crate::message::{Change, Config, Stamped, Status, Store, Update, Version, WriteId};
use crate::protocol::{Reading, View};

fn version(number: u64, value: &str) -> Version {
    Version { number, id: WriteId { session: number, number: 1 }, key: "k".into(), value: value.into() }
}

fn config(epoch: u64, servers: &[u32]) -> Observation {
    Observation::Config(Config { epoch, servers: servers.to_vec() })
}

/// Returns a server of an epoch with these updates, all on disk, of which the first are committed. Server 0 is the primary.
fn server(server: u32, epoch: u64, committed: usize, updates: &[Version]) -> Observation {
    let mut store = Store::default();
    updates[..committed].iter().for_each(|version| store.apply(version.clone()));
    let (pending, durable) = (updates[committed..].to_vec(), updates.len() as u64);
    let status = Status { epoch, is_primary: server == 0, is_sealed: false };
    Observation::Server { server, state: View { status, store, pending, durable } }
}

fn reading(version: u64, value: &str) -> Reading {
    let found = (version > 0).then(|| Stamped { version, value: value.into() });
    Reading { epoch: 1, found }
}

/// Returns the observations of a query, up to its answer.
fn read(server: u32, reading: Reading) -> [Observation; 2] {
    let (key, read) = ("k".to_owned(), reading.clone());
    [
        Observation::Reading { server, key: key.clone(), reading },
        Observation::Read { server, key, reading: read },
    ]
}

fn returned(version: &Version) -> Observation {
    let change = Change::Append("b".into());
    Observation::Returned(Op::Update(Update { id: version.id, key: "k".into(), change }))
}

/// Returns the property that the last of these events violates, after the primary, server 0, has committed one update with
/// server 1.
fn violated(events: Vec<Observation>) -> &'static str {
    let a = [version(1, "a")];
    let begins = |number| {
        let Observation::Server { server, mut state } = server(number, 1, 0, &[]) else { unreachable!() };
        state.status.is_primary = false;
        Observation::Server { server, state }
    };
    let before = [
        Observation::Reserved(1),
        begins(0),
        begins(1),
        config(1, &[0, 1]),
        server(0, 1, 0, &a),
        server(1, 1, 0, &a),
        server(0, 1, 1, &a),
    ];
    let (mut past, mut checked) = (Ghost::default(), Ok(()));
    for event in before.into_iter().chain(events) {
        assert_eq!(checked, Ok(()));
        checked = past.observe(event);
    }
    checked.err().map_or("", |violation| violation.clause)
}

#[test]
fn a_server_or_configuration_out_of_order_is_noticed() {
    let (a, b) = (version(1, "a"), version(2, "ab"));
    let ab = [a.clone(), b.clone()];
    let begun = Observation::Begun { server: 1, epoch: 1 };
    assert_eq!(violated(vec![begun, server(1, 0, 1, &ab[..1])]), "G1 epochs_grow");
    assert_eq!(violated(vec![server(1, 0, 1, &ab[..1])]), "", "the epoch was not on disk yet");

    let g2 = "G2 one_primary_per_epoch";
    assert_eq!(violated(vec![server(0, 2, 1, &ab[..1])]), g2, "the configuration is not written");
    let Observation::Server { state, .. } = server(0, 1, 1, &ab[..1]) else { unreachable!() };
    let mut restarted = state.clone();
    restarted.status.is_primary = false;
    let restarted = Observation::Server { server: 0, state: restarted };
    assert_eq!(violated(vec![restarted, server(0, 1, 1, &ab[..1])]), g2, "it has restarted");
    assert_eq!(violated(vec![Observation::Server { server: 1, state }]), g2, "it is a backup");

    let g3 = "G3 backups_follow_the_primary";
    assert_eq!(violated(vec![server(1, 1, 1, &ab)]), g3, "the primary has no second update");
    assert_eq!(violated(vec![server(0, 1, 1, &ab), server(1, 1, 1, &[a.clone(), version(2, "ac")])]), g3);
    assert_eq!(violated(vec![server(0, 1, 1, &[a, version(3, "")])]), g3, "a gap");

    let g6 = "G6 configs_are_in_order";
    assert_eq!(violated(vec![config(1, &[0])]), g6, "the epoch has a configuration");
    let sealed = Observation::Sealed { server: 2, epoch: 0, next: 2, last: 0 };
    assert_eq!(
        violated(vec![sealed]),
        g6,
        "the state is of a server that does not belong to the configuration"
    );
    let sealed = Observation::Sealed { server: 1, epoch: 2, next: 2, last: 0 };
    assert_eq!(violated(vec![sealed]), g6, "a late request seals a server that has begun the epoch");
    let late = vec![Observation::Reserved(2), Observation::Reserved(3), config(2, &[])];
    assert_eq!(violated(late), g6, "a later epoch is reserved");
}

#[test]
fn a_lost_or_repeated_update_is_noticed() {
    let (a, b) = (version(1, "a"), version(2, "ab"));
    let ab = [a.clone(), b.clone()];
    let g4 = "G4 commits_are_everywhere";
    assert_eq!(violated(vec![server(0, 1, 1, &ab), server(0, 1, 2, &ab)]), g4, "server 1 lacks it");
    assert_eq!(violated(vec![server(0, 1, 1, &ab), returned(&b)]), g4);
    let Observation::Server { server: backup, mut state } = server(1, 1, 1, &ab) else { unreachable!() };
    state.durable = 1;
    let slow = Observation::Server { server: backup, state };
    assert_eq!(violated(vec![server(0, 1, 1, &ab), slow, server(0, 1, 2, &ab)]), g4, "it is not on disk");

    let g5 = "G5 commits_are_kept";
    assert_eq!(violated(vec![server(1, 1, 0, &[])]), g5, "a lost disk");
    assert_eq!(violated(vec![server(1, 1, 1, &[version(1, "b")])]), g5, "another value");
    let next = |server| vec![Observation::Reserved(2), server, config(2, &[2])];
    assert_eq!(violated(next(server(2, 2, 0, &[]))), g5, "the next configuration lacks a commit");
    assert_eq!(violated(next(server(2, 1, 1, &ab[..1]))), g5, "the next epoch has not begun");
    assert_eq!(violated(next(server(2, 2, 1, &ab[..1]))), "");
    let sealed = Observation::Sealed { server: 1, epoch: 1, next: 2, last: 1 };
    assert_eq!(violated(vec![sealed, server(0, 1, 1, &ab), server(1, 1, 1, &ab)]), g5, "it is sealed");

    let again = Version { number: 2, ..a.clone() };
    assert_eq!(violated(vec![server(0, 1, 1, &[a, again])]), "G9 executed_once");
}

#[test]
fn a_wrong_answer_is_noticed() {
    let (a, b) = (version(1, "a"), version(2, "ab"));
    let ab = [a, b];
    let g7 = "G7 only_members_answer";
    let [begins, ends] = read(1, reading(1, "a"));
    let next = [Observation::Reserved(2), server(2, 2, 1, &ab[..1]), config(2, &[2])];
    assert_eq!(violated([&next[..], std::slice::from_ref(&begins)].concat()), g7);
    assert_eq!(violated([&[begins], &next[..], &[ends]].concat()), "", "it has read before");

    let g8 = "G8 queries_see_the_last_commit";
    let [old, _] = read(1, reading(0, ""));
    assert_eq!(violated(vec![old]), g8);
    let pending = [server(0, 1, 1, &ab), server(1, 1, 0, &ab)];
    assert_eq!(violated([&pending[..], &read(1, reading(2, "ab"))].concat()), g8, "it is not committed");
    let committed = [&pending[..], &[server(0, 1, 2, &ab)], &read(1, reading(2, "ab")), &[returned(&ab[1])]];
    assert_eq!(violated(committed.concat()), "");
}
