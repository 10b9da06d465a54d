//! Converts between operations and the JSON objects of clients, recordings and exports.
//!
//! An object looks like `{"op": "put", "key": 1, "value": 2, "ok": true}`. An `Operation` has Jepsen's form: a name
//! `f`, a key, one EDN `value` for all arguments, and an answer. Its `details` keep the fields that its client has
//! printed, since a model may need any of them.

use serde_json::{Map, Value, json};
use stormglass_checker::ClientNames;
use stormglass_checker::format::edn::Value as Edn;
use stormglass_checker::workloads::{Details, Operation, Outcome};

use super::CheckRules;
pub use super::long_numbers::{LONG_NUMBER, read_fields, to_edn};
use super::recorder::name_in_file;

pub type Fields = Map<String, Value>;

/// Returns the call that these fields describe, without its client and its time.
pub fn call(fields: &Fields) -> Operation {
    operation(&without_answer(fields), None)
}

/// Returns the answered operation that these fields describe, without its client and its times.
pub fn answered(fields: &Fields) -> Operation {
    operation(fields, Some(to_edn(&answer_of(fields))))
}

/// Converts the fields to an operation. Without an `answer`, its outcome is unknown.
fn operation(fields: &Fields, answer: Option<Edn>) -> Operation {
    let name = name_of(fields);
    let field = |name| fields.get(name).map_or(Edn::Nil, to_edn);
    let value = match &*name {
        "cas" if fields.contains_key("from") => Edn::List(vec![field("from"), field("value")]),
        "scan" => Edn::List(vec![field("from"), field("to")]),
        _ if fields.contains_key("txn") => field("txn"),
        // A transfer has several arguments, so its value is the whole request.
        _ if fields.contains_key("amount") && field("value") == Edn::Nil => {
            to_edn(&Value::Object(without_answer(fields)))
        }
        _ => field("value"),
    };
    let mut operation = Operation::new(0, name, value, 0);
    operation.key = Some(field("key")).filter(|key| *key != Edn::Nil);
    operation.is_final = field("final") == Edn::Bool(true);
    operation.outcome = answer.map_or(Outcome::Unknown, |answer| Outcome::Ok { at: 0, answer });
    let mut details = Box::<Details>::default();
    for (name, value) in fields {
        let is_stored_elsewhere = name == "final" || name == "output" && list_output(&operation).is_some();
        if !is_stored_elsewhere {
            details.fields.push(pair(name, to_edn(value)));
        }
    }
    operation.details = Some(details);
    operation
}

/// Returns the answer if it is a list, except for a transaction. A list may be long, so `details` has no copy of it.
fn list_output(operation: &Operation) -> Option<&Edn> {
    operation.answer().filter(|answer| operation.f != "txn" && answer.items().is_some())
}

/// Returns whether a client has printed the field `output`, which tells an empty answer from a missing one.
pub(crate) fn has_output(operation: &Operation) -> bool {
    let Some(details) = &operation.details else { return false };
    details.fields.iter().any(|(name, _)| name.name() == Some("output"))
}

fn pair(name: &str, value: Edn) -> (Edn, Edn) {
    (Edn::Text(name.to_owned()), value)
}

/// Extracts the answer from the fields. Empty ones are ignored, because Go clients also print unset fields.
fn answer_of(fields: &Fields) -> Value {
    let given = |name| fields.get(name).filter(|value| !is_empty(Some(value)));
    let (output, ok) = (fields.get("output"), fields.get("ok"));
    if is_read(fields) || matches!(&*name_of(fields), "send" | "poll" | "scan") {
        json!(output)
    } else if ok == Some(&Value::Bool(false)) {
        json!({"ok": false})
    } else if let Some(result) = given("result") {
        json!({"result": result})
    } else {
        // An output of `false` counts as empty, so it is the answer only if there is no other.
        json!(given("txn").or(given("output")).or(ok).or(output.filter(|output| output.is_boolean())))
    }
}

/// An operation from a file that Stormglass has written.
pub struct ParsedOp {
    pub client: String,
    /// The client, if the line gives it as a number. [`object()`] then does so too.
    pub number: Option<u64>,
    pub operation: Operation,
}

