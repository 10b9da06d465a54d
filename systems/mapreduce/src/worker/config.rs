//! The configuration and errors of a worker.

use std::io;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use futures::future::LocalBoxFuture;

use crate::app;
use crate::bugs::Bugs;
use crate::message::{JobInfo, Task};
use crate::slashes::with_slashes;
use crate::spec::Probe;

/// A callback that is awaited before each task, by which a story can delay tasks or crash the worker.
pub type BeforeTask = Rc<dyn Fn(Task) -> LocalBoxFuture<'static, ()>>;

/// A callback that receives the description of each job that a worker joins.
pub type OnJoin = Rc<dyn Fn(&JobInfo)>;

/// The configuration of a worker.
#[derive(Clone)]
pub struct Config {
    /// The address of the coordinator, "coordinator:7000".
    pub coordinator: String,
    /// The address of the store, "store:7001".
    pub store: String,
    /// The address to listen at for other workers. The default, ":7100", is loopback outside of a world.
    pub listen: String,
    /// The address that other workers use; `None`: the one that it listens at.
    pub announce: Option<String>,
    /// The directory for intermediate files. Its content is deleted.
    pub directory: PathBuf,
    /// Whether this machine has the store's input files under the same paths.
    pub near_store: bool,
    /// The approximate number of bytes of pairs to keep in memory.
    pub memory: usize,
    /// The number of bytes to read or send at a time.
    pub chunk: usize,
    /// The maximum number of runs on disk before they are merged; at least 2.
    pub fan_in: usize,
    /// Time limit for the reply to one message.
    pub reply: Duration,
    /// Pause before a request is repeated.
    pub poll: Duration,
    /// How long to continue without a reply of the coordinator or the store.
    pub patience: Duration,
    /// Returns the application for its name and arguments.
    pub find: app::Find,
    /// Called for every job that the worker joins.
    pub joined: Option<OnJoin>,
    /// Awaited before every task.
    pub toil: Option<BeforeTask>,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

impl Config {
    /// Returns the configuration for a worker of this coordinator, which is the store, too.
    pub fn of(coordinator: impl Into<String>) -> Config {
        let coordinator = coordinator.into();
        Config {
            store: coordinator.clone(),
            coordinator,
            listen: ":7100".into(),
            announce: None,
            directory: "worker".into(),
            near_store: false,
            memory: 64 << 20,
            chunk: 1 << 20,
            fan_in: 64,
            reply: Duration::from_secs(2),
            poll: Duration::from_millis(100),
            patience: Duration::from_secs(60),
            find: app::built_in,
            joined: None,
            toil: None,
            bugs: Bugs::NONE,
            probe: Probe::disabled(),
        }
    }
}

/// Why a worker ended before its job.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The port failed.
    #[error("the worker cannot listen at {address}: {source}")]
    Port {
        /// The address.
        address: String,
        /// The error of the network.
        source: io::Error,
    },
    /// The directory failed.
    #[error("the worker cannot use its directory {}: {source}", with_slashes(path))]
    Directory {
        /// The directory.
        path: PathBuf,
        /// The error of the disk.
        source: io::Error,
    },
    /// The coordinator did not reply for [`Config::patience`].
    #[error("no reply from the coordinator at {0} within the timeout")]
    Alone(String),
    /// The thread for the worker's background tasks cannot be started.
    #[error("the worker cannot start a thread: {0}")]
    Thread(io::Error),
    /// The worker does not have the job's application.
    #[error("{0}")]
    Application(String),
}
