//! raft-rs over datagrams, with snapshots, transfers of leadership and reads, and with one further feature at a time.

pub mod storage;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use protobuf::Message as _;
use raft::prelude::*;
use raft::{SnapshotStatus, StateRole};
use stormglass::Stage;
use stormglass::sim::net::UdpSocket;
use stormglass::sim::rand::below;
use stormglass::sim::time::{Instant, sleep, timeout_at};

use self::storage::Disk;
use super::{Progress, TICK, address, name};
use crate::{Result, millis};

pub type Node = RawNode<Disk>;

#[derive(Clone, Copy, PartialEq)]
pub enum Feature {
    None,
    /// `Config::batch_append`.
    Batches,
    /// Voters become learners and back, also several at once.
    Membership,
    /// `RawNode::request_snapshot`.
    SnapshotRequests,
    /// `Config::priority`.
    Priorities,
}

pub fn start(config: &Config, disk: Disk) -> Node {
    let config = Config { applied: disk.0.borrow().applied, ..config.clone() };
    Node::new(&config, disk.clone(), &slog::Logger::root(slog::Discard, slog::o!()))
        .expect("a valid configuration")
}

struct Cluster {
    size: u64,
    feature: Feature,
    progress: Progress,
    /// The entries that some node has applied.
    applied: RefCell<Vec<Entry>>,
    leaders: RefCell<BTreeMap<u64, u64>>,
}

/// Runs a raft-rs cluster under faults. Checks that each term has at most one leader, that all nodes apply the same entries, that
/// no read is stale, and that the cluster recovers.
pub async fn agrees(stage: Stage, feature: Feature) {
    let options = stage.world().stream("options");
    let size = 3 + 2 * options.below(2);
    let config = Config {
        election_tick: 10,
        heartbeat_tick: 3,
        pre_vote: options.below(2) == 0,
        check_quorum: options.below(2) == 0,
        skip_bcast_commit: options.below(2) == 0,
        max_size_per_msg: options.below(3) * 100,
        max_inflight_msgs: 2 << options.below(6),
        batch_append: feature == Feature::Batches,
        ..Config::default()
    };
    let (progress, applied, leaders) = Default::default();
    let cluster = Rc::new(Cluster { size, feature, progress, applied, leaders });
    let node = |id| {
        let (cluster, disk) = (cluster.clone(), Disk::new(ConfState::from((1..=size, []))));
        let priority = if feature == Feature::Priorities { options.below(3) as i64 } else { 0 };
        let config = Config { id, priority, ..config.clone() };
        stage.world().node(&name(id), move || cluster.clone().serve(start(&config, disk.clone())))
    };
    let nodes: Vec<_> = (1..=size).map(node).collect();
    cluster.progress.survives_storm(&stage, &nodes).await;
}

impl Cluster {
    async fn serve(self: Rc<Self>, mut node: Node) -> Result {
        let socket = UdpSocket::bind("0.0.0.0:7000").await?;
        let (mut buffer, mut tick) = (vec![0; 1 << 16], Instant::now() + TICK);
        loop {
            if let Ok(datagram) = timeout_at(tick, socket.recv_from(&mut buffer)).await {
                _ = node.step(Message::parse_from_bytes(&buffer[..datagram?.0])?);
            } else {
                tick = Instant::now() + TICK;
                node.tick();
                self.act(&mut node);
            }
            if node.raft.state == StateRole::Leader {
                let leader = *self.leaders.borrow_mut().entry(node.raft.term).or_insert(node.raft.id);
                assert_eq!(leader, node.raft.id, "a term has two leaders");
            }
            // Several inputs may share a `Ready`.
            if below(3) > 0 && node.has_ready() {
                self.handle_ready(&mut node, &socket).await?;
            }
        }
    }

