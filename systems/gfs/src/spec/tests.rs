//! Each property has events that violate it.

use std::cell::Cell;
use std::time::Duration;

use bytes::Bytes;
use stormglass_base::probe::Ghost as _;

use super::*;
use crate::message::{Mutation, RequestId};
use crate::protocol::{LogRecord, Metadata};

const CHUNK: u64 = 2;

/// Returns the metadata of some files that share a chunk with this version.
fn metadata(files: u64, version: u64) -> Metadata {
    let mut metadata = Metadata::default();
    if files > 0 {
        metadata.create("/0", 100);
        metadata.add(100, CHUNK, version);
    }
    (1..files).for_each(|number| _ = metadata.copy(100, &format!("/{number}"), 100 + number));
    metadata.take_records();
    metadata
}

fn granted(version: u64, replicas: &[&str]) -> Observation {
    let replicas = replicas.iter().map(ToString::to_string).collect();
    Observation::Granted { chunk: CHUNK, version, replicas }
}

fn replica(server: &str, version: u64, data: &'static str) -> Observation {
    let replica = Some((version, Bytes::from_static(data.as_bytes())));
    Observation::Replica { server: server.into(), chunk: CHUNK, replica }
}

fn raised(server: &str, version: u64) -> Observation {
    Observation::Raised { server: server.into(), chunk: CHUNK, version }
}

fn mutation(serial: u64, offset: u64) -> Mutation {
    Mutation { serial, offset, data: Some(RequestId { client: 7, number: serial }) }
}

fn ordered(server: &str, version: u64, serial: u64, data: &'static str) -> Observation {
    let (server, bytes) = (server.into(), Bytes::from_static(data.as_bytes()));
    Observation::Ordered { server, chunk: CHUNK, version, mutation: mutation(serial, 0), bytes }
}

fn applied(server: &str, version: u64, serial: u64, data: &'static str) -> Observation {
    let (server, bytes) = (server.into(), Bytes::from_static(data.as_bytes()));
    Observation::Applied { server, chunk: CHUNK, version, mutation: mutation(serial, 0), bytes }
}

fn returned(data: &'static str) -> Observation {
    let op = Op::Mutate { file: 100, at: Some(0), bytes: Bytes::from_static(data.as_bytes()) };
    Observation::Returned(op, Outcome::Mutated { chunk: CHUNK, offset: 0 })
}

fn read(offset: u64, data: &'static str) -> Observation {
    let bytes = Bytes::from_static(data.as_bytes());
    Observation::Read { server: "a".into(), chunk: CHUNK, offset, bytes }
}

fn collected(server: &str) -> Observation {
    Observation::Collected { server: server.into(), chunk: CHUNK }
}

/// Returns the property that the last of these events violates, after "one" was written to the replicas at a and b, and answered.
fn violated(events: Vec<Observation>) -> &'static str {
    let before = vec![
        Observation::MasterStarted(metadata(1, 1), 10),
        replica("a", 5, ""),
        replica("b", 5, ""),
        granted(5, &["a", "b"]),
        ordered("a", 5, 1, "one"),
        applied("a", 5, 1, "one"),
        applied("b", 5, 1, "one"),
        returned("one"),
    ];
    let (mut past, mut checked) = (Ghost::default(), Ok(()));
    for event in before.into_iter().chain(events) {
        assert_eq!(checked, Ok(()));
        checked = past.observe(event);
    }
    checked.err().map_or("", |violation| violation.clause)
}

