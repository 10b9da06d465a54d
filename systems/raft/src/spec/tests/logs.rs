//! I3, I5, I6, I8 and D.

use super::{Events, booted, config, gone, grew, learnt_commit, mark, synced};
use crate::spec::Observation;

#[test]
fn index_and_term_identify_an_entry_and_its_predecessor() {
    let mut other = mark(1, 1);
    other.digest += 1;
    let mut events = Events::led();
    events.log(1, 1, &[mark(1, 1)]);
    events.breaks("I3", grew(2, 1, &[other]));

    let mut events = Events::committed();
    events.elect(2, 2, &[2, 3]);
    events.log(2, 4, &[mark(4, 2), mark(5, 2)]);
    events.see(grew(1, 4, &[mark(4, 1)]));
    events.breaks("I3", grew(1, 5, &[mark(5, 2)]));

    let mut events = Events::led();
    events.log(1, 1, &[mark(1, 1)]);
    events.breaks("I3", grew(2, 2, &[mark(2, 1)]));
    Events::led().breaks("I3", grew(2, 1, &[mark(1, 1)]));
}

#[test]
fn snapshot_counts_as_predecessor() {
    let installed = |keep_suffix| Observation::Installed { server: 3, index: 3, term: 1, keep_suffix };
    let divergent = || {
        let mut events = Events::of(3);
        events.elect(3, 1, &[2, 3]);
        events.see(grew(3, 1, &[mark(1, 1), mark(2, 1), mark(3, 1), mark(4, 1)]));
        events.see(Observation::SteppedDown { server: 3, term: 1 });
        events.elect(1, 2, &[1, 2]);
        for id in [1, 2] {
            events.log(id, 1, &[mark(1, 2), mark(2, 2), mark(3, 2)]);
        }
        events.commit(1, 2, 3);
        events
    };
    let wrong = Observation::Installed { server: 3, index: 3, term: 2, keep_suffix: true };
    divergent().breaks("I3", wrong);
    let right = Observation::Installed { server: 3, index: 3, term: 2, keep_suffix: false };
    let mut events = divergent();
    events.see(right).see(synced(3, 3));
    events.log(1, 4, &[mark(4, 2)]);
    events.log(3, 4, &[mark(4, 2)]);
    let mut same = Events::committed();
    same.log(1, 4, &[mark(4, 1)]);
    same.log(3, 4, &[mark(4, 1)]);
    same.see(installed(true)).see(grew(3, 5, &[]));
    assert_eq!(same.ghost().server(3).unwrap().last(), (4, 1));
}

#[test]
fn servers_apply_committed_entries_once_and_in_order() {
    let applied = |server, index, term| Observation::Applied { server, mark: mark(index, term) };
    let mut events = Events::committed();
    events.apply(1, &[mark(1, 1), mark(2, 1)]);
    events.breaks("I5", applied(1, 2, 1));
    let mut events = Events::committed();
    events.see(learnt_commit(2, 1, 3));
    events.breaks("I5", applied(2, 2, 1));
    let mut events = Events::committed();
    events.see(learnt_commit(2, 1, 3));
    events.breaks("I5", applied(2, 1, 9));
    Events::committed().breaks("I8", applied(2, 1, 1));
}

#[test]
fn different_entry_is_not_considered_committed() {
    let mut events = Events::led();
    events.see(grew(1, 1, &[mark(1, 1)]));
    events.elect(2, 2, &[2, 3]);
    for id in [2, 3] {
        events.log(id, 1, &[mark(1, 2)]);
    }
    events.commit(2, 2, 1);
    events.breaks("I5", learnt_commit(1, 2, 1));
}

#[test]
fn committed_entry_is_on_the_disks_of_a_quorum() {
    let declared = |index| Observation::Committed { server: 1, term: 1, leads: true, index };
    let written = || {
        let mut events = Events::led();
        events.see(grew(1, 1, &[mark(1, 1)])).see(grew(2, 1, &[mark(1, 1)]));
        events
    };
    written().breaks("I6", declared(1));
    written().see(synced(2, 1)).breaks("I6", declared(1));
    written().see(synced(1, 1)).see(synced(2, 1)).see(declared(1));
    // A server that is down still has its disk.
    written().see(synced(1, 1)).see(synced(2, 1)).see(gone(2)).see(declared(1));
    Events::committed().breaks("I6", learnt_commit(2, 1, 4));
}

