//! The built-in stories hold, catch their bugs and are deterministic, over a few seeds. `stormglass fuzz`,
//! `bugs` and `determinism` check the same with any number of seeds.

#![cfg(feature = "stormglass-kit")]

#[path = "../chosen/mod.rs"]
mod chosen;
mod kept_seeds;

use std::collections::BTreeSet;
use std::process::Command;

use serde_json::Value;
use stormglass::Story;

use chosen::is_chosen;

/// Runs the command and expects exit code 0. Returns its output.
#[track_caller]
fn stormglass(line: &str) -> String {
    let folder = tempfile::tempdir().unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_stormglass"));
    let output = command.args(line.split_whitespace()).current_dir(folder.path()).output().unwrap();
    let out = String::from_utf8(output.stdout).unwrap();
    let err = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(0), "stormglass {line}\n{out}\n{err}");
    out
}

/// Returns the stories of this build that the tests cover.
fn chosen_stories() -> Vec<Story> {
    let stories: Vec<Story> =
        stormglass::stories().into_iter().filter(|story| is_chosen(story.system())).collect();
    assert!(!stories.is_empty(), "STORMGLASS_SYSTEMS names no system of this build");
    stories
}

/// Returns the names of the systems that the tests cover, separated by spaces.
fn chosen_systems() -> String {
    let stories = chosen_stories();
    Vec::from_iter(stories.iter().map(Story::system).collect::<BTreeSet<_>>()).join(" ")
}

/// Returns whether a story is one of the MIT 6.5840 lab tests. They are slow, so `cargo test-core` runs only one seed of each.
fn is_lab(story: &Story) -> bool {
    story.name().contains("/lab_")
}

fn fuzz(is_included: fn(&Story) -> bool, options: &str) {
    let stories = chosen_stories();
    let names = Vec::from_iter(stories.iter().filter(|story| is_included(story)).map(Story::name));
    // Some systems have no lab, and without a name the command would run all stories.
    if !names.is_empty() {
        stormglass(&format!("fuzz {} {options}", names.join(" ")));
    }
}

#[test]
fn every_story_holds() {
    fuzz(|story| !is_lab(story), "--from 1000 --seeds 2");
    fuzz(is_lab, "--from 1000 --seeds 1");
}

#[test]
fn every_story_holds_with_more_seeds() {
    fuzz(|story| !is_lab(story), "--from 1002 --seeds 4");
    fuzz(is_lab, "--from 1001 --seeds 5");
}

#[test]
fn every_bug_is_caught_by_its_story() {
    let stories = chosen_stories();
    for system in chosen_systems().split(' ') {
        let out = stormglass(&format!("bugs {system} --seeds 150 --harmless-seeds 15 --schedule random"));
        // "17 of 17 caught, 0 of 2 harmless ones flagged"
        let summary = out.lines().last().unwrap_or_default();
        let own = stories.iter().filter(|story| story.system() == system);
        let planted: usize = own.map(|story| story.bugs().len()).sum();
        assert!(planted > 0 && summary.starts_with(&format!("{planted} of {planted} caught")), "{out}");
    }
}

/// Stories with short runs. Their `sometimes` events must all occur in as many seeds as a campaign needs to enforce them.
const SOMETIMES_SAMPLE: [&str; 11] = [
    "bitcoin/double_spend",
    "chain/swarm",
    "kv/swarm_durable",
    "kv/swarm_lock",
    "kv/swarm_volatile",
    "kvraft/full_pages",
    "mapreduce/swarm",
    "raft/lost_votes",
    "sundr/lying_server",
    "transport/at_most_once",
    "twopc/blocked",
];

#[test]
fn the_rare_events_of_a_sample_of_stories_occur() {
    let stories = chosen_stories();
    for name in SOMETIMES_SAMPLE {
        if !stories.iter().any(|story| name.split('/').next() == Some(story.system())) {
            continue;
        }
        let events = stories.iter().find(|story| story.name() == name).expect(name).expected();
        assert!(!events.is_empty(), "{name} has no events");
        let report = stormglass(&format!("fuzz {name} --from 0 --seeds 200 --json -"));
        let report: Value = serde_json::from_str(&report).unwrap();
        for event in events {
            assert!(report["stories"][0]["seen"][event].as_u64() > Some(0), "{name}: never seen: {event}");
        }
    }
}

