//! The assertions of programs, as the lines that the Antithesis SDKs write.

use std::fs;
use std::process::Command;

use serde_json::json;

use crate::Test;
use crate::executables::{run, story};
use crate::shell::{RemarkKind, call, finish};

pub(crate) const TESTS: &[Test] = &[
    ("assertions::details_may_be_any_json", details_may_be_any_json),
    ("assertions::stdio_is_heard_without_a_flush", stdio_is_heard_without_a_flush),
    ("assertions::the_library_of_the_sdks_is_replaced", the_library_of_the_sdks_is_replaced),
    ("assertions::each_kind_passes_and_fails", each_kind_passes_and_fails),
    ("assertions::parts_are_checked_together", parts_are_checked_together),
    ("assertions::a_power_loss_loses_none", a_power_loss_loses_none),
    ("assertions::all_ways_of_writing_are_heard", all_ways_of_writing_are_heard),
    ("assertions::the_story_waits_for_the_setup", the_story_waits_for_the_setup),
    ("assertions::a_line_that_a_signal_cuts_is_no_error", a_line_that_a_signal_cuts_is_no_error),
    ("assertions::exec_hears_them", exec_hears_them),
    (
        "assertions::the_report_shows_what_led_to_an_assertion_or_a_crash",
        the_report_shows_what_led_to_an_assertion_or_a_crash,
    ),
];

const CLIENT: &str = "[[client]]\nname = 'c'\nrun = ['sh', 'c.sh']\n";
const NODE: &str = "[[node]]\nname = 'n'\nrun = ['sh', 'c.sh']\n";

/// Returns a message; without a condition, an entry of a catalog.
fn message(kind: &str, condition: Option<bool>) -> String {
    let assert_type = ["always", "sometimes"].into_iter().find(|it| kind.to_lowercase().starts_with(it));
    let fields = json!({
        "assert_type": assert_type.unwrap_or("reachability"), "must_hit": !kind.ends_with("Unreachable"),
        "message": "it is so", "hit": condition.is_some(), "condition": condition == Some(true),
        "details": { "n": 7 }, "location": { "file": "a.go", "begin_line": 3, "function": "f" },
    });
    json!({ "antithesis_assert": fields }).to_string()
}

fn send(kind: &str, condition: Option<bool>) -> String {
    format!("echo '{}' >> $ANTITHESIS_OUTPUT_DIR/sdk.jsonl", message(kind, condition))
}

fn each_kind_passes_and_fails() {
    // The exit codes if it is not reached, true, and false.
    for (kind, codes) in [
        ("Always", [3, 0, 1]),
        ("AlwaysOrUnreachable", [0, 0, 1]),
        ("Sometimes", [3, 0, 3]),
        ("Reachable", [3, 0, 0]),
        ("Unreachable", [0, 1, 1]),
    ] {
        for (condition, code) in [None, Some(true), Some(false)].into_iter().zip(codes) {
            let Some(folder) = story(CLIENT, &send(kind, condition)) else { return };
            let text = ["result: ok", "it is so", "", "never seen in 2 runs: it is so"][code as usize];
            call(folder.path(), "fuzz s.toml --from 1 --seeds 2 --jobs 1").code(code).stdout(text);
        }
    }
}

fn parts_are_checked_together() {
    let [missed, seen] = [false, true].map(|condition| send("Sometimes", Some(condition)));
    let coin = format!("{missed}; [ $(od -An -N1 -tu1 /dev/urandom) -lt 128 ] || {seen}");
    for (script, code) in [(missed, 3), (coin, 0)] {
        let Some(folder) = story(CLIENT, &script) else { return };
        for part in 1..=2 {
            call(
                folder.path(),
                &format!("fuzz s.toml --from 1 --seeds 12 --shard {part}/2 --json {part}.json"),
            )
            .code(0);
        }
        call(folder.path(), "merge 1.json 2.json").code(code);
    }
}

fn a_power_loss_loses_none() {
    let toml = format!(
        "{NODE}[faults]\nsequence = [{{ at = '1s', kind = 'power-losses', nodes = ['n'], for = '1s' }}]"
    );
    let (before, after) = (send("Reachable", Some(true)), send("Unreachable", Some(false)));
    let Some(folder) = story(&toml, &format!("[ -e once ] && {after}; touch once; sync; {before}; sleep 99"))
    else {
        return;
    };
    let result = call(folder.path(), "run s.toml --seed 1 --json").code(1).stdout("was reached on n");
    assert_eq!(serde_json::from_str::<serde_json::Value>(&result.out).unwrap()["seen"]["it is so"], 1);
}

