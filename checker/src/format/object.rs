//! The fields of an operation in a JSON object, as people and serializers write them: `null` for an absent
//! field, `15.0` for 15, names for clients.

use super::edn::Value;
use super::events::Process;
use super::fields::{Expected, Fields};

/// The fields that lines of operations have.
const KNOWN: [&str; 14] = [
    "client", "op", "key", "value", "output", "call", "return", "from", "to", "ok", "version", "result",
    "amount", "priority",
];

/// Other names for known fields. What is similar to a known name needs no entry.
const SYNONYMS: [(&str, &[&str]); 9] = [
    (
        "return",
        &["end", "ended", "finish", "finished", "done", "complete", "completed", "stop", "ret", "returned"],
    ),
    ("call", &["start", "started", "begin", "invoke", "invoked", "time"]),
    ("client", &["process", "thread", "worker", "session"]),
    ("op", &["f", "operation", "method", "kind", "type"]),
    ("key", &["k", "name", "register"]),
    ("value", &["v", "val", "arg", "input", "new"]),
    ("output", &["out", "response", "reply", "read", "answer"]),
    ("from", &["old", "expect", "expected"]),
    ("ok", &["success", "succeeded", "swapped", "status", "outcome", "error", "failed"]),
];

/// Returns the fields of an operation, and its client if that has a name.
pub(super) fn fields(object: &Value, ignored: &[String]) -> Result<(Fields, Option<String>), Expected> {
    let Value::Map(entries) = object else {
        return Err(Expected(format!("a JSON object with one operation; it is {}", object.shown())));
    };
    let (mut fields, mut client) = (Fields::default(), None);
    for (name, value) in entries {
        let name = name.spelled();
        let is_absent = is_absent(&name, value);
        match &*name {
            "value" => fields.value = Some(value.into()),
            "output" => fields.output = Some(value.into()),
            "from" => fields.from = Some(value.into()),
            known if is_absent && KNOWN.contains(&known) => {}
            "client" => match process_of("client", value)? {
                Process::Number(number) => fields.client = Some(number),
                Process::Name(name) => client = Some(name),
            },
            "op" => fields.op = text("op", value)?,
            "key" => fields.key = Some(text("key", value)?),
            "to" => fields.to = Some(text("to", value)?),
            "result" => fields.result = Some(text("result", value)?),
            "call" => fields.call = Some(nanoseconds("call", value)?),
            "return" => fields.ret = Some(nanoseconds("return", value)?),
            "amount" => fields.amount = Some(whole("amount", "a whole number, not negative", value)?),
            "version" => fields.version = Some(whole("version", "a whole number, not negative", value)?),
            "priority" => fields.priority = Some(whole("priority", "a whole number", value)?),
            "ok" => match value {
                Value::Bool(ok) => fields.ok = Some(*ok),
                value => return Err(wrong("ok", "true or false", value)),
            },
            unknown if is_absent || ignored.iter().any(|ignored| ignored == unknown) => {}
            unknown => return Err(unknown_field(unknown, &KNOWN)),
        }
    }
    Ok((fields, client))
}

/// Returns whether a field says nothing: it is `null`, or an error that is empty or false.
pub(crate) fn is_absent(name: &str, value: &Value) -> bool {
    *value == Value::Nil || name == "error" && (*value == Value::Bool(false) || value.name() == Some(""))
}

fn wrong(field: &str, kind: &str, value: &Value) -> Expected {
    Expected(format!("{field:?} to be {kind}; it is {}", value.shown()))
}

fn text(field: &str, value: &Value) -> Result<String, Expected> {
    match value {
        Value::Text(text) => Ok(text.clone()),
        Value::Int(_) | Value::Number(_) | Value::Bool(_) => Ok(value.text().unwrap_or_default()),
        value => Err(wrong(field, "a string or a number", value)),
    }
}

/// Returns a whole number, also one written as `15.0` or `"15"`.
pub(crate) fn whole<N: TryFrom<i128>>(field: &str, kind: &str, value: &Value) -> Result<N, Expected> {
    let number = match value {
        Value::Text(text) => text.parse().ok(),
        value => value.whole(),
    };
    number.and_then(|number| N::try_from(number).ok()).ok_or_else(|| wrong(field, kind, value))
}

/// Returns a time. Some languages count nanoseconds in floating point: `1.7034e+18`. Rounding can make times
/// equal, but never exchanges them.
pub(crate) fn nanoseconds(field: &str, value: &Value) -> Result<u64, Expected> {
    let large = match value {
        Value::Number(text) => text.parse::<f64>().ok(),
        _ => None,
    };
    match large.filter(|time| (9e15..1.8e19).contains(time)) {
        Some(time) if value.whole().is_none() => Ok(time as u64),
        _ => whole(field, "nanoseconds, a whole number", value),
    }
}

