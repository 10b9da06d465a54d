//! Each property fails in a history that breaks it.

use std::time::Duration;

use stormglass_base::probe::Ghost as _;

use super::{Ghost, Observation};
use crate::message::{Incarnation, State, Status, Update};

fn update(member: &str, refutations: u32, state: State) -> Update {
    let incarnation = Incarnation { starts: 1, refutations };
    Update { member: member.into(), status: Status { incarnation, state } }
}

fn started(member: &str, starts: u32) -> Observation {
    Observation::Started { member: member.into(), incarnation: Incarnation { starts, refutations: 0 } }
}

fn learned(by: &str, update: Update, second: u64) -> Observation {
    Observation::Learned { by: by.into(), update, clock: Duration::from_secs(second), count: 3 }
}

fn probed(target: &str) -> Observation {
    Observation::Probed { by: "a".into(), target: target.into() }
}

/// Returns the name of the property that the last observation violates; all before it are right.
fn violated(history: Vec<Observation>) -> Option<&'static str> {
    let (mut ghost, last) = (Ghost::default(), history.len() - 1);
    for seen in ["a", "b", "c"].map(|member| started(member, 1)) {
        ghost.observe(seen).unwrap();
    }
    for (index, seen) in history.into_iter().enumerate() {
        let result = ghost.observe(seen);
        if index == last {
            return result.err().map(|violation| violation.clause);
        }
        result.unwrap();
    }
    None
}

#[test]
fn each_property_can_fail() {
    let suspicion = || learned("a", update("b", 0, State::Suspect), 1);
    let faulty = |by: &str, second| learned(by, update("b", 0, State::Faulty), second);
    let refuted = || update("b", 1, State::Alive);
    assert_eq!(violated(vec![learned("a", refuted(), 1)]), Some("W1 members_raise_their_own_incarnation"));
    assert_eq!(violated(vec![learned("b", refuted(), 1), learned("a", refuted(), 1)]), None);

    let old = learned("a", update("b", 0, State::Alive), 2);
    assert_eq!(violated(vec![suspicion(), old]), Some("W2 newer_updates_win"));

    assert_eq!(violated(vec![started("a", 2)]), None);
    assert_eq!(violated(vec![started("a", 1)]), Some("W3 incarnations_outlive_crashes"));
    assert_eq!(violated(vec![Observation::LostDisk("a".into()), started("a", 1)]), None);

    assert_eq!(violated(vec![suspicion(), faulty("a", 6)]), Some("W4 suspects_have_time"));
    assert_eq!(violated(vec![faulty("a", 9)]), Some("W4 suspects_have_time"));
    assert_eq!(violated(vec![suspicion(), faulty("a", 7)]), None);
    assert_eq!(violated(vec![suspicion(), faulty("a", 7), faulty("c", 1)]), None, "it has heard of it");

    let sent = || Observation::Sent { by: "a".into(), updates: vec![update("b", 0, State::Alive)] };
    let heard = || learned("a", update("b", 0, State::Alive), 1);
    let times = |count: usize| std::iter::once(heard()).chain((0..count).map(|_| sent())).collect::<Vec<_>>();
    assert_eq!(violated(times(6)), None);
    assert_eq!(violated(times(7)), Some("W5 updates_are_sent_seldom"));

    let members = |count: u32| (0..count).map(|number| update("b", number, State::Alive)).collect();
    let with = |count| vec![heard(), Observation::Sent { by: "a".into(), updates: members(count) }];
    assert_eq!(violated(with(8)), None);
    assert_eq!(violated(with(9)), Some("W5 updates_are_sent_seldom"));

    let news = |updates| Observation::Sent { by: "a".into(), updates };
    let (first, second) = (update("b", 0, State::Alive), update("c", 0, State::Alive));
    let learned_both = || [first.clone(), second.clone()].map(|update| learned("a", update, 1)).into_iter();
    let history = |last: Vec<Update>| learned_both().chain([news(vec![first.clone()]), news(last)]).collect();
    assert_eq!(violated(history(vec![second.clone()])), None);
    assert_eq!(violated(history(vec![first.clone()])), Some("W8 new_updates_go_first"));

    let others = |probes: usize| {
        let known = ["b", "c"].map(|member| learned("a", update(member, 0, State::Alive), 1));
        known.into_iter().chain((0..probes).map(|_| probed("c"))).collect::<Vec<_>>()
    };
    assert_eq!(violated(others(6)), None);
    assert_eq!(violated(others(7)), Some("W6 all_are_probed_in_turn"));

    let reachable = Observation::Reachable(true);
    assert_eq!(violated(vec![reachable, suspicion()]), Some("W7 reachable_members_are_trusted"));
}

#[test]
fn members_agree_if_each_knows_exactly_the_others() {
    let mut ghost = Ghost::default();
    let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>();
    ghost.observe(started("a", 1)).unwrap();
    ghost.observe(started("b", 1)).unwrap();
    ghost.observe(learned("a", update("a", 0, State::Alive), 0)).unwrap();
    assert!(ghost.knows("a", &names(&["a"]), &[]));
    assert!(!ghost.knows("a", &names(&["a", "b"]), &[]));
    ghost.observe(learned("a", update("b", 0, State::Alive), 1)).unwrap();
    assert!(ghost.knows("a", &names(&["a", "b"]), &[]));
    assert!(!ghost.knows("a", &names(&["a"]), &[]));
    ghost.observe(learned("a", update("b", 0, State::Suspect), 1)).unwrap();
    assert!(!ghost.knows("a", &names(&["a", "b"]), &[]));
    ghost.observe(learned("a", update("b", 0, State::Faulty), 8)).unwrap();
    assert!(ghost.knows("a", &names(&["a"]), &[]));
    assert!(!ghost.knows("a", &names(&["a"]), &names(&["b"])));
    ghost.observe(learned("a", update("b", 0, State::Left), 9)).unwrap();
    assert!(ghost.knows("a", &names(&["a"]), &names(&["b"])));
}
