//! Tests that a result reports what happened in a run, and not what the story asked for.

use crate::Test;
use crate::executables::{run, story};
use crate::shell::{RemarkKind, call};

pub(crate) const TESTS: &[Test] = &[
    (
        "evidence::a_crash_below_a_supervisor_fails_and_other_ends_are_listed",
        a_crash_below_a_supervisor_fails_and_other_ends_are_listed,
    ),
    ("evidence::a_pipe_hides_no_failed_assertion", a_pipe_hides_no_failed_assertion),
    ("evidence::a_script_may_handle_a_failed_stage", a_script_may_handle_a_failed_stage),
    ("evidence::equal_floats_are_equal", equal_floats_are_equal),
    ("evidence::long_numbers_are_not_rounded", long_numbers_are_not_rounded),
    ("evidence::a_tolerated_end_has_its_message", a_tolerated_end_has_its_message),
    (
        "evidence::a_partition_reaches_exempt_peers_and_counts_only_if_it_blocks",
        a_partition_reaches_exempt_peers_and_counts_only_if_it_blocks,
    ),
    ("evidence::a_former_leader_need_not_listen_again", a_former_leader_need_not_listen_again),
    (
        "evidence::an_invariant_needs_output_but_an_upper_limit_needs_no_match",
        an_invariant_needs_output_but_an_upper_limit_needs_no_match,
    ),
    ("evidence::an_audit_without_input_has_tested_nothing", an_audit_without_input_has_tested_nothing),
    (
        "evidence::a_wipe_explains_an_exit_only_until_the_node_is_ready",
        a_wipe_explains_an_exit_only_until_the_node_is_ready,
    ),
    (
        "evidence::an_adapter_that_never_starts_ends_the_run_with_its_error",
        an_adapter_that_never_starts_ends_the_run_with_its_error,
    ),
    ("evidence::a_declined_write_is_no_progress", a_declined_write_is_no_progress),
    (
        "evidence::partitions_cut_clients_off_if_the_servers_do_not_talk",
        partitions_cut_clients_off_if_the_servers_do_not_talk,
    ),
];

const NODE: &str = "[[node]]\nname = 'db'\nrun = ['sh', 'c.sh']\nready = 'up'\n";
const PYTHON: &str = "run = ['/usr/bin/python3', '-S', 'c.sh', '{name}']\n";

fn fault(kind: &str, node: &str) -> String {
    format!("[faults]\nsequence = [{{ at = '4s', kind = '{kind}', nodes = ['{node}'], for = '2s' }}]\n")
}

fn has_python() -> bool {
    std::fs::metadata("/usr/bin/python3").inspect_err(|error| println!("SKIPPED: python3: {error}")).is_ok()
}

fn a_crash_below_a_supervisor_fails_and_other_ends_are_listed() {
    let supervise = |child: &str| run(NODE, &format!("echo up; while :; do sh -c '{child}'; sleep 4; done"));
    let Some(ran) = supervise("kill -SEGV $$") else { return };
    ran.code(1).stdout("sh` of db ended with signal 11");
    supervise("echo \"fatal: entry $$ is torn\"; exit 3")
        .unwrap()
        .code(0)
        .stdout("sh` of db ended with exit code 3: ")
        .stdout("entry # is torn (6 times)");
    let two = "echo up; sh -c 'echo panic: one; exit 2'; sh -c 'echo two >&2; exit 4'; sleep 999";
    run(NODE, two).unwrap().code(0).stdout("exit code 2: panic: one").stdout("exit code 4: two");
    let test = "[[client]]\nname = 'c'\nrun = ['sh', 'c.sh']";
    let piped = "sh -c 'kill -SEGV $$' | cat";
    run(test, piped).unwrap().code(1).stdout("sh` of c ended with signal 11").stdout("`expected-errors = [");
    run(&format!("{test}\nexpected-errors = ['sh']"), piped).unwrap().code(0);
    let on_purpose = "echo | xargs sh -c 'kill -SEGV $$'; true";
    run(test, on_purpose).unwrap().code(0).stdout("sh` of c ended with signal 11");
    let wrapped = run(NODE, "sh -c 'kill -SEGV $$'; exit $?").unwrap().code(1).stdout("exit code 139");
    assert!(!wrapped.out.contains("also:"), "{}", wrapped.out);
}

