//! Tests that a known failure hides no other one.

use std::fs;
use std::path::Path;

use crate::Test;
use crate::executables::story;
use crate::shell::{Finished, call};

pub(crate) const TESTS: &[Test] = &[
    ("known::the_history_and_the_evidence_still_count", the_history_and_the_evidence_still_count),
    ("known::a_run_continues_and_its_finding_does_too", a_run_continues_and_its_finding_does_too),
    ("known::a_history_has_an_id_for_each_symptom", a_history_has_an_id_for_each_symptom),
    ("known::a_stall_has_its_role_and_last_error", a_stall_has_its_role_and_last_error),
    (
        "known::a_failure_that_a_runner_only_counted_cannot_be_known",
        a_failure_that_a_runner_only_counted_cannot_be_known,
    ),
    (
        "known::a_clearly_higher_rate_fails_also_in_merged_shards",
        a_clearly_higher_rate_fails_also_in_merged_shards,
    ),
    ("known::the_corpus_is_never_excused_and_never_silent", the_corpus_is_never_excused_and_never_silent),
    (
        "known::a_damaged_result_is_refused_and_a_shard_is_not_replaced",
        a_damaged_result_is_refused_and_a_shard_is_not_replaced,
    ),
    ("known::a_history_that_is_never_checked_is_no_pass", a_history_that_is_never_checked_is_no_pass),
    ("known::a_crash_loop_hides_no_stall_of_another_role", a_crash_loop_hides_no_stall_of_another_role),
    ("known::a_queue_without_final_reads_has_its_symptoms", a_queue_without_final_reads_has_its_symptoms),
    (
        "known::a_finding_stands_for_its_failures_that_are_not_known",
        a_finding_stands_for_its_failures_that_are_not_known,
    ),
    ("known::a_last_warning_tells_exits_apart", a_last_warning_tells_exits_apart),
];

const FUZZ: &str = "fuzz s.toml --from 1 --seeds 2 --jobs 1";
const CLIENT: &str = "[[client]]\nname = 'c'\nrun = ['sh', 'c.sh']\n";
const METRICS: &str =
    "[[client]]\nname = 'metrics'\nphase = 'final'\nrun = ['sh', '-c', 'echo no page >&2; exit 1']\n";
const KV: &str = "[check]\nmodel = 'kv'\n";
const OPERATIONS: &str = r#"put() { echo '{"op":"put","key":"'$1'","value":"'$2'"}'; echo '{"return":true}'; }
get() { echo '{"op":"get","key":"'$1'"}'; echo '{"output":"'$2'"}'; }
"#;

/// The id that version 0.2.1 gave to every history that is not linearizable.
const NOT_LINEARIZABLE: &str = "17e12b668d";

/// Returns the lines that a campaign has suggested for the file of known failures.
pub(crate) fn suggested_lines(ran: &Finished) -> String {
    let lines =
        String::from_iter(ran.out.split_inclusive('\n').filter(|line| line.ends_with(" s.toml: REASON\n")));
    assert!(!lines.is_empty(), "{}{}", ran.out, ran.err);
    lines
}

/// Lists all failures of a campaign as known, and checks that it then passes.
fn accept_all(folder: &Path, fuzz: &str) -> Finished {
    fs::write(folder.join("known"), suggested_lines(&call(folder, &format!("{fuzz} -v")))).unwrap();
    call(folder, &format!("{fuzz} --known known")).code(0).stdout("only known failures")
}

fn fuzz_edited(folder: &Path, script: &str) -> Finished {
    fs::write(folder.join("c.sh"), format!("{OPERATIONS}{script}")).unwrap();
    call(folder, &format!("{FUZZ} --known known"))
}

fn the_history_and_the_evidence_still_count() {
    let Some(folder) = story(&format!("{CLIENT}{METRICS}{KV}"), &format!("{OPERATIONS}put x 1; get x 1"))
    else {
        return;
    };
    let folder = folder.path();
    accept_all(folder, FUZZ);
    fuzz_edited(folder, "put x 1").code(3).stdout("nothing was tested: no read was answered");
    fuzz_edited(folder, "put x 1; get x 7").code(1).stdout("NOT LINEARIZABLE").stdout("no page (known)");
    call(folder, "run s.toml --seed 1").code(1).stdout("also: the history is not linearizable");
}

fn a_run_continues_and_its_finding_does_too() {
    let assertion =
        r#"echo '{"antithesis_assert":{"assert_type":"always","message":"early","condition":false}}' >&2"#;
    let Some(folder) = story(CLIENT, assertion) else { return };
    let folder = folder.path();
    accept_all(folder, FUZZ);
    let ran = fuzz_edited(folder, &format!("{assertion}; sleep 1; exit 9")).code(1).stdout("exit code 9");
    let finding = ran.out.split_once(" replay ").unwrap().1.lines().next().unwrap();
    call(folder, &format!("shrink {finding} --budget 12 --jobs 1 -o min.json")).code(1);
    call(folder, "replay min.json").code(1).stdout("FAILED: c ended with exit code 9");
    fuzz_edited(folder, assertion).code(0);
    call(folder, "replay min.json --tries 3 --jobs 1").code(0).stdout("not seen in 3 runs");
}

