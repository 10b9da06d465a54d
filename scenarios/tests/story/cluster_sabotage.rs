//! The cluster test in the sabotage matrix: with each kind of node, a broken store gets its verdict, and the correct one passes.

use std::time::Duration;

use stormglass::cluster::{KvOp, OpError, Workload};
use stormglass::sim::process::Program;
use stormglass::sim::{NodeId, guard};
use stormglass::weather::Kind;
use stormglass::{Stage, Weather, story};

use super::sabotage::SABOTAGES;
use super::{native_store, run, store};

const SERVERS: [&str; 2] = ["primary", "replica"];

/// The most seeds for one sabotage. Some need a restart of one particular server.
const SEEDS: u64 = 12;

const SAFETY: i32 = 1;
const LIVENESS: i32 = 2;
const UNDECIDED: i32 = 3;

fn sabotage_named(name: Option<&str>) -> &'static str {
    SABOTAGES.into_iter().find(|known| name == Some(known)).unwrap_or_default()
}

/// Performs an operation with the simulator's sockets, which reach all kinds of nodes.
pub(crate) async fn client(server: u64, op: KvOp) -> Result<Option<String>, OpError> {
    let request = match op {
        KvOp::Get { key } => key,
        KvOp::Put { key, value } => format!("{key} {value}"),
    };
    let answer = native_store::exchange(SERVERS[server as usize - 1], &request).await?;
    let value = answer.strip_prefix('=').ok_or(OpError::Refused)?;
    Ok((!value.is_empty()).then(|| value.to_owned()))
}

async fn test(stage: &Stage, start: impl Fn(&str, &'static str) -> NodeId) {
    let sabotage = sabotage_named(stage.bug());
    // The default faults include no graceful restart.
    let restarts = (sabotage == "panics-at-shutdown").then_some(Kind::Restarts);
    let weather = restarts.into_iter().fold(Weather::default(), Weather::with);
    let cluster = stage.cluster().servers("store", SERVERS.map(|name| start(name, sabotage)));
    cluster.weather(weather).deadline(Duration::from_secs(20)).run(Workload::kv(), client).await;
}

#[story(seeds = 30, from = 1, native = true, catches = SABOTAGES)]
async fn native_nodes(stage: Stage) {
    test(&stage, |name, sabotage| {
        let is_primary = name == "primary";
        stage.world().node(name, move || native_store::serve(sabotage, is_primary))
    })
    .await;
}

#[story(seeds = 10, from = 1, catches = SABOTAGES)]
async fn linked_processes(stage: Stage) {
    test(&stage, |name, sabotage| {
        let is_primary = name == "primary";
        stage.world().process(name, move || store::serve(sabotage, is_primary))
    })
    .await;
}

#[story(seeds = 3, from = 1, catches = SABOTAGES)]
async fn executables(stage: Stage) {
    let program = Program::new(guard::suspend(std::env::current_exe).unwrap());
    let program = program.args(["--exact", "cluster_sabotage::as_executable", "--ignored", "--nocapture"]);
    test(&stage, |name, sabotage| {
        stage.world().exec(name, program.clone().env("SERVER", name).env("SABOTAGE", sabotage))
    })
    .await;
}

#[test]
#[ignore = "part of another test"]
fn as_executable() {
    // Only its exit shows that an executable has failed.
    std::panic::set_hook(Box::new(|_| std::process::abort()));
    let sabotage = sabotage_named(std::env::var("SABOTAGE").ok().as_deref());
    let server = store::serve(sabotage, std::env::var("SERVER").unwrap() == "primary");
    let result = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(server);
    std::process::exit(result.is_err().into());
}

/// Returns the exit code that must expose a sabotage. Earlier seeds may pass or be undecided.
fn expected_code(sabotage: &str) -> i32 {
    match sabotage {
        "exits-at-once" | "exits-quietly" | "exits-after-restart" => LIVENESS,
        "hangs-after-restart"
        | "unreachable"
        | "never-answers"
        | "silent-after-restart"
        | "refuses-reads" => LIVENESS,
        // The reads succeed, and nothing promises that writes do.
        "refuses-writes" | "read-only-after-restart" => UNDECIDED,
        _ => SAFETY,
    }
}

fn no_broken_store_passes(story: &str) {
    let folder = tempfile::tempdir().unwrap();
    let story = format!("story/cluster_sabotage/{story}");
    let mut wrong = Vec::new();
    for sabotage in SABOTAGES {
        let with_seed = |seed: u64| {
            run(folder.path(), &["stormglass", "run", &story, "--seed", &seed.to_string(), "--bug", sabotage])
        };
        let weaker = [0, if expected_code(sabotage) == UNDECIDED { 0 } else { UNDECIDED }].map(Some);
        match (1..=SEEDS).map(with_seed).find(|ran| !weaker.contains(&ran.code)) {
            Some(ran) if ran.code == Some(expected_code(sabotage)) => {}
            Some(ran) => wrong.push(format!("{sabotage} exits with {:?}:\n{}", ran.code, ran.text)),
            None => wrong.push(format!("{sabotage} never fails")),
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn no_broken_native_node_passes() {
    no_broken_store_passes("native_nodes");
}

#[test]
fn no_broken_linked_process_passes() {
    no_broken_store_passes("linked_processes");
}

#[test]
fn no_broken_executable_passes() {
    no_broken_store_passes("executables");
}

#[test]
fn events_of_native_nodes_trigger_faults() {
    let folder = tempfile::tempdir().unwrap();
    let story = "story/cluster_sabotage/native_nodes";
    let mut unseen = vec![" could sync ", " bytes to ", " printed \\\"handles "];
    for seed in 1..=150 {
        let ran = run(folder.path(), &["stormglass", "run", story, "--seed", &seed.to_string(), "--json"]);
        unseen.retain(|event| !ran.stdout.contains(event));
        if unseen.is_empty() {
            return;
        }
    }
    panic!("no fault followed {unseen:?}");
}
