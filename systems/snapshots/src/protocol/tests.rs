//! The clocks, and branches that exchange messages without a network.

use std::collections::{BTreeMap, VecDeque};

use super::*;
use crate::bugs::Bugs;
use crate::message::{Message, Send, Write, WriteId};

#[test]
fn vector_clocks_have_the_events_of_both_after_a_message() {
    let (mut first, mut second) = (VectorClock::new(2), VectorClock::new(2));
    first.increment(0);
    second.increment(1);
    let mut later = second.clone();
    later.merge(&first);
    assert_eq!(later.counts().collect::<Vec<_>>(), [(0, 1), (1, 1)]);
}

#[test]
fn hybrid_clocks_count_while_the_physical_one_is_behind() {
    let mut clock = HybridClock::new(Bugs::NONE);
    let time = |physical, logical| HybridTime { physical, logical };
    assert_eq!(clock.tick(10), time(10, 0));
    assert_eq!(clock.tick(10), time(10, 1));
    assert_eq!(clock.tick(7), time(10, 2));
    assert_eq!(clock.receive(time(12, 5), 11), time(12, 6));
    assert_eq!(clock.receive(time(12, 2), 11), time(12, 7));
    assert_eq!(clock.receive(time(12, 9), 13), time(13, 0));
}

/// Branches whose channels keep the order of messages.
struct Bank {
    branches: Vec<Branch>,
    channels: BTreeMap<(u32, u32), VecDeque<Message>>,
}

impl Bank {
    fn new() -> Bank {
        let config = |branch| Config { branch, branches: 3, opening: 100, bugs: Bugs::NONE };
        Bank {
            branches: (0..3).map(|branch| Branch::new(config(branch))).collect(),
            channels: BTreeMap::new(),
        }
    }

    fn collect(&mut self) {
        for (from, branch) in (0..).zip(&mut self.branches) {
            for (to, message) in branch.take_messages() {
                self.channels.entry((from, to)).or_default().push_back(message);
            }
        }
    }

    fn deliver(&mut self, from: u32, to: u32) {
        let message = self.channels.get_mut(&(from, to)).and_then(VecDeque::pop_front).unwrap();
        self.branches[to as usize].receive(from, message, 0);
        self.collect();
    }

    fn deliver_all(&mut self) {
        while let Some((from, to)) =
            self.channels.iter().find(|(_, messages)| !messages.is_empty()).map(|(ends, _)| *ends)
        {
            self.deliver(from, to);
        }
    }

    fn send(&mut self, from: usize, to: u32, amount: u64, number: u64) -> Option<bool> {
        let sent = self.branches[from].send(Send { id: WriteId { session: 1, number }, to, amount }, 0);
        self.collect();
        sent
    }
}

#[test]
fn snapshots_have_the_money_on_its_way_once() {
    let mut bank = Bank::new();
    assert_eq!(bank.send(1, 0, 30, 1), Some(true));
    let first = bank.branches[0].begin(WriteId { session: 2, number: 1 }).unwrap();
    let second = bank.branches[2].begin(WriteId { session: 3, number: 1 }).unwrap();
    bank.collect();
    // The money arrives after branch 0 has recorded its state, and before the marker of branch 1.
    bank.deliver(1, 0);
    assert_eq!(bank.branches[0].balance(), 130);
    assert_eq!(bank.send(0, 2, 120, 1), Some(true));
    bank.deliver_all();
    for (branch, id) in [(0, first), (2, second)] {
        let snapshot = bank.branches[branch].snapshot(id).unwrap();
        assert_eq!(snapshot.values().map(|part| part.total()).sum::<u64>(), 300, "{snapshot:?}");
    }
    let snapshot = bank.branches[0].snapshot(first).unwrap();
    assert_eq!((snapshot[&0].balance, &snapshot[&0].channels[&1]), (100, &vec![(1, 30)]));

    let next = bank.branches[0].begin(WriteId { session: 2, number: 2 }).unwrap();
    assert_eq!(bank.branches[0].snapshot(first), None, "its client has it");
    bank.collect();
    bank.deliver_all();
    assert!(bank.branches[0].snapshot(next).is_some());
}

#[test]
fn repeated_requests_are_executed_once() {
    let mut bank = Bank::new();
    assert_eq!([bank.send(0, 1, 60, 1), bank.send(0, 1, 60, 1)], [Some(true); 2]);
    assert_eq!(bank.branches[0].balance(), 40);
    assert_eq!(bank.send(0, 1, 41, 2), Some(false));
    assert_eq!(bank.send(0, 0, 1, 3), Some(false), "the sender itself");
    assert_eq!(bank.send(0, 3, 1, 4), Some(false), "no such branch");
    assert_eq!(bank.send(0, 1, 40, 5), Some(true));
    assert_eq!(bank.send(0, 1, 60, 1), None, "no client waits for this");
    let write = |number| Write { id: WriteId { session: 9, number }, text: "text".into() };
    assert!(bank.branches[0].write(write(1)) && bank.branches[0].write(write(1)));
    assert_eq!(bank.branches[0].posts().len(), 1);
}

#[test]
fn an_answer_waits_for_its_question() {
    let mut bank = Bank::new();
    let write = |text: &str| Write { id: WriteId { session: 1, number: 1 }, text: text.into() };
    bank.branches[0].write(write("question"));
    bank.collect();
    bank.deliver(0, 1);
    bank.branches[1].write(write("answer"));
    bank.collect();
    bank.deliver(1, 2);
    assert!(bank.branches[2].posts().is_empty());
    bank.deliver(0, 2);
    let texts: Vec<&str> = bank.branches[2].posts().iter().map(|post| post.text.as_str()).collect();
    assert_eq!(texts, ["question", "answer"]);
}
