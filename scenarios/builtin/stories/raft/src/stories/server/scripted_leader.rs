//! The other two servers of a cluster of three, played by a story: a succession of leaders that send the one
//! real server what the story chooses.

use std::time::Duration;

use futures::future::pending;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use stormglass_harness::Stage;
use stormglass_raft::message::{
    AppendEntries, Appended, Configuration, Entry, Index, InstallSnapshot, Installed, Outcome, Payload,
    PreVote, RequestVote, ServerId, SnapshotMeta, Term, Vote,
};
use stormglass_raft::server::Config;
use stormglass_sim::NodeId;
use stormglass_sim::chance::{Ratio, Stream};
use stormglass_sim::fs::{Fault, FaultRule};
use stormglass_sim::net::{Latency, LinkConfig, rpc};

use super::super::background::millis;
use super::host::{ERASE, Host, Tape, record};

/// A request between servers.
pub(super) trait Message: Serialize + DeserializeOwned + 'static {
    type Reply: Serialize + DeserializeOwned + 'static;
    const NAME: &'static str;
}

impl Message for AppendEntries {
    type Reply = Appended;
    const NAME: &'static str = "AppendEntries";
}

impl Message for InstallSnapshot {
    type Reply = Installed;
    const NAME: &'static str = "InstallSnapshot";
}

impl Message for PreVote {
    type Reply = Vote;
    const NAME: &'static str = "PreVote";
}

impl Message for RequestVote {
    type Reply = Vote;
    const NAME: &'static str = "RequestVote";
}

/// A request as it is on the wire.
#[derive(Serialize, Deserialize)]
pub(super) struct Envelope<M> {
    pub(super) cluster: u64,
    pub(super) from: ServerId,
    pub(super) to: ServerId,
    pub(super) message: M,
}

impl<M: Message> rpc::Request for Envelope<M> {
    type Reply = M::Reply;
    const NAME: &'static str = M::NAME;
}

/// Server 2, the leader of server 1. Server 3 is thought to vote for it and to store whatever it commits.
pub(super) struct ScriptedLeader {
    pub(super) host: Host,
    pub(super) node: NodeId,
    pub(super) draw: Stream,
    pub(super) term: Term,
    pub(super) log: Vec<Entry>,
    pub(super) commit: Index,
    /// The last entry of `log` that the follower has confirmed.
    pub(super) confirmed: Index,
    /// The latest term in which the follower has replied.
    pub(super) confirmed_term: Term,
    /// The latest term in which the follower has voted.
    pub(super) voted: Option<Term>,
}

impl ScriptedLeader {
    /// Starts a follower that does not campaign, with segments of one to a few writes, and with further settings that
    /// `adjust` may change. Its disk often reads or writes fewer bytes than it is asked to.
    pub(super) async fn start(stage: &Stage, adjust: impl FnOnce(&mut Config<Tape>)) -> ScriptedLeader {
        let segment = [0, 100, 250, 600][stage.world().stream("size").below(4) as usize];
        let host = Host::start(stage, 1, &[1, 2, 3], |config| {
            config.protocol.election = Duration::from_secs(600)..=Duration::from_secs(1200);
            (config.storage.segment, config.initial) = (segment, members());
            adjust(config);
        });
        for fault in [Fault::ShortRead, Fault::ShortWrite] {
            host.fault(FaultRule::new(fault).rate(Ratio::percent(10)));
        }
        host.restart().await;
        ScriptedLeader::of(host)
    }

    /// Creates the leader of term 1, with an empty log.
    pub(super) fn of(host: Host) -> ScriptedLeader {
        host.world.links(LinkConfig::with_latency(Latency::Constant(millis(1))));
        let (node, draw) = (host.world.node("s2", pending::<()>), host.world.stream("leaders"));
        ScriptedLeader {
            host,
            node,
            draw,
            term: 1,
            log: vec![],
            commit: 0,
            confirmed: 0,
            confirmed_term: 0,
            voted: None,
        }
    }

    pub(super) fn last(&self) -> Index {
        self.log.len() as Index
    }

    pub(super) fn term_at(&self, index: Index) -> Term {
        index.checked_sub(1).map_or(0, |at| self.log[at as usize].term)
    }

    pub(super) fn command(&self, index: Index) -> &[u8] {
        if let Payload::Command(command) = &self.log[index as usize - 1].payload { command } else { &[] }
    }

    /// Returns the state after an entry.
    pub(super) fn state(&self, index: Index) -> Vec<u8> {
        let mut state = Vec::new();
        (1..=index).for_each(|index| record(&mut state, self.command(index)));
        state
    }

    /// Appends a few commands to the leader's log. Each names its index and term, see [`indexes_in`]. Some empty the
    /// state, so that a snapshot may be shorter than the one before, or have no bytes.
    pub(super) fn write(&mut self) {
        for _ in 0..=self.draw.below(5) {
            let (index, term) = (self.last() + 1, self.term);
            let end = if self.draw.below(10) == 9 { ERASE } else { ">" };
            let payload = Payload::Command(format!("<{index}.{term}{end}").into());
            self.log.push(Entry { index, term, payload });
        }
    }

