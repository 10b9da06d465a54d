//! Keeps a recording from changing data that is not its own.
//!
//! Its keys are drawn at random, but an adapter may map them to rows that exist. So a key is written only after a
//! read has found it empty, and the recording ends at a value that it has not written.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use stormglass_check::printed::{Fields, as_checked, is_empty};
use stormglass_harness::internal::workloads::generator::OpMix;

/// What is known about a key that was seen to be empty.
enum Content {
    /// Each write replaces the value. These are the values that may have been written.
    OneOf(BTreeSet<String>),
    /// Writes add to the value, so none can replace another's data.
    Accumulated,
}

pub(super) struct Ownership {
    mix: OpMix,
    /// The name of the operation that reads a key.
    read: &'static str,
    /// The keys that were seen to be empty. A workload without keys has one object, `None`.
    keys: BTreeMap<Option<u64>, Content>,
}

/// What a read has shown that ends the recording.
pub(super) enum Foreign {
    /// A key that the recording has not written has data.
    Key,
    /// One of its keys has a value that it has not written.
    Value,
}

/// An access of a key by an operation or by a step of a transaction.
struct Access<'a> {
    key: Option<u64>,
    name: &'a Value,
    value: Option<&'a Value>,
}

/// Returns a value as a text that is the same whether a store keeps it as a number or as a string.
fn text_of(value: &Value) -> String {
    let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    text.parse::<f64>().map_or(text, |number| number.to_string())
}

fn steps(txn: &Value) -> impl Iterator<Item = Access<'_>> {
    let steps = txn.as_array().into_iter().flatten();
    steps.map(|step| Access { key: step[1].as_u64(), name: &step[0], value: step.get(2) })
}

impl Ownership {
    pub(super) fn new(mix: OpMix, read: &'static str) -> Ownership {
        Ownership { mix, read, keys: BTreeMap::new() }
    }

    fn writes<'a>(&self, operation: &'a Value) -> Vec<Access<'a>> {
        let name = &operation["op"];
        match operation.get("txn") {
            Some(txn) => steps(txn).filter(|step| step.name != "r").collect(),
            None if name == self.read || name == "scan" || !self.mix.has_state() => Vec::new(),
            None => vec![Access { key: operation["key"].as_u64(), name, value: operation.get("value") }],
        }
    }

    /// Returns the read that must find no data before this operation may be sent. If none is needed, this notes the
    /// operation's values as the recording's own.
    pub(super) fn read_before(&mut self, operation: &Value) -> Option<Value> {
        let writes = self.writes(operation);
        let unseen =
            BTreeSet::from_iter(writes.iter().map(|it| it.key).filter(|key| !self.keys.contains_key(key)));
        let Some(first) = unseen.first() else {
            for Access { key, name, value } in writes {
                match self.keys.get_mut(&key) {
                    Some(content) if name == "append" => *content = Content::Accumulated,
                    Some(Content::OneOf(values)) => values.extend(value.map(text_of)),
                    _ => {}
                }
            }
            return None;
        };
        Some(match first {
            _ if operation.get("txn").is_some() => {
                json!({"op": self.read, "txn": Vec::from_iter(unseen.iter().map(|key| json!(["r", key, null])))})
            }
            Some(key) if self.mix == OpMix::Kafka => json!({"op": self.read, "key": key, "offset": 0}),
            Some(key) => json!({"op": self.read, "key": key}),
            None => json!({"op": self.read}),
        })
    }

    /// Takes the answer to an operation.
    pub(super) fn note_answer(&mut self, operation: &Value, answer: &Fields) -> Result<(), Foreign> {
        let mut fields = answer.clone();
        fields.insert("op".to_owned(), operation["op"].clone());
        let fields = as_checked(&fields);
        let name = &operation["op"];
        let reads = match operation.get("txn").zip(fields.get("txn")) {
            // The keys are those of the request, since an adapter may print them in another form.
            Some((asked, answered)) => Vec::from_iter(
                steps(asked)
                    .zip(steps(answered))
                    .filter(|(it, _)| it.name == "r")
                    .map(|(it, got)| (it.key, got.value)),
            ),
            None if name == self.read && operation.get("txn").is_none() && self.mix.has_state() => {
                vec![(operation["key"].as_u64(), fields.get("output"))]
            }
            None => Vec::new(),
        };
        let replaces = matches!(self.mix, OpMix::Registers | OpMix::CasRegisters | OpMix::RwRegister);
        // A counter begins at 0 and a list as `[]`, but a register that holds one of these has been written.
        let has_data =
            |value: &&Value| if replaces { !value.is_null() && *value != "" } else { !is_empty(Some(value)) };
        for (key, value) in reads {
            match (self.keys.get(&key), value.filter(has_data)) {
                (None, Some(_)) => return Err(Foreign::Key),
                (None, None) => {
                    self.keys.insert(
                        key,
                        if replaces { Content::OneOf(BTreeSet::new()) } else { Content::Accumulated },
                    );
                }
                (Some(Content::OneOf(own)), Some(value)) if !own.contains(&text_of(value)) => {
                    return Err(Foreign::Value);
                }
                (Some(_), _) => {}
            }
        }
        Ok(())
    }
}
