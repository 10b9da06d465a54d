//! A result says what was tested, and a story that tested nothing is undecided.

use crate::Test;
use crate::executables::{run, story};
use crate::shell::call;

pub(crate) const TESTS: &[Test] = &[
    ("tested::a_result_counts_faults_and_operations", a_result_counts_faults_and_operations),
    ("tested::a_campaign_that_tested_nothing_is_undecided", a_campaign_that_tested_nothing_is_undecided),
    ("tested::a_server_must_stay_up", a_server_must_stay_up),
    ("tested::clients_must_reach_a_server_that_listens", clients_must_reach_a_server_that_listens),
    ("tested::likely_mistakes_of_clients_are_named", likely_mistakes_of_clients_are_named),
    (
        "tested::only_a_fault_that_took_effect_explains_an_exit",
        only_a_fault_that_took_effect_explains_an_exit,
    ),
    ("tested::the_answer_of_a_damaged_server_is_checked", the_answer_of_a_damaged_server_is_checked),
    ("tested::a_second_server_is_checked_like_the_first", a_second_server_is_checked_like_the_first),
    ("tested::jobs_and_supervised_exits_are_no_false_alarms", jobs_and_supervised_exits_are_no_false_alarms),
    (
        "tested::servers_recover_even_if_the_clients_finish_first",
        servers_recover_even_if_the_clients_finish_first,
    ),
    ("tested::a_long_storm_reaches_short_clients", a_long_storm_reaches_short_clients),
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
    call("run s.toml --seed 1").stdout("faults: 1 crash; 1 restart; operations: ");
    call("run s.toml --seed 1 -v")
        .stdout("faults: 1 crash; 1 restart\n")
        .stdout("in the storm 1 ok, 1 failed, 1 unknown; after it 1 ok, 0 failed, 0 unknown");
    call("fuzz s.toml --from 1 --seeds 2 -v").stdout("faults: 2 crashes; 2 restarts\n");
    let [one, all] = ["run s.toml --seed 1 --json", "fuzz s.toml --from 1 --seeds 1 --json -"]
        .map(|line| serde_json::from_str::<serde_json::Value>(&call(line).out).unwrap());
    assert_eq!(one["tested"], all["stories"][0]["tested"]);
    assert!(one["tested"]["during_storm"]["failed"] == 1 && one["seen"].is_null(), "{one}");
}

