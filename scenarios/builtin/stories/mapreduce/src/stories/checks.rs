//! How a job divides its input, what it leaves on the disks of its workers, and the numbers that its
//! coordinator returns.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use stormglass_harness::Stage;
use stormglass_mapreduce::coordinator::Summary;
use stormglass_mapreduce::spec::{Expected, Ghost, Probe};
use stormglass_sim::fs::{Calm, Fault, FaultRule};

use super::cluster::Cluster;
use super::setup::Setup;

impl Cluster {
    /// Checks that the workers, which have ended, have left nothing but the outputs of map tasks.
    pub(super) fn has_only_map_outputs(&self) {
        for worker in &self.workers {
            let files = self.stage.world().disk(*worker, |disk| disk.read_dir("worker", &mut Calm));
            let names: Vec<String> = files.into_iter().flatten().map(|file| file.name).collect();
            self.stage.claim(
                names.iter().all(|name| is_map_output(name)),
                "workers remove files that they no longer need",
                || format!("{names:?}"),
            );
        }
    }

    /// Returns the names of the files to which workers write from now on.
    pub(super) fn observe_files(&self) -> Rc<RefCell<BTreeSet<String>>> {
        let written: Rc<RefCell<BTreeSet<String>>> = Rc::default();
        for worker in &self.workers {
            let names = written.clone();
            // A rule that selects no file. `worker` is their directory.
            let rule = FaultRule::new(Fault::WriteError).when(move |path| {
                let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
                if name != "worker" {
                    names.borrow_mut().insert(name);
                }
                false
            });
            self.stage.world().disk(*worker, |disk| disk.fault(rule));
        }
        written
    }
}

/// Returns whether a worker's file is the output of a map task, and not one of the runs that are merged.
pub(super) fn is_map_output(name: &str) -> bool {
    name.starts_with("map-") && !name.contains("spill")
}

/// Checks that the splits cover each file exactly, and that none is empty or more than a tenth too long.
pub(super) fn check_splits(stage: &Stage, setup: &Setup) {
    let (job, lengths) = (setup.job(), 1..=setup.split + setup.split / 10);
    for (input, (path, content)) in (0..).zip(&setup.files) {
        let splits = job.splits.iter().filter(|split| split.input == input);
        let end = splits.clone().try_fold(0, |end, split| {
            (split.offset == end && lengths.contains(&split.length)).then(|| end + split.length)
        });
        stage.claim(end == Some(content.len() as u64), "the splits cover the input exactly", || {
            format!("{path} has {} bytes and {:?}", content.len(), splits.collect::<Vec<_>>())
        });
    }
}

/// Checks that the first word of each output is where the labs put it. Workers of different versions must agree on that.
pub(super) fn check_parts(stage: &Stage, setup: &Setup, expected: &Expected) {
    for (reduce, output) in expected.output.iter().filter(|_| setup.app == "wc") {
        let word = output.iter().take_while(|byte| **byte != b' ');
        let fnv =
            word.fold(0x811c_9dc5_u32, |hash, byte| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193));
        let part = (fnv & 0x7fff_ffff) % setup.reduces;
        stage.claim(output.is_empty() || part == *reduce, "a key's part is given by its FNV-1a hash", || {
            format!("the first word of output {reduce} belongs to output {part}")
        });
    }
}

/// Checks the numbers that a coordinator returns, unless it was restarted.
pub(super) fn check_summary(stage: &Stage, probe: &Probe, Summary { progress, .. }: &Summary) {
    let Some(counts) = probe.ghost(Ghost::counts).filter(|counts| counts.started == 1) else { return };
    // Each lost attempt is repeated, and each lost output.
    let retries = counts.failed..=counts.failed + counts.voided + counts.buried + counts.lost_outputs;
    let are_right = progress.reduces.0 == progress.reduces.1
        && u64::from(progress.backups) == counts.backups
        && u64::from(progress.buried) == counts.buried
        && retries.contains(&u64::from(progress.retries));
    stage.claim(are_right, "the coordinator counts what has happened", || {
        format!("{progress:?}, but the observer has seen {counts:?}")
    });
}
