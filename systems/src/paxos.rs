//! A replicated log whose servers compete to lead (Lamport, 2001; van Renesse & Altinbuken, 2015). The crate
//! [`stormglass_paxos`] describes it.

#[cfg(feature = "stormglass-kvpaxos")]
#[doc(inline)]
pub use stormglass_kvpaxos as store;
#[doc(inline)]
pub use stormglass_paxos::*;
