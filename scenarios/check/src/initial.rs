//! The state before the first recorded operation.
//!
//! Except for a bank, it becomes operations of a client named `initial` that returned before all others were
//! called.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use stormglass_checker::ClientNames;
use stormglass_checker::format::fields::{Fields, Lines};
use stormglass_checker::format::value::Value;
use stormglass_checker::models::Text;
use stormglass_checker::models::bank::Bank;
use stormglass_checker::{CollectByInsert, Model, Operation, Returned};

use super::{AnyModel, ModelName};

/// The client of the operations that make the initial state.
pub(super) const CLIENT: u64 = u64::MAX;

type OperationOf<M> =
    Operation<<M as stormglass_checker::Model>::Input, <M as stormglass_checker::Model>::Output>;

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Initial {
    /// One value for every key.
    Every(Value),
    /// Values by key; other keys are missing.
    Keys(BTreeMap<String, Value>),
    /// The value that the first read of each key returned, if that was before the first other operation on
    /// it.
    FirstRead,
}

impl Initial {
    /// Reads the argument of `--initial`.
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        if text == "first-read" {
            return Ok(Initial::FirstRead);
        }
        if let Some(file) = Initial::file_in(text) {
            return Initial::read(Path::new(file));
        }
        match serde_json::from_str(text) {
            Ok(state) => Ok(Initial::of(state)),
            Err(_) if text.contains('=') => pairs(text).map(Initial::Keys),
            Err(_) => Ok(Initial::Every(Value::Text(text.to_owned()))),
        }
    }

    /// Formats this state as an inline value of `--initial`, even if it was read from a file.
    pub(super) fn to_argument(&self) -> String {
        match self {
            Initial::FirstRead => "first-read".to_owned(),
            Initial::Every(value) => serde_json::to_string(value).unwrap_or_default(),
            Initial::Keys(keys) => Initial::Every(Value::Map(keys.clone())).to_argument(),
        }
    }

    /// Returns the file that an argument of `--initial` names, if it names one.
    pub(super) fn file_in(text: &str) -> Option<&str> {
        text.strip_prefix('@').or(text.ends_with(".json").then_some(text))
    }

    /// Reads the state from a JSON file.
    pub(super) fn read(file: &Path) -> Result<Self, String> {
        let name = file.display();
        let json = stormglass_sim::inputs::read(file).map_err(|error| format!("{name}: {error}"))?;
        let json = json.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&json);
        serde_json::from_slice(json).map(Initial::of).map_err(|error| format!("{name}: {error}"))
    }

    fn of(state: Value) -> Self {
        match state {
            Value::Map(keys) => Initial::Keys(keys),
            value => Initial::Every(value),
        }
    }
}

/// Reads `a=1,b=2`.
fn pairs(text: &str) -> Result<BTreeMap<String, Value>, String> {
    let mut values = BTreeMap::new();
    for entry in text.split(',') {
        let pair = entry.split_once('=').filter(|(key, _)| !key.is_empty());
        let (key, value) = pair.ok_or_else(|| format!("expected key=value; found {entry:?}"))?;
        let value = serde_json::from_str(value).unwrap_or_else(|_| Value::Text(value.to_owned()));
        if values.insert(key.to_owned(), value).is_some() {
            return Err(format!("{key} has two values"));
        }
    }
    Ok(values)
}

/// Adds the operations that make the initial state to the history, with times before its first call.
pub(super) fn add(
    initial: &Initial,
    model: &AnyModel,
    against: ModelName,
    history: &mut Vec<OperationOf<AnyModel>>,
    clients: &mut ClientNames,
) -> Result<(), String> {
    let keys: BTreeSet<String> = history
        .iter()
        .filter_map(|operation| model.key(&operation.input).map(str::to_owned))
        .collect_by_insert();
    let values = match initial {
        Initial::Every(value) => keys.into_iter().map(|key| (key, value.clone())).collect_by_insert(),
        Initial::Keys(values) => values.clone(),
        Initial::FirstRead => first_reads(model, history)?,
    };
    let mut made = Vec::new();
    for (key, value) in &values {
        made.extend(operations(model, against, key, value, clients)?);
    }
    prepend(made, history)?;
    clients.insert(CLIENT, "initial");
    Ok(())
}

