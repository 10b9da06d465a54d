//! `check` as a step of CI: limits on time and memory, JUnit, and witnesses that need no look at the file.

use std::fs;
use std::process::Command;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::Test;
use crate::shell::{AS_COMMAND, Finished, call, finish};

pub(crate) const TESTS: &[Test] = &[
    ("check_in_ci::a_hard_history_ends_at_its_time", a_hard_history_ends_at_its_time),
    ("check_in_ci::a_model_program_ends_with_its_check", a_model_program_ends_with_its_check),
    ("check_in_ci::a_violation_needs_no_explanation", a_violation_needs_no_explanation),
    ("check_in_ci::a_lack_of_memory_is_undecided", a_lack_of_memory_is_undecided),
    ("check_in_ci::junit_has_a_case_for_each_history", junit_has_a_case_for_each_history),
    ("check_in_ci::a_failed_write_is_named", a_failed_write_is_named),
    ("check_in_ci::real_time_has_a_unit", real_time_has_a_unit),
];

const FINE: &str = r#"{"client":0,"op":"get","key":"easy","output":null,"call":0,"return":10}"#;
const WRONG: &str = r#"{"client":0,"op":"get","key":"k","output":1,"call":0,"return":10}"#;

/// Returns a history in which the key `slow` has 120 concurrent puts, and reads that no order of them explains.
fn hard() -> String {
    let put = |n| json!({"client": n, "op": "put", "key": "slow", "value": n / 5, "call": 0, "return": 10});
    let get = |n| json!({"client": n, "op": "get", "key": "slow", "output": n, "call": 20, "return": 30});
    (0..120).map(put).chain((1..3).map(get)).fold(FINE.to_owned(), |text, line| format!("{text}\n{line}"))
}

fn histories() -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    for [name, text] in [["hard", &hard()], ["fine", FINE], ["wrong", WRONG], ["prose", "prose"]] {
        fs::write(folder.path().join(name), text).unwrap();
    }
    folder
}

fn check(text: &str, flags: &str) -> Finished {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("h"), text).unwrap();
    call(folder.path(), &format!("check h {flags}"))
}

fn a_hard_history_ends_at_its_time() {
    let folder = histories();
    check(&hard(), "--model kv --budget 100000").code(3).stdout("key slow (122 operations) was too hard");
    if cfg!(not(unix)) {
        return;
    }
    let ran = call(folder.path(), "check hard fine --model kv --time 1s --json").code(3);
    let results: Value = serde_json::from_str(&ran.out).unwrap();
    assert_eq!([&results[0]["key"], &results[1]["verdict"]], ["slow", "linearizable"], "{results}");
    assert_eq!(results[0]["sentence"], "time ran out during the search. Raise --time.");
}

/// A program that outlived the check would keep its stderr open, and this test waiting.
fn a_model_program_ends_with_its_check() {
    if cfg!(unix) {
        let folder = histories();
        let mut command = crate::shell::command(folder.path(), "check fine --time 200ms --model-program");
        finish(command.arg("sleep 9999")).code(3).stdout("time ran out");
    }
}

/// The program refuses the only operation, and then does not describe it.
fn a_violation_needs_no_explanation() {
    if cfg!(not(unix)) {
        return;
    }
    let folder = histories();
    let program = r#"read line; echo '{"protocol":2,"state":0,"describe":true}'
        while read line; do case $line in *describe*) sleep 9999;; *) echo '{"states":[]}';; esac; done"#;
    for level in ["linearizable", "sequential"] {
        let line = format!("check wrong --level {level} --time 3s --model-program");
        finish(crate::shell::command(folder.path(), &line).arg(program))
            .code(1)
            .stdout("time ran out before it was explained");
    }
}

