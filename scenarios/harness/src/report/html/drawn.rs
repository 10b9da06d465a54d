//! Defines the data that an HTML report's JavaScript draws. Events are given by their indices in [`EventColumns`].

use std::collections::BTreeSet;

use rustc_hash::FxHashMap;
use serde::Serialize;

use super::steps::StepKind;
use crate::support::is_default;

/// All that is drawn of one run, or of one recorded history.
#[derive(Default, Serialize)]
pub(super) struct RunData {
    pub(super) name: String,
    pub(super) nodes: Vec<String>,
    /// The nodes that call operations; they are drawn on the left.
    pub(super) clients: BTreeSet<usize>,
    /// The names of the kinds of messages.
    pub(super) kinds: Vec<String>,
    pub(super) events: EventColumns,
    pub(super) steps: Vec<StepData>,
    /// The events on the chain of causes of the violation, the latest first.
    pub(super) chain: Vec<usize>,
    /// The event at which the run failed, or else its last event.
    pub(super) end: usize,
    /// The node on which the run failed.
    pub(super) node: usize,
    /// The node that made the wrong decision, such as the server that gave a wrong answer.
    pub(super) decided_by: usize,
    /// Pairs of a node and the last of its events that `decided_by` could know of.
    pub(super) known: Vec<(usize, usize)>,
    /// The number of events in the whole run.
    pub(super) total: usize,
    /// The number of steps that the report omits.
    pub(super) left_out: usize,
    pub(super) ends_at: u64,
    /// The edges of a dependency cycle: two events on the operations' bars, and a sentence.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) cycle: Vec<(usize, usize, String)>,
}

/// One list for each property of an event.
#[derive(Default, Serialize)]
pub(super) struct EventColumns {
    pub(super) id: Vec<u64>,
    pub(super) at: Vec<u64>,
    pub(super) node: Vec<usize>,
    /// For each event, the index of its nearest cause that the report includes, or -1.
    pub(super) cause: Vec<i64>,
    /// An index into `texts`.
    pub(super) text: Vec<usize>,
    pub(super) texts: Vec<String>,
    pub(super) payload: FxHashMap<usize, String>,
}

/// One sentence of the report, about the events from `first` to `last`. Most fields are copied from `ReportStep`.
#[derive(Default, Serialize)]
pub(super) struct StepData {
    pub(super) first: usize,
    pub(super) last: usize,
    pub(super) node: usize,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) other_nodes: Vec<usize>,
    pub(super) text: String,
    /// The shortened payloads of its request and the answers.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(super) said: String,
    pub(super) score: f32,
    pub(super) look: StepKind,
    /// The label of its interval in the diagram.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(super) short: String,
    #[serde(skip_serializing_if = "is_default")]
    pub(super) lane: usize,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) messages: Vec<MessageData>,
    /// The number of other steps with similar messages, or 0 if the report does not mention them.
    #[serde(skip_serializing_if = "is_default")]
    pub(super) alike: usize,
    /// The position of an operation in the linearization, and the event after which it took effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) place: Option<(usize, usize)>,
    /// Whether it is an operation that contradicts others.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) wrong: bool,
    /// Whether it is a fault or a delay that shrinking could not remove.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) needed: bool,
    /// Further details, each with its label.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) facts: Vec<(&'static str, String)>,
    /// The number of steps before this one that are not in the report.
    #[serde(skip_serializing_if = "is_default")]
    pub(super) gap: usize,
}

#[derive(Serialize)]
pub(super) struct MessageData {
    pub(super) kind: usize,
    pub(super) from: usize,
    pub(super) to: usize,
    pub(super) sent: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) arrived: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) lost: Option<usize>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) answer: bool,
    /// Whether it is a duplicate or late.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) odd: bool,
}
