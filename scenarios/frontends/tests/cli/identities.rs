//! Tests which runs are grouped as the same failure, and how known failures are handled.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

use crate::Test;
use crate::executables::story;
use crate::shell::{Finished, call};

pub(crate) const TESTS: &[Test] = &[
    ("identities::crashes_differ_by_cause_but_not_by_values", crashes_differ_by_cause_but_not_by_values),
    ("identities::signals_differ_by_their_stacks", signals_differ_by_their_stacks),
    ("identities::crashes_in_a_stripped_library_differ", crashes_in_a_stripped_library_differ),
    ("identities::an_unsupported_call_is_not_the_cause", an_unsupported_call_is_not_the_cause),
    ("identities::each_failed_test_is_a_failure", each_failed_test_is_a_failure),
    ("identities::assertions_and_anomalies_have_their_own", assertions_and_anomalies_have_their_own),
    ("identities::shrinking_keeps_the_failure", shrinking_keeps_the_failure),
    ("identities::shrunk_faults_become_a_sequence", shrunk_faults_become_a_sequence),
    ("identities::only_known_failures_are_accepted", only_known_failures_are_accepted),
    ("identities::a_damaged_file_accepts_nothing", a_damaged_file_accepts_nothing),
    ("identities::a_campaign_can_end_early", a_campaign_can_end_early),
];

const NODE: &str = "[[node]]\nname = 'db'\nrun = ['sh', 'c.sh']\n";
const COMPILED: &str = "[[node]]\nname = 'db'\nrun = ['./db']\n";
const CLIENT: &str = "[[client]]\nname = 'c'\nrun = ['sh', 'c.sh']\n";
const DRAW: &str = "n=$(($(od -An -N2 -tu2 /dev/urandom)))\n";
const FUZZ: &str = "fuzz s.toml --from 1 --seeds 24 --jobs 1";

/// A script that imitates pytest's output: `test_1` always fails, and `test_2` only sometimes.
const TWO_TESTS: &str =
    "echo 'FAILED t.py::test_1'; [ $((n % 2)) = 0 ] && echo 'FAILED t.py::test_2'; exit 1";

/// A known-failures file in format 1. Users commit failure ids, so the ids must never change.
const KNOWN: &str =
    "\u{feff}format 1\r\n# Open bugs\r\n\r\n33ef381070 ./s.toml: rounding: see the tracker\r\n";
const ID_OF_TEST_2: &str = "e72ca1579f";

fn json(folder: &Path, file: &str) -> Value {
    serde_json::from_slice(&fs::read(folder.join(file)).unwrap()).unwrap()
}

/// Returns the path that a campaign printed for the failure with `headline`.
fn best_finding<'a>(ran: &'a Finished, headline: &str) -> &'a str {
    let (_, rest) = ran.out.split_once(&format!("× {headline}")).expect(&ran.out);
    rest.split_once("saved as ").unwrap().1.lines().next().unwrap()
}

fn crashes_differ_by_cause_but_not_by_values() {
    let script = "case $((n % 3)) in
        0) echo \"panic: entry $n of $(hostname) is lost\" >&2; exit 2;;
        1) echo \"12:00:$n FATAL no lock\"; echo bye; exit 2;;
        2) echo served $n | tr 0-9 a-j; kill -SEGV $$;;
    esac";
    let Some(folder) = story(&format!("{NODE}count = 2"), &format!("{DRAW}{script}")) else { return };
    let ran = call(folder.path(), FUZZ).code(1).stdout("; 3 distinct failures").stdout(" of 24 runs");
    for headline in ["exit code 2: panic: entry ", "exit code 2: no lock", "signal 11"] {
        let finding = best_finding(&ran, &format!("db ended with {headline}"));
        call(folder.path(), &format!("replay {finding}"))
            .code(1)
            .stdout(headline.rsplit(": ").next().unwrap());
    }
}

fn signals_differ_by_their_stacks() {
    let Some(folder) = story(COMPILED, "") else { return };
    let source = "#include <unistd.h>
        void append(int *p) { *p = 1; }
        void compact(int *p) { *p = 2; }
        int main(void) { char n; getentropy(&n, 1); (n & 1 ? append : compact)(0); }";
    build(folder.path(), source, "cc db.c -o db");
    call(folder.path(), FUZZ)
        .code(1)
        .stdout("(SIGSEGV) in append < main ")
        .stdout("(SIGSEGV) in compact < main ")
        .stdout("; 2 distinct failures");
}

