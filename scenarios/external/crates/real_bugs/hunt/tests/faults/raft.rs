//! The faults found in raft 0.7.0 (raft-rs).

use hunt::consensus::raft::{Feature, agrees};
use stormglass::Stage;

/// With `batch_append`, the leader adds entries to a waiting `MsgAppend` that has none, without checking that they follow its index.
/// The follower counts them from that index, and acknowledges or commits entries that it does not have.
#[stormglass::story(from = 15, seeds = 500)]
#[should_panic(expected = "is out of range")]
async fn batches_entries_at_a_wrong_index(stage: Stage) {
    agrees(stage, Feature::Batches).await;
}

/// With `pre_vote`, a node that is still in term 0 rejects a candidate of lower priority, and panics because its answer has term 0.
/// This is issue 511 of raft-rs.
#[stormglass::story(from = 0, seeds = 500)]
#[should_panic(expected = "term should be set when sending MsgRequestPreVoteResponse")]
async fn panics_when_it_rejects_a_first_candidate(stage: Stage) {
    agrees(stage, Feature::Priorities).await;
}

/// A leader answers reads without asking anyone if there is only one voter, also if it has become a learner and that voter is another
/// node. It still does so after the voter has elected itself and committed more.
#[stormglass::story(from = 87, seeds = 2000)]
#[should_panic(expected = "a read is stale")]
async fn a_demoted_leader_serves_stale_reads(stage: Stage) {
    agrees(stage, Feature::Membership).await;
}

/// While a follower waits for a snapshot that it has requested, it installs any that is not behind its commit index, also a late one
/// that answers an earlier request. That removes entries which it has acknowledged.
#[stormglass::story(from = 89, seeds = 2000)]
#[should_panic(expected = "is out of range")]
async fn a_late_snapshot_removes_acknowledged_entries(stage: Stage) {
    agrees(stage, Feature::SnapshotRequests).await;
}

mod by_hand {
    use hunt::consensus::raft::storage::Disk;
    use hunt::consensus::raft::{Node, start};
    use raft::prelude::{ConfChange, ConfChangeType, ConfState, Config, Message};

    /// Stores what a node has to store, and returns its messages.
    fn messages(node: &mut Node) -> Vec<Message> {
        let mut ready = node.ready();
        if !ready.snapshot().is_empty() {
            node.store().0.borrow_mut().install(ready.snapshot());
        }
        node.store().0.borrow_mut().append(ready.entries());
        [ready.take_messages(), ready.take_persisted_messages(), node.advance(ready).take_messages()].concat()
    }

    fn deliver(nodes: &mut [Node], from: usize) {
        for message in messages(&mut nodes[from]) {
            nodes[message.to as usize - 1].step(message).unwrap();
        }
    }

    fn settle(nodes: &mut [Node]) {
        (0..5 * nodes.len()).for_each(|turn| deliver(nodes, turn % nodes.len()));
    }

    /// Returns nodes of which the first is the leader, and has committed its first entry.
    fn cluster(size: u64, batch_append: bool) -> Vec<Node> {
        let config = |id| Config { id, batch_append, max_size_per_msg: 1000, ..Config::default() };
        let node = |id| start(&config(id), Disk::new(ConfState::from((1..=size, []))));
        let mut nodes: Vec<_> = (1..=size).map(node).collect();
        nodes[0].campaign().unwrap();
        settle(&mut nodes);
        nodes
    }

    #[test]
    fn a_learner_answers_a_read_on_its_own() {
        let mut nodes = cluster(2, false);
        let change =
            ConfChange { change_type: ConfChangeType::AddLearnerNode, node_id: 1, ..Default::default() };
        nodes[0].propose_conf_change(Vec::new(), change.clone()).unwrap();
        settle(&mut nodes);
        for node in &mut nodes {
            node.apply_conf_change(&change).unwrap();
        }
        // From here on no message arrives.
        nodes[1].campaign().unwrap();
        messages(&mut nodes[1]);
        assert_eq!(nodes[1].raft.raft_log.committed, 3);
        nodes[0].read_index(b"read".to_vec());
        let indexes: Vec<_> = nodes[0].ready().read_states().iter().map(|read| read.index).collect();
        assert_eq!(indexes, [2], "the fault is gone");
    }

    #[test]
    fn a_repeated_snapshot_removes_a_committed_entry() {
        let mut nodes = cluster(2, false);
        nodes[0].store().0.borrow_mut().applied = 1;
        nodes[1].request_snapshot().unwrap();
        deliver(&mut nodes, 1);
        let snapshot = messages(&mut nodes[0]).into_iter().find(Message::has_snapshot).unwrap();
        nodes[1].step(snapshot.clone()).unwrap();
        nodes[0].report_snapshot(2, raft::SnapshotStatus::Finish);
        nodes[0].ping();
        settle(&mut nodes);
        nodes[0].propose(Vec::new(), b"second".to_vec()).unwrap();
        deliver(&mut nodes, 0);
        deliver(&mut nodes, 1);
        assert_eq!(nodes[0].raft.raft_log.committed, 2);
        nodes[1].request_snapshot().unwrap();
        nodes[1].step(snapshot).unwrap();
        assert_eq!(nodes[1].raft.raft_log.last_index(), 1, "the fault is gone");
    }

    #[test]
    fn a_follower_acknowledges_an_entry_that_does_not_exist() {
        let mut nodes = cluster(3, true);
        nodes[0].propose(Vec::new(), b"second".to_vec()).unwrap();
        deliver(&mut nodes, 0);
        // The answer of node 2 is lost. That of node 3 commits the entry, which an empty `MsgAppend` is to announce.
        messages(&mut nodes[1]);
        deliver(&mut nodes, 2);
        nodes[0].report_unreachable(2);
        nodes[0].propose(Vec::new(), b"third".to_vec()).unwrap();
        deliver(&mut nodes, 0);
        let answer = messages(&mut nodes[1]).remove(0);
        assert!(!answer.reject);
        assert_eq!(nodes[1].raft.raft_log.last_index(), 3);
        assert_eq!(answer.index, 4, "the fault is gone");
    }
}
