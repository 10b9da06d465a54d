//! Finds the node to blame for a stall of a Rust test: the one that has been repeating an error for the longest time.
//! A line that was already repeated before the first fault is probably harmless, and counts only if there is no other.

use stormglass_sim::activity::RepeatedLine;

use super::{Failure, FailureSignature, ViolationKind, excerpt};
use crate::support::{LogLevel, LogLine};

/// The words that mark a line without a level as an error.
const ERROR_WORDS: [&str; 5] = ["error", "fail", "cannot", "unable", "refused"];

/// A node that keeps printing or logging an error.
pub(crate) struct StuckNode {
    role: String,
    error: String,
}

impl StuckNode {
    pub(crate) fn among(lines: Vec<RepeatedLine>) -> Option<StuckNode> {
        let line =
            lines.into_iter().filter(is_error).min_by_key(|line| (line.precedes_faults, line.since))?;
        let role = line.node.trim_end_matches(|c: char| c.is_ascii_digit()).to_owned();
        Some(StuckNode { role, error: excerpt(&LogLine::parse(&line.text).message) })
    }

    /// Gives its signature to the failure of a run that has reached its limit of time or events.
    pub(crate) fn take_blame_for_limit(&self, failures: &mut [Failure]) {
        for failure in failures.iter_mut().filter(|failure| failure.violation.kind() == ViolationKind::Limit)
        {
            *failure = self.blamed_for(failure);
        }
    }

    /// Replaces the stalls that have no error of their own by one with this node's. Their ids still match.
    pub(crate) fn take_blame_for_stalls(&self, failures: Vec<Failure>) -> Vec<Failure> {
        let (explained, unexplained): (Vec<_>, Vec<_>) = failures
            .into_iter()
            .partition(|failure| matches!(failure.identity, FailureSignature::Stall { error: Some(_), .. }));
        let blamed = unexplained.first().map(|first| self.blamed_for(first).in_place_of(&unexplained));
        explained.into_iter().chain(blamed).collect()
    }

    fn blamed_for(&self, stall: &Failure) -> Failure {
        Failure::new(stall.verdict, stall.violation.clone()).stuck(&self.role, Some(self.error.clone()))
    }
}

fn is_error(line: &RepeatedLine) -> bool {
    let has_word = || ERROR_WORDS.iter().any(|word| line.text.to_ascii_lowercase().contains(word));
    line.has_high_level
        || LogLine::parse(&line.text).level.map_or_else(has_word, |level| level >= LogLevel::Warning)
}
