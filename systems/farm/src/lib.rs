//! Transactions on objects in memory, by one-sided reads and writes, with recovery in the time of a few leases.
//!
//! After FaRM in Dragojević, Narayanan, Nightingale, Renzelmann, Shamis, Badam and Castro, "No compromises: distributed
//! transactions with consistency, availability, and performance" (SOSP 2015). The sections named here are its own. Objects are
//! lists of numbers. They are spread over *regions*, each of which has a primary and backups.
//!
//! # A transaction
//!
//! Any machine can coordinate it. The coordinator reads objects from their primaries and keeps what the transaction writes. Then
//! it commits, by records in the logs that each machine keeps for each other one (section 4):
//!
//! 1. `LOCK` to the primaries of written objects, which lock them if their versions are still those that were read.
//! 2. Validation: it reads the versions of all other objects again.
//! 3. `COMMIT-BACKUP` to the backups.
//! 4. `COMMIT-PRIMARY` to the primaries, when all backups have the record. After the first acknowledgement the client has its
//!    answer.
//! 5. When all primaries have acknowledged, the records are truncated, and backups execute them.
//!
//! # A change of the configuration
//!
//! When a lease ends, the *configuration manager* asks all machines what they have, stores a configuration with those that
//! answer, and makes it known to them. It commits it when no other machine has a lease (section 5.2). If the manager fails,
//! another member takes its place. Then all members drain their logs. The primary of each region collects what its replicas
//! know of interrupted transactions, and locks their objects. Their coordinators ask all regions for votes, and decide (section
//! 5.3). At the same time new backups copy their regions (section 5.4).
//!
//! # Where to read what
//!
//! | promise | code that keeps it | property |
//! | --- | --- | --- |
//! | transactions look as if executed one by one | all | strictly serializable ([`spec`]) |
//! | all members agree on the configuration | [`config_service`], [`protocol::next_configuration`] | F1, F9, F10 |
//! | a version of an object is written once | [`protocol::RegionMemory::can_lock`], [`protocol::RegionMemory::activate`] | F2 |
//! | a commit survives the failure of all replicas of a region but one | `coordinator` | F3 |
//! | a machine that was removed tells no client what it has read or written | [`protocol::Leases`] | F4, F8, F11 |
//! | a decision is never reversed | [`protocol::decide`], [`protocol::RegionMemory::vote`] | F5, F12 |
//! | all replicas of a region vote the same, and what is in doubt is locked | `recovery` | F13, F14 |
//! | the larger part of a divided system goes on, and its replicas are spread | [`protocol::next_configuration`] | F6, F7 |
//!
//! # The model of the hardware
//!
//! * **One-sided access** is a message whose handler only touches the memory, and does not look at the configuration. A record
//!   is acknowledged before the processor executes it, which can take any time ([`machine::Config::poll`]).
//! * **Memory that is not volatile** is a file with all changes since an image. The paper's machines have a battery, with which
//!   they save their memory when the power fails. So the file is written before an acknowledgement, but not forced to disk: a
//!   crash of the process loses nothing. A power loss would, in this model; without a battery
//!   ([`machine::Config::has_battery`]) each change is forced, and power losses do no harm either.
//! * **A process that restarts** finds its regions and logs, but not the transactions that it coordinated. It is a new member:
//!   the configuration changes, and others find all records that they need.
//!
//! # Differences from the paper
//!
//! * All transactions that a change of the configuration interrupts are recovered, not only those with a lost machine. So the
//!   configurations of the last changes of each region are not needed.
//! * The configuration service has the regions of the configuration, too, so a new manager does not have to collect them.
//! * A primary fetches the records of its backups, which the paper's backups send. A coordinator asks for all votes.
//! * New backups copy a region as soon as its interrupted transactions are known. The paper's wait until all regions are accessible,
//!   and copy slowly.
//! * Members replace a silent manager one after the other. In the paper they first ask a few machines that are meant for this.
//! * *Truncated* is a vote for a commit: it is remembered of committed transactions only.
//! * Leases are renewed by messages to the processor, and last 200 ms instead of 5 to 10. `cargo xtask farm-recovery` measures
//!   with 10 ms.
//! * A manager relies on leases of all members. It replaces the configuration if more than half of the members answer, or half of
//!   all machines that there can be. The paper asks for a majority of the machines.
//!
//! # What is left out
//!
//! * Allocation of objects, function shipping, and validation by message where many objects are read.
//! * Reserving space in the logs before a commit: logs have no greatest length.
//! * A link between two members that is cut while both reach the manager: transactions on regions that both have wait until it
//!   is back.
//! * A manager that fails between storing a configuration and committing it: if the machines that it has left out are needed for a
//!   region, all transactions wait until it is back. The paper promises more only where those that are left have all regions.
//! * A machine that asks to join, and does not answer the manager: as long as it asks, the manager asks all machines several
//!   times in the length of a lease.
//! * Moving regions to machines that have joined, unless a region has lost a replica.
//! * Removing clients, and the numbers of truncated transactions that a change of the configuration has interrupted.

pub mod bugs;
pub mod client;
pub mod config_service;
mod coordinator;
pub mod machine;
mod manager;
pub mod message;
pub mod protocol;
mod recovery;
pub mod spec;
