//! raft-rs while members leave and join.

use stormglass::Stage;
use stormglass::cluster::{Change, KvOp, Membership, OpError, Workload};

use crate::raft_server::{Request, Server};

async fn ask(server: &Server, request: Request) -> Result<Option<String>, OpError> {
    server.call(request).await?.map_err(|_| OpError::Refused)
}

#[stormglass::story]
async fn survives_changes_of_members(stage: Stage) {
    let steps_down = stage.setting("a removed leader steps down", [true, false]);
    stage
        .cluster()
        .embedded("n", 5, async move |id| Ok(Server::start(id, steps_down)))
        .membership(Membership::default().spares(2).keep_data(), async |server, change| match change {
            Change::Leave(member) => ask(server, Request::Remove(member)).await.map(drop),
            Change::Join(member) => ask(server, Request::Add(member)).await.map(drop),
        })
        .run(Workload::kv().distinctive_values(), async |server, op| match op {
            KvOp::Get { key } => ask(server, Request::Get { key }).await,
            KvOp::Put { key, value } => ask(server, Request::Put { key, value }).await,
        })
        .await;
}
