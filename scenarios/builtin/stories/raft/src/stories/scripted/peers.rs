//! The peers of a scripted server: one port at which all its requests arrive, and wait until the story answers them.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use stormglass_raft::message::{
    AppendEntries, Appended, Entry, Index, InstallSnapshot, Installed, PreVote, Reply, Request, RequestVote,
    ServerId, Term, TimeoutNow, Vote,
};
use stormglass_raft::protocol::{Config, HardState, Input, Raft, Recovered};
use stormglass_sim::World;
use stormglass_sim::net::rpc;
use stormglass_sim::sync::{Notify, oneshot};

/// The ID of the server under test.
pub(super) const SERVER: ServerId = 1;

/// A request as it is on the wire.
#[derive(Serialize, Deserialize)]
pub(super) struct Envelope<M> {
    pub(super) cluster: u64,
    pub(super) from: ServerId,
    pub(super) to: ServerId,
    pub(super) message: M,
}

macro_rules! requests {
    ($($message:ident: $reply:ty),*) => {$(
        impl rpc::Request for Envelope<$message> {
            type Reply = $reply;
            const NAME: &'static str = stringify!($message);
        }
    )*};
}

requests!(PreVote: Vote, RequestVote: Vote, AppendEntries: Appended, InstallSnapshot: Installed, TimeoutNow: ());

/// A request of the server that has reached a peer. If it is dropped, the server gets no reply.
pub(super) struct Sent {
    pub(super) to: ServerId,
    /// When it arrived.
    pub(super) at: Duration,
    pub(super) request: Request,
    reply_to: oneshot::Sender<Reply>,
}

impl Sent {
    /// Returns the entries that it carries.
    pub(super) fn entries(&self) -> &[Entry] {
        if let Request::AppendEntries(request) = &self.request { &request.entries } else { &[] }
    }

    pub(super) fn indexes(&self) -> Vec<Index> {
        self.entries().iter().map(|entry| entry.index).collect()
    }

    /// Returns the offset of the chunk that it carries.
    pub(super) fn offset(&self) -> Option<u64> {
        if let Request::InstallSnapshot(request) = &self.request { Some(request.offset) } else { None }
    }

    pub(super) fn has_entries(&self) -> bool {
        !self.entries().is_empty()
    }

    pub(super) fn is_chunk(&self) -> bool {
        self.offset().is_some()
    }

    pub(super) fn is_append(&self) -> bool {
        matches!(self.request, Request::AppendEntries(_))
    }

    /// Returns whether it asks for a vote or a pre-vote.
    pub(super) fn is_ballot(&self) -> bool {
        matches!(self.request, Request::PreVote(_) | Request::RequestVote(_))
    }

    pub(super) fn is_timeout_now(&self) -> bool {
        matches!(self.request, Request::TimeoutNow(_))
    }

    pub(super) fn reply(self, reply: Reply) {
        // The peers may have been stopped.
        _ = self.reply_to.send(reply);
    }

    /// Grants or refuses the vote or pre-vote, as a peer in the server's term.
    pub(super) fn vote(self, granted: bool) {
        let reply = match self.request {
            Request::PreVote(PreVote { term, .. }) => {
                Reply::PreVote(Vote { term: if granted { term } else { term - 1 }, granted })
            }
            _ => Reply::Vote(Vote { term: self.request.term(), granted }),
        };
        self.reply(reply);
    }
}

/// Describes requests, without their commands.
pub(super) fn describe(requests: &[Sent]) -> String {
    let line = |sent: &Sent| match &sent.request {
        Request::AppendEntries(_) => format!("entries {:?} to s{} at {:?}", sent.indexes(), sent.to, sent.at),
        request => format!("{request:?} to s{} at {:?}", sent.to, sent.at),
    };
    format!("the server sent [{}]", requests.iter().map(line).collect::<Vec<_>>().join("; "))
}

/// Which AppendEntries a peer answers without the story.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Answers {
    Nothing,
    Heartbeats,
    All,
}

/// All other servers. Each has the protocol for its replies, so that they are those of a real follower, but no timer.
#[derive(Default)]
pub(super) struct Peers {
    followers: RefCell<BTreeMap<ServerId, Raft>>,
    pub(super) answers: RefCell<BTreeMap<ServerId, Answers>>,
    /// The requests that wait for the story, in the order of arrival.
    pub(super) inbox: RefCell<Vec<Sent>>,
    /// The latest heartbeat round.
    pub(super) round: Cell<u64>,
    /// When each peer last got a request.
    heard: RefCell<BTreeMap<ServerId, Duration>>,
    pub(super) arrival: Notify,
}

