//! The faults found in omnipaxos 0.2.4.

use hunt::consensus::omnipaxos::agrees;
use stormglass::Stage;

/// A node that has missed entries gets a snapshot of them, and merges it into one of its own decided entries. But `sync_log` raises
/// the decided index first, so it asks its storage for entries that it does not have, gets none, and loses those it had decided.
#[stormglass::story(from = 0, seeds = 500)]
#[should_panic(expected = "a snapshot ")]
async fn loses_decided_entries_when_it_catches_up(stage: Stage) {
    agrees::<true>(stage).await;
}

/// A follower repeats its promise, and the leader answers each copy. An answer to an old copy starts before what the follower has
/// decided since, which fails a debug assertion. Without debug assertions 900 seeds hold: the entries are the same.
#[stormglass::story(from = 2036, seeds = 2000)]
#[should_panic(expected = "would overwrite decided entries")]
async fn a_late_promise_fails_a_debug_assertion(stage: Stage) {
    agrees::<false>(stage).await;
}

mod by_hand {
    use hunt::consensus::omnipaxos::storage::{Disk, Value};
    use hunt::consensus::omnipaxos::{Node, start};
    use omnipaxos::util::LogEntry;

    /// Delivers messages among the first `reachable` nodes, and drops the others.
    fn deliver(nodes: &mut [Node<true>], reachable: u64) {
        for _ in 0..10 {
            let mut messages = Vec::new();
            nodes.iter_mut().for_each(|node| node.take_outgoing_messages(&mut messages));
            for message in
                messages.into_iter().filter(|sent| sent.get_receiver().max(sent.get_sender()) <= reachable)
            {
                nodes[message.get_receiver() as usize - 1].handle_incoming(message);
            }
        }
    }

    #[test]
    fn a_follower_that_missed_the_second_entry_loses_the_first() {
        let mut nodes = [1, 2, 3].map(|id| start(id, 3, 1, Disk::default()));
        nodes[0].try_become_leader();
        deliver(&mut nodes, 3);
        nodes[0].append(Value(1)).unwrap();
        deliver(&mut nodes, 3);
        assert!(matches!(nodes[2].read(0), Some(LogEntry::Decided(Value(1)))));
        nodes[0].append(Value(2)).unwrap();
        deliver(&mut nodes, 2);
        nodes[2].reconnected(1);
        deliver(&mut nodes, 3);
        let Some(LogEntry::Snapshotted(entry)) = nodes[2].read(0) else { panic!("no snapshot was sent") };
        assert_eq!(entry.trimmed_idx, 2);
        assert_eq!(entry.snapshot.0, [2].into(), "the fault is gone");
    }
}
