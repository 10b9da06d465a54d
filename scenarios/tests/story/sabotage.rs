//! Tests that Rust stories detect each sabotage (deliberate bug) of a small store. The same tests
//! for the other front ends are in `scenarios/frontends/tests/cli/sabotage`.

use std::time::Duration;

use stormglass::checker::models::kv::Kv;
use stormglass::sim::{NodeId, time};
use stormglass::weather::Kind;
use stormglass::{Stage, Weather, story};

use super::run;
use super::store::{call, serve};

const SECOND: Duration = Duration::from_secs(1);
const KEYS: u32 = 12;

pub(crate) const SABOTAGES: [&str; 23] = [
    "never-starts",
    "exits-at-once",
    "exits-quietly",
    "exits-after-restart",
    "crash-loops",
    "hangs-after-restart",
    "crash-loops-slowly",
    "aborts-once",
    "panics-in-a-task",
    "panics-at-shutdown",
    "unreachable",
    "never-answers",
    "silent-after-restart",
    "refuses-writes",
    "refuses-reads",
    "read-only-after-restart",
    "forgets-all",
    "forgets-old",
    "forgets-recent",
    "drops-writes",
    "corrupts-values",
    "ignores-keys",
    "stale-replica",
];

/// Starts the primary and the replica.
fn servers(stage: &Stage) -> [NodeId; 2] {
    let sabotage = SABOTAGES.into_iter().find(|name| stage.bug() == Some(name)).unwrap_or_default();
    let start = |name| stage.world().process(name, move || serve(sabotage, name == "primary"));
    let servers = ["primary", "replica"].map(start);
    // These sabotages must be detected even if the story allows the servers to exit.
    if ["never-starts", "crash-loops", "aborts-once"].contains(&sabotage) {
        servers.iter().for_each(|server| stage.allow_exits(*server));
    }
    servers
}

/// Starts a client that ignores all errors, so that only the harness can notice them.
fn recording_client(stage: &Stage) -> NodeId {
    let history = stage.history(Kv::default());
    stage.client("client", async move {
        let keys = || (0..KEYS).map(|key| key.to_string());
        for key in keys() {
            _ = history.put(&key, &key, call(&format!("{key} {key}"))).await;
        }
        for key in keys() {
            _ = history.get(&key, call(&key)).await;
        }
    })
}

/// Retries each request until it succeeds, and checks the values itself.
async fn asserting_client() {
    let retry = async |request: String| loop {
        if let Ok(value) = call(&request).await {
            return value;
        }
    };
    for key in 0..KEYS {
        retry(format!("{key} {key}")).await;
    }
    for key in 0..KEYS {
        assert_eq!(retry(key.to_string()).await, Some(key.to_string()));
    }
}

/// Stops the primary in the middle of the writes. The end of the storm starts it again.
async fn restart_primary(stage: &Stage, servers: [NodeId; 2], client: NodeId) {
    time::sleep(3 * SECOND).await;
    stage.world().terminate(servers[0]);
    stage.storm(Weather::lasting(SECOND, SECOND), &servers, &[client]).await;
}

#[story(seeds = 2, from = 1, catches = SABOTAGES)]
async fn with_a_history(stage: Stage) {
    restart_primary(&stage, servers(&stage), recording_client(&stage)).await;
}

#[story(seeds = 2, from = 1, catches = SABOTAGES)]
async fn with_assertions(stage: Stage) {
    restart_primary(&stage, servers(&stage), stage.world().process("client", asserting_client)).await;
}

#[test]
fn no_broken_store_passes() {
    let folder = tempfile::tempdir().unwrap();
    let mut wrong = Vec::new();
    for story in ["story/sabotage/with_a_history", "story/sabotage/with_assertions"] {
        for sabotage in SABOTAGES {
            let ran = run(folder.path(), &["stormglass", "run", story, "--seed", "1", "--bug", sabotage]);
            wrong.extend((!matches!(ran.code, Some(1..=3))).then_some(ran.text));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[story(seeds = 3, from = 1, shrink = "1ms")]
#[ignore = "part of another test"]
async fn under_one_kind(stage: Stage) {
    let kind: Kind = serde_json::from_value(std::env::var("KIND").unwrap().into()).unwrap();
    let servers = servers(&stage);
    let client = recording_client(&stage);
    stage.on_upgrade(|_| {});
    stage.add_command("nothing", |_| {});
    // Keep faults that destroy data away from the primary, which has the only copy.
    let spares_primary = matches!(kind, Kind::BitRot | Kind::Truncations | Kind::Wipes);
    let weather = Weather::lasting(2 * SECOND, 3 * SECOND).with(kind).every_kind();
    stage.storm(weather, &servers[spares_primary.into()..], &[client]).await;
}

#[test]
fn the_correct_store_passes_under_every_fault() {
    let folder = tempfile::tempdir().unwrap();
    // Get the names of all fault kinds from serde's error message for an unknown variant.
    let error = serde_json::from_str::<Kind>("\"?\"").unwrap_err().to_string();
    let kinds = Vec::from_iter(error.split('`').skip(3).step_by(2));
    assert!(kinds.len() >= 22, "{error}");
    for kind in kinds {
        run(folder.path(), &[&format!("KIND={kind}"), "--ignored", "under_one_kind"]).has(0, &["1 passed"]);
    }
}
