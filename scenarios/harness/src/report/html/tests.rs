//! Tests that generate whole HTML reports and check the JSON data embedded in them.

use std::fmt::Write;

use serde_json::{Value, json};

use super::HtmlReport;
use super::data::MAX_EVENTS;
use crate::outcome::{RunResult, Verdict, Violation};

/// Renders the report and extracts its embedded JSON data.
fn data(page: &HtmlReport<'_>) -> Value {
    let html = page.html().unwrap();
    let (_, data) = html.split_once("id=\"data\">").unwrap();
    serde_json::from_str(data.split_once("</script>").unwrap().0).unwrap()
}

/// Returns a trace in which `a` sends `count` messages to `b`, and the last one is a violation.
fn trace(count: u64) -> String {
    let mut text = String::new();
    for n in 0..count {
        let (id, at) = (2 * n + 1, 50_000_000 * n);
        _ = writeln!(
            text,
            r#"{{"id":{id},"at":{at},"node":"a","event":"send","to":"b","kind":"Put","bytes":{n}}}"#
        );
        let (arrival, later) = (id + 1, at + 1_000_000);
        _ = writeln!(
            text,
            r#"{{"id":{arrival},"at":{later},"node":"b","event":"deliver","from":"a","sent":{id}}}"#
        );
    }
    let (cause, at) = (2 * count, 50_000_000 * count);
    _ = writeln!(
        text,
        r#"{{"id":{},"at":{at},"node":"b","event":"finding","cause":{cause},"kind":"always","message":"x stays: it went"}}"#,
        cause + 1
    );
    text
}

#[test]
fn a_trace_alone_has_a_violation_with_its_causes() {
    let data = data(&HtmlReport { trace: &trace(3), title: "t", ..HtmlReport::default() });
    assert_eq!((&data["violated"], &data["witness"][0]), (&"x stays".into(), &"it went".into()));
    let run = &data["runs"][0];
    assert_eq!(run["chain"], json!([6, 5, 4]), "the finding, the arrival and the sending");
    let steps = run["steps"].as_array().unwrap();
    assert_eq!(steps.last().unwrap()["look"], "violation");
    assert_eq!(steps[0]["text"], "a sends Put to b");
}

#[test]
fn a_large_run_is_reduced_to_what_happened_last() {
    let count = MAX_EVENTS as u64;
    let data = data(&HtmlReport { trace: &trace(count), ..HtmlReport::default() });
    let run = &data["runs"][0];
    let (steps, events) = (run["steps"].as_array().unwrap(), run["events"]["at"].as_array().unwrap());
    assert!(events.len() <= MAX_EVENTS && events.len() > MAX_EVENTS / 3, "{} events", events.len());
    assert_eq!(run["left_out"], count + 1 - steps.len() as u64);
    let gaps: u64 = steps.iter().filter_map(|step| step["gap"].as_u64()).sum();
    assert_eq!(run["left_out"], gaps, "every step that is left out is counted where it was");
    assert_eq!(steps.last().unwrap()["look"], "violation");
}

#[test]
fn two_runs_are_compared() {
    let (one, other) = (trace(3), trace(3).replace(r#""bytes":1"#, r#""bytes":9"#));
    let data = data(&HtmlReport { trace: &one, other: Some(("another", &other)), ..HtmlReport::default() });
    for run in data["runs"].as_array().unwrap() {
        let steps = run["steps"].as_array().unwrap();
        let different = steps.iter().find(|step| step["look"] == "difference").unwrap();
        assert_eq!(run["events"]["id"][different["first"].as_u64().unwrap() as usize], 3);
    }
}

/// Returns the trace of two servers and a client. `later` is what `b` prints after a partition.
fn cluster(later: &[&str]) -> String {
    let log = |at: u64, message: &str| json!({"at": at, "node": "b", "event": "log", "message": message});
    let client =
        |what, message| json!({"at": 7, "node": "c", "event": "client", "what": what, "message": message});
    let cut =
        |[from, to]: [&str; 2]| json!({"at": 5, "node": from, "event": "link", "what": "cut", "to": to});
    let mut lines = vec![log(0, "WARN starting without a config"); 30];
    lines.extend([["c", "a"], ["a", "c"], ["a", "b"], ["b", "a"]].map(cut));
    lines.push(json!({"id": 1, "at": 6, "node": "b", "event": "send", "to": "a", "kind": "udp", "payload": "0a ff 00"}));
    lines.extend(later.iter().map(|msg| log(6, msg)));
    lines.extend(
        [("call", "put"), ("fail", "put"), ("call", "get"), ("return", "get = 1")]
            .map(|(what, text)| client(what, text)),
    );
    lines.push(json!({"at": 8, "node": "world", "event": "order", "operations": [0], "culprit": 0}));
    lines.iter().map(Value::to_string).collect::<Vec<_>>().join("\n")
}

#[test]
fn a_cluster_is_told_by_its_faults_results_and_unusual_lines() {
    let usual = "ERROR metrics are off";
    let trace = cluster(&[
        usual,
        "WARN starting without a config",
        "lease 7 expired",
        "panic: lost",
        "main.f()",
        "\tf.go:1",
    ]);
    let outcome =
        RunResult::lost("s.toml", 1, None, Verdict::Safety, Violation::new("linearizable", "c", "w"));
    let passing = cluster(&[usual]);
    let page = HtmlReport { trace: &trace, other: Some(("", &passing)), ..HtmlReport::of(&outcome) };
    let cluster = &data(&page)["cluster"];
    let lines = |index: &Value| cluster["logs"][index.as_u64().unwrap() as usize]["lines"].clone();
    let chosen: Value = cluster["key_lines"].as_array().unwrap().iter().map(lines).collect();
    assert_eq!(chosen, json!([["lease 7 expired"], ["panic: lost", "main.f()", "\tf.go:1"]]));
    let looks: Value = cluster["bars"].as_array().unwrap().iter().map(|bar| bar["look"].clone()).collect();
    assert_eq!(looks, json!(["fault", "refused", "contradicts"]));
    let cause = page.cause().unwrap().text;
    assert!(cause.starts_with("[5 ns a] is cut off from b and c"), "{cause}");
    assert!(!cause.contains("0a ff") && !cause.contains("main.f"), "{cause}");
}

#[test]
fn an_error_of_several_lines_is_one_readable_step() {
    let error = json!({"at": 0, "node": "b", "event": "error", "message": "exit code 1\n  bad log\n\n  bye"});
    let trace = format!("{error}\n{}", trace(1));
    let cause = HtmlReport { trace: &trace, ..HtmlReport::default() }.cause().unwrap().text;
    assert!(cause.contains("ends with an error: exit code 1 | bad log | bye"), "{cause}");
}
