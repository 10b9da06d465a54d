//! What the released version wrote keeps its meaning: the keys of every `--json`, and the findings.

#![cfg(feature = "systems")]

mod messages;

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

/// Keys of each command's JSON, one a line: `run .fall.claim string`.
const GOLDEN: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/compatibility/json.txt");

/// The command lines, and the files that they write instead of printing. Later ones read the files of earlier ones.
const LINES: [(&str, Option<&str>); 18] = [
    ("list kv --json", None),
    ("systems --json", None),
    ("run kv/lost_reply --seed 1 --json", None),
    ("run kv/lost_reply --seed 1 --bug err-version-after-resend --json", None),
    ("fuzz kv/lost_reply --from 0 --seeds 3 --shard 1/2 --json one.json", Some("one.json")),
    ("fuzz kv/lost_reply --from 0 --seeds 3 --shard 2/2 --json two.json", Some("two.json")),
    ("merge one.json two.json --json whole.json", Some("whole.json")),
    (
        "fuzz kv/lost_reply --from 0 --seeds 3 --bug err-version-after-resend --json broken.json",
        Some("broken.json"),
    ),
    ("shrink kv/lost_reply:1:err-version-after-resend -o small.json --json", None),
    ("replay small.json --json", Some("small.json")),
    ("replay small.json --json", None),
    ("explain small.json --moments 3 --futures 3 --json", None),
    ("explore kv/lost_reply --seed 1 --budget 20 --json", None),
    ("bugs kv/lost_reply --seeds 20 --json", None),
    ("determinism kv/lost_reply --seeds 2 --json", None),
    ("check stale_read.jsonl --model kv --json", None),
    ("check write_skew.edn --model list-append --level serializable --json", None),
    ("mapreduce wc stale_read.jsonl --reduce 1 --workers 1 -o out --json", None),
];

/// Tables whose keys are data: events, schedules, signatures, streams.
const TABLES: [&str; 6] = [".seen", ".schedules", ".failures", ".points", ".decided_by", ".counters"];

/// Replays findings of format 1. Their planted bugs are still there, so none may count as fixed. A seed may mean another
/// run today, and then only similar runs can find the failure again.
#[test]
fn no_finding_of_the_first_format_counts_as_fixed() {
    let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released");
    let folders = ["findings", "reworded"].map(|name| std::fs::read_dir(released.join(name)).unwrap());
    // Use a temporary working directory, because a replay may save a new finding there.
    let scratch = tempfile::tempdir().unwrap();
    let mut failing = 0;
    for file in folders.into_iter().flatten() {
        // The record of a verification is written next to its finding.
        let file = file.unwrap();
        let path = scratch.path().join(file.file_name());
        std::fs::copy(file.path(), &path).unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_stormglass"));
        command.current_dir(&scratch);
        let output = command.arg("replay").arg(&path).args(["--trace", "/dev/null"]).output().unwrap();
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(
            matches!(output.status.code(), Some(1..=3)),
            "{}: {}\n{errors}",
            path.display(),
            output.status
        );
        failing += u32::from(output.status.code() != Some(3));
    }
    assert!(failing >= 20, "only {failing} of 23 fail again");
}

#[test]
fn an_interrupted_campaign_of_format_9_resumes() {
    let state = "campaign-5d36d1cc8a9375e6.state";
    let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/format-9/interrupted");
    let folder = tempfile::tempdir().unwrap();
    std::fs::copy(released.join(state), folder.path().join(state)).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_stormglass"));
    let output =
        command.args("fuzz --resume --findings . --json -".split(' ')).current_dir(&folder).output().unwrap();
    let result: Value = serde_json::from_slice(&output.stdout).expect("a result");
    let tally = &result["stories"][0];
    // The state has 20 failures in 138 runs.
    assert!(tally["runs"] == 300 && tally["safety_violated"].as_u64() > Some(20), "{tally}");
}

#[test]
fn a_released_result_of_a_campaign_is_read() {
    let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/campaign-twopc.json");
    let stored: Value = serde_json::from_slice(&std::fs::read(&released).unwrap()).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_stormglass"));
    let output = command.arg("merge").arg(released).args(["--json", "-"]).output().unwrap();
    let merged: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert!(stored["stories"][0]["runs"].as_u64() > Some(0));
    assert_eq!(merged["stories"], stored["stories"]);
}

/// `UPDATE_GOLDENFILES=1` adds new keys to the list.
#[test]
fn every_json_has_the_released_keys() {
    let folder = tempfile::tempdir().unwrap();
    let examples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/examples");
    for file in ["stale_read.jsonl", "write_skew.edn"] {
        std::fs::copy(examples.join(file), folder.path().join(file)).unwrap();
    }
    let mut present = BTreeSet::new();
    for (line, file) in LINES {
        let mut command = Command::new(env!("CARGO_BIN_EXE_stormglass"));
        let output = command.args(line.split(' ')).current_dir(folder.path()).output().unwrap();
        let text =
            file.map_or(output.stdout, |file| std::fs::read(folder.path().join(file)).unwrap_or_default());
        let json = serde_json::from_slice(&text)
            .unwrap_or_else(|error| panic!("{line}: {error}\n{}", String::from_utf8_lossy(&output.stderr)));
        let name = if file == Some("small.json") { "finding" } else { line.split(' ').next().unwrap() };
        keys(&json, &format!("{name} "), &mut present);
    }
    let released = std::fs::read_to_string(GOLDEN).unwrap_or_default();
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
        present.extend(released.lines().map(str::to_owned));
        std::fs::write(GOLDEN, Vec::from_iter(present).join("\n") + "\n").unwrap();
        return;
    }
    let missing: Vec<&str> = released.lines().filter(|key| !present.contains(*key)).collect();
    assert!(
        released.lines().count() > 150 && missing.is_empty(),
        "gone, or of another type:\n{}",
        missing.join("\n")
    );
}

/// Adds the path and type of every value. The keys of a table whose keys are data are written as `*`.
fn keys(value: &Value, path: &str, found: &mut BTreeSet<String>) {
    let kind = match value {
        Value::Null => "null",
        Value::Bool(_) => "bool",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(items) => {
            items.iter().for_each(|item| keys(item, &format!("{path}[]"), found));
            return;
        }
        Value::Object(fields) => {
            let is_data = TABLES.iter().any(|table| path.ends_with(table)) || path.ends_with(".points.*");
            for (key, field) in fields {
                keys(field, &format!("{path}.{}", if is_data { "*" } else { key }), found);
            }
            return;
        }
    };
    found.insert(format!("{path} {kind}"));
}
