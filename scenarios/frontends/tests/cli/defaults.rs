//! What Stormglass has seen does not pass, and default seeds draw what could be set by hand.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

use stormglass::sim::process::Program;
use tempfile::TempDir;

use crate::Test;
use crate::executables::{run, story};
use crate::known::suggested_lines;
use crate::shell::{Finished, call, command, finish, has};

pub(crate) const TESTS: &[Test] = &[
    (
        "defaults::an_adapter_that_dies_of_a_reply_prevents_a_pass",
        an_adapter_that_dies_of_a_reply_prevents_a_pass,
    ),
    ("defaults::a_disk_error_excuses_no_bug", a_disk_error_excuses_no_bug),
    ("defaults::a_programming_error_fails_in_any_thread", a_programming_error_fails_in_any_thread),
    (
        "defaults::a_server_that_handles_its_stop_signal_must_stop",
        a_server_that_handles_its_stop_signal_must_stop,
    ),
    ("defaults::a_failed_test_is_not_hidden_by_its_exit_code", a_failed_test_is_not_hidden_by_its_exit_code),
    ("defaults::printed_operations_need_a_check", printed_operations_need_a_check),
    (
        "defaults::an_invariant_sees_lines_that_glibc_would_buffer",
        an_invariant_sees_lines_that_glibc_would_buffer,
    ),
    ("defaults::seeds_draw_the_number_of_processors", seeds_draw_the_number_of_processors),
    ("defaults::seeds_draw_a_rename_that_does_not_flush", seeds_draw_a_rename_that_does_not_flush),
    (
        "defaults::all_servers_go_down_only_if_their_data_is_on_disk",
        all_servers_go_down_only_if_their_data_is_on_disk,
    ),
    ("defaults::an_id_has_the_fate_of_the_lost_write", an_id_has_the_fate_of_the_lost_write),
    ("defaults::an_abandoned_call_is_no_timeout", an_abandoned_call_is_no_timeout),
    ("defaults::every_shard_replays_the_whole_corpus", every_shard_replays_the_whole_corpus),
    (
        "defaults::the_clock_starts_when_the_certificates_are_valid",
        the_clock_starts_when_the_certificates_are_valid,
    ),
    ("defaults::init_refuses_an_override_of_compose", init_refuses_an_override_of_compose),
];

const NODE: &str = "[[node]]\nname = 'db'\nrun = 'sh c.sh'\nready = 'up'\n";
const FUZZ: &str = "fuzz s.toml --from 0 --seeds 12 -j1";

fn once(kind: &str) -> String {
    format!("[faults]\nsequence = [{{ at = '1s', kind = '{kind}', nodes = ['db'], for = '1s' }}]\n")
}

fn is_installed(program: &str) -> bool {
    Program::new(program).find().inspect_err(|why| println!("SKIPPED: {why}")).is_ok()
}

/// Returns a story of `store.py`. `rest` follows the keys of its `[[client]]`.
pub(crate) fn store(mode: &str, rest: &str) -> Option<TempDir> {
    let toml = format!(
        "[[node]]\nname = 'db'\nrun = '/usr/bin/python3 -S c.sh'\nready = 7000\nenv.MODE = '{mode}'\n\
         [check]\nmodel = 'kv'\n[conditions]\nwatch = 'brief'\nload = 'steady'\n\
         [[client]]\nname = 'c'\nadapter = '/usr/bin/python3 -S c.sh db'\n{rest}"
    );
    story(&toml, include_str!("store.py")).filter(|_| is_installed("/usr/bin/python3"))
}

fn an_adapter_that_dies_of_a_reply_prevents_a_pass() {
    let Some(folder) = store("garbles", &once("crashes")) else { return };
    let ran = call(folder.path(), "run s.toml --seed 1");
    assert_ne!(ran.code, Some(0));
    let declaration = "expected-errors = [\"JSONDecodeError\"]";
    let folder = story(
        &format!("{NODE}[[client]]\nname = 'c'\non = 'db'\nadapter = 'sh a.sh'\n[check]\nmodel = 'kv'"),
        "echo up; exec sleep 999",
    )
    .unwrap();
    // It dies of its first operation, and then reads nothing and refuses to write.
    let adapter = "read op; [ -e died ] || { : >died; echo 'json.JSONDecodeError: Extra data' >&2; exit 1; }
        while :; do case $op in *value*) echo '{\"type\":\"fail\"}';; *) echo '{\"output\":null}';; esac; read op || exit; done";
    fs::write(folder.path().join("a.sh"), adapter).unwrap();
    call(folder.path(), "run s.toml --seed 1").code(3).stdout("the adapter c died of").stdout(declaration);
}

