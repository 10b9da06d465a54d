//! Operations of registers and lists as single-operation transactions.
//!
//! Sequential consistency is then serializability in an order that respects each client's program, which
//! [`transactions`](crate::transactions) decides by what each read saw: without trying orders, as long as
//! each value was written once and every write but a few was read or overwritten in a known order.

use super::sequential::Fault;
use crate::object::Object;
use crate::role::Role;
use crate::transactions::{
    Fault as Planted, Level, Op, Saw, Scalar, Status, Transaction, Verdict, check_by_reads,
};
use crate::verdict::Budget;
use rustc_hash::FxHashMap;
use std::collections::BTreeMap;

/// Returns a sequentially consistent order, or `Some(None)` if there is none; `None` if this method cannot
/// decide.
pub(super) fn sequential(
    object: &dyn Object,
    programs: &BTreeMap<u64, Vec<usize>>,
    budget: Budget,
    fault: Fault,
) -> Option<Option<Vec<usize>>> {
    let mut transactions = transactions(object)?;
    for program in programs.values().filter(|_| fault != Fault::TiesUnordered) {
        follow_each_other(&mut transactions, program)?;
    }
    match check_by_reads(&transactions, Level::StrongSessionSerializable, budget, Planted::None) {
        Verdict::Holds { order } => Some(Some(order)),
        Verdict::Violated { .. } => Some(None),
        Verdict::Undecided { .. } => None,
    }
}

/// Separates the transactions of a client where they touch, so that times alone order them; `None` if the
/// times would overflow.
fn follow_each_other(transactions: &mut [Transaction], program: &[usize]) -> Option<()> {
    let mut free = 0;
    for at in program {
        let transaction = &mut transactions[*at];
        transaction.call = transaction.call.max(free);
        transaction.returned = transaction.returned.map(|returned| returned.max(transaction.call));
        free = transaction.returned.unwrap_or(transaction.call).checked_add(1)?;
    }
    Some(())
}

/// Returns the operations as transactions; `None` if one is more than reads and writes of whole values.
fn transactions(object: &dyn Object) -> Option<Vec<Transaction>> {
    let mut keys: FxHashMap<Option<&str>, i64> = FxHashMap::default();
    let transaction = |at: usize| {
        let view = object.view(at);
        let next = keys.len() as i64;
        let key = Scalar::Number(*keys.entry(object.key(at)).or_insert(next));
        let text = |text: &str| Scalar::Text(text.into());
        let read = |key, saw: Option<&str>| {
            let saw = Some(saw.map_or(Saw::Null, |value| Saw::Value(text(value))));
            Op::Read { key, saw }
        };
        let ops = match object.role(&view) {
            Role::Look => Vec::new(),
            Role::Read(saw) => vec![read(key, saw)],
            Role::Write(Some(value)) => vec![Op::Write { key, value: text(value) }],
            // A compare-and-set of unknown outcome cannot be expressed: the reads of such a transaction are
            // not checked.
            Role::Swap { from, to: Some(to) } if view.has_reply => {
                vec![read(key.clone(), from), Op::Write { key, value: text(to) }]
            }
            Role::AppendElement(element) => vec![Op::Append { key, value: text(element) }],
            Role::Elements(seen) => {
                let saw = Some(Saw::List(seen.iter().cloned().map(Scalar::Text).collect()));
                vec![Op::Read { key, saw }]
            }
            _ => return None,
        };
        let status = if view.has_reply { Status::Ok } else { Status::Unknown };
        Some(Transaction { client: object.client(at), ops, status, call: view.call, returned: view.ret })
    };
    (0..object.len()).map(transaction).collect()
}
