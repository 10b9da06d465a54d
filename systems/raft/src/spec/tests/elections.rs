//! I1, I2, I4, I7 and I10.

use super::{Events, booted, change, config, gone, grew, joint, leads, learnt_commit, mark, synced};
use crate::spec::{Observation, configurations_overlap, overlap};

#[test]
fn term_has_one_leader() {
    Events::led().breaks("I1", leads(2, 1, &[2, 3]));
    Events::led().breaks("I1", leads(1, 1, &[1, 2]));
    let mut events = Events::led();
    events.elect(2, 2, &[2, 3]);
    assert_eq!(events.ghost().leader_of(2), Some(2));
}

#[test]
fn leader_has_a_quorum_of_granted_votes() {
    let voted = || {
        let mut events = Events::of(4);
        for voter in [1, 2] {
            events.see(Observation::Voted { server: voter, term: 1, candidate: 1 });
        }
        events
    };
    voted().breaks("I1", leads(1, 1, &[1, 2]));
    voted().breaks("I1", leads(1, 1, &[1, 2, 2]));
    voted().breaks("I1", leads(1, 1, &[1, 2, 3]));
    voted().see(Observation::Voted { server: 3, term: 1, candidate: 1 }).see(leads(1, 1, &[1, 2, 3]));
}

#[test]
fn leader_only_appends() {
    let mut events = Events::committed();
    events.log(1, 4, &[mark(4, 1)]);
    events.breaks("I2", grew(1, 4, &[]));
    let mut deposed = Events::committed();
    deposed.log(1, 4, &[mark(4, 1)]);
    deposed.see(Observation::SteppedDown { server: 1, term: 1 }).see(grew(1, 4, &[]));
    let snapshot = Observation::Installed { server: 1, index: 2, term: 1, keep_suffix: true };
    Events::committed().breaks("I2", snapshot);
}

#[test]
fn leader_has_committed_entries() {
    let behind = || {
        let mut events = Events::led();
        for id in [1, 2] {
            events.log(id, 1, &[mark(1, 1)]);
        }
        events.commit(1, 1, 1);
        for voter in [1, 3] {
            events.see(Observation::Voted { server: voter, term: 2, candidate: 3 });
        }
        events
    };
    behind().breaks("I4", leads(3, 2, &[1, 3]));
    let mut right = behind();
    right.log(3, 1, &[mark(1, 1)]);
    right.see(leads(3, 2, &[1, 3]));
}

#[test]
fn new_leader_has_entries_that_an_old_one_commits() {
    let mut events = Events::of(5);
    events.elect(1, 1, &[1, 2, 3]);
    for id in [1, 2, 3] {
        events.log(id, 1, &[mark(1, 1)]);
    }
    events.elect(4, 2, &[4, 5, 3]);
    events.breaks("I4", Observation::Committed { server: 1, term: 1, leads: true, index: 1 });
}

#[test]
fn old_leader_may_lack_entries_committed_later() {
    let mut events = Events::of(5);
    for voter in [1, 2, 3] {
        events.see(Observation::Voted { server: voter, term: 1, candidate: 1 });
    }
    events.elect(5, 2, &[5, 4, 3]);
    for id in [5, 4, 3] {
        events.log(id, 1, &[mark(1, 2)]);
    }
    events.commit(5, 2, 1);
    // The votes of term 1 arrive late.
    events.see(leads(1, 1, &[1, 2, 3]));
}

#[test]
fn server_votes_once_per_term() {
    let mut events = Events::led();
    events.see(Observation::Voted { server: 2, term: 1, candidate: 1 });
    events.breaks("I7", Observation::Voted { server: 2, term: 1, candidate: 3 });
}

