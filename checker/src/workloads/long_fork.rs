//! `long-fork`: each key is written once, and groups of keys are read together. Of two reads of a group, one must
//! have seen all that the other has.

use super::kind::Kind;
use super::operation::Element;
use super::report::Malformed;
use super::run::{Case, Entry, Run};
use crate::format::edn::Value;
use crate::sort::Sort;
use std::collections::{BTreeMap, BTreeSet};

/// A read of a group.
struct Read<'a> {
    entry: Entry<'a>,
    /// The keys that had a value.
    present: BTreeSet<Element>,
}

/// A micro-operation.
struct Access<'a> {
    is_read: bool,
    key: Element,
    value: &'a Value,
}

fn accesses<'a>(entry: Entry<'a>) -> Result<Vec<Access<'a>>, Malformed> {
    let value = entry.operation.answer().unwrap_or(&entry.operation.value);
    let access = |access: &'a Value| match access.items()? {
        [name, key, value] if matches!(name.name()?, "r" | "w") => {
            Some(Access { is_read: name.name()? == "r", key: Element::of(key), value })
        }
        _ => None,
    };
    let accesses: Option<Vec<Access<'_>>> =
        value.items().and_then(|items| items.iter().map(access).collect());
    accesses.filter(|all| all.len() == 1 || all.iter().all(|access| access.is_read)).ok_or_else(|| {
        entry
            .expected(format!("one write [[:w key 1]], or reads [[:r key value] …]; it is {}", value.shown()))
    })
}

pub(super) fn check(run: &mut Run<'_>, entries: &[Entry<'_>]) -> Result<(), Malformed> {
    let mut groups: BTreeMap<BTreeSet<Element>, Vec<Read<'_>>> = BTreeMap::new();
    let (mut written, mut values) = (BTreeSet::new(), BTreeMap::new());
    for &entry in entries {
        let (mut keys, mut present) = (BTreeSet::new(), BTreeSet::new());
        for Access { is_read, key, value } in accesses(entry)? {
            let is_again = match is_read {
                false => !written.insert(key.clone()),
                true => {
                    entry.is_ok()
                        && *value != Value::Nil
                        && *values.entry(key.clone()).or_insert(value) != value
                }
            };
            if is_again {
                run.undecided(&format!(
                    "key {key} was written twice, as {} shows; each must be written once",
                    run.name(entry)
                ));
                return Ok(());
            }
            if is_read && entry.is_ok() {
                present.extend((*value != Value::Nil).then(|| key.clone()));
                keys.insert(key);
            }
        }
        if !keys.is_empty() {
            groups.entry(keys).or_default().push(Read { entry, present });
        }
    }
    let mut grouped = BTreeSet::new();
    if let Some(key) = groups.keys().flatten().find(|key| !grouped.insert(*key)) {
        run.undecided(&format!("key {key} is read in two different groups, whose reads cannot be compared"));
    }
    if groups.keys().all(|keys| keys.len() < 2) {
        run.no_read(entries.last(), "read of several keys");
    }
    for mut reads in groups.into_values() {
        run.count("reads", reads.len());
        // Without a fork, each is then a subset of the next.
        reads.order_by_key(|read| read.present.len());
        reads.windows(2).for_each(|pair| compare(run, &pair[0], &pair[1]));
    }
    Ok(())
}

fn compare(run: &mut Run<'_>, one: &Read<'_>, other: &Read<'_>) {
    let only = (one.present.difference(&other.present).next(), other.present.difference(&one.present).next());
    let (Some(x), Some(y)) = only else { return };
    run.found(Kind::LongFork, format!("[{} {}]", x.text(), y.text()), |run| {
        let (first, second) = (run.name(one.entry), run.name(other.entry));
        let sentence = format!(
            "{first} saw the write of key {x} and not of {y}; {second} saw that of {y} and not of {x}"
        );
        Case::new(&[one.entry, other.entry], sentence)
    });
}
