//! Tests the faults, verdicts and clues of a story that names its `application`.

use std::collections::BTreeSet;
use std::fs;

use serde_json::Value;

use crate::Test;
use crate::dependencies::is_installed;
use crate::executables::{run, story};
use crate::shell::call;

pub(crate) const TESTS: &[Test] = &[
    ("stopped_services::each_cause_is_named_and_has_its_own_id", each_cause_is_named_and_has_its_own_id),
    ("stopped_services::restart_covers_no_programming_error", restart_covers_no_programming_error),
    ("stopped_services::most_seeds_spare_the_application", most_seeds_spare_the_application),
    ("stopped_services::a_broken_test_is_named", a_broken_test_is_named),
    ("stopped_services::a_pass_lists_a_dead_thread", a_pass_lists_a_dead_thread),
    ("stopped_services::a_bystander_changes_no_identity", a_bystander_changes_no_identity),
];

fn each_cause_is_named_and_has_its_own_id() {
    if !is_installed("/usr/bin/python3") {
        return;
    }
    let mut ids = BTreeSet::new();
    for [mode, kind, code, what, fault] in [
        [
            "raises",
            "power-losses",
            "69",
            "waits on a half-open connection to queue:7000",
            "(power loss: queue)",
        ],
        ["raises", "power-losses", "75", "last used for `SUBSCRIBE <b>orders`", "(as of "],
        ["raises", "crashes", "69", "`consumer` of app in consume: ConnectionResetError", "(crash: queue, "],
        ["gives-up", "crashes", "69", "never reopened its connection to queue:7000", "(crash: queue)"],
    ] {
        let toml = format!(
            "application = 'app'\n[[node]]\nname = 'app'\nrun = '/usr/bin/python3 -S c.sh {mode}'\n\
             [[node]]\nname = 'queue'\nrun = '/usr/bin/python3 -S c.sh queue'\nready = 7000\n\
             [[client]]\nname = 'audit'\nphase = 'final'\nrun = ['sh', '-c', 'sleep 30; exit {code}']\n\
             [faults]\nsequence = [{{ at = '1s', kind = '{kind}', nodes = 'queue', for = '1s' }}]"
        );
        let Some(folder) = story(&toml, include_str!("consumer.py")) else { return };
        call(folder.path(), "run s.toml --seed 1 --html r.html").code(1).stdout(what).stdout(fault);
        let html = fs::read_to_string(folder.path().join("r.html")).unwrap();
        assert!(html.contains(fault) && !html.contains("<b>orders"));
        let result: Value =
            serde_json::from_str(&call(folder.path(), "run s.toml --seed 1 --json").out).unwrap();
        assert!(ids.insert(result["identities"].to_string()), "{result}");
    }
}

fn restart_covers_no_programming_error() {
    let node = "[[node]]\nname = 'app'\nrun = 'sh c.sh'\nrestart = '1s'";
    let script = |error| format!("[ -e once ] && exec sleep 999; touch once; echo '{error}' >&2; exit 1");
    let Some(ran) = run(node, &script("TypeError: x is null")) else { return };
    ran.code(1);
    let toml = format!("application = 'app'\n{node}");
    run(&toml, &script("TypeError: x is null")).unwrap().code(1).stdout("TypeError");
    run(&toml, &script("ConnectionError: refused")).unwrap().code(0);
    run(&toml.replacen("'app'", "'api'", 1), "")
        .unwrap()
        .code(64)
        .stderr("s.toml:1: no node is called `api`");
}

fn most_seeds_spare_the_application() {
    let toml = "application = 'app'\n[[node]]\nname = 'app'\nrun = 'perl c.sh'\n\
        [[node]]\nname = 'db'\nrun = 'perl c.sh'\n[[node]]\nname = 'worker'\nrun = 'sleep 9999'\n\
        [faults]\nkinds = 'crashes'";
    let server = "socket S, 2, 1, 0; bind S, pack q(Snx12), 2, 81; listen S, 9; sleep 9999";
    let Some(folder) = story(toml, server) else { return };
    let mut seen = BTreeSet::new();
    for seed in 1..60 {
        let out = call(folder.path(), &format!("run s.toml --seed {seed} --json")).out;
        let result: Value = serde_json::from_str(&out).unwrap();
        let Some(faults) = result["faults"].as_array() else { continue };
        let strategy =
            ["long-outage", "interruptions", "dependencies-only"].into_iter().find(|it| out.contains(it));
        let spares = faults.iter().all(|fault| fault["nodes"][0] == "db");
        assert!(spares || strategy.is_none(), "{out}");
        assert_eq!(faults[0]["lasts_ns"].as_u64() > Some(12_000_000_000), strategy == Some("long-outage"));
        seen.extend(strategy.or((!spares).then_some("all nodes")));
        if seen.len() == 4 {
            return;
        }
    }
    panic!("only {seen:?} occurred");
}

