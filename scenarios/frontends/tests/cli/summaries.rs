//! What a campaign prints and writes, also on its first night and after an early end.

use std::fs;
use std::io::{BufRead, BufReader, Read};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::Path;
use std::process::{Command, Stdio};

use crate::Test;
use crate::campaigns::{read, result};
use crate::executables::story;
use crate::shell::{Finished, alone, call, command};

pub(crate) const TESTS: &[Test] = &[
    ("summary_of_a_pass", of_a_pass),
    ("summary_of_one_failure", of_one_failure),
    ("summary_has_warnings_within_100_columns", has_warnings),
    ("summary_of_exec_with_junit_and_known_failures", of_exec),
    ("summary_of_maelstrom_with_junit_and_known_failures", of_maelstrom),
    ("summary_after_a_signal", after_a_signal),
    ("summary_of_exec_does_not_wait_for_a_run", does_not_wait),
    ("summary_after_a_write_error", after_a_write_error),
    ("summary_of_a_first_night", of_a_first_night),
    ("summary_is_not_written_to_a_story_name", story_after_json),
    ("summary_compares_only_runs_that_reach_their_checks", hidden_failure),
];

const CLIENT: &str = "[[client]]\nname = 'c'\nrun = 'sh c.sh'\n";

/// Compares all output with a snapshot, in which `…` at the end of a line stands for a time.
#[track_caller]
fn assert_snapshot(ran: &Finished, snapshot: &[&str]) {
    let lines = Vec::from_iter(ran.out.lines().chain(ran.err.lines()));
    let matches = |(line, shown): (&&str, &&str)| {
        shown.strip_suffix('…').map_or(line == shown, |start| line.starts_with(start))
    };
    assert!(lines.len() == snapshot.len() && lines.iter().zip(snapshot).all(matches), "{lines:#?}");
}

