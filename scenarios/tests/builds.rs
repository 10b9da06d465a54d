//! The command in each of its builds: without systems, as the README installs it; with `kv`, as `cargo demo` builds it;
//! and whole. `cargo xtask ci` runs these tests in all three.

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
    expect("demo --seeds 100", 0, "fails, found in");
}

#[cfg(any(feature = "default", feature = "containers"))]
#[test]
fn the_default_build_reads_compose_files() {
    expect("compose compose/compose.yaml", 0, "example/etcd");
}
