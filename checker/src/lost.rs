//! Measures how much data a set or list has lost.

use crate::history::Operation;
use crate::model::Model;
use crate::role::Role;
use std::collections::BTreeSet;

/// Counts the elements that a set or list had acknowledged before a wrong read began, and that no read has from then on.
pub fn lost_writes<M: Model>(model: &M, history: &[Operation<M::Input, M::Output>], culprit: usize) -> usize {
    let read = &history[culprit];
    if !matches!(model.role(&read.input, read.output()), Role::Members(_) | Role::Elements(_)) {
        return 0;
    }
    let (mut acknowledged, mut accounted) = (BTreeSet::new(), BTreeSet::new());
    for operation in history.iter().filter(|other| model.key(&other.input) == model.key(&read.input)) {
        match (model.role(&operation.input, operation.output()), operation.precedes(read)) {
            (Role::Add(element) | Role::AppendElement(element), true) => _ = acknowledged.insert(element),
            (Role::Remove(element), _) | (Role::Contains(element, true), false) => {
                _ = accounted.insert(element)
            }
            (Role::Members(seen), false) => accounted.extend(seen.iter().map(|element| element.as_str())),
            (Role::Elements(seen), false) => accounted.extend(seen.iter().map(|element| element.as_str())),
            _ => {}
        }
    }
    acknowledged.difference(&accounted).count()
}