fn of_a_pass() {
    let Some(folder) = story(&format!("{CLIENT}[faults]\nkinds = []"), "true") else { return };
    for seeds in [2, 40] {
        let ran = call(folder.path(), &format!("fuzz s.toml --from 5 --seeds {seeds} --junit r.xml")).code(0);
        assert_snapshot(
            &ran,
            &[
                &format!("running s.toml: {seeds} seeds from 5"),
                &format!("s.toml: ok. {seeds} runs"),
                "  checked: \"no node fails, and every client exits with 0\"",
                &format!("result: ok. {seeds} passed, 0 failed; took …"),
            ],
        );
    }
    let xml = read(folder.path(), "r.xml");
    assert!(xml.contains(r#"name="seeds" value="5 to 44""#), "{xml}");
    assert!(xml.matches(" time=").count() == 3 && !xml.contains("\"0.000\""), "{xml}");
}

fn of_one_failure() {
    let folder = tempfile::tempdir().unwrap();
    let ran = call(folder.path(), "fuzz rough/bites --bug bites-often --from 0 --seeds 100 -j1").code(1);
    assert_snapshot(
        &ran,
        &[
            "running rough/bites: 100 seeds from 0, bug bites-often",
            "rough/bites, seed 0, bug bites-often: VIOLATED: no node is bitten, after 123 ms (simulated)",
            "  a was bitten by b, although b was on a leash",
            "  replay:  rough replay rough/bites:0:bites-often",
            "rough/bites: FAILED. 100 runs",
            "  checked: \"The bug is caught by a claim\"",
            "  46 × violated: no node is bitten",
            "    id f1990c6555, in 46 of 100 runs (seeds 0, 3, 4, 5, 7, 9, 13, 15, 16, 17, 21, …)",
            "    saved as findings/rough.bites-0-bites-often.json",
            "next: rough shrink findings/rough.bites-0-bites-often.json",
            "result: FAILED. 54 passed, 46 failed; 1 distinct failure; took …",
        ],
    );
    call(folder.path(), printed(&ran.out, "next:")).code(1).stdout(".min.json");
}

fn has_warnings() {
    let node = "[[node]]\nname = 'db'\nrestart = '100ms'\n\
        run = ['sh', '-c', 'test -e up && exec sleep 999; touch up; echo error: no lock >&2; exit 1']\n";
    let Some(folder) =
        story(&format!("{node}{CLIENT}"), "echo 'not ok 1 - orders'; echo 'ok 1 - orders'; sleep 9")
    else {
        return;
    };
    let ran = call(folder.path(), "fuzz s.toml --from 0 --seeds 2 --markdown r.md").code(0);
    assert!(ran.out.lines().all(|line| line.chars().count() <= 100), "{}", ran.out);
    ran.stdout("warning: db ended with exit code 1 and was restarted: error: no lock (2 times)")
        .stdout("orders failed, and later that it passed (in 2 of 2 runs)");
    assert!(read(folder.path(), "r.md").contains("no lock"));
}

fn of_exec() {
    let Some(folder) = story("", "echo 'not ok 1 - orders'; exit 1") else { return };
    let folder = folder.path();
    let exec = |known: &str| {
        fs::write(folder.join("known"), known).unwrap();
        call(folder, "exec --from 1 --seeds 3 --shrink-time 0 --known known --junit r.xml -- sh c.sh")
    };
    let ran = exec("").code(1).stdout("result: FAILED. 0 passed, 3 failed; 1 distinct failure; took ");
    call(folder, printed(&read(folder, "r.xml"), "replay:")).code(1);
    call(folder, printed(&ran.out, "next:")).code(1);
    let line = ran.out.lines().find(|line| line.ends_with("REASON")).unwrap();
    exec(&format!("# with the line ends of an old Mac\r{line}\r")).code(0).stdout("only known failures");
    assert!(!read(folder, "r.xml").contains("<failure"));
    fs::write(folder.join("c.sh"), "echo 'not ok 1 - orders'; echo 'not ok 2 - refunds'; exit 1").unwrap();
    exec(line).code(1).stdout("refunds");
    assert_snapshot(
        &call(folder, "exec --from 1 --seeds 3 true").code(0),
        &[
            "running true: 3 seeds from 1",
            "true: ok. 3 runs",
            "  checked: \"the program exits with 0\"",
            "result: ok. 3 passed, 0 failed; took …",
        ],
    );
}

fn of_maelstrom() {
    let Some(folder) = story("", "#!/bin/sh\nexit 3") else { return };
    let folder = folder.path();
    fs::set_permissions(folder.join("c.sh"), fs::Permissions::from_mode(0o755)).unwrap();
    let test = |known: &str| {
        fs::write(folder.join("known"), known).unwrap();
        call(
            folder,
            "maelstrom test -w echo --bin ./c.sh --node-count 1 --seed 3 --seeds 2 --known known --junit r.xml",
        )
    };
    let ran = test("").code(1);
    assert!(ran.out.lines().last().unwrap().starts_with("result: FAILED. 0 passed, 2 failed"), "{}", ran.out);
    call(folder, printed(&read(folder, "r.xml"), "replay:")).code(1);
    let accepted =
        test(ran.out.lines().find(|line| line.ends_with("REASON")).unwrap()).stdout("known: REASON");
    assert!(!accepted.out.contains("FAILED"), "{}", accepted.out);
}

/// Returns the arguments of the command after a label.
fn printed<'a>(text: &'a str, label: &str) -> &'a str {
    let line = text.lines().find_map(|line| line.strip_prefix(label)).expect(text);
    line.trim().split_once(' ').unwrap().1
}

/// Sends SIGTERM to a command and its workers once it has printed `cue`. Returns the rest of its output.
fn terminate(folder: &Path, line: &str, cue: &str) -> String {
    let mut child = command(folder, line).process_group(0).stdout(Stdio::piped()).spawn().unwrap();
    let mut out = BufReader::new(child.stdout.take().unwrap());
    assert!(out.by_ref().lines().any(|line| line.unwrap().contains(cue)));
    // The signal should meet a run in flight.
    std::thread::park_timeout(std::time::Duration::from_millis(150));
    Command::new("sh").arg("-c").arg(format!("kill -s TERM -- -{}", child.id())).status().unwrap();
    let rest = std::io::read_to_string(out).unwrap();
    assert_eq!(child.wait().unwrap().signal(), Some(libc::SIGTERM), "{rest}");
    rest
}

