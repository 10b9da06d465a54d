//! Porcupine's operations as Go's `encoding/json` writes them, with the inputs and outputs of a map:
//!
//! ```text
//! {"ClientId":0,"Input":{"Op":1,"Key":"k","Value":"a"},"Call":1,"Output":{"Value":""},"Return":5}
//! ```
//!
//! Go writes every field of a struct, so one with its zero value counts as absent where the operation has no
//! use for it.

use super::edn::Value;
use super::events::Process;
use super::fields::{Expected, Fields};
use super::object::{nanoseconds, process_of, whole};

/// The operations of Porcupine's kv model by number. The last is an append that answers the value before.
const NUMBERED: [&str; 4] = ["get", "put", "append", "append"];

/// One of Porcupine's operations, whatever its model.
pub(crate) struct Operation<'a> {
    pub(crate) client: Process,
    pub(crate) input: &'a Value,
    pub(crate) output: &'a Value,
    pub(crate) call: u64,
    /// `None` if the outcome is unknown.
    pub(crate) returned: Option<u64>,
}

/// The fields of an operation that are checked.
pub(crate) const FIELDS: [&str; 6] = ["clientid", "client", "input", "call", "output", "return"];

/// Returns whether a field has this folded name: `ClientId` and `client_id` are `clientid`.
pub(crate) fn is_named(field: &Value, folded: &str) -> bool {
    field
        .spelled()
        .bytes()
        .filter(|byte| *byte != b'_')
        .map(|byte| byte.to_ascii_lowercase())
        .eq(folded.bytes())
}

/// Returns a field of a struct by its folded name; `null` is none.
pub(crate) fn field<'a>(object: &'a Value, name: &str) -> Option<&'a Value> {
    let Value::Map(entries) = object else { return None };
    entries.iter().find(|(key, value)| *value != Value::Nil && is_named(key, name)).map(|(_, value)| value)
}

/// Whether an object is one of Porcupine's operations, and not a line of our own.
pub(crate) fn is_operation(object: &Value) -> bool {
    object.get("op").is_none() && object.get("Input").or_else(|| object.get("input")).is_some()
}

fn is_zero(value: &Value) -> bool {
    matches!(value, Value::Nil | Value::Bool(false) | Value::Int(0)) || value.name() == Some("")
}

/// Refuses a field that has a value and would not be checked.
fn only(object: &Value, place: &str, known: &[&str], ignored: &[String]) -> Result<(), Expected> {
    let Value::Map(entries) = object else { return Ok(()) };
    let is_unknown = |(name, value): &&(Value, Value)| {
        // `false` may say that the operation failed.
        (!is_zero(value) || *value == Value::Bool(false) && place == "Output")
            && !known.iter().any(|known| is_named(name, known))
            && !ignored.iter().any(|one| *one == name.spelled())
    };
    let Some((name, _)) = entries.iter().find(is_unknown) else { return Ok(()) };
    Err(Expected(format!(
        "only known fields in Porcupine's {place}; {name:.40} is unknown (--ignore-fields {name:.40} skips it, and \
         --model-program checks any model)",
        name = name.spelled()
    )))
}

impl<'a> Operation<'a> {
    pub(crate) fn of(object: &'a Value, ignored: &[String]) -> Result<Self, Expected> {
        only(object, "operation", &[&FIELDS[..], &["metadata"]].concat(), ignored)?;
        Self::with_any_fields(object)
    }

    pub(crate) fn with_any_fields(object: &'a Value) -> Result<Self, Expected> {
        let client = field(object, "clientid").or_else(|| field(object, "client"));
        let input = field(object, "input").filter(|input| **input != Value::Map(Vec::new()));
        let exported = "a struct; Go writes only the fields whose names begin with a capital";
        let call = field(object, "call").ok_or_else(|| Expected::field("Call", "nanoseconds"))?;
        let output = field(object, "output").unwrap_or(&Value::Nil);
        let returned = match field(object, "return") {
            _ if field(output, "unknown") == Some(&Value::Bool(true)) => None,
            // Porcupine has no unknown outcomes; its users give such an operation the greatest time.
            Some(Value::Int(i64::MAX)) => None,
            Some(time) => Some(nanoseconds("Return", time)?),
            None if *output == Value::Nil => None,
            None => return Err(Expected::field("Return", "nanoseconds, since there is an \"Output\"")),
        };
        Ok(Self {
            client: client.map_or(Ok(Process::Number(0)), |client| process_of("ClientId", client))?,
            input: input.ok_or_else(|| Expected::field("Input", exported))?,
            output,
            call: nanoseconds("Call", call)?,
            returned,
        })
    }
}

