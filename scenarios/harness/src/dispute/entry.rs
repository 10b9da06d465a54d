//! The operations of any history as reads and writes of values.

use std::borrow::Cow;

use stormglass_checker::format::edn::Value;
use stormglass_checker::{Answer, Model, Operation, Role, workloads};

use crate::cluster::engine::final_reads::access::{Verb, accesses, canonical, is_refusal};

pub(super) type Text<'a> = Cow<'a, str>;

pub(super) struct Entry<'a> {
    pub(super) client: u64,
    pub(super) call: u64,
    /// The time of the reply, if there was one.
    pub(super) end: Option<u64>,
    /// Whether the reply says that the operation had no effect.
    pub(super) has_failed: bool,
    pub(super) accesses: Vec<Access<'a>>,
}

pub(super) struct Access<'a> {
    pub(super) key: Option<Text<'a>>,
    pub(super) effect: Effect<'a>,
}

pub(super) enum Effect<'a> {
    /// Replaces the value. A missing value is empty.
    Put(Text<'a>),
    /// Adds an element, a suffix or an amount.
    Add(Text<'a>),
    Remove(Text<'a>),
    Read(Seen<'a>),
}

pub(super) enum Seen<'a> {
    Value(Text<'a>),
    Elements(Vec<Text<'a>>),
}

impl<'a> Entry<'a> {
    pub(super) fn of_model<M: Model>(model: &M, operation: &'a Operation<M::Input, M::Output>) -> Entry<'a> {
        let (key, end) = (model.key(&operation.input), operation.returned_at());
        let accesses = accesses_of(key, model.role(&operation.input, operation.output()), end.is_some());
        Entry { client: operation.client, call: operation.call, end, has_failed: false, accesses }
    }

    pub(super) fn of_workload(operation: &workloads::Operation) -> Entry<'a> {
        let text = |value: &Value| Text::from(canonical(value));
        let seen = |value: &Value| match value.items() {
            Some(items) => Seen::Elements(items.iter().map(text).collect()),
            None => Seen::Value(text(value)),
        };
        let accesses = accesses(operation).into_iter().filter_map(|access| {
            let effect = match access.verb {
                Verb::Read => operation.answer().map(|_| Effect::Read(seen(access.value)))?,
                Verb::Write => Effect::Put(text(access.value)),
                // The value is either the new one, or a pair of the old and the new one.
                Verb::CompareAndSet => {
                    Effect::Put(text(access.value.items().and_then(<[_]>::last).unwrap_or(access.value)))
                }
                Verb::Add => Effect::Add(text(access.value)),
                Verb::Remove if *access.value == Value::Nil => Effect::Put("".into()),
                Verb::Remove => Effect::Remove(text(access.value)),
                Verb::Lookup | Verb::Transfer | Verb::Other => return None,
            };
            Some(Access { key: access.key.map(Text::from), effect })
        });
        Entry {
            client: operation.client,
            call: operation.call,
            end: operation.returned_at(),
            has_failed: operation.has_failed() || is_refusal(operation),
            accesses: accesses.collect(),
        }
    }
}

fn accesses_of<'a>(key: Option<&'a str>, role: Role<'a>, is_answered: bool) -> Vec<Access<'a>> {
    let text = |value: Option<&'a str>| Text::from(value.unwrap_or_default());
    let seen = match role {
        _ if !is_answered => None,
        Role::Read(value) | Role::Swap { from: value, .. } | Role::Append { old: Some(value), .. } => {
            Some(Seen::Value(text(value)))
        }
        Role::VersionedRead(seen) => Some(Seen::Value(text(seen.map(|(value, _)| value)))),
        Role::Elements(list) => Some(Seen::Elements(list.iter().map(|it| it.as_str().into()).collect())),
        Role::Members(set) => Some(Seen::Elements(set.iter().map(|it| it.as_str().into()).collect())),
        _ => None,
    };
    let change = match role {
        Role::Write(value) | Role::Swap { to: value, .. } => Some(Effect::Put(text(value))),
        Role::VersionedPut { value, answer: Answer::Ok | Answer::Unknown, .. } => {
            Some(Effect::Put(value.into()))
        }
        Role::Append { token: added, .. }
        | Role::AppendElement(added)
        | Role::Add(added)
        | Role::Enqueue(added)
        | Role::Push(added) => Some(Effect::Add(added.into())),
        Role::Remove(element) => Some(Effect::Remove(element.into())),
        _ => None,
    };
    let effects = seen.map(Effect::Read).into_iter().chain(change);
    effects.map(|effect| Access { key: key.map(Text::from), effect }).collect()
}
