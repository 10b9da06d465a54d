//! The faults found in raft-log 0.4.6 and its dependency chunked-wal 0.2.3.

use hunt::stores::raft_log::RaftLog;
use stormglass::Stage;
use stormglass::sim::fs::{Fault, FileSystem};

use crate::one_fault::{Strike, one_fault, one_fault_on};

/// Recovery drops a last record that is cut short or all zeros, but not one of which only some sectors were written. That record was
/// never acknowledged, yet the log cannot be opened.
#[stormglass::story(from = 156, seeds = 2000)]
#[should_panic(expected = "checksum mismatch")]
async fn does_not_open_with_a_torn_last_record(stage: Stage) {
    one_fault::<RaftLog>(stage, 0, Strike::PowerLoss).await;
}

/// If the sync of the folder fails after the file of a new chunk was created, the file stays, and the log continues in the old chunk.
/// The two then overlap.
#[stormglass::story(from = 5, seeds = 500)]
#[should_panic(expected = "Gap between chunks")]
async fn does_not_open_after_a_failed_sync_of_its_folder(stage: Stage) {
    one_fault_on::<RaftLog>(FileSystem::Posix, stage, 1, Strike::InCommit(Fault::SyncError)).await;
}
