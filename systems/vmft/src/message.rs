//! The messages between clients, hosts and the shared disk. Objects and their updates are those of chain replication.

use serde::{Deserialize, Serialize};
use stormglass_base::pieces::Long;

use crate::protocol::Machine;

pub use stormglass_base::objects::{Change, Query, Update};
pub use stormglass_base::rsm::WriteId;

/// What happens to the virtual machine from outside.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    /// A client's packet arrives that changes an object.
    Update(Update),
    /// A client's packet arrives that reads an object.
    Query(Query),
    /// The timer interrupts.
    Timer,
    /// The writes up to this number are on the shared disk.
    DiskDone(u64),
}

/// An entry of the log: an event at its place in the execution, and what the machine reads there that is not deterministic.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The number of the event, from 1. It stands for the instruction before which the event is delivered.
    pub number: u64,
    /// The event.
    pub event: Event,
    /// The clock, in milliseconds.
    pub clock: u64,
    /// A random number.
    pub random: u64,
}

/// An object in the memory of the machine, and on the shared disk.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Object {
    /// The value.
    pub value: String,
    /// The number of timer interrupts before its last change.
    pub ticks: u64,
    /// The clock at its last change.
    pub clock: u64,
    /// A random tag of its last change.
    pub tag: u64,
}

/// One write of the machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskWrite {
    /// The number of the write, from 1.
    pub number: u64,
    /// The number of the event that led to it.
    pub entry: u64,
    /// The key of the object.
    pub key: String,
    /// The object.
    pub object: Object,
}

/// Primary to shared disk: the writes of the machine that are not complete, in order. The reply is sent when they are durable.
/// A repeated write changes nothing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskWrites(pub Vec<DiskWrite>);

/// Host to shared disk: asks whether it may go on alone, because it does not hear from the other host. The reply is `true`
/// for the first host of each generation, however often it asks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct TestAndSet {
    /// The generation that both hosts belong to; 0 for the first start of the machine.
    pub generation: u64,
    /// The host.
    pub host: u32,
    /// The random number of its process. A host that has restarted has no machine, and must not go on where it was.
    pub process: u64,
}

/// Primary to backup, on the logging channel: entries that the backup lacks. There are none in a heartbeat, which is sent only
/// while the primary is stopped. The reply is `None` if the receiver is no backup of this generation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Log {
    /// The generation.
    pub generation: u64,
    /// The number of the entry before the first of these.
    pub after: u64,
    /// The entries.
    pub entries: Vec<Entry>,
    /// The number of the last entry whose output did not wait for this backup. Without it the backup cannot go on.
    pub needed: u64,
}

/// The reply to [`Log`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Received {
    /// The number of the last entry that the backup has, and all before it.
    pub received: u64,
    /// The number of the last entry that it has replayed.
    pub replayed: u64,
    /// The time that it needs to replay one, in microseconds.
    pub time: u64,
}

/// Host without a machine to all others: it can run a backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Offer {
    /// The host.
    pub host: u32,
    /// A random number, which is the same until the host has a machine.
    pub number: u64,
}

/// Primary to a host that has offered it: becomes the backup, with a copy of the machine (*FT VMotion*). The reply is whether
/// it is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StartBackup {
    /// The number of the offer. A host that has restarted since refuses the message.
    pub offer: u64,
    /// The generation.
    pub generation: u64,
    /// The primary.
    pub primary: u32,
    /// The memory of the machine.
    pub machine: Long<Machine>,
}
