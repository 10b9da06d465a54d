//! Conversion of recorded histories into the checker's form, for the `spec` of each system.

use std::collections::BTreeMap;
use std::time::Duration;

use stormglass_checker::{self as checker, Budget, Model, Returned, Verdict};

use crate::probe::{Operation, nanos};

/// Converts a history to the inputs and outputs of a checker's model. Clients are numbered in the order of
/// appearance.
///
/// An operation is left out if `input` or `output` returns `None`: because it belongs to another model, or
/// because its outcome says that it certainly had no effect. An operation that never returned stays open.
pub fn checkable<'a, Op: 'a, Outcome: 'a, I, O>(
    history: impl IntoIterator<Item = &'a Operation<Op, Outcome>>,
    input: impl Fn(&Op) -> Option<I>,
    output: impl Fn(&Op, &Outcome) -> Option<O>,
) -> Vec<checker::Operation<I, O>> {
    let mut clients = BTreeMap::new();
    let convert = |operation: &Operation<Op, Outcome>| {
        let next = clients.len() as u64;
        let client = *clients.entry(operation.client).or_insert(next);
        let returned = match &operation.ret {
            Some((at, outcome)) => Some(Returned { at: nanos(*at), output: output(&operation.op, outcome)? }),
            None => None,
        };
        let (input, call) = (input(&operation.op)?, nanos(operation.call));
        Some(checker::Operation { client, input, call, returned })
    };
    history.into_iter().filter_map(convert).collect()
}

/// Checks `converted`, which is made of `history`. The verdict names operations by their index in `history`, also
/// where some were left out.
pub fn check<M: Model, Op, Outcome>(
    model: &M,
    history: &[Operation<Op, Outcome>],
    converted: &[checker::Operation<M::Input, M::Output>],
    budget: Budget,
) -> Verdict {
    let mut verdict = checker::check(model, converted, budget);
    // Every call has a time of its own, and the history is in their order.
    let index = |place: usize| history.partition_point(|done| nanos(done.call) < converted[place].call);
    match &mut verdict {
        Verdict::NotLinearizable(found) => {
            let places = found.operations.iter_mut().chain(&mut found.explained).chain(&mut found.candidates);
            places.chain([&mut found.culprit]).for_each(|place| *place = index(*place));
        }
        Verdict::Linearizable { witness } => witness.iter_mut().for_each(|place| *place = index(*place)),
        Verdict::Undecided { .. } => {}
    }
    verdict
}

/// Describes an operation, and its result if there is one, with the words of a checker's model. `convert`
/// converts a history for that model; `None` if it leaves this operation out.
pub fn describe<M: Model, Op: Clone, Outcome: Clone>(
    model: &M,
    convert: impl Fn(&[Operation<Op, Outcome>]) -> Vec<checker::Operation<M::Input, M::Output>>,
    op: &Op,
    outcome: Option<&Outcome>,
) -> Option<String> {
    let ret = outcome.map(|outcome| (Duration::from_nanos(1), outcome.clone()));
    let converted = convert(&[Operation { client: 0, op: op.clone(), call: Duration::ZERO, ret }]);
    converted.first().map(|done| model.describe(&done.input, done.output()).to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_are_numbered_and_operations_without_effect_left_out() {
        let operation = |client, op: &'static str, outcome: Option<&'static str>| Operation {
            client,
            op,
            call: Duration::from_nanos(1),
            ret: outcome.map(|outcome| (Duration::from_nanos(2), outcome)),
        };
        let history = [
            operation(70, "read", Some("refused")),
            operation(90, "read", Some("a")),
            operation(70, "write", None),
            operation(80, "scan", Some("a")),
        ];
        let converted = checkable(
            &history,
            |op| (*op != "scan").then_some(*op),
            |_, outcome| (*outcome != "refused").then_some(*outcome),
        );
        let converted: Vec<_> =
            converted.iter().map(|done| (done.client, done.input, done.output().copied())).collect();
        assert_eq!(converted, [(1, "read", Some("a")), (0, "write", None)]);
    }
}
