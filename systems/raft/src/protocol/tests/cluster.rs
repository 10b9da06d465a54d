//! A cluster without I/O for the scripts: servers, their disks, and the messages between them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Write as _;
use std::time::Duration;

use bytes::Bytes;

use super::trace;
use crate::message::{
    Configuration, Entry, Index, InstallSnapshot, Payload, Reply, Request, ServerId, SnapshotMeta, Vote,
};
use crate::protocol::{Config, Effects, HardState, Input, Persist, Raft, Recovered};

/// How many messages are delivered at once. More means that servers repeat themselves forever.
const MAX_DELIVERIES: usize = 300;

#[derive(Debug, Clone)]
pub(super) enum Body {
    Request(Request),
    Reply(Reply),
}

#[derive(Debug, Clone)]
pub(super) struct Message {
    pub(super) from: ServerId,
    pub(super) to: ServerId,
    pub(super) body: Body,
}

/// The durable state of a server, as [`Persist`] describes it.
#[derive(Debug, Clone, Default)]
pub(super) struct Disk {
    pub(super) hard_state: HardState,
    pub(super) snapshot: SnapshotMeta,
    pub(super) snapshot_bytes: Vec<u8>,
    pub(super) log: Vec<Entry>,
    incoming: Vec<u8>,
}

impl Disk {
    fn write(&mut self, change: Persist) {
        match change {
            Persist::HardState(hard_state) => self.hard_state = hard_state,
            Persist::Truncate(from) => self.log.retain(|entry| entry.index < from),
            Persist::Append(entries) => self.log.extend(entries),
            Persist::Chunk { offset, bytes, .. } => {
                self.incoming.truncate(usize::try_from(offset).unwrap());
                self.incoming.extend(&bytes);
            }
            Persist::Install { meta, keep_suffix } => {
                self.log.retain(|entry| keep_suffix && entry.index > meta.last_index);
                self.snapshot_bytes = std::mem::take(&mut self.incoming);
                self.snapshot = meta;
            }
            Persist::Compact(index) => self.log.retain(|entry| entry.index > index),
            Persist::Overtaken(_) => {}
        }
    }
}

struct Server {
    raft: Raft,
    /// Effects that wait for the disk, each with the server that waits for the reply.
    deferred: Vec<(Effects, Option<ServerId>)>,
    /// The state machine: the commands that it has applied, and the last index.
    applied: (Index, Vec<String>),
}

pub(super) struct Cluster {
    pub(super) config: Config,
    now: Duration,
    servers: BTreeMap<ServerId, Server>,
    disks: BTreeMap<ServerId, Disk>,
    /// Messages on their way, in the order of sending.
    pub(super) messages: VecDeque<Message>,
    /// Servers whose messages are lost.
    pub(super) isolated: BTreeSet<ServerId>,
    /// Servers whose disks complete no write.
    pub(super) stalled: BTreeSet<ServerId>,
    /// What has happened since the last call of [`Cluster::take_trace`].
    trace: String,
}

impl Cluster {
    pub(super) fn new(config: Config) -> Cluster {
        Cluster {
            config,
            now: Duration::ZERO,
            servers: BTreeMap::new(),
            disks: BTreeMap::new(),
            messages: VecDeque::new(),
            isolated: BTreeSet::new(),
            stalled: BTreeSet::new(),
            trace: String::new(),
        }
    }

    pub(super) fn take_trace(&mut self) -> String {
        std::mem::take(&mut self.trace)
    }

    /// Starts a server with what is on its disk, or with `disk`.
    pub(super) fn start(&mut self, id: ServerId, disk: Option<Disk>) {
        let disk = disk.unwrap_or_else(|| self.disks[&id].clone());
        let recovered = Recovered {
            admitted_at: (0, 0),
            hard: disk.hard_state,
            snapshot: disk.snapshot.clone(),
            snapshot_length: disk.snapshot_bytes.len() as u64,
            entries: disk.log.clone(),
        };
        let mut random = super::Random(id + self.now.as_nanos() as u64);
        let config = Config { id, ..self.config.clone() };
        let raft = Raft::new(config, recovered, self.now, Box::new(move |n| random.below(n)));
        let applied = restore(&disk);
        self.disks.insert(id, disk);
        self.servers.insert(id, Server { raft, deferred: Vec::new(), applied });
    }

