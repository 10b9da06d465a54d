//! A virtual machine that goes on when its host fails, because another host replays its log.
//!
//! After Scales, Nelson and Venkitachalam, "The Design of a Practical System for Fault-Tolerant Virtual Machines" (ACM SIGOPS
//! Operating Systems Review 44(4), 2010), whose sections are named below. The machine stores objects in its memory, and writes
//! them to a disk that all hosts share.
//!
//! 1. The *primary* delivers events to the machine: packets, timer interrupts, completed writes. It logs each with its place in
//!    the execution, and with the clock and the random number that the machine reads there (2.1).
//! 2. The *backup* receives the log, acknowledges it, and replays it.
//! 3. Replies to clients and writes to the disk wait until the backup has the log up to there: the *Output Rule* (2.2). The
//!    machine itself does not wait.
//! 4. A host that hears nothing from the other for half a second asks the shared disk, which lets one of them go on: an atomic
//!    *test-and-set* (2.3). The other halts. A host that does not reach the disk waits.
//! 5. A backup that goes on replays the rest of the log first. Then it sends the writes again that are not complete: the disk
//!    may have them or not (3.4).
//! 6. A host without a machine offers to run a backup, and the primary copies the machine to it while it runs: *FT VMotion*
//!    (3.1). The backup counts once it has all entries whose output did not wait for it.
//! 7. A primary whose backup needs more than a second to catch up is slowed to the speed of the backup. If a thousand entries
//!    are not replayed, it stops (3.2).
//!
//! | promise | kept by |
//! | --- | --- |
//! | V1, V4: what the world has seen survives a failure | `Primary::is_durable`, `Backup::is_complete` |
//! | V2: one host goes on | `Disk::test_and_set`, `Host::decide` |
//! | V3, V6: the replay is exact, and the clock goes on | [`protocol::Machine`], [`message::Entry`] |
//! | V5: the disk has the writes of one execution | `Disk::write` |
//! | V2: a disk that has lost its directory stays out | [`admission`] |
//!
//! # Differences from the paper
//! - An event's place is its number, not an instruction of a processor. One event is complete before the next begins, so that the
//!   races between disk, network and memory, which the paper has to exclude (3.4), do not exist.
//! - A host without a machine offers itself. In the paper a service of the cluster chooses the host of a new backup (3.1).
//! - The paper has one address for the machine, which moves with it. Here clients look for the primary.
//! - Each failure has its own flag, since hosts come back. A host that has restarted is a new one, and does not win with the flag
//!   of its former process.
//! - The lag is the time that the backup needs to replay what it lacks. The paper measures by how much its execution is behind.
//! - A copy does not interrupt the machine, but a backup that has missed much meanwhile slows it to half the speed at which it
//!   replays, until it has caught up. In the paper a copy interrupts the machine for less than a second.
//! - A host that has asked the disk acts on the answer, even if it hears from the other again. So a short interruption may cost a
//!   backup, which is then copied again.
//!
//! # What is left out
//! - Disks that are not shared (4.1), and a machine that reads its disk (4.2).
//! - Commands to both machines, as to stop them (3.3), and the faster network drivers (3.5).
//! - Booting from the disk. If both hosts fail before there is a new backup, or one fails just after the disk has let it go on, the
//!   memory of the machine is lost. To start an empty one, stop all hosts and the disk, and start them with an empty `--data`.
//! - A failover because the primary does not reach the disk, but the backup does: updates wait until it is back.
//! - Removing clients: the machine keeps the number of the last update of each client.

pub mod admission;
pub mod bugs;
pub mod client;
pub mod disk;
pub mod host;
pub mod message;
pub mod protocol;
pub mod spec;
