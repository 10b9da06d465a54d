//! Distributed systems that run in a simulation and on real machines from the same code.
//!
//! ```
//! use stormglass_sim::{Seed, Sim};
//! use stormglass_systems::kv::{client, server};
//!
//! let outcome = Sim::new(Seed(1)).run(|world| async move {
//!     world.node("server", || server::run(server::Config::default()));
//!     let clerk = client::Clerk::new("server:7000", client::Config::default());
//!     clerk.put("greeting", "hello", 0).await.unwrap();
//!     clerk.get("greeting").await.unwrap().unwrap().value
//! });
//! assert_eq!(outcome.unwrap(), "hello");
//! ```
//!
//! Every system is a folder with these modules, in the order in which to read them:
//!
//! | module | content |
//! | --- | --- |
//! | `message` | the messages, with every field explained |
//! | `protocol` | the algorithm as pure functions: no I/O, no clock, no `async` |
//! | one per role | the processes of the system, named as in its paper: `server` and `client`, or `coordinator` and `worker` |
//! | `spec` | the promises of the system, one function per property |
//! | `bugs` | planted bugs, which can be switched on at run time |
//!
//! | system | source |
//! | --- | --- |
//! | [`counter`] | counts requests, each once: the smallest example |
//! | [`kv`] | versioned conditional puts on one server, and a lock built on them (MIT 6.5840, 2025, lab 2) |
//! | [`kvonce`] | put, append and get on one server, executed exactly once (MIT 6.5840, 2024, lab 2) |
//! | [`raft`] | a replicated log, and a list service on it (Ongaro & Ousterhout, 2014; Ongaro, 2014) |
//! | [`kvraft`] | a replicated key/value store: versioned puts, or writes executed once (MIT 6.5840, 2024 and 2025, lab 4) |
//! | [`mapreduce`] | map and reduce over files, with failing and slow workers (Dean and Ghemawat, OSDI 2004; MIT 6.5840, lab 1) |
//! | [`shardkv`] | shards of keys that move between groups of servers (MIT 6.5840, 2024 and 2025, lab 5) |
//! | [`paxos`] | a replicated log whose servers compete to lead (Lamport, 2001; van Renesse & Altinbuken, 2015) |
//! | [`pbft`] | replicated objects that stay right although some replicas lie (Castro and Liskov, 1999) |
//! | [`sundr`] | files on a server that no user trusts, whose lies the users notice (Li, Krohn, Mazières and Shasha, 2004) |
//! | [`twopc`] | transactions over several servers, by two-phase locking and two-phase commit (Saltzer & Kaashoek, 2009, chapter 9) |
//! | [`chain`] | objects replicated along a chain of servers, and CRAQ (van Renesse & Schneider, 2004; Terrace & Freedman, 2009) |
//! | [`grove`] | a replicated store, read at every server by lease, whose servers are replaced while it runs (Sharma et al., 2023) |
//! | [`farm`] | transactions on objects in memory, by one-sided reads and writes, with fast recovery (Dragojević et al., 2015) |
//! | [`vmft`] | a virtual machine that goes on when its host fails, since another host replays its log (Scales et al., 2010) |
//! | [`dfs`] | files that clients copy, and memory that nodes share (Howard et al., 1988; Sandberg et al., 1985; Li & Hudak, 1989) |
//! | [`lambda`] | functions whose containers start before their images are loaded (Brooker et al., 2023) |
//! | [`ray`] | tasks that create tasks, and values that travel only where they are needed (Wang et al., 2021) |
//! | [`transport`] | reliable connections over datagrams, and calls executed at least, at most or exactly once (LSP, CMU 15-440; Birrell & Nelson, 1984) |
//! | [`gfs`] | a file system for large files, in replicated chunks to which many clients append (Ghemawat, Gobioff & Leung, 2003) |
//! | [`zookeeper`] | a replicated tree of small nodes for coordination, and its protocol Zab (Hunt et al., 2010; Junqueira et al., 2011) |
//! | [`spanner`] | transactions over replicated groups, in the order of real time (Corbett et al., 2012) |
//! | [`chardonnay`] | transactions on data on disk, in epochs, whose locks are held only for the time of their commit (Eldeeb et al., 2023) |
//! | [`dynamodb`] | a table of items in partitions, with transactions and admission control (Elhemali et al., 2022; Idziorek et al., 2023) |
//! | [`swim`] | members of a cluster that find out which of them have failed, joined or left (Das, Gupta & Motivala, 2002) |
//! | [`quorum`] | registers that a majority keeps, and objects that converge (Attiya, Bar-Noy & Dolev, 1995; Shapiro et al., 2011) |
//! | [`bitcoin`] | a ledger that strangers keep together, by proofs of work (Nakamoto, 2008) |
//! | [`dynamo`] | a store that always accepts writes, whose nodes may differ for a while (DeCandia et al., 2007) |
//! | [`mutex`] | mutual exclusion by five algorithms, elections, and a resource with fencing tokens (Lamport, 1978; Maekawa, 1985) |
//! | [`memcache`] | a database whose rows are cached in several clusters and regions (Nishtala et al., 2013) |
//! | [`snapshots`] | consistent snapshots of a running bank, and clocks for causes (Chandy & Lamport, 1985; Mattern, 1989) |
//!
//! The systems share a few modules: [`bugs`] (sets of planted bugs), [`probe`] (observation from outside the
//! nodes), [`channels`] (messages that arrive once and in order), [`sequential`] (small services that execute each request once), [`frames`] (the format of log files),
//! [`retry`] (time limits and retries of clients), [`server_config`] (servers in memory) and [`rsm`] (replicated
//! services).

