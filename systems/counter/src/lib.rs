//! A server that counts requests, each once, however often it arrives: the smallest system, to read first and to
//! copy for a new one.
//!
//! | promise | code that keeps it | property |
//! | --- | --- | --- |
//! | a request is counted once | [`protocol::Counter::step`] | [S1](stormglass_base::sequential::executed_once) |
//! | the reply is the count after the request | [`protocol::Counter::step`] | [S2](stormglass_base::sequential::reply_of_execution) |
//!
//! The client is [`sequential::Client`](stormglass_base::sequential::Client). Left out: crashes. The count is in memory, and a
//! restarted server begins at zero.

pub mod bugs;
pub mod message;
pub mod protocol;
pub mod server;
pub mod spec;
