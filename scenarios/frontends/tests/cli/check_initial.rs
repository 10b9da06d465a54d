//! `check` with a state before the first operation, and the hints at it and at other causes of a violation.

use serde_json::Value;

use crate::Test;
use crate::checks::check;

pub(crate) const TESTS: &[Test] = &[
    ("check_takes_an_initial_state", initial),
    ("check_guesses_no_initial_state", no_guess),
    ("check_blames_no_reply_of_the_longest_prefix", blames_no_explained_reply),
    ("check_names_other_causes_of_a_violation", hints),
];

fn initial() {
    let bank = r#"{"client":0,"op":"read","output":{"a":10},"call":1,"return":2}
{"client":0,"op":"transfer","from":"a","to":"b","amount":4,"ok":true,"call":3,"return":4}
{"client":0,"op":"read","output":{"a":6,"b":4},"call":5,"return":6}
"#;
    check(&[("bank", bank)], "--model bank").code(1).stdout("--initial a=10\n");
    check(&[("bank", bank)], "--model bank --initial a=10").code(0);
    check(&[("bank", bank)], "--model bank --initial a=10,b=1").code(1);
    check(&[("bank", bank)], "--model bank --initial first-read").code(0);
    let lines: Vec<&str> = bank.lines().skip(1).collect();
    check(&[("bank", &lines.join("\n"))], "--model bank --initial first-read")
        .code(64)
        .stderr("bank: expected a read");
    for (state, words) in [("a", "expected account=balance or first-read"), ("a=-1", "not negative")] {
        check(&[("bank", bank)], &format!("--model bank --initial {state}")).code(64).stderr(words);
    }

    let dequeue = r#"{"client":0,"op":"dequeue","output":1,"call":3,"return":4}"#;
    check(&[("queue", dequeue)], "--model queue --capacity 1 --initial [1,2]")
        .code(64)
        .stderr("within the capacity");

    let swap = r#"{"client":0,"op":"get","key":"k","output":0,"call":0,"return":1}
{"client":1,"op":"cas","key":"k","from":0,"value":2,"ok":true,"call":2,"return":3}
"#;
    check(&[("swap", swap)], "--model kv")
        .code(1)
        .stdout("this is no violation if the first operation found this state: --initial k=0\n");
    for (state, code) in [("0", 0), ("k=0", 0), ("first-read", 0), ("{\"k\":0}", 0), ("k=1", 1), ("j=0", 1)] {
        check(&[("swap", swap)], &format!("--model kv --initial {state}")).code(code);
    }
    // The operations that make the state are in no list of operations.
    let said = check(&[("swap", swap)], "--model kv --initial 0 --json").code(0);
    let json: Value = serde_json::from_str(&said.out).unwrap();
    assert_eq!((&json[0]["operations"], &json[0]["order"]), (&2.into(), &serde_json::json!([0, 1])));

    for (model, state, first, wrong) in [
        ("append-list", "[1,2]", r#""op":"read","output":[1,2]"#, "[2,1]"),
        ("set", "[1,2]", r#""op":"read","output":[2,1]"#, "[1]"),
        ("counter", "7", r#""op":"read","output":7"#, "6"),
        ("queue", "[1,2]", r#""op":"dequeue","output":1"#, "[2,1]"),
        ("stack", "[1,2]", r#""op":"pop","output":2"#, "[2,1]"),
        ("priority-queue", "[[1,9],[2,3]]", r#""op":"pop","output":2"#, "[[1,3],[2,9]]"),
        ("lock", "3", r#""op":"acquire","ok":false"#, "null"),
        (
            "versioned-kv",
            "{\"k\":{\"value\":\"a\",\"version\":3}}",
            r#""op":"get","output":"a","version":3"#,
            "a",
        ),
        ("register", "a", r#""op":"read","output":"a""#, "b"),
    ] {
        let line = format!(r#"{{"client":0,"key":"k",{first},"call":0,"return":1}}"#);
        check(&[("h", &line)], &format!("--model {model} --initial {state}")).code(0);
        check(&[("h", &line)], &format!("--model {model} --initial {wrong}")).code(1);
        if model != "lock" {
            check(&[("h", &line)], &format!("--model {model}"))
                .code(1)
                .stdout("the first operation found this state: --initial ");
        }
    }
    let transaction = r#"{"client":0,"txn":[["r","x",0]],"type":"ok","call":1,"return":2}"#;
    let flags = "--model rw-register --level serializable";
    check(&[("t", transaction)], flags)
        .code(1)
        .stdout("keys may have had values before the first transaction");
    check(&[("t", transaction)], &format!("{flags} --initial x=0")).code(0);
    check(&[("t", &transaction.replace(",0]", ",null]"))], &format!("{flags} --initial 0"))
        .code(1)
        .stdout("although x began as 0");
}

fn no_guess() {
    // Only the order of each client shows that the read is stale, so no initial state explains it.
    let tie = r#"{"client":0,"op":"put","key":"k","value":"a","call":1,"return":2}
{"client":0,"op":"put","key":"k","value":"b","call":3,"return":5}
{"client":0,"op":"get","key":"k","output":"a","call":5,"return":8}
"#;
    assert!(!check(&[("tie", tie)], "--model kv").code(1).out.contains("--initial"));

    let lost = r#"{"client":0,"txn":[["w","x",7]],"type":"ok","call":0,"return":50}
{"client":1,"txn":[["r","x",7],["w","x",8]],"type":"ok","call":10,"return":60}
{"client":2,"txn":[["r","x",7],["w","x",8]],"type":"ok","call":20,"return":70}
"#;
    for level in ["snapshot-isolation", "repeatable-read", "strict-serializable"] {
        let flags = format!("--model rw-register --level {level}");
        check(&[("lost", lost)], &flags).code(1).stdout("lost-update").stdout("--initial x=7\n");
        check(&[("lost", lost)], &format!("{flags} --initial x=7")).code(0);
        check(&[("lost", lost)], &format!("{flags} --initial x=8")).code(1);
    }
    // No state explains all of this, but the reads need one.
    let still = lost.replace(r#"["w","x",7]"#, r#"["w","y",7]"#);
    let flags = "--model rw-register --level serializable";
    check(&[("still", &still)], flags).code(1).stdout("no transaction wrote").stdout("--initial x=7\n");
    check(&[("still", &still)], &format!("{flags} --initial 7")).code(1).stdout("lost-update");
    check(&[("still", &still)], &format!("{flags} --initial [7]")).code(64).stderr("expected a single value");

    let list = r#"{"client":0,"txn":[["append","x",3],["r","x",[1,2,3]]],"type":"ok","call":0,"return":5}"#;
    let flags = "--model list-append --level read-uncommitted";
    check(&[("list", list)], flags).code(1).stdout("--initial '{\"x\":[");
    check(&[("list", list)], &format!("{flags} --initial [1,2]")).code(0);
    check(&[("list", list)], &format!("{flags} --initial 1")).code(64).stderr("expected a list");

    let bank = r#"{"client":0,"op":"read","output":{"a":10},"call":1,"return":2}
{"client":0,"op":"read","output":{"a":6,"b":5},"call":5,"return":6}
"#;
    for level in ["linearizable", "sequential"] {
        check(&[("bank", bank)], &format!("--model bank --level {level}")).code(1).stdout("--initial gives");
    }
    // No state explains money or a value that appears after other reads.
    let said = check(&[("bank", &bank.replace(r#"{"a":10}"#, "{}"))], "--model bank").code(1);
    assert!(!said.out.contains("--initial"), "{}", said.out);
    let late = r#"{"client":0,"txn":[["w","x",1]],"type":"ok","call":0,"return":1}
{"client":0,"txn":[["r","x",1]],"type":"ok","call":2,"return":3}
{"client":0,"txn":[["r","x",9]],"type":"ok","call":4,"return":5}"#;
    let said = check(&[("late", late)], "--model rw-register --level strict-serializable").code(1);
    assert!(!said.out.contains("--initial"), "{}", said.out);
}

fn hints() {
    let empty = r#"{"client":0,"op":"get","key":"k","output":"","call":1,"return":2}"#;
    check(&[("empty", empty)], "--model kv").code(1).stdout("--missing-is-empty");
    let failed = "{:process 0, :type :invoke, :f :write, :value 4}\n{:process 0, :type :ok, :f :write, :value 4}\n\
                  {:process 1, :type :invoke, :f :cas, :value [4 0]}\n{:process 1, :type :fail, :f :cas, :value [4 0]}\n\
                  {:process 0, :type :invoke, :f :read, :value nil}\n{:process 0, :type :ok, :f :read, :value 4}\n";
    check(&[("failed", failed)], "--model cas-register").code(0);
    check(&[("failed", failed)], "--model cas-register --failed-cas compared")
        .code(1)
        .stdout("this rests on failed compare-and-sets having compared (line 3)");
}

fn blames_no_explained_reply() {
    let history = r#"{"client":0,"op":"delete","call":28}
{"client":1,"op":"cas","value":"a","from":null,"call":61}
{"client":2,"op":"put","value":"a","call":88,"return":88}
{"client":3,"op":"put","value":"a","call":95,"return":95}
{"client":4,"op":"cas","value":"c","from":"a","call":121,"return":121,"ok":true}
{"client":5,"op":"get","call":126,"return":127,"output":"a"}
{"client":6,"op":"cas","value":"b","from":"c","call":136,"return":137,"ok":true}
"#;
    let ran = check(&[("h", history)], "--model kv --json").code(1);
    let result: Value = serde_json::from_str(&ran.out).unwrap();
    assert!(result[0]["sentence"].as_str().unwrap().starts_with("c6"), "{result}");
}
