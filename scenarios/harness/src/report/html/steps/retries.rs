//! Finds the requests that a client sent again although they had arrived. A report shows them, since a server may have
//! executed one operation twice.

use super::{ParsedRun, ReportStep, StepKind, values};
use crate::report::html::words::time;
use crate::report::html::{Span, TracedMessage};

/// The score of the steps that show a retry: above that of the operations that contradict each other.
const SCORE: f64 = 20.0;

/// Finds the latest retried request that contains one of the values in the witness. Adds a remark to both
/// attempts, and raises their scores and those of the disk writes that followed them.
pub(super) fn raise(run: &ParsedRun<'_>, steps: &mut [ReportStep], witness_values: &[&str]) {
    let is_about_value = |span: &&Span| {
        span.is_operation() && values(&span.text).iter().any(|value| witness_values.contains(value))
    };
    let mut operations = run.spans.iter().rev().filter(is_about_value);
    let Some(RetriedCall { first, last, value }) =
        operations.find_map(|span| find_retry(run, steps, span, witness_values))
    else {
        return;
    };
    let earlier = time(run.trace.events[steps[first].first].at);
    let retry = format!("a retry, although the attempt at {earlier} had arrived");
    for (index, remark) in [(first, "the client will send it again"), (last, &retry)] {
        let text = &mut steps[index].text;
        // The remarks of a step follow a colon. A colon inside the quoted request does not count.
        let has_remarks = text.rsplit('"').next().is_some_and(|rest| rest.contains(": "));
        text.extend([if has_remarks { "; " } else { ": " }, remark]);
        let request = &run.messages.all[steps[index].messages[0]];
        steps[index].score += SCORE;
        let is_its_write = |step: &&mut ReportStep| {
            step.kind == StepKind::Disk
                && step.node == request.to
                && request.arrived.is_some_and(|arrived| step.first > arrived)
                && values(&step.text).contains(value)
        };
        if let Some(write) = steps.iter_mut().find(is_its_write) {
            write.score += SCORE / 2.0;
        }
    }
}

/// Two steps with the same request, by index, and the value of the witness in it.
struct RetriedCall<'a> {
    first: usize,
    last: usize,
    value: &'a str,
}

/// Finds in an operation a request that has arrived twice, unless the server had turned it down the first time.
fn find_retry<'a>(
    run: &ParsedRun<'_>,
    steps: &[ReportStep],
    span: &Span,
    witness_values: &[&'a str],
) -> Option<RetriedCall<'a>> {
    let begin = steps.partition_point(|step| step.first < span.first);
    let end = steps.partition_point(|step| step.first <= span.last.unwrap_or(usize::MAX));
    let request_of = |step: usize| &run.messages.all[steps[step].messages[0]];
    let payload = |message: &TracedMessage| run.trace.detail(message.sent).payload;
    let answer_payload = |request: &TracedMessage| run.messages.answer_to(request).map(payload);
    let value_in = |step| {
        let payload = payload(request_of(step));
        witness_values.iter().copied().find(|value| values(&payload).contains(value))
    };
    let is_request = |step: &ReportStep| step.kind == StepKind::Message && step.node == span.node;
    let attempts: Vec<_> =
        (begin..end).filter(|&step| is_request(&steps[step]) && value_in(step).is_some()).collect();
    let last = *attempts.iter().rfind(|step| request_of(**step).arrived.is_some())?;
    let retry = request_of(last);
    for pair in attempts.windows(2).filter(|pair| pair[0] < last) {
        let (request, next) = (request_of(pair[0]), request_of(pair[1]));
        let is_same_request = request.kind == retry.kind && payload(request) == payload(retry);
        // An attempt may have taken effect if the client retried before any answer, or got the same answer both times.
        let answered = run.messages.answer_to(request).and_then(|answer| answer.arrived);
        let may_have_effect = answered.is_none_or(|event| event > next.sent)
            || answer_payload(request) == answer_payload(retry);
        if request.arrived.is_some() && is_same_request && may_have_effect {
            return Some(RetriedCall { first: pair[0], last, value: value_in(last)? });
        }
    }
    None
}
