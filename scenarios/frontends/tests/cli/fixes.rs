//! Tests the verification of fixes: whether a finding still reproduces after the program changed.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::Test;
use crate::executables::{story, with_named_faults};
use crate::shell::{AS_COMMAND, call, finish};

pub(crate) const TESTS: &[Test] = &[
    ("fixes::the_guide_leads_to_a_verified_fix", the_guide_leads_to_a_verified_fix),
    ("fixes::an_edit_does_not_hide_a_bug", an_edit_does_not_hide_a_bug),
    ("fixes::a_pass_needs_a_rate_and_enough_tries", a_pass_needs_a_rate_and_enough_tries),
    ("fixes::a_corpus_measures_a_finding_or_is_undecided", a_corpus_measures_a_finding_or_is_undecided),
    ("fixes::another_symptom_is_no_fix", another_symptom_is_no_fix),
    (
        "fixes::a_stored_finding_keeps_its_identity_but_not_its_rate",
        a_stored_finding_keeps_its_identity_but_not_its_rate,
    ),
    ("fixes::an_upgrade_alone_is_no_fix", an_upgrade_alone_is_no_fix),
    (
        "fixes::a_rust_finding_loses_the_rate_of_another_revision",
        a_rust_finding_loses_the_rate_of_another_revision,
    ),
    ("fixes::a_rust_finding_has_its_rate", a_rust_finding_has_its_rate),
    ("fixes::measuring_runs_no_recorded_host_command", measuring_runs_no_recorded_host_command),
    ("fixes::plain_seeds_find_a_bug_that_became_rare", plain_seeds_find_a_bug_that_became_rare),
    ("fixes::a_verified_fix_states_its_longest_fault", a_verified_fix_states_its_longest_fault),
];

const CLIENT: &str = "[[client]]\nname = 'c'\nrun = ['sh', 'c.sh']\n";
const REPLAY: &str = "replay findings/f.json";

/// Returns a script that exits with `code` if a random byte modulo 2 equals `remainder`.
fn script(remainder: u8, code: u8) -> String {
    format!("[ $(($(od -An -N1 -tu1 /dev/urandom) % 2)) != {remainder} ] || exit {code}")
}

/// Runs a campaign, and keeps only its best finding, as `findings/f.json`.
fn find(folder: &Path, arguments: &str) {
    let ran = call(folder, &format!("fuzz {arguments} --from 1 --jobs 1 --fail-fast")).code(1);
    let best = ran.out.split_once("saved as ").unwrap().1.lines().next().unwrap();
    let finding = fs::read(folder.join(best)).unwrap();
    let all = fs::read_dir(folder.join("findings")).unwrap().map(|entry| entry.unwrap().path());
    all.filter(|path| path.is_file()).for_each(|path| fs::remove_file(path).unwrap());
    fs::write(folder.join("findings/f.json"), finding).unwrap();
}

/// Saves a finding for a failing script, replaces the script with `new`, and returns the folder.
fn edited_to(new: &str) -> Option<TempDir> {
    let folder = story(CLIENT, &script(0, 3))?;
    find(folder.path(), "s.toml");
    fs::write(folder.path().join("c.sh"), new).unwrap();
    Some(folder)
}

fn edit_finding(folder: &Path, change: impl FnOnce(&mut Value)) {
    let path = folder.join("findings/f.json");
    let mut finding = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    change(&mut finding);
    fs::write(path, finding.to_string()).unwrap();
}