fn after_a_signal() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let line = "fuzz rough/panics rough/lingers --from 0 --seeds 300 --exit-zero";
    let out = terminate(
        folder,
        &format!("{line} -j1 --json r.json --junit r.xml --markdown r.md --html h"),
        "replay:",
    );
    for report in ["r.json", "r.xml", "r.md", "h/index.html"].map(|file| read(folder, file)) {
        assert!(report.contains("interrupted by SIGTERM") && report.contains("panics-7.json"), "{report}");
    }
    call(folder, "merge r.json").code(1).stdout("has not finished");
    call(folder, printed(&out, "resume:")).code(0).stdout("continues after");
    call(folder, &format!("{line} --json whole.json")).code(0);
    assert_eq!(result(folder, "r.json"), result(folder, "whole.json"));
}

fn does_not_wait() {
    let Some(folder) = story("", "while :; do :; done") else { return };
    let out = terminate(folder.path(), "exec --from 4 --seeds 9 --junit r.xml -- sh c.sh", "running");
    assert!(out.contains("result: INCOMPLETE. 0 passed, 0 failed"), "{out}");
    assert_eq!(printed(&out, "resume:"), "exec --from 4 --seeds 9 -- sh c.sh");
    assert!(read(folder.path(), "r.xml").contains("<error message=\"the campaign is incomplete"));
}

fn after_a_write_error() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let obstacle = folder.join("findings/rough.panics-7.json");
    fs::create_dir_all(&obstacle).unwrap();
    let line = "fuzz rough/panics --from 0 --seeds 20 -j1 --exit-zero --json /dev/full --junit r.xml";
    let ran = call(folder, line).code(70).stdout("incomplete after 8 of 20 runs").stderr("--json /dev/full");
    assert!(read(folder, "r.xml").contains("replay rough/panics:7") && !ran.out.contains("saved as"));
    fs::remove_dir(&obstacle).unwrap();
    call(folder, "fuzz --resume").code(1).stdout("19 passed, 1 failed");
    assert!(obstacle.is_file());
}

fn of_a_first_night() {
    let folder = tempfile::tempdir().unwrap();
    let fuzz = |options: &str| call(folder.path(), &format!("fuzz rough/holds --seeds 1 {options}"));
    fuzz("--corpus stormglass-corpus --compare last/night.json --json night-2.json")
        .code(0)
        .stdout("warning: --corpus stormglass-corpus does not exist")
        .stdout("warning: --compare last/night.json does not exist");
    fuzz("--compare night-1.json").code(0);
    fuzz("--compare nihgt-2.json").code(64).stderr("did you mean night-2.json?");
    fuzz("--compare same.json --json same.json").code(64);
    fuzz("--corpus stormglas-corpus").code(64);
    fuzz("--corpus tset/corpus").code(64);
    fs::create_dir(folder.path().join("corpus")).unwrap();
    fuzz("--corpus corpos").code(64).stderr("did you mean corpus?");
    fuzz("--corpus stormglass-corpus").code(64);
}

fn story_after_json() {
    for name in ["rough/holds", "rough", "rough/ho", "story.toml"] {
        alone(&format!("fuzz --seeds 0 --json {name}")).code(64).stderr(&format!("fuzz {name} --json"));
    }
    alone("fuzz rough/holds --seeds 1 --json rough").code(0);
    alone("fuzz rough/holds --seeds 5..20").code(64).stderr("--from 5 --seeds 15");
}

fn hidden_failure() {
    let audit = "[[client]]\nname = 'audit'\nphase = 'final'\nrun = 'false'";
    let Some(folder) = story(&format!("{CLIENT}{audit}"), "true") else { return };
    call(folder.path(), "fuzz s.toml --from 1 --seeds 2 --json before.json").code(1);
    fs::write(folder.path().join("c.sh"), "exit 2").unwrap();
    let ran = call(folder.path(), "fuzz s.toml --from 1 --seeds 2 --compare before.json").code(1);
    assert!(!ran.stdout("not tested again: audit ended").out.contains("no longer seen"));
}
