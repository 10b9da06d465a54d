//! What a run records: messages, operations, faults and the nodes' standard error.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use serde::Serialize;
use stormglass_harness::internal::Failure;
use stormglass_harness::internal::cluster::{ErrorCounts, Operations};
use stormglass_harness::internal::recovery::Availability;

use super::history::History;
use super::message::Message;

pub(super) const WELL_FORMED: &str = "a node prints only messages";
pub(super) const ANSWERS: &str = "a reply has the form that its request asks for";

/// The oracle of a result that is undecided. Reports print it instead of the claim.
pub(super) const UNDECIDED: &str = "workload";

#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(super) struct Counts {
    pub(super) sent: u64,
    pub(super) received: u64,
}

#[derive(Default)]
pub(super) struct Journal {
    pub(super) history: History,
    pub(super) availability: Rc<RefCell<Availability>>,
    /// The outcomes of the requests to each node.
    pub(super) requests: BTreeMap<String, Operations>,
    pub(super) errors: ErrorCounts,
    /// Messages from or to a client.
    pub(super) clients: Counts,
    /// Messages among nodes and services.
    pub(super) servers: Counts,
    /// A line for each message that is sent or received, in a run whose files are kept.
    pub(super) messages: Option<String>,
    pub(super) stderr: BTreeMap<String, Vec<u8>>,
    /// The first breach of the protocol, or of `--message-limit`. It ends the run.
    pub(super) breach: Option<Failure>,
    /// Whether the run has made its final reads, after which no message is counted. `shrink` cuts runs off.
    pub(super) is_complete: bool,
}

impl Journal {
    pub(super) fn sent(&mut self, now: Duration, message: &Message) {
        self.counts(message).sent += u64::from(!self.is_complete);
        self.log(now, "send", message);
    }

    pub(super) fn received(&mut self, now: Duration, message: &Message) {
        self.counts(message).received += u64::from(!self.is_complete);
        self.log(now, "recv", message);
    }

    fn counts(&mut self, message: &Message) -> &mut Counts {
        if message.involves_client() { &mut self.clients } else { &mut self.servers }
    }

    fn log(&mut self, now: Duration, what: &str, message: &Message) {
        if let Some(log) = &mut self.messages {
            log.push_str(&format!("{what} {:.6} {}\n", now.as_secs_f64(), message.line));
        }
    }

    /// Returns the last lines of a node's standard error, for an error message.
    pub(super) fn last_words(&self, node: &str) -> String {
        let text = String::from_utf8_lossy(self.stderr.get(node).map_or(&[], Vec::as_slice));
        let mut lines: Vec<String> = text
            .lines()
            .rev()
            .filter(|line| !line.trim().is_empty())
            .take(20)
            .map(super::message::quoted)
            .collect();
        lines.reverse();
        if lines.is_empty() {
            return "It has written nothing to standard error".into();
        }
        format!("Its standard error ends with:\n  {}", lines.join("\n  "))
    }
}
