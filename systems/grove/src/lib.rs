//! A replicated store whose servers all answer queries by leases, and are replaced while it runs.
//!
//! After GroveKV in Sharma, Jung, Tassarotti, Kaashoek and Zeldovich, "Grove: a Separation-Logic Library for Verifying
//! Distributed Systems" (SOSP 2023).
//!
//! # A request
//!
//! 1. A client sends an update to the *primary*, which sends it to all *backups* (`ApplyAsBackup`). When all have it on disk,
//!    it is committed, and the primary answers.
//! 2. Every server answers queries while it has a lease (`GetLease`). If the last version of the object is not
//!    committed yet, the answer waits for that. `cargo xtask grove-reads` measures what this gains.
//!
//! # A change of the configuration
//!
//! The *configuration service* has the servers of the current *epoch*. A *reconfigurer*, of which there may be several,
//! replaces them:
//!
//! 1. It reserves the next epoch (`ReserveEpochAndGetConfig`).
//! 2. It *seals* one server of the old configuration, which then accepts no more updates, and takes its state (`GetState`).
//!    Since an update is committed only when all servers have it, this state has every update that is committed in this epoch,
//!    now or later.
//! 3. It gives the state to all new servers (`SetState`).
//! 4. It writes the configuration (`TryWriteConfig`). The service refuses that if another reconfigurer has reserved a later
//!    epoch, and waits until the servers that leave have no leases.
//! 5. It makes the first server the primary (`BecomePrimary`).
//!
//! Meanwhile the servers that stay answer queries. Only an object with an update that may not be committed has to wait.
//!
//! A restarted backup goes on in its epoch. A restarted primary needs a new one: backups may have updates that it has lost.
//!
//! # Where to read what
//!
//! | promise | code that keeps it | property |
//! | --- | --- | --- |
//! | objects look as if one server had them | all | linearizable ([`spec`]) |
//! | a server never returns to an earlier epoch | [`protocol::Server::set_state`] | G1 |
//! | an epoch has one primary, and backups have what it has | [`protocol::Server::become_primary`], [`protocol::Server::apply_as_backup`] | G2, G3 |
//! | a committed update is on all disks, and a client is answered only then | [`protocol::Server::applied`], [`protocol::Server::outcome`] | G4 |
//! | crashes and changes of the configuration lose no commit | [`protocol::Server::get_state`] | G5 |
//! | configurations follow in the order of their epochs | [`protocol::ConfigService::write`] | G6 |
//! | a replaced server answers no queries | [`protocol::ConfigService::end_leases`], [`protocol::Server::read`] | G7 |
//! | queries see the last commit, and nothing that may be lost | [`protocol::Server::is_readable`] | G8 |
//! | a repeated update is executed once, also by another primary | [`protocol::Server::update`] | G9 |
//!
//! # Differences from the paper
//!
//! * **Leases.** In the paper a lease ends at a time of synchronised clocks, which holds even after a machine was suspended. Here
//!   each server measures it by its own clock, and the configuration service waits half as long again: clocks may run up to a
//!   tenth too fast or too slow, but must not stop. A lease belongs to a server, not to an epoch, so that a server which stays
//!   keeps it. The service logs no leases, only that it stops granting them to the servers that leave.
//! * **Backups receive values.** The primary executes an update and sends the new value. In the paper every server executes
//!   the operation.
//! * **The state that is transferred** says which updates are committed. So the next primary commits the others as its own,
//!   and all servers order them alike.
//! * **Reconfigurers are processes** that ask all servers for their status, up to four times a second. In the paper an
//!   administrator starts them. Each new configuration has all servers that answer, even if that is only one. If all
//!   servers of the configuration fail, the store waits until one of them is back.
//! * **The configuration service** runs on a log of [`paxos`](stormglass_paxos), and a quorum confirms each read. The paper's
//!   Paxos replicates the whole state with each change, and its `GetConfig` may return an old configuration.
//! * **The operations** are get, put and append. The paper has get, put and a conditional put.
//!
//! # What is left out
//!
//! * The paper's main subject: the logic, and the proofs in it. Here the properties are checked in simulated runs.
//! * Other state machines than this store, and what the paper builds on them: locks, a cache, a bank.
//! * A link between the primary and a backup that is cut while both reach the reconfigurers: updates wait until it is back.
//! * Clients do not ask the configuration service for the primary. They try the servers, which name it.
//! * Removing clients: servers keep the number of the last update of each client indefinitely.

pub mod bugs;
pub mod client;
pub mod config_service;
pub mod message;
pub mod protocol;
pub mod reconfigurer;
pub mod server;
pub mod spec;
