//! Limits on runs, and the number of workers: arguments of every command that runs stories.

use std::time::Duration;

use clap::builder::RangedU64ValueParser;

use crate::support::{bytes, duration};

const HEADING: &str = "Resources";

/// Returns the number of cores.
pub fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// The limits on one run.
#[derive(clap::Args, Clone, Copy, Debug)]
pub struct Limits {
    /// Maximum CPU time of one run; the limit on real time is ten times this [default: the story's own
    /// limit, or else 30s, and 2m for a story file]
    #[arg(long = "cpu-limit", visible_alias = "timeout", value_name = "TIME", value_parser = duration)]
    #[arg(help_heading = HEADING, hide_short_help = true)]
    pub(crate) timeout: Option<Duration>,
    /// Memory limit of a worker process, and of each node that runs an executable
    #[arg(long, value_name = "SIZE", default_value = "4G", value_parser = bytes)]
    #[arg(help_heading = HEADING, hide_short_help = true)]
    pub memory: u64,
    /// Let the worker run with address randomisation; it then runs no world with processes, which need fixed
    /// addresses
    #[arg(long, hide = true)]
    pub(crate) any_addresses: bool,
}

impl Default for Limits {
    fn default() -> Self {
        Limits { timeout: None, memory: 4 << 30, any_addresses: false }
    }
}

impl Limits {
    /// Sets the default value and help text of the `--cpu-limit` option, for commands that have no
    /// story from which to take a timeout.
    pub fn with_default_timeout(option: clap::Arg, default: &'static str) -> clap::Arg {
        option
            .default_value(default)
            .help("Maximum CPU time of one run; the limit on real time is ten times this")
    }

    /// Returns the maximum CPU time of a run, for stories that do not set their own.
    pub fn timeout(self) -> Duration {
        self.timeout.unwrap_or(Duration::from_secs(30))
    }
}

/// The number of workers and the limits on each run.
#[derive(clap::Args, Clone, Copy, Default)]
pub struct Workers {
    /// Number of worker processes [default: number of cores]
    #[arg(long, short, value_name = "J", value_parser = RangedU64ValueParser::<usize>::new().range(1..))]
    #[arg(help_heading = HEADING, aliases = ["workers", "threads"])]
    jobs: Option<usize>,
    #[command(flatten)]
    pub(super) limits: Limits,
}

impl Workers {
    /// Returns `jobs` workers, or one for each core.
    pub fn new(jobs: Option<usize>, limits: Limits) -> Workers {
        Workers { jobs, limits }
    }

    /// Returns the options that differ from their defaults, for a printed command.
    pub(crate) fn arguments(self) -> Vec<String> {
        let Limits { timeout, memory, .. } = self.limits;
        let mut words = Vec::from_iter(self.jobs.map(|jobs| format!("--jobs={jobs}")));
        words.extend(timeout.map(|time| format!("--cpu-limit={}s", time.as_secs_f64())));
        if memory != Limits::default().memory {
            words.push(format!("--memory={memory}"));
        }
        words
    }

    /// Returns a worker for each core.
    pub(crate) fn with(limits: Limits) -> Workers {
        Workers { jobs: None, limits }
    }

    pub(crate) fn count(self) -> usize {
        self.jobs.unwrap_or_else(cores)
    }

    /// Returns the limits on each run.
    pub fn limits(self) -> Limits {
        self.limits
    }

    /// Returns workers with [`Limits::any_addresses`].
    pub(crate) fn at_any_addresses(self) -> Workers {
        Workers { limits: Limits { any_addresses: true, ..self.limits }, ..self }
    }
}
