//! Transactions as JSON lines: one per line, times in nanoseconds.
//!
//! ```text
//! {"client":0,"txn":[["append","x",1],["r","x",[1]]],"type":"ok","call":10,"return":20}
//! {"client":1,"txn":[["w","y","a"],["r","z",null]],"type":"fail","call":12,"return":15}
//! {"client":1,"txn":[["append","x",2],["r","x",null]],"type":"unknown","call":30}
//! ```
//!
//! `"append"` and `["r", key, list]` are for lists, `"w"` and `["r", key, value]` for registers. Keys and
//! values are numbers or strings. `"type"` is `"ok"`, `"fail"` (it aborted) or `"unknown"`. A read of `null`
//! saw an empty list or a register that was never written; in a transaction that is not `ok` it says nothing,
//! and neither does `["r", key]`.
//!
//! A client is a number or a name. An unknown field is an error. The file may also be one JSON array.

use super::events::micro_operations;
use super::history::{Op, Saw, Scalar, Status, Transaction};
use super::recorded::Keys;
use crate::client_names::{ClientNames, Numbering};
use crate::format::edn::Value;
use crate::format::events::Process;
use crate::format::fields::Expected;
use crate::format::{Error, Objects, is_absent, nanoseconds, process_of, unknown_field};
use serde::Serialize;
use std::io::{BufRead, Write};

/// The fields of a line as it is written.
#[derive(Serialize)]
struct Line<'a> {
    client: u64,
    txn: Vec<Vec<serde_json::Value>>,
    #[serde(rename = "type")]
    status: &'a str,
    call: u64,
    #[serde(rename = "return", skip_serializing_if = "Option::is_none")]
    returned: Option<u64>,
}

/// The fields that lines have.
const KNOWN: [&str; 5] = ["client", "txn", "type", "call", "return"];

/// Reads transactions one by one, holding one line in memory. Ends after the first error. Empty lines are
/// skipped.
pub struct Reader<R> {
    objects: Objects<R>,
    keys: Option<Keys>,
    ignored_fields: Vec<String>,
    clients: Numbering,
    done: bool,
}

impl<R: BufRead> Reader<R> {
    /// `file` is the name that errors show.
    pub fn new(file: impl Into<String>, input: R) -> Self {
        Self::of_objects(Objects::new(file, "transaction", input))
    }

    pub(super) fn of_objects(objects: Objects<R>) -> Self {
        Self { objects, keys: None, ignored_fields: Vec::new(), clients: Numbering::default(), done: false }
    }

    /// Accepts micro-operations on such keys only.
    pub fn only(self, keys: Keys) -> Self {
        Self { keys: Some(keys), ..self }
    }

    /// Skips these fields. Any other unknown field is an error.
    pub fn ignoring(self, fields: &[String]) -> Self {
        Self { ignored_fields: fields.to_vec(), ..self }
    }

    /// Returns the line on which the last transaction began, from 1.
    pub fn line(&self) -> u64 {
        self.objects.line()
    }

    /// Returns the names of the clients that were read.
    pub fn into_clients(self) -> ClientNames {
        self.clients.into_names()
    }

    fn read(&mut self) -> Result<Option<Transaction>, Error> {
        let Some(object) = self.objects.next_value()? else { return Ok(None) };
        self.transaction(&object).map(Some).map_err(|Expected(what)| self.objects.expected(what))
    }

