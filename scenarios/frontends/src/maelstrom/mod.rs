//! Tests of nodes that speak the protocol of Maelstrom: JSON messages, one per line, on the standard streams.
//!
//! A test is a story, built from its [`Settings`]. `story` has its phases. Each node is an executable (`node`), whose
//! lines `network` carries over simulated links, to other nodes, to the `services` and to each `client`. `workload` says
//! what the clients send, `nemesis` injects the faults, and `results` checks what the `journal` has recorded.

mod client;
mod command;
mod figures;
mod history;
mod journal;
mod message;
mod nemesis;
mod network;
mod node;
mod recovery;
mod results;
mod services;
mod settings;
mod store;
mod story;
mod surroundings;
mod topology;
mod workload;

pub(crate) use command::Maelstrom;
pub(crate) use workload::has_workload;
