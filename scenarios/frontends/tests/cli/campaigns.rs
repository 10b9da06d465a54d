//! Campaigns that are interrupted, share a folder, or are started with a corpus.

use std::collections::BTreeSet;
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use serde_json::{Value, json};

use crate::Test;
use crate::shell::{Finished, call, command, finish};

pub(crate) const TESTS: &[Test] = &[
    ("a_killed_campaign_is_resumed_with_the_same_result", resumes),
    ("resuming_needs_an_interrupted_campaign", nothing_to_resume),
    ("campaigns_share_a_folder", shared_folder),
    ("a_campaign_does_not_run_in_two_processes", running),
    ("a_campaign_killed_during_its_corpus_repeats_it", resumes_corpus),
    ("a_campaign_continues_with_a_copy_of_its_program", copied_program),
    ("a_campaign_survives_the_end_of_its_program_file", deleted_program),
    ("a_campaign_with_very_many_seeds_starts_at_once", endless),
    ("the_corpus_runs_first", corpus),
    ("a_finding_of_the_corpus_keeps_its_overrides", corpus_with_overrides),
    ("a_run_that_needs_too_much_memory_ends_alone", memory),
    ("a_campaign_ends_when_stdout_is_closed_and_can_be_resumed", closed_stdout),
];

pub(crate) fn read(folder: &Path, file: &str) -> String {
    fs::read_to_string(folder.join(file)).unwrap()
}

/// Reads a campaign's JSON result and removes the CPU time, which differs from run to run.
pub(crate) fn result(folder: &Path, file: &str) -> Value {
    let mut result: Value = serde_json::from_str(&read(folder, file)).unwrap();
    assert!(result.as_object_mut().unwrap().remove("cpu_ms").unwrap().is_u64());
    result
}

/// Returns the states in the folder `findings`.
pub(crate) fn states(folder: &Path) -> Vec<PathBuf> {
    let files = fs::read_dir(folder.join("findings")).into_iter().flatten();
    files
        .map(|file| file.unwrap().path())
        .filter(|path| path.extension().is_some_and(|extension| extension == "state"))
        .collect()
}

fn resumes() {
    let folder = tempfile::tempdir().unwrap();
    let line = "fuzz rough/bites rough/lingers --from 0 --seeds 60 --bug bites-often";
    call(folder.path(), &format!("{line} --findings whole --json whole.json")).code(1);

    let is_running = || !states(folder.path()).is_empty();
    let mut kills = 0;
    for attempt in 0..40_u64 {
        // The original command line resumes it, too.
        let line = if attempt % 2 == 0 {
            format!("{line} --json parts.json")
        } else {
            "fuzz --resume --json parts.json".into()
        };
        let mut child =
            command(folder.path(), &line).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        while attempt == 0 && !is_running() {
            std::thread::park_timeout(Duration::from_millis(2));
        }
        // On a busy machine only the long, late attempts get anything done.
        std::thread::park_timeout(Duration::from_millis(60 + 45 * attempt + attempt.pow(3) / 4));
        kills += usize::from(child.try_wait().unwrap().is_none());
        child.kill().unwrap();
        child.wait().unwrap();
        // The state is removed last: without it the campaign has printed its result.
        if !is_running() {
            break;
        }
    }
    assert!(kills > 1, "it ended before it could be interrupted");
    assert!(!is_running(), "the state is removed at the end");
    assert_eq!(result(folder.path(), "parts.json"), result(folder.path(), "whole.json"));
    // Both have findings of the lowest seeds. There may be another one of a seed that ended before a lower
    // one.
    let names = |path: &str| -> BTreeSet<String> {
        let entries = fs::read_dir(folder.path().join(path)).unwrap();
        entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
    };
    let result: Value = serde_json::from_str(&read(folder.path(), "whole.json")).unwrap();
    let failure = &result["stories"][0]["failures"]["claim: no node is bitten"];
    for seed in &failure["seeds"].as_array().unwrap()[..3] {
        let begins = format!("rough.bites-{seed}-");
        let of = |path: &str| names(path).into_iter().find(|name| name.starts_with(&begins)).unwrap();
        let (one, other) = (of("whole"), of("findings"));
        assert_eq!(
            read(folder.path(), &format!("whole/{one}")),
            read(folder.path(), &format!("findings/{other}"))
        );
    }
}

