//! A bank: transfers between accounts, deposits, and reads of all balances. No balance is ever negative: a
//! transfer of more than the balance fails and moves nothing. All accounts are one object: a read sees all of
//! them at one instant.

use super::Text;
use crate::model::{LineFormat, Model, Next, Phrase, Seen};
use crate::role::Role;
use crate::sort::CollectByInsert;
use std::collections::BTreeMap;

/// A request to the bank.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// Moves `amount`, if the balance is large enough. Answered by [`Output::Transferred`].
    Transfer {
        /// The account that pays.
        from: Text,
        /// The account that receives.
        to: Text,
        /// The amount.
        amount: u64,
    },
    /// Adds `amount` to an account. Answered by [`Output::Done`].
    Deposit {
        /// The account that receives.
        to: Text,
        /// The amount.
        amount: u64,
    },
    /// Returns all balances. Answered by [`Output::Balances`].
    Read,
}

/// The answer of the bank.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// The deposit took effect.
    Done,
    /// Whether the balance was large enough and the amount was moved.
    Transferred(bool),
    /// All balances. An account that is not named has the balance 0.
    Balances(BTreeMap<Text, i64>),
}

/// The bank. [`Default`] starts with no money, for histories that begin with deposits.
#[derive(Clone, Debug, Default)]
pub struct Bank(BTreeMap<Text, i128>);

impl Bank {
    /// Creates a bank with these balances.
    pub fn new(balances: impl IntoIterator<Item = (Text, u64)>) -> Self {
        let balances = balances.into_iter().filter(|(_, balance)| *balance > 0);
        Self(balances.map(|(account, balance)| (account, balance.into())).collect())
    }
}

/// Changes a balance. Balances of 0 are left out, so that equal balances are equal states.
fn add(mut balances: BTreeMap<Text, i128>, account: &Text, amount: i128) -> BTreeMap<Text, i128> {
    let balance = balances.remove(account).unwrap_or(0) + amount;
    if balance != 0 {
        balances.insert(account.clone(), balance);
    }
    balances
}

/// The number of steps after which the subset-sum search gives up.
const STEPS: u32 = 1000;

/// Adds the effect of an operation to the balances, multiplied by `times`.
fn change<'a>(balances: &mut BTreeMap<&'a str, i128>, input: &'a Input, times: i128) {
    let mut add = |account: &'a str, amount: i128| *balances.entry(account).or_default() += times * amount;
    match input {
        Input::Transfer { from, to, amount } => {
            add(from, -i128::from(*amount));
            add(to, i128::from(*amount));
        }
        Input::Deposit { to, amount } => add(to, i128::from(*amount)),
        Input::Read => {}
    }
}

/// Whether some of the changes add up to these balances; `true` if that takes too many steps to find out.
fn is_sum<'a>(missing: &mut BTreeMap<&'a str, i128>, changes: &[&'a Input], steps: &mut u32) -> bool {
    let Some(account) = missing.iter().find(|(_, missing)| **missing != 0).map(|(account, _)| *account)
    else {
        return true;
    };
    let is_of_account = |input: &Input| match input {
        Input::Transfer { from, to, .. } => **from == *account || **to == *account,
        Input::Deposit { to, .. } => **to == *account,
        Input::Read => false,
    };
    // One of the changes must affect this account. Those already tried for it are in no solution.
    for (at, input) in changes.iter().enumerate().filter(|(_, input)| is_of_account(input)) {
        *steps = steps.saturating_sub(1);
        if *steps == 0 {
            return true;
        }
        let others = changes.iter().enumerate().filter(|(other, input)| *other > at || !is_of_account(input));
        let others: Vec<&Input> = others.map(|(_, input)| *input).collect();
        change(missing, input, -1);
        let is_found = is_sum(missing, &others, steps);
        change(missing, input, 1);
        if is_found {
            return true;
        }
    }
    false
}

impl Model for Bank {
    /// All balances but those of 0; wide enough for any history that fits in memory.
    type State = BTreeMap<Text, i128>;
    type Input = Input;
    type Output = Output;

    fn line_format(&self) -> Option<LineFormat<Self>> {
        let balances = Vec::from_iter(self.0.iter().map(|(account, balance)| format!("{account}={balance}")));
        Some(LineFormat::new(
            "bank",
            (!balances.is_empty()).then(|| format!("--initial={}", balances.join(","))),
        ))
    }

    fn init(&self) -> Self::State {
        self.0.clone()
    }

