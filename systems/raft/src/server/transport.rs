//! Messages between servers, as remote procedure calls.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use futures::FutureExt;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use stormglass_sim::net::{Target, rpc};
use stormglass_sim::sync::oneshot;
use stormglass_sim::task::spawn;

use super::Error;
use super::mailbox::Sender;
use super::proposal_queue::Event;
use crate::message::{
    AppendEntries, Appended, InstallSnapshot, Installed, PreVote, Reply, Request, RequestVote, ServerId,
    TimeoutNow, Vote,
};
use crate::protocol::Input;

/// A message with its sender and intended receiver. An address may be wrong, or may belong to another server
/// by now.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Envelope<M> {
    cluster: u64,
    from: ServerId,
    to: ServerId,
    message: M,
}

/// Converts a request type and its reply from and to [`Request`] and [`Reply`].
pub(super) trait Message: Serialize + DeserializeOwned + 'static {
    const NAME: &'static str;
    type Reply: Serialize + DeserializeOwned + 'static;
    fn into_request(self) -> Request;
    /// Returns `None` if the message has no reply.
    fn wrap_reply(reply: Self::Reply) -> Option<Reply>;
    fn unwrap_reply(reply: Reply) -> Option<Self::Reply>;
}

impl<M: Message> rpc::Request for Envelope<M> {
    type Reply = M::Reply;
    const NAME: &'static str = M::NAME;
}

macro_rules! message {
    ($message:ident, $reply:ty, $variant:ident) => {
        impl Message for $message {
            const NAME: &'static str = stringify!($message);
            type Reply = $reply;

            fn into_request(self) -> Request {
                Request::$message(self)
            }

            fn wrap_reply(reply: $reply) -> Option<Reply> {
                Some(Reply::$variant(reply))
            }

            fn unwrap_reply(reply: Reply) -> Option<$reply> {
                if let Reply::$variant(reply) = reply { Some(reply) } else { None }
            }
        }
    };
}

message!(PreVote, Vote, PreVote);
message!(RequestVote, Vote, Vote);
message!(AppendEntries, Appended, Appended);
message!(InstallSnapshot, Installed, Installed);

/// It has no reply: the sender sees a timeout, or a new leader.
impl Message for TimeoutNow {
    const NAME: &'static str = "TimeoutNow";
    type Reply = ();

    fn into_request(self) -> Request {
        Request::TimeoutNow(self)
    }

    fn wrap_reply((): ()) -> Option<Reply> {
        None
    }

    fn unwrap_reply(_: Reply) -> Option<()> {
        None
    }
}

/// Passes requests of other servers to the event loop. A request is dropped if the queue is full or if it is meant
/// for another server. Requests from another cluster cause one warning in all.
pub(super) fn serve(server: &mut rpc::Server, own_cluster: u64, id: ServerId, events: &Sender<Event>) {
    let has_warned = Rc::new(Cell::new(false));
    serve_message::<PreVote>(server, own_cluster, id, events, &has_warned);
    serve_message::<RequestVote>(server, own_cluster, id, events, &has_warned);
    serve_message::<AppendEntries>(server, own_cluster, id, events, &has_warned);
    serve_message::<InstallSnapshot>(server, own_cluster, id, events, &has_warned);
    serve_message::<TimeoutNow>(server, own_cluster, id, events, &has_warned);
}

fn serve_message<M: Message>(
    server: &mut rpc::Server,
    own_cluster: u64,
    id: ServerId,
    events: &Sender<Event>,
    has_warned: &Rc<Cell<bool>>,
) {
    let (events, has_warned) = (events.clone(), has_warned.clone());
    server.on_maybe(move |sender, envelope: Envelope<M>| {
        let (reply, answer) = oneshot::channel();
        let Envelope { cluster, from, to, message } = envelope;
        if cluster != own_cluster && !has_warned.replace(true) {
            tracing::warn!(
                "refusing messages of server {from} of cluster {cluster} at {}: they are meant for its server {to}, but this \
                 server belongs to cluster {own_cluster}; correct its --peers",
                sender.ip()
            );
        }
        if cluster == own_cluster && to == id && !events.is_full() {
            events.send(Event::Request { from, request: message.into_request(), reply });
        }
        // If the request was not queued, `reply` is dropped and the caller gets no answer.
        answer.map(|reply| M::unwrap_reply(reply.ok()?))
    });
}

/// Sends requests to the other servers and returns their replies as events.
pub(super) struct Transport {
    cluster: u64,
    id: ServerId,
    peers: BTreeMap<ServerId, Target>,
    reply_timeout: Duration,
    events: Sender<Event>,
}