fn nothing_to_resume() {
    let folder = tempfile::tempdir().unwrap();
    call(folder.path(), "fuzz --resume").code(64).stderr("no interrupted campaign found");
    call(folder.path(), "fuzz --resume --seeds 3").code(64).stderr("--seeds");
    fs::create_dir(folder.path().join("findings")).unwrap();
    fs::write(folder.path().join("findings/campaign.state"), "{").unwrap();
    call(folder.path(), "fuzz --resume").code(64).stderr("not the state of a campaign");
}

/// Starts a campaign, kills it as soon as it has saved its state, and returns the state's file.
pub(crate) fn interrupt(folder: &Path, line: &str) -> PathBuf {
    let before = states(folder);
    let mut child = command(folder, line).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    let new = || states(folder).into_iter().find(|state| !before.contains(state));
    let state = (0..1000).find_map(|_| {
        std::thread::park_timeout(Duration::from_millis(5));
        new()
    });
    child.kill().unwrap();
    child.wait().unwrap();
    assert!(new().is_some(), "it saved no state, or has ended");
    state.unwrap()
}

/// Neither another campaign nor another part of the same one is in the way of an interrupted one.
fn shared_folder() {
    let folder = tempfile::tempdir().unwrap();
    let line = "fuzz rough/lingers --from yesterday --seeds 300";
    let state = interrupt(folder.path(), line);
    let before = fs::read(&state).unwrap();
    call(folder.path(), "fuzz rough/holds --from today --seeds 3").code(0);
    assert_eq!(fs::read(&state).unwrap(), before);
    let other = interrupt(folder.path(), &format!("{line} --shard 2/3"));
    let said = call(folder.path(), "fuzz --resume")
        .code(64)
        .stderr("2 campaigns, or parts of one, were interrupted");
    let choice = said.err.split([' ', ',', '\n']).find(|word| word.contains("-part-2-of-3")).unwrap();
    call(folder.path(), &format!("fuzz {choice}")).code(0).stdout("continues after").stdout(" 100 runs");
    assert!(!other.exists());
    call(folder.path(), "fuzz --resume").code(0).stdout("continues after").stdout(" 300 runs");
    assert_eq!(fs::read_dir(folder.path().join("findings")).unwrap().count(), 0, "nothing is left");

    fs::write(&state, "{").unwrap();
    call(folder.path(), "fuzz --resume").code(64).stderr("not the state of a campaign");
    // A campaign that could not start leaves nothing behind.
    call(folder.path(), "fuzz rough/holds --from 0 --seeds 3 --findings new --corpus nowhere").code(64);
    assert_eq!(fs::read_dir(folder.path().join("new")).unwrap().count(), 0);
}

fn running() {
    let folder = tempfile::tempdir().unwrap();
    let line = "fuzz rough/lingers --from 0 --seeds 100000 --jobs 1";
    let mut child = command(folder.path(), line).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    while states(folder.path()).is_empty() {
        std::thread::park_timeout(Duration::from_millis(5));
    }
    for again in [line, "fuzz --resume"] {
        call(folder.path(), again).code(64).stderr("another process is running this campaign");
    }
    child.kill().unwrap();
    child.wait().unwrap();
}

fn resumes_corpus() {
    let folder = tempfile::tempdir().unwrap();
    call(folder.path(), "fuzz rough/panics --from 0 --seeds 10 --findings corpus").code(1);
    let one: Value = serde_json::from_str(&read(folder.path(), "corpus/rough.panics-7.json")).unwrap();
    for seed in 0..400 {
        let mut more = one.clone();
        (more["story"], more["seed"]) = (json!("rough/lingers"), json!(seed));
        fs::write(folder.path().join(format!("corpus/a-{seed}.json")), more.to_string()).unwrap();
    }
    interrupt(folder.path(), "fuzz rough/panics rough/lingers --from 100 --seeds 3 --corpus corpus --jobs 1");
    call(folder.path(), "fuzz --resume")
        .code(1)
        .stdout("continues after 0 runs")
        .stdout("--corpus corpus: 401 findings run, 1 still fail")
        .stdout("still fails: panic");
}

