//! Results name the program's own error first, and no failure escapes.

use std::fs;

use crate::Test;
use crate::executables::{run, story};
use crate::shell::{call, command, finish};

pub(crate) const TESTS: &[Test] = &[
    ("telling_errors::native_frames_do_not_displace_the_error", native_frames_do_not_displace_the_error),
    ("telling_errors::a_final_read_names_its_error", a_final_read_names_its_error),
    ("telling_errors::a_rare_error_precedes_timeouts", a_rare_error_precedes_timeouts),
    ("telling_errors::a_missing_program_needs_readable", a_missing_program_needs_readable),
    ("telling_errors::a_restart_hides_no_defect", a_restart_hides_no_defect),
    ("telling_errors::logs_show_faults_and_phases", logs_show_faults_and_phases),
    ("telling_errors::the_rehearsal_shows_a_late_crash", the_rehearsal_shows_a_late_crash),
];

const FUZZ: &str = "fuzz s.toml --from 1 --seeds 1";
const NODE: &str = "[[node]]\nname = 'db'\nrun = 'sh c.sh'\nready = 'up'\n";
const ADAPTER: &str =
    "[[client]]\nname = 'c'\nadapter = 'sh c.sh'\n[workload]\nsteady = true\n[check]\nmodel = 'set'";

/// Answers the operation in `$op` as a set does.
const SET: &str = r#"case $op in
    *add*) value=${op##*:}; all="$all${all:+,}${value%\}}"; echo '{}';;
    *) echo "{\"output\": [$all]}";;
esac"#;

fn native_frames_do_not_displace_the_error() {
    let script = "exec >&2; echo the log is torn; for n in $(seq 30); do echo \"/db.so(+0x$n) [0x7f$n]\"; done; exit 1";
    let Some(folder) = story(NODE, script) else { return };
    call(folder.path(), FUZZ).code(1).stdout("| the log is torn").stdout("exit code 1: the log is torn");
}

fn a_final_read_names_its_error() {
    let script = format!(
        "while read -r op; do case $op in *final*) echo '{{\"error\": \"a block is torn\"}}';; *) {SET};; esac; done"
    );
    let Some(folder) = story(&format!("deadline = '5s'\n{ADAPTER}"), &script) else { return };
    call(folder.path(), FUZZ).code(2).stdout("every client finishes: read keeps failing: a block is torn");
}

fn a_rare_error_precedes_timeouts() {
    let script = format!(
        "while read -r op; do echo >>calls; case $(wc -l <calls) in 1|2|3) read -r never;; \
         4) echo '{{\"error\": \"no free list\"}}';; *) {SET};; esac; done"
    );
    let toml = ADAPTER.replace("[workload]", "op-timeout = '200ms'\n[workload]");
    let Some(folder) = story(&toml, &script) else { return };
    let ran = call(folder.path(), FUZZ).code(0);
    let lines = Vec::from_iter(ran.out.lines().filter(|line| line.contains(" × ")));
    assert!(lines[0].ends_with("1 × \"no free list\" (1 while no fault was active)"), "{}", ran.out);
    assert!(lines[1].ends_with("3 × no answer in time"), "{}", ran.out);
}

fn a_missing_program_needs_readable() {
    let Some(folder) = story(NODE, "exec my-db") else { return };
    let programs = tempfile::tempdir().unwrap();
    fs::write(programs.path().join("my-db"), "").unwrap();
    let path = format!("{}:/usr/bin:/bin", programs.path().display());
    finish(command(folder.path(), "rehearse s.toml").env("PATH", &path))
        .stdout("`readable = [\"$PATH/my-db\"]`");
    // The lookup adds nothing but the warning.
    let [with, without] = [path.as_str(), "/usr/bin:/bin"].map(|path| {
        let ran = finish(command(folder.path(), "run s.toml --seed 1 --json").env("PATH", path));
        let result: serde_json::Value = serde_json::from_str(&ran.out).unwrap();
        [result["digest"].clone(), result["verdict"].clone()]
    });
    assert!(with == without && !with[0].is_null(), "{with:?} {without:?}");
}

fn a_restart_hides_no_defect() {
    let client = "[[client]]\nname = 'c'\nrun = 'sleep 5'\n";
    let abort = "kill -ABRT $$";
    let assertion = "echo AssertionError: lost >&2; exit 1";
    let own_assertion = "echo fatal: assertion failed: lost >&2; exit 1";
    for (defect, code) in [(abort, 1), (assertion, 1), (own_assertion, 1), ("echo no leader >&2; exit 1", 0)]
    {
        let by_script = format!("echo up; sh -c '{defect}'; exec sleep 999");
        let by_policy = format!("echo up; test -e ran && exec sleep 999; : >ran; {defect}");
        for (keys, script) in [("", by_script), ("restart = '100ms'\n", by_policy)] {
            let toml = format!("{NODE}{keys}{client}");
            run(&toml, &script).map(|ran| ran.code(code));
        }
    }
}

fn logs_show_faults_and_phases() {
    let faults = "[faults]\nsequence = [{ at = '1s', kind = 'crashes', nodes = ['db'], for = '1s' }]";
    let Some(ran) = run(&format!("{NODE}{faults}"), "echo up; exec sleep 999") else { return };
    let mut rest = ran.err.as_str();
    for line in
        ["db: up", "--- the storm begins", "--- fault: crash: db", "--- end of fault: crash: db", "db: up"]
    {
        rest = rest.split_once(line).unwrap_or_else(|| panic!("no {line:?} in:\n{}", ran.err)).1;
    }
}

/// The server aborts at the third request with a large value. The rehearsal's main run sends fewer, so the crash
/// happens in its separate run for large requests, and must still be reported.
fn the_rehearsal_shows_a_late_crash() {
    let script = r#"[ $# = 0 ] && echo up && until [ -e full ]; do sleep 1; done && kill -ABRT $$
    while read -r op; do
        key=${op#*\"key\":}; key=${key%%[,\}]*}; value=null; [ -e "$key" ] && read -r value <"$key"
        if [ ${#op} -gt 16000 ]; then [ $((large += 1)) = 3 ] && : >full && sleep 2; echo '{"error": "too large"}'
        elif [ "${op#*put}" = "$op" ]; then echo "{\"output\": $value}"
        else value=${op#*\"value\":}; echo "${value%\}}" >"$key"; echo '{}'; fi
    done"#;
    let client = "[[client]]\nname = 'c'\non = 'db'\nadapter = 'sh c.sh adapt'
        [workload]\nsupports = ['large-values']\n[faults]\nstorm = '1s'\n[check]\nmodel = 'kv'";
    let Some(folder) = story(&format!("{NODE}{client}"), script) else { return };
    call(folder.path(), "rehearse s.toml").stdout("large requests → db ended by itself with signal 6");
    call(folder.path(), FUZZ).code(1).stdout("in its rehearsal: db ended with signal 6");
}
