//! Operations that an event log records as failed. No check includes them, but they may explain a violation.

use super::Options;
use super::events::{self, Context, Ended, Refusal};
use super::fields::{Decoder, Lines};
use super::jsonl::OperationOf;

/// An operation that ended with `:fail`.
pub struct FailedOperation<M: Lines> {
    /// The operation, as if its outcome were unknown.
    pub operation: OperationOf<M>,
    /// The line that records the failure.
    pub line: u64,
    /// The event's error, as the file has it.
    pub error: Option<String>,
    /// Whether the failure is an ordinary answer, such as that of a compare-and-set that found another value.
    pub is_refusal: bool,
    /// The time of the call as it stands in the file.
    pub(super) recorded_call: Option<u64>,
}

impl<M: Lines> FailedOperation<M> {
    /// Creates a failure whose error is not known.
    pub fn new(operation: OperationOf<M>, line: u64) -> Self {
        Self { operation, line, error: None, is_refusal: true, recorded_call: None }
    }

    /// Reads a failed operation. Returns `None` if it could have had no effect, or does not fit the model.
    pub(super) fn read(
        decoder: &Decoder<M>,
        mut ended: Ended,
        options: &Options,
        context: &mut Context,
    ) -> Option<Self> {
        if matches!(&*ended.invoke.f, "read" | "get" | "contains") {
            return None;
        }
        ended.end = None;
        let operation = events::operations(decoder, &ended, options, context).ok()?.pop()?;
        let is_refusal = match &ended.error {
            Some(error) => Refusal::of(error).is_some(),
            None => events::can_be_refused(&ended.invoke.f),
        };
        let error = ended.error.map(|error| error.to_string());
        Some(Self { operation, line: ended.ended_on, error, is_refusal, recorded_call: ended.invoke.time })
    }
}