/// Returns the fields of an operation on a map, and its client if that has a name.
pub(super) fn fields(object: &Value, ignored: &[String]) -> Result<(Fields, Option<String>), Expected> {
    let Operation { client, input, output, call, returned } = Operation::of(object, ignored)?;
    only(input, "Input", &["op", "key", "value", "version"], ignored)?;
    let op = field(input, "op").ok_or_else(|| Expected::field("Op", "a number or a name, in \"Input\""))?;
    let mut fields = Fields {
        op: name(op)?,
        key: field(input, "key").and_then(Value::text),
        call: Some(call),
        ret: returned,
        ..Fields::default()
    };
    let (value, is_read) = (field(input, "value"), matches!(&*fields.op, "get" | "read"));
    if is_read && let Some(value) = value.filter(|value| !is_zero(value)) {
        return Err(Expected(format!(
            "no \"Value\" in the \"Input\" of a get; it is {}. As numbers, \"Op\" is 0 for get, 1 for put and 2 for append",
            value.shown()
        )));
    }
    fields.value =
        value.filter(|value| !(is_read || fields.op == "delete" && is_zero(value))).map(Into::into);
    if !is_read {
        fields.version = field(input, "version").map(version).transpose()?;
    }
    if returned.is_some() {
        only(output, "Output", &["value", "version", "err", "found", "exists", "unknown"], ignored)?;
        if is_read { read(&mut fields, output)? } else { written(&mut fields, op, output)? }
    }
    Ok(match client {
        Process::Number(number) => (Fields { client: Some(number), ..fields }, None),
        Process::Name(name) => (fields, Some(name)),
    })
}

fn name(op: &Value) -> Result<String, Expected> {
    let name = match op.whole() {
        Some(number) => usize::try_from(number).ok().and_then(|at| NUMBERED.get(at).copied()),
        None => op.name(),
    };
    let name = name.ok_or_else(|| {
        Expected(format!("\"Op\" to be 0 (get), 1 (put), 2 (append) or a name; it is {}", op.shown()))
    })?;
    Ok(match &*name.to_ascii_lowercase() {
        "set" => "put".to_owned(),
        "del" => "delete".to_owned(),
        name => name.to_owned(),
    })
}

fn version(value: &Value) -> Result<u64, Expected> {
    whole("Version", "a whole number, not negative", value)
}

/// Returns `Err` of an output, as the labs of MIT 6.5840 name it; an error of any other name is refused.
fn result(output: &Value) -> Result<&'static str, Expected> {
    let Some(error) = field(output, "err") else { return Ok("ok") };
    match error.name() {
        Some("OK" | "") => Ok("ok"),
        Some("ErrNoKey") => Ok("no-key"),
        Some("ErrVersion") => Ok("version"),
        Some("ErrMaybe") => Ok("maybe"),
        _ => Err(Expected(format!(
            "\"Err\" to be OK, ErrNoKey, ErrVersion or ErrMaybe; it is {}",
            error.shown()
        ))),
    }
}

/// Returns the value of an output, which is a struct or the value itself.
fn answer(output: &Value) -> Option<&Value> {
    match output {
        Value::Map(_) => field(output, "value"),
        Value::Nil => None,
        value => Some(value),
    }
}

/// Fills in the answer of a get.
fn read(fields: &mut Fields, output: &Value) -> Result<(), Expected> {
    let found = field(output, "found").or_else(|| field(output, "exists"));
    let is_missing = match result(output)? {
        "ok" => found == Some(&Value::Bool(false)) || output.get("Value") == Some(&Value::Nil),
        "no-key" => true,
        _ => return Err(Expected("\"Err\" of a get to be OK or ErrNoKey".to_owned())),
    };
    match answer(output) {
        value if is_missing && value.is_none_or(is_zero) => fields.output = Some((&Value::Nil).into()),
        Some(value) if !is_missing => {
            fields.output = Some(value.into());
            fields.version = field(output, "version").map(version).transpose()?;
        }
        _ => {
            let what = "the \"Output\" of a get to have a \"Value\", or to say that the key is missing";
            return Err(Expected(format!("{what}; it is {}", output.shown())));
        }
    }
    Ok(())
}

/// Fills in the answer of any other operation.
fn written(fields: &mut Fields, op: &Value, output: &Value) -> Result<(), Expected> {
    let result = result(output)?;
    if fields.version.is_some() || result != "ok" {
        fields.result = Some(result.to_owned());
    }
    let answers = op.whole() == Some(3);
    let is_echo = |value: &Value| fields.op != "append" && fields.value == Some(value.into());
    fields.output =
        answer(output).filter(|value| answers || !is_zero(value) && !is_echo(value)).map(Into::into);
    Ok(())
}
