//! Converts recorded operations to histories for the checker.

use std::collections::BTreeSet;

use stormglass_base::history::{self, checkable};
use stormglass_base::probe::Operation;
use stormglass_checker as checker;
use stormglass_checker::models::kv::{self, Kv};
use stormglass_checker::models::versioned_kv::{self, VersionedKv};

use super::{Op, Outcome, Probe};
use crate::protocol::PutError;

pub use stormglass_checker::{Budget, Verdict};

type Recorded = Operation<Op, Outcome>;

/// Checks whether the clients' history is linearizable, whichever shards moved meanwhile.
pub fn linearizable(probe: &Probe, budget: Budget) -> Verdict {
    let history = probe.history();
    let unversioned_keys: BTreeSet<&str> =
        history.iter().filter(|done| is_unversioned_write(&done.op)).map(|done| key(&done.op)).collect();
    let (unversioned_part, versioned_part): (Vec<&Recorded>, Vec<&Recorded>) =
        history.iter().partition(|done| unversioned_keys.contains(key(&done.op)));
    let first = history::check(&Kv::default(), &history, &unversioned(unversioned_part), budget);
    if !first.is_linearizable() {
        return first;
    }
    history::check(&VersionedKv, &history, &versioned(versioned_part), budget)
}

/// Converts a history of gets and versioned puts. Clerks become clients, numbered in the order of their first operation.
/// Writes that were not executed are left out.
pub fn versioned<'a>(
    history: impl IntoIterator<Item = &'a Recorded>,
) -> Vec<checker::Operation<versioned_kv::Input, versioned_kv::Output>> {
    checkable(history, |op| Some(versioned_input(op)), |_, outcome| executed(outcome).map(versioned_output))
}

/// Converts a history without versioned puts, like [`versioned`].
pub fn unversioned<'a>(
    history: impl IntoIterator<Item = &'a Recorded>,
) -> Vec<checker::Operation<kv::Input, kv::Output>> {
    checkable(history, |op| Some(kv_input(op)), |_, outcome| executed(outcome).map(kv_output))
}

/// Describes an operation, and its result if there is one.
pub(super) fn describe(op: &Op, outcome: Option<&Outcome>) -> String {
    let described = if is_unversioned_write(op) {
        history::describe(&Kv::default(), |history| unversioned(history), op, outcome)
    } else {
        history::describe(&VersionedKv, |history| versioned(history), op, outcome)
    };
    described.unwrap_or_else(|| format!("{} was not executed", describe(op, None)))
}

/// Returns whether the operation writes without a version.
fn is_unversioned_write(op: &Op) -> bool {
    matches!(op, Op::Set { .. } | Op::Append { .. } | Op::Cas { .. })
}

fn key(op: &Op) -> &str {
    match op {
        Op::Get { key }
        | Op::Put { key, .. }
        | Op::Set { key, .. }
        | Op::Append { key, .. }
        | Op::Cas { key, .. } => key,
    }
}

/// Returns the outcome unless it says that the operation was not executed.
fn executed(outcome: &Outcome) -> Option<&Outcome> {
    let is_refused =
        matches!(outcome, Outcome::NotDone | Outcome::Put(Err(PutError::Full | PutError::NotDone)));
    Some(outcome).filter(|_| !is_refused)
}

fn kv_input(op: &Op) -> kv::Input {
    match op {
        Op::Get { key } => kv::Input::get(key),
        Op::Set { key, value } => kv::Input::put(key, value),
        Op::Append { key, value } => kv::Input::append(key, value),
        Op::Cas { key, from, value } => kv::Input::Cas {
            key: key.as_str().into(),
            from: from.as_deref().map(Into::into),
            value: value.as_str().into(),
        },
        Op::Put { key, .. } => {
            unreachable!("`{key}` has versioned puts and other writes, for which the checker has no model")
        }
    }
}

fn kv_output(outcome: &Outcome) -> kv::Output {
    match outcome {
        Outcome::Found(found) => kv::Output::value(found.as_ref().map(|found| found.value.as_str())),
        Outcome::Swapped(done) => kv::Output::Swapped(*done),
        Outcome::Put(_) | Outcome::Done | Outcome::NotDone => kv::Output::Done,
    }
}

fn versioned_input(op: &Op) -> versioned_kv::Input {
    use versioned_kv::Input;
    match op {
        Op::Get { key } => Input::Get { key: key.as_str().into() },
        Op::Put { key, value, version } => {
            Input::Put { key: key.as_str().into(), value: value.as_str().into(), version: *version }
        }
        Op::Set { key, .. } | Op::Append { key, .. } | Op::Cas { key, .. } => {
            unreachable!("`{key}` has versioned puts and other writes, for which the checker has no model")
        }
    }
}

fn versioned_output(outcome: &Outcome) -> versioned_kv::Output {
    use versioned_kv::Output;
    match outcome {
        Outcome::Found(None) => Output::NoKey,
        Outcome::Found(Some(found)) => {
            Output::Value { value: found.value.as_str().into(), version: found.version }
        }
        Outcome::Put(Ok(())) | Outcome::Done | Outcome::Swapped(_) | Outcome::NotDone => Output::Ok,
        Outcome::Put(Err(PutError::Version)) => Output::Version,
        Outcome::Put(Err(PutError::NoKey)) => Output::NoKey,
        // `Unknown` is never recorded, and the other errors are left out.
        Outcome::Put(Err(_)) => Output::Maybe,
    }
}