/// Gives the operations of each key times before the first call of the history, one after the other.
fn prepend<I, O>(made: Vec<(u64, I, O)>, history: &mut Vec<Operation<I, O>>) -> Result<(), String> {
    let length = 2 * made.iter().map(|(at, ..)| at + 1).max().unwrap_or(0) + 1;
    let first = history.iter().map(|operation| operation.call).min().unwrap_or(0);
    let shift = length.saturating_sub(first);
    let latest = history.iter().map(|operation| operation.returned_at().unwrap_or(operation.call)).max();
    if latest.unwrap_or(0).checked_add(shift).is_none() {
        return Err("expected times below 2^64 - 1, to put the initial state before them".to_owned());
    }
    for operation in history.iter_mut() {
        operation.call += shift;
        if let Some(returned) = &mut operation.returned {
            returned.at += shift;
        }
    }
    let begin = first + shift - length;
    history.extend(made.into_iter().map(|(at, input, output)| {
        let call = begin + 2 * at;
        Operation { client: CLIENT, input, call, returned: Some(Returned { at: call + 1, output }) }
    }));
    Ok(())
}

/// Operations, each with its index among them.
type Numbered<M> = Vec<(u64, <M as Model>::Input, <M as Model>::Output)>;

/// Returns the operations that lead to `value`, each with its index among them.
fn operations(
    model: &AnyModel,
    against: ModelName,
    key: &str,
    value: &Value,
    clients: &ClientNames,
) -> Result<Numbered<AnyModel>, String> {
    let wrong = |kind: &str| {
        let model = against.name();
        format!("expected {kind} as the initial state of {key} (--model {model}); it is {}", show(value))
    };
    let list = || match value {
        Value::List(items) => Ok(items.clone()),
        Value::Null => Ok(Vec::new()),
        _ => Err(wrong("a list, as in '[1,2]',")),
    };
    let named = |op: &str, value: &Value| Fields {
        op: op.to_owned(),
        value: Some(value.clone()),
        ..Fields::default()
    };
    let capacity = if let AnyModel::BoundedQueue(queue) = model { queue.capacity } else { usize::MAX };
    let steps: Vec<Fields> = match against {
        _ if *value == Value::Null => Vec::new(),
        ModelName::Register | ModelName::CasRegister | ModelName::Kv => vec![named("put", value)],
        ModelName::VersionedKv => {
            versions(value).ok_or_else(|| wrong("a value, or {\"value\":…,\"version\":…},"))?
        }
        ModelName::AppendList => list()?.iter().map(|item| named("append", item)).collect(),
        ModelName::Set => list()?.iter().map(|item| named("add", item)).collect(),
        ModelName::Counter => vec![named("inc", value)],
        ModelName::Queue if list()?.len() > capacity => return Err(wrong("a list within the capacity")),
        ModelName::Queue => list()?.iter().map(|item| named("enqueue", item)).collect(),
        ModelName::Stack => list()?.iter().map(|item| named("push", item)).collect(),
        ModelName::PriorityQueue => {
            let push = |item: &Value| match item {
                Value::List(pair) => match &pair[..] {
                    [value, Value::Number(priority)] => {
                        Some(Fields { priority: Some(*priority), ..named("push", value) })
                    }
                    _ => None,
                },
                _ => None,
            };
            let pushes: Option<Vec<Fields>> = list()?.iter().map(push).collect();
            pushes.ok_or_else(|| wrong("a list of [value, priority]"))?
        }
        ModelName::Lock => {
            let holder = match value {
                Value::Number(number) => u64::try_from(*number).ok(),
                value => value.text().and_then(|name| clients.find(&name)),
            };
            let holder = holder.ok_or_else(|| wrong("the client that holds it"))?;
            vec![Fields { op: "acquire".to_owned(), client: Some(holder), ..Fields::default() }]
        }
        ModelName::Bank => {
            let Value::Map(balances) = value else { return Err(wrong("balances by account")) };
            let deposit = |(account, balance): (&String, &Value)| {
                let amount = if let Value::Number(balance @ 0..) = balance {
                    Some(balance.unsigned_abs())
                } else {
                    None
                };
                Fields { op: "deposit".to_owned(), to: Some(account.clone()), amount, ..Fields::default() }
            };
            balances.iter().map(deposit).collect()
        }
        ModelName::ListAppend | ModelName::RwRegister => Vec::new(),
    };
    let decode = |(at, fields): (usize, Fields)| {
        let client = fields.client.or(Some(CLIENT));
        let fields = Fields { client, key: Some(key.to_owned()), call: Some(0), ret: Some(1), ..fields };
        let (input, output) = (model.decoder().decode)(&fields).map_err(|expected| wrong(&expected.0))?;
        Ok((at as u64, input, output.ok_or_else(|| wrong("a value"))?))
    };
    steps.into_iter().enumerate().map(decode).collect()
}

/// Returns the puts after which a key has this value and version.
fn versions(value: &Value) -> Option<Vec<Fields>> {
    const MOST: i64 = 100_000;
    let (value, version) = match value {
        Value::Map(fields) => (fields.get("value")?, fields.get("version")?),
        value => (value, &Value::Number(1)),
    };
    let Value::Number(version @ 1..=MOST) = version else { return None };
    let put = |version: i64| Fields {
        op: "put".to_owned(),
        value: Some(value.clone()),
        version: u64::try_from(version).ok(),
        result: Some("ok".to_owned()),
        ..Fields::default()
    };
    Some((0..*version).map(put).collect())
}