// Shared modules have parts that only some of the systems use.
#![cfg_attr(not(feature = "all"), allow(dead_code, unreachable_pub, unused_imports, unused_macros))]

#[cfg(feature = "bitcoin")]
pub mod bitcoin;
pub mod bugs;
#[cfg(feature = "chain")]
pub mod chain;
pub mod channels;
#[cfg(feature = "chardonnay")]
pub mod chardonnay;
pub mod counter;
#[cfg(feature = "dfs")]
pub mod dfs;
mod directory;
#[cfg(feature = "dynamo")]
pub mod dynamo;
#[cfg(feature = "dynamodb")]
pub mod dynamodb;
mod encoding;
#[cfg(feature = "farm")]
pub mod farm;
mod fnv;
pub mod frames;
#[cfg(feature = "gfs")]
pub mod gfs;
mod group_commit;
#[cfg(feature = "grove")]
pub mod grove;
mod history;
mod journal;
pub mod kv;
#[cfg(feature = "kvonce")]
pub mod kvonce;
#[cfg(feature = "kvraft")]
pub mod kvraft;
#[cfg(feature = "lambda")]
pub mod lambda;
#[cfg(feature = "raft")]
pub mod list;
mod log;
#[cfg(feature = "mapreduce")]
pub mod mapreduce;
#[cfg(feature = "memcache")]
pub mod memcache;
#[cfg(feature = "mutex")]
pub mod mutex;
#[cfg(any(feature = "bitcoin", feature = "lambda", feature = "pbft"))]
pub mod outgoing;
#[cfg(feature = "paxos")]
pub mod paxos;
#[cfg(feature = "pbft")]
pub mod pbft;
pub mod pieces;
pub mod probe;
#[cfg(feature = "quorum")]
pub mod quorum;
#[cfg(feature = "raft")]
pub mod raft;
#[cfg(feature = "ray")]
pub mod ray;
mod records;
mod requests;
pub mod retry;
#[cfg(feature = "raft")]
pub mod rsm;
pub mod sequential;
pub mod server_config;
mod server_error;
#[cfg(feature = "shardkv")]
pub mod shardkv;
mod shared_state;
#[cfg(any(feature = "bitcoin", feature = "pbft"))]
pub mod signature;
#[cfg(feature = "snapshots")]
pub mod snapshots;
#[cfg(feature = "spanner")]
pub mod spanner;
#[cfg(feature = "sundr")]
pub mod sundr;
#[cfg(feature = "swim")]
pub mod swim;
#[cfg(feature = "transport")]
pub mod transport;
#[cfg(feature = "twopc")]
pub mod twopc;
#[cfg(feature = "vmft")]
pub mod vmft;
#[cfg(feature = "zookeeper")]
pub mod zookeeper;
