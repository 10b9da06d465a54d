//! The operations of any history as reads and writes of values.

use stormglass_checker::format::edn::Value;
use stormglass_checker::models::Text;
use stormglass_checker::{Answer, Model, Operation, Role, workloads};

use super::access::{Access, Verb, accesses, canonical, is_refusal};

/// An operation as the index sees it.
pub struct Entry {
    pub(crate) span: Span,
    pub(super) effects: Vec<KeyEffect>,
    /// The operation in the words of its model.
    pub(super) description: String,
}

/// When an operation ran, and how it ended.
#[derive(Clone, Copy)]
pub(crate) struct Span {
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
    pub(super) effect: Effect,
}

pub(super) enum Effect {
    /// Replaces the value. A missing value is empty.
    Put(Text),
    /// Adds an element, a suffix or an amount.
    Add(Text),
    /// Removes this element, or an unknown one.
    Remove(Option<Text>),
    Read(Seen),
    /// A change that is none of these.
    Opaque,
}

/// What a read has returned.
#[derive(Clone)]
pub(crate) enum Seen {
    /// A missing value is empty.
    Value(Text),
    List(Vec<Text>),
    /// Elements of which one may stand for several writes.
    Set(Vec<Text>),
    Count(i64),
    /// The element that a queue or a stack has given out.
    Taken(Text),
}

impl Seen {
    pub(super) fn of(value: &Value) -> Seen {
        value.items().map_or_else(
            || Seen::Value(text_of(value)),
            |items| Seen::Set(items.iter().map(text_of).collect()),
        )
    }

    pub(crate) fn values(&self) -> &[Text] {
        match self {
            Seen::Value(value) | Seen::Taken(value) => std::slice::from_ref(value),
            Seen::List(elements) | Seen::Set(elements) => elements,
            Seen::Count(_) => &[],
        }
    }
}

impl Span {
    pub(super) fn of(operation: &workloads::Operation) -> Span {
        let has_failed = operation.has_failed() || is_refusal(operation);
        let end = operation.returned_at();
        Span {
            client: operation.client,
            call: operation.call,
            end,
            is_acknowledged: end.is_some() && !has_failed,
            has_failed,
        }
    }
}

impl Entry {
    /// Converts the history of a model, by the roles of its operations.
    pub fn all_of<M: Model>(model: &M, history: &[Operation<M::Input, M::Output>]) -> Vec<Entry> {
        let entry = |operation: &Operation<M::Input, M::Output>| {
            let Operation { client, call, ref input, .. } = *operation;
            let role = model.role(input, operation.output());
            let end = operation.returned_at();
            let is_uncertain = matches!(role, Role::VersionedPut { answer, .. } if answer != Answer::Ok);
            Entry {
                span: Span {
                    client,
                    call,
                    end,
                    is_acknowledged: end.is_some() && !is_uncertain,
                    has_failed: false,
                },
                effects: effects_of(model.key(input), role, end.is_some()),
                description: model.describe(input, operation.output()).to_string(),
            }
        };
        history.iter().map(entry).collect()
    }

    /// Converts an untyped operation, by its name.
    pub(crate) fn of(operation: &workloads::Operation) -> Entry {
        let effects = accesses(operation).into_iter().filter_map(|Access { key, verb, value }| {
            let effect = match verb {
                Verb::Read => operation.answer().map(|_| Effect::Read(Seen::of(value)))?,
                Verb::Write => Effect::Put(text_of(value)),
                // The value is either the new one, or a pair of the old and the new one.
                Verb::CompareAndSet => {
                    Effect::Put(text_of(value.items().and_then(<[_]>::last).unwrap_or(value)))
                }
                Verb::Add => Effect::Add(text_of(value)),
                Verb::Remove if *value == Value::Nil => Effect::Put(Text::default()),
                Verb::Remove => Effect::Remove(Some(text_of(value))),
                Verb::Transfer | Verb::Other => Effect::Opaque,
                Verb::Lookup => return None,
            };
            Some(KeyEffect { key: key.map(Text::from), effect })
        });
        Entry { span: Span::of(operation), effects: effects.collect(), description: String::new() }
    }
}

pub(super) fn text_of(value: &Value) -> Text {
    canonical(value).into()
}

fn effects_of(key: Option<&str>, role: Role<'_>, is_answered: bool) -> Vec<KeyEffect> {
    let text = |value: Option<&str>| Text::from(value.unwrap_or_default());
    let seen = match role {
        _ if !is_answered => None,
        Role::Read(value) | Role::Swap { from: value, .. } | Role::Append { old: Some(value), .. } => {
            Some(Seen::Value(text(value)))
        }
        Role::VersionedRead(seen) => Some(Seen::Value(text(seen.map(|(value, _)| value)))),
        Role::Elements(list) => Some(Seen::List(list.to_vec())),
        Role::Members(set) => Some(Seen::Set(set.iter().cloned().collect())),
        Role::Dequeue(Some(taken)) | Role::Pop(Some(taken)) => {
            Some(taken.map_or(Seen::Set(Vec::new()), |it| Seen::Taken(it.into())))
        }
        Role::Count(count) => Some(Seen::Count(count)),
        _ => None,
    };
    let change = match role {
        Role::Write(value) | Role::Swap { to: value, .. } => Some(Effect::Put(text(value))),
        Role::VersionedPut { value, .. } => Some(Effect::Put(value.into())),
        Role::Append { token: added, .. }
        | Role::AppendElement(added)
        | Role::Add(added)
        | Role::Enqueue(added)
        | Role::Push(added) => Some(Effect::Add(added.into())),
        Role::Increment(amount) => Some(Effect::Add(amount.to_string().into())),
        Role::Dequeue(None) | Role::Pop(None) => Some(Effect::Remove(None)),
        Role::Remove(element) | Role::Dequeue(Some(Some(element))) | Role::Pop(Some(Some(element))) => {
            Some(Effect::Remove(Some(element.into())))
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
        _ => Some(Effect::Opaque),
    };
    let effects = seen.map(Effect::Read).into_iter().chain(change);
    effects.map(|effect| KeyEffect { key: key.map(Text::from), effect }).collect()
}