#[test]
fn work_completes_during_most_storms() {
    for system in chosen_systems().split(' ').filter(|it| ["mapreduce", "raft", "shardkv"].contains(it)) {
        let name = format!("{system}/swarm");
        // Some jobs are over before their storm begins, so that share needs a larger sample.
        let seeds = if system == "mapreduce" { 400 } else { 60 };
        let (mut with_work, mut during_startup) = (0, 0);
        for seed in 0..seeds {
            let run: Value =
                serde_json::from_str(&stormglass(&format!("run {name} --seed {seed} --json"))).unwrap();
            let has_work = |phase: &str| run["tested"][phase]["ok"].as_u64().expect(phase) > 0;
            with_work += u32::from(has_work("during_storm"));
            during_startup += u32::from(run["conditions"]["start"] == "forming" || !has_work("before_storm"));
        }
        assert!(with_work * 5 >= seeds * 4, "{name}: work completed in {with_work} of {seeds} storms");
        assert!(during_startup > 0, "{name}: no fault could strike the startup");
    }
}

/// Each of these bugs has a directed story, and needs something that a main story must draw: a single voter, two
/// attempts with different outputs, or controllers that compete.
#[test]
fn main_stories_find_bugs_that_need_drawn_settings() {
    for (system, bug) in [
        ("raft", "counts-unsynced-self"),
        ("mapreduce", "temporary-name-without-attempt"),
        ("shardkv", "trusts-its-lease"),
    ] {
        if !chosen_systems().split(' ').any(|chosen| chosen == system) {
            continue;
        }
        let options = "--from 1000 --seeds 1000 --fail-fast --exit-zero --json -";
        let report = stormglass(&format!("fuzz {system}/swarm --bug {bug} {options}"));
        let report: Value = serde_json::from_str(&report).unwrap();
        assert!(report["stories"][0]["safety_violated"].as_u64() > Some(0), "{bug}: {report}");
    }
}

