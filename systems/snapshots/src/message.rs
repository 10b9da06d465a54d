//! The messages between branches, and those of clients.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use stormglass_base::channels;

use crate::protocol::{HybridTime, VectorClock};

pub use stormglass_base::rsm::WriteId;

/// A message between two branches.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// Money that has left the sender.
    Transfer(Transfer),
    /// The sender has recorded its state for a snapshot. What it sends afterwards is not in it.
    Marker(SnapshotId),
    /// To the branch that has begun a snapshot: the part of the sender.
    Part {
        /// The snapshot.
        id: SnapshotId,
        /// The part.
        part: Part,
    },
    /// A post on the notice board, which every branch has.
    Post(Post),
}

impl channels::Message for Message {
    const NAME: &'static str = "Branch";
}

/// Money on its way from one branch to another.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transfer {
    /// The number of the transfer among those of its sender, from 1.
    pub number: u64,
    /// The amount.
    pub amount: u64,
    /// The sender's vector clock.
    pub vector: VectorClock,
    /// The sender's hybrid clock.
    pub time: HybridTime,
}

/// A snapshot. Several can be in progress.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SnapshotId {
    /// The branch that began it.
    pub branch: u32,
    /// Its number among those of this branch, from 1.
    pub number: u64,
}

/// What one branch adds to a snapshot.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// The money of the branch when it recorded its state.
    pub balance: u64,
    /// Its vector clock at that moment.
    pub vector: VectorClock,
    /// The money that was on its way to it, by the sender: numbers and amounts of the transfers.
    pub channels: BTreeMap<u32, Vec<(u64, u64)>>,
}

impl Part {
    /// Returns the money in this part.
    pub fn total(&self) -> u64 {
        let on_their_way = self.channels.values().flatten().map(|(_, amount)| amount);
        self.balance + on_their_way.sum::<u64>()
    }
}

/// A global state: the part of each branch.
pub type Snapshot = BTreeMap<u32, Part>;

/// A message for all branches, which each shows after those that its author had seen.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Post {
    /// The branch at which it was written.
    pub author: u32,
    /// The number of posts of each branch that the author had shown, this one included.
    pub seen: VectorClock,
    /// The text.
    pub text: String,
}

/// Client to branch: sends money to another branch. The reply says whether there was enough.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Send {
    /// The client and the number of the request, which are the same when it is sent again.
    pub id: WriteId,
    /// The other branch.
    pub to: u32,
    /// The amount.
    pub amount: u64,
}

/// Client to branch: writes on the notice board.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Write {
    /// The client and the number of the request, which are the same when it is sent again.
    pub id: WriteId,
    /// The text.
    pub text: String,
}

/// Client to branch: takes a snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Take {
    /// The client and the number of the request, which are the same when it is sent again.
    pub id: WriteId,
}

/// Client to branch: returns the posts that it shows, in its order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Board {
    /// The number of posts that the client has read already.
    pub after: u64,
}
