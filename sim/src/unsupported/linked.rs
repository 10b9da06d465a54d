//! Platforms without processes.

use std::future::Future;

use crate::NodeId;
use crate::process::AnyMain;

pub(crate) fn add_process(name: &str, _: Vec<u8>, _: AnyMain) -> NodeId {
    unreachable!("process '{name}' on a platform where `guard::COVERED` is false")
}

/// Does nothing.
pub extern "C" fn point() {}

/// Does nothing.
pub fn prepare_fork_server() {}

/// Does nothing.
pub fn dismiss_threads() {}

pub(crate) mod deadlock {
    pub(crate) fn has_threads() -> bool {
        false
    }

    pub(crate) fn rest_of(_: crate::NodeId) -> Option<crate::engine::waits::Rest> {
        None
    }

    pub(crate) mod wakers {
        pub(crate) fn watch() {}

        pub(crate) fn suspended() -> Option<Vec<crate::engine::waits::Suspended>> {
            None
        }
    }
}

pub(crate) mod space {
    pub(crate) fn words_of<T>(_: &T) -> Vec<usize> {
        Vec::new()
    }

    pub(crate) fn begin(_: &str, _: &crate::process::Options) {}
}

pub(crate) fn on_threads<F: Future>(test: F) -> F {
    test
}

pub(crate) fn stacks(_: bool) -> Vec<crate::engine::waits::Stack> {
    Vec::new()
}
