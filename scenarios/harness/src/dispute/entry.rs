//! The operations of any history as reads and writes of values.

use std::borrow::Cow;

use stormglass_checker::{Answer, Model, Operation, Role};

pub(crate) type Text<'a> = Cow<'a, str>;

pub(crate) struct Entry<'a> {
    pub(crate) client: u64,
    pub(crate) call: u64,
    /// The time of the reply, if there was one.
    pub(crate) end: Option<u64>,
    /// Whether the reply says that the operation had no effect.
    pub(crate) has_failed: bool,
    pub(crate) accesses: Vec<Access<'a>>,
}

pub(crate) struct Access<'a> {
    pub(crate) key: Option<Text<'a>>,
    pub(crate) effect: Effect<'a>,
}

pub(crate) enum Effect<'a> {
    /// Replaces the value. A missing value is empty.
    Put(Text<'a>),
    /// Adds an element, a suffix or an amount.
    Add(Text<'a>),
    Remove(Text<'a>),
    Read(Seen<'a>),
}

pub(crate) enum Seen<'a> {
    Value(Text<'a>),
    Elements(Vec<Text<'a>>),
}

impl<'a> Entry<'a> {
    pub(crate) fn of_model<M: Model>(model: &M, operation: &'a Operation<M::Input, M::Output>) -> Entry<'a> {
        let (key, end) = (model.key(&operation.input), operation.returned_at());
        let accesses = accesses_of(key, model.role(&operation.input, operation.output()), end.is_some());
        Entry { client: operation.client, call: operation.call, end, has_failed: false, accesses }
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
