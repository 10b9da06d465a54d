//! Formats a one-line headline for each distinct failure.

use stormglass_sim::process::Exit;

use crate::outcome::{
    ErrorOrigin, Failure, FailureSignature, RunResult, StoryKind, Verdict, Violation, ViolationKind,
};
use crate::support::printable;
use crate::support::value_text::{cut, without_runs};

/// The maximum number of characters of a headline.
const MAX_LENGTH: usize = 240;

/// The number of lines of a check that a headline shows.
const SHOWN_LINES: usize = 3;

/// Says in one line what went wrong in one failure of a run.
pub fn title(failure: &Failure, outcome: &RunResult) -> String {
    let of_claim = || {
        witness_as_headline(&failure.violation, outcome.profile)
            .map_or_else(|| of_check(failure.verdict, &failure.violation), str::to_owned)
    };
    let text = match &failure.identity {
        FailureSignature::Exit { role, code, .. } if failure.output_is_message() => {
            // The last lines are the most likely to say what is wrong.
            let lines = &failure.details.output;
            let shown = lines[lines.len().saturating_sub(SHOWN_LINES)..].join("; ");
            ended(role, Exit::Code(*code), &ErrorOrigin::of(shown))
        }
        FailureSignature::Exit { role, code, origin } => ended(role, Exit::Code(*code), origin),
        FailureSignature::Signal { role, signal, origin } => ended(role, Exit::Signal(*signal), origin),
        FailureSignature::Test { role, name, assertion: None, .. } => format!("{role}: {name} failed"),
        FailureSignature::Test { role, name, assertion: Some(assertion), cause, .. } => {
            format!("{role}: {name} failed: {assertion}{}{}", frames(cause), details(cause))
        }
        FailureSignature::Sanitizer { role, detector, origin } => {
            format!("{role}: {detector}: {}{}", origin.message.as_deref().unwrap_or_default(), frames(origin))
        }
        FailureSignature::Unexplained { role } => {
            format!("{role}: the test runner has a failure that its output does not name")
        }
        FailureSignature::Assertion { message } => format!("assertion failed: {message}"),
        FailureSignature::NotInitialized => "a node did not answer `init`".to_owned(),
        FailureSignature::Anomaly { class, fate } => {
            format!("the history has the anomaly {class}{}", of_fate(*fate))
        }
        FailureSignature::History { symptom, fate } => {
            format!("{}: {}{}", of_claim(), symptom.sentence(), of_fate(*fate))
        }
        FailureSignature::Stall { operation: Some(_), .. } => {
            format!("{}: {}", of_claim(), failing_operation(failure).unwrap_or_default())
        }
        FailureSignature::Stall { role, error, last_line, .. } => {
            let mut text = of_claim();
            if failure.violation.kind() == ViolationKind::Converges {
                text += &format!(": {role} is stuck");
            }
            text.extend(error.iter().chain(last_line).map(|error| format!(", after: {error}")));
            text
        }
        FailureSignature::Check { .. } | FailureSignature::Rule { .. } => of_claim(),
    };
    let line = failure.details.output.last().filter(|_| !failure.output_is_message());
    let text = text + &line.map(|line| format!(", with the output `{line}`")).unwrap_or_default();
    let child = failure.details.child.iter().map(|child| format!(", after `{child}`"));
    let text = text + &child.collect::<String>();
    printable(&cut(&without_runs(&text), MAX_LENGTH)).replace('\n', " ")
}

/// Names the operation and the error that have caused a stall, if there are any.
pub(super) fn failing_operation(failure: &Failure) -> Option<String> {
    let FailureSignature::Stall { operation, error, .. } = &failure.identity else { return None };
    Some(format!("{} keeps failing: {}", operation.as_ref()?, error.as_ref()?))
}

/// Names the node and the error to which a stall of a Rust test is put down. The witness of a story file quotes these.
pub(super) fn repeated_error(failure: &Failure, profile: StoryKind) -> Option<String> {
    let FailureSignature::Stall { role, operation: None, error: Some(error), .. } = &failure.identity else {
        return None;
    };
    let is_timeout = matches!(failure.violation.kind(), ViolationKind::Converges | ViolationKind::Limit);
    (is_timeout && profile == StoryKind::Linked).then(|| format!("{role} keeps logging: {error}"))
}

/// Returns the titles of all failures of a run.
pub fn titles(outcome: &RunResult) -> String {
    outcome.failures.iter().map(|failure| title(failure, outcome)).collect::<Vec<_>>().join("; ")
}

fn ended(role: &str, exit: Exit, origin: &ErrorOrigin) -> String {
    let message: String =
        origin.message.iter().chain(&origin.last_line).map(|line| format!(": {line}")).collect();
    format!("{role} ended with {exit}{}{message}{}", frames(origin), details(origin))
}

fn frames(origin: &ErrorOrigin) -> String {
    if origin.frames.is_empty() { String::new() } else { format!(" in {}", origin.frames.join(" < ")) }
}

fn details(origin: &ErrorOrigin) -> String {
    let statement = origin.statement.iter().map(|statement| format!(" at `{statement}`"));
    statement.chain(origin.context.iter().map(|context| format!(" ({context})"))).collect()
}

/// Returns the headline for a failed check. A claim states what was expected, so it gets a prefix like `violated:`.
fn of_check(verdict: Verdict, violation: &Violation) -> String {
    use ViolationKind::*;
    let Violation { oracle, claim, witness, place, .. } = violation;
    match violation.kind() {
        // The witness says why the run has tested nothing.
        Untested if verdict == Verdict::Undecided => witness.lines().next().unwrap_or(claim).to_owned(),
        _ if verdict == Verdict::Undecided => format!("undecided ({oracle}) whether {claim}"),
        Linearizable => "the history is not linearizable".to_owned(),
        Panic => match place {
            Some(place) => format!("panic: {claim} at {place}"),
            None => format!("panic: {claim}"),
        },
        Always | Invariant | Claim => format!("violated: {claim}"),
        Unreachable => format!("reached: {claim}"),
        Converges => format!("timed out waiting until {claim}"),
        _ => format!("{oracle}: {}", witness.lines().next().unwrap_or_default()),
    }
}

/// Returns the first line of the witness if it should replace the claim as the headline. A built-in claim is not in the
/// user's words, and could be misread as what happened instead of what was expected.
pub(super) fn witness_as_headline(violation: &Violation, profile: StoryKind) -> Option<&str> {
    let is_built_in = match violation.kind() {
        ViolationKind::History => true,
        ViolationKind::Claim | ViolationKind::Untested => profile.has_built_in_claims(),
        _ => false,
    };
    violation.witness.lines().next().filter(|_| is_built_in)
}

fn of_fate(fate: Option<crate::outcome::WriteFate>) -> String {
    fate.map(|fate| format!(" ({})", fate.sentence())).unwrap_or_default()
}
