//! The workloads of the generic cluster tests.

use std::time::Duration;

use stormglass_harness::checker::models::versioned_kv::{Input, Output};
use stormglass_harness::cluster::{Cluster, Feature, ListOp, OpError, StoreOp, StoreReply, Workload};
use stormglass_harness::weather::Kind;
use stormglass_harness::{Stage, Weather};

use super::versions;

/// The client of a store.
pub trait Clerk: 'static {
    /// The operations that it has besides get and put.
    const FEATURES: &[Feature];

    /// Performs an operation. It is refused if the client library says that it was not executed.
    fn call(&mut self, op: StoreOp) -> impl Future<Output = Result<StoreReply, OpError>>;

    /// Performs an operation with versions.
    fn call_versioned(&mut self, op: Input) -> impl Future<Output = Result<Output, OpError>>;
}

/// A client that opens a new clerk for each operation, as a command line does.
pub struct Transient<F>(pub F);

impl<C: Clerk, F: Fn() -> C + 'static> Clerk for Transient<F> {
    const FEATURES: &[Feature] = C::FEATURES;

    async fn call(&mut self, op: StoreOp) -> Result<StoreReply, OpError> {
        self.0().call(op).await
    }

    async fn call_versioned(&mut self, op: Input) -> Result<Output, OpError> {
        self.0().call_versioned(op).await
    }
}

#[derive(Debug)]
enum Operations {
    Store,
    List,
    Versions,
}

/// Draws the client library's timeout for an operation, if any. A test with a timeout must not have the fault `links`: the
/// library may report a request as not executed while a duplicate of it is still in flight.
pub fn client_timeout(stage: &Stage) -> Option<Duration> {
    stage.setting("client timeout", [None, None, Some(Duration::from_millis(700))])
}

/// Returns the default faults, without `links` if this run has a [`client_timeout`].
pub fn default_weather(stage: &Stage) -> Weather {
    client_timeout(stage).map_or(Weather::default(), |_| Weather::default().without(Kind::Links))
}

/// Draws a workload and runs the test. `open(server)` creates a client that asks `server` first.
pub async fn run<C: Clerk>(stage: &Stage, cluster: Cluster, open: impl Fn(u64) -> C + 'static) {
    let (cluster, connect) = (cluster.keep_sessions(), async move |first| Ok(open(first)));
    match stage
        .setting("workload", [Operations::Store, Operations::List, Operations::List, Operations::Versions])
    {
        Operations::Store => cluster.run_with(Workload::store(C::FEATURES.to_vec()), connect, C::call).await,
        Operations::List => {
            let call = async |clerk: &mut C, op| Ok(elements(clerk.call(on_text(op)).await?));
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
