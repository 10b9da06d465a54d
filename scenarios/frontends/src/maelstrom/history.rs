//! The operations of a run, for the checker and as Jepsen's `history.edn`.

use serde_json::Value as Json;
use stormglass_checker::ClientNames;
use stormglass_checker::format::edn::Value;
use stormglass_checker::workloads::{Operation, Outcome};

use stormglass_check::edn;

#[derive(Default)]
pub(super) struct History {
    pub(super) operations: Vec<Operation>,
    /// The client that runs each process. After an unknown outcome a client continues as a new process.
    pub(super) names: ClientNames,
    /// The number of clients that gave up before completing their final reads.
    pub(super) abandoned_reads: usize,
    events: Vec<Event>,
    /// The latest timestamp, in nanoseconds. Each event gets a distinct timestamp, because the
    /// checker treats equal timestamps as concurrent.
    latest: u64,
}

enum Event {
    Call(usize),
    End { operation: usize, at: u64, error: Option<String> },
    Nemesis { at: u64, f: String, what: String },
}

impl History {
    pub(super) fn time(&mut self, now: std::time::Duration) -> u64 {
        self.latest = u64::try_from(now.as_nanos()).unwrap_or(u64::MAX).max(self.latest + 1);
        self.latest
    }

    /// Records a call, and returns its index.
    pub(super) fn call(&mut self, mut operation: Operation) -> usize {
        self.events.push(Event::Call(self.operations.len()));
        operation.line = self.events.len() as u64;
        self.operations.push(operation);
        self.operations.len() - 1
    }

    pub(super) fn end(&mut self, operation: usize, at: u64, outcome: Outcome, error: Option<String>) {
        self.operations[operation].outcome = outcome;
        self.operations[operation].error = error.clone().map(Value::Text);
        self.events.push(Event::End { operation, at, error });
    }

    pub(super) fn nemesis(&mut self, at: u64, f: String, what: String) {
        self.events.push(Event::Nemesis { at, f, what });
    }

    pub(super) fn latest_of(&self, process: u64) -> Option<&Operation> {
        self.operations.iter().rfind(|operation| operation.client == process)
    }

    /// Returns the reason why the last operation with this name did not succeed.
    pub(super) fn last_error(&self, f: &str) -> Option<&str> {
        self.events.iter().rev().find_map(|event| match event {
            Event::End { operation, error, .. } if self.operations[*operation].f == f => error.as_deref(),
            _ => None,
        })
    }

    pub(super) fn edn(&self) -> String {
        let line = |(index, event): (usize, &Event)| {
            let (at, rest) = match event {
                Event::Call(operation) => {
                    let operation = &self.operations[*operation];
                    (operation.call, fields(operation, "invoke", &operation.value))
                }
                Event::End { operation, at, error } => {
                    let operation = &self.operations[*operation];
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
        _ => edn(part),
    };
    let one =
        |parts: &Json| Value::List(parts.as_array().into_iter().flatten().enumerate().map(part).collect());
    Value::List(json.as_array().into_iter().flatten().map(one).collect())
}
