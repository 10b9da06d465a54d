//! Shows long values around the place that matters, which a shortened value would hide.

use crate::models::{MAX_CHARACTERS, MAX_SHOWN, shown};
use crate::role::Role;
use std::collections::BTreeMap;
use std::fmt::Display;

/// Returns the length of the common prefix.
pub fn first_difference<T: PartialEq>(one: &[T], other: &[T]) -> usize {
    one.iter().zip(other).take_while(|(one, other)| one == other).count()
}

/// Formats the elements near the position `at`: `[… 8 9 10 11 12 …] (40 elements)`.
pub fn list_around<T: Display>(elements: &[T], at: usize) -> String {
    const NEAR: usize = 2;
    let is_long = elements.len() > MAX_SHOWN;
    let near = if is_long { NEAR } else { MAX_SHOWN };
    let start = at.min(elements.len()).saturating_sub(near);
    let end = elements.len().min(at + near + 1);
    let mut words = Vec::from_iter((start > 0).then(|| "…".to_owned()));
    words.extend(elements[start..end].iter().map(T::to_string));
    words.extend((end < elements.len()).then(|| "…".to_owned()));
    let count = if is_long { format!(" ({} elements)", elements.len()) } else { String::new() };
    format!("[{}]{count}", words.join(" "))
}

fn text_around(text: &[char], at: usize) -> String {
    const NEAR: usize = 12;
    let (start, end) = (at.saturating_sub(NEAR), text.len().min(at + NEAR));
    let dots = |is_cut| if is_cut { "…" } else { "" };
    format!("{}{:?}{}", dots(start > 0), String::from_iter(&text[start..end]), dots(end < text.len()))
}

/// An operation with which a read can be compared.
#[derive(Clone, Copy)]
pub(crate) struct Other<'a> {
    pub(crate) index: usize,
    pub(crate) role: Role<'a>,
}

/// Says where the value of a wrong read first differs from the most similar value of `others`, if it is too long to be
/// shown in full. `all` are the operations on its key.
pub(crate) fn describe(
    read: Role<'_>,
    others: &[Other<'_>],
    all: &[Other<'_>],
    name: &dyn Fn(usize) -> String,
) -> Option<String> {
    if let Some(own) = elements(read).filter(|it| it.len() > MAX_SHOWN) {
        let around =
            |list: &[&str], at| list_around(&Vec::from_iter(list.iter().map(|it| shown(Some(it)))), at);
        let lists = others.iter().filter_map(|it| Some(Compared::new(it.index, elements(it.role)?, &own)));
        if let Some(Compared { index, other, at }) = lists.filter(|it| it.other != own).max_by_key(|it| it.at)
        {
            let [own, other] = [own, other].map(|list| around(&list, at));
            return Some(format!(
                "the reads first differ at element {}: {own}, and {other} in {}",
                at + 1,
                name(index)
            ));
        }
        let mut unread = BTreeMap::<&str, i64>::new();
        for Other { role, .. } in all {
            if let Role::Add(element) | Role::AppendElement(element) = role {
                *unread.entry(element).or_default() += 1;
            }
        }
        let at =
            own.iter().position(|it| *unread.entry(it).and_modify(|count| *count -= 1).or_insert(-1) < 0)?;
        return Some(format!("no write explains element {} of the read: {}", at + 1, around(&own, at)));
    }
    let own = text(read).filter(|it| it.len() > MAX_CHARACTERS)?;
    let texts = if others.is_empty() { all } else { others }
        .iter()
        .filter_map(|it| Some(Compared::new(it.index, text(it.role)?, &own)));
    let Compared { index, other, at } = texts.filter(|it| it.other != own).max_by_key(|it| it.at)?;
    let [own, other] = [own, other].map(|text| text_around(&text, at));
    (at > 0).then(|| {
        format!("the values first differ at character {}: {own}, and {other} in {}", at + 1, name(index))
    })
}

/// The value of another operation, and the position of its first difference from that of the read.
struct Compared<T> {
    index: usize,
    other: Vec<T>,
    at: usize,
}

impl<T: PartialEq> Compared<T> {
    fn new(index: usize, other: Vec<T>, own: &[T]) -> Compared<T> {
        Compared { index, at: first_difference(own, &other), other }
    }
}

fn elements(role: Role<'_>) -> Option<Vec<&str>> {
    match role {
        Role::Elements(list) => Some(list.iter().map(|it| it.as_str()).collect()),
        Role::Members(set) => Some(set.iter().map(|it| it.as_str()).collect()),
        _ => None,
    }
}

fn text(role: Role<'_>) -> Option<Vec<char>> {
    match role {
        Role::Read(Some(text))
        | Role::Write(Some(text))
        | Role::Swap { to: Some(text), .. }
        | Role::Append { old: Some(Some(text)), .. }
        | Role::VersionedPut { value: text, .. }
        | Role::VersionedRead(Some((text, _)))
        | Role::Enqueue(text)
        | Role::Push(text)
        | Role::Dequeue(Some(Some(text)))
        | Role::Pop(Some(Some(text))) => Some(text.chars().collect()),
        _ => None,
    }
}
