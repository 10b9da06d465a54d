//! Tests that a run from its recorded fault scripts is the same run, whatever the planners would draw.

use std::time::Duration;

use stormglass_sim::net::UdpSocket;
use stormglass_sim::time::timeout;
use stormglass_sim::{Schedule, fs};

use super::{Recipe, SavedRun};
use crate::cluster::{KvOp, Workload};
use crate::outcome::RunResult;
use crate::run;
use crate::weather::Kind;
use crate::{Stage, Story, Weather};

const STORM: Duration = Duration::from_secs(2);

async fn serve(next: String) -> std::io::Result<()> {
    let socket = UdpSocket::bind("0.0.0.0:1").await?;
    loop {
        if let Ok(file) = fs::File::create("log").await {
            _ = file.sync_all().await;
        }
        socket.send_to(b"beat", &*next).await?;
        while timeout(STORM / 16, socket.recv_from(&mut [0; 8])).await.is_ok() {}
    }
}

/// Fails in every run, because the store keeps nothing.
async fn forgetful(stage: Stage) {
    let count = [1, 2, 3, 3, 3, 5][stage.world().stream("size").below(6) as usize];
    let kinds = Kind::all().filter(|it| ![Kind::Upgrades, Kind::Commands, Kind::Wipes].contains(it));
    let weather = kinds.fold(Weather::lasting(STORM, STORM), Weather::with).max_down(2);
    let cluster = stage.cluster().nodes("s", count, move |id| serve(format!("s{}:1", id % count + 1)));
    let cluster = cluster.weather(weather).leader_line("leads").recovery(STORM / 10);
    cluster.run(Workload::kv(), async |_, _: KvOp| Ok(None)).await;
}

fn run(recipe: &Recipe) -> RunResult {
    let story = Story::new("test/forgetful", "it keeps its data", forgetful);
    run::once(&story, &recipe.clone().request(), None)
}

fn scripts_replay(seeds: u64) {
    for strategy in ["walk", "episodes", "events", "elections", "rotation", "catch-up", "races"] {
        let mut faults = 0;
        for seed in 0..seeds {
            let schedule: Schedule = ["random", "pos"][seed as usize % 2].parse().unwrap();
            let mut recipe = Recipe::of_seed("test/forgetful", seed, None).under(schedule);
            recipe.rules.strategy = strategy.parse().unwrap();
            let first = run(&recipe);
            let text = serde_json::to_string(&SavedRun::new(&recipe, first.clone())).unwrap();
            let mut recipe = serde_json::from_str::<SavedRun>(&text).unwrap().replay();
            recipe.rules.strategy = "events=900,final-restart=0".parse().unwrap();
            recipe.overrides.calm("weather/strategy");
            let again = run(&recipe);
            assert_eq!(again.steps, first.steps, "{strategy}, seed {seed}");
            assert_eq!(again.digest, first.digest, "{strategy}, seed {seed}");
            assert_eq!(again.scripts, first.scripts, "{strategy}, seed {seed}");
            faults += first.steps.len() as u64;
        }
        assert!(faults > 2 * seeds, "{strategy}: {faults}");
    }
}

#[test]
fn the_scripts_of_each_strategy_replay() {
    scripts_replay(12);
}

#[test]
#[ignore = "takes minutes"]
fn the_scripts_of_many_seeds_replay() {
    scripts_replay(200);
}
