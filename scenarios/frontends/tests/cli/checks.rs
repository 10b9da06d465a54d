//! `stormglass check`: verdicts, formats, options and errors.

use std::fs;

use serde_json::Value;

use crate::Test;
use crate::shell::{Finished, call, command};

pub(crate) const TESTS: &[Test] = &[
    ("check_has_three_verdicts", verdicts),
    ("check_names_file_and_line_of_bad_input", bad_input),
    ("check_escapes_control_characters", escapes),
    ("check_takes_several_files_and_returns_the_worst_code", several),
    ("check_reads_every_format", formats),
    ("check_reads_stdin", stdin),
    ("check_writes_a_page", html),
    ("check_refuses_arguments_that_do_not_go_together", combinations),
    ("check_says_how_many_outcomes_are_unknown", unknown),
    ("check_names_clients_as_recorded", names),
    ("check_follows_a_stream", follow),
    ("check_help_shows_the_line_format", help),
];

pub(crate) const GOOD: &str = r#"
{"client":0,"op":"put","key":"k","value":"1","call":10,"return":20}
{"client":1,"op":"get","key":"k","output":"1","call":30,"return":40}
"#;

pub(crate) const STALE: &str = r#"
{"client":0,"op":"put","key":"k","value":"1","call":10,"return":20}
{"client":1,"op":"put","key":"k","value":"2","call":30,"return":40}
{"client":2,"op":"get","key":"k","output":"1","call":50,"return":60}
"#;

/// Only the search finds that the put of unknown outcome explains the failed compare-and-set.
const TWICE: &str = r#"
{"client":0,"op":"put","key":"k","value":"1","call":10,"return":50}
{"client":1,"op":"put","key":"k","value":"1","call":10,"return":50}
{"client":2,"op":"put","key":"k","value":"2","call":10}
{"client":3,"op":"get","key":"k","output":"1","call":20,"return":60}
{"client":4,"op":"cas","key":"k","from":"1","value":"3","ok":false,"call":70,"return":80}
"#;

pub(crate) fn check(files: &[(&str, &str)], flags: &str) -> Finished {
    let folder = tempfile::tempdir().unwrap();
    let mut line = format!("check {flags}");
    for (name, text) in files {
        fs::write(folder.path().join(name), text).unwrap();
        line.push_str(&format!(" {name}"));
    }
    call(folder.path(), &line)
}

fn verdicts() {
    check(&[("good", GOOD)], "--model kv -v")
        .code(0)
        .stdout("good  linearizable  (2 operations, decided by ");
    let said = check(&[("stale", STALE)], "--model kv").code(1).stdout("NOT LINEARIZABLE");
    assert!(said.out.contains("c2 ") && said.out.contains("|="), "a sentence and a drawing:\n{}", said.out);
    check(&[("twice", TWICE)], "--model kv -v").code(0).stdout("decided by search (1 key)");
    check(&[("twice", TWICE)], "--model kv --budget 1").code(3).stdout("undecided");
    let said = check(&[("stale", STALE)], "--model kv --json").code(1);
    let json: Value = serde_json::from_str(&said.out).unwrap();
    assert_eq!(json[0]["verdict"], "not_linearizable");
    assert_eq!(json[0]["key"], "k");
    let ways = json[0]["decided_by"].as_object().unwrap();
    assert!(ways.len() == 1 && ways.values().all(|keys| *keys == 1), "{ways:?}");
    assert!(json[0]["contradiction"].as_array().unwrap().contains(&2.into()));
    let missing = r#"{"client":0,"op":"get","key":"k","output":"","call":1,"return":2}"#;
    check(&[("m", missing)], "--model kv").code(1);
    check(&[("m", missing)], "--model kv --missing-is-empty").code(0);
    check(&[("m", missing)], "--model register --missing-is-empty").code(64).stderr("--model kv");
    let full = r#"{"client":0,"op":"enqueue","value":1,"call":1,"return":2}
{"client":0,"op":"enqueue","value":2,"ok":false,"call":3,"return":4}
{"client":0,"op":"dequeue","output":1,"call":5,"return":6}"#;
    check(&[("q", full)], "--model queue").code(64).stderr("--capacity");
    check(&[("q", full)], "--model queue --capacity 1").code(0);
    check(&[("q", full)], "--model queue --capacity 2").code(1).stdout("failed to enqueue 2");
    check(&[("q", full)], "--model stack --capacity 1").code(64).stderr("--model queue");
}