/// Runs a command line with another program.
fn run_as(program: &Path, folder: &Path, line: &str) -> Finished {
    let mut command = std::process::Command::new(program);
    command.args(line.split(' ')).current_dir(folder).env(crate::shell::AS_COMMAND, "1");
    finish(&mut command)
}

/// A build is known by its content, not by its place or its age.
fn copied_program() {
    let folder = tempfile::tempdir().unwrap();
    let line = "fuzz rough/lingers --from 0 --seeds 300";
    interrupt(folder.path(), line);
    let copy = folder.path().join("copy");
    fs::copy(std::env::current_exe().unwrap(), &copy).unwrap();
    let said = run_as(&copy, folder.path(), line).code(0).stdout("continues after");
    assert!(!said.err.contains("built again"), "{}", said.err);

    interrupt(folder.path(), line);
    // One more byte at the end does not change what the program does.
    fs::OpenOptions::new().append(true).open(&copy).unwrap().write_all(b"x").unwrap();
    run_as(&copy, folder.path(), "fuzz --resume --json r.json")
        .code(0)
        .stderr("this program was built again since the campaign began");
    let builds = result(folder.path(), "r.json")["stormglass"].as_str().unwrap().to_owned();
    assert_eq!(builds.split(['+', '.']).count(), 5, "a version and two builds: {builds}");
}

/// New workers start although the file of the program is gone.
fn deleted_program() {
    let folder = tempfile::tempdir().unwrap();
    let copy = folder.path().join("copy");
    fs::copy(std::env::current_exe().unwrap(), &copy).unwrap();
    let mut command = std::process::Command::new(&copy);
    command.args(["fuzz", "rough/falls", "--from", "0", "--seeds", "40", "--json", "r.json"]);
    command.current_dir(folder.path()).env(crate::shell::AS_COMMAND, "1").stdout(Stdio::null());
    let mut campaign = command.spawn().unwrap();
    fs::remove_file(&copy).unwrap();
    assert_eq!(campaign.wait().unwrap().code(), Some(1));
    assert_eq!(result(folder.path(), "r.json")["stories"][0]["runs"], 40);
}

/// The number of seeds is too large to count them first.
fn endless() {
    let folder = tempfile::tempdir().unwrap();
    let said = call(folder.path(), "fuzz rough/holds --from 0 --seeds 1000000000000000 --time 200ms").code(0);
    assert!(!said.out.contains(" 0 runs"), "{}", said.out);
}

fn corpus() {
    let folder = tempfile::tempdir().unwrap();
    call(folder.path(), "fuzz rough/panics --from 0 --seeds 10 --findings corpus").code(1);
    call(folder.path(), "fuzz rough/panics --from 100 --seeds 10 --corpus corpus")
        .code(1)
        .stdout("1 finding run, 1 still fail")
        .stdout("rough/panics, seed 7");
    call(folder.path(), "fuzz rough/holds --from 100 --seeds 10 --corpus corpus")
        .code(0)
        .stdout("0 findings run, 0 still fail");
    call(folder.path(), "fuzz rough/holds --corpus nowhere").code(64).stderr("--corpus nowhere");
    let kept = read(folder.path(), "corpus/rough.panics-7.json");
    fs::write(
        folder.path().join("corpus/older.json"),
        kept.replace("rough/panics", "rough/had_another_name"),
    )
    .unwrap();
    call(folder.path(), "fuzz rough/holds --from 100 --seeds 10 --corpus corpus")
        .code(3)
        .stderr("corpus/older.json: not run: there is no story `rough/had_another_name`")
        .stdout("; 1 not run, of stories that do not exist");
}

