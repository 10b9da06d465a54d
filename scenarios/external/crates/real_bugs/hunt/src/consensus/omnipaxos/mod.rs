//! OmniPaxos on the links that its paper assumes: sessions that keep the order of messages, and that may break.

pub mod storage;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use omnipaxos::messages::Message;
use omnipaxos::util::LogEntry;
use omnipaxos::{ClusterConfig, OmniPaxos, ServerConfig};
use serde::{Deserialize, Serialize};
use stormglass::Stage;
use stormglass::sim::net::UdpSocket;
use stormglass::sim::rand::below;
use stormglass::sim::time::{Instant, timeout_at};

use self::storage::{Disk, Value};
use super::{Progress, TICK, address, name};

pub type Node<const SNAPSHOTS: bool> = OmniPaxos<Value<SNAPSHOTS>, Disk<SNAPSHOTS>>;

/// Starts node `id` of `size`.
pub fn start<const SNAPSHOTS: bool>(
    id: u64,
    size: u64,
    batch_size: usize,
    disk: Disk<SNAPSHOTS>,
) -> Node<SNAPSHOTS> {
    let cluster = ClusterConfig { configuration_id: 1, nodes: (1..=size).collect(), flexible_quorum: None };
    let server = ServerConfig {
        pid: id,
        election_tick_timeout: 5,
        resend_message_tick_timeout: 10,
        flush_batch_tick_timeout: 3,
        buffer_size: 16,
        batch_size,
        ..ServerConfig::default()
    };
    cluster.build_for_server(server, disk).expect("the configuration is valid")
}

struct Cluster {
    size: u64,
    batch_size: usize,
    progress: Progress,
    decided: RefCell<Vec<u64>>,
    /// The number of packets from one node to another.
    sent: RefCell<BTreeMap<[u64; 2], u64>>,
}

#[derive(Serialize, Deserialize)]
struct Packet<const SNAPSHOTS: bool> {
    message: Message<Value<SNAPSHOTS>>,
    number: u64,
}

/// Claims that all nodes decide the same values, that a snapshot has those before its index, and that the cluster recovers.
pub async fn agrees<const SNAPSHOTS: bool>(stage: Stage) {
    let options = stage.world().stream("options");
    let cluster = Rc::new(Cluster {
        size: 3 + 2 * options.below(2),
        batch_size: 1 + 2 * options.below(2) as usize,
        progress: Progress::default(),
        decided: RefCell::default(),
        sent: RefCell::default(),
    });
    let node = |id| {
        let (cluster, disk) = (cluster.clone(), Disk::<SNAPSHOTS>::default());
        stage.world().node(&name(id), move || cluster.clone().serve(id, disk.clone()))
    };
    let nodes: Vec<_> = (1..=cluster.size).map(node).collect();
    cluster.progress.survives_storm(&stage, &nodes).await;
}

impl Cluster {
    async fn serve<const SNAPSHOTS: bool>(
        self: Rc<Self>,
        id: u64,
        disk: Disk<SNAPSHOTS>,
    ) -> std::io::Result<()> {
        let socket = UdpSocket::bind("0.0.0.0:7000").await?;
        let mut node = start(id, self.size, self.batch_size, disk);
        let (mut buffer, mut received, mut checked) = (vec![0; 1 << 16], BTreeMap::new(), 0);
        let mut tick = Instant::now() + TICK;
        loop {
            if let Ok(datagram) = timeout_at(tick, socket.recv_from(&mut buffer)).await {
                let Packet { message, number } = serde_json::from_slice(&buffer[..datagram?.0])?;
                let last = received.entry(message.get_sender()).or_insert(0);
                // A packet that was overtaken is lost, and a loss ends the session.
                if number > *last + 1 {
                    node.reconnected(message.get_sender());
                }
                if number > *last {
                    *last = number;
                    node.handle_incoming(message);
                }
            } else {
                tick = Instant::now() + TICK;
                node.tick();
                match below(40) {
                    0..5 => node.append(Value(self.progress.next_value())).expect("nothing is reconfigured"),
                    5 if SNAPSHOTS => _ = node.snapshot(None, below(2) == 0),
                    _ => {}
                }
            }
            self.check(&node, &mut checked);
            let mut messages = Vec::new();
            node.take_outgoing_messages(&mut messages);
            for message in messages {
                let to = message.get_receiver();
                let number =
                    *self.sent.borrow_mut().entry([id, to]).and_modify(|sent| *sent += 1).or_insert(1);
                socket.send_to(&serde_json::to_vec(&Packet { message, number })?, address(to)).await?;
            }
        }
    }

    /// Compares what a node has decided from `index` on with what the others have.
    fn check<const SNAPSHOTS: bool>(&self, node: &Node<SNAPSHOTS>, index: &mut usize) {
        let mut decided = self.decided.borrow_mut();
        for entry in node.read_decided_suffix(*index).unwrap_or_default() {
            match entry {
                LogEntry::Decided(Value(value)) => {
                    if *index == decided.len() {
                        decided.push(value);
                    }
                    assert_eq!(value, decided[*index], "two values are decided at one index");
                    *index += 1;
                }
                LogEntry::Snapshotted(entry) => {
                    *index = entry.trimmed_idx;
                    let (values, expected) =
                        (entry.snapshot.0, BTreeSet::from_iter(decided[..*index].to_vec()));
                    let (lost, extra) = (&expected - &values, &values - &expected);
                    assert!(lost.is_empty(), "a snapshot lacks {} decided values", lost.len());
                    assert!(extra.is_empty(), "a snapshot has {} values that are not decided", extra.len());
                }
                other => panic!("the decided log has {other:?}"),
            }
            self.progress.note(node.get_pid(), decided[*index - 1]);
        }
    }
}
