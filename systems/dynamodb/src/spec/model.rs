//! An item as one process without faults would keep it.

use std::collections::BTreeSet;

use stormglass_checker::{Model, Next, Seen};

use crate::message::{Change, ItemWrite, Outcome};

/// Lists of numbers by key, with conditional writes.
#[derive(Debug, Clone, Default)]
pub struct Items {
    /// The keys of items that a history deletes; the others only grow.
    pub deleted: BTreeSet<String>,
}

/// A request for one item.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Input {
    /// Reads this key.
    Read(String),
    /// Writes an item.
    Write(ItemWrite),
}

/// The reply.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    /// The list that was read.
    List(Vec<i64>),
    /// The outcome of a write: written, or a condition that did not hold.
    Outcome(Outcome),
}

/// Returns the whole list that an operation has found, if its result shows it.
fn found<'a>(input: &'a Input, output: &'a Output) -> Option<&'a [i64]> {
    match (input, output) {
        (Input::Read(_), Output::List(list)) => Some(list),
        (Input::Write(write), Output::Outcome(Outcome::Written)) => write.expected.as_deref(),
        _ => None,
    }
}

impl Model for Items {
    type State = Vec<i64>;
    type Input = Input;
    type Output = Output;

    fn init(&self) -> Vec<i64> {
        Vec::new()
    }

    fn step(&self, state: &Vec<i64>, input: &Input, output: Option<&Output>) -> Next<Vec<i64>> {
        let write = match input {
            Input::Read(_) => {
                let is_right = output.is_none_or(|output| *output == Output::List(state.clone()));
                return Next::when(is_right, || state.clone());
            }
            Input::Write(write) => write,
        };
        let holds = write.expected.as_ref().is_none_or(|expected| expected == state);
        let outcome = if holds { Outcome::Written } else { Outcome::ConditionFailed };
        Next::when(output.is_none_or(|output| *output == Output::Outcome(outcome)), || match write.change {
            Change::Append(number) if holds => state.iter().copied().chain([number]).collect(),
            Change::Delete if holds => Vec::new(),
            _ => state.clone(),
        })
    }

    fn key<'a>(&self, input: &'a Input) -> Option<&'a str> {
        match input {
            Input::Read(key) | Input::Write(ItemWrite { key, .. }) => Some(key),
        }
    }

    fn read_only(&self, input: &Input, output: Option<&Output>) -> bool {
        match input {
            Input::Read(_) => true,
            Input::Write(write) => {
                write.change == Change::Check || output == Some(&Output::Outcome(Outcome::ConditionFailed))
            }
        }
    }

    fn settles(&self, input: &Input, output: &Output) -> bool {
        found(input, output).is_some()
    }

    /// An append is likely to have taken effect if a result shows its number.
    fn likely(&self, unknown: &[&Input], others: &[Seen<'_, Self>]) -> Option<Vec<bool>> {
        let lists = others.iter().filter_map(|(input, output)| found(input, (*output)?));
        let seen: BTreeSet<i64> = lists.flatten().copied().collect();
        let is_likely = |input: &&Input| match input {
            Input::Write(ItemWrite { change: Change::Append(number), .. }) => seen.contains(number),
            Input::Write(write) => write.change == Change::Delete,
            Input::Read(_) => false,
        };
        Some(unknown.iter().map(is_likely).collect())
    }

    fn bounds(&self, others: &[Seen<'_, Self>]) -> Vec<bool> {
        let is_bound = |(input, output): &Seen<'_, Self>| {
            output.is_some_and(|output| found(input, output).is_some())
                && self.key(input).is_some_and(|key| !self.deleted.contains(key))
        };
        others.iter().map(is_bound).collect()
    }

    fn outgrown(&self, state: &Vec<i64>, input: &Input, output: &Output) -> bool {
        found(input, output).is_some_and(|list| !list.starts_with(state))
    }
}