fn a_campaign_that_tested_nothing_is_undecided() {
    let skip_below = |byte: u8| format!("[ $(od -An -N1 -tu1 /dev/urandom) -lt {byte} ] && exit");
    for (script, code, expected) in [
        (format!("{WRITE}; {READ}"), 3, "the clients ended before the storm began"),
        (format!("sleep 4; {WRITE}; {READ}"), 3, "only began to succeed after the storm"),
        (format!("{WRITE}; {READ}; sleep 4"), 3, "no read was answered after the storm began"),
        (format!("{WRITE}; sleep 4"), 3, "nothing was tested: no read was answered"),
        (format!("{WRITE}; sleep 4; {READ}"), 0, "result: ok"),
        (format!("{WRITE}; sleep 4; {}; {READ}", skip_below(64)), 0, " of 32 runs: no read was answered"),
        (format!("{WRITE}; sleep 4; {}; {READ}", skip_below(200)), 3, " of 32 runs: no read was answered"),
    ] {
        let Some(folder) = story(&format!("{NODE}{CLIENT}{FAULTS}"), &script) else { return };
        call(folder.path(), "fuzz s.toml --from 1 --seeds 32").code(code).stdout(expected);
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

const SCRIPT_NODE: &str = "[[node]]\nname = 'n'\nrun = ['sh', 'c.sh']\n";

fn fault(kind: &str) -> String {
    format!("[faults]\nsequence = [{{ at = '2s', kind = '{kind}', nodes = ['n1'], for = '5s' }}]\n")
}

fn only_a_fault_that_took_effect_explains_an_exit() {
    let fails_later = "[ $(date +%S) -ge 2 ] && kill -ABRT $$; sleep 999";
    let with_data = format!("[ -e data ] || seq 99 >data; {fails_later}");
    for kind in ["bit-rot", "truncations", "wipes"] {
        let toml = |count: u32| format!("{SCRIPT_NODE}count = {count}\n{}", fault(kind));
        let Some(ran) = run(&toml(3), fails_later) else { return };
        ran.code(1).stdout("n1 ended by itself with signal 6");
        run(&toml(3), &with_data).unwrap().code(0).stdout("(SIGABRT) after a fault had destroyed its data");
        run(&toml(1), &with_data).unwrap().code(3).stdout("n stopped working after faults");
        let audit = "[[client]]\nname = 'audit'\nphase = 'final'\non = 'n1'\nrun = ['false']";
        run(&(toml(3) + audit), &with_data).unwrap().code(3).stdout("audit did not run");
    }
}

fn the_answer_of_a_damaged_server_is_checked() {
    let node =
        "deadline = '20s'\n[[node]]\nname = 'n'\ncount = 1\nrun = ['sh', '-c', 'seq 9 >data; sleep 999']\n";
    let client = "[[client]]\nname = 'c'\nadapter = ['sh', 'c.sh']\n[check]\nworkload = 'set'\n";
    let garbage =
        r#"while read -r line; do case $line in *add*) echo {};; *) echo '{"output":[9999]}';; esac done"#;
    run(&format!("{node}{client}{}", fault("bit-rot")), garbage).map(|ran| ran.code(1).stdout("9999"));
}

fn a_second_server_is_checked_like_the_first() {
    let toml = format!("{NODE}started = ['sh', 'c.sh']\n");
    let once = "[ -e once ] && exec sleep 999; touch once; sleep 3";
    for (more, script, code, expected) in [
        ("", format!("{once}; kill -SEGV $$"), 1, "`started` command of db ended with signal 11"),
        ("", format!("{once}; exit 101"), 1, "`started` command of db ended with exit code 101"),
        ("restart = '1s'", format!("{once}; exit 101"), 0, "exit code 101 and was restarted"),
        ("", "[ -e once ] && exit; touch once; sleep 3; exit 1".to_owned(), 0, "ok after"),
    ] {
        run(&format!("{toml}{more}"), &script).map(|ran| ran.code(code).stdout(expected));
    }
}

fn jobs_and_supervised_exits_are_no_false_alarms() {
    let client = "ready = 'up'\n[[client]]\nname = 'c'\nrun = ['sleep', '3']";
    for (keys, script, code, expected) in [
        ("ready = 'up'", "echo up; sleep 3", 2, "give it `job = true`"),
        ("ready = 'up'\njob = true", "echo up; sleep 30", 0, "ok after 30"),
        ("job = true", "sleep 999", 2, "n has not finished"),
        (client, "echo up; sleep 2.9", 0, "ok after"),
        ("restart = '1s'", "sleep 2", 0, "exit code 0 and was restarted"),
        ("restart = '1s'", "mkdir once && kill -ABRT $$; sleep 999", 1, "signal 6 (SIGABRT)"),
        ("restart = '5s'", "[ $(date +%S) -ge 30 ] && sleep 999", 0, "(6 times)"),
    ] {
        run(&format!("{NODE}{SCRIPT_NODE}{keys}"), script).map(|ran| ran.code(code).stdout(expected));
    }
}

fn servers_recover_even_if_the_clients_finish_first() {
    let toml =
        format!("{SCRIPT_NODE}count = 1\n[[client]]\nname = 'c'\nrun = ['sleep', '3']\n{}", fault("crashes"));
    let Some(ran) = run(&toml, "mkdir lock && sleep 999") else { return };
    ran.code(1).stdout("n1 ended by itself with exit code 1 after 3");
    run(&toml, "sleep 999").unwrap().code(0).stdout("1 crash; 1 restart");
}

fn clients_must_reach_a_server_that_listens() {
    let functions = "serve() { perl -e 'socket S, 2, 1, 0; bind S, pack q(SnNx8), 2, 80, shift; listen S, 9; sleep shift' $1 $2; }
        call() { perl -e 'socket S, 2, 1, 0; connect S, pack q(Sna4x8), 2, shift, scalar gethostbyname q(n1)' $1; }";
    let node = "[[node]]\nname = 'n'\ncount = 1\nrun = ['sh', 'c.sh', 'server']\n";
    let client = "[[client]]\nname = 'c'\nrun = ['sh', 'c.sh', 'client']\n";
    let checked = format!("{client}[check]\nmodel = 'register'");
    let restarted = format!("ready = 'up'\n{}", fault("crashes"));
    for (more, server, client, code, expected) in [
        (client, "serve 0 999", "call 80", 0, "ok after"),
        (client, "serve 0 999", "call 81", 3, "c was refused at n1:81"),
        (&checked, "serve 0 999", &format!("{WRITE}; {READ}"), 3, "without contacting any node"),
        (&restarted, "echo up; mkdir lock && serve 0 999; sleep 999", ":", 3, "has not listened"),
        (NODE, "serve 0 3", ":", 3, "looks like a server"),
        // 2130706433 is 127.0.0.1 as an integer, so this node listens only on loopback.
        (NODE, "serve 2130706433 3", ":", 0, "was taken for a job"),
    ] {
        let script = format!("{functions}\nserver() {{ {server}; }}\nclient() {{ sleep 1; {client}; }}\n$1");
        run(&format!("{node}{more}"), &script).map(|ran| ran.code(code).stdout(expected));
    }
}

fn likely_mistakes_of_clients_are_named() {
    let client = "[[client]]\nname = 'c'\nrun = ['sh', 'c.sh']\n";
    let without_cas = r#"while read -r line; do key=${line#*key\":}; key=${key%%[!0-9]*}; case $line in
        *cas*) echo '{"type":"fail"}';;
        *write*) value=${line##*:}; eval "v$key=${value%?}"; echo {};;
        *) eval "value=\${v$key:-null}"; echo "{\"output\":$value}";;
    esac done"#;
    let toml = client.replace("run", "adapter") + "[check]\nmodel = 'cas-register'";
    let Some(folder) = story(&toml, without_cas) else { return };
    call(folder.path(), "fuzz s.toml --from 1 --seeds 2").code(3).stdout("no `cas` was ever answered");
}