/// Seed 7 of the story fails, and so does a shorter run of that seed with overrides. Each has its own file
/// and replay.
fn corpus_with_overrides() {
    let folder = tempfile::tempdir().unwrap();
    call(folder.path(), "fuzz rough/panics --from 0 --seeds 10 --findings own").code(1);
    let own = read(folder.path(), "own/rough.panics-7.json");
    let mut edited: Value = serde_json::from_str(&own).unwrap();
    edited["overrides"] = json!({"calm_streams": ["rough"]});
    edited.as_object_mut().unwrap().remove("expected");
    fs::create_dir(folder.path().join("corpus")).unwrap();
    fs::write(folder.path().join("corpus/rough.panics-7.json"), edited.to_string()).unwrap();

    let line = "fuzz rough/panics --from 5 --seeds 6";
    let said =
        call(folder.path(), &format!("{line} --corpus corpus --json whole.json --junit r.xml")).code(1);
    let names = |folder: &Path| -> Vec<String> {
        let entries = fs::read_dir(folder).unwrap();
        entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
    };
    let edited =
        names(&folder.path().join("findings")).into_iter().find(|name| name != "rough.panics-7.json");
    let edited = edited.expect("it has its own file");
    // The number of similar runs that measure a finding's rate depends on the host's speed.
    let without_rate = |text: &str| {
        let mut finding: Value = serde_json::from_str(text).unwrap();
        finding.as_object_mut().unwrap().remove("reproduction");
        finding
    };
    assert_eq!(
        without_rate(&read(folder.path(), "findings/rough.panics-7.json")),
        without_rate(&own),
        "the finding without overrides is not overwritten"
    );
    let replay = format!("replay findings/{edited}");
    assert_eq!(said.out.matches(&replay).count(), 1, "{}", said.out);
    assert!(said.out.contains("replay rough/panics:7"), "{}", said.out);
    assert!(read(folder.path(), "r.xml").contains(&replay));
    call(folder.path(), &replay).code(1).stdout("after 3 ms");
    call(folder.path(), "replay rough/panics:7").code(1);

    // Each part runs its share of the corpus. The corpus does not count as runs of the campaign.
    let whole: Value = serde_json::from_str(&read(folder.path(), "whole.json")).unwrap();
    assert_eq!(
        (&whole["stories"][0]["runs"], &whole["stories"][0]["safety_violated"]),
        (&json!(6), &json!(1))
    );
    for shard in 1..=2 {
        call(folder.path(), &format!("{line} --corpus corpus --shard {shard}/2 --json {shard}.json"));
    }
    call(folder.path(), "merge 1.json 2.json --json merged.json").code(1).stdout("; 1 distinct failure");
    assert_eq!(result(folder.path(), "merged.json"), result(folder.path(), "whole.json"));
}

fn memory() {
    let folder = tempfile::tempdir().unwrap();
    call(folder.path(), "fuzz rough/hungry --from 0 --seeds 10 --jobs 1 --memory 400M --json r.json")
        .code(1)
        .stdout("rough/hungry, seed 7")
        .stdout("10 runs");
    let replay = "replay findings/rough.hungry-7.json";
    call(folder.path(), &format!("{replay} --memory 400M")).code(1).stdout("ABORT");
    call(folder.path(), &format!("{replay} --memory 4G")).code(3).stderr("no fix explains that");
    call(folder.path(), "fuzz rough/hungry --memory lots").code(64).stderr("'lots' is not a size");
}

/// The campaign ends at the first failure that it cannot print, and does not count that run as done.
fn closed_stdout() {
    let folder = tempfile::tempdir().unwrap();
    let line = "fuzz rough/bites rough/lingers --bug bites-rarely --from 0 --seeds 150 --jobs 2";
    let mut campaign = command(folder.path(), line).stdout(Stdio::piped()).spawn().unwrap();
    drop(campaign.stdout.take());
    assert_eq!(campaign.wait().unwrap().code(), Some(141));
    let said = call(folder.path(), "fuzz --resume --json r.json").code(1);
    assert!(!said.out.contains("continues after 300 runs"), "{}", said.out);
    call(folder.path(), &format!("{line} --findings whole --json whole.json")).code(1);
    assert_eq!(result(folder.path(), "r.json"), result(folder.path(), "whole.json"));
}
