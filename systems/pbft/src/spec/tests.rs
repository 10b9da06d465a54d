use super::*;
use crate::message::Checkpoint;
use stormglass_base::probe::Ghost as _;
use stormglass_signature::{PublicKey, SecretKey};

const CLIENT: PublicKey = PublicKey::Simulated(7);

fn batch(key: &str) -> Batch {
    let order = Order { client: CLIENT, timestamp: 1, key: key.to_owned(), change: None };
    vec![Request { signature: SecretKey::simulated(7).sign(&order), order }]
}

fn vote(phase: Phase, view: u64, key: &str) -> Event {
    Event::Voted(Vote { phase, view, seq: 3, digest: Digest::of(&batch(key)) }, 0, 10)
}

/// Returns the property that the last of these observations violates.
fn violated(seen: impl IntoIterator<Item = (u32, Event)>) -> Option<&'static str> {
    let mut ghost = Ghost::default();
    for key in ["a", "b"] {
        // As if two clients had one key.
        ghost.record(Observation::Asked(batch(key).remove(0).order));
    }
    ghost.record(Observation::Tolerates(1));
    let mut last = None;
    for (replica, event) in seen {
        assert_eq!(last, None, "an earlier observation violates it");
        last = ghost.observe(Observation::Replica(replica, event)).err().map(|violation| violation.clause);
    }
    last
}

#[test]
fn replicas_agree_on_batches() {
    let executed = |seq, key| Event::Executed(seq, 0, batch(key));
    assert_eq!(violated([(0, executed(1, "b")), (1, executed(1, "b"))]), None);
    assert_eq!(violated([(0, executed(1, "b")), (1, executed(1, "c"))]), Some("P1 one_order"));
    assert_eq!(violated([(0, executed(1, "c"))]), Some("P9 requests_are_real"));
    let prepared = [(0, vote(Phase::Commit, 0, "a")), (1, vote(Phase::Commit, 0, "b"))];
    assert_eq!(violated(prepared), Some("P2 prepared_once"));
    let later = [(0, vote(Phase::Commit, 0, "a")), (1, vote(Phase::Commit, 1, "b"))];
    assert_eq!(violated(later), None);
}

#[test]
fn the_observer_notices_that_replicas_disagree() {
    let mut ghost = Ghost::default();
    for (replica, key, disagree) in [(0, "a", false), (1, "a", false), (2, "b", true), (1, "a", true)] {
        ghost.record(Observation::Replica(replica, Event::Executed(1, 0, batch(key))));
        assert_eq!(ghost.disagree(), disagree);
    }
}

#[test]
fn a_view_begins_with_what_was_committed() {
    let committed = (0, Event::Executed(3, 1, batch("b")));
    let enters = |view, first, keys: &[&str]| {
        let digests = keys.iter().map(|key| Digest::of(&batch(key))).collect();
        [committed.clone(), (1, Event::Entered(view, first, digests))]
    };
    assert_eq!(violated(enters(2, 2, &["b"])), None);
    assert_eq!(violated(enters(1, 2, &[])), None, "it was committed in this view");
    assert_eq!(violated(enters(2, 3, &[])), None, "the state has it");
    assert_eq!(violated(enters(2, 2, &["a"])), Some("P3 commits_survive"));
    assert_eq!(violated(enters(2, 2, &[])), Some("P3 commits_survive"));
}

#[test]
fn a_replica_votes_once_in_views_that_it_has_not_left() {
    let prepare = |view, key| (0, vote(Phase::Prepare, view, key));
    assert_eq!(violated([prepare(0, "a"), prepare(0, "a"), prepare(1, "b")]), None);
    assert_eq!(violated([prepare(0, "a"), prepare(0, "b")]), Some("P4 one_vote"));
    assert_eq!(violated([(0, Event::Left(1, true)), prepare(0, "a")]), Some("P4 one_vote"));
    let Event::Voted(vote, ..) = vote(Phase::Prepare, 0, "a") else { return };
    assert_eq!(violated([(0, Event::Voted(vote, 3, 10))]), Some("P8 in_window"));
    assert_eq!(violated([(0, Event::Voted(vote, 0, 2))]), Some("P8 in_window"));
}

#[test]
fn an_honest_replica_begins_each_view_change() {
    let left = |replica, view, is_late| (replica, Event::Left(view, is_late));
    assert_eq!(violated([left(0, 2, true), left(1, 1, false), left(2, 2, false)]), None);
    assert_eq!(violated([left(0, 1, true), left(1, 2, false)]), Some("P10 liars_change_no_view"));
    let entered = |replica, view| (replica, Event::Entered(view, 0, Vec::new()));
    assert_eq!(violated([entered(0, 2), entered(1, 1), entered(0, 3)]), None);
    assert_eq!(violated([entered(0, 2), entered(0, 2)]), Some("P11 views_go_forward"));
}

#[test]
fn checkpoints_are_equal_and_shared() {
    let checkpoint = |key| Checkpoint { seq: 4, digest: Digest::of(&batch(key)) };
    let taken = |replica, key| (replica, Event::Taken(checkpoint(key)));
    let stable = (2, Event::Stable(checkpoint("a")));
    assert_eq!(violated([taken(0, "a"), taken(1, "a"), stable.clone()]), None);
    assert_eq!(violated([taken(0, "a"), stable]), Some("P5 stable_is_shared"));
    assert_eq!(violated([taken(0, "a"), taken(1, "b")]), Some("P6 states_are_equal"));
}

#[test]
fn clients_accept_right_results() {
    let mut ghost = Ghost::default();
    ghost.record(Observation::Replica(0, Event::Executed(1, 0, batch("a"))));
    let accepted = |result: Option<&str>| Observation::Accepted(CLIENT, 1, result.map(str::to_owned));
    assert_eq!(ghost.check(&accepted(None)), Ok(()));
    let wrong = ghost.check(&accepted(Some("x"))).map_err(|violation| violation.clause);
    assert_eq!(wrong, Err("P7 replies_are_right"));
}
