//! The messages between clients, machines and the configuration service. Transactions have the steps and the endings of
//! `twopc`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};
use stormglass_base::fnv::fnv32;

pub use stormglass_base::transactions::{Ending, Op};

/// The index of a region: a part of the objects that is replicated as a whole.
pub type Region = u32;

/// The identity of a transaction that writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Tid {
    /// The configuration in which its commit began.
    pub config: u64,
    /// Its coordinator.
    pub machine: u32,
    /// Its number among those of the coordinator in this configuration, from 1.
    pub number: u64,
}

impl fmt::Display for Tid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "T{}.{}.{}", self.config, self.machine, self.number)
    }
}

/// One copy of a region.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replica {
    /// The machine that has it.
    pub machine: u32,
    /// The configuration since which it has it without interruption. A copy that is older is outdated.
    pub since: u64,
}

/// The machines that belong to the system, and what each has.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Configuration {
    /// Its number. The next configuration has the next one; 0: there is none yet.
    pub id: u64,
    /// The members, each with the number that its process drew when it started.
    pub machines: BTreeMap<u32, u64>,
    /// The configuration manager, a member.
    pub manager: u32,
    /// The replicas of each region. The first is the primary.
    pub regions: Vec<Vec<Replica>>,
    /// Whether every member has known the regions. Before that they are empty, and no transaction is executed.
    pub is_formed: bool,
}

impl Configuration {
    /// Returns the region of a key.
    pub fn region_of(&self, key: &str) -> Region {
        fnv32(key.as_bytes()) % (self.regions.len() as u32).max(1)
    }

    /// Returns the machines that have a region, the primary first.
    pub fn replicas(&self, region: Region) -> impl Iterator<Item = u32> {
        self.regions.get(region as usize).into_iter().flatten().map(|replica| replica.machine)
    }

    /// Returns the primary of a region.
    pub fn primary(&self, region: Region) -> Option<u32> {
        self.replicas(region).next()
    }

    /// Returns whether this process is a member.
    pub fn has(&self, machine: u32, boot: u64) -> bool {
        self.machines.get(&machine) == Some(&boot)
    }

    /// Returns the machine that decides a transaction after a change of the configuration: its coordinator, if that is
    /// still there.
    pub fn coordinator(&self, tid: Tid) -> u32 {
        let replacement = || self.machines.keys().nth(tid.number as usize % self.machines.len().max(1));
        let machine = self.machines.get_key_value(&tid.machine).map(|(machine, _)| machine);
        machine.or_else(replacement).copied().unwrap_or(tid.machine)
    }
}

/// An object: a list of numbers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Object {
    /// How many transactions have written it.
    pub version: u64,
    /// The list.
    pub list: Vec<i64>,
}

/// What a transaction writes to one object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Update {
    /// The key of the object.
    pub key: String,
    /// Its new content. The version is the next one after that which the transaction has read.
    pub object: Object,
}

/// Client to machine: executes all steps, or none.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Execute {
    /// The random id of the client.
    pub client: u64,
    /// The number of the transaction among those of the client.
    pub number: u64,
    /// The machine's last answer to this client had this `boot`; 0 before the first.
    pub boot: u64,
    /// The steps.
    pub ops: Vec<Op>,
}

/// The reply to [`Execute`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Executed {
    /// The number that the machine's process drew when it started.
    pub boot: u64,
    /// Whether the machine belongs to the configuration. Otherwise it can execute no transaction.
    pub is_member: bool,
    /// What became of the transaction. `None`: the machine does not know.
    pub ending: Option<Ending>,
}

/// One-sided read of an object. The reply is `None` if the machine does not give access to its region.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Read {
    /// The key.
    pub key: String,
}

/// The reply to [`Read`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Found {
    /// The object.
    pub object: Object,
    /// Whether a transaction has locked it.
    pub is_locked: bool,
}

/// A record in the log that a machine keeps for another (Table 1).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// To a primary: locks the objects, if they have the versions that the transaction has read.
    Lock(Writes),
    /// To a backup: the transaction is valid.
    CommitBackup(Writes),
    /// To a primary: all backups know the transaction, and it takes effect.
    CommitPrimary(Tid),
    /// To a primary: unlocks the objects.
    Abort(Tid),
    /// Carries only what all records carry.
    Truncate,
}

/// What a transaction writes at one machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Writes {
    /// The transaction.
    pub tid: Tid,
    /// All regions in which it writes, also at other machines.
    pub regions: BTreeSet<Region>,
    /// The updates of objects that the machine has.
    pub updates: Vec<Update>,
}