/// Returns what the first read of each key saw, where it returned before any other operation on the key was
/// called.
fn first_reads<M: Lines>(model: &M, history: &[OperationOf<M>]) -> Result<BTreeMap<String, Value>, String> {
    /// The first call of another operation, and the first read to return.
    #[derive(Default)]
    struct First {
        change: Option<u64>,
        read: Option<(u64, usize)>,
    }
    let mut keys: BTreeMap<&str, First> = BTreeMap::new();
    for (index, operation) in history.iter().enumerate() {
        let first = keys.entry(model.key(&operation.input).unwrap_or_default()).or_default();
        if model.read_only(&operation.input, None) {
            let read = operation.returned_at().filter(|_| seen::<M>(operation).is_some());
            first.read = first.read.into_iter().chain(read.map(|at| (at, index))).min();
        } else {
            first.change = Some(first.change.map_or(operation.call, |call| call.min(operation.call)));
        }
    }
    let mut values = BTreeMap::new();
    for (key, first) in keys {
        let read = first.read.filter(|(at, _)| first.change.is_none_or(|change| *at < change));
        if let Some((_, index)) = read {
            values.insert(key.to_owned(), seen::<M>(&history[index]).unwrap_or(Value::Null));
        }
    }
    match values.is_empty() {
        true => Err("expected a read that returned before anything was changed, since --initial is first-read; give the \
                     state itself"
            .to_owned()),
        false => Ok(values),
    }
}

/// Returns the state that a read saw; `None` for any other operation.
fn seen<M: Lines>(read: &OperationOf<M>) -> Option<Value> {
    let mut fields = Fields::default();
    M::encode(&mut fields, &read.input, read.output());
    state(&fields)
}

/// Returns the state that a read with these fields saw.
pub(super) fn state(fields: &Fields) -> Option<Value> {
    let value = fields.output.clone().filter(|_| matches!(fields.op.as_str(), "get" | "read"))?;
    match fields.version.and_then(|version| i64::try_from(version).ok()) {
        Some(version) => Some(Value::Map(
            [("value".to_owned(), value), ("version".to_owned(), Value::Number(version))]
                .into_iter()
                .collect_by_insert(),
        )),
        None => Some(value),
    }
}

/// Returns the bank with its initial balances.
pub(super) fn bank(initial: Option<&Initial>, history: &[OperationOf<AnyModel>]) -> Result<Bank, String> {
    let balances = match initial {
        None => return Ok(Bank::default()),
        Some(Initial::Keys(balances)) => balances.clone(),
        Some(Initial::FirstRead) => {
            match first_reads(&AnyModel::Bank(Bank::default()), history)?.into_values().next() {
                Some(Value::Map(balances)) => balances,
                _ => BTreeMap::new(),
            }
        }
        Some(Initial::Every(value)) => {
            let found = show(value);
            return Err(format!(
                "expected account=balance or first-read as the initial state; found {found}"
            ));
        }
    };
    let balance = |(account, balance): (String, Value)| match balance {
        Value::Number(balance @ 0..) => Ok((Text::from(account), balance.unsigned_abs())),
        balance => Err(format!(
            "expected a whole number, not negative, as the initial balance of {account}; it is {}",
            show(&balance)
        )),
    };
    Ok(Bank::new(balances.into_iter().map(balance).collect::<Result<Vec<_>, _>>()?))
}

/// Returns a value as it is written on the command line. To the models, 5 and "5" are the same.
pub(super) fn show(value: &Value) -> String {
    let is_plain = |text: &str| {
        let read = serde_json::from_str::<Value>(text).unwrap_or_else(|_| text.into());
        !text.is_empty()
            && text.chars().all(|c| c.is_alphanumeric() || "._-".contains(c))
            && !text.ends_with(".json")
            && read.text().as_deref() == Some(text)
    };
    match value {
        Value::Text(text) if is_plain(text) => text.clone(),
        value => serde_json::to_string(value).unwrap_or_default(),
    }
}

/// Returns the argument that gives these keys their values, as it is typed in a shell.
pub(super) fn argument(states: &BTreeMap<String, Value>) -> String {
    let pair = |(key, value): (&String, &Value)| {
        let (name, shown) = (show(&key.as_str().into()), show(value));
        (name == *key && !shown.contains(['"', '[', '{'])).then(|| format!("{key}={shown}"))
    };
    if let Some(pairs) = states.iter().map(pair).collect::<Option<Vec<_>>>() {
        return format!("--initial {}", pairs.join(","));
    }
    let json = serde_json::to_string(states).unwrap_or_default();
    format!("--initial '{}'", json.replace('\'', "\\u0027"))
}
