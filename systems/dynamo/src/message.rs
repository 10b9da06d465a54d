//! The messages between clients and nodes, and among nodes.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub use stormglass_base::version_vector::{Dot, Version};

/// What a node has of one key. The dot of a version is the node that coordinated its put, and the number of the put there.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Object {
    /// The values that no other put of `context` has replaced. Several are *siblings*: their clients did not know of each
    /// other.
    pub versions: BTreeMap<Dot, String>,
    /// All puts that led to this: those of the versions, and those that they have replaced.
    pub context: Version,
}

/// Client to node: reads a key. The reply has its versions; `None` if too few nodes answered.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Get {
    /// The key.
    pub key: String,
}

/// Client to node, or node to the coordinator: replaces the versions that the client has read. The reply is whether enough
/// nodes have the new one. If not, it may be stored all the same.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Put {
    /// The key.
    pub key: String,
    /// The context of what the client has read; empty if it has read nothing.
    pub context: Version,
    /// The new value.
    pub value: String,
    /// Whether another node has chosen the receiver as the coordinator.
    pub is_forwarded: bool,
}

/// Coordinator to replica: reads what the node has of a key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fetch {
    /// The key.
    pub key: String,
}

/// Coordinator to replica: stores versions beside those that the node has. It replies when they are on its disk.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replicate {
    /// The key.
    pub key: String,
    /// The versions.
    pub object: Object,
}

/// Whether a node takes part. Of two changes, the greater counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Change {
    /// The number of changes of this node so far, this one included.
    pub number: u64,
    /// Whether it is a member from now on.
    pub is_member: bool,
}

/// The last change of each node, by its address.
pub type Membership = BTreeMap<String, Change>;

/// Node to node: all that the sender knows of the membership. The reply is the same of the receiver.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gossip {
    /// What it knows.
    pub membership: Membership,
}

/// Administrator to any node: lets a node join or leave. The reply comes when the change is on disk.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetMember {
    /// The address of the node.
    pub node: String,
    /// Whether it is a member from now on.
    pub is_member: bool,
}

/// Holder to owner: offers objects that the holder need not keep. The reply has the keys of those that the receiver lacks. It is
/// `None` if the nodes do not know the same ring: then they might give the objects to each other, and both delete them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Offer {
    /// The identity of the ring that the sender knows.
    pub ring: u64,
    /// The contexts of the objects, by their keys.
    pub contexts: BTreeMap<String, Version>,
}

/// Holder to owner: hands off the objects that the receiver has asked for. The reply is whether it has them on its disk.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HandOff {
    /// The identity of the ring that the sender knows.
    pub ring: u64,
    /// The objects, by their keys.
    pub objects: BTreeMap<String, Object>,
}

/// Node to node: compares the roots of hash trees, by their partitions. The reply has the partitions that differ.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CompareRoots {
    /// The hashes of the sender.
    pub roots: BTreeMap<u32, u64>,
}

/// Node to node: asks for the hashes below some nodes of a hash tree. The reply has them by their places.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hashes {
    /// The partition.
    pub partition: u32,
    /// The places of the nodes in the tree.
    pub parents: Vec<u32>,
}

/// Node to node: asks for the objects in some leaves of a hash tree that the sender lacks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Missing {
    /// The partition.
    pub partition: u32,
    /// The places of the leaves in the tree.
    pub leaves: Vec<u32>,
    /// The contexts of what the sender has there, by their keys.
    pub known: BTreeMap<String, Version>,
}

/// Administrator to node: asks what it knows and has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Describe;

/// The reply to [`Describe`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Description {
    /// The membership.
    pub membership: Membership,
    /// The nodes that have not answered it lately.
    pub unreachable: Vec<String>,
    /// The number of keys of which it has something.
    pub keys: u64,
    /// The number of those that it keeps only until others have them.
    pub handed_off: u64,
}
