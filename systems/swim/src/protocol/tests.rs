//! Tests of the protocol without a world.

use std::slice::from_ref;
use std::time::Duration;

use super::{Config, Detector, Membership, News, Rule};
use crate::bugs::Bugs;
use crate::message::{Gossip, Incarnation, State, Status, Update};

const SECOND: Duration = Duration::from_secs(1);

/// Creates the view of "a", which draws the last of several.
fn membership() -> Membership {
    Membership::new("a".into(), 1, Config::default(), |below| below - 1, Bugs::NONE)
}

fn update(member: &str, starts: u32, refutations: u32, state: State) -> Update {
    Update {
        member: member.into(),
        status: Status { incarnation: Incarnation { starts, refutations }, state },
    }
}

/// Creates the view of "a" of these members, which are alive.
fn knowing(members: &[&str]) -> Membership {
    let mut view = membership();
    view.merge(members.iter().map(|member| update(member, 1, 0, State::Alive)).collect(), SECOND);
    view.changes();
    view
}

/// Returns what the view says of a member.
fn said(view: &Membership, member: &str) -> Option<(u32, u32, State)> {
    let update = view.table().into_iter().find(|update| update.member == member)?;
    let Status { incarnation, state } = update.status;
    Some((incarnation.starts, incarnation.refutations, state))
}

fn hear(view: &mut Membership, updates: Vec<Update>, now: Duration) {
    view.receive(Gossip { from: update("b", 1, 0, State::Alive), you: None, updates }, now);
}

#[test]
fn the_newer_of_two_updates_wins() {
    let order = [
        update("c", 1, 0, State::Alive),
        update("c", 1, 0, State::Suspect),
        update("c", 1, 0, State::Faulty),
        update("c", 1, 0, State::Left),
        update("c", 1, 1, State::Alive),
        update("c", 2, 0, State::Alive),
    ];
    for (older, newer) in order.iter().zip(&order[1..]) {
        let mut view = knowing(&["b", "c"]);
        if *older != order[0] {
            hear(&mut view, vec![older.clone()], SECOND);
            assert_eq!(view.changes(), from_ref(older));
        }
        hear(&mut view, vec![newer.clone(), older.clone(), newer.clone()], SECOND);
        assert_eq!(view.changes(), from_ref(newer));
    }
}

#[test]
fn a_member_refutes_what_is_said_of_it() {
    let mut view = knowing(&["b"]);
    hear(&mut view, vec![update("a", 1, 0, State::Alive)], SECOND);
    assert_eq!(said(&view, "a"), Some((1, 0, State::Alive)), "there is nothing to refute");
    hear(&mut view, vec![update("a", 1, 0, State::Suspect)], SECOND);
    assert_eq!(said(&view, "a"), Some((1, 1, State::Alive)));
    // It has lost its disk, and others know it from before.
    let you = Some(update("a", 4, 2, State::Alive).status);
    view.receive(Gossip { from: update("b", 1, 0, State::Alive), you, updates: Vec::new() }, SECOND);
    assert_eq!(said(&view, "a"), Some((4, 3, State::Alive)));
    assert_eq!(view.gossip("b").updates[0], view.own());
    view.leave();
    hear(&mut view, vec![update("a", 5, 0, State::Suspect)], SECOND);
    assert_eq!(said(&view, "a"), Some((4, 3, State::Left)), "a member that leaves refutes nothing");
}

#[test]
fn suspected_members_are_faulty_after_the_time_and_then_forgotten() {
    let mut view = knowing(&["b", "c"]);
    let Incarnation { starts, refutations } = view.next_target().unwrap().1;
    view.suspect("c".into(), Incarnation { starts, refutations }, SECOND);
    assert_eq!((said(&view, "c"), view.count()), (Some((1, 0, State::Suspect)), 3));
    // Three members: 3 · 2 periods.
    view.expire(SECOND * 7 - Duration::from_nanos(1));
    assert_eq!(said(&view, "c"), Some((1, 0, State::Suspect)));
    view.expire(SECOND * 7);
    assert_eq!((said(&view, "c"), view.count()), (Some((1, 0, State::Faulty)), 2));
    view.expire(SECOND * 3606);
    assert_eq!(said(&view, "c"), Some((1, 0, State::Faulty)));
    view.expire(SECOND * 3607);
    assert_eq!(said(&view, "c"), None);
    let gone = [State::Faulty, State::Left].map(|state| update("c", 1, 0, state));
    hear(&mut view, gone.to_vec(), SECOND * 3607);
    view.merge(gone.to_vec(), SECOND * 3607);
    assert_eq!(said(&view, "c"), None, "members that still remember it do not bring it back");
}

#[test]
fn a_late_suspicion_does_not_count() {
    let mut view = knowing(&["b", "c"]);
    hear(&mut view, vec![update("c", 1, 1, State::Alive)], SECOND);
    view.suspect("c".into(), Incarnation { starts: 1, refutations: 0 }, SECOND);
    assert_eq!(said(&view, "c"), Some((1, 1, State::Alive)));
}

