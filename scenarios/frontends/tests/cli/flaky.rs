//! `exec` on flaky programs. They are compiled by `cc`, with which Rust links.

use std::fs;
use std::io::Write;
use std::os::fd::OwnedFd;
use std::process::Command;

use serde_json::Value;
use tempfile::TempDir;

use crate::Test;
use crate::executables::story;
use crate::shell::{call, command, finish};

pub(crate) const TESTS: &[Test] = &[
    ("flaky::a_runner_without_tests_is_undecided", a_runner_without_tests_is_undecided),
    ("flaky::a_full_simulator_is_undecided", a_full_simulator_is_undecided),
    (
        "flaky::a_race_within_an_instruction_is_reduced_to_its_line",
        a_race_within_an_instruction_is_reduced_to_its_line,
    ),
    ("flaky::a_deadlock_has_the_stacks", a_deadlock_has_the_stacks),
    ("flaky::time_varies_within_its_bound", time_varies_within_its_bound),
    ("flaky::a_timer_is_late_after_a_long_start", a_timer_is_late_after_a_long_start),
    ("flaky::a_free_port_can_be_bound_again", a_free_port_can_be_bound_again),
    ("flaky::naps_are_no_rest", naps_are_no_rest),
    ("flaky::a_trace_changes_no_run", a_trace_changes_no_run),
    ("flaky::a_known_spin_loop_repeats_and_holds_up_no_work", a_known_spin_loop_repeats_and_holds_up_no_work),
    ("flaky::a_replay_looks_up_places_only_on_request", a_replay_looks_up_places_only_on_request),
    ("flaky::a_story_is_reduced_to_its_preemptions", a_story_is_reduced_to_its_preemptions),
    ("flaky::each_test_has_its_rate_and_finding", each_test_has_its_rate_and_finding),
    ("flaky::input_arrives_and_files_are_kept", input_arrives_and_files_are_kept),
    ("flaky::a_pipe_arrives_and_is_not_consumed", a_pipe_arrives_and_is_not_consumed),
    ("flaky::a_socket_arrives_and_is_not_consumed", a_socket_arrives_and_is_not_consumed),
    ("flaky::cargo_builds_once_on_this_machine", cargo_builds_once_on_this_machine),
    ("flaky::a_test_finds_its_binary_in_both_layouts", a_test_finds_its_binary_in_both_layouts),
    ("flaky::a_failure_names_the_option_for_a_hidden_path", a_failure_names_the_option_for_a_hidden_path),
    ("flaky::a_failure_keeps_the_files_that_it_names", a_failure_keeps_the_files_that_it_names),
    ("flaky::a_stored_command_opens", a_stored_command_opens),
    ("flaky::procfs_has_mappings_traffic_and_init", procfs_has_mappings_traffic_and_init),
];

const RACES: &str = include_str!("flaky.c");
const TIMING: &str = include_str!("timing.c");

pub(crate) fn compiled(source: &str) -> Option<TempDir> {
    let folder = story("", "")?;
    fs::write(folder.path().join("flaky.c"), source).unwrap();
    finish(Command::new("cc").args(["-g", "-pthread", "flaky.c"]).current_dir(&folder)).code(0);
    Some(folder)
}

fn a_race_within_an_instruction_is_reduced_to_its_line() {
    let Some(folder) = compiled(RACES) else { return };
    let folder = folder.path();
    call(folder, "exec --from 1 --seeds 50 -- ./a.out atomic").code(0);
    call(folder, "exec --from 1 --seeds 20 --processors 1 -- ./a.out plain").code(0);
    assert!(!folder.join("findings").exists());
    let found = call(folder, "exec --from 1 --shrink-time 5m -- ./a.out plain")
        .code(1)
        .stdout("uses the same memory in work (flaky.c:14)")
        .stdout("called from main (flaky.c:39)");
    let finding = found.out.lines().find_map(|line| line.strip_prefix("next: rough replay ")).unwrap();
    call(folder, &format!("replay {finding}")).code(1).stdout("is preempted for");
    assert!(
        fs::read_to_string(folder.join(finding.replace("min.json", "html"))).unwrap().contains("flaky.c:14")
    );
}