/// One-sided write of a record to a log. The network card acknowledges it; the processor sees it later.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Write {
    /// The configuration that the sender knows. Each begins a new log.
    pub config: u64,
    /// The sender.
    pub from: u32,
    /// The place in the log, from 0. A record that is sent again has the same one.
    pub position: u64,
    /// The record.
    pub record: Record,
    /// Transactions of the sender that all primaries have executed, so that their records can go.
    pub truncated: Vec<Tid>,
    /// No machine has records of the sender's transactions before this one.
    pub oldest: Tid,
}

/// Primary to coordinator: whether it has locked all objects of [`Record::Lock`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockReply {
    /// The transaction.
    pub tid: Tid,
    /// The primary.
    pub machine: u32,
    /// The result.
    pub is_locked: bool,
}

/// Machine to configuration manager: asks for a lease, or to become a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RenewLease {
    /// The machine.
    pub machine: u32,
    /// The number that its process drew when it started.
    pub boot: u64,
    /// Its configuration.
    pub config: u64,
    /// The `stamp` of the last reply: at that time, at least, this machine took the manager for alive.
    pub seen: Option<u64>,
}

/// The reply to [`RenewLease`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lease {
    /// The configuration of the asked machine.
    pub config: u64,
    /// Whether the asked machine is its manager.
    pub is_manager: bool,
    /// Whether all members know this configuration.
    pub is_committed: bool,
    /// Whether the asking machine has a lease, from the moment in which it asked.
    pub is_granted: bool,
    /// The time of the reply, in nanoseconds, by the manager's clock.
    pub stamp: u64,
}

/// A machine that wants to change the configuration asks another what it has. The reply is `None` if that one has
/// a living manager.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Probe {
    /// The asking machine.
    pub from: u32,
}

/// The reply to [`Probe`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Probed {
    /// The number that the process drew when it started.
    pub boot: u64,
    /// The regions that it has, each with the configuration since which it has it, and whether it has all objects.
    pub regions: BTreeMap<Region, (u64, bool)>,
}

/// Configuration manager to member: the next configuration. Acknowledged when the member no longer relies on the old one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewConfig(pub Configuration);

/// Configuration manager to member: all members know this configuration, and no other machine has a lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewConfigCommit(pub u64);

/// What is known of a transaction at one replica of a region, or at several together.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Logged {
    /// All regions in which it writes.
    pub regions: BTreeSet<Region>,
    /// What it writes in this one.
    pub updates: Vec<Update>,
    /// Whether a replica has seen [`Record::CommitBackup`].
    pub commit_backup: bool,
    /// Whether a replica has seen [`Record::CommitPrimary`], or the decision to commit.
    pub commit_primary: bool,
    /// Whether a replica has seen the decision to abort.
    pub abort: bool,
}

/// The records of a region that a change of the configuration has interrupted.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegionLog {
    /// The transactions that are not truncated.
    pub transactions: BTreeMap<Tid, Logged>,
    /// Transactions that were committed and truncated.
    pub truncated: BTreeSet<Tid>,
}

/// Primary to backup: asks for the records of interrupted transactions, after the logs are drained.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct NeedRecovery {
    /// The configuration.
    pub config: u64,
    /// The region.
    pub region: Region,
}

/// Primary to backup: the records of all replicas together.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicateTxState {
    /// The configuration.
    pub config: u64,
    /// The region.
    pub region: Region,
    /// The records.
    pub log: RegionLog,
}

/// Primary to the coordinator of an interrupted transaction: it has to be decided.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recover {
    /// The configuration.
    pub config: u64,
    /// The transaction.
    pub tid: Tid,
    /// The regions in which it writes.
    pub regions: BTreeSet<Region>,
}

/// Coordinator to primary: asks for the vote of a region.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestVote {
    /// The configuration.
    pub config: u64,
    /// The region.
    pub region: Region,
    /// The transaction.
    pub tid: Tid,
}

/// What the replicas of a region know of an interrupted transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Vote {
    /// One has executed it, or was to.
    CommitPrimary,
    /// One has seen [`Record::CommitBackup`].
    CommitBackup,
    /// One has seen [`Record::Lock`].
    Lock,
    /// It was committed, and its records are gone.
    Truncated,
    /// An earlier recovery has aborted it.
    Abort,
    /// None knows it.
    Unknown,
}

/// Coordinator to replica: the decision on an interrupted transaction, `COMMIT-RECOVERY` or `ABORT-RECOVERY`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Decide {
    /// The configuration.
    pub config: u64,
    /// The transaction.
    pub tid: Tid,
    /// Whether it is committed.
    pub commits: bool,
}

/// Coordinator to replica: all replicas know the decision, so that the records can go.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct TruncateRecovery {
    /// The configuration.
    pub config: u64,
    /// The transaction.
    pub tid: Tid,
}

/// New backup to primary: one-sided read of the objects after a key, from the first for `None`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadRegion {
    /// The configuration.
    pub config: u64,
    /// The region.
    pub region: Region,
    /// The last key of the part before.
    pub after: Option<String>,
}
