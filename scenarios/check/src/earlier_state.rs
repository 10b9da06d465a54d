//! Finds out whether a state before the first operation would explain a violation.

use std::collections::BTreeSet;

use stormglass_checker::format::fields::{Fields, Lines};
use stormglass_checker::format::jsonl::OperationOf;
use stormglass_checker::format::value::Value;
use stormglass_checker::{Budget, ClientNames, Counterexample, Model, Operation, Verdict};
use stormglass_checker::{CollectByInsert, Sort, check, check_client_order, holds, refine};

use super::hints::fields;
use super::initial::{self, Initial};
use super::objects::File;
use super::{AnyModel, ModelName};

/// The most operations of a key that are checked again, and what that may cost.
pub(super) const MOST: usize = 100_000;
pub(super) const BUDGET: Budget = Budget { states: 200_000, memo: 200_000 };

/// Returns a hint with the argument that gives the state.
pub(super) fn hint(
    model: &AnyModel,
    against: ModelName,
    imported: &File<AnyModel>,
    found: &Counterexample,
) -> Option<String> {
    let key = found.key.as_deref();
    let operations = imported.history.operations.iter();
    let history: Vec<_> = operations.filter(|operation| model.key(&operation.input) == key).collect();
    if history.len() > MOST {
        return None;
    }
    let key = key.unwrap_or_default();
    let explains = |state: &Value| {
        let mut trial: Vec<_> = history.iter().map(|operation| (*operation).clone()).collect();
        let initial = Initial::Keys([(key.to_owned(), state.clone())].into());
        let added = initial::add(&initial, model, against, &mut trial, &mut ClientNames::default());
        added.is_ok() && is_linearizable(model, trial)
    };
    let mut returned: Vec<_> = history.iter().filter(|operation| operation.returned.is_some()).collect();
    returned.order_by_key(|operation| operation.returned_at());
    let returned: Vec<Fields> = returned.into_iter().map(|operation| fields::<AnyModel>(operation)).collect();
    let mut state = candidates(against, &returned).into_iter().find(explains)?;
    if let Value::Number(holder) = state
        && let Some(name) = imported.clients.get(holder.unsigned_abs())
        && against == ModelName::Lock
    {
        state = name.into();
    }
    let states = match state {
        Value::Map(balances) if against == ModelName::Bank => balances,
        state => [(key.to_owned(), state)].into(),
    };
    Some(format!(
        "this is no violation if the first operation found this state: {}",
        initial::argument(&states)
    ))
}

/// Checks as the command does, which keeps the order of each client where times are equal.
fn is_linearizable(model: &AnyModel, mut history: Vec<OperationOf<AnyModel>>) -> bool {
    let is_coarse = refine(&mut history).coarse > 0;
    let keeps_client_order = || {
        let Verdict::Linearizable { witness } = check(model, &history, BUDGET) else { return false };
        matches!(check_client_order(model, &history, witness, BUDGET), Verdict::Linearizable { .. })
    };
    holds(model, &history, BUDGET) == Some(true) && (!is_coarse || keeps_client_order())
}

/// Returns a hint for a bank that has more money than was deposited from the start, whatever else is wrong with it.
pub(super) fn money<M: Lines>(history: &[Operation<M::Input, M::Output>]) -> Option<String> {
    let all = Vec::from_iter(history.iter().map(fields::<M>));
    let amounts = |op: &'static str| {
        let done = all.iter().filter(move |fields| fields.op == op && fields.ok != Some(false));
        done.map(|fields| i128::from(fields.amount.unwrap_or(0)))
    };
    let balance =
        |balance: &Value| if let Value::Number(balance) = balance { i128::from(*balance) } else { 0 };
    let totals = all.iter().filter_map(|fields| match &fields.output {
        Some(Value::Map(balances)) => Some(balances.values().map(balance).sum()),
        _ => None,
    });
    // Money never leaves the bank, so every read shows what it began with.
    let shown: i128 = totals.min().or(amounts("transfer").max())?;
    let deposited = amounts("deposit").sum();
    (shown > deposited).then(|| {
        "the accounts have more money than was deposited; --initial gives their first balances (account=balance,…, \
         @FILE or first-read)"
            .to_owned()
    })
}