fn a_lack_of_memory_is_undecided() {
    if cfg!(not(target_os = "linux")) {
        return;
    }
    let folder = histories();
    let limited = |script: &str| {
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("ulimit -d 65536; {script}")]).arg(std::env::current_exe().unwrap());
        finish(shell.env(AS_COMMAND, "1").current_dir(&folder))
    };
    limited(r#""$0" check hard fine --model kv --memory 4G --budget 9999999999"#)
        .code(3)
        .stdout("memory ran out during the search")
        .stdout("key slow")
        .stdout("fine  linearizable");
    limited(r#"yes "$(cat fine)" | "$0" check - --model kv"#)
        .code(3)
        .stdout("while the history was being read");
    limited(r#"yes "$(cat fine)" | bash -c 'trap "" CHLD; exec "$0" check - --workload set --json' "$0""#)
        .code(3)
        .stdout(r#""level": "set""#);
}

fn junit_has_a_case_for_each_history() {
    let folder = histories();
    call(folder.path(), "check fine wrong hard prose --model kv --budget 100 --junit j.xml").code(64);
    let xml = fs::read_to_string(folder.path().join("j.xml")).unwrap();
    for part in [r#"tests="4" failures="2" errors="1""#, "c0 read k = 1", r#"type="undecided""#] {
        assert!(xml.contains(part), "{xml}");
    }
    call(folder.path(), "check fine --model kv --junit fine").code(64);
    call(folder.path(), "check fine --model kv --junit - --json").code(64);
}

fn a_failed_write_is_named() {
    let events = |f: &str, value: &str, seen: &str| {
        format!(
            "{{:process 0 :type :invoke :f :{f} :value {value}}}\n\
             {{:process 0 :type :fail :f :{f} :value {value} :error :timeout}}\n\
             {{:process 1 :type :invoke :f :read :value nil}}\n\
             {{:process 1 :type :ok :f :read :value {seen}}}\n"
        )
    };
    for [f, value, seen, flags] in [
        ["write", "2", "2", "--model register"],
        ["write", "2", "2", "--model register --level sequential"],
        ["cas", "[nil 2]", "2", "--model cas-register"],
        ["add", "2", "#{2}", "--model set"],
    ] {
        check(&events(f, value, seen), flags).code(1).stdout("line 2 records it as failed, with :timeout");
    }
    let has_hint = |error: &str| {
        let history = events("write", "2", "2").replace(":timeout", &format!("{error:?}"));
        check(&history, "--model register").code(1).out.contains(":info")
    };
    for certain in [
        "connection-refused",
        "not-found",
        "connect timed out",
        "timed out while connecting",
        "dial tcp 10.0.0.1:80: i/o timeout",
        "rollback: lock-timeout",
        "rejected because of quota",
        "client is closed",
        "TransactionCanceledException: ConditionalCheckFailed",
    ] {
        assert!(!has_hint(certain), "{certain}");
    }
    for open in
        ["read timeout on block 7", "SocketTimeoutException", "ECONNRESET", "connection closed", "EOF"]
    {
        assert!(has_hint(open), "{open}");
    }
    let unrelated = check(&events("write", "2", "3"), "--model register").code(1);
    assert!(!unrelated.out.contains("failed"), "{}", unrelated.out);
}

fn real_time_has_a_unit() {
    let lines = r#"{"client":0,"txn":[["append",0,1]],"type":"ok","call":0,"return":1000000000}
{"client":1,"txn":[["r",0,[]]],"type":"ok","call":1040000000,"return":2000000000}
{"client":2,"txn":[["r",0,[1]]],"type":"ok","call":3000000000,"return":4000000000}"#;
    let flags = "--model list-append --level strict-serializable";
    check(lines, flags).code(1).stdout("T0 returned 40 ms before T1 began");
    let untimed = ["[:append 0 1]", "[:r 0 []]", "[:r 0 [1]]"].iter().zip(0..).flat_map(|(op, process)| {
        ["invoke", "ok"].map(|kind| format!("{{:process {process} :type :{kind} :f :txn :value [{op}]}}\n"))
    });
    check(&untimed.collect::<String>(), flags).code(1).stdout("T0 returned before T1 began");
}