    /// Stops a server. What was not on its disk is lost, and so are the replies to its requests.
    pub(super) fn crash(&mut self, id: ServerId) {
        self.servers.remove(&id);
        self.messages.retain(|message| message.to != id || matches!(message.body, Body::Request(_)));
    }

    pub(super) fn raft(&self, id: ServerId) -> &Raft {
        &self.servers[&id].raft
    }

    pub(super) fn ids(&self) -> Vec<ServerId> {
        self.servers.keys().copied().collect()
    }

    pub(super) fn applied(&self, id: ServerId) -> &[String] {
        &self.servers[&id].applied.1
    }

    /// Lets time pass. Timers expire in order; messages stay on their way.
    pub(super) fn wait(&mut self, time: Duration) {
        let end = self.now + time;
        while let Some((deadline, id)) = self.next_timer().filter(|(deadline, _)| *deadline <= end) {
            self.now = self.now.max(deadline);
            self.step(id, Input::Tick, None);
        }
        self.now = end;
    }

    fn next_timer(&self) -> Option<(Duration, ServerId)> {
        self.servers.iter().map(|(&id, server)| (server.raft.deadline(), id)).min()
    }

    /// Returns how long it takes until the next timer of a server expires.
    pub(super) fn timer(&self, id: ServerId) -> Duration {
        self.raft(id).deadline().saturating_sub(self.now)
    }

    /// Lets time pass until the timer of one server expires. The timers of the others do not.
    pub(super) fn tick(&mut self, id: ServerId) {
        self.now = self.now.max(self.raft(id).deadline());
        self.step(id, Input::Tick, None);
    }

    /// Lets the election timer of a server expire, so late that no other server still expects a leader.
    pub(super) fn campaign(&mut self, id: ServerId) {
        self.now += Duration::from_secs(1);
        self.tick(id);
    }

    /// Elects a server with the votes of others, which need not exist.
    pub(super) fn elect(&mut self, id: ServerId, voters: &[ServerId]) {
        self.campaign(id);
        let vote = Vote { term: self.raft(id).term() + 1, granted: true };
        for reply in [Reply::PreVote(vote.clone()), Reply::Vote(vote)] {
            voters.iter().for_each(|voter| self.step(id, Input::Reply(*voter, reply.clone()), None));
        }
    }

    /// Returns the current heartbeat round of a leader; 0 for other servers.
    pub(super) fn round(&self, id: ServerId) -> u64 {
        self.raft(id).leader_state.as_ref().map_or(0, |state| state.round)
    }

    /// Delivers messages for which `is_chosen` holds, and the replies to them, until none is left.
    pub(super) fn deliver(&mut self, is_chosen: impl Fn(&Message) -> bool) {
        for _ in 0..MAX_DELIVERIES {
            let Some(position) = self.messages.iter().position(&is_chosen) else { return };
            let message = self.messages.remove(position).unwrap();
            let is_lost = self.isolated.contains(&message.from) || self.isolated.contains(&message.to);
            if !is_lost && self.servers.contains_key(&message.to) {
                match message.body {
                    Body::Request(request) => {
                        self.step(message.to, Input::Request(message.from, request), Some(message.from));
                    }
                    Body::Reply(reply) => self.step(message.to, Input::Reply(message.from, reply), None),
                }
            }
        }
        writeln!(self.trace, "and so on").unwrap();
    }

    fn send(&mut self, from: ServerId, to: ServerId, body: Body) {
        let message = Message { from, to, body };
        writeln!(self.trace, "{}", trace::message(&message)).unwrap();
        self.messages.push_back(message);
    }

