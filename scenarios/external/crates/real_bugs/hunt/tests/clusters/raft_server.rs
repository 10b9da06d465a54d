//! A key/value server on raft-rs, with a log on disk and messages over UDP. Its first members are `n1` to `n3`.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write;
use std::net::UdpSocket;
use std::time::Duration;

use protobuf::Message as _;
use raft::StateRole;
use raft::prelude::*;
use raft::storage::MemStorage;
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, oneshot};

type Result<T, E = Box<dyn std::error::Error + Send + Sync>> = std::result::Result<T, E>;

#[derive(Serialize, Deserialize)]
pub enum Request {
    Get { key: String },
    Put { key: String, value: String },
    Add(u64),
    Remove(u64),
}

pub struct NotProposed;
type Reply = Result<Option<String>, NotProposed>;

struct Call {
    request: Request,
    reply: oneshot::Sender<Reply>,
}

pub struct Server(mpsc::UnboundedSender<Call>);

impl Server {
    /// Starts the server. The library lets a removed leader go on, unless the server `steps_down`.
    pub fn start(id: u64, steps_down: bool) -> Server {
        let (calls, queue) = mpsc::unbounded_channel();
        tokio::spawn(async move { Replica::open(id, steps_down).unwrap().run(queue).await.unwrap() });
        Server(calls)
    }

    pub async fn call(&self, request: Request) -> Result<Reply, oneshot::error::RecvError> {
        let (reply, answer) = oneshot::channel();
        _ = self.0.send(Call { request, reply });
        answer.await
    }
}

struct Replica {
    node: RawNode<MemStorage>,
    steps_down: bool,
    log: File,
    socket: UdpSocket,
    data: BTreeMap<String, String>,
    /// The callers, by the term and the index of their entries.
    waiting: BTreeMap<[u64; 2], oneshot::Sender<Reply>>,
}

fn checksum(bytes: &[u8]) -> [u8; 4] {
    bytes.iter().fold(7u32, |sum, byte| sum.wrapping_mul(31).wrapping_add(u32::from(*byte))).to_le_bytes()
}

/// Loads all complete records, and returns the log without its torn end.
fn recover(storage: &MemStorage) -> Result<File> {
    let log = File::options().create(true).append(true).open("log")?;
    let (bytes, mut at) = (fs::read("log")?, 0);
    while let Some(head) = bytes.get(at..at + 8) {
        let end = at + 8 + u32::from_le_bytes(head[..4].try_into()?) as usize;
        let Some(body) = bytes.get(at + 8..end).filter(|body| checksum(body) == head[4..]) else { break };
        let Message { term, to: vote, commit, entries, .. } = Message::parse_from_bytes(body)?;
        storage.wl().append(&entries)?;
        storage.wl().set_hardstate(HardState { term, vote, commit, ..Default::default() });
        at = end;
    }
    log.set_len(at as u64)?;
    log.sync_all()?;
    File::open(".")?.sync_all()?;
    Ok(log)
}

impl Replica {
    fn open(id: u64, steps_down: bool) -> Result<Replica> {
        let storage = MemStorage::new_with_conf_state((vec![1, 2, 3], vec![]));
        let log = recover(&storage)?;
        let config = Config {
            election_tick: 8,
            pre_vote: true,
            check_quorum: true,
            max_size_per_msg: 4000,
            ..Config::new(id)
        };
        let node = RawNode::new(&config, storage, &slog::Logger::root(slog::Discard, slog::o!()))?;
        let socket = UdpSocket::bind("0.0.0.0:7001")?;
        socket.set_nonblocking(true)?;
        Ok(Replica { node, steps_down, log, socket, data: BTreeMap::new(), waiting: BTreeMap::new() })
    }

    async fn run(mut self, mut queue: mpsc::UnboundedReceiver<Call>) -> Result<()> {
        let (inbox, mut buffer) =
            (tokio::net::UdpSocket::from_std(self.socket.try_clone()?)?, vec![0; 1 << 16]);
        let mut tick = tokio::time::interval(Duration::from_millis(100));
        loop {
            while self.node.has_ready() {
                self.advance()?;
            }
            tokio::select! {
                _ = tick.tick() => { self.node.tick(); }
                Ok(length) = inbox.recv(&mut buffer) => drop(self.node.step(Message::parse_from_bytes(&buffer[..length])?)),
                Some(call) = queue.recv() => self.propose(call)?,
            }
        }
    }

    fn propose(&mut self, Call { request, reply }: Call) -> Result<()> {
        let node = &mut self.node;
        let change = |node_id, change_type| ConfChange { node_id, change_type, ..Default::default() };
        let is_proposed = match request {
            _ if node.raft.state != StateRole::Leader => false,
            // The library would turn the change into an empty entry.
            Request::Add(_) | Request::Remove(_) if node.raft.has_pending_conf() => false,
            Request::Add(id) => node.propose_conf_change(vec![], change(id, ConfChangeType::AddNode)).is_ok(),
            Request::Remove(id) => {
                node.propose_conf_change(vec![], change(id, ConfChangeType::RemoveNode)).is_ok()
            }
            _ => node.propose(vec![], serde_json::to_vec(&request)?).is_ok(),
        };
        match is_proposed {
            true => _ = self.waiting.insert([node.raft.term, node.raft.raft_log.last_index()], reply),
            false => _ = reply.send(Err(NotProposed)),
        }
        Ok(())
    }

    fn advance(&mut self) -> Result<()> {
        let mut ready = self.node.ready();
        if ready.hs().is_some() || !ready.entries().is_empty() || !ready.committed_entries().is_empty() {
            let HardState { term, vote, commit, .. } = self.node.raft.hard_state();
            let entries = ready.entries().clone().into();
            let body = Message { term, to: vote, commit, entries, ..Default::default() }.write_to_bytes()?;
            self.log
                .write_all(&[&(body.len() as u32).to_le_bytes()[..], &checksum(&body), &body].concat())?;
            self.log.sync_data()?;
            self.node.store().wl().append(ready.entries())?;
        }
        for message in [ready.take_messages(), ready.take_persisted_messages()].concat() {
            _ = self.socket.send_to(&message.write_to_bytes()?, format!("n{}:7001", message.to));
        }
        let (committed, number) = (ready.take_committed_entries(), ready.number());
        self.node.advance_append_async(ready);
        self.node.on_persist_ready(number);
        committed.iter().try_for_each(|entry| self.apply(entry))
    }

    fn apply(&mut self, entry: &Entry) -> Result<()> {
        let mut found = None;
        if entry.entry_type == EntryType::EntryConfChange {
            let voters = self.node.apply_conf_change(&ConfChange::parse_from_bytes(&entry.data)?)?.voters;
            println!("the voters are {voters:?}");
            let raft = &mut self.node.raft;
            if self.steps_down && raft.state == StateRole::Leader && !voters.contains(&raft.id) {
                raft.become_follower(raft.term, raft::INVALID_ID);
            }
        } else {
            match serde_json::from_slice(&entry.data) {
                Ok(Request::Get { key }) => found = self.data.get(&key).cloned(),
                Ok(Request::Put { key, value }) => _ = self.data.insert(key, value),
                _ => {}
            }
        }
        if let Some(reply) = self.waiting.remove(&[entry.term, entry.index]) {
            _ = reply.send(Ok(found));
        }
        self.node.advance_apply_to(entry.index);
        Ok(())
    }
}
