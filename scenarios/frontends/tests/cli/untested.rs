//! Tests that a pass names what it has not tested, and that bad luck alone does not prevent one.

use crate::Test;
use crate::executables::story;
use crate::phases::{NODE, SET};
use crate::shell::{Finished, alone, call, has};

pub(crate) const TESTS: &[Test] = &[
    ("untested::a_missing_edition_gets_one_line", a_missing_edition_gets_one_line),
    ("untested::a_pass_without_faults_warns", a_pass_without_faults_warns),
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

fn a_missing_edition_gets_one_line() {
    let lines =
        |ran: Finished| (ran.out + &ran.err).lines().filter(|line| line.contains("`edition`")).count();
    for line in [FUZZ, "run s.toml", "rehearse s.toml"] {
        let Some(ran) = execute(NODE, "", line) else { return };
        assert_eq!(lines(ran.stderr("warning: s.toml sets no `edition`")), 1);
        assert_eq!(lines(execute(&format!("edition = 1\n{NODE}"), "", line).unwrap()), 0);
    }
    assert_eq!(lines(alone("run rough/holds").code(0)), 0, "a built-in story");
}

fn a_pass_without_faults_warns() {
    for line in [FUZZ, "run s.toml --seed 1"] {
        for (faults, warns) in [("", true), ("[faults]\nkinds = []", false), (PAUSES, false)] {
            let Some(ran) = execute(&format!("edition = 2\n{NODE}{faults}"), "", line) else { return };
            let out = ran.code(0).out;
            assert_eq!(out.contains("warning: no fault was injected;"), warns, "{out}");
        }
    }
}

fn a_finished_client_allows_idle_periods() {
    let setup =
        "[[client]]\nname = 'create'\nphase = 'setup'\nrun = ['bash', '-c', 'echo >/dev/tcp/db/7 || true']\n";
    // The node must outlive a stretched storm and the watch.
    let toml = format!("edition = 3\n{NODE}{setup}{ADAPTER}{PAUSES}").replace("'999'", "'9999'");
    let Some(ran) = execute(&toml, SET, "fuzz s.toml --from 0 --seeds 4 -j1 -v") else { return };
    let out = ran.code(0).stdout("failed runs by time-scale").out;
    assert!(!out.contains("condition time-scale"), "{out}");
}

fn an_impossible_condition_is_named() {
    let toml = format!("edition = 3\n{NODE}{ADAPTER}{PAUSES}storm = '2s'\nafter = '1s'\n");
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
    let toml = format!(
        "edition = 2\n{NODE}{ADAPTER}[workload]\noperations = {{ compact = 50 }}\n{PAUSES}storm = '4s'\n"
    );
    for (works, code) in [("[ $(cut -d. -f1 /proc/uptime) -ge $((start + 6)) ]", 0), ("false", 3)] {
        let compact = format!("*compact*) {works} && echo {{}} || echo '{{\"error\":\"busy\"}}';; *add*)");
        let script = format!("start=$(cut -d. -f1 /proc/uptime)\n{}", SET.replace("*add*)", &compact));
        execute(&toml, &script, FUZZ)
            .map(|ran| ran.code(code).stdout("no `compact` of the workload was answered"));
    }
}

/// The action fails throughout the storm. It works afterwards, or only in the rehearsal, or never.
fn an_unlucky_action_only_warns() {
    let faults = "[faults]\nkinds = ['commands']\nafter = '20s'\nstorm = '2s'";
    let server = "echo up; sleep 15; touch busy late; sleep 8; rm busy; exec sleep 999";
    for (command, code) in [("[ ! -e busy ]", 0), ("[ ! -e late ] && mkdir moved", 0), ("false", 3)] {
        let node = "[[node]]\nname = 'db'\nrun = 'sh c.sh'\nready = 'up'\n";
        let toml = format!("edition = 2\n{node}commands.move = ['sh', '-c', '{command}']\n{faults}");
        execute(&toml, server, FUZZ).map(|ran| ran.code(code).stdout("the action `move` never succeeded"));
    }
}
