//! `check --workload`, and the store folders of Jepsen and Maelstrom.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use serde_json::{Value, json};

use crate::Test;
use crate::checks::check;
use crate::shell::{RemarkKind, call};

pub(crate) const TESTS: &[Test] = &[
    ("check_of_a_workload_says_what_was_lost", lost),
    ("check_takes_a_missing_counter_for_zero", missing_counter),
    ("check_of_a_bank_guesses_no_total", bank),
    ("check_names_the_types_of_two_values", types),
    ("check_refuses_arguments_that_do_not_go_with_a_workload", combinations),
    ("check_takes_a_store_as_it_lies", store),
];

/// Returns the events of operations, one after another, each with its name, its value and its answer.
fn events(operations: &[[&str; 3]]) -> String {
    let event = |kind: &str, f: &str, value: &str| {
        format!("{{:process 0, :type :{kind}, :f :{f}, :value {value}}}\n")
    };
    operations.iter().map(|[f, value, answer]| event("invoke", f, value) + &event("ok", f, answer)).collect()
}

fn missing_counter() {
    let [missing, add] = [["read", "nil", "nil"], ["add", "5", "5"]];
    for flags in ["--workload counter", "--model counter"] {
        check(&[("h", &events(&[missing, add, ["read", "nil", "5"]]))], flags).code(0);
        check(&[("h", &events(&[add, missing]))], flags).code(1);
    }
}

fn broadcast(last: &str) -> String {
    events(&[["broadcast", "1", "1"], ["broadcast", "2", "2"], ["read", "nil", "[]"], ["read", "nil", last]])
}

fn lost() {
    let (good, bad) = (broadcast("[1 2]"), broadcast("[2]"));
    check(&[("h", &good)], "--workload broadcast")
        .remark(RemarkKind::AllowedCases)
        .stdout("h  valid  (4 operations")
        .stdout("allowed, stale: ");
    check(&[("h", &good)], "--workload broadcast --forbid stale").code(1).stdout("2 cases: 1, 2");
    check(&[("h", &bad)], "--workload broadcast --allow lost").code(0);
    check(&[("h", &bad)], "--workload broadcast")
        .code(1)
        .stdout("NOT VALID")
        .stdout("lost: c0's read (line 7) lacks 1");
    check(&[("h", &events(&[["add", "1", "1"]]))], "--workload set").code(3).stdout("never read");
    check(&[("h", &good)], "--workload kafka").code(64).stderr("h:1: expected an operation of kafka");

    let said = check(&[("h", &bad)], "--workload broadcast --json").code(1);
    let result = &serde_json::from_str::<Value>(&said.out).unwrap()[0];
    assert_eq!([&result["verdict"], &result["workload"]], ["violated", "broadcast"]);
    let lost = &result["findings"][0];
    assert_eq!(
        json!([lost["name"], lost["allowed"], lost["values"], lost["lines"]]),
        json!(["lost", false, ["1"], [1, 7]])
    );

    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("h"), broadcast("[2 \"</script>\"]")).unwrap();
    call(folder.path(), "check h --workload broadcast --html page.html").code(1);
    let page = fs::read_to_string(folder.path().join("page.html")).unwrap();
    assert!(
        page.contains("NOT VALID") && page.contains("c0: broadcast 1") && page.contains("\"wrong\":true")
    );
    assert!(!page.contains("\"</script>"));
}

fn bank() {
    let reads = events(&[["read", "nil", "{0 7, 1 3}"], ["read", "nil", "{0 4, 1 6}"]]);
    let bank = |flags: &str| check(&[("h", &reads)], &format!("--workload bank {flags}"));
    bank("").code(1).stdout("--initial");
    bank("--total 9").code(1).stdout("has a total of 10, not 9: 1 too much");
    for flags in ["--total 10", "--initial 0=10,1=0", "--initial first-read"] {
        bank(flags).code(0);
    }
    bank("--initial 10").code(64).stderr("--total takes the sum");
}

fn types() {
    let text = events(&[["write", "[0 4]", "[0 4]"], ["read", "[0 nil]", "[0 \"4\"]"]]);
    check(&[("h", &text)], "--workload lin-kv")
        .code(1)
        .stdout("4 is a number (line 1), and \"4\" is a string (line 4)");
    check(&[("h", &text)], "--workload lin-kv --loose-types").code(0);
    check(&[("h", &broadcast("[1 \"2\"]"))], "--workload broadcast --loose-types").code(0);
}

fn combinations() {
    for (flags, words) in [
        ("", "give --model, --workload or --model-program"),
        ("--model lin-kv", "write --workload lin-kv"),
        ("--workload kv", "write --model kv"),
        ("--workload none", "total-queue"),
        ("--workload set --model set", "cannot be used with"),
        ("--workload set --level sequential", "--level and --follow do not go with"),
        ("--workload set --initial 0", "begins empty"),
        ("--workload set --total 1", "--workload bank only"),
        ("--workload set --forbid stale", "set has no anomaly stale; its anomalies are lost, "),
        ("--model set --allow lost", "do not go with set"),
    ] {
        check(&[("h", &broadcast("[]"))], flags).code(64).stderr(words);
    }
}

fn write(folder: &Path, file: &str, text: &str) {
    let path = folder.join("store").join(file);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
}

fn store() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let log = |entries: &str| {
        format!(
            "INFO [runner] jepsen.core: Running test:\n{{:args []\n :db\n {{:a 1,\n  :workload :echo}}\n {entries}}}\n\n"
        )
    };
    write(folder, "broadcast/1/history.edn", &broadcast("[1 2]"));
    write(folder, "broadcast/1/independent/0/history.edn", "not read");
    write(folder, "broadcast/2/jepsen.log", &log(":workload :broadcast"));
    write(
        folder,
        "ids/1/jepsen.log",
        &(log(":workload :unique-ids") + "0\t:invoke\t:generate\tnil\n0\t:ok\t:generate\t1\n"),
    );
    write(folder, "my bank/1/history.edn", &events(&[["read", "nil", "{0 7, 1 3}"]]));
    write(folder, "my bank/1/jepsen.log", &log(":workload :bank\n :accounts [0 1]\n :total-amount 10"));
    let stale =
        events(&[["txn", "[[:append 1 2]]", "[[:append 1 2]]"], ["txn", "[[:r 1 nil]]", "[[:r 1 nil]]"]]);
    write(folder, "txn-list-append/1/history.edn", &stale);
    write(folder, "txn-list-append/1/jepsen.log", &log(":consistency-models (:read-committed)"));
    symlink("broadcast/1", folder.join("store/latest")).unwrap();

    let said = call(folder, "check store --json").code(0).stderr("broadcast/2\": skipped");
    let results: Vec<Value> = serde_json::from_str(&said.out).unwrap();
    let levels: Vec<&Value> = results.iter().map(|result| &result["level"]).collect();
    assert_eq!(levels, ["broadcast", "unique-ids", "bank", "read-committed"]);
    call(folder, "check store/latest").code(0).stdout("store/latest/history.edn  valid");
    call(folder, "check store/broadcast/1/history.edn").code(0);
    call(folder, "check store --workload broadcast --forbid stale")
        .code(1)
        .stderr("other workloads were skipped: 3");
    call(folder, "check store --html page.html").code(64).stderr("one run of a store");

    fs::remove_file(folder.join("store/txn-list-append/1/jepsen.log")).unwrap();
    call(folder, "check store").code(1).stdout("NOT STRICT SERIALIZABLE").stdout("default level");
    write(folder, "mine/1/history.edn", &stale);
    call(folder, "check store").code(64).stderr("mine/1/history.edn: give --model").stdout("valid");
}
