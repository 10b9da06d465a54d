//! What the built-in systems of Stormglass share. Users depend on `stormglass-systems`, which re-exports the stable
//! part of it.

pub mod admission;
pub mod bugs;
pub mod channels;
pub mod encoding;
pub mod figure;
pub mod fnv;
pub mod history;
pub mod identity;
pub mod lease;
pub mod objects;
pub mod outgoing;
pub mod pieces;
pub mod probe;
mod requests;
pub mod retry;
pub mod rsm;
pub mod sequential;
pub mod server_config;
pub mod server_error;
pub mod shared_state;
pub mod storage;
pub mod transactions;
pub mod version_vector;
pub mod versioned;
