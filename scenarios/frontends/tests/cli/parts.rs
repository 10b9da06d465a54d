//! Tests campaigns that are split into shards, and campaign reports.

use std::fs;

use serde_json::json;

use crate::Test;
use crate::campaigns::{interrupt, read, result};
use crate::shell::{call, command, finish};

pub(crate) const TESTS: &[Test] = &[
    ("merged_parts_equal_the_whole_campaign", merges),
    ("parts_of_different_campaigns_are_not_merged", foreign_parts),
    ("the_part_is_read_from_the_environment", array),
    ("findings_can_exit_with_0", exit_zero),
    ("files_of_the_first_version_are_read", released),
    ("results_are_reported_to_ci", ci),
    ("results_are_written_through_links_and_devices", through),
];

fn merges() {
    let folder = tempfile::tempdir().unwrap();
    let line = "fuzz rough/bites rough/holds --bug bites-often --from 5 --seeds 40";
    call(folder.path(), &format!("{line} --json whole.json")).code(1);
    for shard in 1..=3 {
        call(folder.path(), &format!("{line} --shard {shard}/3 --json {shard}.json")).code(1);
    }
    call(folder.path(), "merge 3.json 1.json 2.json --json merged.json").code(1).stdout("1 distinct failure");
    assert_eq!(result(folder.path(), "merged.json"), result(folder.path(), "whole.json"));

    // While shards are missing or running, the result names them.
    call(folder.path(), "merge 1.json 3.json --json some.json").code(1).stdout("parts are missing: 2/3");
    assert_eq!(result(folder.path(), "some.json")["missing"], json!(["2/3"]));
    call(folder.path(), "merge some.json").code(64).stderr("merge its parts");
    let line = "fuzz rough/lingers --from 5 --seeds 900";
    let state = interrupt(folder.path(), &format!("{line} --shard 1/2"));
    let file = state.strip_prefix(folder.path()).unwrap().display();
    call(folder.path(), &format!("merge {file} --junit r.xml"))
        .code(3)
        .stdout("parts are missing: 2/2")
        .stdout("part 1/2 has not finished: ")
        .stdout(" of 450 runs");
    assert!(read(folder.path(), "r.xml").contains("every part has finished"));
}

fn foreign_parts() {
    let folder = tempfile::tempdir().unwrap();
    let fuzz = |line: &str| drop(call(folder.path(), &format!("fuzz rough/holds {line}")).code(0));
    fuzz("--from 0 --seeds 6 --shard 1/2 --json a.json");
    fuzz("--from 1 --seeds 6 --shard 2/2 --json b.json");
    let merge = |files: &str| call(folder.path(), &format!("merge {files}")).code(64);
    merge("a.json b.json").stderr("b.json and a.json are parts of different campaigns");
    merge("a.json a.json").stderr("part 1/2 occurs twice");
    merge("c.json").stderr("c.json");
    fs::write(folder.path().join("c.json"), "[]").unwrap();
    merge("c.json").stderr("not a result of `fuzz --json`");
    fs::remove_file(folder.path().join("c.json")).unwrap();

    fuzz("--from 0 --seeds 6 --shard 2/2 --json c.json");
    let version = concat!(env!("CARGO_PKG_VERSION"), "+");
    let other_build = read(folder.path(), "c.json").replace(version, &format!("{version}77"));
    fs::write(folder.path().join("c.json"), other_build).unwrap();
    merge("a.json c.json").stderr("come from different builds");
    call(folder.path(), "merge a.json c.json --mixed-builds").code(0).stdout("6 runs");
}

