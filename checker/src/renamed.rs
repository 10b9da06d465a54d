//! Old names of public items.

use crate::history::Operation;
use crate::model::Model;
use crate::verdict::{Budget, CheckResult, Counterexample};
use crate::{Checker, Clock, Paths};

/// A checker of many histories.
#[deprecated(since = "0.2.0", note = "renamed to `Checker`")]
pub type Judge<M> = Checker<M>;

/// Checks a history, and also returns which algorithm decided.
#[deprecated(since = "0.2.0", note = "renamed to `check_detailed`")]
pub fn judge<M: Model>(model: &M, history: &[Operation<M::Input, M::Output>], budget: Budget) -> CheckResult {
    crate::check_detailed(model, history, budget)
}

/// Like `check_detailed`, with the given algorithms.
#[doc(hidden)]
#[deprecated(since = "0.2.0", note = "renamed to `check_by`")]
pub fn judge_by<M: Model>(
    model: &M,
    history: &[Operation<M::Input, M::Output>],
    budget: Budget,
    paths: Paths,
) -> CheckResult {
    crate::check_by(model, history, budget, paths)
}

/// Like `check_detailed`, with the keys spread over threads.
#[deprecated(since = "0.2.0", note = "renamed to `check_parallel`")]
pub fn judge_on<M>(
    cores: usize,
    model: &M,
    history: &[Operation<M::Input, M::Output>],
    budget: Budget,
) -> CheckResult
where
    M: Model<Input: Sync, Output: Sync> + Sync,
{
    crate::check_parallel(cores, model, history, budget)
}

/// Explains a counterexample.
#[deprecated(since = "0.2.0", note = "renamed to `explain`")]
pub fn tell<M: Model>(
    model: &M,
    history: &[Operation<M::Input, M::Output>],
    counterexample: &Counterexample,
    clock: Clock,
) -> String {
    crate::explain(model, history, counterexample, clock)
}
