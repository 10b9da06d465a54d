//! `check` with histories that leave something open: equal times, unknown outcomes, no operations, too many
//! states.

use std::fs;

use serde_json::Value;

use crate::Test;
use crate::shell::{Finished, RemarkKind, call, command, finish};

pub(crate) const TESTS: &[Test] = &[
    ("check_orders_one_client_at_equal_times", equal_times),
    ("check_warns_of_coarse_times", coarse),
    ("check_of_convergence_allows_for_unknown_outcomes", convergence),
    ("check_warns_of_a_history_that_could_not_fail", weak),
    ("check_rejects_an_empty_history", nothing),
    ("check_names_the_exhausted_budget", ran_out),
    ("check_is_undecided_if_its_second_search_is", second_search),
    ("check_drops_no_observation", observations),
];

fn check(text: &str, flags: &str) -> Finished {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("h"), text).unwrap();
    call(folder.path(), &format!("check h {flags}"))
}

const STALE: &str = r#"{"client":0,"op":"put","key":"k","value":"1","call":0,"return":1000}
{"client":0,"op":"put","key":"k","value":"2","call":1000,"return":2000}
{"client":0,"op":"get","key":"k","output":"1","call":2000,"return":3000}
"#;

fn equal_times() {
    check(STALE, "--model kv")
        .code(1)
        .stdout("c0 read k = 1, although c0's put k = 2 had been acknowledged just before the read began");
    check(&STALE.replace("\"output\":\"1\"", "\"output\":\"2\""), "--model kv").code(0);
    // The order of two clients is unknown.
    let other = STALE.replace("\"client\":0,\"op\":\"get\"", "\"client\":1,\"op\":\"get\"");
    check(&other, "--model kv").code(0);
    check(&other, "--model kv --level fork-linearizable").code(0);
}

fn coarse() {
    let two = format!(
        "{STALE}{}",
        r#"{"client":1,"op":"get","key":"k","output":"1","call":500,"return":1000}
{"client":1,"op":"get","key":"k","output":"1","call":1000,"return":1500}
"#
    );
    let fine = two.replace("\"output\":\"1\",\"call\":2000", "\"output\":\"2\",\"call\":2000");
    check(&fine, "--model kv")
        .remark(RemarkKind::CoarseTimes)
        .stdout("times are too coarse to order the operations of several clients at 1 instant");
    let said = check(&fine, "--model kv --json").code(0);
    let json: Value = serde_json::from_str(&said.out).unwrap();
    assert_eq!(json[0]["coarse_instants"], 1);
    check(&fine, "--model kv").code(0).stdout("the order that was found keeps that of each client");
    // The first client misses its own write at the instant at which the second calls again.
    let own = r#"{"client":0,"op":"put","key":"k","value":"1","call":0,"return":5}
{"client":0,"op":"get","key":"k","output":null,"call":5,"return":9}
{"client":1,"op":"get","key":"j","output":null,"call":0,"return":5}
{"client":1,"op":"get","key":"j","output":null,"call":5,"return":9}
"#;
    check(own, "--model kv").code(1).stdout("contradict the order in which their clients called them");
    // A violation elsewhere does not depend on these times.
    let wrong = fine.replace("\"output\":\"2\"", "\"output\":\"9\"");
    let said = check(&wrong, "--model kv").code(1);
    assert!(!said.out.contains("coarse"), "{}", said.out);
    let said = check(STALE, "--model kv --json").code(1);
    let json: Value = serde_json::from_str(&said.out).unwrap();
    assert!(json[0].get("coarse_instants").is_none() && json[0]["minimal"] == true, "{}", said.out);
}

/// Returns sequential operations on the set or list k, each by another client.
fn one_by_one(operations: &[&str]) -> String {
    let lines = operations.iter().enumerate().map(|(at, operation)| {
        let (call, ret) = (10 * at, 10 * at + 5);
        let ret = if operation.contains("output") || !operation.contains('?') {
            format!(",\"return\":{ret}")
        } else {
            String::new()
        };
        let operation = operation.replace('?', "");
        format!("{{\"client\":{at},\"key\":\"k\",{operation},\"call\":{call}{ret}}}\n")
    });
    lines.collect()
}