fn a_deadlock_has_the_stacks() {
    let Some(folder) = compiled(RACES) else { return };
    let found = call(folder.path(), "exec --from 1 --shrink-time 0 -- ./a.out deadlock")
        .code(2)
        .stdout("DEADLOCK after");
    assert_eq!(found.stdout("main (flaky.c:39)").out.matches("work (flaky.c:19)").count(), 2);
}

fn time_varies_within_its_bound() {
    let Some(folder) = compiled(RACES) else { return };
    let folder = folder.path();
    call(folder, "exec --from 1 --shrink-time 5m -- ./a.out slow").code(1).stdout("it needs a long stall");
    call(folder, "exec --from 1 --seeds 50 --max-stall 1ms -- ./a.out slow").code(0);
    call(folder, "exec --from 1 --shrink-time 0 --max-stall 0 -- ./a.out midnight")
        .code(1)
        .stdout("--max-stall=0s");
}

fn a_timer_is_late_after_a_long_start() {
    let Some(folder) = compiled(TIMING) else { return };
    call(folder.path(), "exec --from 1 --seeds 50 --shrink-time 0 -- ./a.out timer").code(1);
}

fn a_free_port_can_be_bound_again() {
    let Some(folder) = compiled(include_str!("ports.c")) else { return };
    call(folder.path(), "exec --seed 1 -- ./a.out").code(0);
}

fn naps_are_no_rest() {
    let Some(folder) = compiled(TIMING) else { return };
    call(folder.path(), "exec --seed 1 --processors 1 --max-stall 0 -- ./a.out busy").code(0);
}

fn a_trace_changes_no_run() {
    let Some(folder) = compiled(RACES) else { return };
    fs::create_dir(folder.path().join("findings")).unwrap();
    for seed in 1..=6 {
        let run = |option| {
            call(folder.path(), &format!("exec --seed {seed} {option}-- ./a.out atomic")).stderr("digest").err
        };
        assert_eq!(run("--trace findings/t.jsonl "), run(""));
    }
}

fn a_known_spin_loop_repeats_and_holds_up_no_work() {
    let Some(folder) = compiled(include_str!("spin.c")) else { return };
    fs::create_dir(folder.path().join("findings")).unwrap();
    for seed in 1..=3 {
        let run = |option| {
            let command = format!("exec --seed {seed} --max-stall 10ms {option}-- ./a.out");
            call(folder.path(), &command).code(0).stderr("digest").err
        };
        assert_eq!(run("--trace findings/t.jsonl "), run(""));
    }
}

fn a_replay_looks_up_places_only_on_request() {
    let Some(folder) = compiled(RACES) else { return };
    let folder = folder.path();
    let found = call(folder, "exec --from 1 --seeds 50 --shrink-time 0 -- ./a.out plain").code(1);
    let finding = found.out.lines().find_map(|line| line.strip_prefix("next: rough replay ")).unwrap();
    call(folder, &format!("replay {finding}")).code(1).stdout("was reproduced");
    let plain = fs::read_to_string(folder.join(finding.replace(".json", ".trace.jsonl"))).unwrap();
    assert!(plain.contains("is preempted for") && !plain.contains("flaky.c:"));
    call(folder, &format!("replay {finding} --trace findings/t.jsonl")).code(1).stdout("was reproduced");
    assert!(fs::read_to_string(folder.join("findings/t.jsonl")).unwrap().contains("flaky.c:14"));
}

