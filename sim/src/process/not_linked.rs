//! Platforms without processes.

use std::future::Future;

use super::AnyMain;
use crate::NodeId;

pub(super) fn add_process(name: &str, _: AnyMain) -> NodeId {
    unreachable!("process '{name}' on a platform where `guard::COVERED` is false")
}

/// Does nothing.
pub extern "C" fn point() {}

pub(super) mod space {
    pub(in crate::process) fn begin(_: &str, _: Vec<u8>, _: &crate::process::Options) {}
}

pub(super) fn on_threads<F: Future>(test: F) -> F {
    test
}

pub(crate) fn stacks(_: bool) -> Vec<crate::engine::waits::Stack> {
    Vec::new()
}