    fn transaction(&mut self, object: &Value) -> Result<Transaction, Expected> {
        let Value::Map(entries) = object else {
            return Err(Expected(format!("a JSON object with one transaction; it is {}", object.shown())));
        };
        if object.get("op").is_some() && object.get("txn").is_none() {
            let what =
                "a transaction, which has \"txn\"; operations, which have \"op\", are for the other models";
            return Err(Expected(what.to_owned()));
        }
        let is_unknown =
            |name: &str| !KNOWN.contains(&name) && !self.ignored_fields.iter().any(|one| one == name);
        let mut given = entries.iter().filter(|(name, value)| !is_absent(&name.spelled(), value));
        if let Some((name, _)) = given.find(|(name, _)| is_unknown(&name.spelled())) {
            return Err(unknown_field(&name.spelled(), &KNOWN));
        }
        let optional = |name| object.get(name).filter(|value| **value != Value::Nil);
        let field = |name, kind| optional(name).ok_or_else(|| Expected::field(name, kind));
        let call = nanoseconds("call", field("call", "nanoseconds")?)?;
        let returned = optional("return").map(|value| nanoseconds("return", value)).transpose()?;
        let status = field("type", "ok, fail or unknown")?.name().map(str::to_ascii_lowercase);
        let status = match status.as_deref() {
            Some("ok") => Status::Ok,
            Some("fail") => Status::Fail,
            Some("unknown" | "info") => Status::Unknown,
            _ => {
                let shown = object.get("type").map(Value::shown).unwrap_or_default();
                return Err(Expected(format!("\"type\" to be ok, fail or unknown; it is {shown}")));
            }
        };
        if let Some(returned) = returned.filter(|returned| *returned < call) {
            return Err(Expected(format!("\"return\" ({returned}) not before \"call\" ({call})")));
        }
        if status == Status::Ok && returned.is_none() {
            return Err(Expected("\"return\" (nanoseconds), since the transaction is ok".to_owned()));
        }
        let ops = micro_operations("\"txn\"", field("txn", "a list")?, status == Status::Ok, self.keys)?;
        let client = match process_of("client", field("client", "a number or a name")?)? {
            Process::Number(number) => self.clients.of_number(number),
            Process::Name(name) => self.clients.of_name(&name),
        };
        let client = client.map_err(Expected)?;
        Ok(Transaction { client, ops, status, call, returned })
    }
}

impl<R: BufRead> Iterator for Reader<R> {
    type Item = Result<Transaction, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.done {
            return None;
        }
        let next = self.read();
        self.done = !matches!(next, Ok(Some(_)));
        next.transpose()
    }
}

/// Reads a whole history. `file` is the name that errors show. Empty lines are skipped.
pub fn read(file: &str, input: impl BufRead) -> Result<Vec<Transaction>, Error> {
    Reader::new(file, input).collect()
}

/// Writes transactions, one per line.
pub fn write<'a>(
    output: &mut impl Write,
    history: impl IntoIterator<Item = &'a Transaction>,
) -> std::io::Result<()> {
    for transaction in history {
        let status = match transaction.status {
            Status::Ok => "ok",
            Status::Fail => "fail",
            Status::Unknown => "unknown",
        };
        let line = Line {
            client: transaction.client,
            txn: transaction.ops.iter().map(encode).collect(),
            status,
            call: transaction.call,
            returned: transaction.returned,
        };
        serde_json::to_writer(&mut *output, &line)?;
        output.write_all(b"\n")?;
    }
    Ok(())
}

fn encode(op: &Op) -> Vec<serde_json::Value> {
    use serde_json::Value;
    let plain = |scalar: &Scalar| match scalar {
        Scalar::Number(number) => Value::from(*number),
        Scalar::Text(text) => Value::from(&**text),
    };
    let named = |name: &str, key: &Scalar| vec![Value::from(name), plain(key)];
    match op {
        Op::Append { key, value } => [named("append", key), vec![plain(value)]].concat(),
        Op::Write { key, value } => [named("w", key), vec![plain(value)]].concat(),
        Op::Read { key, saw: None } => named("r", key),
        Op::Read { key, saw: Some(saw) } => {
            let saw = match saw {
                Saw::Null => Value::Null,
                Saw::Value(value) => plain(value),
                Saw::List(elements) => elements.iter().map(plain).collect(),
            };
            [named("r", key), vec![saw]].concat()
        }
    }
}
