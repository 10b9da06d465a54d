//! [`Outcome`](super::Outcome) has no fields for the newer JSON keys of a run. This module stores them in its map of
//! event counts, `seen`, so that a program that loads and saves a finding loses nothing. Serde calls
//! `deserialize` to pack the keys into the map, and `serialize` to unpack them.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value};

use crate::outcome::{EventCounts, Tested};

/// The prefix of the entries that each hold one count of [`Tested`].
const TESTED: &str = "stormglass/tested/";

/// The prefix of the entry for all other JSON keys. The rest of the entry's name is a JSON object with these keys.
const OTHERS: &str = "stormglass/others/";

#[derive(Serialize, Deserialize)]
struct ExtraKeys {
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    seen: EventCounts,
    #[serde(default, skip_serializing_if = "Tested::is_empty")]
    tested: Tested,
    #[serde(flatten)]
    others: Map<String, Value>,
}

pub(super) fn tested(events: &EventCounts) -> Tested {
    let mut tested = Tested::default();
    for (key, count) in events {
        if let Some((group, name)) = key.strip_prefix(TESTED).and_then(|rest| rest.split_once('/')) {
            tested.count(group, name, *count);
        }
    }
    tested
}

/// Reads the JSON keys for which `Outcome` has no field.
pub(super) fn others<T: DeserializeOwned + Default>(events: &EventCounts) -> T {
    events.keys().find_map(|key| serde_json::from_str(key.strip_prefix(OTHERS)?).ok()).unwrap_or_default()
}

pub(super) fn serialize<S: Serializer>(events: &EventCounts, to: S) -> Result<S::Ok, S::Error> {
    let mut seen = events.clone();
    seen.retain(|key, _| !key.starts_with(TESTED) && !key.starts_with(OTHERS));
    ExtraKeys { seen, tested: tested(events), others: others(events) }.serialize(to)
}

pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<EventCounts, D::Error> {
    let ExtraKeys { mut seen, tested, mut others } = ExtraKeys::deserialize(from)?;
    tested.for_each(|group, name, count| {
        if count > 0 {
            seen.insert(format!("{TESTED}{group}/{name}"), count);
        }
    });
    // `replay --json` prints this key next to those of the run.
    others.remove("verification");
    if !others.is_empty() {
        seen.insert(format!("{OTHERS}{}", Value::Object(others)), 1);
    }
    Ok(seen)
}