    /// Commits the log up to an entry of the leader's term, or nothing more.
    pub(super) fn commit_some(&mut self) {
        let index = self.last() - self.draw.below(self.last() - self.commit + 1);
        if self.term_at(index) == self.term {
            self.commit = index;
        }
    }

    /// Appends a few commands and commits the whole log.
    pub(super) fn commit_more(&mut self) {
        self.write();
        self.commit = self.last();
    }

    /// Begins the next term, whose leader lacks some of the entries that are not committed.
    pub(super) fn change_leader(&mut self) {
        let kept = self.commit + self.draw.below(self.last() - self.commit + 1);
        self.log.truncate(kept as usize);
        (self.term, self.confirmed) = (self.term + 1, self.confirmed.min(kept));
        self.write();
    }

    /// Returns a request for a vote in the leader's term, with a log that ends in the term before.
    pub(super) fn ballot(&self, from: ServerId) -> Envelope<RequestVote> {
        let message =
            RequestVote { term: self.term, last_index: 1 << 20, last_term: self.term - 1, transfer: true };
        Envelope { cluster: self.host.config.cluster, from, to: 1, message }
    }

    /// Returns the request with all entries that the follower has not confirmed.
    pub(super) fn entries(&self) -> AppendEntries {
        let (prev_index, prev_term) = (self.confirmed, self.term_at(self.confirmed));
        let entries = self.log[prev_index as usize..].to_vec();
        AppendEntries { term: self.term, prev_index, prev_term, entries, commit: self.commit, round: 1 }
    }

    /// Returns the snapshot of the committed entries, in at most this many chunks.
    pub(super) fn chunks(&self, count: usize) -> Vec<InstallSnapshot> {
        let state = self.state(self.commit);
        let config = members();
        let meta = SnapshotMeta { last_index: self.commit, last_term: self.term_at(self.commit), config };
        let (term, total, length) = (self.term, state.len() as u64, state.len().div_ceil(count).max(1));
        let request = |(chunk, offset): (&[u8], u64)| InstallSnapshot {
            term,
            meta: meta.clone(),
            total,
            offset,
            chunk: chunk.to_vec().into(),
            round: 1,
        };
        if state.is_empty() {
            return vec![request((&[], 0))];
        }
        state.chunks(length).zip((0..).step_by(length)).map(request).collect()
    }

    /// Sends a request at once, whether or not its reply is awaited.
    pub(super) fn send<M: Message>(&self, message: M) -> impl Future<Output = Option<M::Reply>> + use<M> {
        self.send_as(Envelope { cluster: self.host.config.cluster, from: 2, to: 1, message })
    }

    /// Sends a request with any sender and receiver to the follower's address.
    pub(super) fn send_as<M: Message>(
        &self,
        envelope: Envelope<M>,
    ) -> impl Future<Output = Option<M::Reply>> + use<M> {
        let call = async move { rpc::call("s1:7000", &envelope, millis(500)).await.ok() };
        let reply = self.host.world.spawn_on(self.node, call);
        async move { reply.await.ok().flatten() }
    }

    /// Sends the entries that the follower lacks. Returns `None` if it does not reply.
    pub(super) async fn replicate(&mut self) -> Option<()> {
        let reply = self.send(self.entries()).await?;
        let has_all = reply.outcome == Outcome::Matched(self.last());
        self.host.stage.claim(has_all, "a follower keeps the entries that it has confirmed", || {
            format!("it had confirmed {} of {} entries, and replied {reply:?}", self.confirmed, self.last())
        });
        (self.confirmed, self.confirmed_term) = (self.last(), self.term);
        Some(())
    }

    /// Sends a chunk of a snapshot that the follower needs. Returns `None` if it does not reply.
    pub(super) async fn install(&mut self, chunk: InstallSnapshot) -> Option<()> {
        let (next, total) = (chunk.offset + chunk.chunk.len() as u64, chunk.total);
        let reply = self.send(chunk).await?;
        self.host.stage.claim(reply.next == Some(next), "a follower asks for the next chunk", || {
            format!("it has {next} of {total} bytes, and replied {reply:?}")
        });
        self.confirmed_term = self.term;
        if next == total {
            self.confirmed = self.confirmed.max(reply.last_index);
        }
        Some(())
    }
}

/// Returns the configuration of a scripted cluster. It has members of each kind, so that the files must keep all.
fn members() -> Configuration {
    Configuration { voters: [1, 2, 3].into(), outgoing: [2, 3].into(), learners: [4].into() }
}

/// Returns the indexes of the commands in a file.
pub(super) fn indexes_in(file: &[u8]) -> Vec<Index> {
    let text = String::from_utf8_lossy(file);
    text.split('<').filter_map(|command| command.split_once('.')?.0.parse().ok()).collect()
}
