//! The reports of real sanitizers.

use std::fs;
use std::process::Command;

use serde_json::Value;
use tempfile::TempDir;

use crate::Test;
use crate::executables::story;
use crate::shell::{Finished, call, finish};

pub(crate) const TESTS: &[Test] = &[
    (
        "sanitizers::a_race_fails_unless_it_is_suppressed_or_known",
        a_race_fails_unless_it_is_suppressed_or_known,
    ),
    (
        "sanitizers::a_crash_fails_under_a_supervisor_and_behind_a_wrapper",
        a_crash_fails_under_a_supervisor_and_behind_a_wrapper,
    ),
    (
        "sanitizers::equal_statements_of_two_functions_are_two_failures",
        equal_statements_of_two_functions_are_two_failures,
    ),
    ("sanitizers::a_report_may_follow_an_unfinished_line", a_report_may_follow_an_unfinished_line),
    ("sanitizers::a_place_may_have_any_path_and_no_column", a_place_may_have_any_path_and_no_column),
    ("sanitizers::a_quotation_is_no_report", a_quotation_is_no_report),
    ("sanitizers::a_race_of_go_fails", a_race_of_go_fails),
];

const FUZZ: &str = "fuzz s.toml --from 1 --seeds 2 --jobs 1";

fn server(sanitizer: &str) -> Option<TempDir> {
    let folder = story("", "")?;
    fs::write(folder.path().join("server.c"), include_str!("sanitizers.c")).unwrap();
    let flags = ["-g", &format!("-fsanitize={sanitizer}"), "-pthread", "-o", "server", "server.c"];
    finish(Command::new("cc").args(flags).current_dir(&folder)).code(0);
    Some(folder)
}

/// Runs a command on a story whose node has these keys.
fn with_node(folder: &TempDir, keys: &str, line: &str) -> Finished {
    let toml =
        format!("[[client]]\nname = 'c'\nrun = 'sleep 3'\n[[node]]\nname = 'db'\nready = 'serving'\n{keys}");
    fs::write(folder.path().join("s.toml"), crate::executables::with_named_faults(&toml)).unwrap();
    call(folder.path(), line)
}

fn signatures(folder: &TempDir, keys: &str) -> Vec<String> {
    let result: Value =
        serde_json::from_str(&with_node(folder, keys, &format!("{FUZZ} --json")).out).unwrap();
    result["stories"][0]["failures"].as_object().unwrap().keys().cloned().collect()
}

fn a_race_fails_unless_it_is_suppressed_or_known() {
    let Some(folder) = server("thread") else { return };
    let racy = "run = './server race'";
    let ran = with_node(&folder, racy, &format!("{FUZZ} -v"))
        .code(1)
        .stdout("2 × db: ThreadSanitizer: data race in count");
    fs::write(folder.path().join("known"), ran.out.lines().find(|it| it.contains(" 2/2 s.toml")).unwrap())
        .unwrap();
    with_node(&folder, racy, &format!("{FUZZ} --known known")).code(0);
    fs::write(folder.path().join("list"), "race:count\n").unwrap();
    with_node(&folder, "run = './server race list'\nenv.TSAN_OPTIONS = 'suppressions=list'", FUZZ).code(0);
    let action = "run = './server'\ncommands.check = './server race exit'\n\
                  [faults]\nsequence = [{ at = '1s', kind = 'commands', nodes = ['db'] }]";
    assert_eq!(signatures(&folder, action), ["ThreadSanitizer: db < count: data race"]);
}

fn a_crash_fails_under_a_supervisor_and_behind_a_wrapper() {
    let Some(folder) = server("address") else { return };
    let late = "run = ['sh', '-c', 'echo serving; $0 null 2>log; cat log; sleep 999', './server']";
    for keys in ["run = './server null'\nrestart = '200ms'", late] {
        assert_eq!(signatures(&folder, keys), ["AddressSanitizer: db < look_up < main: SEGV"]);
    }
    assert_eq!(
        signatures(&folder, "run = './server null'"),
        ["exit 1: db: AddressSanitizer: SEGV ./server.c:# in look_up"]
    );
}

fn equal_statements_of_two_functions_are_two_failures() {
    let Some(folder) = server("undefined") else { return };
    with_node(&folder, "run = './server overflow'", FUZZ)
        .code(1)
        .stdout("signed integer overflow in pay")
        .stdout("signed integer overflow in tip");
}

fn a_report_may_follow_an_unfinished_line() {
    let Some(folder) = server("undefined") else { return };
    with_node(&folder, "run = './server quote overflow'\nenv.VALUE = 'request 7: paying...'", FUZZ)
        .code(1)
        .stdout("signed integer overflow in pay")
        .stdout("signed integer overflow in tip");
}

fn a_place_may_have_any_path_and_no_column() {
    let Some(folder) = story("", "") else { return };
    // gcc omits a column that is this large.
    let source = format!(
        "#include <stdio.h>\nvolatile int n = 2147483647;\nint main() {{\n\
         #line 7 \"my code/v=1/a.c\"\n n += 1;\n\
         #line 7 \"b.c\"\n{} n -= 1;\n\
         #line 7 \"c.c\"\n fputs(\"adding\", stderr);\n n += 1;\n}}",
        " ".repeat(5000)
    );
    fs::write(folder.path().join("main.c"), source).unwrap();
    finish(Command::new("cc").args(["-fsanitize=undefined", "main.c"]).current_dir(&folder)).code(0);
    let ran = call(folder.path(), "exec --from 1 --seeds 1 --shrink-time 0 -- ./a.out").code(1);
    ran.stdout("overflow in a.c, column").stdout("overflow in b.c").stdout("overflow in c.c, column");
}

fn a_quotation_is_no_report() {
    let Some(folder) = server("undefined") else { return };
    let line = "a.c:3:5: runtime error: division by zero";
    let foreign = "==7==ERROR: AddressSanitizer: SEGV on 0x0\nSUMMARY: AddressSanitizer: SEGV a.c:3 in f";
    let keys = format!(
        "run = './server quote'\nenv.VALUE = '''stored {line}\n{foreign}\n'''\n\
         [[client]]\nname = 'reader'\nrun = ['sh', '-c', 'echo {line} >&2']"
    );
    with_node(&folder, &keys, "run s.toml --seed 1 --logs")
        .code(0)
        .stderr("db: SUMMARY")
        .stderr("reader: a.c");
    let values = "elsewhere.c:3:5: runtime error: division by zero\n\
                  stored server.c:12:5: runtime error: division by zero\n\
                  WARNING: DATA RACE\nRead at 0x10 by goroutine 7:\n";
    with_node(&folder, &format!("run = './server quote'\nenv.VALUE = '''{values}'''"), FUZZ).code(0);
}

fn a_race_of_go_fails() {
    let Some(folder) = story("", "") else { return };
    let source = "package main\nimport \"time\"\nvar total int\nfunc pay() { total++ }\n\
                  func main() { println(\"serving\"); go pay(); go pay(); time.Sleep(time.Hour) }";
    fs::write(folder.path().join("server.go"), source).unwrap();
    let Ok(built) = Command::new("go").args(["build", "-race", "server.go"]).current_dir(&folder).status()
    else {
        return println!("SKIPPED: go is not installed");
    };
    assert!(built.success());
    assert_eq!(signatures(&folder, "run = './server'"), ["Go's race detector: db < main.pay: data race"]);
}
