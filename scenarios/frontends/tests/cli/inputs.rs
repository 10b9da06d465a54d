//! Tests the richer workloads, the settings and the convergence check of story files.

use crate::Test;
use crate::executables::{run, story};
use crate::shell::call;

pub(crate) const TESTS: &[Test] = &[
    ("inputs::each_operation_of_a_store_is_checked", each_operation_of_a_store_is_checked),
    ("inputs::logs_are_checked", logs_are_checked),
    ("inputs::values_are_distinctive_by_default", values_are_distinctive_by_default),
    (
        "inputs::an_operation_that_keeps_failing_has_its_error_quoted",
        an_operation_that_keeps_failing_has_its_error_quoted,
    ),
    ("inputs::replicas_must_come_to_agree", replicas_must_come_to_agree),
    ("inputs::settings_are_drawn_and_shrunk", settings_are_drawn_and_shrunk),
    ("inputs::mistakes_are_named", mistakes_are_named),
];

const PYTHON: &str = "/usr/bin/python3";

/// Searches for a seed that ends with `code`, and expects the same of `check` for its history.
#[track_caller]
fn expect(tables: &str, options: Option<&str>, bug: &str, code: i32, text: &str) {
    if !std::path::Path::new(PYTHON).exists() {
        return println!("SKIPPED: {PYTHON} is missing");
    }
    let toml =
        format!("[[client]]\nname = 'c'\nrate = 12\nadapter = ['{PYTHON}', '-S', 'c.sh', '{bug}']\n{tables}");
    let Some(folder) = story(&toml, include_str!("inputs.py")) else { return };
    let export = if options.is_some() { " --history h" } else { "" };
    let seed = |seed| call(folder.path(), &format!("run s.toml --seed {seed}{export}"));
    if code == 0 {
        call(folder.path(), "fuzz s.toml --seeds 4 --from 1").code(0);
    }
    (1..12).map(seed).find(|ran| ran.code == Some(code)).unwrap_or_else(|| seed(12)).code(code).stdout(text);
    options.map(|options| call(folder.path(), &format!("check h {options}")).code(code));
}

fn each_operation_of_a_store_is_checked() {
    let tables = "[workload]\nsupports = ['delete', 'cas', 'append', 'scan', 'clear', 'large-values']\n[check]\nmodel = 'kv'";
    expect(tables, Some("--model kv"), "none", 0, "checked: the history (kv, linearizable)");
    for bug in ["truncates", "appends-twice", "no-delete", "no-clear", "blind-cas", "short-scan"] {
        expect(tables, Some("--model kv"), bug, 1, "NOT LINEARIZABLE");
    }
    expect(tables, Some("--model kv"), "long-scan", 1, "has an extra entry");
}

fn logs_are_checked() {
    let (tables, options) = ("[check]\nworkload = 'kafka'", Some("--workload kafka"));
    expect(tables, options, "none", 0, "checked: the history (kafka)");
    expect(tables, options, "skips", 1, "poll-skip");
    expect(tables, options, "loses-head", 1, "lost: ");
    expect(tables, None, "quotes", 70, "the offset as a number");
}

fn values_are_distinctive_by_default() {
    let script = r#"read -r line; line=${line##*:}; echo "digits: $((${#line} - 1))" >&2"#;
    for (table, expected) in [("", "digits: 10\n"), ("[workload]\nvalues = 'small'", "digits: 1\n")] {
        let toml =
            format!("[[client]]\nname = 'c'\nadapter = ['sh', 'c.sh']\n[check]\nmodel = 'set'\n{table}");
        run(&toml, script).map(|ran| ran.stderr(expected));
    }
}

fn an_operation_that_keeps_failing_has_its_error_quoted() {
    let toml = "[[node]]\nname = 'db'\nrun = 'sleep 999'\n[[client]]\nname = 'c'\non = 'db'\nadapter = 'sh c.sh'\n\
                [workload]\nsteady = true\n[check]\nmodel = 'kv'";
    let adapter = r#"while read -r op; do
        case $op in *put*) echo '{"error": "db7 is warming up"}';; *) echo '{"output": null}';; esac
    done"#;
    let Some(ran) = run(toml, adapter) else { return };
    let ran = ran.stdout("errors of put: ").stdout("\"db7 is warming up\"");
    assert!(!ran.out.contains("errors of get"), "{}", ran.out);
}

