//! The models of hardware and chance: plain state machines, which know nothing of tasks or of the world that owns them.

pub(crate) mod collect;
pub mod container;
pub(crate) mod disk;
pub(crate) mod exit;
pub(crate) mod link;
pub(crate) mod network;
pub(crate) mod os_error;
pub(crate) mod patterns;
pub(crate) mod random;
pub(crate) mod timers;
