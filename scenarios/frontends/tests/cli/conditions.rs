//! Tests the default faults of story files, and the conditions that their seeds draw.

use stormglass::sim::process::Program;

use crate::Test;
use crate::executables::{run, story_as_written};
use crate::shell::{RemarkKind, call};

pub(crate) const TESTS: &[Test] = &[
    ("conditions::a_story_needs_no_list_of_faults", a_story_needs_no_list_of_faults),
    ("conditions::a_full_disk_explains_an_exit", a_full_disk_explains_an_exit),
    ("conditions::the_rehearsal_names_the_faults_left_out", the_rehearsal_names_the_faults_left_out),
    ("conditions::except_leaves_out_kinds", except_leaves_out_kinds),
    ("conditions::a_failed_sync_is_named_with_the_way_out", a_failed_sync_is_named_with_the_way_out),
    ("conditions::a_power_loss_is_named_with_the_way_out", a_power_loss_is_named_with_the_way_out),
    ("conditions::a_wrong_condition_is_named", a_wrong_condition_is_named),
    ("conditions::faults_strike_during_the_setup", faults_strike_during_the_setup),
    (
        "conditions::a_setup_that_cannot_be_repeated_gets_no_faults",
        a_setup_that_cannot_be_repeated_gets_no_faults,
    ),
    ("conditions::each_setting_has_its_own_controls", each_setting_has_its_own_controls),
    ("conditions::a_long_pause_is_no_stall", a_long_pause_is_no_stall),
];

/// A server that exits at a disk error.
const SAVER: &str = "[[node]]\nname = 'db'\nrun = 'sh c.sh'\nready = 'up'\n";
const SAVES: &str = "echo up; while sleep 0.3; do echo data >>file || exit 1; done";

fn a_story_needs_no_list_of_faults() {
    let Some(folder) = story_as_written(SAVER, SAVES) else { return };
    let fuzz = call(folder.path(), "fuzz s.toml --from 0 --seeds 24 -v").code(0);
    fuzz.remark(RemarkKind::ExitAfterDiskFault).stdout("graceful stop").stdout("failed runs by fault-pace");
}

/// A server may exit when its disk is full, even if it learns that from a short write or from `fallocate`, and no
/// write returns ENOSPC.
fn a_full_disk_explains_an_exit() {
    if let Err(why) = Program::new("/usr/bin/python3").find() {
        return println!("SKIPPED: {why}");
    }
    let toml = format!(
        "{SAVER}[faults]\nsequence = [{{ at = '1s', kind = 'full-disks', nodes = ['db'], for = '2s' }}]"
    );
    let writes =
        r#"/usr/bin/python3 -S -c 'raise SystemExit(open("file", "ab", 0).write(bytes(5000)) < 5000)'"#;
    for command in [writes, "n=$((n + 1)); fallocate --keep-size --length ${n}M file"] {
        let server = format!("echo up; : >>file; while sleep 0.3; do {command} || exit 1; done");
        let Some(ran) = run(&toml, &server) else { return };
        ran.code(0).stdout("after an injected disk error");
    }
}

fn the_rehearsal_names_the_faults_left_out() {
    let kinds =
        "['crashes', 'links', 'partitions', 'pauses', 'disks', 'resets', 'slow-nodes', 'power-losses']";
    let Some(folder) = story_as_written(&format!("{SAVER}[faults]\nkinds = {kinds}"), SAVES) else { return };
    call(folder.path(), "rehearse s.toml")
        .code(0)
        .stdout("default faults: crash-points, restarts, full-disks");
}

fn except_leaves_out_kinds() {
    // Returns the kinds that a run was allowed to have, and the output of the rehearsal.
    let allowed_by = |faults: &str| {
        let folder = story_as_written(&format!("{SAVER}[faults]\n{faults}"), SAVES)?;
        let run = call(folder.path(), "run s.toml --seed 1 --json");
        let run: serde_json::Value = serde_json::from_str(&run.out).expect("JSON");
        let kinds = run["tested"]["exercised"]["faults"].as_object().expect("kinds").keys().cloned();
        let rehearsal = call(folder.path(), "rehearse s.toml").code(0);
        Some((kinds.collect::<Vec<_>>().join(" "), rehearsal.out))
    };
    let Some((kinds, rehearsal)) = allowed_by("except = ['disks', 'power_losses']") else { return };
    assert_eq!(kinds, "crash-points crashes full-disks links partitions pauses resets restarts slow-nodes");
    assert!(!rehearsal.contains("leaves out"), "{rehearsal}");

    let Some((kinds, rehearsal)) = allowed_by("except = 'crashes'") else { return };
    assert_eq!(kinds, "links partitions pauses power-losses resets slow-nodes stalls");
    assert!(!rehearsal.contains("leaves out"), "{rehearsal}");

    let listed = "kinds = ['crashes', 'disks']\nexcept = ['sync-errors', 'links']";
    let Some((kinds, rehearsal)) = allowed_by(listed) else { return };
    assert_eq!(kinds, "crashes read-errors stalls write-errors");
    assert!(rehearsal.contains("faults: partitions,") && !rehearsal.contains("sync-errors"), "{rehearsal}");

    let fixed = "except = ['links']\nsequence = [{ at = '1s', kind = 'resets', nodes = ['db'] }]";
    let Some(folder) = story_as_written(&format!("{SAVER}[faults]\n{fixed}"), SAVES) else { return };
    call(folder.path(), "list s.toml").code(64).stderr("s.toml:6: a `sequence` has all the faults");
}