fn all_ways_of_writing_are_heard() {
    let (line, file) = (message("Always", Some(false)), "$ANTITHESIS_SDK_LOCAL_OUTPUT");
    let (start, end) = line.split_at(30);
    for script in [
        format!("truncate -s 0 {file} && sync {file} && printf '{line}' > {file}"),
        format!("{{ printf '{start}'; echo other >> {file}; printf '{end}\\r\\n'; }} > {file}"),
        format!("echo '{}' > {file}", line.replace(":7", ":7,\"x\":-Infinity")),
        // It seeks to the end, as Python's SDK does.
        format!(
            "perl -e 'open F, q(>>), shift; sysseek F, 0, 2 and flock F, 2 and print F shift' {file} '{line}'"
        ),
        format!("echo '{line}' > f; cat f >> {file}"),
        format!("echo '{line}'"),
    ] {
        let Some(ran) = run(CLIENT, &script) else { return };
        ran.code(1).stdout("\"it is so\" is false on c, at a.go:3, in f").stdout("details: {\"n\":7");
    }
    run(CLIENT, &format!("echo '{start}' > {file}")).unwrap().code(70).stdout("one valid line of JSON");
}

fn the_story_waits_for_the_setup() {
    let done = r#"echo '{"antithesis_setup":{"status":"complete"}}' > $ANTITHESIS_SDK_LOCAL_OUTPUT"#;
    let toml = format!("{NODE}[[client]]\nname = 'c'\non = 'n'\nrun = ['test', '-e', 'done']");
    let Some(ran) = run(&toml, &format!("sleep 50; touch done; {done}; sleep 999")) else { return };
    ran.code(0);
    let never = format!("touch done; sleep 999; {done}");
    let declared = toml.replace("[[client]]", "ready = 'antithesis_setup'\n[[client]]");
    run(&declared, &never).unwrap().code(2).stdout("n has not sent `antithesis_setup`");
    // Without `ready`, a script that mentions `antithesis_setup` but never sends it still passes.
    // If the mention is in a comment, the run does not even wait for the message.
    run(&toml, &never).unwrap().remark(RemarkKind::SetupNotAnnounced);
    run(NODE, &format!("# {done}\nsleep 999")).unwrap().code(0).stdout("ok after 20");
}

fn a_line_that_a_signal_cuts_is_no_error() {
    let toml =
        format!("{NODE}[faults]\nsequence = [{{ at = '1s', kind = 'restarts', nodes = ['n'], for = '1s' }}]");
    let start = &message("Always", Some(true))[..30];
    let Some(ran) = run(&toml, &format!("printf '{start}'; sleep 99")) else { return };
    ran.code(0);
    run(&toml, &format!("echo '{start}'; sleep 99")).unwrap().code(70);
}

fn exec_hears_them() {
    let Some(folder) = story("", &send("Always", Some(false))) else { return };
    call(folder.path(), "exec --from 1 --seeds 2 -- sh c.sh").code(1).stdout("at a.go:3");
}

fn details_may_be_any_json() {
    let deep = "[".repeat(200) + &"]".repeat(200);
    for details in [r#""a\udcff \\udcff""#, "1e999", &deep] {
        for (condition, code, expected) in [(true, 0, "ok after"), (false, 1, "\u{fffd}\u{1f600}")] {
            let line = message("Always", Some(condition))
                .replace('7', details)
                .replace("is so", r"\ud800\ud83d\ude00");
            let Some(folder) = story(CLIENT, &format!("printf '%s\\n' '{line}'")) else { return };
            call(folder.path(), "run s.toml --seed 1").code(code).stdout(expected);
        }
    }
}

/// The program imitates the Antithesis C++ SDK, which calls `fchmod` on its output file and never
/// flushes it.
fn stdio_is_heard_without_a_flush() {
    let source = format!(
        r#"#include <stdio.h>
        #include <stdlib.h>
        #include <sys/stat.h>
        int main(void) {{
            FILE *out = fopen(getenv("ANTITHESIS_SDK_LOCAL_OUTPUT"), "w");
            if (fchmod(fileno(out), 0644) == 0) fprintf(out, "%s\n", {:?});
            _Exit(0);
        }}"#,
        message("Always", Some(false))
    );
    let Some(folder) = crate::flaky::compiled(&source) else { return };
    call(folder.path(), "exec --seed 1 -- ./a.out").code(1).stderr("it is so");
}

