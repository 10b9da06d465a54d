//! Shorthands with which a user's story records the gets and puts of a key/value store in its history.

use std::any::type_name;
use std::hash::BuildHasher;
use std::mem::discriminant;

use rustc_hash::FxBuildHasher;
use stormglass_checker::models::kv::{Input, Kv, Output};
use stormglass_sim::node;

use crate::story::history::History;

/// What a client returns for a put or a delete: `()`, or a `Result`, whose error means that the outcome is unknown.
///
/// `Ok(Err(_))`, as from a call under a timeout, is an error too. A result that is nested more deeply is refused:
/// flatten it.
pub trait WriteResult {
    /// Returns whether the store has acknowledged the operation.
    fn is_acknowledged(&self) -> bool;
}

impl WriteResult for () {
    fn is_acknowledged(&self) -> bool {
        true
    }
}

impl<T, E> WriteResult for Result<T, E> {
    fn is_acknowledged(&self) -> bool {
        // An error at the third level could not be seen, and would count as an acknowledgement.
        let result = type_name::<Result<(), ()>>().split('<').next().unwrap_or_default();
        let is_too_deep = type_name::<T>().starts_with(&format!("{result}<{result}<"));
        assert!(
            !is_too_deep,
            "a write returned three nested results; flatten them, as with `result.flatten()`"
        );
        self.as_ref().is_ok_and(|reply| !is_err(reply))
    }
}

/// Returns whether a value of any type is the `Err` of a `Result`.
///
/// A write may return any reply, so `T` can have no bound, and stable Rust cannot specialize for `Result`.
/// Discriminants of different types can only be compared by their hashes.
fn is_err<T>(value: &T) -> bool {
    let path = |name: &'static str| name.split('<').next();
    path(type_name::<T>()) == path(type_name::<Result<(), ()>>())
        && FxBuildHasher.hash_one(discriminant(value))
            == FxBuildHasher.hash_one(discriminant(&Err::<(), ()>(())))
}

/// What a client returns for a get: an optional text, or a `Result` with one, whose error means that nothing was read.
pub trait ReadResult {
    /// Returns the answer of the store, if there was one.
    fn output(&self) -> Option<Output>;
}

impl<T: AsRef<str>> ReadResult for Option<T> {
    fn output(&self) -> Option<Output> {
        Some(Output::value(self.as_ref().map(AsRef::as_ref)))
    }
}

impl<T: ReadResult, E> ReadResult for Result<T, E> {
    fn output(&self) -> Option<Output> {
        self.as_ref().ok()?.output()
    }
}

/// Each of these methods awaits an operation, records it under the running node's name, and returns its result.
/// Concurrent tasks of one node must use [`record`](History::record) instead, each with its own client name.
impl History<Kv> {
    /// Records a put: `history.put("x", "1", client.put("x", "1")).await`.
    pub async fn put<R: WriteResult>(&self, key: &str, value: &str, operation: impl Future<Output = R>) -> R {
        self.record_for_node(Input::put(key, value), operation, done).await
    }

    /// Records a delete.
    pub async fn delete<R: WriteResult>(&self, key: &str, operation: impl Future<Output = R>) -> R {
        self.record_for_node(Input::delete(key), operation, done).await
    }

    /// Records a get: `history.get("x", client.get("x")).await`.
    pub async fn get<R: ReadResult>(&self, key: &str, operation: impl Future<Output = R>) -> R {
        self.record_for_node(Input::get(key), operation, R::output).await
    }

    async fn record_for_node<R>(
        &self,
        input: Input,
        operation: impl Future<Output = R>,
        output: fn(&R) -> Option<Output>,
    ) -> R {
        let call = self.call(&node::name(), input);
        let result = operation.await;
        if let Some(output) = output(&result) {
            self.returned(call, output);
        }
        result
    }
}

fn done(result: &impl WriteResult) -> Option<Output> {
    result.is_acknowledged().then_some(Output::Done)
}
