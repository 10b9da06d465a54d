//! The findings of a campaign, and their replay.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use serde_json::{Value, json};

use crate::Test;
use crate::shell::{call, command};

pub(crate) const TESTS: &[Test] = &[
    ("a_failure_is_printed_once_and_saved_three_times", dedup),
    ("each_seed_belongs_to_one_shard", shards),
    ("a_finding_is_saved_before_its_campaign_ends", survives),
    ("a_replay_is_compared_with_its_file", compared),
    ("an_invalid_file_is_a_usage_error", invalid),
    ("a_campaign_without_the_expected_events_is_undecided", vacuous),
    ("time_ends_a_campaign", time),
    ("a_campaign_without_runs_is_undecided", no_runs),
    ("progress_is_printed_without_a_terminal", progress),
    ("a_folder_that_cannot_be_written_is_an_internal_error", unwritable),
];

fn dedup() {
    let folder = tempfile::tempdir().unwrap();
    let said =
        call(folder.path(), "fuzz rough/bites --bug bites-often --from 0 --seeds 300 --jobs 1 --json r.json")
            .code(1);
    assert_eq!(said.out.matches("replay:").count(), 1, "{}", said.out);
    let report: Value =
        serde_json::from_str(&fs::read_to_string(folder.path().join("r.json")).unwrap()).unwrap();
    let failures = report["stories"][0]["failures"].as_object().unwrap();
    assert_eq!(failures.len(), 1);
    let failure = &failures["claim: no node is bitten"];
    let count = failure["count"].as_u64().unwrap();
    assert!(count > 50, "{failure}");
    assert_eq!(failure["first"]["seed"], failure["seeds"][0], "the lowest seed is shown");
    let files = names(folder.path(), "findings");
    let lowest = failure["seeds"].as_array().unwrap()[..3].iter().map(|seed| seed.as_u64().unwrap());
    let smallest = failure["findings"][0]["seed"].as_u64();
    assert!(
        lowest.chain(smallest).all(|seed| seeds(&files).contains(&seed)) && files.len() < 10,
        "{files:?}"
    );
    assert!(said.out.contains(&format!(" passed, {count} failed")), "{}", said.out);
    for file in files {
        call(folder.path(), &format!("replay findings/{file}")).code(1).stdout("VIOLATED: no node is bitten");
    }
}

fn names(folder: &Path, path: &str) -> Vec<String> {
    let entries = fs::read_dir(folder.join(path)).unwrap();
    entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
}

/// Returns the seeds in the names of files, `<story>-<seed>-…`.
fn seeds(files: &[String]) -> BTreeSet<u64> {
    files.iter().map(|name| name.split('-').nth(1).unwrap().parse().unwrap()).collect()
}

fn shards() {
    let folder = tempfile::tempdir().unwrap();
    let line = "fuzz rough/bites --bug bites-often --from 0 --seeds 30 --jobs 1";
    let failure = |file: &str| -> Value {
        let text = fs::read_to_string(folder.path().join(file)).unwrap();
        let report: Value = serde_json::from_str(&text).unwrap();
        report["stories"][0]["failures"]["claim: no node is bitten"].clone()
    };
    let failed = |file: &str| -> Vec<u64> {
        failure(file)["seeds"].as_array().unwrap().iter().map(|seed| seed.as_u64().unwrap()).collect()
    };
    call(folder.path(), &format!("{line} --findings whole --json whole.json")).code(1);
    let (mut all, mut files) = (Vec::new(), Vec::new());
    for shard in 1..=3 {
        let file = format!("{shard}.json");
        call(folder.path(), &format!("{line} --shard {shard}/3 --findings parts/{shard} --json {file}"))
            .code(1);
        all.extend(failed(&file));
        files.extend(names(folder.path(), &format!("parts/{shard}")));
    }
    all.sort_unstable();
    assert_eq!(all, failed("whole.json"), "every seed in exactly one shard");
    let whole = seeds(&names(folder.path(), "whole"));
    assert!(whole.is_subset(&seeds(&files)), "{files:?} include those of the whole campaign: {whole:?}");
}

fn survives() {
    let folder = tempfile::tempdir().unwrap();
    let findings = folder.path().join("findings");
    let mut child = command(folder.path(), "fuzz rough/slow --from 0 --seeds 100000 --jobs 2")
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let path = findings.join("rough.slow-7.json");
    for _ in 0..600 {
        if path.exists() {
            break;
        }
        std::thread::park_timeout(Duration::from_millis(20));
    }
    child.kill().unwrap();
    child.wait().unwrap();
    call(folder.path(), "replay findings/rough.slow-7.json").code(1).stdout("VIOLATED: seed 7 is lucky");
}

