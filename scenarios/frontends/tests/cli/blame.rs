//! A failure is named after its cause, and a campaign gets past the bugs of a first start.

use std::path::Path;

use serde_json::Value;
use tempfile::TempDir;

use crate::Test;
use crate::executables::story;
use crate::shell::{Finished, call};

pub(crate) const TESTS: &[Test] = &[
    ("blame::an_error_may_precede_the_last_line", an_error_may_precede_the_last_line),
    ("blame::a_survived_error_does_not_replace_the_reason", a_survived_error_does_not_replace_the_reason),
    ("blame::a_hung_server_hides_no_stall_of_another_role", a_hung_server_hides_no_stall_of_another_role),
    ("blame::the_writes_of_a_setup_client_can_be_lost", the_writes_of_a_setup_client_can_be_lost),
    ("blame::a_hung_server_is_blamed_for_its_action", a_hung_server_is_blamed_for_its_action),
    ("blame::only_some_seeds_lose_the_first_files", only_some_seeds_lose_the_first_files),
    ("blame::a_dominant_failure_comes_with_an_edit", a_dominant_failure_comes_with_an_edit),
    ("blame::a_slow_cluster_gets_a_longer_storm", a_slow_cluster_gets_a_longer_storm),
    ("blame::the_trail_shows_an_earlier_failed_sync", the_trail_shows_an_earlier_failed_sync),
    ("blame::the_trail_shows_a_repeated_put", the_trail_shows_a_repeated_put),
];

const FUZZ: &str = "fuzz s.toml --from 1 --seeds 1";
const NODE: &str = "[[node]]\nname = 'db'\nrun = 'sh c.sh'\nready = 'up'\n";

/// A server that never syncs the file with its id, and refuses an empty one.
const UNSYNCED_ID: &str = "[ -e id ] || { echo 7 >id; touch other; sync other; }
    [ -s id ] || { echo 'ERROR the id is empty'; exit 1; }; echo up; exec sleep 9999";
const POWER_LOSSES: &str = "[faults]\nkinds = ['power-losses']\n";

fn id(ran: &Finished) -> &str {
    &ran.out.split_once("    id ").expect(&ran.out).1[..10]
}

fn tally(folder: &TempDir) -> Value {
    let result = std::fs::read(folder.path().join("result.json")).unwrap();
    serde_json::from_slice::<Value>(&result).unwrap()["stories"][0].take()
}

fn an_error_may_precede_the_last_line() {
    for last_line in ["echo '12:00:05 [INFO] agent: Exit code: code=1'", "echo 'the agent is exiting' >&2"] {
        let fail =
            |error: &str| story(NODE, &format!("echo '12:00:05 [ERROR] {error}'; {last_line}; exit 1"));
        let (Some(one), Some(other)) = (fail("no index"), fail("no segment")) else { return };
        let ran = call(one.path(), FUZZ).code(1).stdout("exit code 1: no index");
        assert_ne!(id(&ran), id(&call(other.path(), FUZZ).code(1)));
    }
}

fn a_hung_server_is_blamed_for_its_action() {
    let script = "[ -e ran ] || echo up; touch ran; exec sleep 9999";
    let crash = "{ at = '1s', kind = 'crashes', nodes = ['db'], for = '100ms' }";
    let backup = "{ at = '2s', kind = 'commands', command = 'backup', nodes = ['db'] }";
    let with = |faults: &str| {
        story(&format!("{NODE}commands.backup = 'sleep 9999'\n[faults]\nsequence = [{faults}]"), script)
    };
    let (Some(plain), Some(with_action)) = (with(crash), with(&format!("{crash}, {backup}"))) else { return };
    let ran =
        call(with_action.path(), FUZZ).code(2).stdout("db is here").stdout("(sleep) in clock_nanosleep");
    assert_eq!(id(&ran), id(&call(plain.path(), FUZZ).code(2)));
}

fn a_survived_error_does_not_replace_the_reason() {
    for reason in ["[FATAL] duplicate key, aborting", "[FATAL] ENOSPC, exiting", "[WARN] checksum mismatch"] {
        let end = format!("sleep 0.5; echo '12:00:06 {reason}'; exit 1");
        let noisy = format!("echo '12:00:05 [ERROR] metrics: cannot reach the collector'; {end}");
        let (Some(plain), Some(noisy)) = (story(NODE, &end), story(NODE, &noisy)) else { return };
        assert_eq!(id(&call(plain.path(), FUZZ).code(1)), id(&call(noisy.path(), FUZZ).code(1)), "{reason}");
    }
}

