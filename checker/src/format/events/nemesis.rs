//! Events from the nemesis, the process that injects faults. Reports show these events, but checks
//! ignore them.

use crate::format::edn::Value;

/// An event logged by Jepsen's fault injector, the `:nemesis` process.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct NemesisEvent {
    /// The 1-based line number on which the event begins.
    pub line: u64,
    /// The event's name, such as `start-partition`.
    pub f: String,
    /// The event's value as text, or `None` if the value is `nil`.
    pub value: Option<String>,
    /// The time of the event, on the same clock as the operations. An event without a `:time` gets
    /// the time of the previous client event.
    pub time: u64,
}

/// Collects the fault injection events while a history is read, separately from the operations.
#[derive(Default)]
pub(super) struct Nemesis {
    pub(super) events: Vec<NemesisEvent>,
    /// The time of the latest client event.
    now: u64,
}

impl Nemesis {
    /// Advances `now` to the time of a client event, and by at least 1. [`Pairs`](super::Pairs)
    /// assigns times to operations by the same rule.
    pub(super) fn pass(&mut self, time: Option<u64>) {
        self.now = (self.now + 1).max(time.unwrap_or(0));
    }

    /// Adds an event that was parsed from an EDN or JSON map. A malformed event is not an error,
    /// since it cannot change a verdict.
    pub(super) fn add_map(&mut self, line: u64, map: &Value) {
        let Some(f) = map.get("f") else { return };
        let time = map.get("time").and_then(Value::whole).and_then(|time| u64::try_from(time).ok());
        let value = map.get("value").and_then(Value::text);
        self.events.push(NemesisEvent {
            line,
            f: f.spelled().into_owned(),
            value,
            time: time.unwrap_or(self.now),
        });
    }

    /// Adds an event of a text log, whose columns are process, type, name and value.
    pub(super) fn add_columns(&mut self, line: u64, columns: &[&str]) {
        let [_, _, f, value @ ..] = columns else { return };
        let value = Some(value.join(" ")).filter(|value| !matches!(&**value, "" | "nil"));
        self.events.push(NemesisEvent {
            line,
            f: f.trim_start_matches(':').to_owned(),
            value,
            time: self.now,
        });
    }
}