#[test]
fn each_property_can_fail() {
    let g1 = "G1 one_primary";
    assert_eq!(violated(vec![ordered("b", 5, 2, "two")]), g1, "it is a secondary");
    assert_eq!(violated(vec![Observation::LeaseEnded(CHUNK), ordered("a", 5, 2, "two")]), g1);
    assert_eq!(violated(vec![raised("b", 6), granted(6, &["b"]), ordered("a", 5, 2, "two")]), g1);
    let g2 = "G2 same_order";
    assert_eq!(violated(vec![applied("b", 5, 1, "one")]), g2, "it was applied before");
    assert_eq!(violated(vec![ordered("a", 5, 2, "two"), applied("b", 5, 2, "three")]), g2);
    assert_eq!(violated(vec![ordered("a", 5, 1, "one")]), g2, "a late copy of the client's message");
    let g3 = "G3 answered_data_are_everywhere";
    assert_eq!(violated(vec![ordered("a", 5, 2, "two"), applied("a", 5, 2, "two"), returned("two")]), g3);
    let long = "longer than a chunk";
    let everywhere = ["a", "b"].map(|server| applied(server, 5, 2, long));
    let events = [ordered("a", 5, 2, long)].into_iter().chain(everywhere).chain([returned(long)]);
    assert_eq!(violated(events.collect()), g3);
    let g4 = "G4 answered_data_are_kept";
    assert_eq!(violated(vec![replica("c", 5, "on")]), g4, "an incomplete copy");
    let located = Observation::Located { chunk: CHUNK, replicas: vec!["c".into()] };
    assert_eq!(violated(vec![replica("c", 4, ""), located]), g4, "a stale replica");
    assert_eq!(violated(vec![replica("c", 4, ""), granted(6, &["c"])]), g4);
    assert_eq!(violated(vec![collected("a")]), "G5 only_garbage_is_collected");
    let g6 = "G6 the_log_is_kept";
    assert_eq!(violated(vec![Observation::MasterStarted(metadata(1, 4), 10)]), g6, "an older version");
    let deleted = Observation::Metadata(metadata(0, 0));
    let restored = Observation::MasterStarted(metadata(1, 5), 10);
    assert_eq!(violated(vec![deleted, collected("a"), restored]), g6);
    let g7 = "G7 reads_return_what_was_written";
    assert_eq!(violated(vec![read(0, "two")]), g7);
    assert_eq!(violated(vec![read(2, "ex")]), g7, "it is longer than the replica");
    let shared = Observation::Metadata(metadata(2, 5));
    assert_eq!(violated(vec![shared, ordered("a", 5, 2, "two")]), "G8 snapshots_do_not_change");
    // The file has lost its chunk, and the chunk not the file.
    let mut metadata = metadata(1, 5);
    metadata.replay(LogRecord::Created { path: "/0".into(), file: 100 });
    assert_eq!(violated(vec![Observation::Metadata(metadata)]), "G9 checkpoints_have_everything");
    let g10 = "G10 leases_are_for_current_replicas";
    assert_eq!(violated(vec![raised("a", 6), granted(6, &["a", "b"])]), g10);
}

#[test]
fn a_right_history_violates_nothing() {
    let events = vec![
        read(1, "ne"),
        read(7, ""),
        // A replica that lacks a failed mutation takes part in the next lease.
        ordered("a", 5, 2, "two"),
        applied("a", 5, 2, "two"),
        Observation::LeaseEnded(CHUNK),
        raised("b", 6),
        granted(6, &["b"]),
        collected("a"),
        Observation::MasterStarted(metadata(1, 6), 10),
        Observation::Metadata(metadata(0, 0)),
        collected("b"),
    ];
    assert_eq!(violated(events), "");
}

#[test]
fn a_file_that_is_created_twice_is_not_linearizable() {
    let now = Cell::new(0);
    let probe = Probe::new(move || Duration::from_nanos(now.replace(now.get() + 1)));
    let operation = |op, outcome: Outcome| {
        let ticket = probe.call(1, || op);
        probe.ret(ticket, || outcome);
    };
    let path = || "/a".to_owned();
    operation(Op::Open { path: path() }, Outcome::File(None));
    operation(Op::Create { path: path(), file: 1 }, Outcome::Done(true));
    operation(Op::Create { path: path(), file: 2 }, Outcome::Done(false));
    operation(Op::Delete { path: path(), file: 2 }, Outcome::Done(true));
    operation(Op::Open { path: path() }, Outcome::File(Some(1)));
    operation(Op::Delete { path: path(), file: 1 }, Outcome::Done(true));
    operation(Op::Create { path: path(), file: 3 }, Outcome::Done(true));
    assert!(linearizable(&probe, Budget::default()).is_linearizable());
    operation(Op::Create { path: path(), file: 4 }, Outcome::Done(true));
    assert!(linearizable(&probe, Budget::default()).is_violation());
}

#[test]
fn records_are_checked_by_their_offsets() {
    let now = Cell::new(0);
    let probe = Probe::new(move || Duration::from_nanos(now.replace(now.get() + 1)));
    let bytes = crate::protocol::encode(7, b"text");
    let record = crate::protocol::decode(&bytes).pop().unwrap().1;
    let op = |at| Op::Mutate { file: 1, at, bytes: bytes.clone() };
    drop(probe.call(1, || op(None)));
    let ticket = probe.call(1, || op(Some(5)));
    probe.ret(ticket, || Outcome::Mutated { chunk: 1, offset: 5 });
    for (found, is_right) in [(Some(record), true), (None, false)] {
        let ticket = probe.call(2, || Op::Find { file: 1, at: 5 });
        probe.ret(ticket, || Outcome::Record(found));
        let history = checkable(&probe.history());
        let model = stormglass_checker::models::kv::Kv::default();
        let verdict = stormglass_checker::check(&model, &history, Budget::default());
        assert_eq!(verdict.is_linearizable(), is_right);
    }
}