#[test]
fn votes_and_terms_survive_restarts() {
    let back = |term, voted_for| Observation::Booted {
        server: 2,
        term,
        voted_for,
        snapshot: (0, 0),
        snapshot_digest: 0,
        log: Vec::new(),
        config: config(&[1, 2, 3]),
    };
    let mut events = Events::of(3);
    events.see(gone(2)).see(back(1, Some(1)));
    events.see(Observation::Voted { server: 1, term: 1, candidate: 1 }).see(leads(1, 1, &[1, 2]));
    events.breaks("I7", Observation::Voted { server: 2, term: 1, candidate: 3 });
    for (term, voted_for) in [(0, None), (1, None), (1, Some(3))] {
        Events::led().see(gone(2)).breaks("I7", back(term, voted_for));
    }
    Events::led().see(gone(2)).see(back(1, Some(1))).see(gone(2)).see(back(4, None));

    // A new term without a vote is on disk as soon as a later change is.
    let mut events = Events::led();
    events.see(Observation::TermRose { server: 3, term: 5 });
    events.see(gone(3)).see(booted(3, 0, &[], config(&[1, 2, 3])));
    events.see(Observation::TermRose { server: 3, term: 5 }).see(synced(3, 0));
    events.see(gone(3)).breaks("I7", booted(3, 4, &[], config(&[1, 2, 3])));

    let mut events = Events::led();
    events.see(grew(1, 1, &[mark(1, 1)])).see(grew(3, 1, &[mark(1, 1)])).see(gone(3));
    events.breaks("I7", booted(3, 0, &[mark(1, 1)], config(&[1, 2, 3])));
    Events::led().see(Observation::TermRose { server: 1, term: 3 }).breaks("I7", learnt_commit(1, 2, 0));
}

#[test]
fn latest_configuration_in_the_log_decides() {
    let mut events = Events::committed();
    events.log(1, 4, &[change(4, 1, config(&[1, 2, 3, 4]))]);
    events.log(2, 4, &[change(4, 1, config(&[1, 2, 3, 4]))]);
    events.log(3, 4, &[change(4, 1, config(&[1, 2, 3, 4]))]);
    events.breaks("I10", Observation::Committed { server: 1, term: 1, leads: true, index: 4 });

    let mut events = Events::committed();
    let four = config(&[1, 2, 3, 4]);
    for id in [1, 2, 3] {
        events.log(id, 4, &[change(4, 1, four.clone())]);
        events.see(Observation::Configured { server: id, index: 4, config: four.clone() });
    }
    events.commit(1, 1, 4);
    events.see(gone(3)).breaks(
        "I10",
        booted(3, 1, &[mark(1, 1), mark(2, 1), mark(3, 1), change(4, 1, four)], config(&[1, 2, 3])),
    );
}

#[test]
fn no_concurrent_and_no_early_membership_changes() {
    let four = || change(4, 1, config(&[1, 2, 3, 4]));
    let mut events = Events::committed();
    events.log(1, 4, &[four()]);
    events.breaks("I10", grew(1, 5, &[change(5, 1, config(&[1, 2, 3, 4, 5]))]));

    let mut events = Events::committed();
    events.see(learnt_commit(2, 1, 3));
    events.elect(2, 2, &[2, 3]);
    events.breaks("I10", grew(2, 4, &[change(4, 2, config(&[1, 2, 3, 4]))]));
}

#[test]
fn successive_configurations_overlap() {
    let (four, five) = (config(&[1, 2, 3, 4]), config(&[1, 2, 3, 4, 5]));
    let mut events = Events::committed();
    events.log(1, 4, &[change(4, 1, four)]);
    // Two changes at once already violate the first part of the property.
    events.breaks("I10", grew(1, 5, &[change(5, 1, five.clone())]));
    events.see(Observation::Configured { server: 1, index: 5, config: five });
    // Three of five servers may decide, of which none belongs to the quorum of two in the old configuration.
    let seen = Observation::Committed { server: 1, term: 1, leads: true, index: 5 };
    let result = configurations_overlap(events.ghost(), &seen);
    assert!(result.unwrap_err().contains("disjoint quorums"));
}

#[test]
fn overlap_compares_all_quorums() {
    let (three, four, five) = (config(&[1, 2, 3]), config(&[1, 2, 3, 4]), config(&[1, 2, 3, 4, 5]));
    assert!(overlap(&three, &four) && overlap(&four, &five) && !overlap(&three, &five));
    let (new, both) = (config(&[4, 5, 6]), joint(&[4, 5, 6], &[1, 2, 3]));
    assert!(!overlap(&three, &new) && overlap(&three, &both) && overlap(&both, &new));
}
