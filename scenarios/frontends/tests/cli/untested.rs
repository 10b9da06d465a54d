//! Tests that a pass names what it has not tested, and that bad luck alone does not prevent one.

use crate::Test;
use crate::executables::{story, story_as_written};
use crate::phases::{NODE, SET};
use crate::shell::{Finished, RemarkKind, call, has};

pub(crate) const TESTS: &[Test] = &[
    ("untested::the_key_edition_is_ignored", the_key_edition_is_ignored),
    ("untested::a_run_without_faults_passes_only_on_request", a_run_without_faults_passes_only_on_request),
    ("untested::a_finished_client_allows_idle_periods", a_finished_client_allows_idle_periods),
    ("untested::an_impossible_condition_is_named", an_impossible_condition_is_named),
    ("untested::an_unlucky_operation_only_warns", an_unlucky_operation_only_warns),
    ("untested::an_unlucky_action_only_warns", an_unlucky_action_only_warns),
];

const FUZZ: &str = "fuzz s.toml --from 1 --seeds 2 -j1";
const ADAPTER: &str =
    "[[client]]\nname = 'c'\non = 'db'\nadapter = 'sh c.sh'\nrate = 2\n[check]\nworkload = 'set'\n";
const PAUSES: &str = "[faults]\nkinds = ['pauses']\n";

fn execute(toml: &str, script: &str, line: &str) -> Option<Finished> {
    story(toml, script).map(|folder| call(folder.path(), line))
}

fn the_key_edition_is_ignored() {
    let digest = |key: &str| {
        let folder = story_as_written(&format!("{key}\n{NODE}"), "")?;
        let ran = call(folder.path(), "run s.toml --seed 1 --json").code(0);
        let run: serde_json::Value = serde_json::from_str(&ran.out).unwrap();
        assert!(run["tested"]["faults"].is_object() && ran.err.is_empty(), "{run}{}", ran.err);
        Some(run["digest"].to_string())
    };
    let plain = digest("");
    for value in ["1", "3", "2024", "'latest'"] {
        assert_eq!(digest(&format!("edition = {value}")), plain, "{value}");
    }
}

fn a_run_without_faults_passes_only_on_request() {
    for line in [FUZZ, "run s.toml --seed 1"] {
        let disks = "[faults]\nkinds = ['read-errors']";
        for (faults, code) in [(disks, 3), ("[faults]\nkinds = []", 0), (PAUSES, 0)] {
            let Some(ran) = execute(&format!("{NODE}{faults}"), "", line) else { return };
            // One seed without a fault may be bad luck, so `run` only warns.
            let out = ran.code(if line == FUZZ { code } else { 0 }).out;
            assert_eq!(out.contains("no fault"), code == 3, "{out}");
        }
    }
}

fn a_finished_client_allows_idle_periods() {
    let setup =
        "[[client]]\nname = 'create'\nphase = 'setup'\nrun = ['bash', '-c', 'echo >/dev/tcp/db/7 || true']\n";
    // The node must outlive a stretched storm and the watch.
    let toml = format!("{NODE}{setup}{ADAPTER}{PAUSES}").replace("'999'", "'9999'");
    let Some(ran) = execute(&toml, SET, "fuzz s.toml --from 0 --seeds 4 -j1 -v") else { return };
    let out = ran.code(0).stdout("failed runs by time-scale").out;
    assert!(!out.contains("condition time-scale"), "{out}");
}

fn an_impossible_condition_is_named() {
    let toml = format!("{NODE}{ADAPTER}{PAUSES}storm = '2s'\nafter = '1s'\n");
    let Some(ran) = execute(&toml, SET, FUZZ) else { return };
    ran.code(0)
        .stdout(
            "never drawn: condition time-scale = 10 or 100, because the story sets the length of its storm",
        )
        .stdout("network = lossy, because the faults do not include `links`")
        .stdout("load = dense, because the clients have a `rate`")
        .stdout("start = forming, because `after` says");
    let chosen = execute(&(toml + "[conditions]\ntime-scale = 1\nnetwork = 'lossy'"), SET, FUZZ).unwrap();
    assert!(!has(&chosen.out, "time-scale") && has(&chosen.out, "network = lossy"), "{}", chosen.out);
}

/// The operation fails during the storm, and afterwards only if it is broken.
fn an_unlucky_operation_only_warns() {
    let toml = format!("{NODE}{ADAPTER}[workload]\noperations = {{ compact = 50 }}\n{PAUSES}storm = '4s'\n");
    for (works, code) in [("[ $(cut -d. -f1 /proc/uptime) -ge $((start + 6)) ]", 0), ("false", 3)] {
        let compact = format!("*compact*) {works} && echo {{}} || echo '{{\"error\":\"busy\"}}';; *add*)");
        let script = format!("start=$(cut -d. -f1 /proc/uptime)\n{}", SET.replace("*add*)", &compact));
        let Some(ran) = execute(&toml, &script, FUZZ) else { return };
        RemarkKind::RareOperationUnanswered.assert_in(&ran.code(code).out);
    }
}

/// The action fails throughout the storm. It works afterwards, or only in the rehearsal, or never.
fn an_unlucky_action_only_warns() {
    let faults = "[faults]\nkinds = ['commands']\nafter = '20s'\nstorm = '2s'";
    let server = "echo up; sleep 15; touch busy late; sleep 8; rm busy; exec sleep 999";
    for (command, code) in [("[ ! -e busy ]", 0), ("[ ! -e late ] && mkdir moved", 0), ("false", 3)] {
        let node = "[[node]]\nname = 'db'\nrun = 'sh c.sh'\nready = 'up'\n";
        let toml = format!("{node}commands.move = ['sh', '-c', '{command}']\n{faults}");
        let Some(ran) = execute(&toml, server, FUZZ) else { return };
        RemarkKind::ActionNeverSucceeded.assert_in(&ran.code(code).out);
    }
}
