//! Tests the `stormglass` command in four builds: with no built-in systems,
//! only `kv`, the core systems, and all systems. `cargo xtask ci` runs all four.

use std::process::Command;

/// Runs the command in the folder of the guides' examples. Returns its exit code, and both of its outputs.
fn stormglass(line: &str) -> (Option<i32>, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_stormglass"));
    command.args(line.split(' ')).current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/examples"));
    let output = command.output().unwrap();
    (output.status.code(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

#[track_caller]
fn expect(line: &str, code: i32, text: &str) {
    let (ended, printed) = stormglass(line);
    assert!(ended == Some(code) && printed.contains(text), "{line}: {ended:?}\n{printed}");
}

#[test]
fn every_build_checks_histories_and_merges_results() {
    expect("check stale_read.jsonl --model kv", 1, "NOT LINEARIZABLE");
    expect("merge ../../scenarios/tests/released/campaign.json", 0, "600 runs");
}

#[test]
fn the_help_describes_the_command_itself() {
    expect("--version", 0, concat!("stormglass ", env!("CARGO_PKG_VERSION")));
    expect("help maelstrom", 0, "Exit codes of `test`");
    expect("help maelstrom test", 0, "--node-count");
    for line in ["help exec", "help maelstrom test"] {
        assert!(!stormglass(line).1.contains("2m for a story file"), "{line} shows two default timeouts");
    }
}

#[test]
fn options_are_spelled_alike_in_all_commands() {
    expect("merge ../../scenarios/tests/released/campaign.json --json", 0, "\"stories\"");
    for option in ["--findings f", "--out f", "--cpu-limit 1s", "--timeout 1s", "--patience 1s"] {
        expect(&format!("exec {option} --help"), 0, "--findings <DIR>");
    }
    let check = |model| stormglass(&format!("check fine.jsonl --model {model}"));
    assert_eq!(check("list"), check("append-list"));
}

#[cfg(not(feature = "stormglass-kit"))]
#[test]
fn a_command_that_needs_the_systems_says_how_to_install_them() {
    for line in ["list", "fuzz", "systems", "serve", "demo", "run kv/lost_reply", "cluster kv"] {
        expect(line, 64, "cargo install --path scenarios\n");
    }
    expect("run mine/story", 64, "`stormglass::cli`");
}

#[cfg(not(any(feature = "stormglass-stories-raft", feature = "stormglass-stories-mapreduce")))]
#[test]
fn a_command_that_needs_one_system_names_its_feature() {
    let finding = "../../scenarios/tests/released/findings/small-raft.json";
    for line in [
        "fuzz raft",
        "serve raft --id 1",
        "client raft read",
        &format!("replay {finding}"),
        &format!("explain {finding}"),
    ] {
        expect(line, 64, "--no-default-features --features raft ");
    }
    expect("mapreduce wc file", 64, "--features mapreduce ");
}

#[cfg(feature = "kv")]
#[test]
fn the_demo_finds_its_bug() {
    let folder = tempfile::tempdir().unwrap();
    let mut demo = Command::new(env!("CARGO_BIN_EXE_stormglass"));
    demo.args(["demo", "--seeds", "3", "--findings", "out"])
        .env_remove("CARGO")
        .env("STORMGLASS_SHARD", "12/16");
    let output = demo.current_dir(&folder).output().unwrap();
    assert!(!folder.path().join("findings").exists());
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && printed.contains("shrunk and replayed"), "{output:?}");
    assert_eq!(printed.contains("fuzz mapreduce/"), cfg!(feature = "mapreduce"));
    assert_eq!(printed.contains("fuzz shardkv/"), cfg!(feature = "shardkv"));
    assert!(printed.contains("demo.jsonl  NOT LINEARIZABLE") && !printed.contains("runs. 0 "), "{printed}");
    assert!(
        printed.lines().count() <= 60 && printed.lines().all(|line| line.chars().count() <= 100),
        "{printed}"
    );
    assert!(printed.lines().all(|line| !line.ends_with('…') || line.starts_with("    [")), "{printed}");
    // A walk finds the bug, and its faults wait for writes until the shrinker detaches them.
    assert!(printed.contains("one client, two operations") || !cfg!(feature = "raft"), "{printed}");
    let report = std::fs::read_to_string(folder.path().join("out/demo.html")).unwrap();
    assert!(report.contains(if cfg!(feature = "raft") {
        "reads-without-quorum"
    } else {
        "refuses-when-full"
    }));
}

#[cfg(all(feature = "mapreduce", feature = "shardkv"))]
#[test]
fn the_tutorial_of_the_built_in_systems_works() {
    let page = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/start/built-in-systems.md");
    let (page, folder) = (std::fs::read_to_string(page).unwrap(), tempfile::tempdir().unwrap());
    let run = |line: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_stormglass"));
        command.args(line.split(' ')).current_dir(&folder).output().unwrap()
    };
    let outputs = Vec::from_iter(page.lines().filter_map(|line| line.strip_prefix("$ stormglass ")).map(run));
    assert_eq!(Vec::from_iter(outputs.iter().flat_map(|it| it.status.code())), [0, 1, 1, 1, 1]);
    let legend = page.lines().find(|line| line.contains("In the history,")).unwrap();
    let shown = [
        ": ok. 20 runs",
        "NOT LINEARIZABLE",
        legend,
        "after:   two clients, three operations",
        "(120 operations",
    ];
    for (output, text) in outputs.iter().zip(shown) {
        assert!(
            page.contains(text) && String::from_utf8_lossy(&output.stdout).contains(text),
            "{text}: {output:?}"
        );
    }
}

#[cfg(any(feature = "default", feature = "containers"))]
#[test]
fn the_default_build_reads_compose_files() {
    expect("compose compose/compose.yaml", 0, "example/etcd");
}
