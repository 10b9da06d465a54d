//! `check` at other levels than linearizability: transactions, sequential consistency, sessions, forks.

use serde_json::Value;

use crate::Test;
use crate::checks::{EDN, GOOD, STALE, check};

pub(crate) const TESTS: &[Test] = &[
    ("check_checks_transactions", transactions),
    ("check_checks_levels_below_linearizable", weaker),
    ("check_checks_sessions_and_forks", sessions_and_forks),
];

/// Each transaction read what the other then overwrote.
pub(crate) const SKEW: &str = "{:process 0, :type :invoke, :f :txn, :value [[:r :x nil] [:append :y 1]]}
{:process 1, :type :invoke, :f :txn, :value [[:r :y nil] [:append :x 2]]}
{:process 0, :type :ok, :f :txn, :value [[:r :x nil] [:append :y 1]]}
{:process 1, :type :ok, :f :txn, :value [[:r :y nil] [:append :x 2]]}
";

const SKEW_AS_JSON: &str = r#"[
{"process": 0, "type": "ok", "f": "txn", "value": [["r", "x", null], ["append", "y", 1]]},
{"process": 1, "type": "ok", "f": "txn", "value": [["r", "y", null], ["append", "x", 2]]}
]"#;

/// The second transaction was called after the first had returned, and does not see it.
const LATE: &str = r#"{"client":0,"txn":[["w","x",1]],"type":"ok","call":10,"return":20}
{"client":1,"txn":[["r","x",null]],"type":"ok","call":30,"return":40}
"#;

fn transactions() {
    let said = check(&[("skew", SKEW)], "--model list-append --level serializable").code(1);
    for line in [
        "skew  NOT SERIALIZABLE  (2 transactions, write-skew)",
        "T0 -> T1  rw        T0 read :x = null before T1 appended 2 to :x",
        "T1 is line 2: c1 read :y = null, appended 2 to :x",
    ] {
        assert!(said.out.contains(line), "{}", said.out);
    }
    check(&[("skew", SKEW)], "--model list-append --level snapshot-isolation")
        .code(0)
        .stdout("skew  snapshot isolated  (2 transactions)");
    let alone = SKEW.lines().skip(2).collect::<Vec<_>>().join("\n");
    check(&[("alone", &alone)], "--model list-append --level serializable").code(1).stdout("write-skew");
    check(&[("h.json", SKEW_AS_JSON)], "--model list-append --level serializable")
        .code(1)
        .stdout("write-skew");
    check(&[("late", LATE)], "--model rw-register --level serializable").code(0);
    let said = check(&[("late", LATE)], "--model rw-register --level strict-serializable --json").code(1);
    let json: Value = serde_json::from_str(&said.out).unwrap();
    assert_eq!((&json[0]["verdict"], &json[0]["level"]), (&"violated".into(), &"strict-serializable".into()));
    let anomaly = &json[0]["anomalies"][0];
    assert_eq!(
        (&anomaly["name"], &anomaly["lines"]),
        (&"G-single-realtime".into(), &serde_json::json!([1, 2]))
    );
    let ways: Vec<&Value> =
        anomaly["cycle"].as_array().unwrap().iter().map(|edge| &edge["dependency"]).collect();
    assert_eq!(ways, ["realtime", "rw"]);
    let twice = LATE.replace("[\"r\",\"x\",null]", "[\"w\",\"x\",1]");
    check(&[("twice", &twice)], "--model rw-register --level serializable --allow no-read").code(0);
    let apart = LATE.replace("[\"r\",\"x\"", "[\"r\",\"y\"");
    check(&[("h", &apart)], "--model rw-register --level serializable").code(3).stdout("is ever read");
    for (text, model, words) in [
        (SKEW, "rw-register", "h:1: expected micro-operation 2 of :value to be w or r; append is for lists"),
        (
            LATE,
            "list-append",
            "h:1: expected micro-operation 1 of \"txn\" to be append or r; w is for registers",
        ),
        (GOOD, "list-append", "h:2: expected a transaction, which has \"txn\""),
        (EDN, "list-append", "h:1: expected :f to be :txn, a transaction; it is write"),
    ] {
        check(&[("h", text)], &format!("--model {model} --level serializable")).code(64).stderr(words);
    }
    for text in [SKEW, LATE] {
        check(&[("h", text)], "--model kv")
            .code(64)
            .stderr("h:1: expected an operation; this is a transaction");
    }
}