fn a_disk_error_excuses_no_bug() {
    let server = |ending| format!("echo up; while sleep 0.3; do echo data >>file || {{ {ending}; }}; done");
    let toml = format!("{NODE}{}", once("write-errors").replace("for =", "variant = '2', for ="));
    let Some(ran) = run(&toml, &server("echo 'cannot write' >&2; kill -ABRT $$")) else { return };
    ran.code(0);
    let double_free = server("echo 'free(): double free detected in tcache 2' >&2; kill -ABRT $$");
    run(&toml, &double_free).unwrap().code(1).stdout("double free");
    let type_error = server("echo 'TypeError: no length' >&2; exit 1");
    run(&toml, &type_error).unwrap().code(1).stdout("`expected-errors = [\"TypeError\"]`");
    run(&toml.replace("ready =", "expected-errors = ['TypeError']\nready ="), &type_error).unwrap().code(0);
}

fn a_programming_error_fails_in_any_thread() {
    let script =
        "echo up; echo 'Exception in thread \"expiry\" java.lang.NullPointerException' >&2; sleep 99";
    let Some(ran) = run(NODE, script) else { return };
    ran.code(1).stdout("the thread `expiry`").stdout("`expected-errors = [\"NullPointerException\"]`");
    run(&format!("{NODE}expected-errors = ['NullPointer']"), script).unwrap().code(0);
}

fn a_server_that_handles_its_stop_signal_must_stop() {
    let server = |seconds| format!("trap 'sleep {seconds}; exit' TERM; echo up; sleep 999 & wait");
    let toml = format!("{NODE}{}", once("restarts"));
    let Some(ran) = run(&toml, &server(200)) else { return };
    ran.code(2).stdout("db handles its stop signal, but still ran").stdout("`stop-timeout`");
    run(&toml, &server(30)).unwrap().code(0);
    run(&toml, &server(200).replace("'sleep", "'trap \"\" TERM; sleep")).unwrap().code(2);
    run(&toml.replace("ready =", "stop-timeout = '5m'\nready ="), &server(200)).unwrap().code(0);
}

fn a_failed_test_is_not_hidden_by_its_exit_code() {
    let exec = |output: &str| {
        let folder = story("", &format!("printf -- '{output}'"))?;
        Some(call(folder.path(), "exec --from 1 --seeds 1 --shrink-time 0 -- sh c.sh"))
    };
    let Some(ran) = exec("--- FAIL: TestA (0.00s)\\nFAIL\\n") else { return };
    ran.code(1).stdout("--expected-error TestA");
    exec("The following tests FAILED:\\n").unwrap().code(1).stdout("a test failed");
    exec("FAILED attempt 1, retrying\\n").unwrap().code(0);
    let folder = story("", "echo '--- FAIL: TestA (0.00s)'").unwrap();
    call(folder.path(), "exec --seed 1 --expected-error TestA -- sh c.sh").code(0);
    exec("--- FAIL: TestA (0.00s)\\nFAIL\\nPASS\\n").unwrap().code(3).stdout("may be that of other tests");
}

