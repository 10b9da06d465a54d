//! Short cluster tests of published libraries. Those of fjall, raft-engine and raft-rs fail: see docs/evaluation/new-bugs.md.

mod chitchat;
mod fjall;
mod raft;
mod raft_engine;
mod raft_server;
