//! The verification of a fix finishes, and is not repeated.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;
use stormglass::{Stage, story};

use super::failures::as_if_edited;
use super::{Ran, run};

const FAILED: i32 = 101;

/// Fails in the seeds that `BUG` divides. `HIDDEN` spares the test's own seed, as an edit may do. If `DECIDED` is set, only
/// the seeds that it divides have a verdict.
#[story(seeds = 1, from = 0, native = true)]
#[ignore = "part of other tests"]
async fn has_a_rare_bug(stage: Stage) {
    let seed = stage.seed().0;
    let divides = |name| std::env::var(name).ok().map(|number| seed.is_multiple_of(number.parse().unwrap()));
    let is_hidden = seed == 0 && std::env::var_os("HIDDEN").is_some();
    assert!(is_hidden || divides("BUG") != Some(true), "the bug");
    if divides("DECIDED") == Some(false) {
        stage.inconclusive("nothing was tested").await;
    }
}

fn test(folder: &Path, variables: &[&str]) -> Ran {
    run(folder, &[variables, &["--ignored", "has_a_rare_bug", "--nocapture"]].concat())
}

fn kept_file(folder: &Path, ran: &Ran) -> PathBuf {
    folder.join(ran.after("kept:").split_once(',').unwrap().0)
}

/// Finds the bug, and returns the file of its finding as it would be after an edit of the program.
fn find(folder: &Path, bug: &str) -> PathBuf {
    let ran = test(folder, &[bug]).has(FAILED, &["the bug"]);
    let file = kept_file(folder, &ran);
    as_if_edited(&file);
    file
}

#[test]
fn every_command_withdraws_a_fix_when_it_sees_the_bug_again() {
    let folder = tempfile::tempdir().unwrap();
    let (folder, file) = (folder.path(), find(folder.path(), "BUG=2"));
    // Only a seed of this campaign fails, and none of the similar runs.
    let fuzz = "BUG=1000003 HIDDEN=1 stormglass fuzz story/fixes/has_a_rare_bug --from 1000003 --seeds 1 --corpus stormglass-corpus";
    for command in [vec!["BUG=2", "stormglass", "replay", file.to_str().unwrap()], fuzz.split(' ').collect()]
    {
        test(folder, &[]).has(0, &["not seen in"]);
        assert!(file.with_extension("fix").exists());
        run(folder, &command).has(1, &["the bug"]);
        assert!(!file.with_extension("fix").exists(), "{command:?}");
    }
}

#[test]
fn a_verified_fix_costs_fewer_runs_until_the_bug_is_back() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    find(folder, "BUG=2");
    let whole = test(folder, &[]).has(0, &[]).after("not seen in").to_owned();
    let runs: u64 = whole.split(' ').next().unwrap().parse().unwrap();
    let again = test(folder, &[]).has(0, &["verified before"]).after("runs, and").to_owned();
    assert!(again.split(' ').next().unwrap().parse::<u64>().unwrap() < runs.div_ceil(2), "{again}");
    let campaign = "stormglass fuzz story/fixes/has_a_rare_bug --seeds 1 --corpus stormglass-corpus -v";
    let ran = run(folder, &Vec::from_iter(campaign.split(' '))).has(0, &["verified"]);
    assert!(!ran.text.contains("not shown"), "{}", ran.text);

    // The next fix must be verified again, whether the replay or a similar run has failed.
    for variables in [&["BUG=2"][..], &["BUG=2", "HIDDEN=1"]] {
        let ran = test(folder, variables).has(FAILED, &["the bug"]);
        if ran.text.contains("kept:") {
            as_if_edited(&kept_file(folder, &ran));
        }
        test(folder, &[]).has(0, &[&format!("has_a_rare_bug-0.json: not seen in {whole}")]);
    }
}

#[test]
fn an_undecided_verification_continues_with_the_same_program() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let file = find(folder, "BUG=1");
    let slowly = || test(folder, &["DECIDED=6"]);
    let first = slowly().has(FAILED, &["UNDECIDED", "18 are needed"]).after("only").to_owned();

    // The runs of another program do not count.
    let record = file.with_extension("fix");
    let mut stored: Value = serde_json::from_slice(&fs::read(&record).unwrap()).unwrap();
    stored["unfinished"]["program"] = "another".into();
    fs::write(&record, stored.to_string()).unwrap();
    assert_eq!(slowly().has(FAILED, &[]).after("only"), first);

    let replay = || run(folder, &["DECIDED=6", "stormglass", "replay", file.to_str().unwrap()]);
    let last = (0..8).map(|_| replay()).find(|ran| ran.code != Some(3));
    last.expect("the passes add up").has(0, &["not seen in 18 runs"]);
    slowly().has(0, &["verified before"]);
}

#[test]
fn a_rare_failure_is_measured_until_it_has_a_rate() {
    let folder = tempfile::tempdir().unwrap();
    let file = find(folder.path(), "BUG=250");
    let finding: Value = serde_json::from_slice(&fs::read(file).unwrap()).unwrap();
    assert_eq!(finding["reproduction"]["failed"], 3, "{}", finding["reproduction"]);
}

#[test]
fn a_rare_bug_that_returns_is_seen() {
    let folder = tempfile::tempdir().unwrap();
    let (folder, file) = (folder.path(), find(folder.path(), "BUG=40"));
    test(folder, &[]).has(0, &["not seen in"]);
    let record = fs::read(file.with_extension("fix")).unwrap();
    test(folder, &[]).has(0, &["verified before"]);
    assert_eq!(fs::read(file.with_extension("fix")).unwrap(), record);
    // Too few of the runs have a verdict.
    test(folder, &["DECIDED=40"]).has(FAILED, &["UNDECIDED", "10 minutes"]);
    // Each divisor stands for another build, in which other runs fail.
    for bug in ["BUG=37", "BUG=41", "BUG=43"] {
        let copy = tempfile::tempdir().unwrap();
        let kept = copy.path().join(file.strip_prefix(folder).unwrap());
        fs::create_dir(kept.parent().unwrap()).unwrap();
        fs::copy(&file, &kept).unwrap();
        fs::write(kept.with_extension("fix"), &record).unwrap();
        test(copy.path(), &[bug, "HIDDEN=1"]).has(FAILED, &["still fails"]);
    }
}

#[test]
fn a_finding_without_a_rate_is_undecided_until_the_user_accepts_its_fix() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let file = find(folder, "BUG=99999999999");
    let is_undecided =
        || test(folder, &[]).has(FAILED, &["UNDECIDED", "60 similar runs passed", "--tries N"]);
    is_undecided();
    let replay = |tries| run(folder, &["stormglass", "replay", file.to_str().unwrap(), "--tries", tries]);
    replay("3").has(0, &[]);
    is_undecided();
    replay("100").has(0, &[]);
    test(folder, &[]).has(0, &["verified before", "and 50 similar runs"]);

    // Earlier versions also saved such a record for runs that showed nothing.
    let record = file.with_extension("fix");
    let text = fs::read_to_string(&record).unwrap();
    fs::write(record, text.replace("\"is_verified\": true", "\"is_verified\": false")).unwrap();
    is_undecided();
}