fn a_long_storm_reaches_short_clients() {
    let rest = "[[client]]\nname = 'c'\nrun = ['sleep', '4']\n[faults]\nkinds = ['crashes']\nstorm = '1h'";
    let Some(folder) = story(&format!("{NODE}{rest}"), "") else { return };
    let ran = call(folder.path(), "fuzz s.toml --from 1 --seeds 8").code(0);
    assert!(!ran.out.contains("nothing was tested"), "{}", ran.out);
}

fn a_slow_run_keeps_its_trace_and_names_the_option() {
    let toml = "timeout = '1s'\ndeadline = '8000h'\n[[client]]\nname = 'c'\nrun = ['sh', 'c.sh']";
    let Some(folder) = story(toml, "echo begun; while :; do /bin/true; done") else { return };
    call(folder.path(), "run s.toml --seed 1 --trace t")
        .code(3)
        .stdout("OUT OF TIME after")
        .stdout("--cpu-limit");
    assert!(std::fs::read_to_string(folder.path().join("t")).unwrap().contains("begun"));
}

fn a_stall_quotes_clients_and_servers() {
    let toml = format!("deadline = '2s'\n[[node]]\nname = 'n'\nrun = ['sh', 'c.sh']\n{CLIENT}");
    let Some(ran) = run(&toml, "echo certificate is not yet valid; sleep 99") else { return };
    ran.code(2).stdout("| c: certificate").stdout("| n: certificate").stdout("date = ");
}
