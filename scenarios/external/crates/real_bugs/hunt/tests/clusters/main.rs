//! Short cluster tests of published libraries. Those of fjall and raft-rs fail: see docs/evaluation/new-bugs.md.

mod chitchat;
mod fjall;
mod raft;
mod raft_server;
