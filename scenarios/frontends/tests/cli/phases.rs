//! The phases, faults, adapters and checks of story files. The programs are shell scripts.

use crate::Test;
use crate::executables::{run, story};
use crate::shell::call;

pub(crate) const TESTS: &[Test] = &[
    ("phases::phases_run_in_their_order", phases_run_in_their_order),
    ("phases::a_node_that_is_never_ready_is_quoted", a_node_that_is_never_ready_is_quoted),
    ("phases::scripts_find_the_tools_of_their_server", scripts_find_the_tools_of_their_server),
    ("phases::a_server_is_found_through_several_links", a_server_is_found_through_several_links),
    ("phases::each_fault_reaches_the_program", each_fault_reaches_the_program),
    ("phases::a_server_may_declare_its_stop_code", a_server_may_declare_its_stop_code),
    ("phases::commands_run_on_the_leader", commands_run_on_the_leader),
    (
        "phases::an_adapter_finds_a_missing_sync_and_its_operations_shrink",
        an_adapter_finds_a_missing_sync_and_its_operations_shrink,
    ),
    ("phases::abandoned_calls_are_removed_at_once", abandoned_calls_are_removed_at_once),
    ("phases::a_recovery_may_need_many_requests", a_recovery_may_need_many_requests),
    (
        "phases::an_adapter_that_hangs_or_ends_is_started_again",
        an_adapter_that_hangs_or_ends_is_started_again,
    ),
    (
        "phases::each_generated_workload_fails_a_store_that_forgets",
        each_generated_workload_fails_a_store_that_forgets,
    ),
    ("phases::a_paused_adapter_is_not_polled_at_its_timeout", a_paused_adapter_is_not_polled_at_its_timeout),
    ("phases::a_check_takes_levels_and_programs", a_check_takes_levels_and_programs),
    (
        "phases::progress_is_demanded_only_of_a_connected_majority",
        progress_is_demanded_only_of_a_connected_majority,
    ),
    ("phases::impossible_combinations_name_their_line", impossible_combinations_name_their_line),
];

pub(crate) const NODE: &str = "[[node]]\nname = 'db'\nrun = ['sleep', '999']\n";

/// An adapter for a set that is a file of its node. It runs its argument after each write.
pub(crate) const SET: &str = r#"while read -r line; do case $line in
    *add*) value=${line##*:}; printf ,%s "${value%\}}" >>set; $1; echo {};;
    *) all=$(tr -cd 0-9, <set | tr -s ,); all=${all%,}; echo "{\"output\":[${all#,}]}";;
esac done"#;

fn adapter(argument: &str) -> String {
    format!(
        "{NODE}[[client]]\nname = 'c'\non = 'db'\nadapter = ['sh', 'c.sh', '{argument}']\n[check]\nworkload = 'set'\n"
    )
}

fn sequence(kind: &str) -> String {
    format!("[faults]\nsequence = [{{ at = '2s', kind = '{kind}', nodes = ['db'], for = '1s' }}]\n")
}

fn phases_run_in_their_order() {
    let toml = r#"date = 2026-01-31
        [[node]]
        name = 'db'
        count = 2
        user = 'root'
        setup = ['sh', '-c', 'echo $ROLE $(id -u) $(date +%F) >>log']
        run = ['sh', '-c', 'echo run >>log; sleep 1; touch up; sleep 999']
        started = ['sh', '-c', 'rm up && echo started >>log']
        ready = ['grep', '-q', 'started', 'log']
        env = { ROLE = 'second' }
        first.env = { ROLE = 'first' }
        [[client]]
        name = 'init'
        phase = 'setup'
        on = 'db1'
        run = ['sh', '-c', 'sleep 5; getent hosts db2 | grep -q "{address of db2}" && echo init >>log']
        [[client]]
        name = 'last'
        count = 2
        phase = 'final'
        on = 'db{index}'
        run = ['sh', '-c', 'echo $(cat log)']
        [faults]
        sequence = [{ at = '0s', kind = 'crashes', nodes = ['db1'], for = '1s' }, { at = '0s', kind = 'wipes', nodes = ['db2'], for = '1s' }]"#;
    let Some(ran) = run(toml, "") else { return };
    ran.code(0)
        .stderr("last1: first 0 2026-01-31 run started init run started\n")
        .stderr("last2: second 0 2026-01-31 run started\n");
}

