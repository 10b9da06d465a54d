//! The JSON of the operations that `supports` enables, for adapters and for the checker.

use std::collections::BTreeMap;
use std::ops::Range;

use serde_json::{Value, json};
use stormglass_harness::cluster::StoreOp;
use stormglass_harness::internal::cluster::large_values::abbreviate;
use stormglass_harness::internal::cluster::store::stray_key;

use super::Fields;
use super::line::name_of;

/// The most keys in the range of a scan that a client has chosen itself.
const MAX_SCANNED: u64 = 1000;

pub(super) fn encode(op: StoreOp<u64>) -> Value {
    match op {
        StoreOp::Get { key } => json!({"op": "get", "key": key}),
        StoreOp::Put { key, value } => json!({"op": "put", "key": key, "value": value}),
        StoreOp::Delete { key } => json!({"op": "delete", "key": key}),
        StoreOp::Cas { key, from, value } => json!({"op": "cas", "key": key, "from": from, "value": value}),
        StoreOp::Append { key, value } => json!({"op": "append", "key": key, "value": value}),
        StoreOp::Scan { from, to } => json!({"op": "scan", "from": from, "to": to}),
        StoreOp::Clear => json!({"op": "clear"}),
        other => unreachable!("{other:?} has no JSON"),
    }
}

/// Replaces the large values in a field with their short forms.
pub(super) fn shorten(field: &mut Value) {
    match field {
        Value::String(text) => *text = abbreviate(text),
        Value::Array(items) => items.iter_mut().for_each(shorten),
        _ => {}
    }
}

/// Returns whether an operation has several keys, so that the model does not know it.
pub(super) fn spans_keys(fields: &Fields) -> bool {
    matches!(&*name_of(fields), "scan" | "clear")
}

/// A scan with its answer.
pub(super) struct Scan<'a> {
    range: Range<u64>,
    /// Pairs of a key and a value.
    entries: &'a [Value],
}

impl Scan<'_> {
    /// Returns `None` for any other operation, and an error for a scan without a valid answer.
    pub(super) fn of(fields: &Fields) -> Result<Option<Scan<'_>>, String> {
        if name_of(fields) != "scan" {
            return Ok(None);
        }
        let range = match ["from", "to"].map(|name| fields.get(name).and_then(Value::as_u64)) {
            [Some(from), Some(to)] if to.saturating_sub(from) <= MAX_SCANNED => from..to,
            _ => {
                return Err(format!("expected the numbers \"from\" and \"to\", at most {MAX_SCANNED} apart"));
            }
        };
        let is_entry = |entry: &Value| entry[0].is_u64() && entry[1].is_string();
        match fields.get("output") {
            // Go prints an empty list like this.
            Some(Value::Null) => Ok(Some(Scan { range, entries: &[] })),
            Some(Value::Array(entries)) if entries.iter().all(is_entry) => Ok(Some(Scan { range, entries })),
            _ => Err("expected \"output\", a list of keys with their values: [[0, \"text\"]]".to_owned()),
        }
    }

    /// Describes an entry that is outside of the range, or repeats a key.
    pub(super) fn extra_entry(&self) -> Option<String> {
        let key = stray_key(
            self.range.clone(),
            |key| key.to_string(),
            self.entries.iter().map(|it| it[0].to_string()),
        )?;
        Some(format!("a scan of {:?} has an extra entry for the key {key}", self.range))
    }
}

/// Returns what a scan or a clear does to each key. A scan without an answer does nothing.
pub(super) fn per_key(fields: &Fields, history: &[Fields]) -> Vec<Fields> {
    let parts = match Scan::of(fields) {
        Ok(Some(Scan { range, entries })) => {
            let found = |key: u64| entries.iter().find(|entry| entry[0] == key).map(|entry| &entry[1]);
            range.map(|key| json!({"op": "get", "key": key, "output": found(key)})).collect()
        }
        Ok(None) => {
            let keys = BTreeMap::from_iter(
                history.iter().filter_map(|it| it.get("key")).map(|key| (key.to_string(), key)),
            );
            keys.values().map(|key| json!({"op": "delete", "key": key})).collect()
        }
        Err(_) => Vec::new(),
    };
    parts.iter().filter_map(Value::as_object).cloned().collect()
}
