//! What a story does with a failure.

use std::fs;
use std::path::Path;

use super::{Ran, run};

/// The exit code of a test program with a failure.
const FAILED: i32 = 101;

fn test(folder: &Path, variables: &[&str], name: &str) -> Ran {
    run(folder, &[variables, &["--ignored", name]].concat())
}

/// Makes a kept finding look as if another build had saved it. These tests imitate an edit by an environment variable.
pub(crate) fn as_if_edited(file: &Path) {
    let mut finding: serde_json::Value = serde_json::from_slice(&fs::read(file).unwrap()).unwrap();
    finding["stormglass"] = "0.2.1+0000000000000000".into();
    fs::write(file, finding.to_string()).unwrap();
}

#[test]
fn a_failure_is_reduced_explained_and_kept() {
    let folder = tempfile::tempdir().unwrap();
    let test = |variables: &[&str]| test(folder.path(), variables, "a_put_is_durable");
    let first = test(&[])
        .has(FAILED, &["NOT LINEARIZABLE", "shrunk to: one power loss", "its directory was never synced"]);
    let page = fs::read_to_string(first.after("report:  file://")).unwrap();
    assert!(page.contains("power loss"));
    assert!(!Path::new(first.after("report:  file://")).starts_with(std::env::temp_dir().join("stormglass")));
    let (file, _) = first.after("kept:").split_once(',').unwrap();
    let command = first.after("replay:");
    assert!(command.ends_with(&format!("--test story -- --stormglass replay {file}")), "{command}");

    let again = test(&[]).has(FAILED, &[&format!("-- --stormglass replay {file}")]);
    assert_eq!(again.after("NOT LINEARIZABLE"), first.after("NOT LINEARIZABLE"));
    let link = folder.path().join("link");
    std::os::unix::fs::symlink("trace", &link).unwrap();
    run(folder.path(), &["--stormglass", "replay", file, "--trace", "link"])
        .has(1, &[first.after("NOT LINEARIZABLE")]);
    assert!(link.is_symlink() && fs::read_to_string(link).unwrap().contains("power off"));
    let (seed, _) = first.after("fails with seed").split_once(',').unwrap();
    test(&[&format!("STORMGLASS_SEED={seed}")]).has(FAILED, &["NOT LINEARIZABLE", "not shrunk again"]);
    as_if_edited(&folder.path().join(file));
    test(&["SYNCS_FOLDER=1"]).has(0, &["1 passed"]);
}

#[test]
fn a_kept_failure_runs_first_and_must_be_readable() {
    let folder = tempfile::tempdir().unwrap();
    let test = |variables| test(folder.path(), variables, "a_process_panics");
    let first =
        test(&["STORMGLASS_SEED=99"]).has(FAILED, &["seed 99: PANIC on server", "a reply with \\u{1b}[2J"]);
    assert!(!first.text.contains("\x1b[2J"));
    test(&[]).has(FAILED, &["seed 99: "]);
    let file = folder.path().join("kept/story.failing.a_process_panics-99.json");
    fs::write(&file, "<<<<<<< HEAD").unwrap();
    test(&[]).has(FAILED, &["a_process_panics-99.json: not JSON"]);
    fs::remove_file(file).unwrap();
    test(&[]).has(FAILED, &["seed 7: "]);
}

#[test]
fn a_kept_failure_outlives_an_edit_and_is_not_lost_with_its_test() {
    let folder = tempfile::tempdir().unwrap();
    let test = |variables| test(folder.path(), variables, "a_coin_decides");
    let kept = folder.path().join("stormglass-corpus/story.failing.a_coin_decides-1.json");
    test(&["EDITED=1"]).has(0, &["1 passed"]);
    test(&[]).has(FAILED, &["fails with seed 1, see stormglass-corpus/"]);
    test(&["EDITED=1"]).has(FAILED, &["-1.json: still fails"]);
    let orphan = fs::read_to_string(&kept).unwrap().replace("a_coin_decides", "former");
    fs::remove_dir_all(kept.parent().unwrap()).unwrap();
    fs::create_dir(kept.parent().unwrap()).unwrap();
    fs::write(kept.with_file_name("orphan.json"), orphan).unwrap();
    test(&["EDITED=1"]).has(FAILED, &["orphan.json: not run: there is no test `story/failing/former`"]);
}

#[test]
fn a_kept_failure_that_the_same_program_passes_is_undecided() {
    let folder = tempfile::tempdir().unwrap();
    let file = "stormglass-corpus/story.failing.fails_in_one_mode-1.json";
    test(folder.path(), &["MODE=hunter2"], "fails_in_one_mode").has(FAILED, &[file]);
    assert!(!fs::read_to_string(folder.path().join(file)).unwrap().contains("hunter2"));
    test(folder.path(), &[], "fails_in_one_mode").has(FAILED, &["UNDECIDED", file, "MODE is no longer set"]);
    run(folder.path(), &["MODE=other", "stormglass", "replay", file]).has(3, &["MODE has another value"]);
    let campaign = ["stormglass", "fuzz", "story/failing/fails_in_one_mode", "--seeds", "1"];
    run(folder.path(), &[&campaign[..], &["--corpus", "stormglass-corpus"]].concat())
        .has(3, &["not shown to be fixed", "MODE is no longer set"]);
    as_if_edited(&folder.path().join(file));
    test(folder.path(), &[], "fails_in_one_mode").has(0, &["1 passed"]);
}

#[test]
fn the_excerpt_has_all_outages_that_remain_after_shrinking() {
    let folder = tempfile::tempdir().unwrap();
    let text = test(folder.path(), &[], "fails_after_many_outages").has(FAILED, &["shrunk to"]).text;
    for outage in ["server] crashes", "server] is paused"] {
        assert_eq!(text.matches(outage).count(), 12, "{text}");
    }
}

#[test]
fn a_failure_is_printed_before_it_is_shrunk() {
    let folder = tempfile::tempdir().unwrap();
    let ran = test(folder.path(), &[], "a_process_panics");
    // The test runner holds back the final report, which goes to stdout.
    let notes = &ran.text[ran.stdout.len()..];
    assert!(notes.contains("shrinking it") && notes.contains("a reply with"), "{notes}");
}

#[test]
fn many_single_delays_are_left_to_the_command() {
    let folder = tempfile::tempdir().unwrap();
    let ran = test(folder.path(), &[], "no_message_is_slow")
        .has(FAILED, &["100 delayed messages; the command `shrink`"]);
    let (file, _) = ran.after("kept:").split_once(',').unwrap();
    run(folder.path(), &["stormglass", "shrink", file]).has(1, &["delayed messages 100 → 1"]);
}
