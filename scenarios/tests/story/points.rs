//! Named points: campaigns strike them, and directed tests hold a process there.
#![expect(clippy::disallowed_methods, reason = "code that does not know the simulator")]

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use stormglass::weather::{Kind, Strike, Target};
use stormglass::{Stage, Weather, story};

use super::run;

const SECOND: Duration = Duration::from_secs(1);

/// Starts a process that passes `mark` after a second. The flag says whether it has got beyond that.
fn passes(stage: &Stage, mark: fn()) -> (stormglass::sim::NodeId, Arc<AtomicBool>) {
    let has_passed = Arc::new(AtomicBool::new(false));
    let own = has_passed.clone();
    let node = stage.world().process("server", move || {
        std::thread::sleep(SECOND);
        mark();
        own.store(true, SeqCst);
        std::thread::sleep(10 * SECOND);
    });
    (node, has_passed)
}

#[story(seeds = 12)]
async fn a_process_is_held_at_a_point(stage: Stage) {
    let marks: [fn(); 3] = [
        || tracing::debug!(target: "stormglass::point", id = 7, "commit"),
        || println!("stormglass::point: commit"),
        || println!("\x1b[34mDEBUG\x1b[0m \x1b[2mstormglass::point\x1b[0m\x1b[2m:\x1b[0m commit id=7"),
    ];
    let (node, has_passed) = passes(&stage, marks[stage.setting("mark", [0, 1, 2])]);
    let held = stage.world().hold_at(node, "commit").await;
    stormglass::sim::time::sleep(SECOND).await;
    assert!(!has_passed.load(SeqCst));
    drop(held);
    stage.world().wait(node).await;
    stage.claim(has_passed.load(SeqCst), "it continues", String::new);
}

#[story(seeds = 6)]
async fn a_crash_after_a_logged_line_is_exact(stage: Stage) {
    let (node, has_passed) = passes(&stage, || tracing::info!("commits"));
    stage.allow_exits(node);
    let strike = Strike::new(Kind::Crashes, Duration::ZERO, SECOND / 2, [Target::Printer]);
    stage.inject(vec![strike.after_line("commits", Duration::ZERO)], &[node], &[]).await;
    assert!(!has_passed.load(SeqCst));
}

/// Each round of the server passes a common point, and every tenth a rare one, at which a crash does harm.
#[story]
#[ignore = "another test runs it"]
async fn breaks_at_a_rare_point(stage: Stage) {
    let is_inside = Arc::new(AtomicBool::new(false));
    let server = stage.world().process("server", move || {
        assert!(!is_inside.load(SeqCst), "a crash has hit the point");
        for round in 1_u64.. {
            std::thread::sleep(SECOND / 10);
            tracing::debug!(target: "stormglass::point", "append");
            is_inside.store(round.is_multiple_of(10), SeqCst);
            if round.is_multiple_of(10) {
                tracing::debug!(target: "stormglass::point", "compact");
            }
            is_inside.store(false, SeqCst);
        }
    });
    stage.runs_indefinitely(server);
    stage.storm(Weather::default(), &[server], &[]).await;
}

#[test]
fn a_campaign_strikes_a_rare_point_and_its_finding_replays_and_shrinks() {
    let folder = tempfile::tempdir().unwrap();
    let command = |words: &[&str]| run(folder.path(), &[&["stormglass"], words].concat());
    command(&["fuzz", "story/points/breaks_at_a_rare_point", "--from=1", "--seeds=20"])
        .has(1, &["has hit the point"]);
    let mut files =
        std::fs::read_dir(folder.path().join("findings")).unwrap().map(|entry| entry.unwrap().path());
    let finding = files
        .find(|path| path.to_string_lossy().contains("rare_point") && path.extension().unwrap() == "json");
    let finding = finding.unwrap().display().to_string();
    let replayed = command(&["replay", &finding]).has(1, &["has hit the point"]);
    assert!(!replayed.text.contains("differ"), "{}", replayed.text);
    command(&["shrink", &finding]).has(1, &["stormglass::point: compact"]);
}