/// Writes `db.c`, and runs a shell command that compiles it.
fn build(folder: &Path, source: &str, command: &str) {
    fs::write(folder.join("db.c"), source).unwrap();
    assert!(Command::new("sh").args(["-c", command]).current_dir(folder).status().unwrap().success());
}

fn crashes_in_a_stripped_library_differ() {
    let Some(folder) = story(&format!("{COMPILED}files = {{ 'lib.so' = 'lib.so' }}"), "") else { return };
    let library = "static void step(int *p, int depth, int n) {
            if (depth) step(p, depth - 1, n); else if (n & 1) p[0] = 1; else p[1] = 2;
        }
        void serve(int n) { step(0, 3, n); }";
    build(folder.path(), library, "cc -s -shared -fPIC db.c -o lib.so");
    let source = "#include <unistd.h>
        void serve(int);
        int main(void) { char n; getentropy(&n, 1); serve(n); }";
    build(folder.path(), source, "cc db.c ./lib.so -o db");
    call(folder.path(), FUZZ).code(1).stdout("in a library at 0x").stdout("; 2 distinct failures");
}

fn an_unsupported_call_is_not_the_cause() {
    let Some(folder) = story(COMPILED, "") else { return };
    let source = r#"#include <stdio.h>
        #include <sys/syscall.h>
        #include <unistd.h>
        int main(void) { syscall(SYS_io_uring_setup, 0, 0); fputs("the log is torn\n", stderr); return 1; }"#;
    build(folder.path(), source, "cc db.c -o db");
    call(folder.path(), FUZZ).code(1).stdout("io_uring_setup").stdout("exit code 1: the log is torn");
}

fn each_failed_test_is_a_failure() {
    let Some(folder) = story(CLIENT, &format!("{DRAW}{TWO_TESTS}")) else { return };
    let folder = folder.path();
    let ran = call(folder, &format!("{FUZZ} --json all.json --junit all.xml"))
        .code(1)
        .stdout("24 × c: t.py::test_1 failed");
    let xml = fs::read_to_string(folder.join("all.xml")).unwrap();
    assert!(xml.contains("message=\"c: t.py::test_1 failed; c: t.py::test_2 failed"), "{xml}");
    for shard in 1..=2 {
        call(folder, &format!("{FUZZ} --shard {shard}/2 --json {shard}.json")).code(1);
    }
    call(folder, "merge 1.json 2.json --json merged.json").code(1).stdout("; 2 distinct failures");
    assert_eq!(json(folder, "merged.json")["stories"], json(folder, "all.json")["stories"]);

    let shrink = format!("shrink {} --budget 3 -o min.json --failure", best_finding(&ran, "c: t.py::test_2"));
    call(folder, &format!("{shrink} 0")).code(64).stderr(ID_OF_TEST_2);
    call(folder, &format!("{shrink} {ID_OF_TEST_2}")).code(1);
    assert_eq!(json(folder, "min.json")["expected"]["identities"][0]["name"], "t.py::test_2");
}

fn assertions_and_anomalies_have_their_own() {
    let script = r#"txn() { echo '{"op":"txn","value":['$1']}'; echo '{"output":['$2']}'; }
        txn '["append","x",1]' '["append","x",1]'
        case $((n % 4)) in
        0) txn '["r","x",null]' '["r","x",[1,1]]';;
        1) txn '["r","x",null]' '["r","x",[1,7]]';;
        *) echo '{"antithesis_assert":{"assert_type":"always","message":"rule '$((n % 4))'","condition":false}}' >&2;;
        esac"#;
    let toml = format!("{CLIENT}[check]\nmodel = 'list-append'\nlevel = 'serializable'");
    let Some(folder) = story(&toml, &format!("{DRAW}{script}")) else { return };
    call(folder.path(), FUZZ)
        .code(1)
        .stdout("× assertion failed: rule 2")
        .stdout("× assertion failed: rule 3")
        .stdout("× the history has the anomaly duplicate")
        .stdout("× the history has the anomaly garbage");
}

