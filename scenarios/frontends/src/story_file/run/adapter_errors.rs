//! Quotes the adapters' error for a kind of operation that keeps failing, which is usually a mistake of the test.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::story_file::operations::{Line, Role};

/// An operation gets a note only after this many errors, because faults alone can cause a few.
const MIN_ERRORS: u64 = 10;
const MAX_SHOWN: usize = 120;

#[derive(Default)]
struct Replies {
    has_answer: bool,
    errors: u64,
    last_error: String,
}

/// The replies of the adapters, by the name of the operation.
#[derive(Default)]
pub(super) struct Errors(BTreeMap<String, Replies>);

impl Errors {
    pub(super) fn add(&mut self, operation: &Value, line: &Line) {
        let replies = self.0.entry(operation["op"].as_str().unwrap_or_default().to_owned()).or_default();
        if line.role == Role::Answer {
            replies.has_answer = true;
        } else if let Some(error) = &line.error {
            replies.errors += 1;
            replies.last_error = error.to_string().chars().take(MAX_SHOWN).collect();
        }
    }

    pub(super) fn into_notes(self) -> impl Iterator<Item = String> {
        let failing = self.0.into_iter().filter(|(_, it)| !it.has_answer && it.errors >= MIN_ERRORS);
        failing.map(|(name, it)| {
            format!(
                "while the storm lasted, no `{name}` succeeded; the last error was {}",
                without_numbers(&it.last_error)
            )
        })
    }
}

/// Replaces each word that has a digit, so that the notes of different runs are equal.
fn without_numbers(text: &str) -> String {
    let word = regex_lite::Regex::new(r"\w*\d\w*").expect("the pattern is valid");
    word.replace_all(text, "#").into_owned()
}
