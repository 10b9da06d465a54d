//! Tests faults that are triggered by events such as log lines, both at random and in fixed
//! sequences, and workloads that vary by seed.

use std::collections::BTreeSet;

use crate::Test;
use crate::executables::{run, story};
use crate::phases::{NODE, SET};
use crate::shell::call;

pub(crate) const TESTS: &[Test] = &[
    (
        "search::a_crash_between_two_writes_is_found_and_verified",
        a_crash_between_two_writes_is_found_and_verified,
    ),
    ("search::faults_respect_their_kinds_and_max_down", faults_respect_their_kinds_and_max_down),
    ("search::faults_at_events_spare_a_pid_file", faults_at_events_spare_a_pid_file),
    ("search::a_longer_timeout_is_no_fix", a_longer_timeout_is_no_fix),
    ("search::a_sequence_waits_for_a_line", a_sequence_waits_for_a_line),
    ("search::a_hold_stops_only_one_thread", a_hold_stops_only_one_thread),
    ("search::a_thread_is_held_at_a_log_line", a_thread_is_held_at_a_log_line),
    ("search::reads_dominate_while_leaders_are_paused", reads_dominate_while_leaders_are_paused),
    ("search::a_delay_has_one_direction", a_delay_has_one_direction),
    ("search::the_mix_varies_unless_it_is_steady", the_mix_varies_unless_it_is_steady),
    ("search::a_story_adds_its_own_operations", a_story_adds_its_own_operations),
    (
        "search::a_majority_must_work_while_a_minority_stays_down",
        a_majority_must_work_while_a_minority_stays_down,
    ),
];

const SCRIPTED: &str = "[[node]]\nname = 'db'\nrun = ['bash', 'c.sh', '{index}']\n";
const ADAPTER: &str = "[[client]]\nname = 'c'\nadapter = ['sh', 'c.sh']\n[check]\nworkload = 'set'\n";

fn a_crash_between_two_writes_is_found_and_verified() {
    // The script fails only after a crash between creating `state` and writing to it. That window
    // lasts microseconds, and contains no `fsync` that could trigger a fault.
    let script = "[ -e state ] && [ ! -s state ] && exit 1; echo 1 >state; sleep 999";
    let Some(folder) = story(&format!("{SCRIPTED}[faults]\nkinds = ['crashes']\nstorm = '2s'"), script)
    else {
        return;
    };
    let folder = folder.path();
    let found = call(folder, "fuzz s.toml --from 0 --seeds 100 -j1 --fail-fast -v")
        .code(1)
        .stdout("fault strategies: events");
    let finding = found.out.split("saved as ").nth(1).unwrap().lines().next().unwrap();
    call(folder, &format!("shrink {finding} -o min.json")).stdout("before db could write /story/state");
    for (write, code) in [("sleep 0.001; echo 2 >state", 1), ("echo 1 >new; mv new state", 0)] {
        std::fs::write(folder.join("c.sh"), script.replace("echo 1 >state", write)).unwrap();
        call(folder, "replay min.json").code(code);
    }
}

fn faults_at_events_spare_a_pid_file() {
    let script = "[ -e db.pid ] && [ ! -s db.pid ] && exit 1; echo starting; echo $$ >db.pid; exec sleep 999";
    let Some(folder) = story(&format!("{SCRIPTED}[faults]\nkinds = ['crashes']\nstorm = '2s'"), script)
    else {
        return;
    };
    call(folder.path(), "fuzz s.toml --from 0 --seeds 30 -j1").code(0);
    let toml = format!("{SCRIPTED}[faults]\nkinds = ['crashes']\nstorm = '2s'\nspared-files = ['*.lock']");
    std::fs::write(folder.path().join("s.toml"), toml).unwrap();
    call(folder.path(), "fuzz s.toml --from 0 --seeds 100 -j1 --fail-fast --strategy events").code(1);
}

fn a_longer_timeout_is_no_fix() {
    // A rotation pauses each server for at most 27 % of the storm, so only a stretched pause exceeds 300 s.
    let script = "while SECONDS=0; read -t 20 <> <(:); ((SECONDS < 60)); do :; done; exit 1";
    let toml = format!("{SCRIPTED}count = 3\n[faults]\nkinds = ['pauses']\nstorm = '10m'");
    let Some(folder) = story(&toml, script) else { return };
    let folder = folder.path();
    let fails = |seed: &u32| {
        !call(folder, &format!("run s.toml --seed {seed} --strategy rotation")).out.contains("ok after")
    };
    let seed = (1..20).find(fails).unwrap();
    call(folder, &format!("shrink s.toml:{seed} --strategy rotation -o min.json"))
        .code(1)
        .stdout("pauses 1 → 1");
    std::fs::write(folder.join("c.sh"), script.replace("60", "300")).unwrap();
    call(folder, "fuzz s.toml --from 0 --seeds 4 --strategy rotation").code(0);
    call(folder, "replay min.json").code(1).stdout("still fails");
}