fn replicas_must_come_to_agree() {
    let nodes =
        "deadline = '10s'\n[[node]]\nname = 'db'\ncount = 3\nrun = 'sleep 999'\nstate = 'sh c.sh {index}'\n";
    let client = "[[client]]\nname = 'c'\nrun = 'true'\n";
    for clients in [String::new(), client.to_owned(), format!("{client}phase = 'final'")] {
        let toml = format!("{nodes}{clients}");
        let late = "if [ -e asked ]; then echo same; else echo $1; : >asked; fi";
        run(&toml, late).map(|ran| ran.code(0).stdout("the convergence of `db`"));
        run(&toml, "echo $(($1 / 3))").map(|ran| ran.code(2).stdout("db2 has 0").stdout("db3 has 1"));
    }
    run(nodes, r#"echo "\"$(seq -s '' 22)<$1>$(seq -s '' 30)\"""#).map(|ran| ran.code(2).stdout("22<3>1"));
    run(nodes, "echo no socket >&2; exit 1").map(|ran| ran.code(3).stdout("no socket"));
    story(nodes, "").map(|folder| call(folder.path(), "fuzz s.toml --seeds 3").code(3));
}

fn settings_are_drawn_and_shrunk() {
    let toml = "[settings]\nsize = [1, 2]\nbatch = [100, 10, 1]\n\
        [[node]]\nname = 'db'\ncount = '{setting size}'\nready = 'up'\n\
        run = ['sh', '-c', 'echo up with {setting batch}; exec sleep 999']\n\
        [[client]]\nname = 'c'\nenv = { BATCH = '{setting batch}' }\nrun = 'sh c.sh'";
    let Some(folder) = story(toml, "[ $BATCH -gt 10 ]") else { return };
    let run = |seed| call(folder.path(), &format!("run s.toml --seed {seed} --logs"));
    let find = |settings| (1..200).find(|seed| run(*seed).out.contains(settings)).unwrap();
    run(find("settings: batch = 100,")).code(0).stderr("db1: up with 100\n");
    let seed = find("settings: batch = 1, size = 2");
    run(seed).code(1).stderr("db2: up with 1\n");
    call(folder.path(), &format!("shrink s.toml:{seed} -o min.json --budget 60"));
    call(folder.path(), "replay min.json").code(1).stdout("settings: batch = 10, size = 1");
}

fn mistakes_are_named() {
    let adapter = "run = 'true'\n[[client]]\nname = 'c'\nadapter = 'true'\n[workload]\nsupports = ['scan']\n";
    for (rest, expected) in [
        ("run = ['true', '{setting a}']\n[settings]", "s.toml:3: the setting `a` needs a list"),
        ("run = ['true', '{setting siez}']\n[settings]\nsize = [1]", "did you mean `size`?"),
        ("run = 'true'\n[settings]\na = [1]", "s.toml:5: nothing uses {setting a}"),
        ("run = 'true'\n[settings]\na = []", "a setting is a list"),
        ("run = ['{setting a}']\n[settings]\na = ['true']", "can only be in an argument"),
        ("run = 'true'\ncount = '{setting a}'\n[settings]\na = [1, 0]", "s.toml:6: `count` must be from 1"),
        ("run = 'true'\nstate = 'true'", "it needs `count`"),
        (&format!("{adapter}[check]\nmodel = 'set'"), "needs model = \"kv\""),
        (
            &format!("{adapter}[check]\nmodel = 'kv'\nlevel = 'causal'"),
            "only checked at the level linearizable",
        ),
        (&format!("{adapter}operations.scan = 1\n[check]\nmodel = 'kv'"), "`scan` is a generated operation"),
    ] {
        run(&format!("[[node]]\nname = 'db'\n{rest}"), "").map(|ran| ran.code(64).stderr(expected));
    }
}
