//! Tests how the terminal output and the HTML report describe an application's failure.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use crate::Test;
use crate::executables::story;
use crate::shell::call;

pub(crate) const TESTS: &[Test] = &[
    ("application_reports::a_lost_job_is_followed_to_its_fault", a_lost_job_is_followed_to_its_fault),
    ("application_reports::each_runner_yields_its_assertion", each_runner_yields_its_assertion),
    ("application_reports::only_offending_values_are_followed", only_offending_values_are_followed),
    ("application_reports::a_partition_has_one_row", a_partition_has_one_row),
    ("application_reports::a_hung_python_client_shows_its_stack", a_hung_python_client_shows_its_stack),
    ("application_reports::lost_values_are_listed", lost_values_are_listed),
    ("application_reports::unrelated_anomalies_are_separate", unrelated_anomalies_are_separate),
];

const PYTHON: &str = "/usr/bin/python3";
const CLIENT: &str = "[[client]]\nname = 'c'\nrun = ['sh', 'c.sh']\n";
const RUN: &str = "run s.toml --seed 1 --html r.html";

fn has_python() -> bool {
    fs::metadata(PYTHON).inspect_err(|error| println!("SKIPPED: {PYTHON}: {error}")).is_ok()
}

fn report(folder: &Path) -> Value {
    let html = fs::read_to_string(folder.join("r.html")).unwrap();
    let (_, data) = html.split_once("id=\"data\">").unwrap();
    serde_json::from_str(data.split_once("</script>").unwrap().0).unwrap()
}

/// Returns the string value of `field` from each object in a JSON array.
fn column<'a>(list: &'a Value, field: &str) -> Vec<&'a str> {
    list.as_array().unwrap().iter().filter_map(|item| item[field].as_str()).collect()
}

fn a_lost_job_is_followed_to_its_fault() {
    let member = |name| format!("name = '{name}'\nrun = ['{PYTHON}', '-S', 'c.sh', '{name}']");
    let crash = |at| format!("{{ at = '{at}', kind = 'crashes', nodes = ['worker'], for = '20ms' }}");
    let toml = format!(
        "[[node]]\n{}\nready = 'ready'\n[[node]]\n{}\n[[client]]\n{}\nphase = 'final'\n\
         [faults]\nafter = '0s'\nsequence = [{}, {}]",
        member("queue"),
        member("worker"),
        member("audit"),
        crash("2800ms"),
        crash("8s"),
    );
    let Some(folder) = story(&toml, include_str!("orders.py")).filter(|_| has_python()) else { return };
    call(folder.path(), RUN).code(1).stdout("FAILED: audit: t.py::test_paid failed: assert ({'order-1'");
    let report = report(folder.path());
    assert_eq!(column(&report["failures"], "title"), ["audit: t.py::test_paid failed"]);
    assert_eq!(column(&report["runs"], "name").len(), 1, "the trail needs no second run");
    let trails = &report["cluster"]["trails"];
    assert_eq!(column(trails, "value"), ["order-10"]);
    let expected = [
        "order-10",
        "lock order-10",
        r#"charging {"level": "info", "msg": "charging", "order": "order-10"}"#,
        "calling <b>the bank</b>",
        "worker crashes for 20 ms",
        r#"["order-10"]"#,
    ];
    assert_eq!(column(&trails[0]["rows"], "text"), expected);
    call(folder.path(), "shrink s.toml:1 --jobs 1 --budget 2")
        .stdout("worker] calling <b>the bank</b> (last event of worker before the fault)");
}

fn each_runner_yields_its_assertion() {
    for (output, assertions) in [
        (
            "== FAILURES ==\n/t.py:3: assert 1\n/t.py:9: no\n== short ==\nFAILED t.py::a - ...\nFAILED t.py::b",
            &["assert 1", "no"][..],
        ),
        (
            "__ T.a __\nE   OSError\n\n_ _ _\nE   lost\nE     Use -v\n__ T.a __\nE   twice\nFAILED t.py::T::a\nFAILED u.py::T::a",
            &["lost", "twice"],
        ),
        ("FAILED t.py::a - assert 1 == 2", &["assert 1 == 2"]),
        (
            "FAIL: test_a (T)\n----\nTraceback (most\n  File \"t.py\"\nAssertionError: lost\n\n----\nRan 1",
            &["AssertionError: lost"],
        ),
        ("--- FAIL: TestA (0s)\n    a_test.go:3: begins\n    a_test.go:9: lost\nFAIL", &["lost"]),
        (
            "=== RUN   TestA/x\n    a_test.go:9: lost\n--- FAIL: TestA (0s)\n=== RUN   TestB\n    a_test.go:20: fine",
            &["lost"],
        ),
        (
            "test a ... FAILED\n---- a stdout ----\nthread 'a' panicked at a.rs:1:1:\nlost\n  left: 1\nnote: run",
            &["lost\nleft: 1"],
        ),
        (
            "not ok 1 - a\n  ---\n  error: |-\n    lost\n      'x',\n    - 'y'\n  code: 'ERR'",
            &["lost\n- 'y'"],
        ),
        (
            "  ● a\n\n    expect(x).toBe(y)\n\n    Expected: 1\n\n    > 3 | code",
            &["expect(x).toBe(y)\nExpected: 1"],
        ),
        ("[ RUN      ] S.a\na.cc:3: Failure\nlost\n[  FAILED  ] S.a (0 ms)", &["lost"]),
        (
            "[ERROR] a(T)  Time elapsed: 1 s\njava.lang.AssertionError: lost\n\tat T.a(T.java:1)",
            &["java.lang.AssertionError: lost"],
        ),
    ] {
        let Some(folder) = story(CLIENT, &format!("cat <<'END'\n{output}\nEND\nexit 1")) else { return };
        call(folder.path(), RUN).code(1);
        assert_eq!(column(&report(folder.path())["failures"], "message"), assertions, "{output}");
    }
}