impl Transport {
    pub(super) fn new(
        cluster: u64,
        id: ServerId,
        peers: &BTreeMap<ServerId, String>,
        reply_timeout: Duration,
        events: Sender<Event>,
    ) -> Self {
        let peers = peers.iter().map(|(id, address)| (*id, Target::from(address))).collect();
        Transport { cluster, id, peers, reply_timeout, events }
    }

    /// Sends a request. Its reply, or a timeout, arrives as an event.
    pub(super) fn send(&self, to: ServerId, request: Request) {
        match request {
            Request::PreVote(message) => self.call(to, message, self.reply_timeout),
            Request::RequestVote(message) => self.call(to, message, self.reply_timeout),
            Request::AppendEntries(message) => {
                let timeout = self.reply_timeout + message.transfer();
                self.call(to, message, timeout);
            }
            Request::InstallSnapshot(message) => self.call(to, message, self.reply_timeout),
            Request::TimeoutNow(message) => self.call(to, message, self.reply_timeout),
        }
    }

    fn call<M: Message>(&self, to: ServerId, message: M, timeout: Duration) {
        let (target, events) = (self.peers.get(&to).cloned(), self.events.clone());
        let envelope = Envelope { cluster: self.cluster, from: self.id, to, message };
        let exchange = async move {
            let reply = match target {
                Some(target) => rpc::call(target, &envelope, timeout).await.ok(),
                None => None,
            };
            let input = match reply.map(M::wrap_reply) {
                Some(Some(reply)) => Input::Reply(to, reply),
                Some(None) => return,
                None => Input::Silence(to),
            };
            events.send(Event::Input(input));
        };
        drop(spawn(exchange));
    }

    /// Reports to the protocol that a request to this server had no reply, because it could not be sent.
    pub(super) fn report_silence(&self, to: ServerId) {
        self.events.send(Event::Input(Input::Silence(to)));
    }

    /// Stops the server, because something to be sent cannot be read from disk.
    pub(super) fn fail(&self, error: Error) {
        self.events.send(Event::Failed(error));
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::message::{Configuration, Entry, Outcome, Payload, SnapshotMeta};

    /// Servers of version 0.1.0 and later ones work in one cluster. The bytes follow from the field order of 0.1.0.
    #[test]
    fn messages_are_encoded_as_in_version_0_1_0() {
        fn encode<M: Serialize>(message: M) -> Vec<u8> {
            postcard::to_stdvec(&Envelope { cluster: 1, from: 2, to: 3, message }).unwrap()
        }
        let config =
            Configuration { voters: [1, 2].into(), learners: [3].into(), ..Configuration::default() };
        let payloads =
            [Payload::Noop, Payload::Command(Bytes::from_static(b"x")), Payload::Config(config.clone())];
        let entries = (6..).zip(payloads).map(|(index, payload)| Entry { index, term: 4, payload }).collect();
        let append = AppendEntries { term: 4, prev_index: 5, prev_term: 3, entries, commit: 5, round: 9 };
        let config_bytes = [2, 1, 2, 0, 1, 3];
        let entries = [&[3, 6, 4, 0, 7, 4, 1, 1, b'x', 8, 4, 2][..], &config_bytes].concat();
        assert_eq!(encode(append), [&[1, 2, 3, 4, 5, 3][..], &entries, &[5, 9]].concat());

        let meta = SnapshotMeta { last_index: 8, last_term: 4, config };
        let chunk = Bytes::from_static(b"x");
        let install = InstallSnapshot { term: 4, meta, total: 7, offset: 6, chunk, round: 9 };
        assert_eq!(encode(install), [&[1, 2, 3, 4, 8, 4][..], &config_bytes, &[7, 6, 1, b'x', 9]].concat());

        let vote = RequestVote { term: 5, last_index: 8, last_term: 4, transfer: true };
        assert_eq!(encode(vote), [1, 2, 3, 5, 8, 4, 1]);
        assert_eq!(encode(PreVote { term: 5, last_index: 8, last_term: 4 }), [1, 2, 3, 5, 8, 4]);
        assert_eq!(encode(TimeoutNow { term: 5 }), [1, 2, 3, 5]);

        let reply = |outcome| postcard::to_stdvec(&Appended { term: 4, outcome, round: 9 }).unwrap();
        assert_eq!(reply(Outcome::Matched(8)), [4, 0, 8, 9]);
        assert_eq!(reply(Outcome::Conflict { term: Some(3), first: 2, refused: 5 }), [4, 1, 1, 3, 2, 5, 9]);
        assert_eq!(reply(Outcome::Stale), [4, 2, 9]);
        assert_eq!(postcard::to_stdvec(&Vote { term: 4, granted: true }).unwrap(), [4, 1]);
        let installed = Installed { term: 4, last_index: 8, next: Some(7), round: 9 };
        assert_eq!(postcard::to_stdvec(&installed).unwrap(), [4, 8, 1, 7, 9]);
    }
}
