//! The messages between members, and what they say about each other.

use serde::{Deserialize, Serialize};

/// The number of a member's life and of its last word about itself. Only the member itself increases it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Incarnation {
    /// The number of starts of the member's process, which is on its disk.
    pub starts: u32,
    /// The number of times that the process has refuted that it has failed.
    pub refutations: u32,
}

/// The state of a member. Of two with the same incarnation, the later in this list is newer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum State {
    /// It takes part.
    Alive,
    /// It has not acknowledged a ping. It takes part until it is declared faulty.
    Suspect,
    /// It has not refuted the suspicion in time. The paper's message is called *confirm*.
    Faulty,
    /// It has left.
    Left,
}

impl State {
    /// Returns whether a member in this state is probed and receives updates.
    pub fn takes_part(self) -> bool {
        self <= State::Suspect
    }
}

/// What is known of a member. The greater of two is the newer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Status {
    /// The incarnation that the state belongs to.
    pub incarnation: Incarnation,
    /// The state.
    pub state: State,
}

/// News of a member.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Update {
    /// The member, by its address.
    pub member: String,
    /// What is known of it.
    pub status: Status,
}

/// What every ping and every acknowledgement carries.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gossip {
    /// The sender.
    pub from: Update,
    /// What the sender knows of the receiver, which can refute it.
    pub you: Option<Status>,
    /// Updates of which the sender has not yet sent enough copies.
    pub updates: Vec<Update>,
}

/// Member to member: asks whether it is alive. The reply is the acknowledgement.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ping(pub Gossip);

/// Member to member: asks it to ping a third one. It replies only if that one has acknowledged.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PingReq {
    /// The member to ping.
    pub target: String,
    /// What every message carries.
    pub gossip: Gossip,
}

/// Member to member: all that the sender knows, itself included. The reply is the same of the receiver. A member joins with it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sync(pub Vec<Update>);

/// Client to member: asks for all that it knows, itself included.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Members;

/// Client to member: asks it to leave. The reply comes when others know that it leaves.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Leave;

/// Member to all others, in each period, if they are watched by heartbeats: it is alive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Heartbeat {
    /// The index of the sender.
    pub from: u32,
}
