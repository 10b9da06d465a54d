//! Each property fails when it should.

use stormglass_base::probe::Ghost as _;

use super::*;
use crate::message::{Part, Post, Snapshot, SnapshotId, Transfer};
use crate::protocol::HybridTime;

const ID: SnapshotId = SnapshotId { branch: 0, number: 1 };

fn vector(counts: [u64; 2]) -> VectorClock {
    let mut vector = VectorClock::new(2);
    (0..).zip(counts).for_each(|(branch, count)| (0..count).for_each(|_| vector.increment(branch)));
    vector
}

fn event(branch: u32, now: u64, event: Event) -> Observation {
    Observation::Event { branch, now, event }
}

fn time(physical: u64, logical: u64) -> HybridTime {
    HybridTime { physical, logical }
}

/// Branch 0 sends 10 to branch 1.
fn sent(number: u64, counts: [u64; 2], at: u64) -> Observation {
    let transfer = Transfer { number, amount: 10, vector: vector(counts), time: time(at, 0) };
    event(0, at, Event::Sent { to: 1, transfer })
}

fn received(number: u64, counts: [u64; 2], time: HybridTime) -> Observation {
    event(1, 1, Event::Received { from: 0, number, vector: vector(counts), time })
}

fn recorded(branch: u32) -> Observation {
    event(branch, 0, Event::Recorded(ID))
}

/// A complete snapshot with these balances and this channel from branch 0 to 1.
fn completed(balances: [u64; 2], channel: &[(u64, u64)]) -> Observation {
    let part = |balance| Part { balance, vector: vector([0, 0]), channels: Default::default() };
    let mut snapshot: Snapshot = [(0, part(balances[0])), (1, part(balances[1]))].into();
    snapshot.get_mut(&1).unwrap().channels.insert(0, channel.to_vec());
    event(0, 0, Event::Completed(ID, snapshot))
}

fn shown(branch: u32, author: u32, text: &str) -> Observation {
    event(branch, 0, Event::Shown(Post { author, seen: vector([0, 0]), text: text.to_owned() }))
}

/// Returns the property that the last of these observations violates, and the ghost.
fn violated(events: Vec<Observation>) -> (Option<&'static str>, Ghost) {
    let (mut ghost, mut found) = (Ghost::default(), None);
    let opened = [0, 1].map(|branch| Observation::Opened { branch, money: 100 });
    for seen in opened.into_iter().chain(events) {
        assert_eq!(found, None);
        found = ghost.observe(seen).err().map(|violation| violation.clause);
    }
    (found, ghost)
}

#[test]
fn cuts_must_be_consistent_and_complete() {
    let transfer = || vec![sent(1, [1, 0], 5), received(1, [1, 1], time(5, 1))];
    // The sending is in the cut, and the receipt is not.
    let (sends, receives) = (transfer().remove(0), transfer().remove(1));
    let cut = |end| vec![sends.clone(), recorded(0), recorded(1), receives.clone(), end];
    assert_eq!(violated(cut(completed([90, 100], &[(1, 10)]))).0, None);
    assert_eq!(violated(cut(completed([90, 110], &[]))).0, Some("S2 channels_hold_what_was_on_its_way"));
    assert_eq!(violated(cut(completed([90, 101], &[(1, 10)]))).0, Some("S3 money_is_conserved"));
    let effect_alone = vec![recorded(0), sends, receives, recorded(1), completed([100, 110], &[])];
    assert_eq!(violated(effect_alone).0, Some("S1 cuts_are_consistent"));
}

#[test]
fn a_cut_that_existed_at_no_instant_is_counted() {
    let first = || vec![recorded(0), sent(1, [1, 0], 5)];
    let other = |to| {
        event(
            1,
            5,
            Event::Sent {
                to,
                transfer: Transfer { number: 1, amount: 10, vector: vector([0, 1]), time: time(5, 0) },
            },
        )
    };
    let end = || {
        let Observation::Event { event: Event::Completed(id, mut snapshot), .. } = completed([100, 90], &[])
        else {
            unreachable!()
        };
        snapshot.get_mut(&0).unwrap().channels.insert(1, vec![(1, 10)]);
        event(0, 0, Event::Completed(id, snapshot))
    };
    // Branch 0 had sent nothing and branch 1 had: never at the same time.
    let (found, ghost) = violated([first(), vec![other(0), recorded(1), end()]].concat());
    assert_eq!((found, ghost.completed(), ghost.unseen()), (None, 1, 1));
    let (found, ghost) = violated(vec![other(0), recorded(1), recorded(0), sent(1, [1, 0], 5), end()]);
    assert_eq!((found, ghost.completed(), ghost.unseen()), (None, 1, 0));
}

#[test]
fn clocks_must_follow_causes() {
    let vectors = Some("V1 vectors_count_what_happened_before");
    assert_eq!(violated(vec![sent(1, [2, 0], 5)]).0, vectors);
    assert_eq!(violated(vec![sent(1, [1, 0], 5), received(1, [1, 0], time(5, 1))]).0, vectors);
    let times = Some("V2 hybrid_times_follow_causes");
    assert_eq!(violated(vec![sent(1, [1, 0], 5), received(1, [1, 1], time(5, 0))]).0, times);
    assert_eq!(violated(vec![sent(1, [1, 0], 5), received(1, [1, 1], time(6, 0))]).0, times);
    assert_eq!(violated(vec![sent(1, [1, 0], 5), sent(2, [2, 0], 4)]).0, times);
}

#[test]
fn posts_must_follow_their_causes() {
    let posts = Some("V3 posts_follow_their_causes");
    let question = || vec![shown(0, 0, "question"), shown(1, 0, "question"), shown(1, 1, "answer")];
    assert_eq!(violated([question(), vec![shown(0, 1, "answer")]].concat()).0, None);
    assert_eq!(violated([question(), vec![shown(2, 1, "answer")]].concat()).0, posts);
    assert_eq!(violated([question(), vec![shown(1, 0, "question")]].concat()).0, posts);
}
