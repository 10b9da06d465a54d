//! Stacks on which no element is pushed twice.
//!
//! An element is certainly on the stack between the return of its push and the call of its pop; without a
//! pop, permanently. Two steps decompose a history. Both preserve linearizability, since a legal sequence
//! stays legal if an element is removed with its push and its pop.
//!
//! 1. **Cut** at an instant `q` at which no element is certainly on the stack. The elements with a return
//!    before `q` go before the others. Given any linearization, its operations on the first elements followed
//!    by those on the others are a legal sequence. It respects real time: no operation on the first elements
//!    was called after `q`, and none on the others returned before. An empty answer needs such an instant, as
//!    in [`queues`](super::queues).
//! 2. **Remove the bottom element.** If there is no such instant between the first return and the last call,
//!    the stack is never empty there, and one element lies below all others: its push comes first and its pop
//!    last. Any element whose times allow that may be this one: given a linearization, take it out and put
//!    its push before and its pop after all other operations. If the times allow it for none, the history is
//!    wrong, and these elements show it. The elements above are decomposed in the same way.
//!
//! So a history is linearizable exactly if it can be decomposed completely. Each element is the bottom once,
//! and finding it takes time linear in the number of elements above: O(n d) for a stack of depth d, plus
//! sorting; quadratic in the worst case, as in Abdulla et al. (PLDI 2025).
//!
//! **Unknown outcomes.** A pop of unknown outcome may have taken an element that no reply shows. Decompose
//! the other elements. If such an element was pushed while a group of them was certainly on the stack, it
//! lies above the bottom of the group and left before that did; if it was pushed before an empty answer, it
//! left before that. If the pops were called too late for these deadlines, the history is wrong. Otherwise
//! the elements are given to the pops, the earliest deadline first. If that has no linearization, the search
//! decides.

use super::queues::{Value, cuts, out_of_order, unknown_removals, values};
use super::{Entry, Ruling};
use crate::fault::Fault;
use crate::sort::Sort;

/// The remaining steps, as a stack.
enum Work {
    /// Decompose the history of these elements.
    Decompose(Vec<Value>),
    /// Add this operation to the linearization.
    Place(usize),
}

