//! Simulated runs of the systems that no story covers, real runs, and former names.

#[cfg(feature = "stormglass-bitcoin")]
mod bitcoin;
#[cfg(feature = "stormglass-chain")]
mod chain;
#[cfg(feature = "stormglass-dfs")]
mod dfs;
#[cfg(feature = "stormglass-dynamo")]
mod dynamo;
#[cfg(feature = "stormglass-farm")]
mod farm;
#[cfg(feature = "stormglass-gfs")]
mod gfs;
#[cfg(feature = "stormglass-grove")]
mod grove;
mod kv;
#[cfg(feature = "stormglass-lambda")]
mod lambda;
#[cfg(feature = "stormglass-memcache")]
mod memcache;
#[cfg(feature = "stormglass-mutex")]
mod mutex;
#[cfg(feature = "stormglass-paxos")]
mod paxos;
#[cfg(feature = "stormglass-quorum")]
mod quorum;
#[cfg(feature = "stormglass-raft")]
mod raft;
#[cfg(feature = "stormglass-ray")]
mod ray;
#[cfg(feature = "stormglass-snapshots")]
mod snapshots;
#[cfg(feature = "stormglass-sundr")]
mod sundr;
#[cfg(feature = "stormglass-swim")]
mod swim;
#[cfg(feature = "stormglass-transport")]
mod transport;
#[cfg(feature = "stormglass-twopc")]
mod twopc;
#[cfg(feature = "stormglass-vmft")]
mod vmft;
#[cfg(feature = "stormglass-zookeeper")]
mod zookeeper;

#[cfg(feature = "all")]
#[cfg(feature = "stormglass-kvonce")]
mod real;
