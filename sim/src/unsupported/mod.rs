//! Stubs that replace the `linux` module on platforms that cannot run linked processes. `build.rs`
//! decides which platforms those are.

pub(crate) mod fork;
pub(crate) mod linked;
pub(crate) mod traced;
