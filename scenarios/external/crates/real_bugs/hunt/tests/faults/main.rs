//! The faults that the search has found. Each test passes as long as its fault is there: when a new version fixes one, remove it.
//!
//! Each story starts at a seed that fails, and has further ones, since the meaning of a seed changes with Stormglass. The races
//! need `stormglass cargo test`. Tests in `by_hand` show the same faults without the simulator.

mod canopydb;
mod fjall;
mod jammdb;
mod okaywal;
mod omnipaxos;
mod one_fault;
mod persy;
mod raft;
mod raft_log;
mod surrealkv;

use std::path::{Path, PathBuf};

/// Returns an empty folder on the host.
fn scratch(name: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    _ = std::fs::remove_dir_all(&folder);
    std::fs::create_dir_all(&folder).expect("the target folder is writable");
    folder
}