/// Runs each command of the guide's first section. The comment after a command gives its exit code and
/// output.
fn the_guide_leads_to_a_verified_fix() {
    let Some(folder) = story("", "") else { return };
    let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs");
    for file in ["story.toml", "ledger.c"] {
        fs::copy(docs.join("examples/ledger").join(file), folder.path().join(file)).unwrap();
    }
    let guide = fs::read_to_string(docs.join("guides/debugging.md")).unwrap();
    let blocks = guide.split("\n## ").nth(1).unwrap().split("```sh\n").skip(1);
    let lines = Vec::from_iter(blocks.flat_map(|block| block.split_once("```").unwrap().0.lines()));
    assert!(lines.len() >= 7, "{lines:?}");
    for line in lines {
        let comment = line.split_once("# ").map_or("0: ", |(_, comment)| comment);
        let (code, output) = comment.split_once(": ").unwrap();
        // Another test covers the plain seeds, which take a minute here.
        let line = line.replace("# 0: not seen", "--tries 18 #");
        let mut shell = Command::new("sh");
        shell
            .arg("-c")
            .arg(format!("stormglass() {{ \"$0\" \"$@\"; }}; {line}"))
            .arg(std::env::current_exe().unwrap());
        finish(shell.env(AS_COMMAND, "1").current_dir(&folder)).code(code.parse().unwrap()).stdout(output);
    }
}

fn an_edit_does_not_hide_a_bug() {
    let Some(folder) = edited_to(&format!("echo a new log line >&2; {}", script(1, 3))) else { return };
    let folder = folder.path();
    call(folder, &format!("{REPLAY} --tries 0")).code(0);
    call(folder, "fuzz ./s.toml --seeds 0 --corpus findings --findings new")
        .code(1)
        .stdout("1 finding run, 1 still fail");
    let replay = |jobs| call(folder, &format!("{REPLAY} --json --jobs {jobs}")).code(1).out;
    let report = replay(1);
    assert_eq!(report, replay(3));
    let verification = &serde_json::from_str::<Value>(&report).unwrap()["verification"];
    assert_eq!(verification["answer"], "still_fails");
    let fresh = call(folder, &format!("replay {}", verification["file"].as_str().unwrap()));
    assert_eq!(fresh.code(1).stdout("exit code 3").stdout("as recorded").err, "");
}

fn a_pass_needs_a_rate_and_enough_tries() {
    let Some(folder) = edited_to("true") else { return };
    let folder = folder.path();
    call(folder, REPLAY)
        .code(0)
        .stdout(" runs; it failed in 8 of ")
        .stdout("300 passed, which excludes a failure rate above 1 %");
    fs::remove_dir_all(folder.join("findings/stormglass-inputs")).unwrap();
    call(folder, REPLAY).code(3).stdout("undecided: 60 similar runs passed");
    call(folder, &format!("{REPLAY} --tries 5")).code(0).stdout("not seen in 5 runs");

    let with = |rate| edit_finding(folder, |finding| finding["reproduction"] = rate);
    with(json!({"failed": 8, "tries": 8}));
    call(folder, REPLAY).code(0).stdout("not seen in 18 runs; it failed in 8 of 8 before");
    call(folder, &format!("{REPLAY} --time 1ms")).code(3).stdout("and 18 are needed");
    with(json!({"failed": 9, "tries": 8}));
    call(folder, REPLAY).code(64).stderr("f.json: its `reproduction` is damaged");
    with(json!({"failed": 1}));
    call(folder, "fuzz s.toml --corpus findings").code(64).stderr("f.json: ").stderr("missing field `tries`");
}

fn a_corpus_measures_a_finding_or_is_undecided() {
    let Some(folder) = edited_to("true") else { return };
    let folder = folder.path();
    let fuzz =
        |options: &str| call(folder, &format!("fuzz s.toml --from 1 --seeds 1 --corpus findings {options}"));
    fuzz("--findings new -v").code(0).stderr("it failed in 8 of");
    fuzz("--findings new -v").code(0).stderr("and 10 similar runs");
    fs::remove_file(folder.join("findings/f.fix")).unwrap();
    fs::remove_dir_all(folder.join("findings/stormglass-inputs")).unwrap();
    fuzz("--findings new --junit r.xml")
        .code(3)
        .stdout("1 pass, but are not shown to be fixed")
        .stderr("--tries N");
    let xml = fs::read_to_string(folder.join("r.xml")).unwrap();
    assert!(xml.contains("<failure message=\"undecided") && !xml.contains("<skipped"), "{xml}");

    // A bug that is listed as open, among all findings of earlier campaigns, needs no proof of a fix.
    fs::write(folder.join("c.sh"), script(0, 3).replace("% 2", "% 1")).unwrap();
    let failed = call(folder, "fuzz s.toml --from 1 --seeds 1 --findings new -v");
    fs::write(folder.join("known"), crate::known::suggested_lines(&failed)).unwrap();
    fs::write(folder.join("c.sh"), "true").unwrap();
    fuzz("--known known").code(0).stdout("not run: its similar runs");
}

