//! I9, I11 and I12.

use super::{Events, config, gone, learnt_commit, mark, synced};
use crate::spec::Observation;

/// Returns events in which s1 and s2 have applied all committed entries.
fn applied() -> Events {
    let mut events = Events::committed();
    events.see(learnt_commit(2, 1, 3));
    for id in [1, 2] {
        events.apply(id, &[mark(1, 1), mark(2, 1), mark(3, 1)]);
    }
    events
}

/// Returns events in which s1 and s2 have applied two of three committed entries.
fn applied_two() -> Events {
    let mut events = Events::committed();
    events.see(learnt_commit(2, 1, 3));
    for id in [1, 2] {
        events.apply(id, &[mark(1, 1), mark(2, 1)]);
    }
    events
}

fn snapshot(server: u64, index: u64, term: u64, digest: u64) -> Observation {
    Observation::Snapshot { server, index, term, digest }
}

#[test]
fn snapshots_up_to_an_index_are_equal() {
    applied().see(snapshot(1, 3, 1, 7)).see(snapshot(2, 3, 1, 7));
    applied().see(snapshot(1, 3, 1, 7)).breaks("I9", snapshot(2, 3, 1, 8));
    applied().breaks("I9", snapshot(1, 3, 9, 7));
    applied().breaks("I9", snapshot(1, 2, 1, 7));
    applied().breaks("I9", snapshot(3, 1, 1, 7));
}

#[test]
fn restored_snapshot_is_unchanged_and_newer() {
    let installed = |index, term| Observation::Installed { server: 3, index, term, keep_suffix: true };
    let restored = |server, index, digest| Observation::Restored { server, index, digest };
    let made = || {
        let mut events = applied_two();
        events.see(snapshot(1, 2, 1, 7));
        events
    };
    made().see(installed(2, 1)).see(restored(3, 2, 7));
    made().see(installed(2, 1)).breaks("I9", restored(3, 2, 8));
    applied_two().see(installed(2, 1)).breaks("I9", restored(3, 2, 7));
    made().breaks("I9", restored(2, 2, 7));
    let whole = |index, term| Observation::Installed { server: 3, index, term, keep_suffix: false };
    made().breaks("I9", whole(3, 9));
    made().breaks("I9", whole(4, 1));
}

#[test]
fn snapshot_found_after_a_restart_is_unchanged() {
    let back = |index, term, digest| Observation::Booted {
        server: 1,
        term: 1,
        voted_for: Some(1),
        snapshot: (index, term),
        snapshot_digest: digest,
        log: vec![mark(3, 1)],
        config: config(&[1, 2, 3]),
    };
    let down = || {
        let mut events = applied_two();
        events.see(snapshot(1, 2, 1, 7)).see(Observation::Compacted { server: 1, index: 2 }).see(gone(1));
        events
    };
    let mut events = down();
    events.see(back(2, 1, 7)).see(Observation::Restored { server: 1, index: 2, digest: 7 });
    events.see(learnt_commit(1, 1, 3)).apply(1, &[mark(3, 1)]);
    down().breaks("I9", back(2, 1, 8));
    // The compacted entries are lost, and so is the snapshot that replaced them.
    let nothing = Observation::Booted {
        server: 1,
        term: 1,
        voted_for: Some(1),
        snapshot: (0, 0),
        snapshot_digest: 0,
        log: Vec::new(),
        config: config(&[1, 2, 3]),
    };
    down().breaks("D", nothing);
}

#[test]
fn compacted_configuration_survives_a_restart() {
    let mut events = Events::committed();
    let four = config(&[1, 2, 3, 4]);
    for id in [1, 2, 3] {
        events.log(id, 4, &[super::change(4, 1, four.clone())]);
        events.see(Observation::Configured { server: id, index: 4, config: four.clone() });
    }
    events.commit(1, 1, 4);
    events.apply(1, &[mark(1, 1), mark(2, 1), mark(3, 1), super::change(4, 1, four.clone())]);
    events.see(snapshot(1, 4, 1, 7)).see(Observation::Compacted { server: 1, index: 4 }).see(gone(1));
    let back = |config| Observation::Booted {
        server: 1,
        term: 1,
        voted_for: Some(1),
        snapshot: (4, 1),
        snapshot_digest: 7,
        log: Vec::new(),
        config,
    };
    events.breaks("I10", back(config(&[1, 2, 3])));
    events.see(back(four));
}

#[test]
fn reads_reflect_entries_committed_before_they_began() {
    let begins = |server| Observation::ReadBegins { server, ticket: 5 };
    let served = |server, index| Observation::ReadServed { server, ticket: 5, index };
    applied().see(begins(1)).see(served(1, 3));
    applied().see(begins(1)).breaks("I11", served(1, 2));
    Events::committed().see(begins(1)).breaks("I11", served(1, 3));
    applied().breaks("I11", served(1, 3));
    // Entries committed during the read may be missing.
    let mut events = applied();
    events.see(begins(1));
    for id in [1, 2] {
        events.see(super::grew(id, 4, &[mark(4, 1)])).see(synced(id, 4));
    }
    events.commit(1, 1, 4);
    events.see(served(1, 3));
}

#[test]
fn acknowledged_commands_are_committed_and_applied() {
    let acknowledged = |server, index, term| Observation::Acknowledged { server, index, term };
    applied().see(acknowledged(1, 3, 1));
    applied().breaks("I12", acknowledged(1, 4, 1));
    applied().breaks("I12", acknowledged(3, 3, 1));
    applied().breaks("I12", acknowledged(1, 3, 2));
}