fn compared() {
    let folder = tempfile::tempdir().unwrap();
    call(folder.path(), "fuzz rough/panics --from 0 --seeds 10").code(1);
    let file = folder.path().join("findings/rough.panics-7.json");
    let said = call(folder.path(), "replay findings/rough.panics-7.json")
        .code(1)
        .stdout("PANIC")
        .stdout("digest 0x");
    assert!(said.out.contains("trace:"), "{}", said.out);
    let trace = fs::read_to_string(folder.path().join("findings/rough.panics-7.trace.jsonl")).unwrap();
    assert!(trace.lines().all(|line| serde_json::from_str::<Value>(line).is_ok()), "{trace}");

    edit(&file, |finding| {
        let place = &mut finding["expected"]["fall"]["place"];
        assert!(place.as_str().is_some_and(|place| place.contains("rough.rs:")), "{place}");
        *place = json!("rough.rs:1:1");
    });
    call(folder.path(), "replay findings/rough.panics-7.json").code(1);
    edit(&file, |finding| finding["expected"]["digest"] = json!("0x0000000000000001"));
    call(folder.path(), "replay findings/rough.panics-7.json")
        .code(70)
        .stderr("digest was 0x0000000000000001");
    edit(&file, |finding| finding["expected"]["verdict"] = json!("holds"));
    call(folder.path(), "replay findings/rough.panics-7.json")
        .code(70)
        .stderr("verdict was holds, is safety violated");
}

fn edit(path: &Path, change: impl FnOnce(&mut Value)) {
    let mut value: Value = serde_json::from_str(&fs::read_to_string(path).unwrap()).unwrap();
    change(&mut value);
    fs::write(path, value.to_string()).unwrap();
}

fn invalid() {
    let folder = tempfile::tempdir().unwrap();
    for (text, words) in [
        ("", "not JSON"),
        ("[1]", "`format` is missing"),
        ("{\"format\": 99}", "format 99, this version reads format 1"),
        ("{\"format\": 1, \"stormglass\": \"0\", \"story\": \"rough/holds\"}", "missing field `seed`"),
        (
            "{\"format\": 1, \"stormglass\": \"0\", \"story\": \"rough/hold_s\", \"seed\": 1}",
            "did you mean `rough/holds`?",
        ),
    ] {
        fs::write(folder.path().join("x.json"), text).unwrap();
        call(folder.path(), "replay x.json").code(64).stderr(words);
    }
    fs::write(folder.path().join("x.json"), [0xff, 0xfe]).unwrap();
    call(folder.path(), "replay x.json").code(64).stderr("x.json");
}

fn vacuous() {
    let folder = tempfile::tempdir().unwrap();
    call(folder.path(), "fuzz rough/vacuous --seeds 4").code(0);
    call(folder.path(), "fuzz rough/vacuous --seeds 5")
        .code(3)
        .stdout("never seen in 5 runs: something happens");
    call(folder.path(), "fuzz rough/bugged --from 0 --seeds 20").code(0);
    call(folder.path(), "fuzz rough/excused --seeds 3").code(3).stdout("all 3 runs were inconclusive");
}

fn no_runs() {
    let folder = tempfile::tempdir().unwrap();
    call(folder.path(), "fuzz rough/holds --seeds 0 --junit r.xml --markdown r.md")
        .code(3)
        .stdout("not run")
        .stdout("0 passed");
    let read = |file: &str| fs::read_to_string(folder.path().join(file)).unwrap();
    assert!(read("r.xml").contains("<skipped") && read("r.md").contains("| rough/holds | 0 | 0 | not run |"));
    // One part may have no runs if the whole campaign has some.
    for shard in 1..=3 {
        let line = format!("fuzz rough/holds --from 0 --seeds 2 --shard {shard}/3 --json {shard}.json");
        let said = call(folder.path(), &line).code(0);
        assert_eq!(said.out.contains("not run"), shard == 3, "{}", said.out);
    }
    call(folder.path(), "merge 1.json 2.json 3.json").code(0).stdout("2 runs");
}

fn progress() {
    let folder = tempfile::tempdir().unwrap();
    let run = |interval: &str| {
        let mut command = command(folder.path(), "fuzz rough/lingers --from 0 --seeds 200 --jobs 1");
        let output = command.env("STORMGLASS_PROGRESS", interval).output().unwrap();
        assert_eq!(output.status.code(), Some(0));
        (String::from_utf8(output.stdout).unwrap(), String::from_utf8(output.stderr).unwrap())
    };
    let (out, err) = run("50ms");
    let line = err.lines().next().expect("a line of progress");
    for text in ["/200 runs, ", "0 failed, ", " runs/s"] {
        assert!(line.contains(text), "no {text:?} in {line}");
    }
    assert!(out.contains("200 passed, 0 failed"), "{out}");
    assert_eq!(run("1h").1, "", "a short campaign prints no progress");
    assert!(run("soon").1.contains("STORMGLASS_PROGRESS: 'soon' is not a duration"));
}

fn time() {
    let folder = tempfile::tempdir().unwrap();
    call(folder.path(), "fuzz rough/holds --time 300ms").code(0).stdout("result: ok");
}

fn unwritable() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("file"), "").unwrap();
    call(folder.path(), "fuzz rough/panics --from 0 --seeds 10 --findings file/x").code(70).stderr("file/x");
}
