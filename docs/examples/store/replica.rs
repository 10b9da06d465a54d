//! One server: connects omnipaxos to the clock, to the other servers and to the clients.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::time::{Duration, UNIX_EPOCH};

use omnipaxos::messages::Message;
use omnipaxos::storage::{Entry, NoSnapshot};
use omnipaxos::util::LogEntry;
use omnipaxos::{ClusterConfig, OmniPaxos, ServerConfig};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, UdpSocket, lookup_host};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{MissedTickBehavior, interval};

use super::storage::Journal;
use super::{Reply, Request};

/// An entry of the replicated log.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Command {
    server: u64,
    number: u64,
    request: Request,
}

impl Entry for Command {
    type Snapshot = NoSnapshot;
}

/// A message between servers. omnipaxos expects them in order, so one that was overtaken is dropped.
#[derive(Serialize, Deserialize)]
struct Datagram {
    number: u64,
    message: Message<Command>,
}

/// A request whose client waits for the reply.
pub struct Pending {
    pub request: Request,
    pub reply: oneshot::Sender<Reply>,
}

pub struct Replica {
    id: u64,
    paxos: OmniPaxos<Command, Journal>,
    pub data: BTreeMap<String, String>,
    applied: usize,
    /// The latest number of a command or datagram. It starts at the current time, so that a restart reuses none.
    number: u64,
    latest_from: BTreeMap<SocketAddr, u64>,
    waiting: BTreeMap<u64, oneshot::Sender<Reply>>,
}

impl Replica {
    pub fn open(id: u64) -> io::Result<Replica> {
        let cluster = ClusterConfig { configuration_id: 1, nodes: vec![1, 2, 3], flexible_quorum: None };
        let server = ServerConfig {
            pid: id,
            election_tick_timeout: 3,
            resend_message_tick_timeout: 3,
            buffer_size: 16,
            ..ServerConfig::default()
        };
        Ok(Replica {
            id,
            paxos: cluster.build_for_server(server, Journal::open()?).map_err(io::Error::other)?,
            data: BTreeMap::new(),
            applied: 0,
            number: UNIX_EPOCH.elapsed().map_err(io::Error::other)?.as_nanos() as u64,
            latest_from: BTreeMap::new(),
            waiting: BTreeMap::new(),
        })
    }

    pub fn is_leader(&self) -> bool {
        self.paxos.get_current_leader() == Some((self.id, true))
    }

    /// Appends a request to the log, and replies when it has been applied.
    pub fn propose(&mut self, request: Request, reply: oneshot::Sender<Reply>) {
        self.number += 1;
        if self.paxos.append(Command { server: self.id, number: self.number, request }).is_ok() {
            self.waiting.insert(self.number, reply);
        }
    }

    pub async fn run(mut self, handle: fn(&mut Replica, Pending)) -> io::Result<()> {
        let peers = UdpSocket::bind("0.0.0.0:7000").await?;
        let clients = TcpListener::bind("0.0.0.0:8000").await?;
        let mut addresses = Vec::new();
        for id in 1..=3 {
            addresses.extend(lookup_host(format!("n{id}:7000")).await?.next());
        }
        let (queue, mut requests) = mpsc::unbounded_channel();
        let mut ticks = interval(Duration::from_millis(100));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut buffer = vec![0; 1 << 16];
        loop {
            tokio::select! {
                _ = ticks.tick() => self.paxos.tick(),
                Ok((length, from)) = peers.recv_from(&mut buffer) => self.receive(&buffer[..length], from)?,
                Ok((stream, _)) = clients.accept() => drop(tokio::spawn(converse(stream, queue.clone()))),
                Some(pending) = requests.recv() => handle(&mut self, pending),
            }
            self.send_messages(&peers, &addresses).await?;
            self.apply_decided();
        }
    }

    fn receive(&mut self, bytes: &[u8], from: SocketAddr) -> io::Result<()> {
        let Datagram { number, message } = serde_json::from_slice(bytes)?;
        let latest = self.latest_from.entry(from).or_default();
        if number > *latest {
            *latest = number;
            self.paxos.handle_incoming(message);
        }
        Ok(())
    }

    async fn send_messages(&mut self, socket: &UdpSocket, addresses: &[SocketAddr]) -> io::Result<()> {
        let mut messages = Vec::new();
        self.paxos.take_outgoing_messages(&mut messages);
        for message in messages {
            self.number += 1;
            let address = addresses[message.get_receiver() as usize - 1];
            let datagram = serde_json::to_vec(&Datagram { number: self.number, message })?;
            // omnipaxos repeats what is lost.
            _ = socket.send_to(&datagram, address).await;
        }
        Ok(())
    }

    fn apply_decided(&mut self) {
        for entry in self.paxos.read_decided_suffix(self.applied).unwrap_or_default() {
            let LogEntry::Decided(Command { server, number, request }) = entry else { break };
            tracing::debug!("applies entry {}: {request:?}", self.applied);
            self.applied += 1;
            let value = match request {
                Request::Get { key } => self.data.get(&key).cloned(),
                Request::Put { key, value } => self.data.insert(key, value),
            };
            if server == self.id
                && let Some(reply) = self.waiting.remove(&number)
            {
                _ = reply.send(Reply::Done(value));
            }
        }
    }
}

/// Reads the request of one client, and writes the reply.
async fn converse(mut stream: TcpStream, queue: mpsc::UnboundedSender<Pending>) -> io::Result<()> {
    let mut bytes = Vec::new();
    stream.read_to_end(&mut bytes).await?;
    let (reply, replied) = oneshot::channel();
    _ = queue.send(Pending { request: serde_json::from_slice(&bytes)?, reply });
    stream.write_all(&serde_json::to_vec(&replied.await.map_err(io::Error::other)?)?).await
}