fn faults_respect_their_kinds_and_max_down() {
    let toml = format!(
        "{SCRIPTED}count = 3\nleader = 'f'\n[faults]\nkinds = ['crashes', 'partitions']\nmax-down = 1\nstorm = '2s'"
    );
    let Some(folder) =
        story(&toml, "for word in a b c d e f; do echo $word; echo >$word; done; exec sleep 999")
    else {
        return;
    };
    let mut strategies = BTreeSet::new();
    let all = ["catch-up", "elections", "episodes", "events", "rotation", "walk"];
    for (seed, strategy) in (0..18).zip(all.iter().cycle()) {
        let ran = call(
            folder.path(),
            &format!("run s.toml --seed {seed} --strategy {strategy} --json --trace t.jsonl"),
        )
        .code(0);
        let outcome: serde_json::Value = serde_json::from_str(&ran.out).unwrap();
        let keys = |name: &str| outcome["tested"][name].as_object().unwrap().keys().cloned();
        assert!(keys("faults").all(|it| it == "crash" || it == "partition"), "{outcome}");
        strategies.extend(keys("strategies"));
        let mut down = 0;
        for line in std::fs::read_to_string(folder.path().join("t.jsonl")).unwrap().lines() {
            down += i32::from(line.contains(r#""what":"crash""#))
                - i32::from(line.contains(r#""what":"restart""#));
            assert!((0..=1).contains(&down), "seed {seed}: {line}");
        }
    }
    assert_eq!(Vec::from_iter(strategies), all);
}

fn a_sequence_waits_for_a_line() {
    let toml = format!(
        "{SCRIPTED}count = 3\nleader = 'leads'\n[faults]\nafter = '1s'\nsequence = [\n\
         {{ at = '0s', on = 'leads', delay = '5ms', kind = 'pauses', nodes = ['printer'], for = '1ms' }},\n\
         {{ at = '1s', kind = 'crashes', nodes = ['former-leader'], for = '1s' }}]"
    );
    let script = "case $1 in 3) date +'leads at %S';; 2) sleep 4; echo leads;; esac; sleep 999";
    let Some(folder) = story(&toml, script) else { return };
    let ran = call(folder.path(), "run s.toml --seed 1 --schedule fifo --json --logs").code(0);
    ran.stdout("pause: db2, 5 ms after db2 printed").stdout("crash: db3").stderr("db3: leads at 06");
    run(&toml, "sleep 999").unwrap().code(3).stdout("no node printed \"leads\"");
    run(&toml.replace("on = 'leads', delay = '5ms',", ""), "").unwrap().code(64).stderr(":9: `printer`");
}

fn a_hold_stops_only_one_thread() {
    let toml = format!(
        "{SCRIPTED}[faults]\nsequence = [{{ at = '0s', kind = 'holds', nodes = ['db'], for = '5s' }}]"
    );
    let script =
        "(sleep 1; echo >file; date +'held until %S') & sleep 2; echo >other; date +'free at %S'; sleep 999";
    run(&toml, script).map(|ran| ran.code(0).stderr("held until 05").stderr("free at 02"));
    let toml = toml.replace("nodes = ['db']", "on = 'elected', nodes = ['printer']");
    let script = script.replace("echo >file", "echo elected");
    run(&toml, &script).map(|ran| ran.code(0).stderr("held until 06").stderr("free at 02"));
}

fn a_thread_is_held_at_a_log_line() {
    // The server never uses its disk. It fails if printing a line takes a second.
    let script =
        "sleep 8; for word in {a..z}; do SECONDS=0; echo $word; ((SECONDS)) && exit 1; done; sleep 999";
    let Some(folder) = story("", script) else { return };
    let with = |faults: &str, command: &str| {
        std::fs::write(folder.path().join("s.toml"), format!("{SCRIPTED}[faults]\n{faults}")).unwrap();
        call(folder.path(), command)
    };
    let fuzz = "fuzz s.toml --from 0 --seeds 20 -j1 --fail-fast";
    with("kinds = ['stalls']", fuzz).code(0);
    let found = with("kinds = ['holds']", fuzz).code(1);
    let finding = found.out.split("saved as ").nth(1).unwrap().lines().next().unwrap();
    let shrunk =
        call(folder.path(), &format!("shrink {finding} --sequence")).stdout("right after db printed");
    with(&shrunk.out[shrunk.out.find("\n#").unwrap()..], "run s.toml --seed 0").code(1);
}

fn reads_dominate_while_leaders_are_paused() {
    let client = ADAPTER.replace("[check]\nworkload = 'set'", "rate = 10\n[check]\nmodel = 'kv'");
    let script = r#"while read -r line; do echo "$line" >&2; echo '{"type":"fail"}'; done"#;
    let toml = format!(
        "deadline = '1s'\n{NODE}count = 3\n{client}\n[faults]\nkinds = ['pauses']\nafter = '0s'\n[conditions]\nload = 'steady'\ncancellation = 'off'"
    );
    let Some(folder) = story(&toml, script) else { return };
    for seed in 0..3 {
        let ran = call(folder.path(), &format!("run s.toml --seed {seed} --logs --strategy rotation"));
        let operations = ran.err.lines().filter(|line| line.contains("\"op\"")).take(90);
        assert!(operations.filter(|line| line.contains("\"get\"")).count() > 52, "{}", ran.err);
    }
}

fn a_delay_has_one_direction() {
    let toml = format!(
        "{SCRIPTED}count = 2\n[faults]\nsequence = [{{ at = '0s', kind = 'delays', nodes = ['db1'], from = ['db2'], for = '5s' }}]"
    );
    let script = "sleep 1; [ $1 = 1 ] && (echo >/dev/tcp/db2/7); date +'answered at %S'; sleep 999";
    let Some(folder) = story(&toml, script) else { return };
    call(folder.path(), "run s.toml --seed 1 --logs --trace t.jsonl").stderr("db1: answered at 05");
    let trace = std::fs::read_to_string(folder.path().join("t.jsonl")).unwrap();
    assert_eq!(trace.matches("\"hold\"").count(), 1);
}

fn the_mix_varies_unless_it_is_steady() {
    let script = r#"while read -r line; do echo "$line" >&2; case $line in *get*) echo '{"output":null}';; *) echo {};; esac; done"#;
    for (table, varies) in
        [("", true), ("[workload]\nsteady = true", false), ("[workload]\nreads = 1\nwrites = 9", true)]
    {
        let client = ADAPTER.replace("[check]\nworkload = 'set'", "rate = 10\n[check]\nmodel = 'kv'");
        let Some(folder) = story(&format!("deadline = '1s'\n{client}{table}"), script) else { return };
        let is_uneven = |seed| {
            let logs = call(folder.path(), &format!("run s.toml --seed {seed} --logs")).err;
            let [reads, writes] = ["\"get\"", "\"put\""].map(|verb| {
                logs.lines()
                    .filter(|it| it.contains("\"op\""))
                    .take(90)
                    .filter(|it| it.contains(verb))
                    .count()
            });
            assert!(reads > 0 && writes > 0, "{logs}");
            reads > 2 * writes || writes > 2 * reads
        };
        assert_eq!((0..8).any(is_uneven), varies, "{table}");
    }
}

fn a_story_adds_its_own_operations() {
    let toml = format!("{NODE}{ADAPTER}[workload]\noperations = {{ compact = 5 }}");
    for (compact, code) in [("echo {}", 0), (": >set; echo {}", 1)] {
        let script = SET.replace("*add*)", &format!("*compact*) {compact};; *add*)"));
        run(&toml, &script).map(|ran| ran.code(code));
    }
    let script = SET.replace("*add*)", "*compact*) echo '{\"error\":\"unknown\"}';; *add*)");
    run(&toml, &script).map(|ran| ran.stdout("no `compact` of the workload was answered"));
    // A campaign is undecided if a custom operation fails in every run, but passes if the operation
    // succeeds in some runs.
    for (test, code) in [("false", 3), ("[ $((luck % 2)) = 0 ]", 0)] {
        let script = script.replace("*compact*)", &format!("*compact*) {test} && echo {{}} ||"));
        let Some(folder) = story(&toml, &format!("luck=$(od -An -N1 -tu1 /dev/urandom)\n{script}")) else {
            return;
        };
        call(folder.path(), "fuzz s.toml --from 0 --seeds 12").code(code);
    }
    run(&toml.replace("compact", "add"), SET)
        .map(|ran| ran.code(64).stderr(":10: `add` is a generated operation"));
}

fn a_majority_must_work_while_a_minority_stays_down() {
    let toml = format!(
        "{NODE}count = 3\n{ADAPTER}progress = '3s'\n[faults]\nkinds = ['pauses']\nstorm = '1s'\nminority-stays-down = '8s'"
    );
    run(&toml, SET).map(|ran| ran.code(0).stdout("1 crash"));
    let stuck = SET.replace("*add*)", "*add*) case $(date +%S) in 0[1-8]) exit;; esac;");
    run(&toml, &stuck).map(|ran| ran.code(2).stdout("for 8 s: crash: db"));
    run(&toml.replace("progress = '3s'", ""), SET).map(|ran| ran.code(64).stderr("needs `progress`"));
}