fn a_history_has_an_id_for_each_symptom() {
    let reader = "[[client]]\nname = 'r'\nphase = 'final'\nrun = ['sh', 'c.sh', 'final']\n";
    let script =
        |last| format!("[ $1 ] && {{ get y {last}; exit; }}; put x 1; put x 2; get x 1; put y 1; put y 2");
    let Some(folder) = story(&format!("{CLIENT}{reader}{KV}"), &format!("{OPERATIONS}{}", script(2))) else {
        return;
    };
    let folder = folder.path();
    accept_all(folder, FUZZ).stdout("a read is stale");
    fuzz_edited(folder, &script(7)).code(1).stdout("never written");
    fuzz_edited(folder, &script(1)).code(1).stdout("lost at the final read");

    // The id that all such histories once shared accepts none of them, and the summary has the lines to write instead.
    fs::write(folder.join("known"), format!("{NOT_LINEARIZABLE} s.toml: listed earlier")).unwrap();
    let ran = fuzz_edited(folder, &script(1)).code(1).stdout("did not occur");
    assert!(!suggested_lines(&ran).is_empty(), "{}", ran.out);
}

fn a_stall_has_its_role_and_last_error() {
    let toml = "deadline = '3s'\n[[node]]\nname = 'db'\ncount = 2\nrun = ['sh', 'c.sh']\nready = 'up'\nrestart = '1s'";
    let Some(folder) = story(toml, "echo \"ERROR pid $$ holds the lock\"; sleep 99") else { return };
    let folder = folder.path();
    accept_all(folder, FUZZ)
        .stdout("db is stuck, after: ERROR pid")
        .stdout("; 1 distinct failure")
        .stdout("2 runs ended at a failure");
    fuzz_edited(folder, "sleep 99").code(2);
    fuzz_edited(folder, "echo 'fatal: torn log' >&2; exit 1").code(2).stdout("torn log id ");
}

fn a_failure_that_a_runner_only_counted_cannot_be_known() {
    let report = "echo 'FAILED t.py::test_1 - assert 0'; echo '=== 2 failed in 0.10s ==='; exit 1";
    let Some(folder) = story(CLIENT, report) else { return };
    let ran = call(folder.path(), &format!("{FUZZ} -v")).code(1).stdout("; 2 distinct failures");
    assert_eq!(suggested_lines(&ran).lines().count(), 1);
    let all = ran.out.split("  id ").skip(1).map(|rest| format!("{rest:.10} s.toml: listed\n"));
    fs::write(folder.path().join("known"), String::from_iter(all)).unwrap();
    fuzz_edited(folder.path(), report).code(1);
}

fn a_clearly_higher_rate_fails_also_in_merged_shards() {
    let Some(folder) = story(CLIENT, "exit $(($(od -An -N1 -tu1 /dev/urandom) < 25))") else { return };
    let folder = folder.path();
    let fuzz = "fuzz s.toml --from 1 --seeds 16 --jobs 1";
    accept_all(folder, fuzz).stdout(" or more failures in 16 runs");
    fs::write(folder.join("c.sh"), "exit $(($(od -An -N1 -tu1 /dev/urandom) < 256))").unwrap();
    call(folder, &format!("{fuzz} --known known")).code(1).stdout("clearly more frequent than");
    for shard in 1..=8 {
        call(folder, &format!("{fuzz} --known known --shard {shard}/8 --json {shard}")).code(0);
    }
    call(folder, "merge 1 2 3 4 5 6 7 8").code(1).stdout("clearly more frequent than");
}

fn the_corpus_is_never_excused_and_never_silent() {
    let Some(folder) = story(CLIENT, "exit 1") else { return };
    let folder = folder.path();
    call(folder, "shrink s.toml:1 --budget 1 --jobs 1 -o corpus/bug.json").code(1);
    accept_all(folder, FUZZ);
    let options = "--corpus corpus --known known --junit r.xml --json r.json";
    call(folder, &format!("{FUZZ} {options}")).code(1).stdout("the corpus has it as a fixed bug");
    call(folder, "merge r.json --known known").code(1);

    fs::write(folder.join("c.sh"), "exit 0").unwrap();
    let skips = |story: &str, why: &str, code| {
        let line = format!("corpus/bug.json: {why}");
        let element = if why == "undecided" { "failure" } else { "skipped" };
        call(folder, &format!("fuzz {story} --from 1 --seeds 1 {options}")).code(code).stdout(&line);
        let xml = fs::read_to_string(folder.join("r.xml")).unwrap();
        assert!(xml.contains(&format!("<{element} message=\"{why}")) && xml.contains("bug.json"), "{xml}");
        call(folder, "merge r.json").code(code).stdout(&line);
    };
    // Without its recorded programs, the finding cannot be measured.
    fs::remove_dir_all(folder.join("corpus/stormglass-inputs")).unwrap();
    skips("s.toml", "undecided", 3);
    fs::rename(folder.join("s.toml"), folder.join("renamed.toml")).unwrap();
    skips("renamed.toml", "not run", 3);
}

