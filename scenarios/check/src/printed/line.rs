//! One line of the history that a client prints.

use serde_json::Value;
pub use stormglass_harness::internal::history::line::{Fields, is_empty};
use stormglass_harness::internal::history::line::{LONG_NUMBER, is_read, name_of, read_fields, to_edn};
use stormglass_harness::internal::printable;

/// What a line says about an operation.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Role {
    Call,
    Answer,
    /// It has certainly had no effect.
    Failure,
    /// Its outcome is unknown.
    Unknown,
}

pub struct Line {
    /// The node, and the thread if the line names one.
    pub client: String,
    pub role: Role,
    /// The fields of the operation itself.
    pub fields: Fields,
    pub error: Option<Value>,
}

impl Line {
    /// Parses a line. It has the `usual` role unless its fields show another.
    pub fn parse(node: &str, line: &[u8], usual: Role) -> Result<Line, String> {
        let mut fields = read_fields(line).map_err(|error| format!("expected JSON: {error}"))?;
        // The names of Jepsen.
        for (other, own) in [("process", "client"), ("f", "op")] {
            if !fields.contains_key(own)
                && let Some(value) = fields.remove(other)
            {
                fields.insert(own.to_owned(), value);
            }
        }
        let client = match fields.remove("client") {
            None | Some(Value::Null) => node.to_owned(),
            Some(Value::String(name)) if name == node => name,
            Some(Value::String(name)) => {
                format!("{node}/{}", printable(name.trim_start_matches(LONG_NUMBER)))
            }
            Some(other) => format!("{node}/{other}"),
        };
        if fields.contains_key("txn") {
            fields.entry("op").or_insert_with(|| "txn".into());
        }
        let role = role(&fields, usual)?;
        let error = fields.remove("error");
        fields.retain(|name, _| !["type", "call", "return", "time"].contains(&name.as_str()));
        if role == Role::Call && !fields.contains_key("op") {
            return Err("expected a call, with \"op\", or an answer, such as {\"return\":true}".to_owned());
        }
        Ok(Line { client, role, fields, error })
    }

    /// Parses the line with which an adapter has ended `operation`.
    pub fn answer(node: &str, line: &[u8], operation: &Value) -> Result<Line, String> {
        let line = Line::parse(node, line, Role::Answer)?;
        line.check_answer(operation).map(|()| line)
    }

    /// Fails if this line of an adapter cannot end `operation`.
    pub fn check_answer(&self, operation: &Value) -> Result<(), String> {
        let lacks_reads = operation["op"] == "txn"
            && !["txn", "output", "value"].iter().any(|name| self.fields.contains_key(*name));
        match self.role {
            Role::Call => Err("expected an answer".to_owned()),
            Role::Answer if lacks_reads => {
                Err("expected \"txn\", the transaction with what it has read".to_owned())
            }
            _ => Ok(()),
        }
    }
}

fn role(fields: &Fields, usual: Role) -> Result<Role, String> {
    let has = |name: &str| fields.get(name).is_some_and(|value| !value.is_null());
    Ok(match (fields.get("type"), fields.get("return")) {
        (Some(kind), _) => match kind.as_str().unwrap_or_default() {
            "invoke" | "call" => Role::Call,
            "ok" | "return" => Role::Answer,
            "fail" => Role::Failure,
            "info" => Role::Unknown,
            _ => {
                return Err(format!(
                    "the \"type\" is {kind}; expected \"invoke\", \"ok\", \"fail\" or \"info\""
                ));
            }
        },
        _ if has_error(fields) => Role::Unknown,
        (None, Some(Value::Null | Value::Bool(false))) if !is_empty(fields.get("output")) => {
            return Err(
                "it has an \"output\", although its \"return\" says that it has not returned".to_owned()
            );
        }
        // A null `output` is the answer of a read that found nothing, unless the line says that it has no `return`.
        (None, Some(Value::Null | Value::Bool(false))) => Role::Call,
        (None, Some(_)) => Role::Answer,
        _ if fields.contains_key("output") || has("ok") || has("result") => Role::Answer,
        _ if fields.contains_key("error") && !has("op") => Role::Answer,
        _ => usual,
    })
}

/// Returns whether the field `error` names one.
fn has_error(fields: &Fields) -> bool {
    match fields.get("error") {
        Some(Value::String(text))
            if ["<nil>", "nil", "null", "none", "false", "ok"].contains(&&*text.to_lowercase()) =>
        {
            false
        }
        // Go and JavaScript print an error without public fields like this.
        Some(Value::Object(error)) if error.is_empty() => is_empty(fields.get("output")),
        error => !is_empty(error),
    }
}

/// Returns the field `error` of a line as text.
pub fn error_text(error: &Value) -> String {
    error.as_str().map_or_else(|| error.to_string(), str::to_owned)
}

/// Returns whether a call only repeats the open read with a value, which would be dropped.
pub fn looks_like_answer(call: &Fields, open: &Fields) -> bool {
    let is_same = ["op", "key"].iter().all(|name| call.get(*name) == open.get(*name));
    is_same && is_read(call) && is_empty(open.get("value")) && !is_empty(call.get("value"))
}

/// Gives the fields the names of `stormglass check`. In Jepsen's events, `value` is also the output of a read, and a transaction.
pub fn as_checked(fields: &Fields) -> Fields {
    let mut fields = fields.clone();
    if name_of(&fields) == "txn" {
        let steps = ["output", "txn", "value"]
            .map(|name| fields.remove(name))
            .into_iter()
            .flatten()
            .find(Value::is_array);
        fields.extend(steps.map(|steps| ("txn".to_owned(), steps)));
    } else if is_read(&fields)
        && !fields.contains_key("output")
        && let Some(value) = fields.remove("value")
    {
        fields.insert("output".to_owned(), value);
    }
    fields
}

/// Returns the steps of a transaction without what they have read, as a text that identifies the request.
pub fn requested_steps(fields: &Fields) -> Option<String> {
    if name_of(fields) != "txn" {
        return None;
    }
    let mut steps = as_checked(fields).remove("txn")?;
    for step in steps.as_array_mut()?.iter_mut().filter_map(Value::as_array_mut) {
        if step.first().is_some_and(|verb| verb == "r") {
            step.truncate(2);
        }
    }
    Some(steps.to_string())
}

/// Adds the fields of an answer to those of its call. Fails if they contradict each other.
pub fn with_answer(mut fields: Fields, answer: Fields) -> Result<Fields, String> {
    let is_transaction = name_of(&fields) == "txn";
    for (name, value) in answer {
        // The answer to a transaction repeats it with what it has read.
        let differs =
            |other: &&Value| !other.is_null() && **other != value && !(is_transaction && value.is_array());
        if let Some(other) = fields.get(&name).filter(differs) {
            return Err(format!(
                "the answer is not of the client's latest call, whose {name:?} is {}: give each thread a \
                     \"client\" of its own",
                to_edn(other).to_json()
            ));
        }
        fields.insert(name, value);
    }
    Ok(fields)
}