    /// Does what an application may do at any time. Each request may be refused.
    fn act(&self, node: &mut Node) {
        let any_node = || 1 + below(self.size);
        match below(100) {
            0..12 => _ = node.propose(Vec::new(), self.progress.next_value().to_be_bytes().to_vec()),
            12..18 => {
                let least = self.applied.borrow().len() as u64;
                node.read_index([least, self.progress.next_value()].map(u64::to_be_bytes).concat());
            }
            18 => node.store().0.borrow_mut().compact(),
            // A leader that is no voter any more stays until the application replaces it.
            _ if node.raft.state == StateRole::Leader && !node.raft.promotable() => {
                node.transfer_leader(any_node())
            }
            _ if self.progress.is_calm.get() => {}
            19 if below(3) == 0 => node.transfer_leader(any_node()),
            20 if self.feature == Feature::SnapshotRequests => _ = node.request_snapshot(),
            20..23 if self.feature == Feature::Membership => {
                let mut change = ConfChangeV2::default();
                for _ in 0..=below(2) {
                    let kinds =
                        [ConfChangeType::AddNode, ConfChangeType::AddNode, ConfChangeType::AddLearnerNode];
                    let (change_type, node_id) = (kinds[below(3) as usize], any_node());
                    change.changes.push(ConfChangeSingle { change_type, node_id, ..Default::default() });
                }
                _ = node.propose_conf_change(Vec::new(), change);
            }
            _ => {}
        }
    }

    async fn handle_ready(&self, node: &mut Node, socket: &UdpSocket) -> Result {
        let (disk, mut ready) = (node.store().clone(), node.ready());
        let mut snapshots = send(socket, ready.take_messages()).await?;
        if ready.must_sync() {
            sleep(millis(1)).await;
        }
        if !ready.snapshot().is_empty() {
            disk.0.borrow_mut().install(ready.snapshot());
        }
        disk.0.borrow_mut().append(ready.entries());
        if let Some(hard) = ready.hs() {
            disk.0.borrow_mut().hard = hard.clone();
        }
        for read in ready.take_read_states() {
            let least = u64::from_be_bytes(read.request_ctx[..8].try_into()?);
            assert!(read.index >= least, "a read is stale: index {} after {least} was applied", read.index);
        }
        self.apply(node, ready.take_committed_entries())?;
        snapshots.extend(send(socket, ready.take_persisted_messages()).await?);
        let mut rest = node.advance(ready);
        if let Some(commit) = rest.commit_index() {
            disk.0.borrow_mut().hard.commit = commit;
        }
        snapshots.extend(send(socket, rest.take_messages()).await?);
        self.apply(node, rest.take_committed_entries())?;
        node.advance_apply();
        snapshots.into_iter().for_each(|to| node.report_snapshot(to, SnapshotStatus::Finish));
        Ok(())
    }

    fn apply(&self, node: &mut Node, entries: Vec<Entry>) -> Result {
        let (disk, mut applied) = (node.store().clone(), self.applied.borrow_mut());
        for entry in entries {
            assert_eq!(entry.index, disk.0.borrow().applied + 1, "entries are applied out of order");
            disk.0.borrow_mut().applied = entry.index;
            if entry.index > applied.len() as u64 {
                applied.push(entry.clone());
            }
            assert_eq!(entry, applied[entry.index as usize - 1], "two entries are applied at one index");
            if entry.entry_type == EntryType::EntryConfChangeV2 {
                // All nodes refuse the same changes, such as one that leaves no voter.
                if let Ok(members) = node.apply_conf_change(&ConfChangeV2::parse_from_bytes(&entry.data)?) {
                    disk.0.borrow_mut().members = members;
                }
            } else if let Ok(value) = entry.data[..].try_into() {
                self.progress.note(node.raft.id, u64::from_be_bytes(value));
            }
        }
        Ok(())
    }
}

/// Sends the messages. Returns the ids of the nodes to which a snapshot was sent.
async fn send(socket: &UdpSocket, messages: Vec<Message>) -> Result<Vec<u64>> {
    for message in &messages {
        socket.send_to(&message.write_to_bytes()?, address(message.to)).await?;
    }
    Ok(messages.iter().filter(|message| message.has_snapshot()).map(|message| message.to).collect())
}
