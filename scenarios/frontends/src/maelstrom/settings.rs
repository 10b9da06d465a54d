//! The settings of a test: Maelstrom's flags, with their names and defaults.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum, value_parser};
use serde::{Deserialize, Serialize};
use stormglass_checker::transactions::Isolation;
use stormglass_checker::workloads::Kind;

use super::nemesis::Nemesis;
use super::services;
use super::topology::Topology;
use super::workload::Workload;

/// The most nodes, and the most clients, of a test.
const MAX_NODES: usize = 1000;

/// The longest duration of a flag, in seconds.
const MAX_SECONDS: f64 = 1e6;

#[derive(Args, Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Settings {
    /// The program of a node
    #[arg(long, value_name = "FILE")]
    pub(super) bin: PathBuf,
    /// Arguments of the program
    #[arg(value_name = "ARGS")]
    pub(super) args: Vec<String>,
    /// Set an environment variable of the program, or pass on yours of that name; it inherits PATH and a few others
    #[arg(long, value_name = "NAME[=VALUE]", value_parser = variable, hide_short_help = true)]
    pub(super) env: Vec<String>,
    /// A file or folder that the program may read, besides those around it, the current folder and PATH
    #[arg(long, value_name = "PATH", hide_short_help = true)]
    pub(super) readable: Vec<PathBuf>,
    /// What the clients do
    #[arg(long, short, value_name = "NAME", default_value = "lin-kv", help_heading = "Workload")]
    pub(super) workload: Workload,
    /// Number of nodes, named from n0. Overrides --nodes
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..=MAX_NODES as u64))]
    node_count: Option<u64>,
    /// Names of the nodes
    #[arg(
        long,
        short,
        alias = "node",
        value_name = "NAMES",
        value_delimiter = ',',
        default_value = "n1,n2,n3,n4,n5",
        hide_short_help = true
    )]
    pub(super) nodes: Vec<String>,
    /// Number of clients; 3n is three per node [default: 1n; 2n for lin-kv]
    #[arg(long, value_name = "N | Nn", help_heading = "Workload")]
    concurrency: Option<String>,
    /// Virtual seconds in which clients begin operations
    #[arg(long, value_name = "SECONDS", default_value = "60", value_parser = seconds, help_heading = "Workload")]
    pub(super) time_limit: Duration,
    /// Approximate number of operations per second, of all clients together
    #[arg(long, default_value = "5", value_parser = rate, help_heading = "Workload")]
    pub(super) rate: f64,
    /// Mean latency between nodes and to services, in milliseconds
    #[arg(long, value_name = "MILLIS", default_value = "0", value_parser = value_parser!(u64).range(..=1_000_000), help_heading = "Network and faults")]
    pub(super) latency: u64,
    /// Distribution of that latency
    #[arg(
        long,
        value_name = "TYPE",
        default_value = "constant",
        help_heading = "Network and faults",
        hide_short_help = true
    )]
    pub(super) latency_dist: Distribution,
    /// Faults to inject
    #[arg(long, value_name = "FAULTS", value_delimiter = ',', help_heading = "Network and faults")]
    pub(super) nemesis: Vec<Nemesis>,
    /// Mean virtual seconds between the beginning of a fault and its end, and until the next one
    #[arg(long, value_name = "SECONDS", default_value = "10", value_parser = seconds, help_heading = "Network and faults", hide_short_help = true)]
    pub(super) nemesis_interval: Duration,
    /// The neighbours that the workload broadcast offers to the nodes
    #[arg(
        long,
        value_name = "SPEC",
        default_value = "grid",
        help_heading = "Workload",
        hide_short_help = true
    )]
    pub(super) topology: Topology,
    /// The share of operations that must succeed: a number from 0 to 1, or `total`
    #[arg(long, value_name = "EXPECTED", value_parser = availability, help_heading = "Checks", hide_short_help = true)]
    pub(super) availability: Option<f64>,
    /// The isolation levels that transactions must have
    #[arg(long, value_name = "MODELS", value_delimiter = ',', default_value = "strict-serializable", value_parser = level, help_heading = "Checks", hide_short_help = true)]
    pub(super) consistency_models: Vec<String>,
    /// Number of keys in use at a time, for transactions and kafka
    #[arg(long, value_name = "N", default_value = "10", value_parser = value_parser!(u64).range(1..=100_000), help_heading = "Workload", hide_short_help = true)]
    pub(super) key_count: u64,
    /// Maximum number of operations in a transaction
    #[arg(long, value_name = "N", default_value = "4", value_parser = value_parser!(u64).range(1..=100_000), help_heading = "Workload", hide_short_help = true)]
    pub(super) max_txn_length: u64,
    /// Writes to a key before another one replaces it, for transactions and kafka
    #[arg(long, value_name = "N", default_value = "16", value_parser = value_parser!(u64).range(1..), help_heading = "Workload", hide_short_help = true)]
    pub(super) max_writes_per_key: u64,
    /// For txn-rw-register, the number that the nodes answer for a missing key instead of null
    #[arg(long, value_name = "N", value_parser = value_parser!(i64).range(..=0), allow_negative_numbers = true, help_heading = "Checks", hide_short_help = true)]
    pub(super) initial: Option<i64>,
    /// Maximum messages per node and virtual second; beyond it the run ends with the result `unknown`
    #[arg(long, value_name = "N", default_value = "10000", help_heading = "Checks", hide_short_help = true)]
    pub(super) message_limit: u64,
    /// Anomalies to tolerate, as Maelstrom does: unexpected, aborted-read, diverged, or unanswered for nodes that stay unavailable
    #[arg(long, value_name = "NAMES", value_delimiter = ',', value_parser = anomaly, help_heading = "Checks", hide_short_help = true)]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    allow: Vec<String>,
    /// Also fail on what a correct system may show, such as duplicates and messages that no poll returned
    #[arg(long)]
    #[serde(default)]
    pub(super) strict: bool,
    /// Whether `bin` is a script without `#!`.
    #[arg(skip)]
    #[serde(skip)]
    pub(super) needs_shell: bool,
    /// The number that `concurrency` stands for.
    #[arg(skip)]
    pub(super) clients: usize,
    /// The working directory of the nodes. What they write there goes to their own disks.
    #[arg(skip)]
    pub(super) folder: PathBuf,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Distribution {
    Constant,
    Uniform,
    Exponential,
}