/// The limit for the length of the log must be tight enough to fail in every variant of these stories.
#[cfg(feature = "stormglass-stories-kvraft")]
#[test]
fn a_log_without_snapshots_is_too_long_in_every_variant() {
    if !is_chosen("kvraft") {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_stormglass"));
    let line = "fuzz kvraft/lab_snapshot kvraft/lab_versioned_snapshot --bug never-snapshots --seeds 2 --json r.json";
    let output = command.args(line.split_whitespace()).current_dir(folder.path()).output().unwrap();
    assert_eq!(output.status.code(), Some(1), "{}", String::from_utf8_lossy(&output.stderr));
    let report = std::fs::read_to_string(folder.path().join("r.json")).unwrap();
    let report: Value = serde_json::from_str(&report).unwrap();
    let stories = report["stories"].as_array().unwrap();
    assert!(stories.len() >= 12, "{report}");
    for story in stories {
        assert_eq!(story["holds"].as_u64().unwrap_or_default(), 0, "{story}");
    }
}

#[test]
fn every_story_is_deterministic() {
    stormglass(&format!("determinism {} --seeds 1", chosen_systems()));
}

#[test]
fn names_are_unique_and_claims_are_one_phrase() {
    let stories = stormglass::stories();
    for story in &stories {
        assert!(!story.claim().ends_with('.') && story.claim().len() < 120, "{}", story.name());
        assert_eq!(
            stories.iter().filter(|other| other.name() == story.name()).count(),
            1,
            "{}",
            story.name()
        );
    }
}

/// Returns the entries of `stormglass systems`, each with its stories. Unit tests do not read the registry: all stories would
/// be compiled a second time for them.
fn systems() -> Vec<(Value, Vec<Story>)> {
    let list: Vec<Value> = serde_json::from_str(&stormglass("systems --json")).unwrap();
    let stories = stormglass::stories();
    let own =
        |system: &Value| stories.iter().filter(|story| story.system() == system["name"]).cloned().collect();
    list.into_iter().map(|system| (system.clone(), own(&system))).collect()
}

#[test]
fn every_story_is_named_after_its_system() {
    for (system, stories) in systems() {
        assert_eq!(system["stories"], stories.len(), "{}", system["name"]);
    }
}

#[test]
fn no_story_lists_a_bug_twice() {
    for story in stormglass::stories() {
        let listed = [story.bugs(), story.harmless()].concat();
        assert_eq!(listed.iter().collect::<BTreeSet<_>>().len(), listed.len(), "{}", story.name());
    }
}

#[cfg(feature = "systems")]
#[test]
fn every_system_has_a_known_failure() {
    let stories = stormglass::stories();
    for (system, _) in systems() {
        let command = system["known_failure"]["command"].as_str().unwrap_or_default();
        let ["fuzz", name, "--bug", bug, ..] = command.split(' ').collect::<Vec<_>>()[..] else {
            panic!("{system}")
        };
        assert!(stories.iter().any(|story| story.name() == name && story.bugs().contains(&bug)), "{command}");
    }
}

/// Returns whether a text has a struct or a variant as `Debug` prints it.
fn has_debug_output(text: &str) -> bool {
    let is_type = |at: usize| {
        text[..at]
            .rsplit(|c: char| !c.is_alphabetic())
            .next()
            .is_some_and(|word| word.starts_with(char::is_uppercase))
    };
    text.contains("None")
        || text.match_indices('(').chain(text.match_indices(" {")).any(|(at, _)| is_type(at))
}

#[test]
fn every_known_failure_is_told_in_a_short_sentence() {
    assert!(["a Lease { version: 1 }", "host Some(1)"].into_iter().all(has_debug_output));
    let folder = tempfile::tempdir().unwrap();
    for (system, _) in systems().into_iter().filter(|(system, _)| is_chosen(system["name"].as_str().unwrap()))
    {
        let words: Vec<&str> = system["known_failure"]["command"].as_str().unwrap().split(' ').collect();
        let witness = |seed: u64| {
            let mut run = Command::new(env!("CARGO_BIN_EXE_stormglass"));
            run.arg("run").args(&words[1..4]).args([
                "--json",
                "--schedule=random",
                "--seed",
                &seed.to_string(),
            ]);
            let outcome: Value =
                serde_json::from_slice(&run.current_dir(folder.path()).output().unwrap().stdout).unwrap();
            outcome["fall"]["witness"].as_str().map(str::to_owned)
        };
        let witness = (0..200).find_map(witness).expect(words[1]);
        let is_short = witness.lines().all(|line| line.chars().count() <= 240);
        assert!(is_short && !has_debug_output(&witness), "{}: {witness}", words[1]);
    }
}

#[cfg(feature = "systems")]
#[test]
fn the_manual_has_all_systems() {
    let page = |name: &str| {
        let path = format!("{}/../docs/systems/{name}.md", env!("CARGO_MANIFEST_DIR"));
        std::fs::read_to_string(&path).expect(&path)
    };
    let index = page("README");
    let (topics, table) = index.split_once("<!-- systems -->\n").unwrap();
    let remedy = "`cargo xtask systems` writes it";
    assert!(table.starts_with(&(stormglass("systems --markdown") + "<!--")), "the table differs: {remedy}");
    for system in serde_json::from_str::<Vec<Value>>(&stormglass("systems --json")).unwrap() {
        let name = system["name"].as_str().unwrap();
        assert!(topics.contains(&format!("]({name}.md)")), "{name} is missing in the reading order");
        for field in ["text", "command"] {
            let text = system["known_failure"][field].as_str().unwrap();
            assert!(page(name).contains(text), "the failure of {name} differs: {remedy}");
        }
    }
}

#[cfg(feature = "systems")]
#[test]
fn commands_of_the_systems_are_listed() {
    let commands = stormglass("systems --json");
    for command in
        ["serve kv server", "client raft", "serve shardkv group", "cluster kvraft", "\"mapreduce\""]
    {
        assert!(commands.contains(command), "{command}: {commands}");
    }
}

/// A bug that needs a crash between two consecutive steps is found, and shrunk to that crash.
#[cfg(feature = "kv")]
#[test]
fn a_crash_at_a_chosen_point_survives_shrinking() {
    let out = stormglass("bugs kv/rare_puts --seeds 60 --schedule random");
    let seed: u64 =
        out.split_once("after ").and_then(|(_, rest)| rest.split(' ').next()?.parse().ok()).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_stormglass"));
    let what = format!("kv/rare_puts:{}:value-before-version", seed - 1);
    let output = command
        .args(["shrink", &what, "--schedule=random", "--json"])
        .current_dir(folder.path())
        .output()
        .unwrap();
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert!(report["faults"] == 1 && report["finished"] == true, "{report}");
    assert!(report["operations"].as_u64().unwrap() <= 3, "{report}");
}
