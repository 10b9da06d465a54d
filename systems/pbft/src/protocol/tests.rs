use std::collections::VecDeque;

use stormglass_base::storage::journal::Logged;

use super::*;
use crate::message::{Change, Order, Phase, Prepared};

/// Four replicas that receive each other's messages at once, except those that `is_lost`.
struct Group {
    replicas: Vec<Replica>,
    keys: Vec<SecretKey>,
    timestamp: u64,
}

impl Group {
    fn new() -> Group {
        let keys: Vec<SecretKey> = (0..4).map(SecretKey::simulated).collect();
        let settings = Settings { checkpoint_every: 4, ..Settings::new(keys.iter().map(SecretKey::public)) };
        let replicas =
            (0..4).map(|id| Replica::new(id, keys[id as usize].clone(), settings.clone())).collect();
        Group { replicas, keys, timestamp: 0 }
    }

    /// Delivers all messages, and those that they lead to.
    fn deliver(&mut self, is_lost: impl Fn(u32, u32, &Message) -> bool) {
        let mut queue = VecDeque::new();
        loop {
            for replica in &mut self.replicas {
                let from = replica.id;
                queue.extend(replica.effects.messages.drain(..).map(|(to, message)| (from, to, message)));
            }
            let Some((from, to, message)) = queue.pop_front() else { return };
            if !is_lost(from, to, &message) {
                self.replicas[to as usize].receive(message);
            }
        }
    }

    /// Sends a request that appends `value` to all replicas.
    fn append(&mut self, value: &str, is_lost: impl Fn(u32, u32, &Message) -> bool) {
        self.timestamp += 1;
        let client = SecretKey::simulated(9);
        let change = Some(Change::Append(value.to_owned()));
        let order = Order { client: client.public(), timestamp: self.timestamp, key: "a".to_owned(), change };
        let request = Request { signature: client.sign(&order), order };
        self.replicas.iter_mut().for_each(|replica| replica.receive(Message::Request(request.clone())));
        self.deliver(is_lost);
    }

    fn tick(&mut self, times: u32, is_lost: impl Fn(u32, u32, &Message) -> bool) {
        for _ in 0..times {
            self.replicas.iter_mut().for_each(Replica::tick);
            self.deliver(&is_lost);
        }
    }

    /// Returns the object at each replica.
    fn values(&self) -> Vec<String> {
        let value = |replica: &Replica| replica.state.objects.get("a").cloned().unwrap_or_default();
        self.replicas.iter().map(value).collect()
    }
}

/// A network that loses nothing.
fn reliable(_: u32, _: u32, _: &Message) -> bool {
    false
}

fn is_vote(message: &Message, phase: Phase) -> bool {
    matches!(message, Message::Vote(vote) if vote.value.phase == phase)
}

#[test]
fn requests_are_executed_in_one_order_and_then_discarded() {
    let mut group = Group::new();
    for value in ["a", "b", "c", "d", "e"] {
        group.append(value, reliable);
    }
    assert_eq!(group.values(), ["abcde"; 4]);
    for replica in &group.replicas {
        assert_eq!((replica.stable.seq, replica.executed), (4, 5));
        assert_eq!(replica.log.keys().copied().collect::<Vec<_>>(), [5]);
    }
}

#[test]
fn a_view_change_keeps_what_one_replica_has_executed() {
    let mut group = Group::new();
    group.append("a", |_, to, message| is_vote(message, Phase::Commit) && to != 3);
    assert_eq!(group.values(), ["", "", "", "a"]);
    // The primary is cut off, and the last replica keeps to itself what it has executed.
    let is_lost = |from: u32, to: u32, message: &Message| {
        from == 0 || to == 0 || matches!(message, Message::Committed(..) | Message::Status(_))
    };
    group.tick(15, is_lost);
    assert_eq!(group.values(), ["", "a", "a", "a"]);
    assert_eq!(group.replicas[1].view(), (1, true));
    group.tick(15, reliable);
    assert_eq!(group.values(), ["a"; 4]);
}

#[test]
fn two_primaries_that_fail_are_replaced_one_after_the_other() {
    let mut group = Group::new();
    let is_silent = |from: u32, _: u32, message: &Message| {
        from == 0 || (from == 1 && matches!(message, Message::NewView(_)))
    };
    group.append("a", is_silent);
    group.tick(50, is_silent);
    assert_eq!(group.values()[1..], ["a"; 3]);
    assert_eq!(group.replicas[2].view(), (2, true));
}

#[test]
fn a_replica_that_was_cut_off_gets_what_it_lacks() {
    for count in [1, 4, 6] {
        let mut group = Group::new();
        (0..count).for_each(|_| group.append("a", |from, to, _| from == 3 || to == 3));
        assert_eq!(group.values()[3], "");
        group.tick(31, reliable);
        assert_eq!(group.values(), vec!["a".repeat(count); 4]);
        assert_eq!(group.replicas[3].stable.seq, count as u64 / 4 * 4);
    }
}