fn a_failed_sync_is_named_with_the_way_out() {
    // Without the operator, a server must not exit at a disk error. This one ignores all but failed syncs.
    let toml = SAVER.to_owned() + "[faults]\noperator = false\nkinds = ['sync-errors', 'write-errors']\n";
    let server = ": >>file; echo up; while sleep 0.3; do echo data >>file; sync file || exit 1; done";
    let Some(folder) = story_as_written(&toml, server) else { return };
    let fuzz = "fuzz s.toml --from 0 --seeds 8 --jobs 1 --fail-fast";
    call(folder.path(), fuzz).code(1).stdout("disk errors: the run had a failed sync (sync-errors)");

    let findings = std::fs::read_dir(folder.path().join("findings")).unwrap();
    let mut names = findings.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let finding = names.find(|name| name.ends_with(".json")).expect("a finding");
    let edit = "except = [\"sync-errors\"]";
    call(folder.path(), &format!("shrink findings/{finding} --budget 60 --jobs 1"))
        .stdout("shrinking could not remove a failed sync (sync-errors), or put a crash in its place")
        .stdout("many stores do not survive a failed sync")
        .stdout(edit);

    let Some(folder) = story_as_written(&(toml + edit), server) else { return };
    call(folder.path(), fuzz).code(0);
}

fn a_power_loss_is_named_with_the_way_out() {
    // The server refuses to start if its file has lost the content that it never synced.
    let toml = format!("test-first-start = true\n{SAVER}[faults]\nkinds = ['pauses', 'power-losses']\n");
    let server = "[ -e file ] && [ ! -s file ] && exit 1; : >>file; sync file .; echo data >>file; echo up; exec sleep 9999";
    let Some(folder) = story_as_written(&toml, server) else { return };
    let fuzz = "fuzz s.toml --from 0 --seeds 12 --jobs 1 --fail-fast --setting conditions.start=formed";
    call(folder.path(), fuzz).code(1);

    let findings = std::fs::read_dir(folder.path().join("findings")).unwrap();
    let mut names = findings.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let finding = names.find(|name| name.ends_with(".json")).expect("a finding");
    let edit = "except = [\"power-losses\"]";
    call(folder.path(), &format!("shrink findings/{finding} --budget 40 --jobs 1")).stdout(edit);

    let Some(folder) = story_as_written(&(toml + edit), server) else { return };
    call(folder.path(), fuzz).code(0);
}

fn a_wrong_condition_is_named() {
    for (text, message) in [
        (
            format!("{SAVER}[conditions]\nload = 'heavy'"),
            "s.toml:6: the condition `load` has no value `heavy`",
        ),
        (format!("{SAVER}[conditions]\npace = 'rare'"), "but only time-scale, fault-pace"),
    ] {
        let Some(folder) = story_as_written(&text, SAVES) else { return };
        call(folder.path(), "list s.toml").code(64).stderr(message);
    }
}

/// The setup runs on the server, and takes a second between its two steps.
const SET_UP: &str = "[[node]]
name = 'db'
run = 'sh c.sh serve'
ready = 'up'
[[client]]
name = 'create'
phase = 'setup'
on = 'db'
run = 'sh c.sh create'
[faults]
kinds = ['crashes']
storm = '1s'
";

fn faults_strike_during_the_setup() {
    let script = "case $1 in
    serve) if [ -e begun ] && [ ! -e done ]; then echo 'fatal: half a schema' >&2; exit 1; fi; echo up; sleep 999 ;;
    create) : >begun; sleep 1; : >done ;;
    esac";
    let Some(folder) = story_as_written(SET_UP, script) else { return };
    let fuzz = |options| call(folder.path(), &format!("fuzz s.toml --from 0 --seeds 12 {options}"));
    fuzz("").code(1).stdout("half a schema").stdout("conditions: faults begin before the cluster has formed");
    fuzz("--setting conditions.start=formed").code(0);
}

fn a_setup_that_cannot_be_repeated_gets_no_faults() {
    let script = "case $1 in serve) echo up; sleep 999 ;; create) mkdir schema && sleep 1 ;; esac";
    let Some(folder) = story_as_written(SET_UP, script) else { return };
    call(folder.path(), "fuzz s.toml --from 0 --seeds 12")
        .remark(RemarkKind::SetupUndisturbed)
        .stdout("ok. 12 passed, 0 failed");
}

fn each_setting_has_its_own_controls() {
    // Only one of the two setups can be repeated, and only that one leaves half a schema.
    let script = "case $1 in
    serve) if [ -e begun ] && [ ! -e done ]; then echo 'fatal: half a schema' >&2; exit 1; fi; echo up; sleep 999 ;;
    once) mkdir schema && sleep 1 ;;
    create) : >begun; sleep 1; : >done ;;
    esac";
    for choices in ["['once', 'create']", "['create', 'once']"] {
        let toml = SET_UP.replace("c.sh create", "c.sh {setting how}") + "[settings]\nhow = " + choices;
        let Some(folder) = story_as_written(&toml, script) else { return };
        call(folder.path(), "fuzz s.toml --from 0 --seeds 12 --setting conditions.start=forming")
            .code(1)
            .stdout("half a schema")
            .stdout("because it cannot be repeated");
    }
}

fn a_long_pause_is_no_stall() {
    let toml = "[[node]]\nname = 'db'\nrun = 'sleep 99999'
        [[client]]\nname = 'c'\nadapter = 'sh c.sh'\nrate = 0.002
        [faults]\nsequence = [{ at = '100m', kind = 'pauses', nodes = ['db'], for = '10ms' }]
        [check]\nworkload = 'unique-ids'";
    let script = r#"while read -r line; do n=$((n + 1)); echo "{\"output\":$n}"; done"#;
    let Some(folder) = story_as_written(toml, script) else { return };
    call(folder.path(), "fuzz s.toml --from 1 --seeds 3").code(0);
}
