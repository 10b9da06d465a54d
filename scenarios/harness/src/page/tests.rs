//! Tests of whole pages, by the data that their script gets.

use std::fmt::Write;

use serde_json::Value;

use super::Page;
use super::data::MAX_EVENTS;

/// Returns the data in a page.
fn data(page: &Page<'_>) -> Value {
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
    let data = data(&Page { trace: &trace(3), title: "t", ..Page::default() });
    assert_eq!((&data["violated"], &data["witness"][0]), (&"x stays".into(), &"it went".into()));
    let run = &data["runs"][0];
    assert_eq!(run["chain"], serde_json::json!([6, 5, 4]), "the finding, the arrival and the sending");
    let steps = run["steps"].as_array().unwrap();
    assert_eq!(steps.last().unwrap()["look"], "violation");
    assert_eq!(steps[0]["text"], "a sends Put to b");
}

#[test]
fn a_large_run_is_reduced_to_what_happened_last() {
    let count = MAX_EVENTS as u64;
    let data = data(&Page { trace: &trace(count), ..Page::default() });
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
    let data = data(&Page { trace: &one, other: Some(("another", &other)), ..Page::default() });
    for run in data["runs"].as_array().unwrap() {
        let steps = run["steps"].as_array().unwrap();
        let different = steps.iter().find(|step| step["look"] == "difference").unwrap();
        assert_eq!(run["events"]["id"][different["first"].as_u64().unwrap() as usize], 3);
    }
}
