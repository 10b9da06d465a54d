//! Records a run's operations and their times in both the history and the trace.

use std::borrow::Cow;
use std::time::Duration;

use serde_json::{Value, json};
use stormglass_checker::ClientNames;
use stormglass_checker::workloads::{Operation, Outcome};
use stormglass_harness::internal::cluster::logs::{self, as_sets, for_checker};
use stormglass_harness::internal::span;
use stormglass_sim::World;

use super::line::{Fields, is_empty, is_read, name_of, without_answer};
use super::store::{self, Scan};
use super::weights::Form;
use stormglass_check::{CheckSpec, edn};

/// The clock and the trace of a history.
pub(crate) trait Timeline {
    fn now(&self) -> Duration;
    fn client_event(&self, client: u64, kind: &'static str, text: &str);
}

impl Timeline for World {
    fn now(&self) -> Duration {
        World::now(*self)
    }

    fn client_event(&self, client: u64, kind: &'static str, text: &str) {
        World::client_event(*self, client, kind, text);
    }
}

pub(crate) struct Recorded<T = World> {
    timeline: T,
    pub(super) form: Form,
    pub(super) check: &'static CheckSpec,
    pub(crate) operations: Vec<Operation>,
    /// The fields of each operation as its client has printed them.
    printed: Vec<Fields>,
    pub(crate) clients: ClientNames,
    /// The latest timestamp. Each event gets a distinct timestamp, because the checker treats equal
    /// timestamps as concurrent.
    latest: u64,
}

impl<T: Timeline> Recorded<T> {
    pub(crate) fn new(timeline: T, check: &'static CheckSpec, form: Form) -> Self {
        Recorded {
            timeline,
            form,
            check,
            operations: Vec::new(),
            printed: Vec::new(),
            clients: ClientNames::default(),
            latest: 0,
        }
    }

    /// Returns a timestamp for the current time that is greater than all earlier timestamps.
    pub(super) fn timestamp(&mut self) -> u64 {
        self.latest = (self.timeline.now().as_nanos() as u64).max(self.latest + 1);
        self.latest
    }

    /// Records a call and returns its index. The call time is `since` if given, and otherwise now.
    pub(crate) fn call(&mut self, client: &str, fields: &Fields, since: Option<u64>) -> usize {
        let index = self.operations.len();
        let call = since.unwrap_or_else(|| self.timestamp());
        let client = self.number(client);
        self.operations.push(operation(client, fields, call));
        self.printed.push(without_answer(fields));
        self.timeline.client_event(client, "call", &self.describe(index));
        index
    }

    /// Records an answer if it is valid. `fields` describes the whole operation, including the
    /// call.
    pub(crate) fn answer(&mut self, index: usize, fields: Fields) -> Result<(), String> {
        let Operation { client, call, .. } = self.operations[index];
        let answer = if self.form == Form::Logs { json!(fields.get("output")) } else { answer_of(&fields) };
        let answered = operation(client, &fields, call).ok(self.timestamp(), edn(&answer));
        let described = match self.spans_keys(&fields) {
            true => Scan::of(&fields).map(|_| None)?,
            false => self
                .check
                .describe_line(|| self.line(&answered, &fields))
                .map_err(|error| error.to_string())?,
        };
        if answered.f == "read" && !fields.contains_key("output") {
            return Err("expected \"output\", what the read has returned".to_owned());
        }
        self.timeline.client_event(client, "return", &described.unwrap_or_else(|| describe(&fields)));
        self.operations[index] = answered;
        self.printed[index] = fields;
        Ok(())
    }

    /// Records that a call has certainly had no effect.
    pub(crate) fn fail(&mut self, index: usize) {
        self.timeline.client_event(self.operations[index].client, "fail", &self.describe(index));
        self.operations[index].outcome = Outcome::Failed { at: self.timestamp() };
    }

    /// Turns all final reads into ordinary ones.
    pub(super) fn unmark_final_reads(&mut self) {
        self.operations.iter_mut().for_each(|operation| operation.is_final = false);
        self.printed.iter_mut().for_each(|fields| _ = fields.remove("final"));
    }

    /// Returns the index of a client's latest operation.
    pub(super) fn latest_of(&self, client: &str) -> Option<usize> {
        let number = self.clients.find(client)?;
        self.operations.iter().rposition(|operation| operation.client == number)
    }

    /// Describes the operation that a client is waiting for, if there is one.
    pub(super) fn describe_wait(&self, client: &str) -> Option<String> {
        let index =
            self.latest_of(client).filter(|index| self.operations[*index].outcome == Outcome::Unknown)?;
        let waited = self.timeline.now().saturating_sub(Duration::from_nanos(self.operations[index].call));
        Some(format!("{client} has waited {} for its {}", span(waited), self.describe(index)))
    }

    /// Returns the history as JSON lines.
    pub(super) fn lines(&self) -> String {
        let lines = match self.form {
            Form::Logs => self
                .checked()
                .iter()
                .filter(|it| !it.has_failed())
                .map(|it| logs::line(it, &self.clients))
                .collect(),
            _ => Vec::from_iter((0..self.operations.len()).flat_map(|index| self.lines_of(index))),
        };
        lines.into_iter().map(|line| line + "\n").collect()
    }

    /// Returns the operations in the form that their check reads.
    pub(super) fn checked(&self) -> Cow<'_, [Operation]> {
        if self.form == Form::Logs {
            for_checker(&self.operations).into()
        } else {
            self.operations.as_slice().into()
        }
    }

