//! Counts the errors with which a system has answered, so that a result can quote the commonest.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The most characters of an error that are kept.
const MAX_LENGTH: usize = 200;

/// The most different errors that are kept for one subject.
const MAX_ERRORS: usize = 50;

/// For each operation, action or other subject, how often it had each error. One error stands for all that differ from
/// it only in numbers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ErrorCounts(BTreeMap<String, BTreeMap<String, u64>>);

/// One error of a subject.
#[derive(Clone, Copy)]
pub struct QuotedError<'a> {
    /// The operation, action or command.
    pub subject: &'a str,
    /// What the system has answered.
    pub text: &'a str,
    /// The number of times that the error occurred.
    pub count: u64,
}

impl QuotedError<'_> {
    /// Returns whether the texts differ only in numbers.
    pub(crate) fn is_like(self, other: QuotedError<'_>) -> bool {
        words(self.text).eq(words(other.text))
    }
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.bytes().any(|it| it.is_ascii_digit()))
}

/// Shortens what a program has printed to a part of one line.
pub(crate) fn excerpt(text: &str) -> String {
    let mut characters = text.trim().chars().map(|c| if c.is_whitespace() { ' ' } else { c });
    let mut line = String::from_iter(characters.by_ref().take(MAX_LENGTH));
    line.extend(characters.next().map(|_| '…'));
    line
}

impl ErrorCounts {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Counts an error.
    pub fn add(&mut self, QuotedError { subject, text, mut count }: QuotedError<'_>) {
        let errors = self.0.entry(subject.to_owned()).or_default();
        if let Some(known) = errors.get_mut(text) {
            return *known += count;
        }
        let mut text = excerpt(text);
        // Among similar errors, keep the text that sorts first, so that the order in which runs end does not matter.
        if let Some(alike) = errors.keys().find(|other| words(other).eq(words(&text))).cloned() {
            count += errors.remove(&alike).unwrap_or(0);
            text = text.min(alike);
        } else if errors.len() == MAX_ERRORS {
            let rarest = errors.iter().min_by_key(|(_, count)| **count).map(|(text, _)| text.clone());
            errors.remove(&rarest.unwrap_or_default());
        }
        errors.insert(text, count);
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = QuotedError<'_>> {
        self.0.iter().flat_map(|(subject, errors)| {
            errors.iter().map(|(text, count)| QuotedError { subject, text, count: *count })
        })
    }

    pub(crate) fn commonest_of(&self, subject: &str) -> Option<QuotedError<'_>> {
        self.all().filter(|it| it.subject == subject).max_by_key(|it| it.count)
    }

    /// Returns the commonest error of each subject.
    pub(crate) fn commonest(&self) -> impl Iterator<Item = QuotedError<'_>> {
        self.0.keys().filter_map(|subject| self.commonest_of(subject))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_that_differ_in_numbers_are_counted_together_in_any_order() {
        let texts = ["no key 7", "timeout", "no key 12", "timeout", "no key\n3"];
        let [mut forward, mut backward] = [ErrorCounts::default(), ErrorCounts::default()];
        texts.iter().for_each(|text| forward.add(QuotedError { subject: "get", text, count: 1 }));
        texts.iter().rev().for_each(|text| backward.add(QuotedError { subject: "get", text, count: 1 }));
        assert_eq!(forward, backward);
        let commonest = forward.commonest_of("get").unwrap();
        assert_eq!((commonest.text, commonest.count), ("no key 12", 3));
    }
}
