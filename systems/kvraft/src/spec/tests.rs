//! Each property accepts a correct run and detects a violation.

use stormglass_base::probe::Ghost as _;

use super::*;
use crate::message::{Action, Answer, Page, Range, Versioned, WriteId};
use crate::protocol::PutError;

const WRITE: WriteId = WriteId { session: 1, number: 1 };

/// Server 1 applies an entry without effects.
fn applied(index: u64) -> Observation {
    Observation::Applied {
        server: 1,
        index,
        digest: 7,
        changed: None,
        opened: None,
        ended: Vec::new(),
        used: None,
        executed: None,
        sessions: (1, 2),
    }
}

/// Server 1 executes a write.
fn executes(at: u64, by: WriteId) -> Observation {
    let mut seen = applied(at);
    let Observation::Applied { used, executed, .. } = &mut seen else { unreachable!() };
    (*used, *executed) = (Some(by), Some(Executed { what: 5, answer: Answer::Done }));
    seen
}

/// Server 1 opens a session and ends others.
fn opens(at: u64, ends: &[u64], open: usize) -> Observation {
    let mut seen = applied(at);
    let Observation::Applied { opened, ended, sessions, .. } = &mut seen else { unreachable!() };
    (*opened, *ended, *sessions) = (Some(at), ends.to_vec(), (open, 2));
    seen
}

/// A value with this version.
fn version(version: u64) -> Versioned {
    Versioned { value: version.to_string(), version }
}

/// Server 1 applies an entry that leaves a key at this version.
fn changes(at: u64, key: &str, to: u64) -> Observation {
    let mut seen = applied(at);
    let Observation::Applied { changed, .. } = &mut seen else { unreachable!() };
    *changed = Some((key.to_owned(), fingerprint(&version(to))));
    seen
}

/// A scan of all keys that returned these keys at these versions.
fn scanned(limit: usize, found: &[(&str, u64)], next: Option<&str>) -> Observation {
    let range = Range { from: String::new(), to: None, limit };
    let entries = found.iter().map(|&(key, at)| (key.to_owned(), version(at))).collect();
    Observation::Scanned { clerk: 1, range, page: Page { entries, next: next.map(str::to_owned) } }
}

/// Returns the property that the last observation violates. All earlier ones must violate none.
fn broken(seen: Vec<Observation>) -> Option<&'static str> {
    let mut ghost = Ghost::default();
    let last = seen.len() - 1;
    let mut violation = None;
    for (place, seen) in seen.into_iter().enumerate() {
        violation = ghost.observe(seen).err();
        assert!(place == last || violation.is_none(), "{violation:?}");
    }
    violation.map(|broken| broken.clause)
}

fn result_received(what: u64) -> Observation {
    Observation::Told { by: WRITE, told: Executed { what, answer: Answer::Done } }
}

#[test]
fn r1_detects_other_effects_and_wrong_order() {
    let mut other = applied(1);
    let Observation::Applied { server, digest, .. } = &mut other else { unreachable!() };
    (*server, *digest) = (2, 8);
    assert_eq!(broken(vec![applied(1), other]), Some("R1 replicas_agree"));
    assert_eq!(broken(vec![applied(2), applied(2)]), Some("R1 replicas_agree"));
    assert_eq!(broken(vec![applied(2), Observation::Started { server: 1 }, applied(2)]), None);
}

#[test]
fn r2_detects_results_of_no_write_or_another_write() {
    assert_eq!(broken(vec![result_received(5)]), Some("R2 answers_are_own"));
    assert_eq!(broken(vec![executes(2, WRITE), result_received(6)]), Some("R2 answers_are_own"));
    assert_eq!(broken(vec![executes(2, WRITE), result_received(5)]), None);
}

#[test]
fn r3_detects_repeated_and_late_execution() {
    assert_eq!(broken(vec![executes(2, WRITE), executes(3, WRITE)]), Some("R3 executed_once"));
    let later = WriteId { number: 2, ..WRITE };
    assert_eq!(broken(vec![executes(2, later), executes(3, WRITE)]), Some("R3 executed_once"));
    assert_eq!(broken(vec![executes(2, WRITE), executes(3, later)]), None);
}

#[test]
fn r4_detects_incomplete_snapshots() {
    let taken = Observation::Snapshot { server: 1, index: 4, digest: 1, bytes: 9 };
    let restored = |digest| Observation::Restored { server: 2, index: 4, digest };
    assert_eq!(broken(vec![taken.clone(), restored(2)]), Some("R4 snapshots_are_whole"));
    assert_eq!(broken(vec![taken, restored(1)]), None);
}

