//! Each property fails in a history that breaks it.

use std::time::Duration;

use stormglass_base::probe::Ghost as _;

use super::{Ghost, Observation};
use crate::message::{Commit, Row, Set, Update, WriteId};

/// Returns the name of the property that the last observation violates; all before it are right.
fn violated(history: Vec<Observation>) -> Option<&'static str> {
    let (mut ghost, last) = (Ghost::default(), history.len() - 1);
    let mut results = history.into_iter().map(|seen| ghost.observe(seen)).collect::<Vec<_>>();
    let result = results.remove(last);
    assert!(results.iter().all(Result::is_ok), "{results:?}");
    result.err().map(|violation| violation.clause)
}

const SECOND: Duration = Duration::from_secs(1);

fn commit(number: u64) -> Commit {
    let id = WriteId { session: 1, number };
    Commit { number, update: Update { id, key: "k".into(), value: number.to_string() } }
}

fn committed(number: u64) -> Observation {
    Observation::Committed(commit(number))
}

fn read(version: u64, value: &str, through: Option<&str>) -> Observation {
    let row = Row { version, value: Some(value.into()) };
    Observation::Read { session: 1, key: "k".into(), row, through: through.map(str::to_owned) }
}

fn granted(lease: u64, at: Duration) -> Observation {
    Observation::Granted { server: "s".into(), key: "k".into(), lease, at, lasts: 10 * SECOND }
}

fn stored(lease: u64, version: u64, is_copy: bool) -> Observation {
    let row = Row { version, value: None };
    let set = Set { key: "k".into(), row, lease, is_copy, expires: None };
    Observation::Stored { server: "s".into(), set, at: 2 * SECOND }
}

fn deleted(held_until: Duration) -> Observation {
    let (at, hold_off) = (Duration::ZERO, held_until);
    Observation::Deleted { server: "s".into(), key: "k".into(), at, hold_off }
}

fn opened(region: u32, last: u64) -> Observation {
    Observation::Opened { region, last, is_complete: true }
}

fn delivered(through: u64) -> Observation {
    Observation::Delivered { region: 0, server: "s".into(), through, is_final: true }
}

fn written(version: u64, marker: Option<&str>) -> Observation {
    let (through, marker) = (Some("s".into()), marker.map(str::to_owned));
    Observation::Written {
        id: WriteId { session: 1, number: version },
        key: "k".into(),
        version,
        through,
        marker,
        has_replica: false,
        warm: 0,
    }
}

#[test]
fn commits_and_reads() {
    assert_eq!(violated(vec![committed(1), read(1, "1", None)]), None);
    assert_eq!(violated(vec![committed(1), read(1, "2", None)]), Some("E1 reads_are_committed"));
    assert_eq!(violated(vec![read(1, "1", None)]), Some("E1 reads_are_committed"));

    let kept = Some("E2 commits_are_kept");
    let again = Observation::Committed(Commit { number: 2, ..commit(1) });
    assert_eq!(violated(vec![committed(1), again.clone()]), kept);
    assert_eq!(violated(vec![committed(1), opened(0, 0), again]), None, "a commit that no one saw is lost");
    assert_eq!(violated(vec![committed(1), written(1, None), opened(0, 0)]), kept);
    assert_eq!(violated(vec![committed(1), read(1, "1", None), opened(0, 0)]), kept);
    let applied = |number| Observation::Applied { region: 1, commit: commit(number) };
    assert_eq!(violated(vec![committed(1), applied(1)]), None);
    assert_eq!(violated(vec![committed(1), applied(2)]), kept);
}

#[test]
fn leases() {
    let ended = Some("E3 leases_end_with_deletes");
    assert_eq!(violated(vec![granted(1, SECOND), stored(1, 0, false)]), None);
    assert_eq!(violated(vec![granted(1, SECOND), stored(2, 0, false)]), ended);
    assert_eq!(violated(vec![granted(1, SECOND), deleted(Duration::ZERO), stored(1, 0, false)]), ended);
    let started = Observation::Started { server: "s".into() };
    assert_eq!(violated(vec![granted(1, SECOND), started, stored(1, 0, false)]), ended);

    let second = Some("E4 one_lease_at_a_time");
    assert_eq!(violated(vec![granted(1, SECOND), granted(2, 10 * SECOND)]), second);
    assert_eq!(violated(vec![granted(1, SECOND), granted(2, 11 * SECOND)]), None);
    assert_eq!(violated(vec![granted(1, SECOND), stored(1, 0, false), granted(2, 2 * SECOND)]), None);
    assert_eq!(violated(vec![granted(1, SECOND), stored(1, 0, false), granted(1, 2 * SECOND)]), second);
    let evicted = Observation::Evicted { server: "s".into(), key: "k".into() };
    assert_eq!(violated(vec![granted(1, SECOND), evicted, granted(2, 2 * SECOND)]), None);
}

#[test]
fn deletes() {
    let returned = Some("E5 deleted_rows_do_not_return");
    let cached = |version| vec![committed(1), committed(2), granted(1, SECOND), stored(1, version, false)];
    assert_eq!(violated([cached(1), vec![delivered(1)]].concat()), None);
    assert_eq!(violated([cached(1), vec![delivered(2)]].concat()), returned);
    assert_eq!(
        violated([vec![committed(1), delivered(1), granted(1, SECOND)], vec![stored(1, 0, false)]].concat()),
        returned
    );
    assert_eq!(violated(vec![committed(1), delivered(1), opened(0, 0)]), Some("E6 deletes_follow_commits"));
    assert_eq!(violated(vec![committed(1), delivered(1), opened(0, 1)]), None);

    assert_eq!(violated(vec![deleted(2 * SECOND), granted(1, SECOND), stored(1, 0, true)]), None);
    let early = vec![deleted(3 * SECOND), granted(1, SECOND), stored(1, 0, true)];
    assert_eq!(violated(early), Some("E8 cold_clusters_wait"));
    assert_eq!(violated(vec![deleted(3 * SECOND), granted(1, SECOND), stored(1, 0, false)]), None);
}

#[test]
fn own_writes() {
    let history = |marker, next| vec![committed(1), committed(2), written(2, marker), next];
    assert_eq!(violated(history(None, read(1, "1", Some("s")))), Some("E7 writers_read_their_writes"));
    assert_eq!(violated(history(None, read(2, "2", Some("s")))), None);
    assert_eq!(violated(history(None, read(1, "1", Some("gutter")))), None);

    // In the region of a replica, only while the marker is there.
    let marked = Observation::Marked { server: "m".into(), write: WriteId { session: 1, number: 2 } };
    let (written, lost) = (written(2, Some("m")), Observation::Started { server: "m".into() });
    for (events, expected) in [
        (vec![marked.clone(), written.clone()], Some("E7 writers_read_their_writes")),
        (vec![marked.clone(), written.clone(), lost.clone()], None),
        (vec![marked, lost, written], None),
    ] {
        let old = vec![read(1, "1", Some("s"))];
        assert_eq!(violated([vec![committed(1), committed(2)], events, old].concat()), expected);
    }
}

#[test]
fn old_rows_and_regions_are_listed() {
    let mut ghost = Ghost::default();
    for seen in [committed(1), granted(1, SECOND), stored(1, 1, false), delivered(1)] {
        ghost.observe(seen).unwrap();
    }
    assert_eq!(ghost.outdated(), [""; 0]);
    ghost.observe(opened(1, 1)).unwrap();
    ghost.observe(committed(2)).unwrap();
    assert_eq!(ghost.outdated(), ["region 1 has 1 of 2 commits", "s has \"k\" of commit 1"]);
}
