//! The test program as the command line for its stories.

use std::io::Write;
use std::process::Command;
use std::time::Duration;

use serde_json::Value;
use stormglass::{Stage, sim};

use super::run;

#[test]
fn a_test_program_checks_histories() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("a.jsonl"), include_str!("../../../docs/examples/stale_read.jsonl"))
        .unwrap();
    run(folder.path(), &["stormglass", "check", "a.jsonl", "--model", "kv"]).has(1, &["NOT LINEARIZABLE"]);
}

#[test]
fn a_story_runs_in_a_campaign() {
    let folder = tempfile::tempdir().unwrap();
    let listed =
        run(folder.path(), &["stormglass", "list", "--quiet"]).has(0, &["story/failing/a_put_is_durable"]);
    assert!(!listed.text.contains("clients_must_finish"), "it is expected to fail");
    let words = ["stormglass", "fuzz", "story/passing/nodes", "--from", "0", "--seeds", "4", "--json", "-"];
    let result: Value = serde_json::from_str(&run(folder.path(), &words).has(0, &[]).stdout).unwrap();
    assert_eq!(result["stories"][0]["holds"], 4, "{result}");
    run(folder.path(), &["stormglass", "determinism", "story/passing/nodes", "--seeds", "2"]).has(0, &[]);
    run(folder.path(), &["stormglass", "explore", "story/passing/nodes"]).has(64, &["`native = true`"]);
    run(folder.path(), &["stormglass", "--help"]).has(0, &["fuzz", "shrink"]);
    run(folder.path(), &["stormglass", "--list"]).has(0, &["0 tests"]);
}

#[test]
fn determinism_compares_only_stories_that_ran() {
    let folder = tempfile::tempdir().unwrap();
    let compare = |story| run(folder.path(), &["stormglass", "determinism", story, "--seeds", "2"]);
    compare("story/failing/depends_on_the_host").has(1, &["DIFFERS"]);
    compare("story/failing/is_refused").has(70, &["NOT COMPARED"]);
}

/// Returns whether gdb can run programs here, and says so if not.
fn has_gdb() -> bool {
    let ran = Command::new("gdb").args(["-batch", "-ex", "run", "true"]).output();
    let works = ran.is_ok_and(|ran| String::from_utf8_lossy(&ran.stdout).contains("exited normally"));
    if !works {
        // Unlike `eprintln`, this is shown for a test that passes.
        _ = writeln!(std::io::stderr(), "SKIPPED: gdb is missing, or may not trace programs");
    }
    works
}

#[test]
fn gdb_stops_at_breakpoints_and_at_the_failure() {
    if !has_gdb() {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let commands = ["rbreak failing::parse_reply", "run", "backtrace", "continue", "backtrace", "continue"];
    let mut words = vec!["stormglass", "debug", "story/failing/a_process_panics:7", "--", "-batch"];
    words.extend(commands.iter().flat_map(|command| ["-ex", command]));
    let ran = run(folder.path(), &words).has(0, &["rust_panic", "stormglass_failure"]);
    let frames = ran.text.lines().filter(|line| line.starts_with('#') && line.contains("parse_reply"));
    assert!(frames.count() >= 2 && !ran.text.contains("can change the host"), "{}", ran.text);
}

#[test]
fn gdb_stops_on_a_node_at_a_time() {
    if !has_gdb() {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let debug = |story: &str, options: &str| {
        let line = format!("stormglass debug story/commands/{story}:1 {options} -- -batch -ex");
        run(folder.path(), &Vec::from_iter(line.split(' ').chain(["echo stopped"])))
    };
    for story in ["processes_tick", "tasks_tick"] {
        let ran =
            debug(story, "--node db2 --at 2.5s").has(0, &["\"db2\" hit Temporary breakpoint", "db2 ticks 2"]);
        assert!(!ran.text.contains("db2 ticks 3"), "{}", ran.text);
    }
    debug("tasks_tick", "--setting a=b").has(0, &["no setting `a`"]);
    debug("tasks_tick", "--node db3").has(0, &["no Rust code of a node called 'db3'"]);
    let line = "stormglass debug story/commands/processes_tick:1 --node db2 --at 2.5s -- -batch -ex continue";
    let ran = run(folder.path(), &Vec::from_iter(line.split(' '))).has(0, &["db2 ticks 4"]);
    assert!(!ran.text.contains("no Rust code"), "{}", ran.text);
}

async fn tick() {
    for second in 1..5 {
        sim::time::sleep(Duration::from_secs(1)).await;
        let line = format!("{} ticks {second}\n", sim::node::name());
        sim::guard::suspend(|| std::io::stderr().write_all(line.as_bytes())).unwrap();
    }
}

#[stormglass::story(seeds = 1)]
#[ignore = "part of other tests"]
async fn processes_tick(stage: Stage) {
    _ = ["db1", "db2"].map(|name| stage.world().process(name, tick));
    sim::time::sleep(Duration::from_secs(5)).await;
}

#[stormglass::story(seeds = 1, native = true)]
#[ignore = "part of other tests"]
async fn tasks_tick(stage: Stage) {
    ["db1", "db2"].into_iter().for_each(|name| _ = stage.client(name, tick()));
}

#[test]
fn an_executable_leaves_a_core_file() {
    if !has_gdb() {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let words = ["stormglass", "debug", "story/failing/an_executable_aborts:1", "--cores", "cores"];
    run(folder.path(), &words).has(1, &["shell-1000.core", "SIGABRT", "__libc_start_main"]);
}
