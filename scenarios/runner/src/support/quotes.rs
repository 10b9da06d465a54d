//! Counts the error messages of a test, so that a result can quote the most telling ones. The *subject* of an error is
//! the operation, action or command that got it.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use stormglass_checker::Sort;

use super::terminal::cut;

const MAX_ERROR_CHARS: usize = 200;
const MAX_ERRORS_PER_SUBJECT: usize = 50;

/// For each subject, how often it had each error. One error stands for all that differ from it only in numbers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ErrorCounts {
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    errors: CountsBySubject,
    /// The part of `errors` that the simulator has worded.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    simulator_errors: CountsBySubject,
    /// The part of `errors` that programs gave while no fault was active.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    errors_without_faults: CountsBySubject,
}

type CountsBySubject = BTreeMap<String, BTreeMap<String, u64>>;

/// Where an error comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorSource {
    /// The program has given it, perhaps because of a fault.
    Program,
    /// The program has given it while no fault was active.
    ProgramWithoutFaults,
    /// The program has given no message, so the simulator says what it saw, such as a timeout.
    Simulator,
}

/// One error of a subject.
#[derive(Clone, Copy)]
pub struct QuotedError<'a> {
    /// The operation, action or command.
    pub subject: &'a str,
    /// What the system has answered.
    pub text: &'a str,
    /// The number of times that the error occurred.
    pub count: u64,
    /// Where these occurrences come from.
    pub source: ErrorSource,
}

/// One error, with all subjects that had it.
#[derive(Default)]
pub struct RankedError<'a> {
    pub subjects: Vec<&'a str>,
    pub text: &'a str,
    pub count: u64,
    /// The part of `count` that occurred while no fault was active.
    pub without_faults: u64,
    pub is_of_simulator: bool,
}

impl QuotedError<'_> {
    /// Returns whether the texts differ only in numbers.
    pub(crate) fn is_like(self, other: QuotedError<'_>) -> bool {
        differ_only_in_numbers(self.text, other.text)
    }
}

fn differ_only_in_numbers(one: &str, other: &str) -> bool {
    words(one).eq(words(other))
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.bytes().any(|it| it.is_ascii_digit()))
}

/// Shortens what a program has printed to a part of one line.
pub fn excerpt(text: &str) -> String {
    cut(&text.trim().replace(char::is_whitespace, " "), MAX_ERROR_CHARS)
}

fn add_to(counts: &mut CountsBySubject, QuotedError { subject, text, mut count, .. }: QuotedError<'_>) {
    let errors = counts.entry(subject.to_owned()).or_default();
    if let Some(existing) = errors.get_mut(text) {
        *existing += count;
        return;
    }
    let mut text = excerpt(text);
    // Among similar errors, keep the text that sorts first, so that the order in which runs end does not matter.
    if let Some(alike) = errors.keys().find(|other| differ_only_in_numbers(other, &text)).cloned() {
        count += errors.remove(&alike).unwrap_or(0);
        text = text.min(alike);
    } else if errors.len() == MAX_ERRORS_PER_SUBJECT {
        let rarest = errors.iter().min_by_key(|(_, count)| **count).map(|(text, _)| text.clone());
        errors.remove(&rarest.unwrap_or_default());
    }
    errors.insert(text, count);
}

fn quotes(counts: &CountsBySubject, source: ErrorSource) -> impl Iterator<Item = QuotedError<'_>> {
    counts.iter().flat_map(move |(subject, errors)| {
        errors.iter().map(move |(text, count)| QuotedError { subject, text, count: *count, source })
    })
}

impl ErrorCounts {
    /// Counts an error.
    pub fn add(&mut self, error: QuotedError<'_>) {
        add_to(&mut self.errors, error);
        match error.source {
            ErrorSource::Program => {}
            ErrorSource::ProgramWithoutFaults => add_to(&mut self.errors_without_faults, error),
            ErrorSource::Simulator => add_to(&mut self.simulator_errors, error),
        }
    }