fn scripts_find_the_tools_of_their_server() {
    let installation = tempfile::tempdir().unwrap();
    let bin = installation.path().join("bin");
    std::fs::create_dir(&bin).unwrap();
    for name in ["server", "server-tool"] {
        std::fs::copy("/bin/sh", bin.join(name)).unwrap();
    }
    let toml = format!(
        "[[node]]\nname = 'db'\nrun = ['{}/server', '-c', 'sleep 999']\n\
         setup = ['sh', 'c.sh', 'setup']\nstarted = ['sh', 'c.sh', 'started']",
        bin.display()
    );
    let Some(ran) = run(&toml, "server-tool -c \"echo tool in $1\"") else { return };
    ran.code(0).stderr("tool in setup").stderr("tool in started");
}

fn a_server_is_found_through_several_links() {
    let top = tempfile::tempdir().unwrap();
    let at = |path| top.path().join(path);
    std::fs::create_dir_all(at("store/v1/bin")).unwrap();
    std::fs::create_dir(at("generation")).unwrap();
    std::fs::copy("/bin/sh", at("store/v1/bin/server")).unwrap();
    std::os::unix::fs::symlink("../store/v1", at("generation/db")).unwrap();
    std::os::unix::fs::symlink(at("generation"), at("profile")).unwrap();
    let toml = format!("[[node]]\nname = 'db'\nrun = ['{}', 'c.sh']", at("profile/db/bin/server").display());
    let Some(ran) = run(&toml, "echo serving; sleep 999") else { return };
    ran.code(0).stderr("db: serving");
}

fn a_node_that_is_never_ready_is_quoted() {
    for (ready, expected) in [
        ("7", "accepts no connection at port 7"),
        ("'up'", "has not printed \"up\""),
        ("['false']", "fails the command"),
    ] {
        let toml = format!("deadline = '2s'\n[[node]]\nname = 'db'\nrun = ['sh', 'c.sh']\nready = {ready}");
        run(&toml, "echo no quorum; sleep 9")
            .map(|ran| ran.code(2).stdout(expected).stdout("| db: no quorum"));
    }
    let toml = "deadline = '2s'\n[[node]]\nname = 'db'\ncount = 3\nrun = ['sh', 'c.sh']\nready = 'up'";
    run(toml, "sleep 9").map(|ran| ran.code(2).stdout("db1 (like db2, db3) has not printed"));
}

fn each_fault_reaches_the_program() {
    let node = "[[node]]\nname = 'db'\nsetup = ['sh', '-c', 'seq 99 >data']\nrun = ['sh', 'c.sh']\nupgrade = ['sh', 'c.sh', 'new']\n";
    let script = "trap 'echo goodbye; exit 143' TERM; echo version $1; [ \"$(seq 99)\" = \"$(cat data)\" ] || echo damaged; sleep 2.1 & wait
                  seq 999 >more; date +'wrote at %S'; sleep 99 & wait";
    for (kind, expected) in [
        ("restarts", "goodbye"),
        ("upgrades", "version new"),
        ("bit-rot", "damaged"),
        ("truncations", "damaged"),
        ("full-disks", "No space left"),
        ("write-errors", "error"),
        ("stalls", "wrote at 03"),
    ] {
        run(&format!("{node}{}", sequence(kind)), script).map(|ran| ran.code(0).stderr(expected));
    }
}

fn a_server_may_declare_its_stop_code() {
    let toml = format!(
        "[[node]]\nname = 'db'\nrun = ['sh', 'c.sh']\nready = 'up'\nstop-code = 1\n{}",
        sequence("restarts")
    );
    for (script, code) in [
        ("trap 'exit 1' TERM; echo up; sleep 99 & wait", 0),
        ("trap 'exit 2' TERM; echo up; sleep 99 & wait", 1),
        ("echo up; sleep 1; exit 1", 1),
    ] {
        run(&toml, script).map(|ran| ran.code(code));
    }
}

fn commands_run_on_the_leader() {
    for leader in ["'db2 leads'", "['test', '{index}', '=', '2']"] {
        let toml = format!(
            "[[node]]\nname = 'db'\ncount = 3\nrun = ['sh', '-c', 'echo {{name}} leads; sleep 99']\nleader = {leader}\n\
             commands.greet = ['echo', '{{other db}}']\n[faults]\nsequence = [{{ at = '1s', kind = 'commands', nodes = ['leader'] }}]"
        );
        run(&toml, "").map(|ran| ran.code(0).stderr("db2: db1,db3\n").stdout("faults: 1 command"));
    }
}