fn a_broken_test_is_named() {
    const WARNING: &str = "the test also fails without faults";
    let toml = "[[node]]\nname = 'db'\nrun = ['sh', '-c', 'echo >>starts; sleep 999']\n\
        [[client]]\nname = 'audit'\nphase = 'final'\non = 'db'\nrun = 'sh c.sh'\n\
        [faults]\nsequence = [{ at = '1s', kind = 'crashes', nodes = 'db', for = '1s' }]";
    let Some(folder) = story(toml, "exit 1") else { return };
    call(folder.path(), "fuzz s.toml --from 1 --seeds 4 -j1").code(1).stdout(WARNING);
    call(folder.path(), "fuzz s.toml --from 1 --fail-fast -j1").code(1).stdout(WARNING);
    fs::write(folder.path().join("c.sh"), "[ $(wc -l <starts) = 1 ]").unwrap();
    assert!(!call(folder.path(), "fuzz s.toml --from 1 --seeds 3 -j1").code(1).out.contains(WARNING));
    let folder = story(&toml.replace("sleep 999']", "exec no-such-server']\nready = 80"), "").unwrap();
    call(folder.path(), "fuzz s.toml --from 1 --seeds 3 -j1").code(1).stdout("the test cannot work");
}

fn a_pass_lists_a_dead_thread() {
    let script =
        "echo 'Exception in thread \"expiry-3\" java.lang.IllegalStateException: lease 17' >&2; sleep 99";
    for table in ["node", "client"] {
        let Some(ran) = run(&format!("[[{table}]]\nname = 'db'\nrun = 'sh c.sh'"), script) else { return };
        ran.code(0)
            .stdout("warning: db: an uncaught exception ended the thread `expiry`: ")
            .stdout("lease #");
    }
}

fn a_bystander_changes_no_identity() {
    if !is_installed("/usr/bin/python3") {
        return;
    }
    let Some(folder) = story("", include_str!("bystanders.py")) else { return };
    let result = |worker: &str, bystander: &str| -> Value {
        let toml = format!(
            "application = 'app'\n[[node]]\nname = 'app'\nrun = '/usr/bin/python3 -S c.sh {worker} {bystander}'\n\
             [[node]]\nname = 'queue'\nrun = '/usr/bin/python3 -S c.sh queue'\nready = 7000\n\
             [[client]]\nname = 'audit'\nphase = 'final'\nrun = '/usr/bin/python3 -S c.sh load'\n\
             [faults]\nsequence = [{{ at = '1250ms', kind = 'power-losses', nodes = 'queue', for = '1s' }}]"
        );
        fs::write(folder.path().join("s.toml"), toml).unwrap();
        serde_json::from_str(&call(folder.path(), "run s.toml --seed 1 --json").code(1).out).unwrap()
    };
    let alone = ["hangs", "quits", "raises", "hangs_elsewhere", "raises_elsewhere"]
        .map(|worker| result(worker, "none")["identities"].to_string());
    assert_eq!(BTreeSet::from_iter(&alone).len(), alone.len(), "{alone:?}");
    assert_eq!(result("hangs", "thread")["identities"].to_string(), alone[0]);
    assert_eq!(result("exits", "thread")["identities"], result("exits", "none")["identities"]);
    for bystander in ["thread", "pool", "idle"] {
        let result = result("quits", bystander);
        assert_eq!(result["identities"].to_string(), alone[1], "{bystander}");
        assert!(result["clues"][0]["what"].as_str().unwrap().contains("TAKE jobs"), "{result}");
    }
}