fn another_symptom_is_no_fix() {
    let Some(folder) = edited_to(&script(1, 4)) else { return };
    call(folder.path(), &format!("{REPLAY} --tries 12"))
        .code(3)
        .stdout("there is another one")
        .stdout("exit code 4");
    fs::write(folder.path().join("c.sh"), script(0, 4)).unwrap();
    call(folder.path(), &format!("{REPLAY} --tries 1")).code(1).stdout("exit code 4");
    call(folder.path(), "shrink findings/f.json").code(64).stderr("no longer has the finding's failure");
}

fn a_stored_finding_keeps_its_identity_but_not_its_rate() {
    let Some(folder) = story("", "echo 'fatal: the count is gone' >&2; exit 1") else { return };
    let folder = folder.path();
    fs::write(folder.join("f.json"), include_str!("format4.json")).unwrap();
    fs::write(folder.join("story.toml"), with_named_faults(&CLIENT.replace("'c'", "'counter'"))).unwrap();
    assert!(!call(folder, "replay f.json --json").code(1).out.contains("verification"));
    fs::write(folder.join("c.sh"), "true").unwrap();
    // Another simulator has measured its rate, and it has no recorded programs with which to measure again.
    call(folder, "replay f.json").code(3).stdout("they may also have passed before the change");
    call(folder, "replay f.json --tries 3").code(0).stdout("not seen in 3 runs");
}

/// The edits of the finding stand for a later simulator, under which the bug never shows.
fn an_upgrade_alone_is_no_fix() {
    let toml = "file-system = 'posix'\n[[node]]\nname = 'db'\nrun = 'sh c.sh'\nready = 'up'\n\
        [faults]\nsequence = [{ at = '1s', kind = 'power-losses', nodes = ['db'], for = '1s' }]";
    // Only the model `posix` can keep the second file without the first.
    let server = "[ -e b ] && [ ! -e a ] && exit 3; : >a; : >b; echo up; exec sleep 9999";
    let Some(folder) = story(toml, server) else { return };
    let folder = folder.path();
    find(folder, "s.toml");
    edit_finding(folder, |finding| {
        finding["stormglass"] = "0.2.2+0".into();
        finding["reproduction"] = json!({"failed": 8, "tries": 8});
        finding["expected"]["rules"]["forces_ext4"] = true.into();
    });
    let corpus = "fuzz s.toml --corpus findings --findings new --from 1 --seeds 1 --jobs 1";
    call(folder, &format!("{REPLAY} --tries 4")).code(3).stdout("the programs have not changed");
    call(folder, corpus).code(3).stdout("1 pass, but are not shown to be fixed");

    // An edit that fixes nothing: the recorded program does not fail under this simulator either.
    fs::write(folder.join("c.sh"), format!("{server} # edited")).unwrap();
    for tries in ["", "--tries 4"] {
        call(folder, &format!("{REPLAY} {tries}")).code(3).stdout("so do those of the programs that failed");
    }
    call(folder, corpus).code(3).stdout("1 pass, but are not shown to be fixed");
}

