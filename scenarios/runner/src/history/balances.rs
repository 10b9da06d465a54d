//! Checks that a bank's final balances reflect its acknowledged transfers.
//!
//! A bank that loses transfers still has the right total. So the final balances must equal those of the first read,
//! plus the transfers that were acknowledged after it, plus any subset of the uncertain ones.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_checker::format::edn::Value;
use stormglass_checker::workloads::Operation;
use stormglass_checker::{CollectByInsert, Sort};

use super::access::{KeyAccess, canonical};

/// The maximum number of balances to compute while searching for a matching subset of transfers.
const MAX_WORK: usize = 200_000;

/// A transfer of money. `from` and `to` are indices into the sorted list of accounts.
#[derive(Clone, Copy)]
struct Transfer {
    from: usize,
    to: usize,
    amount: i128,
}

impl Transfer {
    /// Subtracts this transfer from the balance differences that are still unexplained.
    fn subtract(self, differences: &mut [i128]) {
        differences[self.from] += self.amount;
        differences[self.to] -= self.amount;
    }
}

/// Returns whether the transfers at the indices `changes` can produce the balances of `read`, or `None` if undecided.
pub(super) fn is_possible(history: &[Operation], changes: &[usize], read: &KeyAccess<'_>) -> Option<bool> {
    let is_read = |op: &&Operation| {
        op.f == "read" && op.answer().is_some() && op.key.as_ref().map(canonical) == read.key
    };
    // The first read gives the opening balances. If it is a final one, there is nothing to compare with.
    let first =
        history.iter().filter(is_read).min_by_key(|read| read.returned_at()).filter(|read| !read.is_final)?;
    let before = balances(first.answer()?)?;
    let after = balances(read.value)?;
    let names: BTreeSet<_> = before.keys().chain(after.keys()).collect_by_insert();
    let accounts: Vec<_> = names.into_iter().collect();
    let difference = |name: &&String| after.get(*name).unwrap_or(&0) - before.get(*name).unwrap_or(&0);
    let mut differences: Vec<_> = accounts.iter().map(difference).collect();
    let mut optional = Vec::new();
    for change in changes {
        let operation = &history[*change];
        if operation.f != "transfer" {
            return None;
        }
        let account = |field| accounts.binary_search(&&canonical(operation.value.get(field)?)).ok();
        let amount = number(operation.value.get("amount")?).filter(|amount| *amount >= 0)?;
        let transfer = Transfer { from: account("from")?, to: account("to")?, amount };
        // Only the reply `true` proves that money moved. Any other may mean insufficient funds.
        let is_certain = !operation.is_final && operation.answer() == Some(&Value::Bool(true));
        if is_certain && first.returned_at() < Some(operation.call) {
            transfer.subtract(&mut differences);
        } else {
            optional.push(transfer);
        }
    }
    is_sum(differences, optional)
}

/// Returns whether a subset of `transfers` adds up to `differences`, or `None` if the search exceeds `MAX_WORK`.
fn is_sum(differences: Vec<i128>, mut transfers: Vec<Transfer>) -> Option<bool> {
    // Group the transfers by account to prune candidates early. `bounds` holds the range by which
    // the remaining transfers can still change each account.
    transfers.order_by_key(|transfer| (transfer.from.min(transfer.to), transfer.from.max(transfer.to)));
    let accounts = differences.len();
    let mut bounds = vec![0..1; accounts];
    for transfer in &transfers {
        bounds[transfer.from].start -= transfer.amount;
        bounds[transfer.to].end += transfer.amount;
    }
    // Each candidate is what remains of the differences after some subset of the transfers so far.
    let mut candidates = BTreeSet::new();
    candidates.insert(differences);
    let mut work_left = MAX_WORK;
    for transfer in transfers {
        work_left = work_left.checked_sub(candidates.len() * accounts)?;
        for mut candidate in candidates.clone() {
            transfer.subtract(&mut candidate);
            candidates.insert(candidate);
        }
        bounds[transfer.from].start += transfer.amount;
        bounds[transfer.to].end -= transfer.amount;
        candidates.retain(|rest| rest.iter().zip(&bounds).all(|(rest, bound)| bound.contains(rest)));
    }
    Some(candidates.contains(&vec![0; accounts]))
}

/// Parses the balances by account name. In a list, the indices are the names.
fn balances(seen: &Value) -> Option<BTreeMap<String, i128>> {
    let mut balances = BTreeMap::new();
    if let Value::Map(entries) = seen {
        for (name, balance) in entries {
            balances.insert(canonical(name), number(balance)?);
        }
    } else {
        for (index, balance) in seen.items()?.iter().enumerate() {
            balances.insert(index.to_string(), number(balance)?);
        }
    }
    Some(balances)
}

fn number(value: &Value) -> Option<i128> {
    canonical(value).parse::<i64>().ok().map(i128::from)
}