fn printed_operations_need_a_check() {
    let client = "[[client]]\nname = 'c'\nrun = 'sh c.sh'";
    let Some(ran) = run(client, r#"echo '{"op":"put","key":"k","value":1}'"#) else { return };
    ran.code(3).stdout("the story has no [check] for them");
}

fn an_invariant_sees_lines_that_glibc_would_buffer() {
    let toml = format!("{NODE}[[invariant]]\nline = 'CORRUPT'\nnever = true");
    // grep prints through stdio, and does not end.
    let script = "echo up; [ -t 1 ] && exit 1; { echo CORRUPT; sleep 999; } | grep C";
    run(&toml, script).map(|ran| ran.code(1).stdout("CORRUPT"));
}

fn seeds_draw_the_number_of_processors() {
    let script = "echo up; [ $(nproc) = 1 ] && exec sleep 999; exit 1";
    let Some(folder) = story(NODE, script) else { return };
    call(folder.path(), FUZZ).code(1).stdout("in 6 of 12 runs").stdout("nodes have two CPUs");
    call(story(&format!("{NODE}processors = 1"), script).unwrap().path(), FUZZ).code(0);
}

fn seeds_draw_a_rename_that_does_not_flush() {
    let script =
        "[ -e id ] || { echo 1 >id; sync id .; }; [ -s id ] || { echo 'ERROR the id is empty'; exit 1; }
        echo up; sleep 0.8; echo 2 >>new; mv new id; sync .; exec sleep 999";
    let toml = format!("{NODE}{}", once("power-losses"));
    let Some(folder) = story(&toml, script) else { return };
    let fuzz = "fuzz s.toml --from 0 --seeds 24 -j1";
    call(folder.path(), fuzz).code(1).stdout("file system: xfs").stdout("`file-system = \"ext4\"`");
    call(story(&format!("file-system = 'ext4'\n{toml}"), script).unwrap().path(), fuzz).code(0);
}

fn all_servers_go_down_only_if_their_data_is_on_disk() {
    let toml = format!(
        "{NODE}count = 2\n[[client]]\nname = 'audit'\nphase = 'final'\non = 'db1'\nrun = 'sh c.sh audit'\n\
         [faults]\nkinds = ['crashes']\nstorm = '2s'"
    );
    let draws_all = |script: &str| {
        let folder = story(&toml, script)?;
        let of_seed = |seed| call(folder.path(), &format!("run s.toml --seed {seed} -v")).out;
        Some((0..6).any(|seed| has(&of_seed(seed), "all servers may be down")))
    };
    let Some(is_drawn) = draws_all("[ $1 ] && exit; echo up; while sleep 1; do echo data >>log; done") else {
        return;
    };
    assert!(is_drawn);
    assert!(!draws_all("[ $1 ] && exit; echo up; exec sleep 999").unwrap());
    // These servers write a log, but their audit fails after a crash.
    let forgets = "[ $1 ] && exit $(($(grep -c start log) - 1)); echo start >>log; echo up; sleep 1; echo >>log; sleep 999";
    assert!(!draws_all(forgets).unwrap());
}

fn ids(ran: &Finished) -> BTreeSet<String> {
    let after_labels = ran.out.split("  id ").skip(1);
    after_labels.map(|rest| rest[..10].to_owned()).collect()
}

fn an_id_has_the_fate_of_the_lost_write() {
    const FUZZ: &str = "fuzz s.toml --from 1 --seeds 4 -j1";
    // The storm ends with the fault, so that no later write replaces what it has lost.
    let rest = |kind| {
        format!(
            "count = 3\n[workload]\nsupports = ['delete']\n{}",
            once(kind).replace("at = '1s'", "at = '8s'")
        )
    };
    let Some(dropping) = store("never-syncs", &rest("power-losses")) else { return };
    let dropped = call(dropping.path(), FUZZ).code(1).stdout("a power loss dropped it");
    let reviving = store("forgets-deletes", &rest("crashes")).unwrap();
    let revived = call(reviving.path(), FUZZ).code(1).stdout("a deleted value is back");
    assert_eq!(ids(&dropped).len(), 1, "{}", dropped.out);
    assert!(ids(&dropped).is_disjoint(&ids(&revived)));

    fs::write(dropping.path().join("known"), "55bb8ddfac s.toml: no sync").unwrap();
    let replacement = format!("write `{} s.toml: no sync`", ids(&dropped).first().unwrap());
    let ran = call(dropping.path(), &format!("{FUZZ} --known known")).code(1).stdout(&replacement);
    fs::write(dropping.path().join("known"), suggested_lines(&ran)).unwrap();
    call(dropping.path(), &format!("{FUZZ} --known known")).code(0);
}

fn an_abandoned_call_is_no_timeout() {
    let Some(folder) = store("", "op-timeout = '60s'\n[faults]\nkinds = ['resets']\nstorm = '10s'") else {
        return;
    };
    let ran = call(folder.path(), "run s.toml --seed 1 -v --setting conditions.cancellation=on").code(0);
    let ran = ran.stdout("abandoned call");
    assert!(!has(&ran.out, "no answer in time"), "{}", ran.out);
}

fn every_shard_replays_the_whole_corpus() {
    let toml = format!("{NODE}env.MODE = '{{setting mode}}'\n[settings]\nmode = ['usual', 'rare']");
    let Some(folder) = story(&toml, "echo up; [ $MODE = usual ] && exec sleep 999; exit 1") else { return };
    call(folder.path(), "fuzz s.toml --from 1 --seeds 1 --setting mode=rare --findings corpus").code(1);
    for shard in ["1/2", "2/2"] {
        let line = "fuzz s.toml --from 1 --seeds 2 --setting mode=usual --corpus corpus";
        finish(command(folder.path(), line).env("STORMGLASS_SHARD", shard)).code(1).stdout("1 still failing");
    }
}

fn the_clock_starts_when_the_certificates_are_valid() {
    let script = "openssl verify -CAfile own.pem own.pem";
    let client = "[[client]]\nname = 'c'\nrun = 'sh c.sh'\nfiles = ['own.pem']";
    let Some(folder) = story(client, script).filter(|_| is_installed("openssl")) else { return };
    for days in ["1", "30"] {
        let create = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key -out own.pem -subj /CN=db -days";
        let mut openssl = Command::new("openssl");
        assert!(
            openssl.args(create.split(' ')).arg(days).current_dir(&folder).output().unwrap().status.success()
        );
        call(folder.path(), "exec --from 1 --seeds 3 -- sh c.sh").code(0);
        call(folder.path(), "run s.toml --seed 1").code(0);
    }
}

fn init_refuses_an_override_of_compose() {
    let folder = tempfile::tempdir().unwrap();
    for name in ["compose.yaml", "compose.override.yaml"] {
        fs::write(folder.path().join(name), "services: { app: { image: app } }").unwrap();
    }
    call(folder.path(), "init")
        .code(64)
        .stderr("compose.override.yaml changes")
        .stderr("docker compose config");
}
