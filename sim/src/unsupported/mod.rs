//! Takes the place of the module `linux` on the platforms that cannot run linked processes. `build.rs` names them.

pub(crate) mod fork;
pub(crate) mod linked;
pub(crate) mod traced;
