//! The lines that a recording has besides its operations. They are comments to other readers of histories.

use serde::{Deserialize, Serialize};
use stormglass_harness::cluster::PartialOutages;

/// The beginning of the first line, which continues with the format number.
pub(super) const HEADER: &str = "# stormglass record, format ";

/// The version of the file's layout. Format 1 has no notes.
pub(super) const FORMAT: u32 = 2;

/// The beginning of a line with a [`Note`].
pub(super) const PREFIX: &str = "#: ";

/// Returns the first line of a recording.
pub fn header(first_key: u64, date: &str) -> String {
    format!("{HEADER}{FORMAT}, keys from {first_key}, nanoseconds since {date}")
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "note", rename_all = "kebab-case")]
pub enum Note {
    Setup(Setup),
    /// The operations below belong to this phase. None is in flight.
    Phase {
        phase: Phase,
        time: u64,
    },
    /// The latest operation of an adapter has ended without an answer. If it has `failed`, it had no effect.
    Error {
        client: String,
        time: u64,
        failed: bool,
        error: String,
    },
    /// All final reads of an adapter were answered.
    ReadBack {
        client: String,
    },
    /// An adapter has died of an assertion or of a reply that it could not parse.
    Death {
        client: String,
        error: String,
        class: String,
    },
    End(End),
}

impl Note {
    pub fn line(&self) -> String {
        format!("{PREFIX}{}", serde_json::json!(self))
    }
}

/// The parts of the story and of the command line on which the verdict depends.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Setup {
    pub adapters: Vec<Target>,
    /// The addresses that were given, but that no adapter uses.
    pub unused: Vec<String>,
    /// Whether the workload stores data.
    pub has_state: bool,
    /// The names of the anomalies that the story allows.
    pub allow: Vec<String>,
    /// The other rules of the check, as arguments of `stormglass check`.
    #[serde(default)]
    pub arguments: Vec<String>,
    pub partial_outages: PartialOutages,
    /// The names of the operations besides plain reads and writes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub operations: Vec<String>,
}

/// The servers to which an adapter connects.
#[derive(Clone, Serialize, Deserialize)]
pub struct Target {
    pub client: String,
    pub addresses: Vec<String>,
    /// Whether the story expects that they may never answer.
    pub idle: bool,
}

impl Target {
    /// Returns the name under which its outcomes are counted.
    pub fn address(&self) -> String {
        self.addresses.join(",")
    }
}

#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Phase {
    /// The probes that show what works before the workload.
    #[default]
    Opening,
    Workload,
    /// The probes that show what works after the recovery.
    Recovered,
    FinalReads,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(tag = "how", rename_all = "kebab-case")]
pub enum End {
    Completed,
    /// An adapter has exited at every start.
    NeverStarted {
        client: String,
    },
    /// An adapter has broken the protocol, or cannot be run.
    Aborted {
        error: String,
    },
}
