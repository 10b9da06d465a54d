//! Chooses the few log lines that best explain a failure. A line scores higher if its level is severe, if it has
//! certain keywords, and if a passing run does not print it.

use std::collections::{BTreeMap, BTreeSet};

use super::LogEntry;
use crate::support::LogLevel;

/// The maximum number of chosen lines, and the minimum score that they need.
const MOST: usize = 6;
const LEAST_SCORE: f64 = 3.0;

/// Words in lines about a change of roles.
const ROLES: [&str; 11] = [
    "elected",
    "became leader",
    "new leader",
    "lost leader",
    "leading",
    "switch-master",
    "promoted",
    "master mode",
    "step down",
    "stepping down",
    "transition to",
];

/// Words in lines about the loss of data, or of a right such as a lease.
const LOSSES: [&str; 14] = [
    "discard",
    "expire",
    "revok",
    "truncat",
    "corrupt",
    "flushing",
    "rollback",
    "roll back",
    "not found",
    "mismatch",
    "out of range",
    "full resync",
    "invalid",
    "bad file",
];

/// Words in lines about connections. They repeat what the faults already say.
const CONNECTIONS: [&str; 7] =
    ["connect", "dial ", "timed out", "timeout", "unhealthy", "inactive", "broken pipe"];

/// The words of a message, without numbers, ids and addresses. Equal ones come from one statement of the program.
type LogTemplate<'a> = BTreeSet<&'a str>;

fn template(entry: &LogEntry) -> LogTemplate<'_> {
    let words = entry.message.split(|c: char| !c.is_alphanumeric());
    words.filter(|word| word.len() > 2 && word.chars().all(char::is_alphabetic)).collect()
}

/// The times between which the cause lies, in nanoseconds.
#[derive(Clone, Copy)]
pub(super) struct TimeWindow {
    /// Earlier lines, such as those before the first fault, belong to the startup.
    pub(super) start: u64,
    pub(super) violation: u64,
}

struct RankedLine<'a> {
    index: usize,
    template: LogTemplate<'a>,
    score: f64,
    is_about_roles: bool,
}

/// Returns the indices of the chosen entries, in order. `passing` is the log of a passing run, and may be empty.
/// It takes the best line repeatedly, and each time lowers the scores of similar lines.
pub(super) fn choose(entries: &[LogEntry], passing: &[LogEntry], window: TimeWindow) -> Vec<usize> {
    let mut candidates = candidates(entries, passing, window);
    let mut chosen = Vec::new();
    while chosen.len() < MOST {
        candidates.sort_by(|a, b| a.score.total_cmp(&b.score).then(a.index.cmp(&b.index)));
        let Some(best) = candidates.pop().filter(|best| best.score >= LEAST_SCORE) else { break };
        for other in &mut candidates {
            let shared = other.template.intersection(&best.template).count() as f64;
            other.score -= 4.0 * (shared / other.template.len().min(best.template.len()) as f64).powi(2);
            other.score -= 1.5 * f64::from(other.is_about_roles && best.is_about_roles);
        }
        chosen.push(best.index);
    }
    chosen.sort_unstable();
    chosen
}

/// Scores one line of each template: the last before the violation, or else the first after it.
fn candidates<'a>(
    entries: &'a [LogEntry],
    passing: &'a [LogEntry],
    window: TimeWindow,
) -> Vec<RankedLine<'a>> {
    let is_early = |entry: &&LogEntry| entry.at < window.start;
    let at_start: BTreeSet<LogTemplate<'_>> =
        entries.iter().chain(passing).filter(is_early).map(template).collect();
    let usual: BTreeSet<LogTemplate<'_>> =
        passing.iter().filter(|entry| !is_early(entry)).map(template).collect();
    let mut nearest: BTreeMap<LogTemplate<'_>, usize> = BTreeMap::new();
    for (index, entry) in entries.iter().enumerate() {
        if !is_early(&entry) && !entry.is_shown_elsewhere {
            let kept = nearest.entry(template(entry)).or_insert(index);
            if entry.at <= window.violation {
                *kept = index;
            }
        }
    }
    let mut candidates = Vec::new();
    for (template, index) in nearest.into_iter().filter(|(template, _)| !template.is_empty()) {
        let novelty = match (usual.contains(&template), at_start.contains(&template)) {
            (true, _) => -4.0,
            // A line that also appears at startup may be an election or a mere banner.
            (false, true) => 0.5,
            (false, false) => 3.0,
        };
        let score = novelty + content_score(&entries[index], window);
        candidates.push(RankedLine { index, template, is_about_roles: says(&entries[index], &ROLES), score });
    }
    candidates
}

pub(super) fn has_loss_keyword(entry: &LogEntry) -> bool {
    says(entry, &LOSSES)
}

/// Returns whether a line speaks of data that is given up, or is a warning about something other than a connection.
pub(super) fn may_report_loss(entry: &LogEntry) -> bool {
    has_loss_keyword(entry) || entry.level >= LogLevel::Warning && !says(entry, &CONNECTIONS)
}

/// Returns whether a word of the message begins with one of these. "expired: 0" and "not expired" say nothing.
fn says(entry: &LogEntry, words: &[&str]) -> bool {
    let message = entry.message.to_lowercase();
    let is_said = |(at, word): (usize, &str)| {
        let after = message[at + word.len()..].trim_start_matches(char::is_alphabetic);
        let before = &message[..at];
        !before.ends_with(char::is_alphabetic) && !before.ends_with("not ") && !after.starts_with(": 0")
    };
    words.iter().any(|word| message.match_indices(word).any(is_said))
}

fn content_score(entry: &LogEntry, window: TimeWindow) -> f64 {
    let says = |words: &[&str]| f64::from(says(entry, words));
    let level = match entry.level {
        LogLevel::Debug => -2.0,
        LogLevel::Info => 0.0,
        LogLevel::Warning => 1.0,
        LogLevel::Error => 2.0,
        LogLevel::Fatal => 8.0,
    };
    level + 4.0 * says(&ROLES).max(says(&LOSSES))
        - 3.0 * says(&CONNECTIONS)
        - f64::from(entry.at > window.violation)
}
