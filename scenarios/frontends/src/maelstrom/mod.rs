//! Tests of nodes that speak the protocol of Maelstrom: JSON messages, one per line, on the standard streams.
//!
//! A test is a story, built from its [`Settings`]. `story` has its phases. Each node is an executable (`node`), whose
//! lines `network` carries over simulated links, to other nodes, to the `services` and to each `client`. `workload` says
//! what the clients send, `nemesis` injects the faults, and `results` checks what the `journal` has recorded.
//!
//! These details differ from Maelstrom:
//!
//! - A message takes 50 to 250 µs longer than `--latency`. It travels over the links of the node that printed it, even
//!   if its `src` names another node.
//! - A client keeps its name after a timeout, and `lin-kv` accepts any `--concurrency`.
//! - If the last writes of a run have failed, the clients continue until a write succeeds. If none succeeds within a
//!   minute, the result is unknown.
//! - With the faults `crash` or `pause`, an `echo` request may stay unanswered.
//! - In a campaign, the command exits with 1 instead of 255 if a node exits or does not answer `init`.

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
