//! The file of `--history`: the lines that a simulated run has checked, below comments with the rest of what its
//! check knew.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::file_kind::HISTORY_HEADER;
use super::shell::shell_word;
use super::terminal::printable;

/// The comment in the second line of an exported history.
#[derive(Default, Serialize, Deserialize)]
pub struct HistoryNote {
    /// Whether the clients have finished.
    pub complete: bool,
    /// The number of lines with operations.
    pub operations: usize,
    /// Whether replicas still had time to catch up.
    #[serde(default)]
    pub may_lag: bool,
    /// The times at which each client called its final reads.
    #[serde(default)]
    pub final_reads: BTreeMap<String, BTreeSet<u64>>,
    /// The anomalies that the story tolerates.
    #[serde(default)]
    pub allow: Vec<String>,
    /// Describes a scan with an entry too many, which its gets in the lines cannot show.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub extra_entry: Option<String>,
}

impl HistoryNote {
    /// The format number of the file.
    pub const FORMAT: u32 = 1;

    /// What stands between the name of a client and the number of one of its sessions.
    pub const SESSION: char = '#';

    /// Returns the whole file. `arguments` are those of `stormglass check`, if they are known.
    pub fn file(mut self, arguments: &[String], lines: &str) -> String {
        self.operations = lines.lines().count();
        let mut file = format!(
            "{HISTORY_HEADER}{}, virtual nanoseconds\n#: {}\n",
            Self::FORMAT,
            serde_json::json!(self)
        );
        if !arguments.is_empty() {
            let arguments = Vec::from_iter(arguments.iter().map(|it| shell_word(it))).join(" ");
            file += &format!("# stormglass check FILE {}\n", printable(&arguments).replace('\n', " "));
        }
        file + lines
    }

    /// Returns the client whose final read this is, if it is one. It may have used several sessions.
    pub fn final_reader<'a>(&self, session: &'a str, call: u64) -> Option<&'a str> {
        let mut names = [session].into_iter().chain(session.split(Self::SESSION).next());
        names.find(|name| self.final_reads.get(*name).is_some_and(|calls| calls.contains(&call)))
    }
}
