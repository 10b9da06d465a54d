//! Converts a `[]porcupine.Event`, as Go's `encoding/json` writes it, to Porcupine's operations.
//!
//! ```text
//! {"ClientId":0,"Kind":false,"Value":{"Op":0,"Key":"k"},"Id":7}
//! {"ClientId":0,"Kind":true,"Value":{"Value":"a"},"Id":7}
//! ```
//!
//! Events have no times, so their positions in the list serve as times.

use super::edn::Value;
use super::fields::Expected;
use super::porcupine::{field, is_named};
use std::collections::BTreeMap;

/// Returns whether an object is one of Porcupine's events.
pub(super) fn is_event(object: &Value) -> bool {
    field(object, "kind").is_some() && field(object, "id").is_some() && field(object, "call").is_none()
}

/// An operation, and the line on which its call begins.
pub(super) struct Paired {
    pub(super) line: u64,
    pub(super) fields: Vec<(Value, Value)>,
}

/// The operations of the events that were read so far.
#[derive(Default)]
pub(super) struct Pairing {
    /// In the order of their calls.
    pub(super) operations: Vec<Paired>,
    /// The indices of the operations that have not returned, by their `Id`.
    open: BTreeMap<String, usize>,
    position: i64,
}

impl Pairing {
    pub(super) fn add(&mut self, line: u64, event: &Value) -> Result<(), Expected> {
        let (Value::Map(entries), Some(kind), Some(id)) = (event, field(event, "kind"), field(event, "id"))
        else {
            return Err(Expected(format!(
                "one of Porcupine's events, with \"Kind\" and \"Id\"; it is {}",
                event.shown()
            )));
        };
        let is_return = is_return(kind)?;
        let index = match (self.open.remove(&id.to_string()), is_return) {
            (Some(index), true) => index,
            (None, false) => {
                self.open.insert(id.to_string(), self.operations.len());
                self.operations.push(Paired { line, fields: Vec::new() });
                self.operations.len() - 1
            }
            (None, true) => {
                return Err(Expected(format!("a call with the \"Id\" {} before its return", id.shown())));
            }
            (Some(_), false) => {
                return Err(Expected(format!(
                    "a new \"Id\"; the call with the \"Id\" {} is still open",
                    id.shown()
                )));
            }
        };
        self.position += 1;
        let [value, time] = if is_return { ["Output", "Return"] } else { ["Input", "Call"] };
        let fields = &mut self.operations[index].fields;
        fields.push((Value::Text(value.to_owned()), field(event, "value").cloned().unwrap_or(Value::Nil)));
        fields.push((Value::Text(time.to_owned()), Value::Int(self.position)));
        for (name, value) in entries {
            let is_used = ["kind", "id", "value"].iter().any(|used| is_named(name, used));
            // The client is that of the call. For other fields, such as the metadata, the return takes precedence.
            if !(is_used || *value == Value::Nil || is_return && is_named(name, "clientid")) {
                fields.retain(|(other, _)| other != name);
                fields.push((name.clone(), value.clone()));
            }
        }
        Ok(())
    }
}

fn is_return(kind: &Value) -> Result<bool, Expected> {
    match &*kind.spelled().to_ascii_lowercase() {
        "false" | "0" | "call" => Ok(false),
        "true" | "1" | "return" => Ok(true),
        _ => Err(Expected(format!(
            "\"Kind\" to be false for a call or true for a return; it is {}",
            kind.shown()
        ))),
    }
}