    fn spans_keys(&self, fields: &Fields) -> bool {
        self.form == Form::Store && store::spans_keys(fields)
    }

    fn lines_of(&self, index: usize) -> Vec<String> {
        let (operation, fields) = (&self.operations[index], &self.printed[index]);
        if operation.has_failed() || !self.spans_keys(fields) {
            return Vec::from_iter(self.line_of(index));
        }
        store::per_key(fields, &self.printed).iter().map(|part| self.line(operation, part)).collect()
    }

    /// Returns an operation for each line, and `with_failed` also those that have none.
    pub(super) fn as_seen(&self, with_failed: bool) -> Vec<Operation> {
        if self.form == Form::Logs {
            return as_sets(&self.checked())
                .into_iter()
                .filter(|it| with_failed || !it.has_failed())
                .collect();
        }
        let parts = |index: usize| {
            let (whole, fields) = (&self.operations[index], &self.printed[index]);
            if whole.has_failed() || !self.spans_keys(fields) {
                return vec![whole.clone()];
            }
            let part = |fields: &Fields| {
                let part = operation(whole.client, fields, whole.call);
                match whole.returned_at() {
                    Some(at) => part.ok(at, edn(&answer_of(fields))),
                    None => part,
                }
            };
            store::per_key(fields, &self.printed).iter().map(part).collect()
        };
        (0..self.operations.len())
            .filter(|index| with_failed || self.has_line(*index))
            .flat_map(parts)
            .collect()
    }

    /// Describes the first scan that has returned an entry too many.
    pub(super) fn extra_entry(&self) -> Option<String> {
        self.printed
            .iter()
            .filter(|it| self.spans_keys(it))
            .find_map(|fields| Scan::of(fields).ok()??.extra_entry())
    }

    /// Returns whether an operation has a line. A failed operation has none, unless it is a transaction.
    fn has_line(&self, index: usize) -> bool {
        !self.operations[index].has_failed() || self.printed[index].contains_key("txn")
    }

    pub(crate) fn line_of(&self, index: usize) -> Option<String> {
        self.has_line(index).then(|| self.line(&self.operations[index], &self.printed[index]))
    }

    fn line(&self, operation: &Operation, fields: &Fields) -> String {
        let mut fields = fields.clone();
        if !self.check.takes_final_marks() {
            fields.remove("final");
        }
        if fields.contains_key("txn") {
            fields.remove("op");
            let kind = match operation.outcome {
                Outcome::Ok { .. } => "ok",
                Outcome::Failed { .. } => "fail",
                Outcome::Unknown => "info",
            };
            fields.insert("type".to_owned(), kind.into());
        }
        fields.insert("client".to_owned(), self.clients.get(operation.client).into());
        fields.insert("call".to_owned(), operation.call.into());
        fields.extend(operation.returned_at().map(|time| ("return".to_owned(), time.into())));
        Value::Object(fields).to_string()
    }

    /// Describes the operation at `index` in the model's words, or else from its raw fields. The
    /// model may be unable to parse a pending call, because the answer can supply more arguments.
    fn describe(&self, index: usize) -> String {
        let fields = &self.printed[index];
        let described = self.check.describe_line(|| self.line(&self.operations[index], fields));
        described.ok().flatten().unwrap_or_else(|| describe(fields))
    }

    /// Returns the number that identifies a client in the trace. A new client named `c3` gets 3 if
    /// that is free; any other gets the lowest unused number.
    fn number(&mut self, client: &str) -> u64 {
        self.clients.find(client).unwrap_or_else(|| {
            let own = client.strip_prefix('c').and_then(|digits| digits.parse().ok());
            let number = own.into_iter().chain(0..).find(|number| self.clients.get(*number).is_none());
            let number = number.expect("there are more numbers than clients");
            self.clients.insert(number, client);
            number
        })
    }
}

/// Builds an operation from the JSON fields that a client has printed for a call.
fn operation(client: u64, fields: &Fields, call: u64) -> Operation {
    let value = match fields.get("txn").or(fields.get("value")) {
        None if fields.contains_key("amount") => &Value::Object(without_answer(fields)),
        value => value.unwrap_or(&Value::Null),
    };
    let mut operation = Operation::new(client, name_of(fields), edn(value), call);
    operation.key = fields.get("key").filter(|key| !key.is_null()).map(edn);
    operation.is_final = fields.get("final") == Some(&Value::Bool(true));
    operation
}

/// Extracts the answer from an operation's fields. Empty fields are ignored, because Go clients
/// also print unset fields.
fn answer_of(fields: &Fields) -> Value {
    let given = |name| fields.get(name).filter(|value| !is_empty(Some(value)));
    match fields.get("ok") {
        _ if is_read(fields) => json!(fields.get("output")),
        Some(Value::Bool(false)) => json!({"ok": false}),
        _ if given("result").is_some() => json!({"result": fields["result"]}),
        ok => {
            let flag = fields.get("output").filter(|output| output.is_boolean());
            json!(given("txn").or(given("output")).or(ok).or(flag))
        }
    }
}

/// Describes an operation from its raw fields, without the model's help, as in `read x = 1`.
fn describe(fields: &Fields) -> String {
    let arguments =
        ["key", "from", "to", "value", "amount", "txn"].iter().filter_map(|name| fields.get(*name));
    let answers = ["output", "ok", "result"].iter().filter_map(|name| fields.get(*name));
    let parts = arguments.map(|value| format!(" {value}")).chain(answers.map(|value| format!(" = {value}")));
    (name_of(fields) + &parts.collect::<String>()).chars().filter(|c| *c != '"').take(300).collect()
}
