//! Requests that are sent by hand, past the routers, where a story needs the exact answer of one server.

use std::collections::BTreeMap;
use std::time::Duration;

use stormglass_base::rsm::Reply;
use stormglass_dynamodb::message::{Command, DescribeLoad, Effect, Execute, Load, NotServed, ReadItem};
use stormglass_sim::World;
use stormglass_sim::net::rpc::{self, Request};

use super::cluster::millis;

/// The first storage node of the first group.
pub(super) const STORAGE: &str = "storage0-1:7000";

/// The time limit for a request.
const LIMIT: Duration = millis(500);

/// Sends a request once. Returns `None` if there is no answer, or no result in it.
pub(super) async fn ask<T, R: Request<Reply = Reply<T>>>(server: &str, request: R) -> Option<T> {
    match rpc::call(server, &request, LIMIT).await {
        Ok(Reply::Done(answer)) => Some(answer),
        _ => None,
    }
}

/// Sends a command to a storage node.
pub(super) async fn execute(server: &str, command: Command) -> Option<Result<Effect, NotServed>> {
    ask(server, Execute(command)).await
}

/// Reads an item of the first storage node, and returns whether it was admitted.
pub(super) async fn read(key: &str, is_consistent: bool) -> bool {
    let request = ReadItem { key: key.to_owned(), is_consistent };
    ask(STORAGE, request).await.is_some_and(|item| item.is_ok())
}

/// Returns the load of the first storage node since the last such question.
pub(super) async fn load() -> Option<Load> {
    ask(STORAGE, DescribeLoad).await
}

/// Returns how many requests of these types were sent so far.
pub(super) fn sent<const N: usize>(world: World, kinds: [&str; N]) -> [u64; N] {
    let counted: BTreeMap<_, _> = world.counters().kinds.into_iter().collect();
    kinds.map(|kind| counted.get(kind).map_or(0, |tally| tally.messages))
}
