//! Converts recorded operations to histories for the checker.
//!
//! A key belongs to one of three models, by the writes that it gets: versioned puts, other writes, or both.
//! The checker has faster methods for the first two. It takes keys one by one, so scans are in no history;
//! property R7 covers them.

use std::collections::BTreeSet;

use stormglass_base::history::{self, checkable};
use stormglass_base::probe::Operation;
use stormglass_checker as checker;
use stormglass_checker::models::{kv, versioned_kv};

use super::mixed::{self, Either, Mixed};
use super::{Op, Outcome, Probe};
use crate::message::{Answer, Versioned};
use crate::protocol::PutError;

pub use stormglass_checker::{Budget, Verdict};

/// An operation on a key that has no versioned puts.
pub type Classic = checker::Operation<kv::Input, kv::Output>;

/// An operation on a key whose writes are all versioned puts.
pub type Versions = checker::Operation<versioned_kv::Input, versioned_kv::Output>;

/// Checks whether the clients' history is linearizable.
pub fn linearizable(probe: &Probe, budget: Budget) -> Verdict {
    let history = probe.history();
    let mut verdict = history::check(&kv::Kv::default(), &history, &classic(&history), budget);
    let (versions, mixed) = (versions(&history), mixed(&history));
    if !verdict.is_violation() && !versions.is_empty() {
        verdict = worse(verdict, history::check(&versioned_kv::VersionedKv, &history, &versions, budget));
    }
    if !verdict.is_violation() && !mixed.is_empty() {
        verdict = worse(verdict, history::check(&Mixed, &history, &mixed, budget));
    }
    verdict
}

/// Returns the verdict on two sets of keys. One that is undecided hides no violation in the other.
fn worse(first: Verdict, second: Verdict) -> Verdict {
    if first.is_linearizable() || second.is_violation() { second } else { first }
}

/// Returns the operations on keys without versioned puts. Clerks become clients, numbered in the order of
/// their first operation. Writes that were not executed are left out; those with an unknown outcome stay
/// open.
pub fn classic(history: &[Operation<Op, Outcome>]) -> Vec<Classic> {
    let (versioned, _) = written_keys(history);
    checkable(history, |op| classic_input(op).filter(|_| !versioned.contains(op.key())), classic_output)
}

/// Returns the operations on keys whose writes are all versioned puts, converted like those of [`classic`].
/// A key with both kinds of writes is in neither history; only [`linearizable`] checks it.
pub fn versions(history: &[Operation<Op, Outcome>]) -> Vec<Versions> {
    let (versioned, other) = written_keys(history);
    let belongs = |op: &Op| versioned.contains(op.key()) && !other.contains(op.key());
    checkable(history, |op| versioned_input(op).filter(|_| belongs(op)), versioned_output)
}

/// Returns the operations on keys with both kinds of writes.
fn mixed(history: &[Operation<Op, Outcome>]) -> Vec<checker::Operation<mixed::Input, mixed::Output>> {
    let (versioned, other) = written_keys(history);
    let input = |op: &Op| {
        let input = versioned_input(op).map(Either::Versioned);
        let input = input.or_else(|| classic_input(op).map(Either::Classic));
        input.filter(|_| versioned.contains(op.key()) && other.contains(op.key()))
    };
    checkable(history, input, |op, outcome| match op {
        Op::Get { .. } | Op::PutAt { .. } => versioned_output(op, outcome).map(Either::Versioned),
        _ => classic_output(op, outcome).map(Either::Classic),
    })
}

fn classic_input(op: &Op) -> Option<kv::Input> {
    match op {
        Op::Get { key } => Some(kv::Input::get(key)),
        Op::Put { key, value } => Some(kv::Input::put(key, value)),
        Op::Append { key, value } => Some(kv::Input::append(key, value)),
        Op::Cas { key, from, value } => Some(kv::Input::cas(key, from.as_deref(), value)),
        Op::PutAt { .. } => None,
    }
}

fn classic_output(op: &Op, outcome: &Outcome) -> Option<kv::Output> {
    match (op, outcome) {
        (_, Outcome::NotDone) => None,
        (_, Outcome::Found(found)) => {
            Some(kv::Output::Value(found.as_ref().map(|found| text(&*found.value))))
        }
        (Op::Cas { .. }, outcome) => Some(kv::Output::Swapped(*outcome == Outcome::Written(Answer::Done))),
        _ => Some(kv::Output::Done),
    }
}

fn versioned_input(op: &Op) -> Option<versioned_kv::Input> {
    match op {
        Op::Get { key } => Some(versioned_kv::Input::Get { key: text(key) }),
        Op::PutAt { key, value, version } => {
            Some(versioned_kv::Input::Put { key: text(key), value: text(value), version: *version })
        }
        Op::Put { .. } | Op::Append { .. } | Op::Cas { .. } => None,
    }
}

fn versioned_output(_: &Op, outcome: &Outcome) -> Option<versioned_kv::Output> {
    match outcome {
        Outcome::NotDone | Outcome::PutAt(Err(PutError::NotDone)) => None,
        Outcome::Found(Some(Versioned { value, version })) => {
            Some(versioned_kv::Output::Value { value: text(&**value), version: *version })
        }
        Outcome::Found(None) | Outcome::PutAt(Err(PutError::NoKey)) => Some(versioned_kv::Output::NoKey),
        Outcome::PutAt(Err(PutError::Version)) => Some(versioned_kv::Output::Version),
        Outcome::PutAt(Err(_)) => Some(versioned_kv::Output::Maybe),
        _ => Some(versioned_kv::Output::Ok),
    }
}

/// Describes an operation, and its result if there is one.
pub(super) fn describe(op: &Op, outcome: Option<&Outcome>) -> String {
    let unversioned = history::describe(&kv::Kv::default(), classic, op, outcome);
    let versioned = || history::describe(&versioned_kv::VersionedKv, versions, op, outcome);
    unversioned.or_else(versioned).unwrap_or_else(|| format!("{} was not executed", describe(op, None)))
}

/// Returns the keys that have versioned puts, and those that have other writes.
fn written_keys(history: &[Operation<Op, Outcome>]) -> (BTreeSet<&str>, BTreeSet<&str>) {
    let keys = |is_chosen: fn(&Op) -> bool| {
        history.iter().map(|operation| &operation.op).filter(|op| is_chosen(op)).map(Op::key).collect()
    };
    (keys(|op| matches!(op, Op::PutAt { .. })), keys(|op| !matches!(op, Op::PutAt { .. } | Op::Get { .. })))
}

fn text(text: impl AsRef<str>) -> stormglass_checker::models::Text {
    text.as_ref().into()
}