fn shrinking_keeps_the_failure() {
    let toml = format!("{NODE}[faults]\nkinds = ['crashes']\nafter = '1s'\nstorm = '10s'");
    let Some(folder) = story(&toml, "[ -e seen ] && exit 3; : >seen; sleep 9; exit 4") else { return };
    let shrink = "shrink s.toml:1 --jobs 1 -o min.json";
    call(folder.path(), shrink).code(1).stdout("exit code 3").stdout("shrunk:  crashes ").stdout(" → 1");
    call(folder.path(), &format!("{shrink} --time 1ms")).code(1).stdout("ran out of time");
    call(folder.path(), &format!("{shrink} --budget 1 --json")).code(1).stdout("\"runs\"\n");
}

fn shrunk_faults_become_a_sequence() {
    let nodes = format!("{NODE}leader = 'leads'\n[faults]\nafter = '1s'\n");
    let fault = r#"{ at = "1500ms", kind = "crashes", nodes = ["leader"], for = "20ms" }"#;
    let needless = "{ at = '1s', kind = 'pauses', nodes = ['db'], for = '5ms' }";
    let script = "[ -e seen ] && exit 3; : >seen; echo leads; sleep 99";
    let Some(folder) = story(&format!("{nodes}sequence = [{needless}, {fault}]"), script) else { return };
    let shrink = || call(folder.path(), "shrink s.toml:1 --jobs 1 --sequence").code(1);
    shrink().stdout("crash: db (db is the leader)").stdout(&format!("sequence = [\n  {fault},\n]"));

    fs::write(folder.path().join("s.toml"), format!("{nodes}kinds = ['crashes']")).unwrap();
    let printed = shrink().out;
    fs::write(folder.path().join("s.toml"), nodes + &printed[printed.find("\n#").unwrap()..]).unwrap();
    call(folder.path(), "run s.toml --seed 2").code(1).stdout("exit code 3");
}

fn only_known_failures_are_accepted() {
    let Some(folder) = story(CLIENT, &format!("{DRAW}{TWO_TESTS}")) else { return };
    let folder = folder.path();
    let fuzz = |more: &str, options: &str| {
        fs::write(folder.join("known"), format!("{KNOWN}{more}")).unwrap();
        call(folder, &format!("fuzz s.toml --from 1 --seeds 10 --jobs 1 --known known {options}"))
    };
    fuzz(&format!("{ID_OF_TEST_2} other.toml: of another story"), "--json one.json")
        .code(1)
        .stdout("known: rounding: see the tracker");
    let both = format!("{ID_OF_TEST_2} s.toml: a race\n0123456789 s.toml: long gone");
    fuzz(&both, "--fail-fast --corpus findings --junit r.xml --json both.json")
        .code(0)
        .stdout("only known failures. 10 runs")
        .stdout("known:6: the known failure 0123456789 (long gone) did not occur");
    let xml = fs::read_to_string(folder.join("r.xml")).unwrap();
    assert!(!xml.contains("<failure") && xml.contains("known: a race"), "{xml}");
    call(folder, "merge both.json").code(0);
    call(folder, "merge one.json").code(1);
    call(folder, "merge one.json --known known").code(0);
}

fn a_damaged_file_accepts_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let fuzz = || call(folder.path(), "fuzz rough/panics --from 0 --seeds 10 --known known").code(64);
    fuzz().stderr("--known known: No such file");
    for (line, why) in [
        ("<<<<<<< HEAD", "`<<<<<<<` is not the id"),
        ("0123456789 rough/panics:", "an entry needs a story and a reason"),
        ("0123456789 9/3 rough/panics: x", "`9/3` is not a rate"),
        ("0123456789 5% rough/panics: x", "`5%` is not a rate"),
        ("format 2", "format 2, this version reads format 1"),
    ] {
        fs::write(folder.path().join("known"), format!("# Open bugs\n{line}\n")).unwrap();
        fuzz().stderr(&format!("known:2: {why}"));
    }
}

fn a_campaign_can_end_early() {
    let folder = tempfile::tempdir().unwrap();
    call(folder.path(), "fuzz rough/panics --from 0 --jobs 1 --fail-fast --json r.json").code(1);
    assert!(json(folder.path(), "r.json")["stories"][0]["runs"].as_u64() < Some(10));
    call(folder.path(), "fuzz rough/holds --from 0 --cpu 200ms --json r.json").code(0);
    assert!(json(folder.path(), "r.json")["cpu_ms"].as_u64() > Some(0));
}
