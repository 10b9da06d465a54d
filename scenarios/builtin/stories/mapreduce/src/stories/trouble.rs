//! Disturbances that the harness cannot inject: starting the next job, changing an input, and reporting a worker's death.

use std::time::Duration;

use futures::FutureExt;
use stormglass_mapreduce::message::Gone;
use stormglass_sim::fs::{Calm, OpenOptions};
use stormglass_sim::net::rpc;
use stormglass_sim::time::sleep;

use super::cluster::{Cluster, put_files};
use super::reference::File;
use super::setup::address;

impl Cluster {
    /// Replaces the earlier job by the main one.
    pub(super) fn begin_main_job(&self) {
        self.seen.begun.set(true);
        for node in [self.store, self.coordinator] {
            self.stage.world().crash(node);
            self.stage.world().restart(node);
        }
    }

    /// Shortens all copies of an input file.
    pub(super) fn truncate(&self, path: &str, length: u64) {
        self.seen.changed_input.replace(Some(path.to_owned()));
        for &node in self.workers.iter().chain([&self.store]) {
            self.stage.world().disk(node, |disk| {
                // Some nodes have no copy.
                if let Ok(handle) = disk.open(path, OpenOptions::new().write(true), &mut Calm) {
                    disk.set_len(handle, length, &mut Calm).expect("a disk without faults truncates files");
                    disk.close(handle);
                }
            });
        }
    }

    /// Writes input files again, on all nodes.
    pub(super) fn restore(&self, files: &[File]) {
        self.workers.iter().chain([&self.store]).for_each(|node| put_files(self.stage.world(), *node, files));
    }

    /// Tells the coordinator that a worker has died, as the process that started the worker would.
    pub(super) fn report_death(&self, worker: usize) {
        drop(stormglass_sim::task::spawn(async move {
            let gone = Gone { address: address(worker) };
            // The first pause lets the worker's request to join arrive before the report.
            let tell = |()| rpc::call("coordinator:7000", &gone, Duration::from_secs(1));
            while sleep(Duration::from_millis(100)).then(tell).await.is_err() {}
        }));
    }
}
