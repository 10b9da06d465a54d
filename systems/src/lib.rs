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
//! Every system is a crate with these modules, in the order in which to read them:
//!
//! | module | content |
//! | --- | --- |
//! | `message` | the messages, with every field explained |
//! | `protocol` | the algorithm as pure functions: no I/O, no clock, no `async` |
//! | one per role | the processes of the system, named as in its paper: `server` and `client`, or `coordinator` and `worker` |
//! | `spec` | the promises of the system, one function per property |
//! | `bugs` | planted bugs, which can be switched on at run time |
//!
//! Each system is a crate of its own with a feature of its name, except [`counter`] and [`kv`], which are always there.
//! What they share is in `stormglass-base`, whose stable modules are re-exported here.

#[cfg(feature = "stormglass-paxos")]
pub mod paxos;
#[cfg(feature = "stormglass-raft")]
pub mod rsm;

#[doc(inline)]
pub use stormglass_base::storage::frames;
#[doc(inline)]
pub use stormglass_base::{bugs, channels, outgoing, pieces, probe, retry, sequential, server_config};
#[cfg(feature = "stormglass-raft")]
#[doc(inline)]
pub use stormglass_raft::list;
#[cfg(feature = "stormglass-signature")]
#[doc(inline)]
pub use stormglass_signature as signature;

/// Takes a line for each system: the feature that is named after its crate, and that crate under the system's name.
macro_rules! systems {
    ($($feature:literal $system:ident as $name:ident,)+) => {
        $(#[cfg(feature = $feature)] #[doc(inline)] pub use $system as $name;)+
    };
}

#[doc(inline)]
pub use {stormglass_counter as counter, stormglass_kv as kv};

systems! {
    "stormglass-bitcoin" stormglass_bitcoin as bitcoin,
    "stormglass-chain" stormglass_chain as chain,
    "stormglass-chardonnay" stormglass_chardonnay as chardonnay,
    "stormglass-dfs" stormglass_dfs as dfs,
    "stormglass-dynamo" stormglass_dynamo as dynamo,
    "stormglass-dynamodb" stormglass_dynamodb as dynamodb,
    "stormglass-farm" stormglass_farm as farm,
    "stormglass-gfs" stormglass_gfs as gfs,
    "stormglass-grove" stormglass_grove as grove,
    "stormglass-kvonce" stormglass_kvonce as kvonce,
    "stormglass-kvraft" stormglass_kvraft as kvraft,
    "stormglass-lambda" stormglass_lambda as lambda,
    "stormglass-mapreduce" stormglass_mapreduce as mapreduce,
    "stormglass-memcache" stormglass_memcache as memcache,
    "stormglass-mutex" stormglass_mutex as mutex,
    "stormglass-pbft" stormglass_pbft as pbft,
    "stormglass-quorum" stormglass_quorum as quorum,
    "stormglass-raft" stormglass_raft as raft,
    "stormglass-ray" stormglass_ray as ray,
    "stormglass-shardkv" stormglass_shardkv as shardkv,
    "stormglass-snapshots" stormglass_snapshots as snapshots,
    "stormglass-spanner" stormglass_spanner as spanner,
    "stormglass-sundr" stormglass_sundr as sundr,
    "stormglass-swim" stormglass_swim as swim,
    "stormglass-transport" stormglass_transport as transport,
    "stormglass-twopc" stormglass_twopc as twopc,
    "stormglass-vmft" stormglass_vmft as vmft,
    "stormglass-zookeeper" stormglass_zookeeper as zookeeper,
}
