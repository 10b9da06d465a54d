//! `bank`: transfers move money between accounts, so every read of all of them has the same total.

use super::kind::Kind;
use super::report::Malformed;
use super::run::{Case, Entry, Run};
use crate::format::edn::Value;
use crate::sort::CollectByInsert;
use std::collections::BTreeSet;

/// An account in a read.
struct Account<'a> {
    name: String,
    balance: &'a Value,
}

/// Returns the accounts of a read: a map, or a list whose accounts are 0, 1, 2, ….
fn accounts<'a>(read: Entry<'a>) -> Result<Vec<Account<'a>>, Malformed> {
    match read.seen().untagged() {
        Value::Nil => Ok(Vec::new()),
        Value::Map(entries) => Ok(entries
            .iter()
            .map(|(name, balance)| Account { name: name.spelled().into_owned(), balance })
            .collect()),
        Value::List(balances) => Ok(balances
            .iter()
            .enumerate()
            .map(|(at, balance)| Account { name: at.to_string(), balance })
            .collect()),
        answer => {
            Err(read.expected(format!("the read to return balances by account; it is {}", answer.shown())))
        }
    }
}

impl super::Settings {
    /// Takes the total and the accounts of a bank from the read that returned first. What was lost before that
    /// read is then not noticed.
    ///
    /// # Errors
    /// If that read has no balances.
    pub fn open_bank_by_first_read(&mut self, history: &[super::Operation]) -> Result<(), Malformed> {
        let entries = history.iter().enumerate().map(|(index, operation)| Entry { index, operation });
        let Some(read) = entries.filter(|entry| entry.is_ok_read()).min_by_key(|read| read.end()) else {
            return Ok(());
        };
        let accounts = accounts(read)?;
        self.total = accounts.iter().map(|account| read.number(account.balance)).sum::<Result<_, _>>()?;
        self.accounts = accounts.into_iter().map(|account| account.name).collect();
        Ok(())
    }
}

pub(super) fn check(run: &mut Run<'_>, entries: &[Entry<'_>]) -> Result<(), Malformed> {
    let named = entries.iter().flat_map(|entry| [entry.value.get("from"), entry.value.get("to")]).flatten();
    let mut known: BTreeSet<String> = named.map(|name| name.spelled().into_owned()).collect_by_insert();
    known.extend(run.settings.accounts.iter().cloned());
    for &read in entries.iter().filter(|entry| entry.is_ok_read()) {
        run.count("reads", 1);
        let mut total = Some(0);
        for Account { name, balance } in accounts(read)? {
            let has_other = !run.settings.accounts.is_empty() && !known.contains(&name);
            let mut found = |kind, what: &str| {
                run.found(kind, name.clone(), |run| {
                    Case::new(&[read], format!("{} has account {name:.40}{what}", run.name(read)))
                });
            };
            if has_other {
                found(Kind::Unexpected, ", which the bank does not have");
            }
            if *balance == Value::Nil {
                found(Kind::NilBalance, " without a balance");
                total = None;
                continue;
            }
            let balance = read.number(balance)?;
            if balance < 0 {
                found(Kind::NegativeBalance, &format!(" at {balance}"));
            }
            total = total.map(|total| total + balance);
        }
        let expected = run.settings.total;
        if let Some(total) = total.filter(|total| *total != expected) {
            run.found(Kind::WrongTotal, total.to_string(), |run| {
                let what = if total < expected { "missing" } else { "too much" };
                let difference = total.abs_diff(expected);
                Case::new(
                    &[read],
                    format!("{} has a total of {total}, not {expected}: {difference} {what}", run.name(read)),
                )
            });
        }
    }
    if !entries.iter().any(|entry| entry.is_ok_read()) {
        run.no_read(entries.last(), "read");
    }
    Ok(())
}
