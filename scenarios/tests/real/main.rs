//! The command `stormglass` with real processes, sockets on the loopback interface, and files in temporary
//! directories.

#![cfg(all(feature = "systems", unix))]

#[path = "../chosen/mod.rs"]
mod chosen;
mod cluster;
mod cluster_command;
mod errors;
mod killed;
mod kvraft;
mod lost_data;
mod mapreduce;
mod only_copy;
mod oracles;
mod processes;
mod raft;
mod released;
mod shardkv;
mod worlds;