/// Returns states that the first replies show and that nothing before them explains. `returned` are the
/// operations in the order of their returns.
fn candidates(against: ModelName, returned: &[Fields]) -> Vec<Value> {
    let state = match against {
        ModelName::Queue | ModelName::Stack | ModelName::PriorityQueue => Some(elements(against, returned)),
        ModelName::AppendList => beginning(returned),
        ModelName::Counter => count(returned),
        ModelName::Bank => balances(returned),
        ModelName::Lock => {
            let release = returned.iter().find(|fields| fields.op == "release" && fields.ok != Some(false));
            release.and_then(|fields| i64::try_from(fields.client?).ok()).map(Value::Number)
        }
        _ => return values(returned),
    };
    state.into_iter().collect_by_insert()
}

/// Returns the first values that reads returned and compare-and-sets found.
fn values(returned: &[Fields]) -> Vec<Value> {
    const FEW: usize = 3;
    let shown = returned.iter().enumerate().filter_map(|(at, fields)| match fields.op.as_str() {
        "cas" if fields.ok == Some(true) => fields.from.clone(),
        _ => match (initial::state(fields), &fields.output) {
            (Some(state @ Value::Map(_)), _) => Some(state),
            (_, Some(Value::Text(text))) => Some(without_appends(text, &returned[..at]).into()),
            (_, output) => output.clone(),
        },
    });
    let mut shown: Vec<Value> = shown.filter(|value| *value != Value::Null).take(FEW).collect();
    shown.dedup();
    shown
}

/// Returns a text without what was appended to it before.
fn without_appends<'a>(mut text: &'a str, before: &[Fields]) -> &'a str {
    for fields in before.iter().rev().filter(|fields| fields.op == "append") {
        let appended = fields.value.as_ref().and_then(Value::text).unwrap_or_default();
        text = text.strip_suffix(&*appended).unwrap_or(text);
    }
    text
}

/// Returns the values that operations wrote or put.
fn written(returned: &[Fields]) -> BTreeSet<String> {
    returned.iter().filter_map(|fields| fields.value.as_ref()?.text()).collect_by_insert()
}

/// Returns the elements that were taken and never put, as they stood in the queue or stack.
fn elements(against: ModelName, returned: &[Fields]) -> Value {
    let put = written(returned);
    let taken = returned.iter().filter_map(|fields| fields.output.clone());
    let is_from_before = |taken: &Value| taken.text().is_some_and(|text| !put.contains(&text));
    let mut taken: Vec<Value> = taken.filter(is_from_before).collect();
    match against {
        ModelName::Stack => taken.reverse(),
        // Those that were taken first had the least priorities.
        ModelName::PriorityQueue => {
            let least = returned.iter().filter_map(|fields| fields.priority).min().unwrap_or(0);
            let first = least.saturating_sub_unsigned(taken.len() as u64);
            let pairs = taken.into_iter().zip(first..);
            taken = pairs.map(|(item, priority)| Value::List(vec![item, priority.into()])).collect();
        }
        _ => {}
    }
    Value::List(taken)
}

/// Returns the first elements of the first list that was read, up to one that was appended.
fn beginning(returned: &[Fields]) -> Option<Value> {
    let appended = written(returned);
    let first = returned.iter().find_map(|fields| match &fields.output {
        Some(Value::List(items)) if !items.is_empty() => Some(items),
        _ => None,
    })?;
    let is_from_before = |item: &&Value| item.text().is_some_and(|text| !appended.contains(&text));
    Some(Value::List(first.iter().take_while(is_from_before).cloned().collect()))
}

/// Returns the first count that was read, without the increments that returned before it.
fn count(returned: &[Fields]) -> Option<Value> {
    let mut incremented = 0_i64;
    for fields in returned {
        match (&fields.output, &fields.value) {
            (Some(Value::Number(seen)), _) => return Some(Value::Number(seen.checked_sub(incremented)?)),
            (_, Some(Value::Number(by))) => incremented = incremented.checked_add(*by)?,
            _ => {}
        }
    }
    None
}

/// Returns the balances that the first read saw, without the changes that returned before it.
fn balances(returned: &[Fields]) -> Option<Value> {
    let first = returned.iter().position(|fields| fields.output.is_some())?;
    let Some(Value::Map(mut balances)) = returned[first].output.clone() else { return None };
    for fields in returned[..first].iter().filter(|fields| fields.ok != Some(false)) {
        let amount = i64::try_from(fields.amount?).ok()?;
        let from = fields.from.as_ref().and_then(Value::text);
        for (account, change) in [(from, amount), (fields.to.clone(), -amount)] {
            let Some(account) = account else { continue };
            if let Value::Number(balance) = balances.entry(account).or_insert(Value::Number(0)) {
                *balance = balance.checked_add(change)?;
            }
        }
    }
    Some(Value::Map(balances))
}
