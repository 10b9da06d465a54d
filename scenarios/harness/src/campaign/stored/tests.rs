//! Reads the samples of every stored format, and writes them again without losing a key.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value, from_slice, to_value};

use super::{FINDING_FORMAT, Finding};
use crate::campaign::state::CampaignState;
use crate::campaign::{Attachments, CampaignResult, SavedRun};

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