impl Settings {
    /// Copies this process's working directory into the settings, along with the environment
    /// variables that nodes inherit, such as `PATH`.
    pub(crate) fn inheriting(mut self) -> Result<Settings, String> {
        self.folder = std::env::current_dir().map_err(|error| format!("the current folder: {error}"))?;
        self.env.splice(..0, super::surroundings::inherited());
        Ok(self)
    }

    /// Makes paths absolute, and works out the nodes and clients. The error says which flag is wrong.
    pub(crate) fn resolved(mut self) -> Result<Settings, String> {
        let absolute = |flag: &str, path: &PathBuf| {
            path.canonicalize().map_err(|error| format!("{flag} {}: {error}", path.display()))
        };
        self.bin = absolute("--bin", &self.bin)?;
        self.needs_shell = super::node::needs_shell(&self.bin);
        self.readable =
            self.readable.iter().map(|path| absolute("--readable", path)).collect::<Result<_, _>>()?;
        if let Some(count) = self.node_count {
            self.nodes = (0..count).map(|number| format!("n{number}")).collect();
        }
        let mut seen = BTreeSet::new();
        for name in &mut self.nodes {
            *name = name.trim().to_owned();
            let is_word = name.starts_with(|first: char| first.is_ascii_alphabetic() && first != 'c')
                && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '-' || c == '_');
            let is_taken =
                services::NAMES.contains(&&**name) || matches!(&**name, "world" | "test" | "localhost");
            if !is_word || is_taken || !seen.insert(name.clone()) {
                return Err(format!(
                    "--nodes: {name:?} cannot name a node. Use different words of letters, digits, `-` and `_`, such as n1; \
                     those that begin with c are clients"
                ));
            }
        }
        let default = if self.workload == Workload::LinKv { "2n" } else { "1n" };
        let text = self.concurrency.as_deref().unwrap_or(default);
        let (digits, factor) = text.strip_suffix('n').map_or((text, 1), |digits| (digits, self.nodes.len()));
        let clients = digits.parse::<usize>().ok().and_then(|number| number.checked_mul(factor));
        self.clients = clients.filter(|clients| (1..=MAX_NODES).contains(clients)).ok_or_else(|| {
            format!("--concurrency {text}: expected 1 to {MAX_NODES} clients, as a number or per node, such as 10 or 2n")
        })?;
        if self.initial.is_some() && self.workload != Workload::TxnRwRegister {
            return Err("--initial applies only to the workload txn-rw-register".into());
        }
        super::node::check(&self)?;
        Ok(self)
    }
}

fn seconds(text: &str) -> Result<Duration, String> {
    let seconds = text.parse().ok().filter(|seconds| (0.001..=MAX_SECONDS).contains(seconds));
    seconds
        .map(Duration::from_secs_f64)
        .ok_or_else(|| format!("expected seconds from 0.001 to {MAX_SECONDS}"))
}

fn rate(text: &str) -> Result<f64, String> {
    let rate = text.parse().ok().filter(|rate| *rate == 0.0 || (1e-6..=1e6).contains(rate));
    rate.ok_or_else(|| "expected a number from 0 to 1000000".to_owned())
}

fn availability(text: &str) -> Result<f64, String> {
    let share = if text == "total" { Some(1.0) } else { text.parse().ok() };
    share
        .filter(|share| (0.0..=1.0).contains(share))
        .ok_or_else(|| "expected `total`, or a number from 0 to 1".to_owned())
}

/// The anomalies that Maelstrom accepts, and that fail a test here.
const BEYOND_MAELSTROM: [Kind; 4] = [Kind::Unexpected, Kind::AbortedRead, Kind::Diverged, Kind::Unanswered];

impl Settings {
    /// Returns the anomalies of `--allow`.
    pub(super) fn allowed(&self) -> Vec<Kind> {
        BEYOND_MAELSTROM
            .into_iter()
            .filter(|kind| self.allow.iter().any(|name| name == kind.name()))
            .collect()
    }
}

fn anomaly(text: &str) -> Result<String, String> {
    let names = BEYOND_MAELSTROM.map(Kind::name);
    if names.contains(&text) {
        Ok(text.to_owned())
    } else {
        Err(format!("expected one of {}", names.join(", ")))
    }
}

fn level(text: &str) -> Result<String, String> {
    let name = match text.trim() {
        "strong-serializable" => "strict-serializable",
        name => name,
    };
    name.parse::<Isolation>().map(|level| level.name().to_owned())
}

fn variable(text: &str) -> Result<String, String> {
    crate::variables::assignment(text).map(|(name, value)| format!("{name}={value}"))
}