fn an_adapter_finds_a_missing_sync_and_its_operations_shrink() {
    let Some(folder) = story(&(adapter("true") + &sequence("power-losses")), SET) else { return };
    let found = call(folder.path(), "fuzz s.toml --from 1 --seeds 4 --schedule random")
        .code(1)
        .stdout("FAILED: the history violates set")
        .stdout("lost");
    let seed = found.out.split("replay ").nth(1).unwrap().lines().next().unwrap();
    let report: serde_json::Value =
        serde_json::from_str(&call(folder.path(), &format!("shrink {seed} --json")).out).unwrap();
    assert!(report["operations"] == 1 && report["faults"] == 1, "{report}");
    std::fs::write(folder.path().join("s.toml"), adapter("sync") + &sequence("power-losses")).unwrap();
    call(folder.path(), "fuzz s.toml --from 1 --seeds 4").code(0);
}

fn abandoned_calls_are_removed_at_once() {
    let Some(folder) = story(&(adapter("true") + "[faults]\nkinds = ['power-losses']"), SET) else { return };
    let conditions = "--setting conditions.cancellation=on --setting conditions.load=steady";
    let shrunk = call(folder.path(), &format!("shrink s.toml:1 {conditions} --budget 12 -j1 --json"));
    let report: serde_json::Value = serde_json::from_str(&shrunk.out).unwrap();
    let has_abandoned = |size: &str| report[size].as_str().unwrap().contains("abandoned call");
    assert!(has_abandoned("before") && !has_abandoned("after"), "{report}");
}

/// Clients take turns while they wait for a write, but not until the end of that wait.
fn a_recovery_may_need_many_requests() {
    let script = r#"n=0; while read -r line; do case $line in
        *add*) n=$((n + 1)); if [ $n -gt 5 ] && [ $n -lt 200 ] && [ -e struck ]; then echo '{"type":"fail","error":"busy"}'; else
            value=${line##*:}; printf ,%s "${value%\}}" >>set; echo {}; fi;;
        *) all=$(tr -cd 0-9, <set | tr -s ,); all=${all%,}; echo "{\"output\":[${all#,}]}";;
    esac done"#;
    let toml = adapter("").replace("[[client]]", "commands.strike = ['touch', 'struck']\n[[client]]");
    let faults = "[faults]\nsequence = [{ at = '1s', kind = 'commands', nodes = ['db'] }]";
    run(&(toml + faults), script).map(|ran| ran.code(0));
}

fn an_adapter_that_hangs_or_ends_is_started_again() {
    for failure in ["sleep 99", "exit 1"] {
        let script = format!("fail() {{ [ -e once ] || {{ touch once; {failure}; }} }}\n{SET}");
        for toml in [adapter("fail"), adapter("fail").replace("on = 'db'\n", "")] {
            run(&toml, &script)
                .map(|ran| ran.code(0).stdout("0 failed, 1 unknown").stdout("faults: none; 0 restarts"));
        }
    }
    run(&adapter("echo {}"), SET).map(|ran| ran.code(70).stdout("exactly one JSON line"));
}

/// A call that is to be abandoned has such a short timeout too.
fn a_paused_adapter_is_not_polled_at_its_timeout() {
    let toml = adapter("sleep 1").replace("[check]", "timeout = '1ms'\nrate = 1\n[check]");
    let events = |pause: &str| {
        let faults = format!(
            "[faults]\nsequence = [{{ at = '1ms', kind = 'pauses', nodes = ['db'], for = '{pause}' }}]"
        );
        let folder = story(&format!("deadline = '1s'\n{toml}{faults}"), "sleep 999")?;
        let ran = call(folder.path(), "run s.toml --seed 1 --json");
        serde_json::from_str::<serde_json::Value>(&ran.out).unwrap()["events"].as_u64()
    };
    let Some(with_long_pause) = events("100s") else { return };
    assert!(with_long_pause < events("1s").unwrap() + 20_000, "{with_long_pause} events");
}

fn each_generated_workload_fails_a_store_that_forgets() {
    let script = r#"while read -r line; do case $line in
        *txn*) echo "$line";; *cas*) echo '{"ok":true}';; *read*|*get*|*drain*|*generate*|*echo*) echo "{\"output\":$1}";; *) echo {};;
    esac done"#;
    for (key, names, nothing) in [
        ("model", "register kv cas-register", "null"),
        ("model", "set append-list", "[]"),
        ("model", "counter", "0"),
        ("level = 'strict-serializable'\nmodel", "list-append rw-register", ""),
        ("workload", "lin-kv txn-list-append", "null"),
        ("workload", "set set-full g-set broadcast total-queue", "[]"),
        ("workload", "counter g-counter pn-counter unique-ids echo", "999"),
        ("total = 5\nworkload", "bank", "[0,0,0,0,0]"),
    ] {
        for name in names.split(' ') {
            let toml = format!(
                "[[client]]\nname = 'c'\nadapter = ['sh', 'c.sh', '{nothing}']\n[check]\n{key} = '{name}'"
            );
            let Some(ran) = run(&toml, script) else { return };
            assert_eq!(ran.code, Some(1), "{name}: {}{}", ran.out, ran.err);
        }
    }
}

