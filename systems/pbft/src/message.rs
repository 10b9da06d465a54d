//! The messages between clients and replicas, named as in the paper, and what they consist of.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use stormglass_base::requests;
use stormglass_signature as signature;
use stormglass_signature::{Digest, PublicKey, Signature};

pub use stormglass_base::objects::Change;
pub use stormglass_signature::envelope::Signed;

/// What a client asks for: REQUEST(o, t, c).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Order {
    /// The client.
    pub client: PublicKey,
    /// The number of the request. A client has one request at a time, and their numbers grow.
    pub timestamp: u64,
    /// The key of the object.
    pub key: String,
    /// What is done to it; `None`: it is read.
    pub change: Option<Change>,
}

/// Client to all replicas, and from them to the primary: a request, signed by its client. The reply is sent when the request was
/// executed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    /// What is asked for.
    pub order: Order,
    /// The signature of the client.
    pub signature: Signature,
}

/// The result of a request: REPLY(v, t, c, i, r), without the view, which clients here do not need.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reply {
    /// The client.
    pub client: PublicKey,
    /// The number of the request.
    pub timestamp: u64,
    /// The value that was read.
    pub result: Option<String>,
}

/// The three phases of agreement.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Phase {
    /// The primary gives a batch its number.
    PrePrepare,
    /// The replica has accepted that, and will accept no other batch for it in this view.
    Prepare,
    /// The batch is prepared at the replica: a later view gives the number to no other batch, once a quorum says so.
    Commit,
}

/// PRE-PREPARE(v, n, d), PREPARE(v, n, d, i) or COMMIT(v, n, d, i).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Vote {
    /// Which of the three it is.
    pub phase: Phase,
    /// The view.
    pub view: u64,
    /// The sequence number.
    pub seq: u64,
    /// The digest of the batch.
    pub digest: Digest,
}

/// Requests that are executed together. An empty batch is the paper's null request.
pub type Batch = Vec<Request>;

/// CHECKPOINT(n, d, i).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checkpoint {
    /// The number of the last batch that the state contains.
    pub seq: u64,
    /// The digest of the state.
    pub digest: Digest,
}

/// A batch that a replica has prepared, with the proof: the set P_m of the paper, with the requests.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Prepared {
    /// The vote of the primary.
    pub pre_prepare: Signed<Vote>,
    /// Those of 2f other replicas.
    pub prepares: Vec<Signed<Vote>>,
    /// The batch.
    pub batch: Batch,
}

/// VIEW-CHANGE(v + 1, n, C, P, i).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewChange {
    /// The view that the replica wants to enter. It takes no part in earlier ones.
    pub view: u64,
    /// The proof C of its stable checkpoint; empty at the start.
    pub stable: Vec<Signed<Checkpoint>>,
    /// What it has prepared after that.
    pub prepared: Vec<Prepared>,
}

impl ViewChange {
    /// Returns the number of the stable checkpoint, after which the prepared batches begin.
    pub fn first(&self) -> u64 {
        self.stable.first().map_or(0, |vote| vote.value.seq)
    }
}

/// NEW-VIEW(v + 1, V, O).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewView {
    /// The view.
    pub view: u64,
    /// The reason for it: the view changes V of 2f + 1 replicas.
    pub view_changes: Vec<Signed<ViewChange>>,
    /// The votes O of the new primary for what may have been committed. They follow from V.
    pub pre_prepares: Vec<Signed<Vote>>,
}

/// The replicated state: objects, and the last reply to each client.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    /// The objects by key.
    pub objects: BTreeMap<String, String>,
    /// For each client the number of its last request and the result.
    pub replies: BTreeMap<PublicKey, (u64, Option<String>)>,
}

/// How far a replica is. It asks for what it lacks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    /// The replica.
    pub from: u32,
    /// Its view.
    pub view: u64,
    /// Whether it has entered the view.
    pub is_active: bool,
    /// The number of its stable checkpoint.
    pub stable: u64,
    /// The number of the last batch that it has executed.
    pub executed: u64,
}

/// A message between replicas.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// A client's request, passed on to the primary.
    Request(Request),
    /// The primary's vote with the batch.
    PrePrepare(Signed<Vote>, Batch),
    /// A vote of another phase.
    Vote(Signed<Vote>),
    /// A replica has a checkpoint.
    Checkpoint(Signed<Checkpoint>),
    /// A replica leaves its view.
    ViewChange(Signed<ViewChange>),
    /// The next primary begins its view.
    NewView(Signed<NewView>),
    /// Asks for what the sender lacks.
    Status(Status),
    /// A committed batch with its proof, the commits of 2f + 1 replicas.
    Committed(Vec<Signed<Vote>>, Batch),
    /// A state with its proof, the checkpoints of 2f + 1 replicas.
    State(Vec<Signed<Checkpoint>>, State),
    /// The reply to a client.
    Reply(Signed<Reply>),
}

/// The messages of one step to one replica.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Packet(pub Vec<Message>);

requests! {
    Request -> Signed<Reply>;
    Packet -> ();
}

macro_rules! signed {
    ($($type:ident),+) => { $(
        impl signature::Signed for $type {
            const NAME: &'static str = stringify!($type);
        }
    )+ };
}

signed!(Order, Reply, Vote, Checkpoint, ViewChange, NewView);

impl fmt::Display for Vote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Vote { phase, view, seq, digest } = self;
        write!(f, "{phase:?} of batch {digest} as number {seq} in view {view}")
    }
}

/// Names the message with its most important fields.
impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Message::Request(request) => write!(f, "request {} of a client", request.order.timestamp),
            Message::PrePrepare(vote, _) | Message::Vote(vote) => vote.value.fmt(f),
            Message::Checkpoint(vote) => write!(f, "Checkpoint {}", vote.value.seq),
            Message::ViewChange(change) => write!(f, "ViewChange to view {}", change.value.view),
            Message::NewView(new) => write!(f, "NewView {}", new.value.view),
            Message::Status(_) => f.write_str("Status"),
            Message::Committed(votes, _) => {
                write!(f, "committed batch {}", votes.first().map_or(0, |vote| vote.value.seq))
            }
            Message::State(proof, _) => {
                write!(f, "state after batch {}", proof.first().map_or(0, |vote| vote.value.seq))
            }
            Message::Reply(reply) => write!(f, "reply to request {}", reply.value.timestamp),
        }
    }
}
