//! Finds the requests that a client sent again although they had arrived. A report shows them, since a server may have
//! executed one operation twice.

use super::{ParsedRun, ReportStep, StepKind, values};
use crate::report::html::words::time;
use crate::report::html::{Span, SpanKind, TracedMessage};

/// The score of the steps that show a retry: above that of the operations that contradict each other.
const SCORE: f64 = 20.0;

/// Finds the latest retried request that contains one of `wanted`, the values in the witness. Adds a remark to both
/// attempts, and raises their scores and those of the disk writes that followed them.
pub(super) fn raise(run: &ParsedRun<'_>, steps: &mut [ReportStep], wanted: &[&str]) {
    let is_about_value = |span: &&Span| {
        span.what == SpanKind::Operation && values(&span.text).iter().any(|value| wanted.contains(value))
    };
    let mut operations = run.spans.iter().rev().filter(is_about_value);
    let Some(Retry { first, last, value }) = operations.find_map(|span| retry(run, steps, span, wanted))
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
            step.look == StepKind::Disk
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
struct Retry<'a> {
    first: usize,
    last: usize,
    value: &'a str,
}

/// Finds in an operation a request that has arrived twice, unless the server had turned it down the first time.
fn retry<'a>(
    run: &ParsedRun<'_>,
    steps: &[ReportStep],
    span: &Span,
    wanted: &[&'a str],
) -> Option<Retry<'a>> {
    let begin = steps.partition_point(|step| step.first < span.first);
    let end = steps.partition_point(|step| step.first <= span.last.unwrap_or(usize::MAX));
    let is_request =
        |index: &usize| steps[*index].look == StepKind::Message && steps[*index].node == span.node;
    let message = |index: usize| &run.messages.all[steps[index].messages[0]];
    let payload = |request: &TracedMessage| run.trace.detail(request.sent).payload;
    let value = |index| {
        let payload = payload(message(index));
        wanted.iter().copied().find(|value| values(&payload).contains(value))
    };
    let requests: Vec<usize> =
        (begin..end).filter(is_request).filter(|index| value(*index).is_some()).collect();
    let last = *requests.iter().rfind(|index| message(**index).arrived.is_some())?;
    let answer = |request: &TracedMessage| request.answer.map(|answer| &run.messages.all[answer]);
    // An attempt may have taken effect if the client retried before any answer, or got the same answer both times.
    let is_first_attempt = |pair: &&[usize]| {
        let (request, next) = (message(pair[0]), message(pair[1]));
        let is_late = answer(request).and_then(|answer| answer.arrived).is_none_or(|at| at > next.sent);
        pair[0] < last
            && request.arrived.is_some()
            && (is_late || answer(request).map(payload) == answer(message(last)).map(payload))
            && (request.kind, payload(request)) == (message(last).kind, payload(message(last)))
    };
    let first = requests.windows(2).find(is_first_attempt)?[0];
    Some(Retry { first, last, value: value(last)? })
}
