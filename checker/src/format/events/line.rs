//! One event.

use crate::format::edn::Value;
use crate::format::fields::Expected;
use crate::format::{is_absent, nanoseconds, process_of};

/// What an event says of its operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The operation begins.
    Invoke,
    /// The operation took effect; the event has the answer.
    Ok,
    /// The operation did not take place.
    Fail,
    /// The outcome is unknown.
    Info,
}

impl Kind {
    /// Returns the kind with this name: `invoke`, `ok`, `fail` or `info`.
    pub(super) fn of(name: &str) -> Option<Self> {
        Some(match name {
            "invoke" => Kind::Invoke,
            "ok" => Kind::Ok,
            "fail" => Kind::Fail,
            "info" => Kind::Info,
            _ => return None,
        })
    }
}

/// The client of an event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Process {
    /// A number, as Jepsen has them.
    Number(u64),
    /// A name.
    Name(String),
}

impl std::fmt::Display for Process {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Process::Number(number) => number.fmt(f),
            Process::Name(name) => name.fmt(f),
        }
    }
}

/// One event of a client.
#[derive(Clone, Debug, PartialEq)]
pub struct Event {
    /// The line on which the event begins, from 1.
    pub line: u64,
    /// The client.
    pub process: Process,
    /// What the event says of the operation.
    pub kind: Kind,
    /// The operation's name.
    pub f: String,
    /// `:key`, if there is one.
    pub key: Option<Value>,
    /// The argument, or the answer.
    pub value: Value,
    /// The reason of a failure.
    pub error: Option<Value>,
    /// Nanoseconds, if the event has a time.
    pub time: Option<u64>,
}

/// Operations that answer with a value.
const READS: [&str; 5] = ["read", "get", "dequeue", "pop", "drain"];

impl Event {
    /// Reads a map with `:process`, `:type`, `:f` and `:value`; `None` for an event of the nemesis. A list of
    /// micro-operations is a transaction, also without `:f`.
    pub fn of(line: u64, value: &Value) -> Result<Option<Self>, Expected> {
        let Value::Map(_) = value.untagged() else {
            let what = format!("a map with :process, :type, :f and :value; it is {}", value.shown());
            return Err(Expected(what));
        };
        let field = |name: &str, kind: &str| {
            value.get(name).ok_or_else(|| Expected(format!(":{name} ({kind}) in the event")))
        };
        let process = match value.get("process") {
            None | Some(Value::Nil) => Process::Name(NO_PROCESS.to_owned()),
            Some(value) => match process(value)? {
                Some(process) => process,
                None => return Ok(None),
            },
        };
        let kind = field("type", ":invoke, :ok, :fail or :info")?;
        let kind = kind.name().and_then(|name| Kind::of(&name.to_ascii_lowercase())).ok_or_else(|| {
            Expected(format!(":type to be :invoke, :ok, :fail or :info; it is {}", kind.shown()))
        })?;
        let f = match value.get("f") {
            None | Some(Value::Nil) if value.get("value").is_some_and(is_transaction) => "txn",
            _ => {
                let f = field("f", "the operation's name")?;
                f.name()
                    .ok_or_else(|| Expected(format!(":f to be the operation's name; it is {}", f.shown())))?
            }
        };
        let f = f.to_ascii_lowercase();
        if kind == Kind::Ok && READS.contains(&&*f) && value.get("value").is_none() {
            return Err(Expected(format!(":value in the end of the {f}: what it returned, or nil")));
        }
        let given = |name: &str| value.get(name).filter(|value| !is_absent(name, value)).cloned();
        Ok(Some(Self {
            line,
            process,
            kind,
            f,
            key: given("key"),
            value: value.get("value").cloned().unwrap_or(Value::Nil),
            error: given("error"),
            time: time(value.get("time"))?,
        }))
    }

    /// Like `of`. `is_damaged` tells whether the map had bytes that are not UTF-8.
    pub(crate) fn of_lossy(line: u64, value: &Value, is_damaged: bool) -> Result<Option<Self>, Expected> {
        let event = Self::of(line, value);
        if is_damaged && matches!(&event, Ok(Some(event)) if event.is_damaged()) {
            return Err(Expected("UTF-8 in the strings of an operation".to_owned()));
        }
        event
    }

    /// Whether the part that is checked has a character that stands for bytes that are not UTF-8.
    pub(super) fn is_damaged(&self) -> bool {
        let value = if self.kind == Kind::Info { &Value::Nil } else { &self.value };
        let key = self.key.as_ref().unwrap_or(&Value::Nil);
        format!("{} {} {key} {value}", self.process, self.f).contains(char::REPLACEMENT_CHARACTER)
    }
}

/// Returns the time of an event. Jepsen writes -1 for an event that was given none.
fn time(value: Option<&Value>) -> Result<Option<u64>, Expected> {
    let Some(value) = value.filter(|value| **value != Value::Nil) else { return Ok(None) };
    if value.whole() == Some(-1) {
        return Ok(None);
    }
    let time = nanoseconds("time", value).ok().filter(|time| *time <= i64::MAX.unsigned_abs());
    time.map(Some).ok_or_else(|| {
        let what = ":time to be nanoseconds, a whole number from 0 to 2^63";
        Expected(format!("{what}; it is {}", value.shown()))
    })
}

/// Whether a value is a list of micro-operations such as `[:append :x 1]`.
pub(crate) fn is_transaction(value: &Value) -> bool {
    let is_operation = |item: &Value| match item.items() {
        Some([name, _] | [name, _, _]) => {
            matches!(name, Value::Keyword(_) | Value::Text(_))
                && matches!(name.name(), Some("append" | "r" | "w" | "read" | "write"))
        }
        _ => false,
    };
    value.items().is_some_and(|items| !items.is_empty() && items.iter().all(is_operation))
}

/// The name of the one client of a file whose events have no `:process`.
pub(crate) const NO_PROCESS: &str = "";

/// The process that injects faults. It is not a client.
const NEMESIS: &str = "nemesis";

/// Returns the client of an event; `None` for the nemesis.
pub(super) fn process(value: &Value) -> Result<Option<Process>, Expected> {
    if value.name() == Some(NEMESIS) {
        return Ok(None);
    }
    process_of("process", value).map(Some)
}
