//! Read uncommitted by its definition, decided by brute force that shares no code with the checker.

use stormglass_checker::transactions::{Initial, Op, Saw, Scalar, Status, Transaction};

/// Returns whether the committed transactions have an order of their writes that all reads allow.
pub(crate) fn explains(initial: &Initial, history: &[Transaction]) -> bool {
    let (committed, dirty): (Vec<_>, Vec<_>) = history.iter().partition(|txn| txn.status == Status::Ok);
    any_order(&mut Vec::new(), &committed, &|order| {
        (0..order.len()).all(|txn| (0..order[txn].ops.len()).all(|op| fits(initial, order, &dirty, txn, op)))
    })
}

type Order<'a> = [&'a Transaction];

fn any_order<'a>(
    order: &mut Vec<&'a Transaction>,
    left: &Order<'a>,
    is: &dyn Fn(&Order<'_>) -> bool,
) -> bool {
    left.is_empty() && is(order)
        || (0..left.len()).any(|at| {
            order.push(left[at]);
            let found = any_order(order, &[&left[..at], &left[at + 1..]].concat(), is);
            order.pop();
            found
        })
}

fn written<'a>(transactions: &Order<'a>, key: &Scalar) -> Vec<&'a Scalar> {
    let ops = transactions.iter().flat_map(|transaction| &transaction.ops);
    ops.filter(|op| op.key() == key).filter_map(Op::written).collect()
}

fn fits(initial: &Initial, order: &Order<'_>, dirty: &Order<'_>, txn: usize, op: usize) -> bool {
    let ops = &order[txn].ops;
    let Op::Read { key, saw: Some(saw) } = &ops[op] else { return true };
    let dirty = written(dirty, key);
    match saw {
        Saw::Null => !initial.contains_key(key),
        Saw::List(elements) => is_mix(elements, &written(order, key), dirty),
        Saw::Value(value) => {
            let first_write = ops.iter().position(|other| other.key() == key && other.written().is_some());
            let writers = if first_write.is_some_and(|write| write > op) { &order[..txn] } else { order };
            initial.get(key) == Some(value)
                || dirty.contains(&value)
                || written(writers, key).contains(&value)
        }
    }
}

/// Returns whether a list is a prefix of the committed appends, with some of the others between them.
fn is_mix(list: &[Scalar], committed: &[&Scalar], mut dirty: Vec<&Scalar>) -> bool {
    let Some((first, rest)) = list.split_first() else { return true };
    if committed.first() == Some(&first) && is_mix(rest, &committed[1..], dirty.clone()) {
        return true;
    }
    let Some(at) = dirty.iter().position(|value| *value == first) else { return false };
    dirty.swap_remove(at);
    is_mix(rest, committed, dirty)
}
