//! Finds elements that were successfully added to a set or list, but are missing from later reads.

use crate::history::Operation;
use crate::model::Model;
use crate::models::{MAX_SHOWN, shown};
use crate::role::Role;
use std::collections::BTreeSet;

/// The maximum number of lost elements that are listed.
const MAX_LISTED: usize = 20;

/// Counts the elements that a set or list has lost. `culprit` is the index of an incorrect read. An
/// element is lost if its insertion was acknowledged before that read began, no client tried to
/// remove it, and neither that read nor a concurrent or later one returns it.
pub fn lost_writes<M: Model>(model: &M, history: &[Operation<M::Input, M::Output>], culprit: usize) -> usize {
    lost_elements(model, history, culprit).len()
}

/// Lists the lost elements in one line. Returns `None` if nothing was lost, or if a single element
/// was lost and the incorrect read is short enough to be printed in full.
pub fn describe_lost_writes<M: Model>(
    model: &M,
    history: &[Operation<M::Input, M::Output>],
    culprit: usize,
) -> Option<String> {
    let lost = lost_elements(model, history, culprit);
    let seen = match model.role(&history[culprit].input, history[culprit].output()) {
        Role::Members(seen) => seen.len(),
        Role::Elements(seen) => seen.len(),
        _ => 0,
    };
    let listed = Vec::from_iter(lost.iter().take(MAX_LISTED).map(|element| shown(Some(element)))).join(", ");
    match lost.len() {
        0 => None,
        1 => (seen >= MAX_SHOWN).then(|| format!("1 acknowledged write is lost: {listed}")),
        count @ 2..=MAX_LISTED => Some(format!("{count} acknowledged writes are lost: {listed}")),
        count => {
            Some(format!("{count} acknowledged writes are lost: {listed} and {} more", count - MAX_LISTED))
        }
    }
}

/// Returns the lost elements in the order of the history.
fn lost_elements<'a, M: Model>(
    model: &M,
    history: &'a [Operation<M::Input, M::Output>],
    culprit: usize,
) -> Vec<&'a str> {
    let read = &history[culprit];
    if !matches!(model.role(&read.input, read.output()), Role::Members(_) | Role::Elements(_)) {
        return Vec::new();
    }
    let (mut acknowledged, mut accounted) = (Vec::new(), BTreeSet::new());
    for operation in history.iter().filter(|other| model.key(&other.input) == model.key(&read.input)) {
        match (model.role(&operation.input, operation.output()), operation.precedes(read)) {
            (Role::Add(element) | Role::AppendElement(element), true) => acknowledged.push(element),
            (Role::Remove(element), _) | (Role::Contains(element, true), false) => {
                _ = accounted.insert(element)
            }
            (Role::Members(seen), false) => accounted.extend(seen.iter().map(|element| element.as_str())),
            (Role::Elements(seen), false) => accounted.extend(seen.iter().map(|element| element.as_str())),
            _ => {}
        }
    }
    acknowledged.retain(|element| accounted.insert(element));
    acknowledged
}
