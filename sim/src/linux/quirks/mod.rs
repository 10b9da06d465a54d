//! Everything that the simulator knows about particular language runtimes.
//!
//! The workarounds in [`go`], [`jvm`] and [`python`] change what a program experiences, so each
//! has a switch in `process::Timing`. [`buffering`] has one in `Program`. [`symbols`] only guides the
//! placement of breakpoints.

pub(super) mod buffering;
pub(super) mod go;
pub(super) mod jvm;
pub(super) mod python;
pub(super) mod symbols;