fn a_check_takes_levels_and_programs() {
    let client = "[[client]]\nname = 'c'\nrun = ['sh', 'c.sh']\n[check]\n";
    let skew = r#"echo '{"client":1,"txn":[["r",1,[]],["append",2,1]],"type":"ok"}'; echo '{"process":2,"f":"txn","value":[["r",2,[]],["append",1,1]],"type":"ok"}'"#;
    for (level, code) in [("snapshot-isolation", 0), ("serializable", 1)] {
        run(&format!("{client}model = 'list-append'\nlevel = '{level}'"), skew).map(|ran| ran.code(code));
    }
    let model = r#"while read -r line; do case $line in *init*) echo '{"state":0}';; *7*) echo '{"states":[]}';; *) echo '{"states":[0]}';; esac done"#;
    for (output, code) in [(6, 0), (7, 1)] {
        let script = format!(r#"echo '{{"op":"roll","output":{output}}}'"#);
        let Some(folder) = story(&format!("{client}model-program = 'sh model.sh'"), &script) else { return };
        std::fs::write(folder.path().join("model.sh"), model).unwrap();
        call(folder.path(), "run s.toml --seed 1").code(code);
    }
}

fn progress_is_demanded_only_of_a_connected_majority() {
    let script = format!("[ -e set ] || [ $(date +%S) -ge 6 ] || exit\n{SET}");
    for (down, code) in [("'db1'", 2), ("'db1', 'db2'", 0)] {
        let toml = format!(
            "{NODE}count = 3\n[[client]]\nname = 'c'\nadapter = ['sh', 'c.sh']\n[check]\nworkload = 'set'\nprogress = '3s'\n\
             [faults]\nsequence = [{{ at = '0s', kind = 'pauses', nodes = [{down}], for = '8s' }}]"
        );
        let Some(ran) = run(&toml, &script) else { return };
        assert_eq!(ran.code(code).out.contains("db2, db3 have been up"), code == 2);
    }
    let check = "[check]\nworkload = 'set'\nprogress = '3s'\n";
    let client = "[[client]]\nname = 'c'\nadapter = ['sh', 'c.sh']\n";
    let job = "[[node]]\nname = 'job'\nrun = ['true']\n";
    run(&format!("{NODE}{job}{client}{check}"), &script).unwrap().code(2).stdout("db have been up");
    let cut = "[faults]\nsequence = [{ at = '0s', kind = 'partitions', nodes = ['db3'], for = '8s' }]";
    run(&format!("{NODE}count = 3\n{client}on = 'db3'\n{check}{cut}"), &script).unwrap().code(0);
}

fn impossible_combinations_name_their_line() {
    for (more, expected) in [
        ("phase = 'final'", ":4: `phase` is a key of [[client]]"),
        ("ready = true", ":4: expected a port"),
        ("started = ['echo', '{each bd}']", ":4: [[node]] `db`: {each bd}: no [[node]]"),
        ("[[node]]\nname = 'n'", ":5: [[node]] `n`: missing key `run`"),
        ("[faults]\nkinds = ['upgrades']", ":5: `upgrades` needs `upgrade`"),
        ("[faults]\nkinds = []\nsequence = []", ":5: a `sequence` has all the faults"),
        (&sequence("links"), ":5: `links`, `disks` and `crash-points` are rates"),
        (&sequence("pauses").replace("db", "follower"), ":5: this fault finds no `follower`"),
        ("[check]\nmodle = 'kv'", ":5: unknown key `modle`, did you mean `model`?"),
        ("[check]\nmodel = 'set-full'", ":5: set-full is a workload"),
        ("[check]\nmodel = 'list-append'", ":4: [check]: model list-append needs level"),
        (
            "[[client]]\nname = 'c'\nadapter = ['sh']\n[check]\nmodel = 'lock'",
            ":6: operations are only generated for",
        ),
    ] {
        run(&format!("{NODE}{more}"), "").map(|ran| ran.code(64).stderr(&format!("s.toml{expected}")));
    }
}
