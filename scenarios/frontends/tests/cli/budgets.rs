//! Tests that campaigns keep to their budgets, and that runs do not idle.

use serde_json::Value;

use crate::Test;
use crate::executables::story;
use crate::shell::{alone, call};

pub(crate) const TESTS: &[Test] = &[
    ("budgets::only_the_first_seed_may_exceed_the_budget", only_the_first_seed_may_exceed_the_budget),
    ("budgets::exec_takes_a_budget", exec_takes_a_budget),
    ("budgets::shrinking_for_a_report_is_announced", shrinking_for_a_report_is_announced),
    ("budgets::a_shrunk_run_does_not_idle", a_shrunk_run_does_not_idle),
    ("budgets::costs_are_shown_by_phase_and_role", costs_are_shown_by_phase_and_role),
    ("budgets::silent_followers_are_asked_but_not_awaited", silent_followers_are_asked_but_not_awaited),
    (
        "budgets::a_server_that_answers_with_other_settings_is_awaited",
        a_server_that_answers_with_other_settings_is_awaited,
    ),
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

fn costs_are_shown_by_phase_and_role() {
    let toml =
        STORY.replace("[]", "['pauses']").replace("'sleep 999'", "['sh', '-c', 'while :; do sleep 1; done']");
    let Some(folder) = story(&toml.replace("c.sh", "c.sh adapt"), include_str!("rehearsal.sh")) else {
        return;
    };
    call(folder.path(), "fuzz s.toml --from 1 --seeds 2 -j1 -v")
        .stdout("cost of the storm: 6")
        .stderr("% db (sh)")
        .stderr("% c (sh)");
    let run = json_of(&folder, "run s.toml --seed 1 --json");
    let sum = |key: &str| {
        ["start", "storm", "ending"]
            .map(|phase| run["costs"][phase][key].as_u64().unwrap())
            .iter()
            .sum::<u64>()
    };
    assert_eq!(run["events"], sum("events"));
    assert_eq!(run["at_ns"], sum("simulated_ns"));
    assert!(sum("system_calls") > sum("operations") && sum("operations") > 0, "{run}");
}

fn json_of(folder: &tempfile::TempDir, line: &str) -> Value {
    serde_json::from_str(&call(folder.path(), line).out).unwrap()
}

const REPLICAS: &str = "[[node]]
name = 'db'
count = 2
run = 'sleep 999'
[[client]]
name = 'c'
adapter = 'sh c.sh adapt db1 db2'
env.FOLLOWER = 'silent'
[workload]
steady = true
[faults]
kinds = ['pauses']
storm = '20s'
recovery = '1s'
[check]
model = 'kv'
";

/// The start of an adapter that hangs if it may ask only db2: always, or only after the length of a storm.
const FOLLOWER: &str = r#"read -r uptime _ </proc/uptime
[ "$2" = db1 ] && echo "${uptime%.*}" >>starts
read -r first <starts
if [ "$2" = db2 ] && { [ "$FOLLOWER" = silent ] || [ "${uptime%.*}" -gt $((first + 18)) ]; }; then exec sleep 999; fi
"#;

fn silent_followers_are_asked_but_not_awaited() {
    let Some(folder) = story(REPLICAS, &[FOLLOWER, include_str!("rehearsal.sh")].concat()) else { return };
    let run = json_of(&folder, "run s.toml --seed 1 --json");
    assert_eq!(run["verdict"], "holds");
    let servers = &run["tested"]["servers"];
    assert!(servers["db1"]["ok"].as_u64() > Some(0) && servers["db2"]["unknown"] == 2, "{run}");
    assert!(run["costs"]["ending"]["simulated_ns"].as_u64().unwrap() < 2_000_000_000, "{run}");
    let campaign = json_of(&folder, "fuzz s.toml --from 1 --seeds 1 --json -");
    assert_eq!(campaign["stories"][0]["costs"], run["costs"]);
}

/// One of the two orders gives the rehearsal a silent follower.
fn a_server_that_answers_with_other_settings_is_awaited() {
    for values in ["'silent', 'breaks'", "'breaks', 'silent'"] {
        let toml =
            format!("{}[settings]\nfollower = [{values}]", REPLICAS.replace("silent", "{setting follower}"));
        let Some(folder) = story(&toml, &[FOLLOWER, include_str!("rehearsal.sh")].concat()) else { return };
        call(folder.path(), "fuzz s.toml --from 0 --seeds 2 -j1").code(3).stdout("db2").stdout("1 passed");
    }
}
