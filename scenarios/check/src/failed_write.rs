//! Finds out whether an operation that is recorded as failed, although its error leaves that open, would explain a violation.

use stormglass_checker::format::edn::Value;
use stormglass_checker::format::jsonl::OperationOf;
use stormglass_checker::format::{FailedOperation, Format};
use stormglass_checker::{Model, Operation, Sort, holds};

use super::AnyModel;
use super::earlier_state::{BUDGET, MOST};
use super::objects::File;
use super::result::FileResult;

pub(super) type Failure = FailedOperation<AnyModel>;

/// A failed operation of a recording or an export, where it is a comment that the model's reader skips.
#[derive(Clone)]
pub(super) struct CommentedFailure {
    pub(super) line: u64,
    /// The fields that it would have with an unknown outcome.
    pub(super) object: Value,
}

/// The most operations that are examined of a violation without a counterexample.
const MOST_SUSPECTS: usize = 3;

/// The most characters that are shown of an error.
const ERROR_WIDTH: usize = 40;

/// Returns a remark that names a failed operation without which the replies of a violation have no explanation.
pub(super) fn hint(
    model: &AnyModel,
    imported: &File<AnyModel>,
    failures: &[Failure],
    violation: &FileResult,
) -> Option<String> {
    let history = &imported.history.operations;
    let failure = match &violation.counterexample {
        Some(found) => explaining(model, history, failures, &found.operations),
        // At a weaker level, only a reply that is wrong by itself is certain to be wrong for the same reason.
        None => (violation.named_operations().iter().rev().take(MOST_SUSPECTS))
            .find_map(|reply| explaining(model, history, failures, &[*reply])),
    }?;
    let operation = model.describe(&failure.operation.input, None);
    let error = failure.error.as_ref().map(|error| {
        let ellipsis = if error.chars().count() > ERROR_WIDTH { "…" } else { "" };
        format!(", with {error:.ERROR_WIDTH$}{ellipsis}")
    });
    let error = error.unwrap_or_default();
    let unknown = match imported.history.format {
        Format::Jsonl => "an unknown outcome",
        _ => ":info",
    };
    Some(format!(
        "{operation} could explain this, but line {} records it as failed{error}\n\
         Record an operation that may have taken effect, such as one that timed out, as {unknown}.",
        failure.line
    ))
}

/// Returns whether an error says that the answer is missing, as a timeout does, and not that the request had no effect.
fn leaves_outcome_open(error: &str) -> bool {
    const OPEN: &str = "timeout timedout etimedout deadline reset econnreset brokenpipe epipe connectionclosed \
        socketclosed wasclosed closedby closedconnection closedthe disconnect eof interrupted cancel crash lost \
        noanswer noreply noresponse indeterminate indefinite ambiguous uncertain outcomeunknown unknownoutcome";
    // The request was never sent, or the server has said that it undid it.
    const CERTAIN: &str = "refused econnrefused connecttime connecting dial lock deadlock pool conditional rollback \
        rolledback aborted";
    let words = words(error);
    let pairs = Vec::from_iter(words.windows(2).map(<[String]>::concat));
    let has =
        |list: &str| list.split(' ').any(|start| words.iter().chain(&pairs).any(|it| it.starts_with(start)));
    has(OPEN) && !has(CERTAIN)
}

/// Returns the words of a text in lower case, including those of a name such as `SocketTimeoutException`.
fn words(text: &str) -> Vec<String> {
    let mut spaced = String::new();
    for (before, letter) in std::iter::once(' ').chain(text.chars()).zip(text.chars()) {
        if before.is_lowercase() && letter.is_uppercase() {
            spaced.push(' ');
        }
        spaced.push(if letter.is_ascii_alphabetic() { letter.to_ascii_lowercase() } else { ' ' });
    }
    spaced.split_whitespace().map(str::to_owned).collect()
}

/// Returns the latest failure that is needed to explain these replies, when all other replies are forgotten.
fn explaining<'a>(
    model: &AnyModel,
    history: &[OperationOf<AnyModel>],
    failures: &'a [Failure],
    replies: &[usize],
) -> Option<&'a Failure> {
    let key = model.key(&history[*replies.first()?].input);
    let end = replies.iter().filter_map(|index| history[*index].returned_at()).max()?;
    let matters = |operation: &OperationOf<AnyModel>| {
        operation.call <= end
            && model.key(&operation.input) == key
            && !model.read_only(&operation.input, None)
    };
    // A certain failure would explain many stale reads by chance, and the advice would then hide them.
    // If the error is not known, a reply must be wrong by itself, as one with a value that nothing else has written.
    let is_suspect = |it: &&Failure| {
        matters(&it.operation) && it.error.as_deref().map_or(replies.len() == 1, leaves_outcome_open)
    };
    let mut suspects: Vec<&Failure> = failures.iter().filter(is_suspect).collect();
    if suspects.is_empty() {
        return None;
    }
    suspects.order_by_key(|it| std::cmp::Reverse(it.operation.call));
    let mut known: Vec<_> = replies.iter().map(|index| history[*index].clone()).collect();
    for (index, operation) in history.iter().enumerate().filter(|(_, operation)| matters(operation)) {
        if known.len() + suspects.len() > MOST {
            return None;
        }
        if !replies.contains(&index) {
            known.push(Operation { returned: None, ..operation.clone() });
        }
    }
    let holds_with = |count: usize| {
        let added = suspects[..count].iter().map(|it| &it.operation);
        holds(model, &known.iter().chain(added).cloned().collect::<Vec<_>>(), BUDGET)
    };
    if holds_with(0)? || !holds_with(suspects.len())? {
        return None;
    }
    let mut too_few = 0;
    let mut enough = suspects.len();
    while enough - too_few > 1 {
        let middle = too_few.midpoint(enough);
        if holds_with(middle)? { enough = middle } else { too_few = middle }
    }
    Some(suspects[enough - 1])
}
