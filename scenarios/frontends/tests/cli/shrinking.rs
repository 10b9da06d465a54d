//! Tests of `shrink`.

use std::fs;
use std::path::Path;
use std::process::Stdio;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::Test;
use crate::fragile::CHANGED;
use crate::shell::{Finished, call, command, finish};

pub(crate) const TESTS: &[Test] = &[
    ("a_run_is_reduced_to_what_the_failure_needs", small),
    ("nothing_can_be_removed_from_the_result", minimal),
    ("a_reduced_run_replays_after_irrelevant_changes_of_the_code", changed_code),
    ("a_buggify_place_is_recognized_after_lines_were_added_above", moved_place),
    ("a_reduced_run_replays_in_any_build", any_build),
    ("the_result_does_not_depend_on_the_number_of_workers", any_jobs),
    ("a_run_that_continues_after_its_failure_is_cut_off", ends_earlier),
    ("a_run_that_ends_its_process_is_reduced", death),
    ("a_shrunk_run_names_the_seed_that_it_came_from", lineage),
    ("an_interrupted_shrink_keeps_its_smallest_run", interrupted),
    ("a_budget_is_kept", budget),
    ("a_passing_run_cannot_be_reduced", holds),
];

const FAILS: &str = "rough/fragile:1:forgets-count";

/// Runs `shrink` and returns its JSON.
fn shrunk(folder: &Path, line: &str) -> Value {
    let said = call(folder, &format!("shrink {line} -o min.json --json")).code(1);
    serde_json::from_str(&said.out).unwrap()
}

fn small() {
    let folder = tempfile::tempdir().unwrap();
    let report = shrunk(folder.path(), FAILS);
    assert!(report["before"].as_str().unwrap().contains("two extra servers"), "{report}");
    assert_eq!(report["after"], "one crash, one client, nine operations", "{report}");
    assert_eq!((&report["faults"], &report["finished"]), (&1.into(), &true.into()), "{report}");
    let said = call(folder.path(), "replay min.json").code(1).stdout("VIOLATED: the count never goes back");
    assert!(said.out.contains("shrunk to: one crash, one client, nine operations"), "{}", said.out);
    assert_eq!(said.err, "", "no warning about a difference");
}

fn lineage() {
    let folder = tempfile::tempdir().unwrap();
    let name = "rough/fragile, shrunk from seed 1, bug forgets-count";
    for line in [
        &format!("shrink {FAILS} --budget 9 -o a.json"),
        "shrink a.json -o b.json --html b.html",
        "replay b.json",
    ] {
        call(folder.path(), line).code(1).stdout(name);
    }
    assert!(fs::read_to_string(folder.path().join("b.html")).unwrap().contains("shrunk from seed 1"));
    // Earlier versions did not store that seed.
    fs::write(folder.path().join("old.json"), include_str!("fragile.min.json")).unwrap();
    call(folder.path(), "replay old.json").code(1).stdout("rough/fragile, saved run");
}

fn interrupted() {
    for signal in [Signal::TERM, Signal::KILL] {
        let folder = tempfile::tempdir().unwrap();
        let mut shrink = command(folder.path(), &format!("shrink {FAILS} -j1 -o min.json"));
        let mut child = shrink.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
        while !folder.path().join("min.json").exists() {
            assert!(child.try_wait().unwrap().is_none());
            std::thread::yield_now();
        }
        kill_process(Pid::from_child(&child), signal).unwrap();
        let said = String::from_utf8(child.wait_with_output().unwrap().stderr).unwrap();
        assert_eq!(said.contains(" shrink min.json"), signal == Signal::TERM, "{said}");
        let replayed =
            call(folder.path(), "replay min.json").code(1).stdout("next:    rough shrink min.json");
        assert_eq!(replayed.err, "");
        assert_eq!(shrunk(folder.path(), FAILS)["finished"], true, "the file can be replaced");
    }
}

