//! The messages between members, and those of clients to members and to the resource.

use std::fmt;

use serde::{Deserialize, Serialize};
use stormglass_base::channels;

pub use stormglass_base::objects::Change;
pub use stormglass_base::rsm::WriteId;

/// The time of a request by the logical clocks of Lamport. Of two equal times that of the lower member is earlier.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Timestamp {
    /// The clock of the member.
    pub clock: u64,
    /// The member that requests the critical section.
    pub member: u32,
}

/// Where a token comes from. A token that is made because another one is lost has a higher generation.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Generation {
    /// Higher than that of all tokens that its maker knew. Without a token: the clock or the number of the entry.
    pub round: u64,
    /// The member that made it.
    pub member: u32,
    /// A random number of the process that made it, which may have forgotten earlier tokens.
    pub process: u64,
}

/// The number of an entry into the critical section. It grows, so that the resource can refuse late requests of earlier ones.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FencingToken {
    /// The generation of the token with which the member entered.
    pub generation: Generation,
    /// Counts the entries with this token.
    pub entry: u64,
}

impl fmt::Display for FencingToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.generation.round, self.generation.member, self.entry)
    }
}

/// A message between two members.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// Lamport, Ricart and Agrawala, Maekawa: the sender requests the critical section.
    Request(Timestamp),
    /// Lamport: the sender has received a request. Ricart and Agrawala: it agrees.
    Reply {
        /// The sender's clock.
        clock: u64,
    },
    /// Lamport: the sender has left the critical section.
    Release {
        /// The sender's clock.
        clock: u64,
    },
    /// Maekawa: the messages between a member and its arbiters.
    Arbiter(Arbiter),
    /// Token ring: the receiver may enter.
    Token {
        /// The last entry with this token.
        token: FencingToken,
        /// The coordinator that the sender knows. If the receiver knows another one, they elect again.
        coordinator: Option<u32>,
    },
    /// Token ring: the members elect the one that replaces a lost token.
    Election {
        /// The round of the last token that the sender knows.
        round: u64,
        /// The message.
        vote: Vote,
    },
}

impl channels::Message for Message {
    const NAME: &'static str = "Mutex";
}

/// The messages of Maekawa's algorithm, except for the request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Arbiter {
    /// The arbiter has locked itself for the request. `entry` is the highest number of an entry that it knows.
    Locked {
        /// The request.
        request: Timestamp,
        /// The number.
        entry: u64,
    },
    /// An earlier request comes first.
    Failed(Timestamp),
    /// Asks whether the member can return the lock, since an earlier request has arrived.
    Inquire(Timestamp),
    /// The member returns the lock, since it cannot enter yet.
    Relinquish(Timestamp),
    /// The member has left the critical section.
    Unlock {
        /// The request.
        request: Timestamp,
        /// The number of the entry.
        entry: u64,
    },
}

/// The messages of the elections.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Vote {
    /// Bully: asks a higher member whether it is alive.
    Election,
    /// Bully: the sender is alive, and will lead or find a higher member.
    Answer,
    /// Bully: the sender leads.
    Coordinator,
    /// Ring: the highest member that the message has passed.
    Candidate(u32),
    /// Ring: this member is elected.
    Elected(u32),
}

/// Client to member: enters the critical section. The reply is the fencing token, or `None` if the client must still wait.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Acquire(pub WriteId);

/// Client to member: leaves the critical section.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Leave {
    /// The entry that ends.
    pub id: WriteId,
    /// The higher token because of which the resource refused the client.
    pub refused: Option<FencingToken>,
}

/// Client to resource: reads a value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Read {
    /// The client's entry.
    pub token: FencingToken,
    /// The key.
    pub key: String,
}

/// Client to resource: replaces a value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Write {
    /// The client's entry.
    pub token: FencingToken,
    /// The key.
    pub key: String,
    /// The new value.
    pub value: String,
}

/// The reply of the resource: the result, or the higher token that it has seen.
pub type Fenced<T> = Result<T, FencingToken>;
