//! Tests that campaigns keep to their budgets, and that shrunk runs do not idle.

use serde_json::Value;

use crate::Test;
use crate::executables::story;
use crate::shell::{alone, call};

pub(crate) const TESTS: &[Test] = &[
    ("budgets::only_the_first_seed_may_exceed_the_budget", only_the_first_seed_may_exceed_the_budget),
    ("budgets::exec_takes_a_budget", exec_takes_a_budget),
    ("budgets::shrinking_for_a_report_is_announced", shrinking_for_a_report_is_announced),
    ("budgets::a_shrunk_run_does_not_idle", a_shrunk_run_does_not_idle),
];

const STORY: &str = "[[node]]
name = 'db'
run = 'sleep 999'
[[client]]
name = 'c'
on = 'db'
adapter = 'sh c.sh'
[faults]
kinds = []
storm = '3s'
recovery = '1s'
[check]
model = 'kv'
";

/// The first write has an unknown outcome, and from then on reads return a value that no client wrote.
const ADAPTER: &str = r#"value=null
while read -r line; do
    case $value$line in
    null*put*) value=-1; echo '{"error":"no answer"}' ;;
    *put*) echo {} ;;
    *) echo "{\"output\":$value}" ;;
    esac
done"#;

fn only_the_first_seed_may_exceed_the_budget() {
    let Some(folder) = story(STORY, ADAPTER) else { return };
    let fuzz = |budget| call(folder.path(), &format!("fuzz s.toml --from 1 --jobs 4 {budget}")).code(1);
    fuzz("--cpu 1ms").stdout("0 passed, 1 failed").stdout("of CPU time)");
    fuzz("--time 1ms").stdout("0 passed, 1 failed");
}

fn exec_takes_a_budget() {
    let Some(folder) = story("", "") else { return };
    let exec = |options| call(folder.path(), &format!("exec {options} -- sh c.sh"));
    exec("--cpu 1ms --jobs 4").code(0).stdout("ok. 1 passed").stdout("of CPU time)");
    exec("--cpu 1h --seeds 3").code(0).stdout("ok. 3 passed");
    exec("--cpu 1h --seed 3").code(64);
}

fn shrinking_for_a_report_is_announced() {
    alone("fuzz rough/panics --from 7 --seeds 1 --html pages").code(1).stderr("shrinking rough/panics:7");
}

fn a_shrunk_run_does_not_idle() {
    let Some(folder) = story(STORY, ADAPTER) else { return };
    let json = |line| serde_json::from_str::<Value>(&call(folder.path(), line).code(1).out).unwrap();
    let nanos = |line| json(line)["at_ns"].as_u64().unwrap();
    assert_eq!(json("shrink s.toml:1 --budget 40 -j1 -o min.json --json")["operations"], 1);
    assert!(nanos("replay min.json --json") < 2 * nanos("replay s.toml:1 --json"));
}
