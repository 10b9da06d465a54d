//! The network of a world at work: ports, the transmission and delivery of messages, and the hosts' part of TCP.

pub(crate) mod connections;
mod counters;
mod neighbours;
pub(crate) mod packets;
pub(crate) mod ports;
mod tcp;
pub(crate) mod transmit;

pub(crate) use tcp::Opener;
