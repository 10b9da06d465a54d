//! `check` with several files, and with Porcupine's events.

use std::fs;

use serde_json::{Value, json};

use crate::Test;
use crate::shell::{Finished, RemarkKind, call};

pub(crate) const TESTS: &[Test] = &[
    ("check_joins_operations", operations),
    ("check_joins_events_by_their_times", events),
    ("check_refuses_files_that_cannot_be_joined", refusals),
    ("check_reports_a_violation_next_to_a_history_of_failures", only_failures),
    ("check_reads_porcupines_events", porcupine_events),
];

fn check(a: &str, b: &str, arguments: &str) -> Finished {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("a"), a).unwrap();
    fs::write(folder.path().join("b"), b).unwrap();
    call(folder.path(), &format!("check {arguments}"))
}

const WRITE: &str = r#"{"client":0,"op":"put","value":1,"call":10,"return":20}"#;
const MISS: &str = r#"{"client":1,"op":"get","output":null,"call":30,"return":40}"#;
const JOIN: &str = "a b --join --model register";

/// Returns the two events of an operation of process 0.
fn pair(operation: &str, call: u64, end: u64) -> String {
    let event = |kind, time| format!("{{:process 0 :type :{kind} {operation} :time {time}}}\n");
    event("invoke", call) + &event("ok", end)
}

fn operations() {
    check(WRITE, MISS, "a b --model register").code(64).stderr("add --join, or --separately");
    check(WRITE, MISS, "a b --model register --separately").code(3).stdout("no read was answered");
    let whole = format!("{WRITE}\n{MISS}");
    assert_eq!(check(&whole, &whole, "a b --model register").code(1).err, "");
    let resaved = format!("\u{feff}[\r\n\r\n{MISS}]");
    check(WRITE, &resaved, JOIN).code(1).stdout("a + b  NOT LINEARIZABLE").stdout("1 is a:1, 4 is b:3");
    check(WRITE, &MISS.replace("null", "1"), JOIN).code(0).stdout("2 operations");
    for empty in ["", "null\n", "[]", "# nothing\n"] {
        check(empty, MISS, JOIN).remark(RemarkKind::EmptyPart).stdout("a has no operation");
    }
    check(WRITE, MISS, &format!("- {JOIN}")).code(1).stdout("stdin has no operation");
    check(&format!("[{WRITE},{WRITE}]"), &format!("{MISS}\n\n{MISS}"), JOIN).code(1).stdout("4 operations");
    let results: Value = serde_json::from_str(&check(WRITE, MISS, &format!("{JOIN} --json")).out).unwrap();
    assert_eq!(results[0]["joined"][1], json!({"file": "b", "first_line": 2}));
}

fn events() {
    let write = pair(":f :write :value 1", 10, 1_000_000);
    let miss = |call| pair(":f :read :value nil", call, 2_000_000);
    check(&miss(1_000_001), &write, JOIN).code(1);
    // Within one file, such a small step back in time would keep the order of the lines.
    check(&write, &miss(999_999), JOIN).code(0).stdout("each has its own");
    check(&pair(":f :read :value []", 3, 4), &pair(":f :add :value 1", 1, 2), "a b --join --workload set")
        .code(1);
    let read = pair(":f :txn :value [[:r 1 nil]]", 3, 4);
    check(&read, &pair(":f :txn :value [[:w 1 1]]", 1, 2), "a b --join --workload txn-rw-register").code(1);
}

fn refusals() {
    let events = pair(":f :write :value 1", 1, 2);
    check(WRITE, &events, JOIN).code(64).stderr("b:1: expected the format of the files before it");
    check(&events, &events.replace(":time", ":index"), JOIN)
        .code(64)
        .stderr("b:1: expected times of one clock");
    check(WRITE, &MISS.replace("output", "ouput"), JOIN).code(64).stderr("b:1: expected \"output\"");
    check(WRITE, MISS, &format!("./a {JOIN}")).code(64).stderr("given twice");
}

fn only_failures() {
    let failed = pair(":f :write :value 1", 1, 2).replace(":ok", ":fail");
    check(&failed, &format!("{WRITE}\n{MISS}"), "a b --model register").code(1).stdout("a  undecided");
}

fn porcupine_events() {
    let events = [
        json!({"ClientId": 0, "Kind": false, "Value": {"Op": 1, "Key": "k", "Value": "a"}, "Id": 7}),
        json!({"ClientId": 0, "Kind": true, "Value": {"Value": ""}, "Id": 7}),
        json!({"ClientId": 0, "Kind": false, "Value": {"Op": 0, "Key": "k"}, "Id": 8, "Metadata": null}),
        json!({"ClientId": 0, "Kind": true, "Value": {"Value": ""}, "Id": 8}),
    ];
    for (order, code, words) in [
        (&[0, 1, 2, 3][..], 1, "1 event before"),
        (&[0, 2, 1, 3], 0, "2 operations"),
        (&[0, 2, 3], 0, "1 of unknown outcome"),
        (&[0, 3], 64, "8 before its return"),
        (&[0, 0], 64, "7 is still open"),
    ] {
        let list = Vec::from_iter(order.iter().map(|at| &events[*at]));
        let lines = Vec::from_iter(list.iter().map(ToString::to_string)).join("\n");
        for text in [json!(list).to_string(), format!("{:#}", json!(list)), lines] {
            let said = check(&text, "", "a --model kv --missing-is-empty").code(code);
            if code == 64 {
                said.stderr(words)
            } else {
                said.stdout(words)
            };
        }
    }
    check(WRITE, &json!(events).to_string(), JOIN).code(64).stderr("Porcupine's events have none");
}