/// The shipped library discards all messages. A program may load it or be linked against it, and may have no free fd.
/// It keeps all its other symbols, whichever hash table it has.
fn the_library_of_the_sdks_is_replaced() {
    let source = format!(
        r#"#include <dlfcn.h>
        #include <string.h>
        #include <sys/resource.h>
        unsigned long fuzz_get_random(void);
        void __sanitizer_cov_pcs_init(void);
        extern int variable;
        int *of_a_later_version(void);
        int main(int count, char **arguments) {{
            __sanitizer_cov_pcs_init();
            if (*of_a_later_version() != 7 || of_a_later_version() != &variable) return 0;
            void *library = count > 1 ? dlopen(arguments[1], RTLD_NOW) : dlopen(0, RTLD_NOW);
            void (*send)(const char *, size_t) = dlsym(library, "fuzz_json_data");
            if (fuzz_get_random() == fuzz_get_random()) return 0;
            if (count > 2) setrlimit(RLIMIT_NOFILE, &(struct rlimit){{3, 3}});
            const char *message = {:?};
            send(message, strlen(message));
        }}"#,
        message("Always", Some(false))
    );
    let stub = "void __sanitizer_cov_pcs_init(void) {} void fuzz_json_data(void) {} unsigned long fuzz_get_random(void) { return 4; }
        int variable = 7; int *of_a_later_version(void) { return &variable; }";
    let Some(folder) = story("", "") else { return };
    let folder = folder.path();
    fs::write(folder.join("main.c"), source).unwrap();
    fs::write(folder.join("stub.c"), stub).unwrap();
    for arguments in
        ["-shared -fPIC -o libvoidstar.so stub.c", "main.c -L. -lvoidstar -ldl -Wl,-rpath,$ORIGIN"]
    {
        finish(Command::new("cc").args(arguments.split(' ')).current_dir(folder)).code(0);
    }
    let files = "files.'/usr/lib/libvoidstar.so' = 'libvoidstar.so'";
    for (table, arguments) in
        [("node", "/usr/lib/libvoidstar.so"), ("client", "/usr/lib/libvoidstar.so full")]
    {
        let toml = format!("[[{table}]]\nname = 'a'\nrun = './a.out {arguments}'\n{files}");
        fs::write(folder.join("s.toml"), toml).unwrap();
        call(folder, "run s.toml --seed 1").code(1).stdout("\"it is so\" is false on a");
    }
    call(folder, "exec --seed 1 -- ./a.out").code(1).stderr("it is so");
    let older = "-shared -fPIC -Wl,--hash-style=sysv -o libvoidstar.so stub.c";
    finish(Command::new("cc").args(older.split(' ')).current_dir(folder)).code(0);
    call(folder, "exec --seed 1 -- ./a.out").code(1).stderr("it is so");
}

fn the_report_shows_what_led_to_an_assertion_or_a_crash() {
    let pause = |n| format!("{{ at = '{n}00ms', kind = 'pauses', nodes = ['n1'], for = '{n}ms' }},");
    let pauses = String::from_iter((1..=9).map(pause));
    for how in ["stderr", "file", "crash"] {
        let toml = format!(
            "[[node]]\nname = 'n'\ncount = 2\nrun = ['./server', '{how}']\n[faults]\n\
         sequence = [{pauses} {{ at = '1100ms', kind = 'power-losses', nodes = ['n2'], for = '1s' }}]"
        );
        let Some(folder) = story(&toml, include_str!("unsynced.c")) else { return };
        finish(Command::new("cc").args(["-g", "-o", "server", "-xc", "c.sh"]).current_dir(&folder)).code(0);
        let mut runs = (1..40).map(|seed| call(folder.path(), &format!("run s.toml --seed {seed}")));
        let ran = runs
            .find(|ran| ran.code == Some(1))
            .unwrap()
            .stdout("n1] is paused for 9 ms")
            .stdout("n1] logs: saved the state")
            .stdout("write next \"value\"; rename next to state")
            .stdout("n2] power loss: state ")
            .stdout("n2] fails in verify (c.sh:1")
            .stdout("from main (c.sh:21)")
            .stdout(" --node n2 --at 2.");
        for unwanted in ["antithesis", "paused for 1 ms", "power loss: unread"] {
            assert!(!ran.out.contains(unwanted), "{unwanted}: {}", ran.out);
        }
    }
}
