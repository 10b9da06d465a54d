//! Reads the samples of every stored format, and writes them again without losing a key.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value, from_slice, from_value, json, to_value};

use super::{FINDING_FORMAT, Finding, Outcome};
use crate::campaign::state::CampaignState;
use crate::campaign::{Attachments, CampaignResult, SavedRun};
use crate::outcome::{Failure, FailureSignature, MissingEvidence, RunResult, StoryKind, Verdict, Violation};

fn files_below(folder: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    paths.flat_map(|path| if path.is_dir() { files_below(&path) } else { vec![path] }).collect()
}

/// Returns the sample files that have this top-level JSON key, which tells their kind: only findings have `expected`.
fn samples_with(key: &str) -> Vec<(PathBuf, Value)> {
    let scenarios = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let files =
        ["tests/released", "frontends/tests/cli/samples"].map(|name| files_below(&scenarios.join(name)));
    let read = |path: PathBuf| Some((path.clone(), from_slice::<Value>(&fs::read(path).unwrap()).ok()?));
    files.concat().into_iter().filter_map(read).filter(|(_, json)| json.get(key).is_some()).collect()
}

/// Returns the paths of the values in `stored` that `written` lacks or has changed.
fn lost(stored: &Value, written: &Value, path: &str) -> Vec<String> {
    let total =
        |counts: &Value| counts.as_object().map(|it| it.values().flat_map(Value::as_u64).sum::<u64>());
    let is_removed_schedule = ["guided", "pct1", "pct2", "pct3", "pctcp1", "pctcp2", "starve", "walk"]
        .iter()
        .any(|name| stored == name);
    match stored {
        // The runs of a removed schedule count for the nearest one.
        Value::Object(_) if path.ends_with(".schedules") && total(stored) == total(written) => Vec::new(),
        Value::Object(keys) => keys
            .iter()
            .flat_map(|(key, value)| lost(value, &written[key], &format!("{path}.{key}")))
            .collect(),
        Value::Array(items) => {
            let items = items.iter().enumerate();
            items
                .flat_map(|(index, value)| lost(value, &written[index], &format!("{path}[{index}]")))
                .collect()
        }
        // The name of a removed schedule becomes that of the nearest one.
        _ if stored == written || is_removed_schedule && written.is_string() => Vec::new(),
        _ => vec![format!("{path} = {stored}")],
    }
}

#[test]
fn a_finding_of_each_format_keeps_all_its_keys() {
    let mut formats = BTreeSet::new();
    let mut all_lost = Vec::new();
    for (path, mut stored) in samples_with("expected") {
        // These hashes only served the build that wrote them, and may reveal secrets.
        stored.as_object_mut().unwrap().remove("environment");
        // Format 6 lists a single failure although `identities` says the same.
        let run = stored["expected"].as_object_mut().unwrap();
        // The controls replace these counts, and a replay rehearses to get them.
        run.remove("role_counts");
        let only = |key| run.get(key)?.as_array().filter(|items| items.len() == 1)?.first();
        if only("failures")
            .is_some_and(|it| it.get("former").is_none() && it.get("identity") == only("identities"))
        {
            run.remove("failures");
        }
        let finding = SavedRun::load(&path).unwrap();
        formats.insert(finding.format);
        let attachments = to_value(Attachments::read(&path)).unwrap();
        for mut written in [to_value(finding).unwrap(), to_value(Finding::load(&path).unwrap()).unwrap()] {
            written.as_object_mut().unwrap().extend(attachments.as_object().unwrap().clone());
            all_lost.extend(lost(&stored, &written, &path.display().to_string()));
        }
    }
    assert!(all_lost.is_empty(), "{all_lost:#?}");
    assert_eq!(formats, (1..=FINDING_FORMAT).collect());
}

#[test]
fn results_and_states_of_campaigns_keep_all_their_keys() {
    let (results, states) = (samples_with("stories"), samples_with("tallies"));
    assert!(results.len() >= 4 && !states.is_empty());
    let mut all_lost = Vec::new();
    for (path, stored) in results {
        let result: CampaignResult = serde_json::from_value(stored.clone()).unwrap();
        all_lost.extend(lost(&stored, &to_value(result).unwrap(), &path.display().to_string()));
    }
    for (path, stored) in states {
        let state = CampaignState::load(&path).unwrap();
        all_lost.extend(lost(&stored, &to_value(state).unwrap(), &path.display().to_string()));
    }
    assert!(all_lost.is_empty(), "{all_lost:#?}");
}

fn result() -> RunResult {
    let anomaly = |class: &str| FailureSignature::Anomaly { class: class.into(), fate: None };
    let history = Failure::new(Verdict::Safety, Violation::new("history", "c", "w"));
    let mut run = RunResult::lost("kv/x", u64::MAX, Some("b"), Verdict::Safety, history.violation.clone());
    run.failures = vec![
        history.clone().identified_as(anomaly("G2")),
        Failure { former: Some(anomaly("G")), ..history.identified_as(anomaly("G0")) },
        Failure::new(Verdict::Liveness, Violation::new("converges", "it ends", "it does not")),
    ];
    run.failures[2].details.fault = Some("crashes".into());
    run.rules.known.insert("0123456789".into());
    run.tested.restarts = 2;
    RunResult {
        digest: Some(u64::MAX - 1),
        gaps: vec![MissingEvidence::NoRead],
        profile: StoryKind::Executables,
        ..run
    }
}

#[test]
fn a_result_survives_json_and_the_public_outcome() {
    let json = to_value(result()).unwrap();
    assert_eq!(json["digest"], "0xfffffffffffffffe");
    assert_eq!(json["identities"][1], json!({"kind": "anomaly", "class": "G0"}));
    assert!(json["profile"] == "executables" && json["seen"].is_null(), "{json}");
    let outcome: Outcome = from_value(json).unwrap();
    assert_eq!((outcome.fall.as_ref(), outcome.tested().restarts), (result().violation(), 2));
    assert_eq!(from_value::<RunResult>(to_value(outcome).unwrap()).unwrap(), result());
}

#[test]
fn the_public_outcome_names_the_options_of_its_run() {
    let mut run = RunResult { seed: 3, has_explicit_schedule: true, ..result() };
    run.rules.strategy = "walk".parse().unwrap();
    let outcome: Outcome = from_value(to_value(run).unwrap()).unwrap();
    assert_eq!(outcome.reference(), "kv/x:3:b --schedule random --strategy walk");
}

#[test]
fn an_earlier_outcome_has_a_failure_for_each_identity_and_a_damaged_one_is_refused() {
    let mut json = to_value(result()).unwrap();
    json.as_object_mut().unwrap().remove("failures");
    assert_eq!(from_value::<RunResult>(json.clone()).unwrap().identities(), result().identities());
    json.as_object_mut().unwrap().remove("fall");
    assert!(from_value::<RunResult>(json).is_err());
}
