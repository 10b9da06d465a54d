//! The two state machines: one end of a connection, and the server's memory of calls.

mod endpoint;
mod ledger;

pub use endpoint::{Endpoint, Settings};
pub use ledger::{Effects, Ledger, Record};