fn a_damaged_result_is_refused_and_a_shard_is_not_replaced() {
    let Some(folder) = story(CLIENT, "exit 1") else { return };
    let folder = folder.path();
    for shard in 1..=2 {
        call(folder, &format!("{FUZZ} --shard {shard}/2 --json {shard}.json")).code(1);
    }
    let before = fs::read(folder.join("1.json")).unwrap();
    call(folder, "merge --json 1.json 2.json").code(64).stderr("the result of a part");
    assert_eq!(fs::read(folder.join("1.json")).unwrap(), before);
    for _ in 0..2 {
        call(folder, "merge --json all.json 1.json 2.json").code(1);
    }
    let mut result: serde_json::Value = serde_json::from_slice(&before).unwrap();
    result["stories"][0]["failures"] = serde_json::json!({});
    fs::write(folder.join("1.json"), result.to_string()).unwrap();
    call(folder, "merge 1.json 2.json").code(64).stderr("1.json: not a result");
}

fn a_history_that_is_never_checked_is_no_pass() {
    let Some(folder) = story(&format!("deadline = '3s'\n{CLIENT}{KV}"), "sleep 999") else { return };
    fs::write(
        folder.path().join("known"),
        suggested_lines(&call(folder.path(), &format!("{FUZZ} -v")).code(2)),
    )
    .unwrap();
    fuzz_edited(folder.path(), "sleep 999").code(3).stdout("was never checked");
    fuzz_edited(folder.path(), "put x 1; get x 1; sleep 999").code(0);
}

fn a_crash_loop_hides_no_stall_of_another_role() {
    let toml = "deadline = '3s'\n[[node]]\nname = 'side'\nrun = ['false']\nready = 'up'\nrestart = '1s'\n\
        [[node]]\nname = 'db'\nrun = ['sh', 'c.sh']\nready = 'up'";
    let Some(folder) = story(toml, "echo up; sleep 999") else { return };
    accept_all(folder.path(), FUZZ);
    fuzz_edited(folder.path(), "echo flushing >&2; sleep 999").code(2).stdout("db is stuck id ");
}

fn a_queue_without_final_reads_has_its_symptoms() {
    let script = r#"for v in a b; do echo '{"op":"enqueue","value":"'$v'"}'; echo '{"return":true}'; done
        for v in TAKEN; do echo '{"op":"dequeue"}'; echo '{"output":'$v'}'; done"#;
    let Some(folder) =
        story(&format!("{CLIENT}[check]\nmodel = 'queue'"), &script.replace("TAKEN", r#"\"b\" \"a\""#))
    else {
        return;
    };
    accept_all(folder.path(), FUZZ).stdout("no order explains");
    fuzz_edited(folder.path(), &script.replace("TAKEN", r#"\"z\""#)).code(1).stdout("never written");
    fuzz_edited(folder.path(), &script.replace("TAKEN", "null")).code(1).stdout("is lost");
}

fn a_finding_stands_for_its_failures_that_are_not_known() {
    let open = "echo 'FAILED t.py::open'; exit 1";
    let Some(folder) = story(CLIENT, &format!("echo 'FAILED t.py::fixed'; {open}")) else { return };
    let folder = folder.path();
    call(folder, "shrink s.toml:1 --budget 20 --jobs 1 -o corpus/bug.json").code(1);
    fs::write(folder.join("c.sh"), open).unwrap();
    accept_all(folder, FUZZ);
    call(folder, &format!("{FUZZ} --corpus corpus --known known -v")).code(0).stderr("not seen in");
}

fn a_last_warning_tells_exits_apart() {
    let script = |text: &str, pause: f32| {
        format!("echo \"$$:M 01 Jan 2020 00:00:05.372 # {text}\"; sleep {pause}; exit 1")
    };
    let restarted = "deadline = '9s'\n[[node]]\nname = 'db'\nrun = 'sh c.sh'\nready = 'up'\nrestart = '1s'";
    for (toml, code) in [(CLIENT, 1), (restarted, 2)] {
        let Some(folder) = story(toml, &script("Bad log at 17", 0.0)) else { return };
        let folder = folder.path();
        accept_all(folder, FUZZ).stdout(": Bad log at 17 id ");
        fuzz_edited(folder, &script("Bad log at 29", 0.0)).code(0);
        fuzz_edited(folder, &script("Bad cluster file", 0.0)).code(code);
        // An older warning leaves the id of a silent exit, which accepts no other.
        fs::write(folder.join("c.sh"), script("Memory is low", 0.5)).unwrap();
        accept_all(folder, FUZZ);
        fuzz_edited(folder, &script("Bad cluster file", 0.0)).code(code);
    }
}
