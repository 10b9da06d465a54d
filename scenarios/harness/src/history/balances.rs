//! Checks that a bank's final balances reflect its acknowledged transfers.
//!
//! A bank that loses transfers still has the right total, so the total is not enough. The final balances must
//! equal those of the first read, plus the transfers that were acknowledged after it, plus any subset of the
//! transfers that are uncertain.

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

/// Returns whether the transfers at the indices `changes` can produce the balances that `read` returned, or
/// `None` if that cannot be decided.
pub(super) fn is_possible(history: &[Operation], changes: &[usize], read: &KeyAccess<'_>) -> Option<bool> {
    let is_read = |it: &&Operation| {
        it.f == "read" && it.answer().is_some() && it.key.as_ref().map(canonical) == read.key
    };
    // The first read gives the opening balances. If it is a final one, there is nothing to compare with.
    let first =
        history.iter().filter(is_read).min_by_key(|read| read.returned_at()).filter(|read| !read.is_final)?;
    let before = balances(first.answer()?)?;
    let after = balances(read.value)?;
    let accounts = Vec::from_iter(before.keys().chain(after.keys()).collect_by_insert::<BTreeSet<_>>());
    let difference = |name: &&String| after.get(*name).unwrap_or(&0) - before.get(*name).unwrap_or(&0);
    let mut differences = Vec::from_iter(accounts.iter().map(difference));
    let mut optional = Vec::new();
    for change in changes {
        let operation = Some(&history[*change]).filter(|it| it.f == "transfer")?;
        let account = |field| accounts.binary_search(&&canonical(operation.value.get(field)?)).ok();
        let amount = number(operation.value.get("amount")?).filter(|amount| *amount >= 0)?;
        let transfer = Transfer { from: account("from")?, to: account("to")?, amount };
        // Only the reply `true` proves that money moved. With any other reply, the transfer may
        // have been rejected for insufficient funds.
        let is_certain = !operation.is_final && operation.answer() == Some(&Value::Bool(true));
        if is_certain && first.returned_at() < Some(operation.call) {
            transfer.subtract(&mut differences);
        } else {
            optional.push(transfer);
        }
    }
    is_sum(differences, optional)
}

/// Returns whether some subset of `transfers` changes each account's balance by exactly its entry
/// in `differences`. Returns `None` if the search exceeds `MAX_WORK`.
fn is_sum(differences: Vec<i128>, mut transfers: Vec<Transfer>) -> Option<bool> {
    // Group the transfers by account to prune candidates early. `bounds` holds the range by which
    // the remaining transfers can still change each account.
    transfers.order_by_key(|it| (it.from.min(it.to), it.from.max(it.to)));
    let accounts = differences.len();
    let mut bounds = vec![0..1; accounts];
    for transfer in &transfers {
        bounds[transfer.from].start -= transfer.amount;
        bounds[transfer.to].end += transfer.amount;
    }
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

/// Parses a read's result into balances by account name. The result is either a map, or a list
/// whose indices are the account names.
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
