//! Simulated runs of the systems that no story covers.

mod bitcoin;
mod chain;
mod dfs;
mod dynamo;
mod farm;
mod gfs;
mod grove;
mod kv;
mod lambda;
mod memcache;
mod mutex;
mod paxos;
mod quorum;
mod raft;
mod ray;
mod snapshots;
mod sundr;
mod swim;
mod transport;
mod twopc;
mod vmft;
mod zookeeper;
