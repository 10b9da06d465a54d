//! Tests that the text of a failure shows the protocol and the user's errors, and not the harness.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use stormglass::cluster::{KvOp, Workload};
use stormglass::sim::net::rpc;
use stormglass::sim::{task, time};
use stormglass::{Stage, story};

use super::run;

const SECOND: Duration = Duration::from_secs(1);
const FAILED: i32 = 101;

#[derive(Serialize, Deserialize)]
struct Poll {
    election: u64,
}

#[derive(Serialize, Deserialize)]
struct Vote {
    election: u64,
    candidate: u64,
}

impl rpc::Request for Poll {
    type Reply = Vote;
    const NAME: &'static str = "Poll";
}

async fn voter(candidate: u64) -> std::io::Result<()> {
    let mut server = rpc::Server::bind("0.0.0.0:7000").await?;
    server.on(move |_, Poll { election }| async move { Vote { election, candidate } });
    server.serve().await
}

#[story(native = true, from = 1, seeds = 1, shrink = "1s")]
#[ignore = "part of another test"]
async fn voters_disagree(stage: Stage) {
    let voters =
        [1, 2, 3].map(|number| stage.world().node(&format!("v{number}"), move || voter(800 + number)));
    stage.world().crash(voters[0]);
    stage.client("teller", async {
        time::sleep(SECOND).await;
        let ask = |to| task::spawn(async move { rpc::call(to, &Poll { election: 5 }, SECOND).await });
        let mut candidates = Vec::new();
        for call in ["v1:7000", "v2:7000", "v3:7000"].map(ask) {
            candidates.extend(call.await.unwrap().map(|vote| vote.candidate));
        }
        assert!(candidates[0] == candidates[1]);
    });
}

#[test]
fn each_reply_follows_its_request() {
    let folder = tempfile::tempdir().unwrap();
    let lines = [
        "sends Poll to v1, v2 and v3 (election 5)\n",
        "→ v1: refused",
        "→ v2: election 5, candidate 802\n",
        "→ v3: election 5, candidate 803\n",
    ];
    run(folder.path(), &["--ignored", "voters_disagree"]).has(FAILED, &lines);
}

#[story(from = 1, seeds = 1, shrink = "1ms")]
#[ignore = "part of another test"]
async fn reads_are_torn(stage: Stage) {
    let cluster = stage.cluster().deadline(2 * SECOND).embedded("n", 1, async |_| Ok(()));
    let run = cluster.run(Workload::kv(), async |(), op| match op {
        KvOp::Get { .. } => Err("a block is torn")?,
        KvOp::Put { .. } => Ok(None),
    });
    run.await;
}

#[test]
fn a_stall_names_the_users_error_and_no_task_of_the_harness() {
    let folder = tempfile::tempdir().unwrap();
    let ran = run(folder.path(), &["--ignored", "reads_are_torn"]);
    let text = ran.has(FAILED, &["get keeps failing: server 1 failed: a block is torn"]).text;
    assert!(!text.contains("spawned at") && !text.contains("something outside"), "{text}");
}

#[story(from = 1, seeds = 1, native = true, shrink = "1ms")]
#[ignore = "part of another test"]
async fn logins_fail(stage: Stage) {
    let cluster = stage.cluster().deadline(2 * SECOND).nodes("n", 1, |_| std::future::pending::<()>());
    let connect = async |_| Err::<(), _>("too many clients".into());
    cluster.run_with(Workload::kv(), connect, async |(), _| Ok(None)).await;
}

#[test]
fn an_error_of_connect_is_the_programs() {
    let folder = tempfile::tempdir().unwrap();
    run(folder.path(), &["--ignored", "logins_fail"])
        .has(FAILED, &["get keeps failing: server 1 accepted no connection: too many clients"]);
}
