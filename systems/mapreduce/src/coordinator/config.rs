//! The configuration, result and errors of a coordinator.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use super::CheckpointError;
use crate::bugs::Bugs;
use crate::protocol::{Job, Policy, Progress};
use crate::slashes::with_slashes;
use crate::spec::Probe;
use crate::store;

/// A callback that receives the progress of the job.
pub type Report = Rc<dyn Fn(&Progress)>;

/// The configuration of a coordinator.
#[derive(Clone)]
pub struct Config {
    /// The address to listen at. The default, ":7000", is loopback outside of a world.
    pub address: String,
    /// The job.
    pub job: Job,
    /// Time limits, retries and backup tasks.
    pub policy: Policy,
    /// The directory of the checkpoint; `None`: a crash ends the job, as in the paper.
    pub checkpoint: Option<PathBuf>,
    /// The store to serve at the same address, if any.
    pub store: Option<store::Config>,
    /// The address of the store, if it is served elsewhere. A coordinator that knows no store cannot check whether
    /// inputs and outputs have changed.
    pub store_address: Option<String>,
    /// The interval between checks for dead workers. [`Policy::look_every`] is used if it is shorter.
    pub tick: Duration,
    /// How long to wait, after the end of the job, for workers that do not know it yet.
    pub linger: Duration,
    /// Called with the progress after each change and each check for dead workers.
    pub report: Option<Report>,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

impl Config {
    /// Returns the configuration for a job at ":7000", without a checkpoint and a store.
    pub fn new(job: Job) -> Config {
        Config {
            address: ":7000".into(),
            job,
            policy: Policy::default(),
            checkpoint: None,
            store: None,
            store_address: None,
            tick: Duration::from_millis(250),
            linger: Duration::from_secs(3),
            report: None,
            bugs: Bugs::NONE,
            probe: Probe::disabled(),
        }
    }
}

/// The result of a job.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Summary {
    /// The counters (§4.9).
    pub counters: BTreeMap<String, u64>,
    /// Numbers of tasks, retries and backup tasks.
    pub progress: Progress,
}

/// Why a coordinator ended without a result.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The checkpoint failed. Everything that was answered is on disk; a restarted coordinator resumes the
    /// job.
    #[error("the coordinator stops because its checkpoint failed: {0}")]
    Checkpoint(#[from] CheckpointError),
    /// The port failed.
    #[error("the coordinator cannot serve at {address}: {source}")]
    Port {
        /// The address.
        address: String,
        /// The error of the network.
        source: io::Error,
    },
    /// The output directory failed.
    #[error("cannot use {} for output: {source}", with_slashes(path))]
    Store {
        /// The directory.
        path: PathBuf,
        /// The error of the disk.
        source: io::Error,
    },
    /// The application fails, so the job would fail again.
    #[error("the job has failed: {0}")]
    Job(String),
    /// A disk, an input, the store or the workers failed. After a repair, a coordinator that is started with
    /// the same checkpoint resumes the job.
    #[error("the job has stopped: {0}")]
    Stopped(String),
}
