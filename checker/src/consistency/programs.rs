//! The program order: the operations of each client in their order.

use crate::object::{Object, View};
use crate::sort::Sort;
use std::collections::BTreeMap;

/// Returns the operations of each client in their order. Of two operations, the first is the one that
/// returned no later than the second was called. One that did not return comes after those that returned by
/// its call, and before none. The error is two operations without an order: they overlap, or both have no
/// duration and the same time.
pub(super) fn programs(object: &dyn Object) -> Result<BTreeMap<u64, Vec<usize>>, [usize; 2]> {
    let mut programs: BTreeMap<u64, Vec<usize>> = BTreeMap::new();
    for at in 0..object.len() {
        programs.entry(object.client(at)).or_default().push(at);
    }
    for program in programs.values_mut() {
        program.order_by_key(|at| place(&object.view(*at)));
        let mut before: Option<View> = None;
        for view in program.iter().map(|at| object.view(*at)) {
            if let Some(before) = before.filter(|before| !follows(&view, before)) {
                return Err([before.index.min(view.index), before.index.max(view.index)]);
            }
            if view.ret.is_some() {
                before = Some(view);
            }
        }
    }
    Ok(programs)
}

/// Returns the sort key of an operation in its program. An operation without a return sorts before others
/// with the same call, which may have followed it at once.
pub(super) fn place(operation: &View) -> (u64, Option<u64>, usize) {
    (operation.call, operation.ret, operation.index)
}

/// Returns whether `operation` certainly came after `before`, which sorts first.
fn follows(operation: &View, before: &View) -> bool {
    let at_once = operation.ret.is_some_and(|ret| ret <= before.call);
    before.ret.is_none_or(|ret| ret <= operation.call) && !at_once
}
