//! The operations of a run, for the checker and as Jepsen's `history.edn`.

use std::time::Duration;

use serde_json::Value as Json;
use stormglass_checker::format::edn::Value;
use stormglass_checker::workloads::{Operation, Outcome};
use stormglass_harness::internal::history::Recorder;

#[derive(Default)]
pub(super) struct History {
    /// Its clients are processes. After an unknown outcome a client continues as a new process with the same name.
    pub(super) recorder: Recorder,
    /// The number of clients that gave up before completing their final reads.
    pub(super) abandoned_reads: usize,
    events: Vec<Event>,
}

enum Event {
    Call(usize),
    End { operation: usize, at: u64, error: Option<String> },
    Nemesis { at: u64, f: String, what: String },
}

impl History {
    /// Records a call, and returns its index.
    pub(super) fn call(&mut self, client: u64, mut operation: Operation, now: Duration) -> usize {
        self.recorder.clients.insert(operation.client, format!("c{client}"));
        self.events.push(Event::Call(self.recorder.operations.len()));
        operation.line = self.events.len() as u64;
        let at = self.recorder.timestamp(now);
        self.recorder.call(operation, at)
    }

    pub(super) fn end(
        &mut self,
        operation: usize,
        mut ended: Operation,
        error: Option<String>,
        now: Duration,
    ) {
        ended.error = error.clone().map(Value::Text);
        let at = self.recorder.end(operation, ended, now);
        self.events.push(Event::End { operation, at, error });
    }

    pub(super) fn nemesis(&mut self, now: Duration, f: String, what: String) {
        self.events.push(Event::Nemesis { at: self.recorder.timestamp(now), f, what });
    }

    pub(super) fn latest_of(&self, process: u64) -> Option<&Operation> {
        self.recorder.operations.iter().rfind(|operation| operation.client == process)
    }

    /// Returns the reason why the last operation with this name did not succeed.
    pub(super) fn last_error(&self, f: &str) -> Option<&str> {
        self.events.iter().rev().find_map(|event| match event {
            Event::End { operation, error, .. } if self.recorder.operations[*operation].f == f => {
                error.as_deref()
            }
            _ => None,
        })
    }

    pub(super) fn edn(&self) -> String {
        let line = |(index, event): (usize, &Event)| {
            let (at, rest) = match event {
                Event::Call(operation) => {
                    let operation = &self.recorder.operations[*operation];
                    (operation.call, fields(operation, "invoke", &operation.value))
                }
                Event::End { operation, at, error } => {
                    let operation = &self.recorder.operations[*operation];
                    let mut rest = match &operation.outcome {
                        Outcome::Ok { answer, .. } => fields(operation, "ok", answer),
                        Outcome::Failed { .. } => fields(operation, "fail", &operation.value),
                        Outcome::Unknown => fields(operation, "info", &operation.value),
                    };
                    rest.extend(error.clone().map(|error| format!(", :error {}", Value::Text(error))));
                    (*at, rest)
                }
                Event::Nemesis { at, f, what } => (
                    *at,
                    format!(":type :info, :process :nemesis, :f :{f}, :value {}", Value::Text(what.clone())),
                ),
            };
            format!("{{:index {index}, :time {at}, {rest}}}\n")
        };
        self.events.iter().enumerate().map(line).collect()
    }
}

/// Returns whether `read` got an answer: either a value, or an error that the key does not exist.
pub(super) fn is_answered(read: &Operation) -> bool {
    read.answer().is_some() || read.found_no_key()
}

fn fields(operation: &Operation, kind: &str, value: &Value) -> String {
    let value = operation.key.as_ref().map_or_else(|| value.to_string(), |key| format!("[{key} {value}]"));
    let last = if operation.is_final { ", :final? true" } else { "" };
    format!(":type :{kind}, :process {}, :f :{}, :value {value}{last}", operation.client, operation.f)
}

/// Converts a list of micro-operations, each of which begins with its name.
pub(super) fn micro_operations(json: &Json) -> Value {
    let part = |(at, part): (usize, &Json)| match part {
        Json::String(name) if at == 0 => Value::Keyword(name.clone()),
        _ => part.into(),
    };
    let one =
        |parts: &Json| Value::List(parts.as_array().into_iter().flatten().enumerate().map(part).collect());
    Value::List(json.as_array().into_iter().flatten().map(one).collect())
}
