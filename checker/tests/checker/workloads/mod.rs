//! Each workload finds each of its anomalies, and decides the edge cases as Maelstrom and Jepsen do.

mod kafka;
mod numbers;
mod registers;
mod sets;

use stormglass_checker::format::Options;
use stormglass_checker::format::edn::Value;
use stormglass_checker::workloads::{Kind, Operation, Report, Settings, Verdict, Workload, check};

/// Returns a history in EDN. Between semicolons stands an event, `0 invoke add 1`, or a whole operation with its
/// end: `0 add 1` succeeds, `0 read = [1]` answers, `0 add 1 ! info` ends otherwise. `read!` is a final read.
pub(crate) fn edn(short: &str) -> String {
    let event = |process: &str, kind: &str, call: &str| {
        let (f, value) = call.trim().split_once(' ').unwrap_or((call.trim(), "nil"));
        let last = if f.ends_with('!') { ", :final? true" } else { "" };
        format!(
            "{{:process {process}, :type :{kind}, :f :{}, :value {value}{last}}}\n",
            f.trim_end_matches('!')
        )
    };
    let part = |part: &str| {
        let (process, rest) = part.trim().split_once(' ').unwrap();
        let (first, call) = rest.split_once(' ').unwrap_or((rest, ""));
        if ["invoke", "ok", "fail", "info"].contains(&first) {
            return event(process, first, call);
        }
        let (call, kind) = rest.split_once(" ! ").unwrap_or((rest, "ok"));
        match call.split_once(" = ") {
            Some((call, answer)) => {
                event(process, "invoke", call) + &event(process, kind, &format!("{first} {answer}"))
            }
            None => event(process, "invoke", call) + &event(process, kind, call),
        }
    };
    short.split(';').map(part).collect()
}

fn read(text: &str) -> Vec<Operation> {
    Options::default().read_operations("h", text.as_bytes()).unwrap().history.operations
}

fn report(workload: &str, short: &str, settings: &Settings) -> Report {
    check(workload.parse().unwrap(), &read(&edn(short)), settings).unwrap()
}

/// Asserts the result of each history: the verdict, then each anomaly with its values, in brackets if allowed.
#[track_caller]
fn expect_with(workload: &str, settings: &Settings, cases: &[(&str, &str)]) {
    let named: Workload = workload.parse().unwrap();
    for (short, expected) in cases {
        let report = report(workload, short, settings);
        let verdict = match report.verdict {
            Verdict::Holds => "holds",
            Verdict::Violated => "violated",
            Verdict::Undecided(_) => "undecided",
        };
        let anomalies = report.anomalies.iter().map(|anomaly| {
            assert!(named.forbids().contains(&anomaly.kind) != named.allows().contains(&anomaly.kind));
            assert!(!anomaly.operations.is_empty());
            let found = format!("{} {}", anomaly.kind, anomaly.values.join(" "));
            if anomaly.is_violation { format!(", {found}") } else { format!(", ({found})") }
        });
        assert_eq!(
            format!("{verdict}{}", anomalies.collect::<String>()),
            *expected,
            "{workload}: {short}\n{report:#?}"
        );
    }
}

#[track_caller]
fn expect(workload: &str, cases: &[(&str, &str)]) {
    expect_with(workload, &Settings::default(), cases);
}

