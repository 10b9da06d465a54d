//! Converts the findings of a world, such as panics and false assertions, to failures.

use std::collections::BTreeMap;

use stormglass_sim::{Finding, FindingKind, Tally};

use crate::outcome::{Failure, Verdict, Violation};

/// Returns the failure of a finding. `properties` are those that the world has evaluated, by name.
pub(crate) fn failure_of(finding: &Finding, properties: &BTreeMap<String, Tally>) -> Failure {
    // `oracle` is the name of the check. If `claim` is `None`, it is taken from the message.
    let (verdict, oracle, claim) = match finding.kind {
        FindingKind::Panic => (Verdict::Safety, "panic", None),
        FindingKind::Always => (Verdict::Safety, "always", None),
        FindingKind::Invariant => (Verdict::Safety, "invariant", None),
        FindingKind::Claim => (Verdict::Safety, "claim", None),
        FindingKind::Deadlock => (Verdict::Liveness, "deadlock", Some("something can still happen")),
        FindingKind::Livelock => (Verdict::Liveness, "livelock", Some("every task yields")),
        FindingKind::Limit => (Verdict::Liveness, "limit", Some("the story ends")),
        FindingKind::Refused => (Verdict::Broken, "refused", Some("the code under test is deterministic")),
    };
    let message = finding.message.trim();
    // The message of a property begins with its name: `name: detail`.
    let (head, detail) = message.split_once(": ").unwrap_or((message, message));
    let is_panic = finding.kind == FindingKind::Panic;
    let (text, place) = if is_panic { split_place(message) } else { (head, None) };
    let claim = claim.unwrap_or(text.lines().next().unwrap_or_default());
    // Leave out the head of the message if it is already the claim.
    let witness = if is_panic || claim != head { message } else { detail };
    let mut violation = Violation::new(oracle, claim, witness);
    let caller = finding.backtrace.as_deref().and_then(super::caller::caller);
    if finding.kind == FindingKind::Refused
        && let Some(caller) = &caller
    {
        violation.witness += &format!(" (called by {caller})");
    }
    violation.node = finding.node.clone();
    violation.place = place.map(str::to_owned);
    let mut failure = Failure::new(verdict, violation).with_code();
    if failure.lacks_caller() {
        let backtrace = finding.backtrace.as_deref().unwrap_or_default();
        failure.details.code = super::caller::code_of_caller(backtrace, place.unwrap_or_default());
    }
    failure.details.name = match finding.kind {
        FindingKind::Refused => message.lines().next().map(without_folders),
        // A property's name is constant, so the id keeps all of it, including numbers and any text after a colon.
        FindingKind::Always => {
            let name = properties.keys().rfind(|name| message.starts_with(*name));
            name.filter(|name| !failure.key().contains(*name)).cloned()
        }
        _ => None,
    };
    failure
}

/// Shortens each absolute path to its last part, unless it is the same on all hosts.
fn without_folders(message: &str) -> String {
    let is_of_host = |word: &str| {
        word.starts_with('/') && !["/dev/", "/proc/", "/sys/"].iter().any(|start| word.starts_with(start))
    };
    let words = message.split_inclusive([' ', '`', '"', '\'', '(']);
    words.map(|word| if is_of_host(word) { word.rsplit('/').next().unwrap_or(word) } else { word }).collect()
}

/// Splits the message of a panic, `text (src/main.rs:3:5)`, into text and place.
fn split_place(message: &str) -> (&str, Option<&str>) {
    let split = message.strip_suffix(')').and_then(|message| message.rsplit_once(" ("));
    let is_place = |(_, place): &(&str, &str)| {
        let mut numbers = place.rsplitn(3, ':').take(2);
        place.matches(':').count() >= 2 && numbers.all(|number| number.parse::<u32>().is_ok())
    };
    split.filter(is_place).map_or((message, None), |(text, place)| (text, Some(place)))
}
