//! Events from the nemesis, the process that injects faults. Reports show these events, but checks
//! ignore them.

use crate::format::edn::Value;

/// An event of the process `:nemesis`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct NemesisEvent {
    /// The 1-based line number on which the event begins.
    pub line: u64,
    /// The event's name, such as `start-partition`.
    pub f: String,
    /// The event's value as text, or `None` if the value is `nil`.
    pub value: Option<String>,
    /// The time of the event, on the same clock as the operations. An event without a `:time` gets the time
    /// of the previous one.
    pub time: u64,
}

/// The events of the nemesis that a reader has skipped.
#[derive(Default)]
pub(super) struct Nemesis {
    pub(super) events: Vec<NemesisEvent>,
    /// The time of the latest client event.
    now: u64,
}

impl Nemesis {
    /// Advances the clock past an event of a client, as [`Pairs`](super::Pairs) does.
    pub(super) fn pass(&mut self, time: Option<u64>) {
        self.now = (self.now + 1).max(time.unwrap_or(0));
    }

    /// Adds an event in EDN or JSON. A malformed event is not an error, since it cannot change a verdict.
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
