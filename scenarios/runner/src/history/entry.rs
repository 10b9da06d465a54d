//! Reduces the operations of any model to reads and writes of values, so that one analysis finds lost data in all.

use stormglass_checker::format::edn::Value;
use stormglass_checker::models::Text;
use stormglass_checker::{Answer, Model, Operation, Role, workloads};

use super::access::{KeyAccess, Verb, accesses, canonical, is_refusal};

/// An operation of any model, reduced to its times and its effects on keys.
pub struct IndexedOp {
    pub(crate) span: OpSpan,
    pub(super) effects: Vec<KeyEffect>,
    /// The operation in the words of its model.
    pub(super) description: String,
}

/// When an operation ran, in nanoseconds, and how it ended.
#[derive(Clone, Copy)]
pub(crate) struct OpSpan {
    pub(crate) client: u64,
    pub(crate) call: u64,
    /// The time of the reply, if there was one.
    pub(crate) end: Option<u64>,
    /// Whether the reply says that the operation took effect.
    pub(crate) is_acknowledged: bool,
    /// Whether the reply says that it had no effect.
    pub(crate) has_failed: bool,
}

pub(super) struct KeyEffect {
    pub(super) key: Option<Text>,
    pub(super) effect: ValueEffect,
}

pub(super) enum ValueEffect {
    /// Replaces the value. A missing value is empty.
    Put(Text),
    /// Adds an element, a suffix or an amount.
    Add(Text),
    /// Removes this element, or an unknown one.
    Remove(Option<Text>),
    Read(ReadValue),
    /// A change that is none of these.
    Opaque,
}

/// What a read has returned.
#[derive(Clone)]
pub(crate) enum ReadValue {
    /// A single value, which is empty if the key is missing.
    Value(Text),
    List(Vec<Text>),
    /// The elements of a set. An element appears once even if it was added several times.
    Set(Vec<Text>),
    Count(i64),
    /// The element that a queue or a stack has given out.
    Taken(Text),
}

impl ReadValue {
    pub(super) fn of(value: &Value) -> Self {
        match value.items() {
            Some(items) => Self::Set(items.iter().map(text_of).collect()),
            None => Self::Value(text_of(value)),
        }
    }

    pub(crate) fn values(&self) -> &[Text] {
        match self {
            Self::Value(value) | Self::Taken(value) => std::slice::from_ref(value),
            Self::List(elements) | Self::Set(elements) => elements,
            Self::Count(_) => &[],
        }
    }
}

impl OpSpan {
    pub(super) fn of(operation: &workloads::Operation) -> Self {
        let has_failed = operation.has_failed() || is_refusal(operation);
        let end = operation.returned_at();
        let is_acknowledged = end.is_some() && !has_failed;
        Self { client: operation.client, call: operation.call, end, is_acknowledged, has_failed }
    }
}

impl IndexedOp {
    /// Converts the history of a model. The model's `Role` of an operation says what it reads and writes.
    pub fn all_of<M: Model>(model: &M, history: &[Operation<M::Input, M::Output>]) -> Vec<Self> {
        let entry = |operation: &Operation<M::Input, M::Output>| {
            let Operation { client, call, ref input, .. } = *operation;
            let role = model.role(input, operation.output());
            let end = operation.returned_at();
            let is_uncertain = matches!(role, Role::VersionedPut { answer, .. } if answer != Answer::Ok);
            let is_acknowledged = end.is_some() && !is_uncertain;
            Self {
                span: OpSpan { client, call, end, is_acknowledged, has_failed: false },
                effects: effects_of(model.key(input), role, end.is_some()),
                description: model.describe(input, operation.output()).to_string(),
            }
        };
        history.iter().map(entry).collect()
    }

    /// Converts an untyped operation, by its name.
    pub(crate) fn of(operation: &workloads::Operation) -> Self {
        let effects = accesses(operation).into_iter().filter_map(|KeyAccess { key, verb, value }| {
            let effect = match verb {
                Verb::Read if operation.answer().is_some() => ValueEffect::Read(ReadValue::of(value)),
                Verb::Write => ValueEffect::Put(text_of(value)),
                // The value is either the new one, or a pair of the old and the new one.
                Verb::CompareAndSet => {
                    ValueEffect::Put(text_of(value.items().and_then(<[_]>::last).unwrap_or(value)))
                }
                Verb::Add => ValueEffect::Add(text_of(value)),
                // Without an element, it deletes the whole key.
                Verb::Remove if *value == Value::Nil => ValueEffect::Put(Text::default()),
                Verb::Remove => ValueEffect::Remove(Some(text_of(value))),
                Verb::Transfer | Verb::Other => ValueEffect::Opaque,
                Verb::Read | Verb::Lookup => return None,
            };
            Some(KeyEffect { key: key.map(Text::from), effect })
        });
        Self { span: OpSpan::of(operation), effects: effects.collect(), description: String::new() }
    }
}

pub(super) fn text_of(value: &Value) -> Text {
    canonical(value).into()
}

/// Returns what an operation has read, and then what it has changed. A dequeue or a pop holds `None` if it has no
/// answer, and `Some(None)` if it has found nothing.
fn effects_of(key: Option<&str>, role: Role<'_>, is_answered: bool) -> Vec<KeyEffect> {
    let text = |value: Option<&str>| Text::from(value.unwrap_or_default());
    let seen = match role {
        _ if !is_answered => None,
        Role::Read(value) | Role::Swap { from: value, .. } | Role::Append { old: Some(value), .. } => {
            Some(ReadValue::Value(text(value)))
        }
        Role::VersionedRead(seen) => Some(ReadValue::Value(text(seen.map(|(value, _)| value)))),
        Role::Elements(list) => Some(ReadValue::List(list.to_vec())),
        Role::Members(set) => Some(ReadValue::Set(set.iter().cloned().collect())),
        Role::Dequeue(Some(taken)) | Role::Pop(Some(taken)) => {
            Some(taken.map_or(ReadValue::Set(Vec::new()), |element| ReadValue::Taken(element.into())))
        }
        Role::Count(count) => Some(ReadValue::Count(count)),
        _ => None,
    };
    let change = match role {
        Role::Write(value) | Role::Swap { to: value, .. } => Some(ValueEffect::Put(text(value))),
        Role::VersionedPut { value, .. } => Some(ValueEffect::Put(value.into())),
        Role::Append { token: added, .. }
        | Role::AppendElement(added)
        | Role::Add(added)
        | Role::Enqueue(added)
        | Role::Push(added) => Some(ValueEffect::Add(added.into())),
        Role::Increment(amount) => Some(ValueEffect::Add(amount.to_string().into())),
        Role::Dequeue(None) | Role::Pop(None) => Some(ValueEffect::Remove(None)),
        Role::Remove(element) | Role::Dequeue(Some(Some(element))) | Role::Pop(Some(Some(element))) => {
            Some(ValueEffect::Remove(Some(element.into())))
        }
        Role::Look
        | Role::Dequeue(Some(None))
        | Role::Pop(Some(None))
        | Role::Read(_)
        | Role::NotSwapped { .. }
        | Role::VersionedRead(_)
        | Role::Elements(_)
        | Role::Members(_)
        | Role::Contains(..)
        | Role::Count(_) => None,
        _ => Some(ValueEffect::Opaque),
    };
    let effects = seen.map(ValueEffect::Read).into_iter().chain(change);
    effects.map(|effect| KeyEffect { key: key.map(Text::from), effect }).collect()
}