impl Peers {
    /// Gives a peer this log. Otherwise it starts with an empty one.
    pub(super) fn set_log(&self, id: ServerId, entries: Vec<Entry>) {
        self.followers.borrow_mut().insert(id, follower(id, entries));
    }

    /// Lets the receiver handle a request. Returns its reply, which is not sent.
    pub(super) fn deliver(&self, sent: &Sent) -> Option<Reply> {
        let mut followers = self.followers.borrow_mut();
        let receiver = followers.entry(sent.to).or_insert_with(|| follower(sent.to, Vec::new()));
        receiver.step(sent.at, Input::Request(SERVER, sent.request.clone())).reply
    }

    /// Lets the receiver handle a request, and sends its reply.
    pub(super) fn answer(&self, sent: Sent) {
        if let Some(reply) = self.deliver(&sent) {
            sent.reply(reply);
        }
    }

    /// Returns the last entry that a peer has, and the last that its state machine would have.
    pub(super) fn progress(&self, id: ServerId) -> (Index, Index) {
        self.followers.borrow().get(&id).map_or((0, 0), |peer| (peer.last_index(), peer.handed_out()))
    }

    /// Returns when a peer last got a request.
    pub(super) fn heard(&self, id: ServerId) -> Duration {
        self.heard.borrow().get(&id).copied().unwrap_or_default()
    }

    /// Answers a request, or leaves it to the story.
    pub(super) fn receive(&self, sent: Sent) {
        let heard = sent.at.max(self.heard(sent.to));
        self.heard.borrow_mut().insert(sent.to, heard);
        if let Request::AppendEntries(request) = &sent.request {
            self.round.set(request.round);
        }
        let answers = self.answers.borrow().get(&sent.to).copied().unwrap_or(Answers::Nothing);
        match answers {
            Answers::All if sent.is_append() => self.answer(sent),
            Answers::Heartbeats if sent.is_append() && !sent.has_entries() => self.answer(sent),
            _ => {
                let mut inbox = self.inbox.borrow_mut();
                inbox.push(sent);
                // Requests that leave together arrive in any order.
                inbox.sort_by_key(|sent| (sent.at, sent.entries().first().map(|entry| entry.index)));
            }
        }
        self.arrival.notify_one();
    }

    pub(super) async fn serve(self: Rc<Self>, world: World) -> io::Result<()> {
        let mut port = rpc::Server::bind("0.0.0.0:7000").await?;
        let vote =
            |reply| if let Reply::PreVote(vote) | Reply::Vote(vote) = reply { Some(vote) } else { None };
        let appended = |reply| if let Reply::Appended(reply) = reply { Some(reply) } else { None };
        let installed = |reply| if let Reply::Installed(reply) = reply { Some(reply) } else { None };
        self.listen::<PreVote>(&mut port, world, Request::PreVote, vote);
        self.listen::<RequestVote>(&mut port, world, Request::RequestVote, vote);
        self.listen::<AppendEntries>(&mut port, world, Request::AppendEntries, appended);
        self.listen::<InstallSnapshot>(&mut port, world, Request::InstallSnapshot, installed);
        self.listen::<TimeoutNow>(&mut port, world, Request::TimeoutNow, |_| None);
        port.serve().await
    }

    fn listen<M: 'static>(
        self: &Rc<Self>,
        port: &mut rpc::Server,
        world: World,
        wrap: fn(M) -> Request,
        unwrap: fn(Reply) -> Option<ReplyTo<M>>,
    ) where
        Envelope<M>: rpc::Request,
    {
        let peers = self.clone();
        port.on_maybe(move |_, envelope: Envelope<M>| {
            let peers = peers.clone();
            async move {
                let (reply_to, reply) = oneshot::channel();
                peers.receive(Sent {
                    to: envelope.to,
                    at: world.now(),
                    request: wrap(envelope.message),
                    reply_to,
                });
                unwrap(reply.await.ok()?)
            }
        });
    }
}

/// The reply to a message of this type.
pub(super) type ReplyTo<M> = <Envelope<M> as rpc::Request>::Reply;

fn follower(id: ServerId, entries: Vec<Entry>) -> Raft {
    let term: Term = entries.last().map_or(0, |entry| entry.term);
    let recovered = Recovered { hard: HardState { term, voted_for: None }, entries, ..Recovered::default() };
    Raft::new(Config::new(id), recovered, Duration::ZERO, Box::new(|_| 0))
}