fn bad_input() {
    for (text, words) in [
        ("{\"client\":0", "bad:1: expected a JSON object"),
        ("\n\n{\"client\":0,\"op\":\"put\",\"key\":\"k\",\"call\":1}", "bad:3: expected \"value\""),
        (
            "{\"client\":0,\"op\":\"get\",\"key\":\"k\",\"call\":5,\"return\":1,\"output\":null}",
            "bad:1: expected \"return\"",
        ),
    ] {
        check(&[("bad", text)], "--model kv").code(64).stderr(words);
    }
    check(&[], "--model kv absent.jsonl").code(64).stderr("absent.jsonl");
    check(&[("good", GOOD)], "--model kvs").code(64).stderr("'kvs'");
    check(&[("good", GOOD)], "").code(64).stderr("--model");
}

/// Text of a file cannot steer the terminal.
fn escapes() {
    let key = r"\u001b[31mEVIL\u202e";
    let read = format!(r#"{{"client":0,"op":"get","key":"{key}","output":"1","call":1,"return":2}}"#);
    let said = check(&[("evil", &read)], "--model kv").code(1).stdout("\\u{1b}[31mEVIL\\u{202e}");
    assert!(!said.out.contains('\u{1b}'), "{:?}", said.out);
    let event = r#"{:process 0, :type :ok, :f :read, :value "x", "\u001bEVIL" 1, "\u001bEVIL" 2}"#;
    let said = check(&[("evil", event)], "--model kv --format edn").code(64).stderr("\\u{1b}EVIL is there");
    assert!(!said.err.contains('\u{1b}'), "{:?}", said.err);
}

fn several() {
    let said = check(&[("good", GOOD), ("stale", STALE)], "--model kv").code(1);
    assert!(said.out.contains("good  linearizable") && said.out.contains("stale  NOT"), "{}", said.out);
    // Bad input decides the exit code, and hides no verdict.
    let files = [("good", GOOD), ("bad", "{"), ("stale", STALE)];
    check(&files, "--model kv").code(64).stderr("bad:1: expected").stdout("stale  NOT");
    let said = check(&files, "--model kv --json").code(64).stderr("bad:1: expected");
    let json: Value = serde_json::from_str(&said.out).unwrap();
    let verdicts: Vec<&Value> = json.as_array().unwrap().iter().map(|result| &result["verdict"]).collect();
    assert_eq!(verdicts, ["linearizable", "unreadable", "not_linearizable"]);
    check(&[("good", GOOD), ("twice", TWICE)], "--model kv --budget 1").code(3).stdout("good  linearizable");
    check(&[("twice", TWICE), ("stale", STALE)], "--model kv --budget 1").code(1).stdout("undecided");
}

pub(crate) const EDN: &str = "[{:process 0, :type :invoke, :f :write, :value 1}
 {:process 0, :type :ok, :f :write, :value 1}
 {:process 1, :type :invoke, :f :read, :value nil}
 {:process 1, :type :ok, :f :read, :value nil}]";

const LOG: &str = "INFO  jepsen.util - 0\t:invoke\t:read\tnil\nINFO  jepsen.util - 0\t:ok\t:read\tnil\n";

fn formats() {
    // Without times, distances are counted in events.
    check(&[("h.edn", EDN)], "--model register").code(1).stdout(
        "c1 read x = null, although c0's write x = 1 had been acknowledged 1 event before the read began",
    );
    let said = check(&[("h.edn", EDN)], "--model cas-register --format jepsen --json").code(1);
    let json: Value = serde_json::from_str(&said.out).unwrap();
    assert_eq!((&json[0]["format"], &json[0]["lines"]), (&"edn".into(), &serde_json::json!([1, 3])));
    check(&[("etcd.log", LOG)], "--model cas-register").code(0);
    check(&[("etcd.log", LOG)], "--model cas-register --format jsonl")
        .code(64)
        .stderr("etcd.log:1: expected");
    check(&[("prose", "it was a dark night")], "--model kv").code(64).stderr("prose:1: expected a history");
    check(&[("h.edn", EDN)], "--model register --format xml").code(64).stderr("'xml'");
}

fn stdin() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("history"), STALE).unwrap();
    let mut piped = command(folder.path(), "check --model kv -");
    let output = piped.stdin(fs::File::open(folder.path().join("history")).unwrap()).output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(text.starts_with("stdin  NOT LINEARIZABLE"), "{text}");
    assert_eq!(output.status.code(), Some(1));
    check(&[], "--model kv - -").code(64).stderr("stdin");
}