    fn step(&self, state: &Self::State, input: &Input, output: Option<&Output>) -> Next<Self::State> {
        match (input, output) {
            (Input::Transfer { from, to, amount }, output) => {
                let amount = i128::from(*amount);
                let enough = state.get(from).copied().unwrap_or(0) >= amount;
                match output {
                    None | Some(Output::Transferred(true)) => {
                        Next::when(enough, || add(add(state.clone(), from, -amount), to, amount))
                    }
                    Some(Output::Transferred(false)) => Next::when(!enough, || state.clone()),
                    Some(_) => Next::Nowhere,
                }
            }
            (Input::Deposit { to, amount }, None | Some(Output::Done)) => {
                Next::One(add(state.clone(), to, i128::from(*amount)))
            }
            (Input::Read, None) => Next::One(state.clone()),
            (Input::Read, Some(Output::Balances(seen))) => {
                let seen = seen.iter().filter(|(_, balance)| **balance != 0);
                let same = seen.map(|(a, b)| (a, i128::from(*b))).eq(state.iter().map(|(a, b)| (a, *b)));
                Next::when(same, || state.clone())
            }
            _ => Next::Nowhere,
        }
    }

    /// Twice the size of the balances, since the nodes of a tree are at least half full.
    fn weight(&self, state: &Self::State) -> usize {
        2 * size_of::<(Text, i128)>() * state.len()
    }

    fn read_only(&self, input: &Input, output: Option<&Output>) -> bool {
        *input == Input::Read || output == Some(&Output::Transferred(false))
    }

    fn settles(&self, input: &Input, _: &Output) -> bool {
        *input == Input::Read
    }

    fn bounds(&self, others: &[Seen<'_, Self>]) -> Vec<bool> {
        others.iter().map(|(_, output)| matches!(output, Some(Output::Balances(_)))).collect()
    }

    /// A read's balances must be those of the state plus the changes in between.
    fn is_reachable<'c>(
        &self,
        state: &Self::State,
        (_, output): (&Input, &Output),
        changes: &dyn Fn() -> [Vec<Seen<'c, Self>>; 2],
    ) -> bool {
        let Output::Balances(seen) = output else { return true };
        let mut missing: BTreeMap<&str, i128> =
            seen.iter().map(|(account, balance)| (&**account, i128::from(*balance))).collect_by_insert();
        state.iter().for_each(|(account, balance)| *missing.entry(account).or_default() -= balance);
        let [certain, perhaps] = changes();
        certain.iter().for_each(|(input, _)| change(&mut missing, input, -1));
        let perhaps: Vec<&Input> = perhaps.into_iter().map(|(input, _)| input).collect();
        is_sum(&mut missing, &perhaps, &mut { STEPS })
    }

    /// The total is a counter of the deposits.
    fn coarse_role<'a>(&self, input: &'a Input, output: Option<&'a Output>) -> Role<'a> {
        match (input, output) {
            (Input::Deposit { amount, .. }, _) => i64::try_from(*amount).map_or(Role::Other, Role::Increment),
            (Input::Read, Some(Output::Balances(seen))) => {
                let total: i128 = seen.values().map(|balance| i128::from(*balance)).sum();
                i64::try_from(total - self.0.values().sum::<i128>()).map_or(Role::Other, Role::Count)
            }
            _ => Role::Look,
        }
    }

    fn describe(&self, input: &Input, output: Option<&Output>) -> Phrase {
        match input {
            Input::Transfer { from, to, amount } => {
                let (verb, past) = match output {
                    Some(Output::Transferred(false)) => ("failed transfer", "failed to transfer"),
                    _ => ("transfer", "transferred"),
                };
                Phrase { verb, past, rest: format!("{amount} from {from} to {to}") }
            }
            Input::Deposit { to, amount } => {
                Phrase { verb: "deposit", past: "deposited", rest: format!("{amount} to {to}") }
            }
            Input::Read => {
                let rest = match output {
                    Some(Output::Balances(seen)) => balances(seen),
                    _ => "all balances".to_owned(),
                };
                Phrase { verb: "read", past: "read", rest }
            }
        }
    }

    fn show(&self, _: Option<&str>, state: &Self::State) -> String {
        balances(state)
    }
}

fn balances(of: &BTreeMap<Text, impl std::fmt::Display>) -> String {
    match of.is_empty() {
        true => "no balances".to_owned(),
        false => of
            .iter()
            .map(|(account, balance)| format!("{account} = {balance}"))
            .collect::<Vec<_>>()
            .join(", "),
    }
}