#[test]
fn an_echo_returns_its_payload() {
    expect(
        "echo",
        &[
            (r#"0 echo "a" = {:type "echo_ok", :echo "a"}"#, "holds"),
            (r#"0 echo {:a 1, :b 2} = {:echo {:b 2, :a 1}}"#, "holds"),
            (r#"0 echo "a" = {:echo "b"}"#, r#"violated, wrong-echo "a""#),
            (r#"0 echo "a" = {:type "echo_ok"}"#, r#"violated, wrong-echo "a""#),
            (r#"0 echo 1 = {:echo "1"}"#, "violated, wrong-echo 1"),
            ("0 echo 1 ! info; 1 echo 2 ! fail; 2 invoke echo 3", "violated, unanswered 1 2 3"),
        ],
    );
}

#[test]
fn an_id_is_given_once() {
    expect(
        "unique-ids",
        &[
            (
                r#"0 generate = 1; 1 generate = "1"; 0 generate = [1 nil]; 0 generate ! info; 1 generate ! fail"#,
                "holds",
            ),
            ("0 generate = 1; 1 generate = 2; 0 generate = 1; 0 generate = 1", "violated, duplicated 1"),
            ("0 generate = {:a 1, :b 2}; 1 generate = {:b 2, :a 1}", "violated, duplicated {:a 1, :b 2}"),
            ("0 generate; 1 generate", "violated, duplicated nil"),
            ("0 generate ! info", "undecided"),
        ],
    );
}

#[test]
fn what_is_enqueued_comes_out() {
    expect(
        "total-queue",
        &[
            (
                "0 enqueue 1; 0 enqueue 2; 0 enqueue 3 ! info; 1 dequeue = 2; 1 drain = [1]; 1 dequeue",
                "holds",
            ),
            ("0 enqueue 1 ! info; 1 dequeue = 1; 1 dequeue ! fail; 1 drain ! fail", "holds"),
            ("0 enqueue 1; 0 enqueue 1; 1 drain = [1]", "violated, lost 1"),
            ("0 enqueue 1; 1 dequeue ! info; 2 drain = []", "violated, lost 1"),
            ("0 enqueue 1; 1 drain = [1 9]", "violated, unexpected 9"),
            ("0 enqueue 1; 1 dequeue = 1; 1 drain = [1]", "holds, (duplicated 1)"),
            ("0 enqueue 1 ! fail; 1 dequeue = 1", "violated, aborted-read 1"),
            ("0 enqueue 1; 1 drain ! info", "undecided"),
            ("0 enqueue 1; 1 drain ! info; 2 drain = [1]", "holds"),
        ],
    );
}

#[test]
fn reads_see_writes_in_one_order() {
    let reads = |one: &str, other: &str| {
        let writes = "0 write [[:w 0 1]]; 1 write [[:w 1 1]] ! info";
        format!("{writes}; 2 read [[:r 0 nil] [:r 1 nil]] = {one}; 3 read [[:r 1 nil] [:r 0 nil]] = {other}")
    };
    let fork = reads("[[:r 0 1] [:r 1 nil]]", "[[:r 1 1] [:r 0 nil]]");
    expect(
        "long-fork",
        &[
            (&reads("[[:r 0 1] [:r 1 1]]", "[[:r 1 nil] [:r 0 1]]"), "holds"),
            (&fork, "violated, long-fork [0 1]"),
            (&format!("{fork} ! fail"), "holds"),
            (&format!("{fork}; 0 write [[:w 0 1]]"), "undecided"),
            (&reads("[[:r 0 1] [:r 1 nil]]", "[[:r 1 1] [:r 0 2]]"), "undecided"),
            (&reads("[[:r 0 1] [:r 1 nil]]", "[[:r 1 1] [:r 2 nil]]"), "undecided"),
            ("0 write [[:w 0 1]]", "holds, (no-read write)"),
        ],
    );
}

#[test]
fn registers_and_transactions_are_workloads_too() {
    expect(
        "lin-kv",
        &[
            ("0 write [0 1]; 0 cas [0 [1 2]] ! fail; 1 read [0 nil] = [0 1]; 1 read [1 nil] ! fail", "holds"),
            ("0 write [0 1]; 0 cas [0 [1 2]]; 1 read [0 nil] = [0 1]", "violated, not-linearizable key 0: 1"),
            (r#"0 write [0 1]; 1 read [0 nil] = [0 "1"]"#, r#"violated, not-linearizable key 0: "1""#),
        ],
    );
    let (lists, registers) =
        ("0 txn [[:append 1 2]]; 1 txn [[:r 1 nil]]", "0 txn [[:w 1 2]]; 1 txn [[:r 1 nil]]");
    let mut serializable = Settings::default();
    serializable.level = "serializable".parse().unwrap();
    for (workload, stale) in [("txn-list-append", lists), ("txn-rw-register", registers)] {
        assert_eq!(report(workload, stale, &Settings::default()).anomalies[0].kind, Kind::NotIsolated);
        expect_with(workload, &serializable, &[(stale, "holds")]);
    }
}

#[test]
fn an_operation_that_does_not_fit_is_refused() {
    for (workload, short, expected) in [
        ("broadcast", "0 read = []; 0 add 1", "an operation of broadcast: broadcast, read; it is add"),
        ("g-set", "0 add 1; 0 read = 1", "the read to return a list or a set; it is 1"),
        ("g-set", "0 read = []; 0 add 1 = 2", "the end of the add to have its value, 1; it is 2"),
        (
            "counter",
            "0 add 1; 0 read = \"1\"",
            "a whole number of 64 bits in the read; it is \"1\", a string",
        ),
        ("kafka", "0 crash ! info; 1 send [[:send 1 2]] = [[:send 1 [0 3]]]", "the value of the send to be"),
    ] {
        let error = check(workload.parse().unwrap(), &read(&edn(short)), &Settings::default()).unwrap_err();
        assert!(error.operation == 1 && error.expected.starts_with(expected), "{error}");
    }
}

#[test]
fn every_format_gives_the_same_operations() {
    let lines = r#"{"client":0,"op":"add","value":2.0,"call":1}
{"client":0,"op":"add","value":2.0,"output":2,"call":1,"return":2}
{"client":1,"op":"read","output":2,"call":3,"return":4,"final":true}"#;
    let log = "0\t:invoke\t:add\t2\n0\t:ok\t:add\t2\nINFO jepsen.core: Waiting for recovery...\n\
               1\t:invoke\t:read\tnil\n1\t:ok\t:read\t2\n";
    let json = r#"[{"process":0,"type":"invoke","f":"add","value":2},{"process":0,"type":"ok","f":"add","value":2.0},
        {"process":1,"type":"invoke","f":"read","final?":true},{"process":1,"type":"ok","f":"read","value":2}]"#;
    for text in [&edn("0 add 2; 1 read! = 2"), lines, log, json] {
        let shown: Vec<String> = read(text).iter().map(Operation::to_string).collect();
        assert_eq!(shown, ["add 2", "final read = 2"], "{text}");
    }
    let misspelt = lines.replace("return", "retrun");
    let error = Options::default().read_operations("h", misspelt.as_bytes()).unwrap_err();
    assert!(error.to_string().ends_with("did you mean \"return\"?"), "{error}");
}

#[test]
fn values_convert_to_and_from_json() {
    let json = serde_json::json!({"a": [1, 1.5, null, true], "b\n": "\u{1}\""});
    assert_eq!(Value::from(&json).to_json(), json.to_string());
    assert_eq!(
        read(&edn("0 add {:b #{2 1}, :a [:x 1/2 3M]}"))[0].value.to_json(),
        r#"{"a":["x","1/2",3],"b":[1,2]}"#
    );
}