fn a_story_is_reduced_to_its_preemptions() {
    let Some(folder) = compiled(RACES) else { return };
    let folder = folder.path();
    fs::write(folder.join("s.toml"), "[[client]]\nname = 'c'\nrun = ['./a.out', 'plain']\nprocessors = 2")
        .unwrap();
    let fails = |seed: &u32| call(folder, &format!("run s.toml --seed {seed}")).out.contains("exit code 1");
    let seed = (1..100).find(fails).unwrap();
    let shrunk = call(folder, &format!("shrink s.toml:{seed} --json -o min.json --budget 100")).code(1);
    let report = serde_json::from_str::<Value>(&shrunk.out).unwrap();
    let after = report["after"].as_str().unwrap();
    assert!(after.contains("one preemption") || after.contains("two preemptions"), "{report}");
    call(folder, "replay min.json").code(1).stdout("work (flaky.c:14)");
}

fn each_test_has_its_rate_and_finding() {
    let script = "ls; echo 'not ok 1 - broken'; [ $(od -An -N1 -tu1 /dev/urandom) -lt 128 ] || echo 'not ok 2 - coin'; exit 1";
    let Some(folder) = story("", script) else { return };
    let found = call(folder.path(), "exec --from 1 --seeds 16 --shrink-time 0 --json -- sh c.sh").code(1);
    let kinds = &serde_json::from_str::<Value>(&found.out).unwrap()["kinds"];
    let rate = |index: usize| kinds[index]["seeds"].as_array().unwrap().len();
    assert!(
        kinds[0]["name"] == "coin" && rate(0) < 16 && kinds[1]["name"] == "broken" && rate(1) == 16,
        "{kinds}"
    );
    let replayed = call(folder.path(), &format!("replay --json {}", kinds[0]["finding"].as_str().unwrap()));
    assert!(!replayed.code(1).stdout("coin passes").out.contains("| findings"));
}

fn input_arrives_and_files_are_kept() {
    let Some(folder) = story("", "mkdir logs; cat >logs/copy; exit 1") else { return };
    let (folder, bytes) = (folder.path(), Vec::from_iter(0..=255));
    fs::write(folder.join("input"), &bytes).unwrap();
    let mut exec = command(folder, "exec --from 7 --seeds 1 --shrink-time 0 --keep logs -- sh c.sh");
    let out = finish(exec.stdin(fs::File::open(folder.join("input")).unwrap())).code(1).out;
    let after = |label| out.lines().find_map(|line| line.strip_prefix(label)).unwrap();
    let kept = folder.join(after("kept files, by seed: ")).join("7/logs/copy");
    fs::remove_file(&kept).unwrap();
    call(folder, after("  repeat:  rough ")).code(1);
    assert_eq!(fs::read(kept).unwrap(), bytes);
    assert!(!folder.join("logs").exists());
}

fn a_pipe_arrives_and_is_not_consumed() {
    let (reader, writer) = std::io::pipe().unwrap();
    arrives_and_is_not_consumed(&reader.into(), writer);
}

fn a_socket_arrives_and_is_not_consumed() {
    let (reader, writer) = std::os::unix::net::UnixStream::pair().unwrap();
    arrives_and_is_not_consumed(&reader.into(), writer);
}

fn arrives_and_is_not_consumed(reader: &OwnedFd, mut writer: impl Write) {
    let Some(folder) = story("", "wc -c") else { return };
    let exec = |options: &str| {
        let mut exec = command(folder.path(), &format!("exec --seed 1 {options}-- sh c.sh"));
        finish(exec.stdin(reader.try_clone().unwrap()))
    };
    writer.write_all(b"one\ntwo\n").unwrap();
    exec("").code(3).stderr("had not arrived");
    exec("-- sh -c : ").code(0);
    exec("-- sh /dev/stdin ").code(3);
    drop(writer);
    assert_eq!(
        ["", "", "--stdin - ", ""].map(|options| exec(options).code(0).out),
        ["8\n", "8\n", "8\n", "0\n"]
    );
}