/// Calms one decision of the file at a time.
fn minimal() {
    let folder = tempfile::tempdir().unwrap();
    shrunk(folder.path(), FAILS);
    let file: Value =
        serde_json::from_str(&fs::read_to_string(folder.path().join("min.json")).unwrap()).unwrap();
    let points = file["overrides"]["points"].as_object().unwrap();
    let mut taken = 0;
    // The faults come from the script, whatever their streams say.
    for (stream, indices) in points.iter().filter(|(stream, _)| !stream.starts_with("weather/")) {
        for index in indices.as_object().unwrap().keys() {
            let mut less = file.clone();
            less["overrides"]["points"][stream][index] = 0.into();
            fs::write(folder.path().join("less.json"), less.to_string()).unwrap();
            call(folder.path(), "run less.json").stderr("lacks the failure of its finding");
            taken += 1;
        }
    }
    assert!(taken >= 4, "one client and its steps: {points:?}");
}

/// Runs a command with changed code under test.
fn changed(folder: &Path, change: &str, line: &str) -> Finished {
    finish(command(folder, line).env(CHANGED, change))
}

/// Replays a new finding, and one that an older debug build has saved.
fn changed_code() {
    let folder = tempfile::tempdir().unwrap();
    let with = |change: &str, line: &str| changed(folder.path(), change, line);
    call(folder.path(), &format!("shrink {FAILS} -o min.json")).code(1);
    fs::copy(KEPT, folder.path().join("kept.json")).unwrap();
    for change in ["none", "log", "draw"] {
        for file in ["min.json", "kept.json"] {
            let said =
                with(change, &format!("replay {file}")).code(1).stdout("VIOLATED: the count never goes back");
            assert_eq!(said.err, "", "{change}: {file}");
        }
    }
    // Checks that the code did change: the trace has a log line, and one more random number makes the seed
    // another run.
    let trace = |change: &str| {
        with(change, "replay kept.json --trace t.jsonl");
        fs::read_to_string(folder.path().join("t.jsonl")).unwrap()
    };
    assert!(trace("log").contains("one more") && !trace("none").contains("one more"));
    let digest = |change: &str| {
        let said = with(change, "replay rough/fragile:1");
        let line = said.out.lines().find(|line| line.contains("digest")).unwrap_or_default().to_owned();
        line[line.find("0x").expect("a digest")..].to_owned()
    };
    assert_eq!(digest("none"), digest("log"));
    assert_ne!(digest("none"), digest("draw"));
}

fn moved_place() {
    let folder = tempfile::tempdir().unwrap();
    call(folder.path(), "fuzz rough/hasty --from 0 --seeds 40 --schedule random").code(1);
    let found = fs::read_dir(folder.path().join("findings")).unwrap().next().unwrap().unwrap().path();
    call(folder.path(), &format!("shrink {} -o min.json", found.display())).code(1);
    for change in ["none", "log"] {
        changed(folder.path(), change, "replay min.json").code(1).stdout("VIOLATED: no step is late");
    }
    // If the function was renamed, the corpus reports it.
    let small = fs::read_to_string(folder.path().join("min.json")).unwrap();
    fs::create_dir(folder.path().join("corpus")).unwrap();
    let again =
        || call(folder.path(), "fuzz rough/hasty --from 0 --seeds 0 --corpus corpus --findings again");
    fs::write(folder.path().join("corpus/min.json"), &small).unwrap();
    assert_eq!(again().code(1).stdout("1 finding run, 1 still fail").err, "");
    // Only in the overrides of single decisions, not in the list of calm streams.
    let (calm, points) = small.split_once("\"points\"").unwrap();
    let renamed = format!("{calm}\"points\"{}", points.replace("hasty#", "hurried#"));
    fs::write(folder.path().join("corpus/min.json"), renamed).unwrap();
    again()
        .stdout("1 finding run, 0 still fail")
        .stderr("corpus/min.json: passes, but no longer repeats the run that failed: the program does not use the random streams `cli::fragile::hurried#");
    // After a real renaming, the finding is one of another program.
    let mut earlier: Value =
        serde_json::from_str(&fs::read_to_string(folder.path().join("corpus/min.json")).unwrap()).unwrap();
    earlier["stormglass"] = "0.2.1+0000000000000000".into();
    fs::write(folder.path().join("earlier.json"), earlier.to_string()).unwrap();
    call(folder.path(), "replay earlier.json --tries 0")
        .code(0)
        .stderr("it no longer fails (")
        .stderr(". The file overrides decisions of `cli::fragile::hurried#");
}

