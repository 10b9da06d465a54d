//! Finds out whether values before the first transaction would explain a violation.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_checker::Budget;
use stormglass_checker::format::value::Value;
use stormglass_checker::transactions::{Isolation, Keys, Op, Recorded, Saw, Scalar, Status, check_from};
use stormglass_checker::{CollectByInsert, Sort};

use super::initial::{Initial, argument};
use super::initial_reads::{apply, name, value};

/// The most transactions that are checked again.
const MOST: usize = 100_000;
/// The micro-operations of all trials together, if that allows more than one, and the most trials.
const WORK: usize = 30_000;
const TRIALS: usize = 512;
/// The most values that are tried for a key, and the most keys that a hint lists.
const FEW: usize = 3;
const LISTED: usize = 8;

type States = BTreeMap<String, Value>;

/// The states that keys may have begun with.
#[derive(Default)]
struct Candidates {
    /// Those that were read and that no transaction wrote.
    certain: States,
    /// The keys among these whose first read has not shown that value.
    late: BTreeSet<String>,
    /// Of other registers, the first values that were read.
    possible: BTreeMap<String, Vec<Value>>,
}

/// Returns a hint that names `--initial`, if some state explains the history or some read needs one.
pub(super) fn hint(keys: Keys, isolation: Isolation, recorded: &Recorded) -> Option<String> {
    let Candidates { mut certain, late, possible } = candidates(recorded);
    let length = recorded.transactions.len();
    let ops: usize = recorded.transactions.iter().map(|transaction| transaction.ops.len()).sum();
    let mut trials = 0..if length > MOST { 0 } else { (WORK / ops.max(1)).clamp(1, TRIALS) };
    let budget = Budget { states: 20_000 + 100 * length as u64, ..Budget::default() };
    let mut explains = |states: &States| {
        trials.next()?;
        let mut trial = Recorded {
            transactions: recorded.transactions.clone(),
            lines: recorded.lines.clone(),
            ..*recorded
        };
        let registers = apply(&Initial::Keys(states.clone()), keys, &mut trial);
        Some(
            registers
                .is_ok_and(|initial| check_from(&initial, &trial.transactions, isolation, budget).holds()),
        )
    };
    // An initial value only permits more where no read saw null, so each of these keys gets one.
    let combination = |mut number: usize| {
        let mut states = certain.clone();
        for (key, values) in &possible {
            states.insert(key.clone(), values[number % values.len()].clone());
            number /= values.len();
        }
        (number == 0 && !states.is_empty()).then_some(states)
    };
    let tried = (0..).map_while(combination).map_while(|states| Some((explains(&states)?, states)));
    let Some(mut states) = { tried }.find_map(|(holds, states)| holds.then_some(states)) else {
        certain.retain(|key, _| !late.contains(key));
        return (!certain.is_empty()).then(|| {
            format!(
                "reads saw values that no transaction wrote; if keys began with them, {}",
                shown(&certain)
            )
        });
    };
    for key in possible.keys() {
        let needed = states.remove_entry(key);
        if explains(&states) != Some(true) {
            states.extend(needed);
        }
    }
    let given = shown(&states);
    Some(format!(
        "keys may have had values before the first transaction, which would explain this history: {given}"
    ))
}

fn shown(states: &States) -> String {
    if states.len() <= LISTED {
        return format!("--initial gives them, as in {}", argument(states));
    }
    "--initial gives them (one value for all, key=value,…, @FILE or first-read)".to_owned()
}

fn candidates(recorded: &Recorded) -> Candidates {
    let all = recorded.transactions.iter();
    let ops = all.clone().filter(|transaction| transaction.status != Status::Fail).flat_map(|txn| &txn.ops);
    let written: BTreeSet<(&Scalar, &Scalar)> =
        ops.filter_map(|op| Some((op.key(), op.written()?))).collect_by_insert();
    let mut committed: Vec<_> = all.filter(|transaction| transaction.status == Status::Ok).collect();
    committed.order_by_key(|transaction| transaction.returned);
    let (mut found, mut were_empty, mut were_read) =
        (Candidates::default(), BTreeSet::new(), BTreeSet::new());
    for op in committed.into_iter().flat_map(|transaction| &transaction.ops) {
        let Op::Read { key, saw: Some(saw) } = op else { continue };
        let is_unwritten = |value: &&Scalar| !written.contains(&(key, *value));
        match saw {
            Saw::Null => _ = were_empty.insert(name(key)),
            Saw::List(elements) => {
                let first: Vec<Scalar> = elements.iter().take_while(is_unwritten).cloned().collect();
                if !first.is_empty() {
                    found.certain.entry(name(key)).or_insert_with(|| value(&Saw::List(first)));
                }
            }
            Saw::Value(seen) if is_unwritten(&seen) => {
                _ = found.certain.entry(name(key)).or_insert_with(|| value(saw))
            }
            Saw::Value(_) => {
                let values = found.possible.entry(name(key)).or_default();
                if values.len() < FEW && !values.contains(&value(saw)) {
                    values.push(value(saw));
                }
            }
        }
        if were_read.insert(key) && !found.certain.contains_key(&name(key)) {
            found.late.insert(name(key));
        }
    }
    found.certain.retain(|key, _| !were_empty.contains(key));
    found.possible.retain(|key, _| !were_empty.contains(key) && !found.certain.contains_key(key));
    found
}