fn a_pipe_hides_no_failed_assertion() {
    const TEST: &str = "[[client]]\nname = 'c'\nrun = ['sh', 'c.sh']\n";
    let audit = "/usr/bin/python3 -S -c 'assert 0, \"no balance\"'";
    let script = |line: &str| line.replace("AUDIT", audit);
    if !has_python() {
        return;
    }
    for hidden in
        ["AUDIT | tee log", "AUDIT 2>&1 | wc -l", "timeout 9 AUDIT 2>&1 | cat", "(AUDIT || exit 2) | cat"]
    {
        let Some(ran) = run(TEST, &script(hidden)) else { return };
        ran.code(1).stdout("AssertionError: no balance");
    }
    let piped = script("AUDIT 2>&1 | tee log");
    run(NODE, &format!("echo up; {piped}; sleep 999")).unwrap().code(1).stdout("no balance");
    run(&format!("{TEST}expected-errors = ['no balance']"), &piped).unwrap().code(0);
    // These scripts get the exit code, or have discarded the error on purpose.
    for handled in
        ["AUDIT || true", "out=$(AUDIT 2>&1) || true", "{ AUDIT || true; } | cat", "AUDIT 2>/dev/null | cat"]
    {
        run(TEST, &script(handled)).unwrap().code(0);
    }
}

fn a_script_may_handle_a_failed_stage() {
    if !has_python() {
        return;
    }
    // This fails only at its first start.
    let flaky = "/usr/bin/python3 -S -c 'import os; os.path.exists(\"a\") or (os.mkdir(\"a\"), {}[1])'";
    for (script, code) in [
        ("set -o pipefail; until FLAKY 2>&1 | tee -a log; do sleep 1; done", 0),
        ("set -o pipefail; FLAKY 2>&1 | tee log || true", 0),
        ("set -o pipefail; FLAKY 2>&1 | tee log; true", 1),
        ("FLAKY 2> >(tee err) || true", 0),
        ("FLAKY > >(tee log) 2>&1 || true", 0),
        ("FLAKY 2>&1 | grep -q KeyError", 0),
        ("FLAKY 2>&1 | tee log | grep -q ok || true", 0),
        ("FLAKY 2>&1 | grep -v noise", 1),
        ("FLAKY 2>&1 | grep Error | tee log", 1),
    ] {
        let script = script.replace("FLAKY", flaky);
        let Some(ran) = run("[[client]]\nname = 'c'\nrun = ['bash', 'c.sh']\n", &script) else { return };
        ran.code(code);
        // A server's defect counts even if its script tests the exit code.
        let code = if script.ends_with("| tee log || true") { 1 } else { code };
        run(&NODE.replace("'sh'", "'bash'"), &format!("{script}; echo up; sleep 999")).unwrap().code(code);
    }
}

fn equal_floats_are_equal() {
    let toml = "[[node]]\nname = 'db'\nrun = 'sleep 999'\n[[client]]\nname = 'c'\nrun = 'sh c.sh'\n\
                [check]\nmodel = 'register'";
    for (written, read, code) in [
        ("1.2345678901234567e-05", "0.000012345678901234567", 0),
        ("0.30000000000000004", "3.0000000000000004e-1", 0),
        ("0.1", "0.10000000000000001", 0),
        ("1e21", "1000000000000000000000", 0),
        ("-1.0000000000000000010", "-10.00000000000000001E-1", 0),
        ("0.3", "0.30000000000000004", 1),
        ("1e21", "1000000000000000000001", 1),
    ] {
        let script = format!(
            r#"echo '{{"op":"write","key":0,"value":{written}}}'; sleep 1; echo '{{"return":true}}'
            echo '{{"op":"read","key":0}}'; sleep 1; echo '{{"output":{read}}}'"#
        );
        let Some(ran) = run(toml, &script) else { return };
        ran.code(code);
    }
}