    /// Passes an input to a server and carries out the effects, as the event loop of a real one does.
    pub(super) fn step(&mut self, id: ServerId, input: Input, reply_to: Option<ServerId>) {
        let server = self.servers.get_mut(&id).unwrap();
        let mut effects = server.raft.step(self.now, input);
        for seen in effects.seen.drain(..) {
            if let Some(line) = trace::observation(&seen) {
                writeln!(self.trace, "{line}").unwrap();
            }
        }
        let early = std::mem::take(&mut effects.send_early);
        server.deferred.push((effects, reply_to));
        for (to, request) in early {
            self.send(id, to, Body::Request(request));
        }
        if !self.stalled.contains(&id) {
            self.sync(id);
        }
    }

    /// Writes what a server has handed out to its disk, and carries out everything that waited for that.
    pub(super) fn sync(&mut self, id: ServerId) {
        let Some(server) = self.servers.get_mut(&id) else { return };
        let mut deferred = std::mem::take(&mut server.deferred);
        let persisted = Input::Persisted { term: server.raft.term(), index: server.raft.last_index() };
        let changes: Vec<Persist> =
            deferred.iter_mut().flat_map(|(effects, _)| effects.persist.drain(..)).collect();
        if !changes.is_empty() {
            let disk = self.disks.get_mut(&id).unwrap();
            changes.into_iter().for_each(|change| disk.write(change));
            self.step(id, persisted, None);
        }
        for (effects, reply_to) in deferred {
            self.carry_out(id, effects, reply_to);
        }
    }

    fn carry_out(&mut self, id: ServerId, effects: Effects, reply_to: Option<ServerId>) {
        for (to, request) in effects.send {
            self.send(id, to, Body::Request(request));
        }
        if let (Some(reply), Some(to)) = (effects.reply, reply_to) {
            self.send(id, to, Body::Reply(reply));
        }
        let disk = &self.disks[&id];
        let server = self.servers.get_mut(&id).unwrap();
        if effects.restore.is_some() {
            server.applied = restore(disk);
        }
        for entry in effects.apply {
            server.applied.0 = entry.index;
            if let Payload::Command(command) = entry.payload {
                server.applied.1.push(String::from_utf8(command.to_vec()).unwrap());
            }
        }
        for answer in effects.answers {
            writeln!(self.trace, "n{id} answers: {}", trace::answer(&answer)).unwrap();
        }
        for chunk in effects.send_chunk {
            let bytes = &self.disks[&id].snapshot_bytes;
            let from = usize::try_from(chunk.offset).unwrap();
            let to = bytes.len().min(from + self.config.chunk);
            let request = InstallSnapshot {
                term: chunk.term,
                meta: chunk.meta,
                total: bytes.len() as u64,
                offset: chunk.offset,
                chunk: Bytes::copy_from_slice(&bytes[from..to]),
                round: chunk.round,
            };
            self.send(id, chunk.to, Body::Request(Request::InstallSnapshot(request)));
        }
    }

    /// Makes a snapshot of the state machine.
    pub(super) fn snapshot(&mut self, id: ServerId) {
        let server = &self.servers[&id];
        let meta = server.raft.snapshot_meta(server.applied.0).expect("an applied entry in the log");
        let disk = self.disks.get_mut(&id).unwrap();
        disk.snapshot_bytes = server.applied.1.join(" ").into_bytes();
        disk.snapshot = meta.clone();
        let length = disk.snapshot_bytes.len() as u64;
        self.step(id, Input::Snapshotted { meta, length }, None);
    }
}

/// Returns the state machine as the snapshot on a disk has it.
fn restore(disk: &Disk) -> (Index, Vec<String>) {
    let text = std::str::from_utf8(&disk.snapshot_bytes).expect("a snapshot is text");
    (disk.snapshot.last_index, text.split_whitespace().map(str::to_owned).collect())
}

/// Returns a disk with these voters and a log of these terms.
pub(super) fn disk(voters: Configuration, term: u64, log: &[u64]) -> Disk {
    let entry = |(index, &term): (Index, &u64)| {
        let payload = Payload::Command(Bytes::from(format!("c{index}.{term}")));
        Entry { index, term, payload }
    };
    Disk {
        hard_state: HardState { term, voted_for: None },
        snapshot: SnapshotMeta { config: voters, ..SnapshotMeta::default() },
        log: (1..).zip(log).map(entry).collect(),
        ..Disk::default()
    }
}