#[test]
fn r5_detects_execution_before_and_after_the_report() {
    let refused = Observation::Refused { by: WRITE };
    assert_eq!(broken(vec![executes(2, WRITE), refused.clone()]), Some("R5 refusals_are_certain"));
    assert_eq!(broken(vec![refused, executes(2, WRITE)]), Some("R5 refusals_are_certain"));
}

#[test]
fn r6_detects_too_many_sessions_and_the_wrong_end() {
    assert_eq!(broken(vec![opens(1, &[], 3)]), Some("R6 sessions_are_bounded"));
    let two = || vec![opens(1, &[], 1), opens(2, &[], 2), executes(3, WRITE)];
    let wrong = [two(), vec![opens(4, &[1], 2)]].concat();
    assert_eq!(broken(wrong), Some("R6 sessions_are_bounded"));
    let right = [two(), vec![opens(4, &[2], 2)]].concat();
    assert_eq!(broken(right), None);
    let both = [two(), vec![opens(4, &[2, 1], 1)]].concat();
    assert_eq!(broken(both), None);
}

#[test]
fn r7_detects_mixed_old_and_incomplete_scans() {
    let before = || vec![changes(1, "a", 1), changes(2, "b", 1)];
    let begins = || vec![Observation::ScanBegins { clerk: 1 }];
    let meanwhile = || vec![changes(3, "a", 2), changes(4, "b", 2), changes(5, "c", 1)];
    let during = |scan| broken([before(), begins(), meanwhile(), vec![scan]].concat());
    for (limit, found, next) in [
        (9, &[("a", 1), ("b", 1)][..], None),
        (9, &[("a", 2), ("b", 1)], None),
        (9, &[("a", 2), ("b", 2)], None),
        (9, &[("a", 2), ("b", 2), ("c", 1)], None),
        (1, &[("a", 2)], Some("b")),
        (2, &[("a", 2), ("b", 2)], Some("c")),
    ] {
        assert_eq!(during(scanned(limit, found, next)), None, "{found:?} {next:?}");
    }
    for (limit, found, next, why) in [
        (9, &[("a", 1), ("b", 2)][..], None, "b changed after a did"),
        (9, &[("a", 1), ("b", 1), ("c", 1)], None, "c was added after a had changed"),
        (9, &[("a", 2), ("c", 1)], None, "b is missing"),
        (9, &[("a", 3), ("b", 2)], None, "a never had version 3"),
        (2, &[("a", 1), ("b", 1)], Some("c"), "c did not exist"),
        (1, &[("a", 2)], None, "b is missing"),
        (1, &[("a", 2), ("b", 1)], None, "the limit is 1"),
        (9, &[("a", 2)], Some("b"), "b fits"),
        (9, &[], Some("a"), "one key always fits"),
    ] {
        assert_eq!(during(scanned(limit, found, next)), Some("R7 scans_see_one_moment"), "{why}");
    }
    let after = |scan| broken([before(), meanwhile(), begins(), vec![scan]].concat());
    assert_eq!(after(scanned(9, &[("a", 2), ("b", 2), ("c", 1)], None)), None);
    let old = scanned(9, &[("a", 2), ("b", 2)], None);
    assert_eq!(after(old), Some("R7 scans_see_one_moment"), "c existed when the scan was called");
}

#[test]
fn one_key_may_get_versioned_puts_and_other_writes() {
    let then_read = |value: &str, version| {
        let probe = Probe::new(|| std::time::Duration::ZERO);
        for (action, outcome) in [
            (Action::Put("a".into()), Some(Outcome::Written(Answer::Done))),
            (Action::PutAt("x".into(), 0), Some(Outcome::PutAt(Err(PutError::Version)))),
            (Action::PutAt("b".into(), 1), Some(Outcome::PutAt(Ok(())))),
            (Action::Cas(Some("a".into()), "y".into()), Some(Outcome::Written(Answer::Differs))),
            (Action::Put("z".into()), Some(Outcome::NotDone)),
            (Action::Append("c".into()), None),
        ] {
            let ticket = probe.call(1, || Op::write("k", &action));
            if let Some(outcome) = outcome {
                probe.ret(ticket, || outcome);
            }
        }
        let ticket = probe.call(2, || Op::Get { key: "k".into() });
        probe.ret(ticket, || Outcome::Found(Some(Versioned { value: value.into(), version })));
        linearizable(&probe, Budget::default())
    };
    for (value, version) in [("b", 2), ("bc", 3)] {
        assert!(then_read(value, version).is_linearizable(), "{value} at version {version}");
    }
    for (value, version) in [("a", 1), ("b", 3), ("bc", 2), ("y", 3), ("z", 3)] {
        assert!(then_read(value, version).is_violation(), "{value} at version {version}");
    }
}