fn long_numbers_are_not_rounded() {
    let toml = "[[node]]\nname = 'db'\nrun = 'sleep 999'\n[[client]]\nname = 'c'\nrun = 'sh c.sh'\n[check]\n";
    let call = |call: String, answer: String| format!("echo '{{{call}}}'; sleep 1; echo '{{{answer}}}'\n");
    for stem in ["34028236692093846346337460743176821100", "-922337203685477580800", "0.1000000000000000000"]
    {
        for (last, is_same) in [(1, true), (2, false)] {
            let write = call(format!(r#""op":"write","key":0,"value":{stem}1"#), r#""return":true"#.into());
            let read = call(r#""op":"read","key":0"#.into(), format!(r#""output":{stem}{last}"#));
            let Some(ran) = run(&format!("{toml}model = 'register'"), &(write + &read)) else { return };
            ran.code((!is_same).into());
            let id = |last| call(r#""op":"generate""#.into(), format!(r#""output":{stem}{last}"#));
            run(&format!("{toml}workload = 'unique-ids'"), &(id(1) + &id(last)))
                .unwrap()
                .code(is_same.into());
        }
    }
}

fn a_tolerated_end_has_its_message() {
    let script = "echo up; [ -e seen ] && exec sleep 999; : >seen; echo 'panic: nil map' >&2; exit 2";
    let Some(ran) = run(&format!("{NODE}restart = '1s'"), script) else { return };
    ran.code(0).stdout("exit code 2 and was restarted: panic: nil map");
    let script = "trap '' TERM; echo up; sleep 999";
    let ran = run(&format!("{NODE}{}", fault("restarts", "db")), script).unwrap();
    ran.remark(RemarkKind::IgnoredStop).stdout("faults: 1 graceful stop;");
}

fn a_partition_reaches_exempt_peers_and_counts_only_if_it_blocks() {
    let script = "import socket, sys, time
server = socket.create_server(('', 80))
while sys.argv[1] == 'db': server.accept()[0].close()
while True:
    time.sleep(.3)
    if sys.argv[1] == 'app': socket.create_connection(('db', 80), .2).close()";
    let toml = |peer: &str| {
        format!(
            "[[node]]\nname = 'db'\n{PYTHON}[[node]]\nname = '{peer}'\n{PYTHON}[faults]\nkinds = ['partitions']\nnodes = ['db']"
        )
    };
    for (peer, code, text) in [("app", 1, "TimeoutError"), ("idle", 3, "no partition blocked any traffic")] {
        let Some(folder) = story(&toml(peer), script).filter(|_| has_python()) else { return };
        call(folder.path(), "fuzz s.toml --from 1 --seeds 3 --jobs 1").code(code).stdout(text);
    }
}

fn a_former_leader_need_not_listen_again() {
    let script = |seconds: u32| {
        format!(
            "import os, socket, sys, time
if not os.path.exists('seen'):
    os.mkdir('seen')
    with socket.create_server(('', 80)): time.sleep({seconds} if sys.argv[1] == 'db2' else 9999)
time.sleep(9999)"
        )
    };
    let toml = format!("[[node]]\nname = 'db'\ncount = 2\n{PYTHON}{}", fault("crashes", "db2"));
    let Some(ran) = run(&toml, &script(1)).filter(|_| has_python()) else { return };
    ran.code(0);
    let folder = story(&toml, &script(9999)).unwrap();
    call(folder.path(), "shrink s.toml:1 --budget 2 --jobs 1")
        .code(3)
        .stdout("db2 has not listened")
        .stdout("crashes 1 → 1");
}

fn an_invariant_needs_output_but_an_upper_limit_needs_no_match() {
    let invariant = |rule: &str| format!("[[invariant]]\nline = 'corrupt'\n{rule}");
    let Some(ran) = run(&format!("{NODE}{}", invariant("at-most = 5")), "echo up; sleep 999") else { return };
    ran.code(0);
    if has_python() {
        let toml = format!("[[node]]\nname = 'db'\n{PYTHON}{}", invariant("never = true"));
        run(&toml, "import time; print('corrupt'); time.sleep(999)").unwrap().code(1);
        run(&toml, "import time; time.sleep(999)").unwrap().code(3).stdout("no node printed anything");
    }
}

fn an_audit_without_input_has_tested_nothing() {
    let toml = "[[client]]\nname = 'load'\nrun = ['sh', 'c.sh']\n\
        [[client]]\nname = 'audit'\nphase = 'final'\nstdin-from = 'load'\nrun = ['cat']";
    let Some(ran) = run(toml, "echo") else { return };
    ran.code(3).stdout("audit had nothing to check");
    run(toml, "echo 1").unwrap().code(0);
}

fn a_wipe_explains_an_exit_only_until_the_node_is_ready() {
    let toml = format!("{NODE}count = 3\n{}", fault("wipes", "db2"));
    let after_wipe = |then: &str| {
        run(
            &toml,
            &format!(
                "echo data >data; sync; [ $(date +%S) -gt 3 ] && {{ {then}; }}; echo up; exec sleep 999"
            ),
        )
    };
    let Some(ran) = after_wipe("echo up; sleep 3; exit 1") else { return };
    ran.code(1).stdout("db2 ended by itself");
    for refusal in ["sleep 3; exit 1", "echo up; sleep 0.2; exit 1"] {
        after_wipe(refusal).unwrap().code(0).stdout("after a fault had destroyed its data");
    }
}

fn an_adapter_that_never_starts_ends_the_run_with_its_error() {
    let toml =
        format!("{NODE}[[client]]\nname = 'c'\nadapter = ['sh', 'missing7.sh']\n[check]\nmodel = 'kv'");
    let Some(ran) = run(&toml, "echo up; exec sleep 999") else { return };
    ran.code(3).stdout("the adapter c does not start").stdout("missing7.sh");
}

fn a_declined_write_is_no_progress() {
    let toml = "[[node]]\nname = 'db'\nrun = ['sleep', '999']\n[[client]]\nname = 'c'\nadapter = ['sh', 'c.sh']\nrate = 20\n\
                [check]\nmodel = 'cas-register'\nprogress = '5s'";
    let script = r#"while read -r op; do case $op in
        *cas*) echo '{"ok":false}';; *read*) echo '{"output":null}';; *) echo '{"type":"fail"}';; esac; done"#;
    let Some(ran) = run(toml, script) else { return };
    ran.code(2).stdout("no write was acknowledged for 5 s");
}

fn partitions_cut_clients_off_if_the_servers_do_not_talk() {
    let script = "import socket, sys, time
server = socket.create_server(('', 80))
while sys.argv[1] != 'c': server.accept()[0].close()
while True:
    time.sleep(.1)
    for host in b'db1', b'db2', b'db3': socket.create_connection((host, 80), .2).close()";
    let nodes = format!("[[node]]\nname = 'db'\ncount = 3\nready = 80\n{PYTHON}");
    let start = format!("{nodes}[[client]]\nname = 'c'\nworkload = true\n{PYTHON}[faults]\nafter = '1s'\n");
    let Some(folder) = story(&format!("{start}kinds = ['partitions']"), script).filter(|_| has_python())
    else {
        return;
    };
    call(folder.path(), "run s.toml --seed 1 --strategy rotation").code(1).stdout("TimeoutError");
    let from_exempt = "exempt = ['db3']\nsequence = [{ at = '1s', kind = 'partitions', nodes = ['c'], from = ['db3'], for = '1s' }]";
    run(&format!("{start}{from_exempt}"), script).unwrap().code(1).stdout("TimeoutError");
}
