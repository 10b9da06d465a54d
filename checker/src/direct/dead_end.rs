//! The dead end of a partition that was refuted without search, in the form in which a search reports it.

use super::{Room, Ruling, decide, witness};
use crate::fault::Fault;
use crate::object::{Object, View};
use crate::sort::Sort;
use crate::wing_gong::{DeadEnd, Status, search};
use rustc_hash::FxHashMap;

/// The number of configurations per operation that the search for a prefix may enter.
const STATES: u64 = 16;

/// Returns a linearization of these operations, or whether there is certainly none.
fn explain(object: &dyn Object, views: &[View], room: &mut Room) -> Result<Vec<usize>, bool> {
    match decide(&object.entries(views), Fault::None, room).1 {
        Ruling::Holds(order) => return Ok(order),
        Ruling::Wrong(_) => return Err(true),
        Ruling::Unsure => {}
    }
    let states = STATES * (views.len() as u64 + STATES);
    let mut search = search(object, views, Fault::None, usize::MAX).map_err(|_| false)?;
    let status = search.run(states, usize::try_from(2 * states).unwrap_or(usize::MAX));
    if status != Status::Found {
        return Err(status == Status::Refuted);
    }
    let places: FxHashMap<usize, usize> = views.iter().map(|view| view.index).zip(0..).collect();
    Ok(search.witness().iter().map(|index| places[index]).collect())
}

/// Returns the longest prefix, in the order of returns, that has a linearization, extended by any legal
/// operation until there is none. The replies up to the instant `wrong` are known to have no linearization.
pub(crate) fn dead_end(object: &dyn Object, views: &[View], key: Option<&str>, wrong: u64) -> DeadEnd {
    let mut by_ret: Vec<usize> = (0..views.len()).filter(|at| views[*at].ret.is_some()).collect();
    by_ret.order_by_key(|at| (views[*at].ret, views[*at].call, *at));
    // Forgetting replies only permits more, so bisection finds the first return that cannot be explained. That
    // is usually the last one up to `wrong`.
    let (mut explained, mut too_many) = (0, by_ret.partition_point(|at| views[*at].ret <= Some(wrong)));
    let (mut order, mut room, mut is_certain) = (Vec::new(), Room::default(), true);
    let mut next = too_many.saturating_sub(1);
    while explained + 1 < too_many {
        let mut cut = views.to_vec();
        for at in &by_ret[next..] {
            cut[*at] = cut[*at].forgotten();
        }
        match explain(object, &cut, &mut room) {
            Ok(found) => (explained, order) = (next, found),
            Err(is_wrong) => (too_many, is_certain) = (next, is_wrong),
        }
        next = explained.midpoint(too_many);
    }
    // Forgotten operations at the end are not needed, and may have been called after the next operation
    // returned.
    while order.last().is_some_and(|at| !by_ret[..explained].contains(at)) {
        order.pop();
    }
    let (mut run, done) = witness::replay(object, views, &order);
    order.truncate(done);
    let mut is_placed = vec![false; views.len()];
    order.iter().for_each(|at| is_placed[*at] = true);
    let mut by_call = by_ret.clone();
    by_call.order_by_key(|at| (views[*at].call, *at));
    let (mut first_ret, mut first_call) = (0, 0);
    loop {
        while by_ret.get(first_ret).is_some_and(|at| is_placed[*at]) {
            first_ret += 1;
        }
        while by_call.get(first_call).is_some_and(|at| is_placed[*at]) {
            first_call += 1;
        }
        // Not all are placed: that would be a linearization, and the partition is wrong.
        let culprit = by_ret.get(first_ret).copied().unwrap_or_default();
        let end = views[culprit].ret;
        let waiting: Vec<usize> = by_call[first_call..]
            .iter()
            .copied()
            .take_while(|at| end.is_none_or(|end| views[*at].call <= end))
            .filter(|at| !is_placed[*at])
            .collect();
        let Some(at) = waiting.iter().copied().find(|at| run.step(&views[*at])) else {
            return DeadEnd {
                placed: order.iter().map(|at| views[*at].index).collect(),
                culprit: views[culprit].index,
                candidates: waiting.iter().map(|at| views[*at].index).collect(),
                state: run.show(key),
                end: end.unwrap_or(u64::MAX),
                foreseen: !is_certain,
            };
        };
        is_placed[at] = true;
        order.push(at);
    }
}
