use store::{Reply, Request};
use stormglass::Stage;
use stormglass::cluster::{KvOp, OpError, Workload};

/// Performs one operation on one server.
async fn client(server: u64, op: KvOp) -> Result<Option<String>, OpError> {
    let request = match op {
        KvOp::Get { key } => Request::Get { key },
        KvOp::Put { key, value } => Request::Put { key, value },
    };
    match store::call(server, &request).await? {
        Reply::Done(value) => Ok(value),
        Reply::NotLeader => Err(OpError::Refused),
    }
}

#[stormglass::story]
#[ignore = "another test runs it"]
async fn clients_see_one_copy(stage: Stage) {
    let cluster = stage.cluster().processes("n", 3, store::serve);
    cluster.run(Workload::kv(), client).await;
}

use stormglass::cluster::Invariant;

#[stormglass::story]
#[ignore = "another test runs it"]
async fn servers_apply_one_log(stage: Stage) {
    let same_entries = Invariant::one(r"applies entry (?<index>\d+): (?<entry>.*)", "entry").per(["index"]);
    let cluster = stage.cluster().processes("n", 3, store::serve).invariant(same_entries);
    let cluster = cluster.clients(stage.setting("clients", [3, 6]));
    cluster.run(Workload::kv(), client).await;
}