/// Reads a line that has the JSON of an [`object()`].
pub fn parse(line: &str) -> Result<ParsedOp, String> {
    let mut fields = read_fields(line.as_bytes()).map_err(|error| error.to_string())?;
    let [client, called, returned, kind] =
        ["client", "call", "return", "type"].map(|name| fields.remove(name).unwrap_or_default());
    if fields.contains_key("txn") {
        fields.insert("op".to_owned(), "txn".into());
    }
    let time = |time: &Value| time.as_u64().ok_or("\"call\" and \"return\" must be nanoseconds");
    let mut operation = match kind.as_str() {
        Some("fail") => call(&fields).failed(time(&returned).or(time(&called))?),
        None | Some("ok") if !returned.is_null() => answered(&fields),
        _ => operation(&fields, None),
    };
    operation.call = time(&called)?;
    if let Outcome::Ok { at, .. } = &mut operation.outcome {
        *at = time(&returned)?;
    }
    // The number may be a part of the operation, as the owner of a lock is, and several numbers may have one name.
    let number = client.as_u64();
    operation
        .details
        .get_or_insert_default()
        .fields
        .extend(number.map(|_| pair("client", Edn::from(&client))));
    Ok(ParsedOp { client: to_edn(&client).text().ok_or("\"client\" is missing")?, number, operation })
}

/// Returns an operation as the object that `stormglass check` reads. Only a transaction has a field for its failure.
pub fn object(operation: &Operation, clients: &ClientNames, rules: &CheckRules) -> Edn {
    let mut fields =
        operation.details.as_ref().map_or_else(|| fields_of(operation), |details| details.fields.clone());
    fields.extend(list_output(operation).map(|output| pair("output", output.clone())));
    if fields.iter().any(|(name, _)| name.name() == Some("txn")) {
        fields.retain(|(name, _)| name.name() != Some("op"));
        let kind = match operation.outcome {
            Outcome::Ok { .. } => "ok",
            Outcome::Failed { .. } => "fail",
            // Jepsen's name for an unknown outcome.
            Outcome::Unknown => "info",
        };
        fields.push(pair("type", Edn::Text(kind.to_owned())));
    }
    if operation.is_final && rules.own_workload().is_some() {
        fields.push(pair("final", Edn::Bool(true)));
    }
    if fields.iter().all(|(name, _)| name.name() != Some("client")) {
        fields.push(pair("client", Edn::Text(name_in_file(clients, operation.client))));
    }
    fields.push(pair("call", Edn::from(&json!(operation.call))));
    fields.extend(operation.returned_at().map(|at| pair("return", Edn::from(&json!(at)))));
    Edn::Map(fields)
}

/// Returns the fields of an operation that no client has printed.
fn fields_of(operation: &Operation) -> Vec<(Edn, Edn)> {
    let Operation { f: name, key, value, .. } = operation;
    let mut fields = vec![pair("op", Edn::Text(name.clone()))];
    let mut add = |name, value: Option<&Edn>| fields.extend(value.map(|value| pair(name, value.clone())));
    add("key", key.as_ref());
    match (&**name, value.items()) {
        ("txn", _) => add("txn", operation.answer().or(Some(value))),
        ("cas", Some([from, to])) => {
            add("from", Some(from));
            add("value", Some(to));
            add("ok", operation.answer());
        }
        _ => {
            add("value", Some(value).filter(|value| **value != Edn::Nil));
            // `object` adds an answer that is a list.
            let single = operation.answer().filter(|answer| answer.items().is_none());
            add("output", single.filter(|answer| name == "get" || **answer != Edn::Nil));
        }
    }
    fields
}

/// Returns whether a field is missing or has the zero value of its type, as Go prints a field that is not set.
pub fn is_empty(field: Option<&Value>) -> bool {
    field.is_none_or(|value| match value {
        Value::Null => true,
        Value::Bool(flag) => !flag,
        Value::Number(number) => number.as_f64() == Some(0.0),
        Value::String(text) => text.trim().is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty(),
    })
}

pub fn name_of(fields: &Fields) -> String {
    fields.get("op").and_then(Value::as_str).unwrap_or_default().to_lowercase()
}

pub fn is_read(fields: &Fields) -> bool {
    ["get", "read", "dequeue", "pop", "drain", "generate"].contains(&&*name_of(fields))
}

pub fn without_answer(fields: &Fields) -> Fields {
    let mut asked = fields.clone();
    asked.retain(|name, _| !["output", "ok", "result"].contains(&name.as_str()));
    asked
}
