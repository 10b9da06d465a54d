//! The protocol without a world.

use stormglass_base::storage::journal::Logged;

use super::*;
use crate::bugs::Bugs;
use crate::message::{Decision, Ending, Exec, Executed, Op, Prepare, Tid, Transact, Vote};

fn tid(begun: u64) -> Tid {
    Tid { begun, coordinator: 0, epoch: 1 }
}

fn read(key: &str) -> Op {
    Op::Read { key: key.into() }
}

fn append(key: &str, value: i64) -> Op {
    Op::Append { key: key.into(), value }
}

/// Executes a step at a participant with `boot` 1, and returns the replies.
fn exec(participant: &mut Participant, begun: u64, step: u32, op: Op) -> Vec<((Tid, u32), Executed)> {
    participant.exec(Exec { tid: tid(begun), step, op, oldest: 1 }).replies
}

fn done(begun: u64, step: u32, found: &[i64]) -> ((Tid, u32), Executed) {
    ((tid(begun), step), Executed::Done { boot: 1, found: found.into() })
}

fn refused(begun: u64, step: u32) -> ((Tid, u32), Executed) {
    ((tid(begun), step), Executed::Refused)
}

fn prepare(participant: &mut Participant, begun: u64) -> Vote {
    participant.prepare(Prepare { tid: tid(begun), boot: 1 }).vote
}

/// Returns a participant as it is after a restart, with `boot` 2.
fn restarted(before: &Participant) -> Participant {
    let mut after = Participant::new(2, Bugs::NONE);
    before.snapshot().into_iter().for_each(|record| after.replay(record));
    after
}

#[test]
fn a_younger_transaction_waits_and_an_older_one_takes_the_lock() {
    let mut participant = Participant::new(1, Bugs::NONE);
    assert_eq!(exec(&mut participant, 5, 0, append("x", 50)), [done(5, 0, &[])]);
    assert_eq!(exec(&mut participant, 7, 0, read("x")), []);
    // 5 is aborted, and 7 gets the lock to read as well.
    assert_eq!(exec(&mut participant, 3, 0, read("x")), [done(3, 0, &[]), done(7, 0, &[])]);
    assert_eq!(exec(&mut participant, 5, 1, read("x")), [refused(5, 1)]);
    assert_eq!(exec(&mut participant, 7, 0, read("x")), [done(7, 0, &[])]);
    // An upgrade takes the lock from younger readers only.
    assert_eq!(exec(&mut participant, 7, 1, append("x", 70)), []);
    assert_eq!(exec(&mut participant, 3, 1, append("x", 30)), [refused(7, 1), done(3, 1, &[])]);
    assert_eq!(exec(&mut participant, 3, 2, read("x")), [done(3, 2, &[30])]);
}

#[test]
fn a_promise_outlives_a_restart_and_keeps_its_lock() {
    let mut participant = Participant::new(1, Bugs::NONE);
    _ = exec(&mut participant, 5, 0, read("y"));
    _ = exec(&mut participant, 5, 1, append("x", 50));
    _ = exec(&mut participant, 6, 0, append("z", 60));
    assert_eq!(prepare(&mut participant, 5), Vote::Yes);
    let mut participant = restarted(&participant);
    assert_eq!(participant.in_doubt().collect::<Vec<_>>(), [tid(5)]);
    assert_eq!(prepare(&mut participant, 6), Vote::No, "its step is lost");
    // An older one cannot take the lock, and silence of the coordinator changes nothing.
    assert_eq!(exec(&mut participant, 3, 0, read("x")), []);
    assert_eq!(participant.give_up(tid(5)), Effects::default());
    let effects = participant.decide(tid(5), Decision::Commit);
    let found = Executed::Done { boot: 2, found: vec![50] };
    assert_eq!(effects.replies, [((tid(3), 0), found)]);
    assert_eq!(participant.lists()["x"], [50]);
}

#[test]
fn copies_of_messages_change_nothing() {
    let mut participant = Participant::new(1, Bugs::NONE);
    assert_eq!(exec(&mut participant, 5, 0, append("x", 50)), [done(5, 0, &[])]);
    assert_eq!(exec(&mut participant, 5, 0, append("x", 50)), [done(5, 0, &[])]);
    assert_eq!(prepare(&mut participant, 5), Vote::Yes);
    _ = participant.decide(tid(5), Decision::Commit);
    assert_eq!(exec(&mut participant, 5, 0, append("x", 50)), [refused(5, 0)]);
    assert_eq!(prepare(&mut participant, 5), Vote::Yes);
    assert_eq!(participant.decide(tid(5), Decision::Commit), Effects::default());
    assert_eq!(participant.lists()["x"], [50]);
    // Its coordinator has gone on to transaction 9.
    let oldest = |begun, oldest| Exec { tid: tid(begun), step: 0, op: read("x"), oldest };
    _ = participant.exec(oldest(9, 9));
    assert_eq!(participant.exec(oldest(5, 5)).replies, [refused(5, 0)]);
}

fn request(client: u64, number: u64, epoch: u64) -> Transact {
    Transact { client, number, epoch, ops: Vec::new() }
}

#[test]
fn what_the_log_does_not_mention_is_aborted() {
    let mut coordinator = Coordinator::new(0, Bugs::NONE);
    let Admission::Run(first) = coordinator.admit(&request(7, 1, 1), 100) else { panic!("it is new") };
    let Admission::Run(second) = coordinator.admit(&request(8, 1, 1), 90) else { panic!("it is new") };
    assert!(first < second, "although the clock went back");
    assert_eq!(coordinator.oldest(), first.begun);
    assert_eq!(coordinator.admit(&request(7, 1, 1), 110), Admission::Late);

    assert_eq!(coordinator.inquire(first), None);
    assert!(coordinator.commit(first, [2].into()).is_some());
    assert_eq!(coordinator.inquire(first), None, "the record is not durable yet");
    let ending = coordinator.committed(first, vec![vec![5]]);
    assert_eq!(coordinator.inquire(first), Some(Decision::Commit));
    assert_eq!(coordinator.admit(&request(7, 1, 1), 120), Admission::Known(ending));

    let mut after = Coordinator::new(0, Bugs::NONE);
    coordinator.snapshot().into_iter().for_each(|record| after.replay(record));
    assert_eq!(after.epoch(), 2);
    assert_eq!(after.inquire(first), Some(Decision::Commit));
    assert_eq!(after.inquire(second), Some(Decision::Abort));
    let committed = Ending::Committed { reads: None };
    assert_eq!(after.admit(&request(7, 1, 1), 130), Admission::Known(committed.clone()));
    assert_eq!(after.admit(&request(8, 1, 1), 130), Admission::Known(Ending::Aborted));
    assert_eq!(after.acknowledged(first, 2), Some(CoordinatorRecord::Forgotten { tid: first }));
    assert_eq!(after.admit(&request(7, 1, 1), 140), Admission::Known(committed));
}
