//! Checks one history of `history.py` with porcupine-rs. The exit code is 0 if it is linearizable, and else 1.
//! The model is that of `../../porcupine/model.go`.

use std::collections::BTreeMap;
use std::process::ExitCode;

use porcupine_rs::{Model, Operation, check_operations};
use serde::{Deserialize, Deserializer};
use serde_json::Value;

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct Line {
    op: String,
    key: String,
    #[serde(deserialize_with = "text")]
    from: String,
    #[serde(deserialize_with = "text")]
    value: String,
    #[serde(deserialize_with = "text")]
    output: String,
    ok: bool,
    call: i64,
    #[serde(rename = "return")]
    returned: Option<i64>,
}

/// Reads a string or a number. A missing value is the empty string.
fn text<'de, D: Deserializer<'de>>(field: D) -> Result<String, D::Error> {
    Ok(match Value::deserialize(field)? {
        Value::Null => String::new(),
        Value::String(text) => text,
        number => number.to_string(),
    })
}

/// The state of a key is its value, or the elements of its queue with a newline after each.
#[derive(Clone)]
struct Map;

impl Model for Map {
    type State = String;
    type Op = Line;
    type Metadata = ();

    fn partition_operations(history: &[Operation<Map>]) -> Vec<Vec<Operation<Map>>> {
        let mut parts: BTreeMap<&str, Vec<_>> = BTreeMap::new();
        history.iter().for_each(|it| parts.entry(&it.op.key).or_default().push(it.clone()));
        parts.into_values().collect()
    }

    fn init() -> String {
        String::new()
    }

    fn step(state: &String, line: &Line) -> (bool, String) {
        let is_unknown = line.returned.is_none();
        match &*line.op {
            "get" | "read" => (is_unknown || line.output == *state, state.clone()),
            "put" | "write" => (true, line.value.clone()),
            "append" => (true, [state, &*line.value].concat()),
            "cas" if line.from == *state => (is_unknown || line.ok, line.value.clone()),
            "cas" => (is_unknown || !line.ok, state.clone()),
            "enqueue" => (true, [state, &*line.value, "\n"].concat()),
            "dequeue" => {
                let (first, rest) = state.split_once('\n').unwrap_or_default();
                (is_unknown || line.output == first, rest.to_owned())
            }
            other => panic!("unknown operation {other}"),
        }
    }
}

fn main() -> ExitCode {
    let text =
        std::fs::read_to_string(std::env::args().nth(1).expect("a file")).expect("the file is readable");
    let operation = |line: &str| {
        let op: Line = serde_json::from_str(line).expect("the line is an operation");
        let (call_time, return_time) = (op.call, op.returned.unwrap_or(i64::MAX));
        Operation::<Map> { client_id: None, call_time, return_time, op, metadata: None }
    };
    ExitCode::from(u8::from(!check_operations(&Vec::from_iter(text.lines().map(operation)))))
}