#[test]
fn members_that_another_gave_up_are_only_suspected() {
    let mut view = knowing(&["b", "c"]);
    view.merge(vec![update("a", 1, 0, State::Faulty), update("c", 1, 0, State::Faulty)], SECOND);
    assert_eq!(said(&view, "c"), Some((1, 0, State::Suspect)));
    assert_eq!(said(&view, "a"), Some((1, 1, State::Alive)));
    view.merge(vec![update("c", 1, 0, State::Left)], SECOND);
    assert_eq!(said(&view, "c"), Some((1, 0, State::Left)));
}

#[test]
fn all_members_are_probed_in_turn_except_those_that_are_gone() {
    let mut view = knowing(&["b", "c", "d", "e"]);
    hear(&mut view, vec![update("c", 1, 0, State::Suspect), update("e", 1, 0, State::Faulty)], SECOND);
    for _ in 0..3 {
        let mut turn: Vec<String> = (0..3).map(|_| view.next_target().unwrap().0).collect();
        turn.sort();
        assert_eq!(turn, ["b", "c", "d"]);
    }
    assert_eq!(membership().next_target(), None);
}

#[test]
fn helpers_are_others() {
    let mut view = knowing(&["b", "c", "d", "e", "f"]);
    hear(&mut view, vec![update("f", 1, 0, State::Left)], SECOND);
    assert_eq!(view.helpers("b"), ["e", "c", "d"]);
    assert_eq!(view.helpers("").len(), 3);
    assert_eq!(knowing(&["b"]).helpers("b"), [""; 0]);
}

#[test]
fn any_member_may_be_reachable_again() {
    let partner = |view: &Membership, seeds: &[&str]| {
        view.sync_partner(&seeds.iter().map(|seed| (*seed).to_owned()).collect::<Vec<_>>())
    };
    assert_eq!(partner(&membership(), &["a"]), None);
    assert_eq!(partner(&membership(), &["a", "b"]).as_deref(), Some("b"));
    for state in [State::Alive, State::Faulty, State::Left] {
        let mut view = knowing(&["b", "c"]);
        hear(&mut view, vec![update("c", 1, 0, state)], SECOND);
        assert_eq!(partner(&view, &["a", "b"]).as_deref(), Some("c"));
    }
}

#[test]
fn an_update_is_sent_a_few_times_and_the_least_sent_first() {
    let mut news = News::new(Bugs::NONE);
    let [b, c, d] = ["b", "c", "d"].map(|member| update(member, 1, 0, State::Alive));
    news.add(&b);
    news.add(&c);
    assert_eq!(news.take(1, 3), from_ref(&b));
    assert_eq!(news.take(1, 3), from_ref(&c));
    news.add(&d);
    assert_eq!(news.take(2, 3), [d.clone(), b.clone()]);
    let newer = update("b", 1, 0, State::Suspect);
    news.add(&newer);
    assert_eq!(news.take(9, 3), [newer.clone(), c.clone(), d.clone()]);
    assert_eq!(news.take(9, 3), [newer.clone(), c, d]);
    assert_eq!(news.take(9, 3), [newer]);
    assert_eq!(news.take(9, 3), []);
}

#[test]
fn limits_grow_with_the_logarithm() {
    let config = Config::default();
    let copies = [1, 2, 3, 4, 7, 8, 64].map(|members| config.copies(members));
    assert_eq!(copies, [3, 6, 6, 9, 9, 12, 21]);
    assert_eq!(config.suspicion_time(8), SECOND * 12);
}

/// Returns the time that a detector still waits after heartbeats with these intervals in milliseconds.
fn patience(rule: Rule, intervals: impl IntoIterator<Item = u64>) -> Duration {
    let mut detector = Detector::new(rule, SECOND, Duration::ZERO, Bugs::NONE);
    let mut now = Duration::ZERO;
    for interval in intervals {
        now += Duration::from_millis(interval);
        detector.heartbeat(now);
    }
    detector.deadline() - now
}

#[test]
fn phi_accrual_learns_how_late_heartbeats_are() {
    let regular = || (0..200).map(|n| if n % 2 == 0 { 900 } else { 1100 });
    // A normally distributed value is 1.28, 2.33 and 3.09 deviations above the mean with a probability of 10, 1 and 0.1 %.
    for (phi, expected) in [(1, 1.128), (2, 1.233), (3, 1.309)] {
        let found = patience(Rule::Phi(phi), regular()).as_secs_f64();
        assert!((found - expected).abs() < 0.004, "{phi}: {found}");
    }
    assert_eq!(patience(Rule::Phi(3), regular().chain([60_000])), patience(Rule::Phi(3), regular()));
    assert!(patience(Rule::Phi(3), regular().chain([5000])) > SECOND * 2, "a lost heartbeat counts");
    assert_eq!(patience(Rule::Timeout(SECOND * 3), regular()), SECOND * 3);
}

#[test]
fn heartbeats_that_a_pause_has_held_up_teach_nothing() {
    let mut detector = Detector::new(Rule::Phi(3), SECOND, Duration::ZERO, Bugs::NONE);
    (1..=10).for_each(|second| detector.heartbeat(second * SECOND));
    let patience = detector.deadline() - 10 * SECOND;
    (0..150).for_each(|_| detector.heartbeat(160 * SECOND));
    assert_eq!(detector.deadline() - 160 * SECOND, patience);
    detector.heartbeat(162 * SECOND);
    assert!(detector.deadline() - 162 * SECOND > patience, "later intervals count again");
}