fn html() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("stale"), STALE).unwrap();
    call(folder.path(), "check --model kv stale --html page.html").code(1).stdout("NOT LINEARIZABLE");
    let page = fs::read_to_string(folder.path().join("page.html")).unwrap();
    assert!(
        page.starts_with("<!doctype html>")
            && page.contains("NOT LINEARIZABLE")
            && page.contains("model kv, ")
    );
    call(folder.path(), "check --model kv stale --html stale/page.html").code(64).stderr("stale/page.html");
    call(folder.path(), "check --model kv stale stale --html page.html").code(64).stderr("--html");
}

fn combinations() {
    for (flags, words) in [
        (
            "--model list-append",
            "needs --level, the isolation level that the database promises: read-uncommitted, ",
        ),
        ("--model list-append --level sequential", "--level sequential does not go with --model list-append"),
        (
            "--model kv --level serializable",
            "whose levels are: linearizable, sequential, fork-linearizable, read-your-writes, ",
        ),
        ("--model kv --level convergence", "--model list and set only"),
        ("--model kv --initial a=1 --level sequential", "--initial goes with the levels linearizable and"),
        ("--model kv --initial a=1,a=2", "a has two values"),
        ("--model kv --initial @absent.json", "absent.json"),
        ("--model kv --follow", "--follow reads standard input"),
    ] {
        check(&[("good", GOOD)], flags).code(64).stderr(words);
    }
}

fn unknown() {
    let lost = r#"{"client":3,"op":"put","key":"k","value":"3","call":15}"#;
    check(&[("h", &format!("{GOOD}{lost}"))], "--model kv")
        .code(0)
        .stdout("(3 operations, 1 of unknown outcome");
    check(&[("h", lost)], "--model kv").code(3).stdout("no operation succeeded");
    let misspelt = GOOD.replace("return", "end");
    check(&[("h", &misspelt)], "--model kv").code(64).stderr("did you mean \"return\"?");
    let noted = GOOD.replace("\"client\"", "\"host\":\"n1\",\"client\"");
    check(&[("h", &noted)], "--model kv").code(64).stderr("--ignore-fields host");
    check(&[("h", &noted)], "--model kv --ignore-fields host").code(0);
}

/// Names are shown as recorded, and no line begins with a command for a CI service.
fn names() {
    let named = |client: &str| {
        STALE
            .replace("\"client\":0", "\"client\":\"w\"")
            .replace("\"client\":1", "\"client\":\"v\"")
            .replace("\"client\":2", &format!("\"client\":\"{client}\""))
    };
    check(&[("h", &named("reader-1"))], "--model kv")
        .code(1)
        .stdout("reader-1 read k = 1, although v's put k = 2");
    let said = check(&[("h", &named("::error::x\\n::error::y ##[error]z"))], "--model kv").code(1);
    assert!(said.out.lines().all(|line| !line.trim_start().starts_with("::")), "{}", said.out);
    assert!(!said.out.contains("##["), "{}", said.out);
}

/// The violation is reported while the stream is open.
fn follow() {
    use std::io::{Read, Write};
    let folder = tempfile::tempdir().unwrap();
    let events = "{:process 0, :type :invoke, :f :write, :value 1}\n{:process 0, :type :ok, :f :write, :value 1}\n\
                  {:process 1, :type :invoke, :f :read, :value nil}\n{:process 1, :type :ok, :f :read, :value nil}\n";
    let announced: String = STALE
        .lines()
        .filter(|line| !line.is_empty())
        .map(|line| {
            let (call, _) = line.split_once(",\"return\"").unwrap();
            let (before, output) = call.split_once(",\"output\"").unwrap_or((call, ""));
            let call = if output.is_empty() { call.to_owned() } else { format!("{before}{}", &output[4..]) };
            format!("{call}}}\n{line}\n")
        })
        .collect();
    for text in [events, &announced] {
        let mut child = command(folder.path(), "check - --follow --model kv")
            .stdin(std::process::Stdio::piped())
            .stdout(std::process::Stdio::piped())
            .spawn()
            .unwrap();
        let mut stdin = child.stdin.take().unwrap();
        stdin.write_all(text.as_bytes()).unwrap();
        let mut said = String::new();
        child.stdout.take().unwrap().read_to_string(&mut said).unwrap();
        assert_eq!(child.wait().unwrap().code(), Some(1), "{said}");
        assert!(said.starts_with("stdin  NOT LINEARIZABLE"), "{said}");
        drop(stdin);
    }
}

fn help() {
    let said = check(&[], "--help").code(0);
    for line in ["{\"client\":0,\"op\":\"put\"", "{\"op\":\"cas\"", "--ignore-fields", "Exit codes"] {
        assert!(said.out.contains(line), "{line}\n{}", said.out);
    }
}
