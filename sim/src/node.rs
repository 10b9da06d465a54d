//! The running node, as its own code sees it.

pub use crate::node_id::NodeId;

use crate::engine::{self, CONTEXT, lifecycle};

/// Returns whether this code runs in a world.
pub fn is_simulated() -> bool {
    engine::is_simulated()
}

/// Returns the name of the running node; outside of a world, that of the host.
pub fn name() -> String {
    if !is_simulated() {
        // Shells set `HOSTNAME` but do not export it.
        let of_kernel = std::fs::read_to_string("/proc/sys/kernel/hostname").ok();
        let name = of_kernel.map(|name| name.trim().to_owned()).or_else(|| std::env::var("HOSTNAME").ok());
        return name.unwrap_or_else(|| "localhost".to_owned());
    }
    CONTEXT.with(|context| context.world.borrow().node_name(context.node.get()).to_owned())
}

/// Ends the node's process immediately, as `std::process::abort` does, for code that must not continue, such
/// as a server after a failed fsync. In a world this crashes the node and is not a finding. It unwinds the
/// task. Code that catches the unwinding can neither send nor write, and ends after the step.
pub fn abort() -> ! {
    if !is_simulated() {
        std::process::abort();
    }
    lifecycle::abort_node()
}
