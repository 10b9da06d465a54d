//! Short cluster tests of published libraries. Those of fjall, raft-engine and raft-rs fail: see this crate's README.

mod chitchat;
mod fjall;
mod raft;
mod raft_engine;
mod raft_server;