fn only_offending_values_are_followed() {
    let node = "[[node]]\nname = 'db'\nready = 'has'\n\
        run = ['sh', '-c', 'echo has job-1 job-2 größe-3 17 18 alice 10.0.0.19; sleep 99']\n";
    for (message, values) in [
        ("got [job-1], want [job-1 job-2]", &["job-2"][..]),
        ("['job-1', 'job-2', 'job-2'] != ['job-1', 'job-2']", &["job-2"]),
        ("{'job-1': 'paid', 'größe-3': 'new'} != {'job-1': 'paid', 'größe-3': 'paid'}", &["größe-3"]),
        ("order 17 is lost, of 18", &["17"]),
        ("lost: [18, 19]", &["18"]),
        ("no mail for 'alice'", &["alice"]),
        ("assert 17 == 18", &[]),
    ] {
        let Some(folder) = story(&format!("{node}{CLIENT}"), &format!("echo \"{message}\"; exit 1")) else {
            return;
        };
        call(folder.path(), RUN).code(1);
        assert_eq!(column(&report(folder.path())["cluster"]["trails"], "value"), values, "{message}");
    }
}

fn a_partition_has_one_row() {
    let folder = tempfile::tempdir().unwrap();
    let cut = |from, to| json!({"at": 5, "node": from, "event": "link", "what": "cut", "to": to});
    let links = [["a", "c"], ["a", "d"], ["b", "c"], ["b", "d"]];
    let trace = links.map(|[one, other]| format!("{}\n{}\n", cut(one, other), cut(other, one))).concat();
    fs::write(folder.path().join("t.jsonl"), trace).unwrap();
    call(folder.path(), "explain t.jsonl --html r.html").code(0);
    let steps = &report(folder.path())["runs"][0]["steps"];
    assert_eq!(column(steps, "text"), ["a and b are cut off from c and d until the end"]);
}

fn a_hung_python_client_shows_its_stack() {
    let blocked = "import threading\ndef refund(): threading.Event().wait()\nrefund()";
    let awaiting = "import asyncio\nasync def refund(): await asyncio.Event().wait()\nasyncio.run(refund())";
    let node = format!("[[node]]\nname = 'db'\nrun = ['{PYTHON}', '-Sc', 'import time; time.sleep(999)']");
    for (script, option, setting) in
        [(blocked, "-S", "on = 'db'"), (blocked, "-I", "phase = 'setup'"), (awaiting, "-S", "")]
    {
        let toml = format!(
            "deadline = '3s'\n{node}\n[[client]]\nname = 'c'\nrun = ['{PYTHON}', '{option}', 'c.sh']\n{setting}"
        );
        let Some(folder) = story(&toml, script).filter(|_| has_python()) else { return };
        call(folder.path(), "run s.toml --seed 1").code(2).stdout("c was in refund (c.sh:2)");
    }
    let Some(folder) = story("", blocked) else { return };
    call(folder.path(), &format!("exec --seed 1 -- {PYTHON} -S c.sh")).code(2).stderr("line 2, in refund");
}

fn lost_values_are_listed() {
    let script = r#"for n in $(seq 1 14); do echo '{"op":"add","value":'$n'}'; echo '{"ok":true}'; sleep 0.1; done
        echo '{"op":"read"}'; echo '{"output":[1,2,3,4,5,6,8,9,10,11,13,14]}'"#;
    let Some(folder) = story(&format!("{CLIENT}[check]\nmodel = 'set'"), script) else { return };
    call(folder.path(), RUN).code(1).stdout("2 acknowledged writes are lost: 7, 12\n");
}

fn unrelated_anomalies_are_separate() {
    let operation = |op: &str, value: &str, output: &str| {
        format!("echo '{{\"op\":\"{op}\",\"value\":{value}}}'; echo '{{\"output\":{output}}}'; sleep 0.1\n")
    };
    let txn = |steps: &str| operation("txn", steps, steps);
    let garbage = txn(r#"[["r","g",[7]]]"#);
    let lost_update = txn(r#"[["r","x",[]],["append","x",1]]"#)
        + &txn(r#"[["r","x",[]],["append","x",2]]"#)
        + &txn(r#"[["r","x",[1,2]]]"#);
    let write_skew = txn(r#"[["r","a",[]],["append","b",1]]"#) + &txn(r#"[["r","b",[]],["append","a",1]]"#);
    let set = operation("add", "1", "null") + &operation("read", "null", "[9]");
    let lists = "model = 'list-append'\nlevel = 'serializable'";
    for (check, script, classes) in [
        (lists, garbage + &write_skew, &["garbage-read", "write-skew"][..]),
        (lists, lost_update + &write_skew, &["lost-update"]),
        ("workload = 'set'", set, &["lost", "unexpected"]),
    ] {
        let Some(folder) = story(&format!("{CLIENT}[check]\n{check}"), &script) else { return };
        let ran = call(folder.path(), "run s.toml --seed 1 --json").code(1);
        let outcome: Value = serde_json::from_str(&ran.out).unwrap();
        assert_eq!(column(&outcome["identities"], "class"), classes, "{}", ran.out);
    }
}