fn a_rust_finding_loses_the_rate_of_another_revision() {
    let folder = tempfile::tempdir().unwrap();
    find(folder.path(), "rough/goes_on");
    let replay = |format: u32, revision: Option<u32>| {
        edit_finding(folder.path(), |finding| {
            (finding["story"], finding["stormglass"]) = ("rough/holds".into(), "0.2.2+0".into());
            finding["format"] = format.into();
            finding["revision"] = revision.into();
            finding["reproduction"] = json!({"failed": 8, "tries": 8});
        });
        call(folder.path(), REPLAY)
    };
    replay(10, Some(9)).code(0).stdout("it failed in 8 of 8 before");
    replay(10, Some(8)).code(3).stdout("--tries N accepts");
    replay(9, None).code(3).stdout("--tries N accepts");
    call(folder.path(), &format!("{REPLAY} --tries 0")).code(3).stderr("simulates other runs");
}

fn a_rust_finding_has_its_rate() {
    let folder = tempfile::tempdir().unwrap();
    find(folder.path(), "rough/goes_on");
    call(folder.path(), "shrink findings/f.json -o min.json").code(1);
    fs::rename(folder.path().join("min.json"), folder.path().join("findings/f.json")).unwrap();
    edit_finding(folder.path(), |finding| {
        assert_eq!(finding["reproduction"]["failed"], 8);
        // Pretend that another build wrote the finding, and that the run failed earlier there.
        finding["stormglass"] = "0.2.0+0".into();
        finding["until_ns"] = 1.into();
    });
    call(folder.path(), REPLAY).code(1).stdout("still fails").stdout("NOT LINEARIZABLE");
}

/// A finding is untrusted, so verifying a fix must not run its recorded host commands.
fn measuring_runs_no_recorded_host_command() {
    let toml = format!("{CLIENT}[check]\nmodel-program = 'touch ran'");
    let operation = r#"echo '{"op":"get","key":"x"}'; echo '{"output":1}'"#;
    let Some(folder) = story(&toml, &format!("{operation}; {}", script(0, 3))) else { return };
    let folder = folder.path();
    let ran = call(folder, "fuzz s.toml --from 1 --seeds 12 --jobs 1");
    let (_, rest) = ran.out.split_once("× c ended").unwrap();
    let finding = rest.split_once("saved as ").unwrap().1.lines().next().unwrap();
    fs::remove_file(folder.join("ran")).unwrap();
    fs::write(folder.join("s.toml"), CLIENT).unwrap();
    fs::write(folder.join("c.sh"), "true").unwrap();
    call(folder, &format!("replay {finding}")).code(3);
    // A corpus measures the recorded programs after an upgrade too.
    let mut stored: Value = serde_json::from_slice(&fs::read(folder.join(finding)).unwrap()).unwrap();
    stored["stormglass"] = "0.2.2+0".into();
    fs::write(folder.join(finding), stored.to_string()).unwrap();
    call(folder, "fuzz s.toml --corpus findings --findings new --from 1 --seeds 1 --jobs 1")
        .stdout("not shown");
    assert!(!folder.join("ran").exists());
}

fn plain_seeds_find_a_bug_that_became_rare() {
    let Some(folder) = edited_to("[ $(od -An -N1 -tu1 /dev/urandom) -lt 252 ] || exit 3") else { return };
    edit_finding(folder.path(), |finding| finding["reproduction"] = json!({"failed": 8, "tries": 8}));
    call(folder.path(), &format!("{REPLAY} --tries 18"))
        .code(0)
        .stdout("4 passed, which excludes a failure rate above 53 %");
    call(folder.path(), REPLAY).code(1).stdout("still fails");
}

fn a_verified_fix_states_its_longest_fault() {
    let toml = "[[node]]\nname = 'db'\nrun = 'sh c.sh'\n\
        [faults]\nsequence = [{ at = '1s', kind = 'crashes', nodes = 'db', for = '7s' }]";
    let Some(folder) = story(toml, "mkdir lock && sleep 999") else { return };
    find(folder.path(), "s.toml");
    fs::write(folder.path().join("c.sh"), "sleep 999").unwrap();
    call(folder.path(), &format!("{REPLAY} --tries 1")).code(0).stdout("the longest fault tried lasted 7");
}