fn convergence() {
    let (add, remove, append) =
        (r#""op":"add","value":"1""#, r#""op":"remove","value":"1""#, r#""op":"append","value":"1""#);
    let (none, one, two) =
        (r#""op":"read","output":[]"#, r#""op":"read","output":["1"]"#, r#""op":"read","output":["1","1"]"#);
    let maybe = |operation: &str| format!("?{operation}");
    let converges = |model: &str, operations: &[&str]| {
        check(&one_by_one(operations), &format!("--model {model} --level convergence"))
    };
    converges("set", &[remove, add, none, none])
        .code(1)
        .stdout("k: 1 was acknowledged, but no final read holds it");
    converges("set", &[remove, add, one]).code(0);
    converges("set", &[add, remove, one, one]).code(1).stdout("k: final reads have 1, ");
    converges("set", &[add, remove, none]).code(0);
    converges("set", &[one]).code(1).stdout("k: final reads have 1, ");
    converges("set", &[add, &maybe(remove), none]).code(0);
    converges("set", &[&maybe(add), remove, one]).code(0);
    converges("set", &[add, remove, &maybe(add), one]).code(0);
    // The two reads differ, and the unknown outcome can explain only one of them.
    converges("set", &[add, r#""op":"read","output":["2"]"#, &maybe(r#""op":"add","value":"2""#), one])
        .code(1);
    converges("append-list", &[append, append, one, one])
        .code(1)
        .stdout("k: 1 was acknowledged twice, but final reads have it once");
    converges("append-list", &[append, append, two]).code(0);
    converges("append-list", &[append, two])
        .code(1)
        .stdout("k: 1 was written once at most, but final reads have it twice");
    converges("append-list", &[append, &maybe(append), two]).code(0);
    // Concurrent operations: either may have been the last.
    let at_once = one_by_one(&[add, remove, none]).replace("\"return\":5", "\"return\":12");
    check(&at_once, "--model set --level convergence").code(0);
    check(&at_once.replace("[]", "[\"1\"]"), "--model set --level convergence").code(0);
}

fn nothing() {
    for (text, model) in
        [("", "kv"), ("\n\n", "kv"), ("[]", "register"), ("", "list-append --level serializable")]
    {
        check(text, &format!("--model {model}")).code(64).stderr("nothing to check");
    }
    let failed =
        "{:process 0, :type :invoke, :f :write, :value 1}\n{:process 0, :type :fail, :f :write, :value 1}";
    check(failed, "--model register").code(3).stdout("nothing to check");
    let log = "0\t:invoke\t:write\t1\n0\t:fail\t:write\t1\n";
    check(log, "--model register").code(3).stdout("nothing to check");
    for end in ["fail", "info"] {
        for (f, value, flags) in [
            ("write", "1", "--model kv --level sequential"),
            ("write", "1", "--model register --level causal"),
            ("write", "1", "--workload lin-kv --level fork-linearizable"),
            ("add", "1", "--model set --level convergence"),
            ("txn", "[[:w 1 1]]", "--workload txn-rw-register"),
            ("add", "1", "--workload counter"),
        ] {
            let events =
                ["invoke", end].map(|kind| format!("{{:process 0 :type :{kind} :f :{f} :value {value}}}\n"));
            check(&events.concat(), flags).code(3);
        }
    }
    for (fields, flags) in [
        (r#""op":"put","value":1,"version":0,"result":"maybe""#, "--model versioned-kv"),
        (r#""txn":[],"type":"ok""#, "--workload txn-list-append"),
        (r#""op":"assign","value":["a"]"#, "--workload kafka"),
    ] {
        check(&format!(r#"{{"client":0,"call":1,"return":2,{fields}}}"#), flags).code(3);
    }
    check("prose\n", "--model register --format log").code(64).stderr("h: expected the events of operations");
}

fn ran_out() {
    // Concurrent puts of equal values, so that the checker has to search.
    let mut text = String::new();
    for client in 0..40 {
        let value = client / 5;
        text.push_str(&format!(
            "{{\"client\":{client},\"op\":\"put\",\"key\":\"k\",\"value\":{value},\"call\":0,\"return\":10}}\n"
        ));
    }
    for (client, value) in [(50, 1), (51, 2)] {
        text.push_str(&format!(
            "{{\"client\":{client},\"op\":\"get\",\"key\":\"k\",\"output\":{value},\"call\":20,\"return\":30}}\n"
        ));
    }
    check(&text, "--model kv --budget 1000").code(3).stdout("states. Raise --budget.");
    check(&text, "--model kv --memory 5K").code(3).stdout("states. Raise --memory.");
    check(&text, "--model kv --memory lots").code(64).stderr("'lots' is not a size");
}

fn second_search() {
    let crossed = r#"{"client":0,"op":"put","key":"x","value":"1","call":0,"return":10}
{"client":1,"op":"put","key":"x","value":"2","call":0,"return":10}
{"client":0,"op":"get","key":"x","output":"2","call":10,"return":20}
{"client":1,"op":"get","key":"x","output":"1","call":10,"return":20}
"#;
    check(crossed, "--model kv").code(1);
    check(crossed, "--model kv --budget 1").code(3).stdout("keeps that of each client");
    check(crossed, "--model kv --level fork-linearizable").code(3).stdout("record finer times");
}

fn observations() {
    let event = |kind: &str, rest: &str| format!("{{:process 0, :type :{kind}, :f :{rest}}}\n");
    let pair = |call, kind, end| event("invoke", call) + &event(kind, end);
    let done = |call| pair(call, "ok", call);
    let followed = |text: &str, model: &str| {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("h"), text).unwrap();
        let mut check = command(folder.path(), &format!("check - --follow --model {model}"));
        finish(check.stdin(fs::File::open(folder.path().join("h")).unwrap()))
    };
    let missing = pair("cas :value [1 2]", "fail", "cas :error [:key-does-not-exist]");
    for (text, code) in [(done("write :value 1") + &missing, 1), (missing + &done("write :value 1"), 0)] {
        check(&text, "--workload lin-kv").code(code);
        followed(&text, "cas-register").code(code);
    }
    let refused = done("write :value 1") + &pair("cas :value [1 2]", "fail", "cas :error \"\"");
    check(&refused, "--model cas-register --failed-cas compared").code(1);
    followed(&(pair("drain", "ok", "drain :value [7]") + &done("enqueue :value 1")), "queue").code(1);
    let lookup = r#"{"client":0,"op":"add","key":"k","value":"1","call":0,"return":1}
{"client":0,"op":"read","key":"k","output":["1"],"call":2,"return":3}
{"client":1,"op":"contains","key":"k","value":"1","ok":false,"call":4,"return":5}
"#;
    check(lookup, "--model set --level convergence").code(1);
    check(&lookup.replace("false", "true"), "--model set --level convergence").code(0);
}

fn weak() {
    let history = |read_key: &str, scale: u64| {
        String::from_iter((1..=12).map(|step: u64| {
            let operation = match step {
                12 => r#""op":"put","key":"x","value":1"#.to_owned(),
                _ => format!(r#""op":"get","key":"{read_key}","output":null"#),
            };
            format!(
                "{{\"client\":{step},{operation},\"call\":{},\"return\":{}}}\n",
                2 * step,
                (2 * step + 1) * scale
            )
        }))
    };
    assert!(!check(&history("x", 1), "--model kv").code(0).out.contains("warning"));
    check(&history("y", 1), "--model kv").code(3).stdout("no key that was written is ever read");
    check(&history("y", 1), "--model kv --allow no-read").code(0);
    check(&history("x", 1000), "--model kv").remark(RemarkKind::AllOverlap);
}