/// A finding of an older debug build. Every build must replay it, also a release build. `cargo xtask builds`
/// compares both builds in both directions.
const KEPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cli/fragile.min.json");

fn any_build() {
    let folder = tempfile::tempdir().unwrap();
    fs::copy(KEPT, folder.path().join("fragile.min.json")).unwrap();
    let said =
        call(folder.path(), "replay fragile.min.json").code(1).stdout("VIOLATED: the count never goes back");
    assert_eq!(said.err, "", "verdict and claim are those of the file");
}

fn any_jobs() {
    let folder = tempfile::tempdir().unwrap();
    shrunk(folder.path(), &format!("{FAILS} --jobs 1"));
    let one = fs::read(folder.path().join("min.json")).unwrap();
    shrunk(folder.path(), &format!("{FAILS} --jobs 3"));
    assert_eq!(one, fs::read(folder.path().join("min.json")).unwrap());
}

/// The history is checked a minute after the violation. The run can be cut off after less than half a second.
fn ends_earlier() {
    let folder = tempfile::tempdir().unwrap();
    let read = |file: &str| -> Value {
        serde_json::from_str(&fs::read_to_string(folder.path().join(file)).unwrap()).unwrap()
    };
    let report = shrunk(folder.path(), "rough/goes_on:1");
    assert_eq!((&report["operations"], &report["finished"]), (&0.into(), &true.into()), "{report}");
    let small = read("min.json");
    let until = small["until_ns"].as_u64().expect("it is cut off");
    assert!(until < 500_000_000, "{until}");
    assert!(small["expected"]["at_ns"].as_u64().unwrap() <= until, "{small}");
    let said = call(folder.path(), "replay min.json").code(1).stdout("NOT LINEARIZABLE");
    assert_eq!(said.err, "", "the same failure");
    // If it is cut off even earlier, it passes. That is no fix, because the program is the same.
    fs::create_dir(folder.path().join("corpus")).unwrap();
    let mut less = small;
    less["until_ns"] = (until / 8).into();
    fs::write(folder.path().join("corpus/less.json"), less.to_string()).unwrap();
    call(folder.path(), "replay corpus/less.json").code(3).stdout("ok after").stderr("no fix explains that");
    // The corpus cuts it off at the same time.
    fs::rename(folder.path().join("min.json"), folder.path().join("corpus/min.json")).unwrap();
    call(folder.path(), "fuzz rough/goes_on --from 0 --seeds 0 --corpus corpus --findings kept")
        .code(1)
        .stdout("2 findings run, 1 still fail");
    let kept = fs::read_dir(folder.path().join("kept")).unwrap().next().unwrap().unwrap().path();
    let kept: Value = serde_json::from_str(&fs::read_to_string(kept).unwrap()).unwrap();
    assert_eq!(kept["until_ns"], until);
}

fn death() {
    let folder = tempfile::tempdir().unwrap();
    // The decisions are recorded until the process ends.
    let found = call(folder.path(), "fuzz rough/falls --from 0 --seeds 40 --json r.json").code(1);
    let replay = found.out.lines().find_map(|line| line.trim().strip_prefix("replay:  rough replay "));
    let report = shrunk(folder.path(), replay.expect("a replay command"));
    assert_eq!(report["after"], "one crash, one operation", "{report}");
    call(folder.path(), "replay min.json")
        .code(1)
        .stdout("ABORT")
        .stdout("shrunk to: one crash, one operation");
    call(folder.path(), "explain min.json").code(64).stderr("it ended its process");
}

fn budget() {
    let folder = tempfile::tempdir().unwrap();
    let report = shrunk(folder.path(), &format!("{FAILS} --budget 5"));
    assert_eq!(report["finished"], false, "{report}");
    call(folder.path(), "replay min.json").code(1);
}

fn holds() {
    let folder = tempfile::tempdir().unwrap();
    call(folder.path(), "shrink rough/holds:1")
        .code(64)
        .stderr("rough/holds, seed 1: holds, there is no failure to explain or to shrink");
    call(folder.path(), "shrink rough/hodls:1").code(64).stderr("did you mean");
    call(folder.path(), "shrink rough/bites:1:bites-often --jobs 0").code(64).stderr("0 is not in 1..");
}