    /// Returns each error once for each of its sources.
    pub(crate) fn all(&self) -> impl Iterator<Item = QuotedError<'_>> {
        let parts = || {
            quotes(&self.errors_without_faults, ErrorSource::ProgramWithoutFaults)
                .chain(quotes(&self.simulator_errors, ErrorSource::Simulator))
        };
        // `errors` includes both parts, so subtract them.
        let rest = quotes(&self.errors, ErrorSource::Program).map(move |error| {
            let alike = parts()
                .filter(|it| it.subject == error.subject && differ_only_in_numbers(it.text, error.text));
            QuotedError { count: error.count.saturating_sub(alike.map(|it| it.count).sum()), ..error }
        });
        rest.filter(|error| error.count > 0).chain(parts())
    }

    /// Returns the errors, the most telling first. That is the program's error which depends least on faults, and
    /// then the rarest, since the noise of faults is common. The simulator's errors come last, the commonest first.
    pub fn ranked(&self) -> Vec<RankedError<'_>> {
        let mut ranked: Vec<RankedError<'_>> = Vec::new();
        for QuotedError { subject, text, count, source } in self.all() {
            let is_of_simulator = source == ErrorSource::Simulator;
            let is_alike = |error: &RankedError<'_>| {
                error.is_of_simulator == is_of_simulator && differ_only_in_numbers(error.text, text)
            };
            let index = ranked.iter().position(is_alike).unwrap_or(ranked.len());
            if index == ranked.len() {
                ranked.push(RankedError { text, is_of_simulator, ..RankedError::default() });
            }
            let error = &mut ranked[index];
            if let Err(at) = error.subjects.binary_search(&subject) {
                error.subjects.insert(at, subject);
            }
            error.count += count;
            error.without_faults += if source == ErrorSource::ProgramWithoutFaults { count } else { 0 };
        }
        ranked.order_by_key(|error| {
            let percent_without_faults = (100 * error.without_faults).div_ceil(error.count.max(1));
            let is_commonest_first = error.is_of_simulator || percent_without_faults > 0;
            let commonness = if is_commonest_first { Some(error.count) } else { None };
            (error.is_of_simulator, Reverse(percent_without_faults), Reverse(commonness), error.count)
        });
        ranked
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error(text: &str, count: u64, source: ErrorSource) -> QuotedError<'_> {
        QuotedError { subject: "get", text, count, source }
    }

    #[test]
    fn errors_that_differ_in_numbers_are_counted_together_in_any_order() {
        let texts = ["no key 7", "timeout", "no key 12", "timeout", "no key\n3"];
        let [mut forward, mut backward] = [ErrorCounts::default(), ErrorCounts::default()];
        texts.iter().for_each(|text| forward.add(error(text, 1, ErrorSource::Program)));
        texts.iter().rev().for_each(|text| backward.add(error(text, 1, ErrorSource::Program)));
        assert_eq!(forward, backward);
        assert!(forward.all().any(|it| it.text == "no key 12" && it.count == 3));
    }

    #[test]
    fn the_error_that_needs_no_fault_comes_first_and_the_simulators_last() {
        let mut errors = ErrorCounts::default();
        errors.add(error("no answer", 900, ErrorSource::Simulator));
        errors.add(error("reset", 500, ErrorSource::Program));
        errors.add(error("refused", 400, ErrorSource::Program));
        errors.add(error("refused", 9, ErrorSource::ProgramWithoutFaults));
        errors.add(error("no space", 7, ErrorSource::Program));
        errors.add(error("torn", 2, ErrorSource::ProgramWithoutFaults));
        let texts = Vec::from_iter(errors.ranked().iter().map(|it| it.text));
        assert_eq!(texts, ["torn", "refused", "no space", "reset", "no answer"]);
        let mut copy = ErrorCounts::default();
        errors.all().for_each(|it| copy.add(it));
        assert_eq!(copy, errors);
    }
}
