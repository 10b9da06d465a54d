//! The workloads of the generic cluster tests.

use std::time::Duration;

use stormglass_harness::Stage;
use stormglass_harness::checker::models::versioned_kv::{Input, Output};
use stormglass_harness::cluster::{Cluster, Feature, ListOp, OpError, StoreOp, StoreReply, Workload};

use super::{Faults, Settings, versions};

/// The client of a store.
pub trait Clerk: 'static {
    /// The operations that it has besides get and put.
    const FEATURES: &[Feature];

    /// Performs an operation. It is refused if the client library says that it was not executed.
    fn call(&mut self, op: StoreOp) -> impl Future<Output = Result<StoreReply, OpError>>;

    /// Performs an operation with versions.
    fn call_versioned(&mut self, op: Input) -> impl Future<Output = Result<Output, OpError>>;
}

#[derive(Debug)]
enum Operations {
    Store,
    List,
    Versions,
}

/// Draws a workload and runs the test. `open(server, timeout)` creates a client that asks `server` first, and gives up an
/// operation after `timeout`.
pub async fn run<C: Clerk>(
    stage: &Stage,
    settings: &Settings,
    cluster: Cluster,
    open: impl Fn(u64, Option<Duration>) -> C + 'static,
) {
    let timeout = stage.setting("client timeout", [None, None, Some(Duration::from_millis(700))]);
    let (cluster, connect) =
        (settings.surround(stage, cluster).keep_sessions(), async move |first| Ok(open(first, timeout)));
    // A copy of a request may still be executed after its client has given up on a refusal.
    let has_copies = settings.faults == Faults::Links && timeout.is_some();
    let call = async move |clerk: &mut C, op| match clerk.call(op).await {
        Err(OpError::Refused) if has_copies => Err(OpError::Unknown),
        result => result,
    };
    match stage
        .setting("workload", [Operations::Store, Operations::List, Operations::List, Operations::Versions])
    {
        Operations::Store => cluster.run_with(Workload::store(C::FEATURES.to_vec()), connect, call).await,
        Operations::List => {
            let call = async move |clerk: &mut C, op| Ok(elements(call(clerk, on_text(op)).await?));
            cluster.run_with(Workload::list(), connect, call).await;
        }
        Operations::Versions => versions::run(cluster, connect).await,
    }
}

fn on_text(op: ListOp) -> StoreOp {
    match op {
        ListOp::Read => StoreOp::Get { key: "list".into() },
        ListOp::Append { element } => StoreOp::Append { key: "list".into(), value: format!("{element} ") },
    }
}

fn elements(reply: StoreReply) -> Vec<u64> {
    let StoreReply::Value(Some(text)) = reply else { return Vec::new() };
    text.split_whitespace().map(|word| word.parse().expect("only numbers are appended")).collect()
}