/// Returns the client or the process that a value names.
pub(crate) fn process_of(field: &str, value: &Value) -> Result<Process, Expected> {
    let name = match value {
        Value::Text(name) | Value::Keyword(name) | Value::Symbol(name) => Some(name),
        _ => None,
    };
    let digits = name.cloned().or_else(|| value.whole().map(|number| number.to_string())).unwrap_or_default();
    match (digits.parse::<u64>(), name) {
        // The name "007" is not the number 7.
        (Ok(number), _) if number.to_string() == digits => Ok(Process::Number(number)),
        (_, Some(name)) if !name.is_empty() => Ok(Process::Name(name.clone())),
        _ => Err(wrong(field, "a number from 0 to 2^64 - 1, or a name", value)),
    }
}

/// Returns the known field that another name stands for: `return` for `end`, `ended_at` and `endTime`.
fn synonym(name: &str) -> Option<&'static str> {
    let known =
        |name: &str| SYNONYMS.iter().find(|(_, others)| others.contains(&name)).map(|(field, _)| *field);
    let mut words = vec![String::new()];
    for c in name.chars() {
        if !c.is_alphanumeric() || c.is_uppercase() {
            words.push(String::new());
        }
        if c.is_alphanumeric() {
            words.last_mut()?.extend(c.to_lowercase());
        }
    }
    let of_times =
        |word: &String| known(word).filter(|field| matches!(*field, "return" | "call") && word != "time");
    known(&name.to_ascii_lowercase()).or_else(|| words.iter().find_map(of_times))
}

/// Names an unknown field and the known one that was probably meant.
pub(crate) fn unknown_field(name: &str, known: &[&str]) -> Expected {
    let lower = name.replace(['_', '-'], "").to_ascii_lowercase();
    let nearest = known.iter().copied().map(|field| (distance(&lower, field), field)).min();
    let similar = nearest.filter(|(distance, field)| *distance <= 2 && *distance < field.len());
    let meant = synonym(name).filter(|field| known.contains(field)).or(similar.map(|(_, field)| field));
    let name: String = name.chars().take(40).collect();
    Expected(match meant {
        Some("ok") => format!(
            "only known fields; {name:?} is unknown, did you mean \"ok\"? If it says nothing about the outcome, \
             --ignore-fields {name} skips it"
        ),
        Some(meant) => format!("only known fields; {name:?} is unknown, did you mean {meant:?}?"),
        None => format!(
            "only known fields, which are {}; {name:?} is unknown (--ignore-fields {name} skips it)",
            known.join(", ")
        ),
    })
}

/// Returns whether `name` differs from `field` only in its case and in up to two letters.
pub(crate) fn is_misspelling(name: &str, field: &str) -> bool {
    distance(&name.to_ascii_lowercase(), field) <= 2
}

/// Returns the number of letters to insert, delete or replace (Levenshtein 1966).
fn distance(one: &str, other: &str) -> usize {
    let mut row: Vec<usize> = (0..=other.len()).collect();
    for (at, letter) in one.bytes().enumerate() {
        let mut diagonal = row[0];
        row[0] = at + 1;
        for (column, other) in other.bytes().enumerate() {
            let replaced = diagonal + usize::from(letter != other);
            diagonal = row[column + 1];
            row[column + 1] = replaced.min(diagonal + 1).min(row[column] + 1);
        }
    }
    row[other.len()]
}

#[cfg(test)]
mod tests {
    use super::{KNOWN, unknown_field};

    #[test]
    fn the_field_that_was_meant_is_suggested() {
        for (unknown, meant) in [
            ("end", "return"),
            ("retrun", "return"),
            ("Return", "return"),
            ("ouput", "output"),
            ("clientt", "client"),
            ("client_id", "client"),
            ("process", "client"),
            ("keys", "key"),
            ("finished_at", "return"),
            ("endTime", "return"),
            ("t_start", "call"),
        ] {
            let expected = unknown_field(unknown, &KNOWN).0;
            assert!(expected.ends_with(&format!("did you mean {meant:?}?")), "{expected}");
        }
        for name in ["hostname", "response_time", "status"] {
            let expected = unknown_field(name, &KNOWN).0;
            assert!(expected.contains(&format!("--ignore-fields {name}")), "{expected}");
        }
    }
}
