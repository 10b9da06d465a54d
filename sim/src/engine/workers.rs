//! The worker threads of tokio in linked processes: what the test has asked for, and what its processes had.

/// The environment variable from which tokio takes its default number of workers.
pub(crate) const VARIABLE: &str = "TOKIO_WORKER_THREADS";

/// How a world treats the multi-thread runtimes of its linked processes.
#[derive(Clone, Copy, Debug, Default)]
pub struct WorkerSettings {
    /// The value of `TOKIO_WORKER_THREADS` in a process that does not set the variable itself.
    pub count: Option<usize>,
    /// Whether a runtime with several workers gets parallel tasks although that variable is not set.
    pub follows_runtime: bool,
}

/// The multi-thread runtimes that the linked processes of a run have started.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TaskMode {
    /// There was no such runtime.
    Unused,
    /// Every task ran until it waited.
    Serial,
    /// The tasks of some process could overlap.
    Parallel,
}

pub(crate) struct Workers {
    pub(crate) settings: WorkerSettings,
    pub(crate) mode: TaskMode,
    /// Why parallel tasks lack some of their preemption points.
    pub(crate) missing_points: Option<&'static str>,
}

impl Workers {
    pub(crate) const NONE: Workers = Workers {
        settings: WorkerSettings { count: None, follows_runtime: false },
        mode: TaskMode::Unused,
        missing_points: None,
    };
}