#[test]
fn committed_entries_are_not_removed() {
    Events::committed().breaks("I6", grew(2, 3, &[]));
    Events::committed().breaks("I6", grew(2, 3, &[mark(3, 1)]));
    let dropped = Observation::Installed { server: 2, index: 2, term: 1, keep_suffix: false };
    Events::committed().breaks("I6", dropped);
    let mut events = Events::committed();
    events.log(1, 4, &[mark(4, 1)]);
    events.log(2, 4, &[mark(4, 1)]);
    events.see(grew(2, 4, &[]));
}

/// The entry was committed by a later leader than the one that removes it, so this copy was not counted.
#[test]
fn copy_not_needed_for_commitment_may_be_removed() {
    let removed = |term| {
        let mut events = Events::of(5);
        events.elect(1, 1, &[1, 2, 3]);
        events.log(1, 1, &[mark(1, 1)]);
        events.log(2, 1, &[mark(1, 1)]);
        events.elect(4, 2, &[3, 4, 5]);
        events.log(4, 1, &[mark(1, 2)]);
        events.elect(2, 3, &[2, 3, 5]);
        events.log(2, 2, &[mark(2, 3)]);
        for id in [3, 5] {
            events.log(id, 1, &[mark(1, 1), mark(2, 3)]);
        }
        events.commit(2, 3, 2);
        events.see(Observation::SteppedDown { server: 1, term: 1 });
        events.see(Observation::TermRose { server: 1, term });
        events
    };
    removed(2).see(grew(1, 1, &[])).see(grew(1, 1, &[mark(1, 2)]));
    removed(3).breaks("I6", grew(1, 1, &[]));
}

#[test]
fn commit_index_increases_and_stays_within_the_log() {
    let mut events = Events::committed();
    events.see(learnt_commit(2, 1, 3)).breaks("I8", learnt_commit(2, 1, 2));
    let mut events = Events::committed();
    events.see(learnt_commit(2, 1, 3)).see(gone(2));
    let log = [mark(1, 1), mark(2, 1), mark(3, 1)];
    events.see(Observation::Booted {
        server: 2,
        term: 1,
        voted_for: Some(1),
        snapshot: (0, 0),
        snapshot_digest: 0,
        log: log.to_vec(),
        config: config(&[1, 2, 3]),
    });
    events.see(learnt_commit(2, 1, 1));

    let mut events = Events::led();
    events.log(1, 1, &[mark(1, 1)]);
    events.log(2, 1, &[mark(1, 1)]);
    events.commit(1, 1, 1);
    events.breaks("I8", learnt_commit(3, 1, 1));
}

#[test]
fn entries_of_old_terms_are_not_committed_by_counting() {
    let mut events = Events::led();
    for id in [1, 2, 3] {
        events.log(id, 1, &[mark(1, 1)]);
    }
    events.see(Observation::SteppedDown { server: 1, term: 1 });
    events.elect(1, 2, &[1, 2]);
    let declared = |index| Observation::Committed { server: 1, term: 2, leads: true, index };
    events.log(1, 2, &[mark(2, 2)]);
    events.log(2, 2, &[mark(2, 2)]);
    events.breaks("I8", declared(1));
}

#[test]
fn committed_entries_survive_restarts() {
    let back = |log: &[_]| Observation::Booted {
        server: 2,
        term: 1,
        voted_for: Some(1),
        snapshot: (0, 0),
        snapshot_digest: 0,
        log: log.to_vec(),
        config: config(&[1, 2, 3]),
    };
    let whole = [mark(1, 1), mark(2, 1), mark(3, 1)];
    Events::committed().see(gone(2)).breaks("D", back(&whole[..2]));
    Events::committed().see(gone(2)).see(back(&whole));
    let unreadable = Observation::Unreadable { server: 2, reason: "a gap".into() };
    Events::committed().see(gone(2)).breaks("D", unreadable);

    // An entry that was not on disk may be lost.
    let mut events = Events::led();
    for id in [1, 2] {
        events.log(id, 1, &[mark(1, 1)]);
    }
    events.commit(1, 1, 1);
    events.see(grew(3, 1, &[mark(1, 1)])).see(gone(3)).see(booted(3, 1, &[], config(&[1, 2, 3])));
    events.see(gone(3)).breaks("I3", booted(3, 9, &[mark(1, 9)], config(&[1, 2, 3])));
}
