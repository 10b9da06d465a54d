//! Tests that `check --html` writes a report for every model and consistency level.

use std::fs;

use serde_json::Value;

use crate::Test;
use crate::check_levels::{ANSWER, SKEW};
use crate::checks::{GOOD, STALE};
use crate::shell::call;

pub(crate) const TESTS: &[Test] = &[
    ("check_writes_a_page_for_every_model", models),
    ("check_writes_a_page_for_every_level", levels),
    ("check_pages_show_what_contradicts", contradictions),
    ("check_pages_show_the_nemesis", nemesis),
];

/// An operation of each model with a wrong answer, and one that is right.
const MODELS: [(&str, &str, &str); 12] = [
    ("register", r#""op":"read","output":1"#, r#""op":"write","value":1"#),
    ("cas-register", r#""op":"cas","from":1,"value":2,"ok":true"#, r#""op":"write","value":2"#),
    ("kv", r#""op":"get","key":"x","output":"a""#, r#""op":"put","key":"x","value":"b""#),
    (
        "versioned-kv",
        r#""op":"get","key":"x","output":"a","version":1"#,
        r#""op":"get","key":"x","output":null"#,
    ),
    ("append-list", r#""op":"read","output":[1]"#, r#""op":"append","value":2"#),
    ("set", r#""op":"contains","value":1,"ok":true"#, r#""op":"add","value":2"#),
    ("counter", r#""op":"read","output":3"#, r#""op":"inc","value":1"#),
    ("queue", r#""op":"dequeue","output":1"#, r#""op":"enqueue","value":2"#),
    ("stack", r#""op":"pop","output":1"#, r#""op":"push","value":2"#),
    ("priority-queue", r#""op":"pop","output":"a""#, r#""op":"push","value":"b","priority":2"#),
    ("lock", r#""op":"release""#, r#""op":"acquire","ok":true"#),
    ("bank", r#""op":"read","output":{"a":2}"#, r#""op":"deposit","to":"a","amount":5"#),
];

const LEVELS: [(&str, &str, &str, u8); 20] = [
    ("kv", "linearizable", STALE, 1),
    ("kv", "linearizable", GOOD, 0),
    ("kv", "linearizable --budget 1", TWICE, 3),
    ("kv", "sequential", BACK, 1),
    ("kv", "sequential", GOOD, 0),
    ("kv", "fork-linearizable", ANSWER, 1),
    ("kv", "read-your-writes", ANSWER, 0),
    ("kv", "monotonic-reads", ANSWER, 0),
    ("kv", "monotonic-writes", ANSWER, 0),
    ("kv", "writes-follow-reads", ANSWER, 0),
    ("kv", "causal", ANSWER, 1),
    ("append-list", "convergence", DIVERGED, 1),
    ("list-append", "read-committed", SKEW, 0),
    ("list-append", "snapshot-isolation", SKEW, 0),
    ("list-append", "strong-session-snapshot-isolation", SKEW, 0),
    ("list-append", "strong-snapshot-isolation", SKEW, 0),
    ("list-append", "serializable", SKEW, 1),
    ("list-append", "strong-session-serializable", SKEW, 1),
    ("list-append", "strict-serializable", SKEW, 1),
    ("rw-register", "serializable", DIRTY, 1),
];

/// One client reads its own writes in the wrong order.
const BACK: &str = r#"
{"client":0,"op":"put","key":"k","value":"1","call":10,"return":20}
{"client":0,"op":"put","key":"k","value":"2","call":30,"return":40}
{"client":2,"op":"get","key":"k","output":"2","call":45,"return":48}
{"client":2,"op":"get","key":"k","output":"1","call":50,"return":60}
"#;

/// Only a search finds that the put of unknown outcome explains the failed compare-and-set.
const TWICE: &str = r#"
{"client":0,"op":"put","key":"k","value":"1","call":10,"return":50}
{"client":1,"op":"put","key":"k","value":"1","call":10,"return":50}
{"client":2,"op":"put","key":"k","value":"2","call":10}
{"client":3,"op":"get","key":"k","output":"1","call":20,"return":60}
{"client":4,"op":"cas","key":"k","from":"1","value":"3","ok":false,"call":70,"return":80}
"#;

const DIVERGED: &str = r#"
{"client":0,"op":"append","key":"k","value":"1","call":10,"return":20}
{"client":1,"op":"read","key":"k","output":["1"],"call":30,"return":40}
{"client":2,"op":"read","key":"k","output":[],"call":30,"return":40}
"#;

/// The second transaction read what the first one wrote before it aborted.
const DIRTY: &str = r#"{"client":0,"txn":[["w","x",1]],"type":"fail","call":10,"return":20}
{"client":1,"txn":[["r","x",1]],"type":"ok","call":30,"return":40}
"#;

/// Checks a history, and returns the data of its HTML report.
fn page(model: &str, level: &str, history: &str, code: u8) -> Value {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("h"), history).unwrap();
    let line = format!("check h --model {model} --level {level} --html page.html");
    call(folder.path(), &line).code(i32::from(code)).stdout("report:  file://");
    let html = fs::read_to_string(folder.path().join("page.html")).unwrap();
    let (_, data) = html.split_once("id=\"data\">").unwrap();
    let data: Value = serde_json::from_str(data.split_once("</script>").unwrap().0).unwrap();
    let verdict = data["verdict"].as_str().unwrap();
    assert_eq!(
        (data["failed"] == true, verdict.starts_with("NOT ")),
        (code == 1, code == 1),
        "{model} {level}"
    );
    assert_eq!(verdict == "UNDECIDED", code == 3, "{model} {level}: {verdict}");
    let operations =
        data["runs"][0]["steps"].as_array().unwrap().iter().filter(|step| step["look"] == "operation");
    assert_eq!(
        operations.count(),
        history.lines().filter(|line| line.starts_with('{')).count() / per_operation(history)
    );
    data
}

/// In EDN an operation has a line for its call and one for its return.
fn per_operation(history: &str) -> usize {
    if history.starts_with("{:") { 2 } else { 1 }
}

fn models() {
    for (model, wrong, right) in MODELS {
        let line = |client: u8, call: u64, operation: &str| {
            format!("{{\"client\":{client},{operation},\"call\":{call},\"return\":{}}}\n", call + 5)
        };
        page(model, "linearizable --allow no-read", &line(0, 10, right), 0);
        page(model, "linearizable", &(line(0, 10, wrong) + &line(1, 30, right)), 1);
    }
}

fn levels() {
    for (model, level, history, code) in LEVELS {
        page(model, level, history, code);
    }
}

fn contradictions() {
    let wrong = |data: &Value| -> Vec<String> {
        let steps = data["runs"][0]["steps"].as_array().unwrap();
        let wrong = steps.iter().filter(|step| step["wrong"] == true);
        wrong.map(|step| step["text"].as_str().unwrap().to_owned()).collect()
    };
    let stale = page("kv", "linearizable", STALE, 1);
    assert_eq!(wrong(&stale), ["c0: put k = 1", "c1: put k = 2", "c2: read k = 1"]);
    assert_eq!(
        stale["runs"][0]["steps"][1]["facts"],
        serde_json::json!([["line", "3"], ["state after it", "k = 2"]])
    );
    let skew = page("list-append", "serializable", SKEW, 1);
    assert_eq!(skew["witness"][0], "write-skew: T0 must come before T1, and T1 before T0");
    assert_eq!(
        wrong(&skew),
        ["c0: T0 read :x = null, appended 1 to :y", "c1: T1 read :y = null, appended 2 to :x"]
    );
    let cycle = skew["runs"][0]["cycle"].as_array().unwrap();
    assert_eq!(cycle[0], serde_json::json!([0, 1, "T0 read :x = null before T1 appended 2 to :x"]));
    assert_eq!(cycle.len(), 2);
}

fn nemesis() {
    let folder = tempfile::tempdir().unwrap();
    for (flags, f, value) in [
        ("--model register", "write", "1"),
        ("--workload counter", "add", "1"),
        ("--workload txn-rw-register", "txn", "[[:w 1 1]]"),
    ] {
        let events = [
            [":nemesis", "info", "start-partition", "nil"],
            [":nemesis", "info", "start-partition", ":halves"],
            ["0", "invoke", f, value],
            ["0", "ok", f, value],
            [":nemesis", "info", "stop-partition", "nil"],
        ];
        let edn = events.map(|[process, kind, f, value]| {
            format!("{{:process {process} :type :{kind} :f :{f} :value {value}}}\n")
        });
        let log = events.map(|[process, kind, f, value]| format!("{process}\t:{kind}\t:{f}\t{value}\n"));
        for history in [edn, log] {
            fs::write(folder.path().join("h"), history.concat()).unwrap();
            call(folder.path(), &format!("check h {flags} --allow no-read --html h.html")).code(0);
            let page = fs::read_to_string(folder.path().join("h.html")).unwrap();
            assert_eq!(page.matches("nemesis: st").count(), 1, "{flags}");
            assert!(
                page.contains(r#""first":0,"last":3,"node":2,"text":"nemesis: start-partition :halves""#),
                "{flags}"
            );
        }
    }
}