fn array() {
    let folder = tempfile::tempdir().unwrap();
    let slurm = |[task, first, count]: [&str; 3], parts: &str, line: &str| {
        let mut command = command(folder.path(), line);
        command
            .env("SLURM_ARRAY_TASK_ID", task)
            .env("SLURM_ARRAY_TASK_MIN", first)
            .env("SLURM_ARRAY_TASK_COUNT", count)
            .env("STORMGLASS_SHARDS", parts);
        finish(&mut command)
    };
    let line = "fuzz rough/holds --from 0 --seeds 7";
    slurm(["2", "1", "4"], "", &format!("{line} -v"))
        .code(0)
        .stdout("SLURM_ARRAY_TASK_ID selects part 2/4")
        .stdout("2 runs");
    // A Slurm task that is resubmitted alone runs its original shard if `STORMGLASS_SHARDS` gives
    // the number of shards. Otherwise it refuses to run.
    slurm(["4", "4", "1"], "4", line).code(0).stdout("part 4/4").stdout("1 passed");
    slurm(["4", "4", "1"], "", line).code(64).stderr("STORMGLASS_SHARDS");
    slurm(["2", "1", "4"], "", &format!("{line} --shard 1/1")).code(0).stdout("7 runs");
    slurm(["2", "1", "4"], "", "fuzz rough/holds --seeds 8").code(64).stderr("needs --from");
    let mut contradicting = command(folder.path(), line);
    contradicting.env("CI_NODE_INDEX", "2").env("CI_NODE_TOTAL", "4").env("STORMGLASS_SHARD", "1/4");
    finish(&mut contradicting).code(64).stderr("STORMGLASS_SHARD").stderr("CI_NODE_INDEX");
}

/// A scheduler that repeats every job that fails needs a code that says that the campaign ended.
fn exit_zero() {
    let folder = tempfile::tempdir().unwrap();
    call(folder.path(), "fuzz rough/panics --from 0 --seeds 10 --exit-zero --json r.json")
        .code(0)
        .stdout("result: FAILED");
    assert_eq!(result(folder.path(), "r.json")["verdict"], "safety_violated");
    call(folder.path(), "merge r.json").code(1);
    call(folder.path(), "merge r.json --exit-zero").code(0);
    call(folder.path(), "merge none.json --exit-zero").code(64);
}

/// A result of version 0.1.0, with a third of the seeds of one story.
fn released() {
    let folder = tempfile::tempdir().unwrap();
    let files = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/released");
    call(folder.path(), &format!("merge {files}/campaign.json --json again.json"))
        .code(0)
        .stdout("600 passed");
    let again = result(folder.path(), "again.json");
    assert_eq!((&again["format"], &again["stormglass"]), (&json!(1), &json!("0.1.0")));
    // Schedules that are one today.
    assert_eq!(again["stories"][0]["schedules"], json!({"fifo": 2, "random": 10, "pos": 7, "pctcp3": 11}));
    call(folder.path(), &format!("fuzz rough/holds --from 0 --seeds 1 --corpus {files}/findings"))
        .code(0)
        .stdout("11 not run, of planted bugs");
}

fn ci() {
    let folder = tempfile::tempdir().unwrap();
    let line = "fuzz rough/panics rough/vacuous --from 0 --seeds 10 --junit r.xml --markdown r.md";
    let output = command(folder.path(), line)
        .env("GITHUB_ACTIONS", "true")
        .env("GITHUB_STEP_SUMMARY", folder.path().join("summary.md"))
        .output()
        .unwrap();
    let out = String::from_utf8(output.stdout).unwrap();
    assert!(out.contains("\n::error title=rough/panics%2C seed 7::PANIC"), "{out}");
    assert!(out.contains("\n::warning title=rough/vacuous::never seen in 10 runs"), "{out}");
    let (xml, page) = (read(folder.path(), "r.xml"), read(folder.path(), "r.md"));
    assert!(xml.contains("<testsuite name=\"rough\" tests=\"2\"") && xml.contains("failures=\"2\""), "{xml}");
    assert!(page.contains("| rough/vacuous | something happens | 0 | **never** |"), "{page}");
    assert!(page.contains("replay rough/panics:7"), "{page}");
    assert_eq!(read(folder.path(), "summary.md"), page);
}

/// A result is written to the target of a link, which is not replaced.
fn through() {
    let folder = tempfile::tempdir().unwrap();
    for (link, to) in [("r.json", "elsewhere.json"), ("r.xml", "/dev/null"), ("r.md", "/dev/null")] {
        std::os::unix::fs::symlink(to, folder.path().join(link)).unwrap();
    }
    let line = "fuzz rough/holds --from 0 --seeds 3 --json r.json --junit r.xml --markdown r.md";
    call(folder.path(), line).code(0);
    for link in ["r.json", "r.xml", "r.md"] {
        assert!(fs::symlink_metadata(folder.path().join(link)).unwrap().is_symlink(), "{link}");
    }
    assert!(read(folder.path(), "elsewhere.json").contains("\"verdict\": \"holds\""));
}