#[test]
fn a_restarted_replica_keeps_its_word() {
    let mut group = Group::new();
    (0..5).for_each(|_| group.append("a", reliable));
    group.append("b", |_, _, message| is_vote(message, Phase::Commit));
    group.append("c", |_, _, message| is_vote(message, Phase::Prepare));
    let old = &group.replicas[2];
    let mut new = Replica::new(2, group.keys[2].clone(), old.settings.clone());
    old.snapshot().into_iter().for_each(|record| new.replay(record));
    let proposals = |replica: &Replica| -> Vec<_> {
        replica.log.values().map(|slot| slot.proposal.as_ref().map(|(vote, _)| vote.value)).collect()
    };
    let prepared = |replica: &Replica| -> Vec<Option<Prepared>> {
        replica.log.values().map(|slot| slot.prepared.clone()).collect()
    };
    assert_eq!((new.stable.seq, new.executed), (4, 4));
    assert_eq!((proposals(&new), prepared(&new)), (proposals(old), prepared(old)));
    assert_eq!(proposals(&new).len(), 3);
    // All restart: together they still know everything.
    for replica in &mut group.replicas {
        let mut new = Replica::new(replica.id, replica.key.clone(), replica.settings.clone());
        replica.snapshot().into_iter().for_each(|record| new.replay(record));
        *replica = new;
    }
    group.tick(31, reliable);
    assert_eq!(group.values(), ["aaaaabc"; 4]);
}

#[test]
fn votes_in_the_name_of_others_do_not_count() {
    let mut group = Group::new();
    group.append("a", |from, _, _| from != 0);
    let vote = Vote { phase: Phase::Prepare, ..group.replicas[1].log[&1].votes[&(Phase::Prepare, 1)].value };
    for by in 2..4 {
        let forged = Signed { by, ..Signed::new(0, &group.keys[0], vote) };
        group.replicas[1].receive(Message::Vote(forged));
    }
    assert_eq!(group.replicas[1].log[&1].prepared, None);
    for by in 2..4 {
        group.replicas[1].receive(Message::Vote(Signed::new(by, &group.keys[by as usize], vote)));
    }
    assert!(group.replicas[1].log[&1].prepared.is_some());
}

#[test]
fn a_new_view_repeats_what_was_prepared_last() {
    let group = Group::new();
    let key = &group.keys[0];
    let prepared = |view, count| {
        let order = Order { client: key.public(), timestamp: 1, key: "a".to_owned(), change: None };
        let batch = vec![Request { signature: key.sign(&order), order }; count];
        let vote = Vote { phase: Phase::PrePrepare, view, seq: 2, digest: Digest::of(&batch) };
        Prepared { pre_prepare: Signed::new(0, key, vote), prepares: Vec::new(), batch }
    };
    let change = |view, count| {
        let prepared = vec![prepared(view, count)];
        Signed::new(0, key, ViewChange { view: 9, stable: Vec::new(), prepared })
    };
    for changes in [[change(3, 1), change(5, 2)], [change(5, 2), change(3, 1)]] {
        let (first, proposals) = group.replicas[0].proposals(&changes);
        let counts: Vec<_> = proposals.iter().map(|(seq, (_, batch))| (*seq, batch.len())).collect();
        assert_eq!((first, counts), (0, vec![(1, 0), (2, 2)]), "nothing was prepared as number 1");
    }
}

#[test]
fn a_new_primary_cannot_use_the_numbers_before_its_checkpoint_again() {
    let mut group = Group::new();
    (0..3).for_each(|_| group.append("a", reliable));
    // The last replica misses batch 4, and only the liar, replica 1, has the proof of the checkpoint after it.
    group
        .append("b", |from, to, message| to == 3 || (from == 1 && matches!(message, Message::Checkpoint(_))));
    let stable: Vec<u64> = group.replicas.iter().map(|replica| replica.stable.seq).collect();
    assert_eq!(stable, [0, 4, 0, 0]);
    group.replicas.iter_mut().for_each(|replica| replica.leave(1, true));
    group.deliver(reliable);
    assert!(group.replicas.iter().all(|replica| replica.view() == (1, true)));

    let mut is_accepted = |seq| {
        let vote = Vote { phase: Phase::PrePrepare, view: 1, seq, digest: Digest::of(&Batch::new()) };
        let behind = &mut group.replicas[3];
        behind.receive(Message::PrePrepare(Signed::new(1, &group.keys[1], vote), Batch::new()));
        behind.effects.messages.drain(..).any(|(_, message)| is_vote(&message, Phase::Prepare))
    };
    assert_eq!([is_accepted(4), is_accepted(5)], [false, true]);
}

#[test]
fn a_status_may_have_any_numbers() {
    let replica = &mut Group::new().replicas[0];
    let (view, stable, executed) = (u64::MAX, u64::MAX, u64::MAX);
    replica.receive(Message::Status(Status { from: 1, view, is_active: true, stable, executed }));
    assert_eq!(replica.effects.messages, []);
}

#[test]
fn a_false_checkpoint_keeps_no_replica_at_its_watermark() {
    let mut group = Group::new();
    for seq in [4, 8] {
        let lie = Signed::new(1, &group.keys[1], Checkpoint { seq, digest: Digest::default() });
        group.replicas[3].receive(Message::Checkpoint(lie));
    }
    // As if the first replica had got the state from another one, and not voted itself.
    let is_lost = |_, _, message: &Message| matches!(message, Message::Checkpoint(vote) if vote.by == 0);
    (0..9).for_each(|_| group.append("a", is_lost));
    assert_eq!((group.replicas[3].stable.seq, group.replicas[3].executed), (0, 8));
    group.tick(10, is_lost);
    assert_eq!(group.values(), vec!["a".repeat(9); 4]);
}