fn cargo_builds_once_on_this_machine() {
    let Some(folder) = story("", "") else { return };
    let folder = folder.path();
    fs::write(folder.join("Cargo.toml"), "package.name = 'shop'\nlib.path = 'lib.rs'\n[workspace]").unwrap();
    for name in [".cargo", "a b"] {
        fs::create_dir(folder.join(name)).unwrap();
    }
    fs::write(folder.join(".cargo/config.toml"), "env.SLOW = '1'").unwrap();
    let exec = |source: &str| {
        fs::write(folder.join("lib.rs"), source).unwrap();
        let mut exec = command(folder, "exec --seeds 2 --shrink-time 0 --");
        exec.env("TMPDIR", folder.join("a b"));
        finish(
            exec.args([env!("CARGO"), "--color", "never", "test"])
                .env_remove("CARGO_TARGET_DIR")
                .env_remove("RUSTC_WRAPPER"),
        )
    };
    exec("fn").code(64).stderr("the tests were not built");
    let source = r#"#[test] fn named() { std::env::var("SLOW").unwrap(); panic!("{:?}", std::env::var("CARGO_PKG_NAME")) }"#;
    exec("").code(3).stdout("no test ran");
    let found = exec(source).code(1).stdout(r#"Ok("shop")"#).stdout("named failed").stdout("in 2 of 2 runs");
    let replay = found.out.lines().find_map(|line| line.strip_prefix("next: rough ")).unwrap();
    call(folder, replay).code(1).stderr("build it again");
}

/// Cargo builds outside of the workspace, and keeps tests apart from binaries.
fn a_test_finds_its_binary_in_both_layouts() {
    let Some(folder) = story("", "") else { return };
    let package = folder.path().join("shop");
    fs::create_dir(&package).unwrap();
    let manifest = "package.name = 'shop'\nbin = [{ name = 'shop', path = 'main.rs' }]\n\
                    test = [{ name = 'starts', path = 'starts.rs' }]\n[workspace]";
    let test = r#"#[test] fn starts() { std::process::Command::new(env!("CARGO_BIN_EXE_shop")).status().unwrap(); }"#;
    for (name, text) in [("Cargo.toml", manifest), ("main.rs", "fn main() {}"), ("starts.rs", test)] {
        fs::write(package.join(name), text).unwrap();
    }
    for is_new in ["false", "true"] {
        let mut exec = command(&package, "exec --seeds 1 --shrink-time 0 --");
        exec.args([env!("CARGO"), "test", "--test=starts"]).env_remove("RUSTC_WRAPPER");
        exec.env("RUSTC_BOOTSTRAP", "1").env("CARGO_UNSTABLE_BUILD_DIR_NEW_LAYOUT", is_new);
        exec.env("CARGO_TARGET_DIR", folder.path().join("target"));
        finish(exec.env("CARGO_BUILD_BUILD_DIR", folder.path().join("build"))).code(0);
    }
}

fn a_failure_names_the_option_for_a_hidden_path() {
    let Some(folder) = story("", "") else { return };
    // The advice first looks for `../../data` from `inner`, which must not lead into the shared temporary folder.
    let outer = folder.path().join("outer");
    let (inner, absolute) = (outer.join("inner"), outer.join("data"));
    fs::create_dir_all(&inner).unwrap();
    fs::write(&absolute, "").unwrap();
    for script in ["cat ../data", "mkdir a; cd a; cat ../../data", &format!("cat {}", absolute.display())] {
        fs::write(inner.join("t.sh"), script).unwrap();
        let exec = |options| call(&inner, &format!("exec --seeds 1 --shrink-time 0 {options} -- sh t.sh"));
        exec("").code(1).stdout("--readable ../data shows it");
        exec("--readable ../data").code(0);
    }
}

fn a_failure_keeps_the_files_that_it_names() {
    let script = "echo page $TOKEN >/tmp/page.html; echo new >s.toml; : >/tmp/other
        echo see /tmp/page.html and s.toml in /tmp.; seq 100; exit 1";
    let Some(folder) = story("# old", script) else { return };
    let folder = folder.path();
    let exec = |seeds: &str| {
        call(folder, &format!("exec {seeds} --shrink-time 0 --env TOKEN=Secret-4711 -- sh c.sh")).code(1)
    };
    let found = exec("--from 1 --seeds 25 --jobs 1");
    let saved = Vec::from_iter(found.out.lines().filter_map(|line| line.strip_prefix("  saved: ")));
    let [page, changed] = saved[..] else { panic!("{}", found.out) };
    assert_eq!(fs::read_to_string(page).unwrap(), "page Secret-4711\n");
    assert_eq!(fs::read_to_string(changed).unwrap(), "new\n");
    assert!(page.contains("/cache/private/"), "{page}");
    assert!(fs::read_to_string(folder.join("s.toml")).unwrap().contains("# old"));
    let seeds = folder.join(page).ancestors().nth(3).unwrap().to_owned();
    assert_eq!(fs::read_dir(&seeds).unwrap().count(), 20);
    exec("--from 25 --seeds 1");
    assert!(seeds.join("25/tmp/page.html").exists());
}

fn a_stored_command_opens() {
    let stored = "format = 1\n[command]\nprogram = '/bin/sh'\narguments = ['-c', 'read a; exit $a$B']\nfolder = '/'\n\
        environment = [{ name = 'B', value = '2' }]\nreadable = []\nhidden = '/findings'\ninput = '4'\nprocessors = 4\n\
        memory = 4294967296\nis_strict = false\ndeadline = { secs = 9, nanos = 0 }\ntimeout = { secs = 600, nanos = 0 }\n\
        max_stall = { secs = 0, nanos = 0 }";
    let Some(folder) = story("", "") else { return };
    let run = |text: &str| {
        fs::write(folder.path().join("a.exec.toml"), text).unwrap();
        call(folder.path(), "run a.exec.toml --seed 1")
    };
    run(stored).code(1).stdout("exit code 42");
    run(&stored.replace("format = 1", "format = 9")).code(64).stderr("format 9");
}

fn procfs_has_mappings_traffic_and_init() {
    let script = "grep -A1 stack /proc/$$/smaps; cat /proc/net/dev; taskset -p 1; ! taskset -p 1 1";
    let Some(folder) = story("", script) else { return };
    call(folder.path(), "exec --seed 1 -- sh c.sh")
        .code(0)
        .stdout("[stack]\nSize:")
        .stdout("eth0:")
        .stdout("mask: f");
}

fn a_runner_without_tests_is_undecided() {
    for (empty, other) in [
        ("testing: warning: no tests to run\nPASS", "PASS"),
        ("test result: ok. 0 passed; 0 failed; 2 ignored", "test result: ok. 10 passed; 0 failed"),
        ("Ran 2 tests in 0.0s\nOK (skipped=2)", "Ran 2 tests in 0.0s\nOK (skipped=1)"),
        ("=== 3 skipped in 0.01s ===", "=== 1 passed, 3 skipped in 0.01s ==="),
        ("Tests:   2 skipped, 2 total", "Tests:   1 skipped, 1 passed, 2 total"),
        ("[  PASSED  ] 0 tests.", "[  PASSED  ] 1 test."),
        ("[INFO] No tests to run.", "[INFO] Tests run: 4, Failures: 0"),
        ("1..0", "ok 1 - a"),
    ] {
        let Some(folder) = story("", &format!("echo '{empty}'; [ $# = 0 ] || echo '{other}'")) else {
            return;
        };
        call(folder.path(), "exec --from 1 --seeds 1 -- sh c.sh").code(3).stdout("no test ran");
        call(folder.path(), "exec --seed 1 -- sh c.sh both").code(0);
    }
}

fn a_full_simulator_is_undecided() {
    let Some(folder) = story("", "dd if=/dev/urandom of=data bs=1M count=400 conv=fsync") else { return };
    call(folder.path(), "exec --from 1 --seeds 1 --memory 300M -- sh c.sh")
        .code(3)
        .stdout("the disks of all nodes");
}