pub(super) fn rule(entries: &[Entry<'_>], fault: Fault) -> Ruling {
    let values = match values(entries) {
        Ok(values) => values,
        Err(ruling) => return ruling,
    };
    let unknown = unknown_removals(entries);
    if unknown.is_empty() {
        return rule_of(entries, values, fault);
    }
    let (mut popped, staying): (Vec<Value>, Vec<Value>) =
        values.into_iter().partition(|value| value.out.is_some());
    if let wrong @ Ruling::Wrong(_) = rule_of(entries, popped.clone(), fault) {
        return wrong;
    }
    let mut pops = unknown.into_iter();
    for (deadline, mut value) in deadlines(entries, &popped, staying, fault) {
        if let Some(deadline) = deadline {
            match pops.next().filter(|at| entries[*at].call <= deadline) {
                Some(at) => value.give_to(entries, at),
                None => return out_of_order(entries, &[value]),
            }
        }
        popped.push(value);
    }
    popped.order_by_key(|value| (value.ended(), value.into));
    match rule_of(entries, popped, fault) {
        Ruling::Wrong(_) => Ruling::Unsure,
        ruling => ruling,
    }
}

/// Returns the elements that no reply shows as popped, sorted by the time at which they must have left, if
/// there is one. The `popped` ones have a linearization.
fn deadlines(
    entries: &[Entry<'_>],
    popped: &[Value],
    staying: Vec<Value>,
    fault: Fault,
) -> Vec<(Option<u64>, Value)> {
    // The empty answers by instant, each with the first return of it and all later ones.
    let cuts = cuts(entries, popped, fault).unwrap_or_default();
    let mut returns: Vec<u64> = cuts.iter().map(|(_, at)| entries[*at].ret).collect();
    (1..returns.len()).rev().for_each(|at| returns[at - 1] = returns[at - 1].min(returns[at]));
    let emptied =
        |value: &Value| returns.get(cuts.partition_point(|(instant, _)| *instant <= value.into_ret));
    let mut found: Vec<_> = staying.iter().map(|value| (emptied(value).copied(), *value)).collect();
    let mut work = vec![(popped.to_vec(), (0..staying.len()).collect::<Vec<_>>())];
    while let Some((values, candidates)) = work.pop() {
        for mut group in groups(values) {
            let first = group[0].ended();
            let last = group.iter().filter_map(Value::begun).max().unwrap_or(0);
            let after = &candidates[candidates.partition_point(|at| staying[*at].into_ret <= first)..];
            let within = after.iter().copied().take_while(|at| staying[*at].into_ret < last);
            let above: Vec<usize> = within.filter(|at| staying[*at].into_call > first).collect();
            let bottoms = (0..group.len()).filter(|at| !above.is_empty() && group[*at].into_call <= first);
            let Some(bottom) = bottoms.max_by_key(|at| group[*at].out_ret) else { continue };
            let left = group.remove(bottom).out_ret;
            above
                .iter()
                .for_each(|at| found[*at].0 = Some(found[*at].0.map_or(left, |known| known.min(left))));
            work.push((group, above));
        }
    }
    found.order_by_key(|(deadline, _)| *deadline);
    found
}

fn rule_of(entries: &[Entry<'_>], values: Vec<Value>, fault: Fault) -> Ruling {
    let cuts = match cuts(entries, &values, fault) {
        Ok(cuts) => cuts,
        Err(ruling) => return ruling,
    };
    let mut blocks: Vec<Vec<Value>> = vec![Vec::new(); cuts.len() + 1];
    for value in values {
        blocks[cuts.partition_point(|(instant, _)| *instant <= value.ended())].push(value);
    }
    let mut work = Vec::new();
    for (at, block) in blocks.into_iter().enumerate().rev() {
        work.push(Work::Decompose(block));
        work.extend(at.checked_sub(1).map(|cut| Work::Place(cuts[cut].1)));
    }
    let mut order = Vec::with_capacity(entries.len());
    while let Some(next) = work.pop() {
        match next {
            Work::Place(at) => order.push(at),
            Work::Decompose(values) => {
                for group in groups(values).into_iter().rev() {
                    if let Err(group) = take_bottom(group, &mut work, fault) {
                        return out_of_order(entries, &group);
                    }
                }
            }
        }
    }
    Ruling::Holds(order)
}

/// Cuts the history wherever that is possible. The elements are sorted by their first returns, before and
/// after.
fn groups(values: Vec<Value>) -> Vec<Vec<Value>> {
    let mut groups: Vec<Vec<Value>> = Vec::new();
    // The last call in a group.
    let mut until = Some(0);
    for value in values {
        let begun = value.begun();
        match groups.last_mut() {
            Some(group) if until.is_none_or(|until| value.ended() < until) => {
                group.push(value);
                until = until.and_then(|until| Some(until.max(begun?)));
            }
            _ => {
                groups.push(vec![value]);
                until = begun;
            }
        }
    }
    groups
}

/// Removes the bottom element and plans its push, the elements above it, and its pop. The error is the group
/// if no element can be the bottom.
fn take_bottom(mut group: Vec<Value>, work: &mut Vec<Work>, fault: Fault) -> Result<(), Vec<Value>> {
    let begun = |value: &Value| value.begun().unwrap_or(u64::MAX);
    let first = group.iter().map(Value::ended).min().unwrap_or(u64::MAX);
    let last = group.iter().map(begun).max().unwrap_or(0);
    let all_popped = group.iter().all(|value| value.out.is_some());
    let fits = |value: &Value| {
        value.into_call <= first && value.out_ret >= last && (all_popped || value.out.is_none())
    };
    let Some(at) = group.iter().position(|value| fault == Fault::StackUnordered || fits(value)) else {
        return Err(group);
    };
    let bottom = group.remove(at);
    work.extend(bottom.out.map(Work::Place));
    if !group.is_empty() {
        work.push(Work::Decompose(group));
    }
    work.push(Work::Place(bottom.into));
    Ok(())
}