fn weaker() {
    check(&[("stale", STALE)], "--model kv --level sequential")
        .code(0)
        .stdout("stale  sequentially consistent");
    // Now one client wrote both values.
    let back = r#"{"client":2,"op":"get","key":"k","output":"2","call":45,"return":48}"#;
    let back = format!("{}{back}", STALE.replace("\"client\":1", "\"client\":0"));
    let said = check(&[("back", &back)], "--model kv --level sequential")
        .code(1)
        .stdout("NOT SEQUENTIALLY CONSISTENT");
    assert!(said.out.contains("cannot continue with c2's read k = 1 (line 4)"), "{}", said.out);
    // A violated session guarantee needs no search.
    check(&[("back", &back)], "--model kv --level sequential --budget 1").code(1);
    let repeated = back.replace(r#""value":"2""#, r#""value":"1""#);
    check(&[("repeated", &repeated)], "--model kv --level sequential --budget 1").code(3).stdout("undecided");
    let list = r#"{"client":0,"op":"append","key":"k","value":"1","call":10,"return":20}
{"client":1,"op":"read","key":"k","output":["1"],"call":30,"return":40}
{"client":2,"op":"read","key":"k","output":[],"call":30,"return":40}
"#;
    let said = check(&[("list", list)], "--model append-list --level convergence").code(1);
    assert!(said.out.contains("k: c1 and c2 differ at place 0: 1 and nothing"), "{}", said.out);
    check(&[("list", &list.replace("[]", "[\"1\"]"))], "--model append-list --level convergence").code(0);
    check(&[("list", &list.replace("30", "15"))], "--model append-list --level convergence")
        .code(3)
        .stdout("no read was called after");
    let more = list.replace("[]", "[\"1\",\"2\"]");
    let unknown = format!("{more}{}", r#"{"client":3,"op":"append","key":"k","value":"2","call":5}"#);
    check(&[("list", &unknown)], "--model append-list --level convergence").code(3).stdout("unknown outcome");
}

/// c2 sees the answer, and then not the post.
pub(crate) const ANSWER: &str = r#"{"client":0,"op":"put","key":"post","value":"1","call":0,"return":1}
{"client":1,"op":"get","key":"post","output":"1","call":10,"return":11}
{"client":1,"op":"put","key":"answer","value":"2","call":20,"return":21}
{"client":2,"op":"get","key":"answer","output":"2","call":30,"return":31}
{"client":2,"op":"get","key":"post","output":null,"call":40,"return":41}
"#;

fn sessions_and_forks() {
    let level = |level: &str, text: &str| check(&[("posts", text)], &format!("--model kv --level {level}"));
    level("causal", ANSWER)
        .code(1)
        .stdout("NOT CAUSAL")
        .stdout("monotonic reads and writes follow reads cannot hold")
        .stdout("c2's read post = null cannot have missed c0's put post = 1");
    level("read-your-writes", ANSWER).code(0).stdout("reading its writes");
    level("monotonic-writes", ANSWER).code(0);
    let twice = ANSWER.replace("answer\",\"value\":\"2", "post\",\"value\":\"1");
    level("monotonic-reads", &twice).code(3).stdout("lines 1 and 3 write the same value");
    let appends = ANSWER.replace("put\",\"key\":\"answer", "append\",\"key\":\"answer");
    level("monotonic-reads", &appends).code(3).stdout("line 3 is neither a read nor a write");

    level("fork-linearizable", ANSWER).code(1).stdout("NOT FORK-LINEARIZABLE");
    let hidden = ANSWER.replace("\"output\":\"2\"", "\"output\":null");
    level("fork-linearizable", &hidden).code(0).stdout("2 views");
    level("fork-linearizable", GOOD).code(0).stdout("no fork");
    level("fork-linearizable --budget 1", &hidden).code(3).stdout("undecided");
}
