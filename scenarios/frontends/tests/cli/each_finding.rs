//! Tests that each finding which a campaign prints replays the failure that it is printed under, also if its run has others.

use std::fs;
use std::path::Path;

use stormglass::internal::RunResult;

use crate::Test;
use crate::executables::story;
use crate::flaky::compiled;
use crate::shell::{Finished, call};

pub(crate) const TESTS: &[Test] = &[
    ("each_finding::of_a_campaign_replays_its_failure", of_a_campaign_replays_its_failure),
    ("each_finding::of_exec_replays_its_failure", of_exec_replays_its_failure),
];

/// A final client fails, and the history is not linearizable.
const TWO_FAILURES: &str = "[[client]]\nname = 'c'\nrun = ['sh', 'c.sh']\n[check]\nmodel = 'kv'\n\
    [[client]]\nname = 'metrics'\nphase = 'final'\nrun = ['sh', '-c', 'echo no page >&2; exit 1']";
const STALE_READ: &str = r#"echo '{"op":"put","key":"x","value":"1"}'; echo '{"return":true}'
    echo '{"op":"get","key":"x"}'; echo '{"output":"7"}'"#;

/// Crashes in one of two functions.
const CRASHES: &str = "static void deposit(int *balance) { *balance = 1; }\n\
    static void withdraw(int *balance) { *balance = -1; }\n\
    int main(int count, char **words) { count > 1 ? withdraw(0) : deposit(0); }";
const TWO_CRASHES: &str = "./a.out | cat; ./a.out withdraw | cat";

/// Returns each finding in the summary of a campaign, after the id that it is printed under.
fn printed_findings(campaign: &Finished) -> Vec<(&str, &str)> {
    let (mut id, mut findings) = ("", Vec::new());
    for line in campaign.out.lines().map(str::trim_start) {
        id = line.strip_prefix("id ").map_or(id, |rest| &rest[..10]);
        findings.extend(line.strip_prefix("saved as ").map(|file| (id, file)));
    }
    findings
}

/// Returns the id of the failure that the replay of a finding reports.
fn replayed_id(folder: &Path, file: &str) -> String {
    let replay = call(folder, &format!("replay {file} --json")).code(1);
    serde_json::from_str::<RunResult>(&replay.out).unwrap().failures[0].id()
}

/// Runs a campaign, and replays its `count` findings and those that they were shrunk from. Returns them with their ids.
fn check(folder: &Path, line: &str, count: usize) -> Vec<(String, String)> {
    let campaign = call(folder, line).code(1);
    let findings = printed_findings(&campaign);
    assert_eq!(findings.len(), count, "{}{}", campaign.out, campaign.err);
    for (id, file) in &findings {
        let original = file.strip_suffix(".min.json").map(|name| format!("{name}.json"));
        for file in original.as_deref().into_iter().chain([*file]) {
            assert_eq!(replayed_id(folder, file), *id, "{file} of `{line}`:\n{}", campaign.out);
        }
    }
    findings.into_iter().map(|(id, file)| (id.to_owned(), file.to_owned())).collect()
}

fn of_a_campaign_replays_its_failure() {
    let Some(folder) = story(TWO_FAILURES, STALE_READ) else { return };
    let (folder, fuzz) = (folder.path(), "fuzz s.toml --from 1 --seeds 1 --jobs 1");
    for (id, file) in check(folder, fuzz, 2) {
        call(folder, &format!("shrink {file} --budget 2 --jobs 1 -o {id}/min.json")).code(1);
        assert_eq!(replayed_id(folder, &format!("{id}/min.json")), id);
        fs::write(folder.join("known"), format!("{id} s.toml: an open bug")).unwrap();
        check(folder, &format!("{fuzz} --known known --findings known-{id}"), 2);
    }
}

fn of_exec_replays_its_failure() {
    let Some(folder) = compiled(CRASHES) else { return };
    let (folder, exec) = (folder.path(), "exec --from 1 --seeds 1 --jobs 1 --shrink-time 20ms");
    fs::write(folder.join("c.sh"), TWO_CRASHES).unwrap();
    for (id, file) in check(folder, &format!("{exec} -- sh c.sh"), 2) {
        assert!(file.ends_with(".min.json"), "{file}");
        fs::write(folder.join("known"), format!("{id} exec: an open bug")).unwrap();
        check(folder, &format!("{exec} --known known --findings known-{id} -- sh c.sh"), 1);
    }
    fs::write(folder.join("c.sh"), "echo 'not ok 1 - one'; echo 'not ok 2 - two'; exit 1").unwrap();
    check(folder, &format!("{exec} -- sh c.sh"), 2);
}
