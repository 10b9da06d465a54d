//! A result says what was tested, and a story that tested nothing is undecided.

use crate::Test;
use crate::executables::{run, story};
use crate::shell::call;

pub(crate) const TESTS: &[Test] = &[
    ("tested::a_result_counts_faults_and_operations", a_result_counts_faults_and_operations),
    ("tested::a_campaign_that_tested_nothing_is_undecided", a_campaign_that_tested_nothing_is_undecided),
    ("tested::a_server_must_stay_up", a_server_must_stay_up),
    (
        "tested::a_slow_run_keeps_its_trace_and_names_the_option",
        a_slow_run_keeps_its_trace_and_names_the_option,
    ),
    ("tested::a_stall_quotes_clients_and_servers", a_stall_quotes_clients_and_servers),
];

const NODE: &str = "[[node]]\nname = 'db'\nrun = ['sleep', '999']\n";
const CLIENT: &str = "[[client]]\nname = 'c'\nrun = ['sh', 'c.sh']\n[check]\nmodel = 'register'\n";
const FAULTS: &str = "[faults]\nkinds = ['pauses']\nafter = '1s'\nstorm = '2s'\n";
const WRITE: &str = r#"echo '{"op":"write","value":1}'; echo '{"return":true}'"#;
const READ: &str = r#"echo '{"op":"read"}'; echo '{"output":1}'"#;

fn a_result_counts_faults_and_operations() {
    let faults =
        "[faults]\nafter = '1s'\nsequence = [{ at = '0s', kind = 'crashes', nodes = ['db'], for = '2s' }]";
    let others = r#"echo '{"op":"read"}'; echo '{"type":"fail"}'; echo '{"op":"read"}'"#;
    let script = format!("{WRITE}; sleep 2; {READ}; {others}; sleep 2; {READ}");
    let Some(folder) = story(&format!("{NODE}{CLIENT}{faults}"), &script) else { return };
    let call = |line| call(folder.path(), line).code(0);
    call("run s.toml --seed 1")
        .stdout("faults: 1 crash; 1 restart\n")
        .stdout("in the storm 1 ok, 1 failed, 1 unknown; after it 1 ok, 0 failed, 0 unknown");
    call("fuzz s.toml --from 1 --seeds 2").stdout("faults: 2 crashes; 2 restarts\n");
    let [one, all] = ["run s.toml --seed 1 --json", "fuzz s.toml --from 1 --seeds 1 --json -"]
        .map(|line| serde_json::from_str::<serde_json::Value>(&call(line).out).unwrap());
    assert_eq!(one["tested"], all["stories"][0]["tested"]);
    assert!(one["tested"]["during_storm"]["failed"] == 1 && one["seen"].is_null(), "{one}");
}

fn a_campaign_that_tested_nothing_is_undecided() {
    let sometimes = "[ $(od -An -N1 -tu1 /dev/urandom) -lt 128 ] && exit";
    for (script, code, expected) in [
        (format!("{WRITE}; {READ}"), 3, "the clients ended before the storm began"),
        (format!("sleep 4; {WRITE}; {READ}"), 3, "only began to succeed after the storm"),
        (format!("{WRITE}; {READ}; sleep 4"), 3, "no read was answered after the storm began"),
        (format!("{WRITE}; sleep 4"), 3, "nothing was tested: no read was answered"),
        (format!("{WRITE}; sleep 4; {READ}"), 0, "holds"),
        (format!("{WRITE}; sleep 4; {sometimes}; {READ}"), 0, " tested nothing"),
    ] {
        let Some(folder) = story(&format!("{NODE}{CLIENT}{FAULTS}"), &script) else { return };
        call(folder.path(), "fuzz s.toml --from 1 --seeds 8").code(code).stdout(expected);
    }
}

fn a_server_must_stay_up() {
    let node = "[[node]]\nname = 'n'\nrun = ['sh', 'c.sh']\n";
    let Some(ran) = run(&format!("{node}[faults]"), "echo usage") else { return };
    ran.code(3).stdout("UNDECIDED: n never stayed up").stdout("| n: usage");
    run(&format!("{NODE}{node}restart = '1s'"), "sleep 1; exit 1")
        .unwrap()
        .code(3)
        .stdout("n never stayed up");
    run(&format!("{node}restart = '1s'"), "[ -e once ] && sleep 99; touch once; exit 1").unwrap().code(0);
    run(&format!("{NODE}{node}"), "echo a job").unwrap().code(0);
}

fn a_slow_run_keeps_its_trace_and_names_the_option() {
    let toml = "timeout = '1s'\ndeadline = '8000h'\n[[client]]\nname = 'c'\nrun = ['sh', 'c.sh']";
    let Some(folder) = story(toml, "echo begun; while :; do /bin/true; done") else { return };
    call(folder.path(), "run s.toml --seed 1 --trace t")
        .code(3)
        .stdout("OUT OF TIME after")
        .stdout("--timeout");
    assert!(std::fs::read_to_string(folder.path().join("t")).unwrap().contains("begun"));
}

fn a_stall_quotes_clients_and_servers() {
    let toml = format!("deadline = '2s'\n[[node]]\nname = 'n'\nrun = ['sh', 'c.sh']\n{CLIENT}");
    let Some(ran) = run(&toml, "echo certificate is not yet valid; sleep 9") else { return };
    ran.code(2).stdout("| c: certificate").stdout("| n: certificate").stdout("date = ");
}