fn a_hung_server_hides_no_stall_of_another_role() {
    let toml = format!(
        "{NODE}[[node]]\nname = 'store'\nrun = 'sleep 9999'\nidle = true\ncommands.backup = 'sleep 9999'\n\
         [faults]\nsequence = [{{ at = '1s', kind = 'crashes', nodes = ['db'], for = '100ms' }}, \
         {{ at = '2s', kind = 'commands', command = 'backup', nodes = ['store'] }}]"
    );
    let Some(folder) = story(&toml, "[ -e ran ] || echo up; touch ran; exec sleep 9999") else { return };
    call(folder.path(), FUZZ).code(2).stdout("2 distinct failures").stdout("the action `backup` finishes");
}

fn the_writes_of_a_setup_client_can_be_lost() {
    let client = |name, phase, script| {
        format!("[[client]]\nname = '{name}'\non = 'db'\nphase = '{phase}'\nrun = ['sh', '-c', '{script}']\n")
    };
    let clients = client("writer", "setup", "echo 1 >data") + &client("reader", "final", "test -s data");
    let toml = format!("{NODE}{clients}{POWER_LOSSES}[conditions]\nstart = 'formed'");
    let Some(folder) = story(&toml, "echo up; exec sleep 9999") else { return };
    call(folder.path(), "fuzz s.toml --from 0 --seeds 8").code(1).stdout("reader");
}

fn only_some_seeds_lose_the_first_files() {
    let Some(folder) = story(&format!("{NODE}{POWER_LOSSES}"), UNSYNCED_ID) else { return };
    call(folder.path(), "fuzz s.toml --from 0 --seeds 24 --json result.json")
        .code(1)
        .stdout("the id is empty");
    let formed = &tally(&folder)["tested"]["exercised"]["conditions"]["start"]["formed"];
    assert_eq!([&formed["runs"], &formed["failed"]], [20, 0]);
}

fn a_dominant_failure_comes_with_an_edit() {
    let toml = format!("test-first-start = true\n{NODE}[faults]\nkinds = ['power-losses', 'pauses']\n");
    let Some(folder) = story(&toml, UNSYNCED_ID) else { return };
    let ran = call(folder.path(), "fuzz s.toml --from 0 --seeds 12").code(1);
    ran.stdout("reached the last checks").stdout("add to [faults]: `except = [\"power-losses\"]`");
}

fn a_slow_cluster_gets_a_longer_storm() {
    let toml = "[[node]]\nname = 'db'\nrun = 'sleep 9999'\nidle = true\n\
        [[client]]\nname = 'c'\nadapter = 'sh c.sh'\n[check]\nmodel = 'set'\n[faults]\nkinds = ['pauses']\n\
        [conditions]\nstart = 'formed'\ntime-scale = 1\nfault-pace = 'frequent'\ncancellation = 'off'";
    for (first_answer, least, most) in [("0", 10, 11), ("1.5", 20, 21)] {
        let script = format!(
            r#"read -r op; sleep {first_answer}; while :; do case $op in
                *add*) value=${{op##*:}}; all="$all${{all:+,}}${{value%\}}}}"; echo '{{}}';;
                *) echo "{{\"output\": [$all]}}";;
            esac; read -r op || exit 0; done"#
        );
        let Some(folder) = story(toml, &script) else { return };
        let ran = call(folder.path(), &format!("{FUZZ} -v"));
        let seconds = ran.out.split_once("cost of the storm: ").expect(&ran.out).1.split([' ', '.']).next();
        assert!((least..most).contains(&seconds.unwrap().parse::<u32>().unwrap()), "{}", ran.out);
    }
}

/// Returns what the replay of the first seed prints about the store in `blame.py`.
fn trail(bug: &str, faults: &str) -> Option<Finished> {
    if !Path::new("/usr/bin/python3").exists() {
        println!("SKIPPED: Debian's python3 is not installed");
        return None;
    }
    let toml = format!(
        "[[node]]\nname = 'db'\nrun = '/usr/bin/python3 -S c.sh serve'\nready = 'listening'\n\
         [[client]]\nname = 'c'\nadapter = '/usr/bin/python3 -S c.sh'\nenv.BUG = '{bug}'\n\
         [workload]\nsteady = true\n[check]\nmodel = 'kv'\n[faults]\nsequence = [{faults}]"
    );
    let folder = story(&toml, include_str!("blame.py"))?;
    Some(call(folder.path(), "replay s.toml:1").code(1))
}

fn the_trail_shows_an_earlier_failed_sync() {
    let faults = "{ at = '1s', kind = 'sync-errors', nodes = ['db'], for = '1s' }, \
        { at = '9s', kind = 'power-losses', nodes = ['db'], for = '100ms' }";
    let Some(ran) = trail("", faults) else { return };
    ran.stdout("the failed sync may leave a hole in log")
        .stdout("neither rewrites nor truncates those bytes");
}

fn the_trail_shows_a_repeated_put() {
    let Some(ran) = trail("repeats-puts", "{ at = '9s', kind = 'pauses', nodes = ['db'], for = '1ms' }")
    else {
        return;
    };
    ran.stdout("receives the older v").stdout("c has repeated this request");
}
