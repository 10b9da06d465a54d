//! Tests that story files detect lost writes at every consistency level, and accept the anomalies
//! that the level allows.

use crate::Test;
use crate::executables::{run, story};
use crate::shell::{Finished, RemarkKind, call};

pub(crate) const TESTS: &[Test] = &[
    ("read_back::every_key_is_read_in_the_end", every_key_is_read_in_the_end),
    ("read_back::a_replica_gets_time_to_catch_up", a_replica_gets_time_to_catch_up),
    (
        "read_back::a_refused_send_and_a_lagging_replica_are_two_failures",
        a_refused_send_and_a_lagging_replica_are_two_failures,
    ),
    ("read_back::lost_commits_fail_at_weak_levels", lost_commits_fail_at_weak_levels),
    ("read_back::only_a_certain_loss_fails", only_a_certain_loss_fails),
    ("read_back::a_bank_keeps_its_transfers", a_bank_keeps_its_transfers),
    ("read_back::unknown_outcomes_are_no_anomalies", unknown_outcomes_are_no_anomalies),
    ("read_back::a_drain_is_no_write", a_drain_is_no_write),
    ("read_back::allowed_anomalies_are_reported", allowed_anomalies_are_reported),
    ("read_back::default_options_change_no_report", default_options_change_no_report),
    ("read_back::replay_exports_the_history", replay_exports_the_history),
];

/// Runs a story, and expects that `check` finds a violation in its exported history exactly if the run does.
fn run_and_export(toml: &str, script: &str) -> Option<Finished> {
    let folder = story(toml, script)?;
    let ran = call(folder.path(), "run s.toml --seed 1 --history h");
    let options = toml
        .split_once("[check]\n")
        .unwrap()
        .1
        .lines()
        .filter(|line| !line.starts_with("allow") && !line.ends_with("false"));
    let options =
        String::from_iter(options.map(|line| format!(" --{}", line.replace(['=', '\'', '[', ']'], ""))));
    if let Some(code @ 0..=1) = ran.code {
        call(folder.path(), &format!("check h{options}")).code(code);
    }
    Some(ran)
}

fn replay_exports_the_history() {
    let client = "[[client]]\nname = 'c'\nrun = ['sh', 'c.sh']\n";
    let script = r#"echo '{"type":"ok","op":"get","output":1}'"#;
    let Some(folder) = story(&format!("{client}[check]\nmodel = 'kv'"), script) else { return };
    for line in ["replay s.toml:1 --history h", "replay s.toml:2 --history h", "check h --model kv"] {
        call(folder.path(), line).code(1).stdout("NOT LINEARIZABLE");
    }
    call(folder.path(), "run s.toml --history c.sh").code(64).stderr("is not replaced");
    let exported = std::fs::read_to_string(folder.path().join("h")).unwrap();
    std::fs::write(folder.path().join("cut"), exported.trim_end().rsplit_once('\n').unwrap().0).unwrap();
    call(folder.path(), "check cut --model kv").code(3).stdout("only 0 of its 1 operations");
    call(folder.path(), "check h cut --join --model kv").code(1).stdout("only checked without --join");
    let Some(folder) = story(client, "") else { return };
    call(folder.path(), "run s.toml --seed 1 --history h").code(64).stderr("no history to export");
}

/// Runs a story in which two adapters share a key/value store with one file per key. They run the
/// shell code `hook` before each operation.
fn map(level: &str, hook: &str) -> Option<Finished> {
    let toml = format!(
        "[[node]]\nname = 'db'\nrun = ['sleep', '999']\n\
         [[client]]\nname = 'c'\ncount = 2\non = 'db'\nadapter = ['sh', 'c.sh', '{{index}}']\n\
         [check]\nmodel = 'kv'\nlevel = '{level}'"
    );
    let script = r#"field() { rest=${line#*\"$1\":}; value=${rest%%[,\}]*}; }
        while read -r line; do
            field final; final=$value; field key; key=$value; HOOK
            case $line in
                *put*) field value; echo $value >>$key; echo {};;
                *) last=null; [ -e $key ] && while read -r one; do last=$one; done <$key; echo "{\"output\":$last}";;
            esac
        done"#;
    run_and_export(&toml, &script.replace("HOOK", hook))
}

/// Runs a story in which one client prints the completed operations `first`, and a client in the
/// final phase prints `last`. `check` is the body of the `[check]` table.
fn printed(check: &str, first: &[&str], last: &[&str]) -> Option<Finished> {
    let toml = format!(
        "[[client]]\nname = 'c'\nrun = ['sh', 'c.sh', 'first']\n\
         [[client]]\nname = 'audit'\nphase = 'final'\nrun = ['sh', 'c.sh', 'last']\n[check]\n{check}"
    );
    let [first, last] = [first, last].map(|lines| {
        lines.iter().map(|line| format!("echo '{{\"type\":\"ok\",{line}}}'\n")).collect::<String>()
    });
    run_and_export(&toml, &format!("first() {{\n{first}}}\nlast() {{\n{last}}}\n$1"))
}

fn every_key_is_read_in_the_end() {
    map("linearizable", "").map(|ran| ran.code(0).stdout("checked: the history (kv, linearizable)"));
    map("linearizable", "key=0").map(|ran| ran.code(1));
    // Lose key 3 in the final reads. It gets the first write of the run and is not used again.
    let loses_oldest = "[ $final$key = true3 ] && key=none";
    map("linearizable", loses_oldest).map(|ran| ran.code(1).stdout("NOT LINEARIZABLE"));
    map("monotonic-reads", loses_oldest).map(|ran| ran.code(1).stdout("acknowledged writes are lost"));
}

fn a_replica_gets_time_to_catch_up() {
    let lags = |reads| format!("[ $1$key$final = 23true ] && [ $((reads += 1)) -le {reads} ] && key=none");
    map("writes-follow-reads", &lags(5)).map(|ran| ran.code(0));
    map("writes-follow-reads", &lags(999))
        .map(|ran| ran.code(1).stdout("diverged: c2's final read of key 3"));
}

/// The second client never gets a message, and the first gets one whose send was refused.
fn a_refused_send_and_a_lagging_replica_are_two_failures() {
    let toml = "[[node]]\nname = 'db'\nrun = ['sleep', '999']\n\
                [[client]]\nname = 'c'\ncount = 2\non = 'db'\nadapter = ['sh', 'c.sh', '{index}']\n\
                [check]\nworkload = 'kafka'";
    let script = r#"field() { rest=${line#*\"$1\":}; value=${rest%%[,\}]*}; }
        while read -r line; do
            field key; key=$value; : >>$key; next=0; found=
            case $1$line in
                2*poll*) echo '{"output":[]}';;
                2*) echo '{"type":"fail"}';;
                *send*) while read -r one; do next=$((next + 1)); done <$key
                    field value; echo $value >>$key
                    [ $next = 0 ] && echo '{"type":"fail"}' || echo "{\"output\":$next}";;
                *) field offset
                    while read -r one; do [ $next -ge $value ] && found="$found,[$next,$one]"; next=$((next + 1)); done <$key
                    echo "{\"output\":[${found#,}]}";;
            esac
        done"#;
    let Some(folder) = story(toml, script) else { return };
    let fuzz = "fuzz s.toml --from 1 --seeds 1";
    call(folder.path(), fuzz).code(1).stdout("aborted-read").stdout("diverged");
}

fn lost_commits_fail_at_weak_levels() {
    let appends = [r#""txn":[["append",0,1]]"#, r#""txn":[["append",0,2]]"#];
    let [all, part] = [r#""txn":[["r",0,[1,2]]]"#, r#""txn":[["r",0,[1]]]"#];
    for level in ["read-uncommitted", "read-committed", "snapshot-isolation", "strong-session-serializable"] {
        let check = format!("model = 'list-append'\nlevel = '{level}'");
        printed(&check, &appends, &[part, all]).map(|ran| ran.code(0));
        printed(&check, &appends, &[part]).map(|ran| ran.code(1).stdout("lost: audit's final read of key 0"));
        printed(&(check + "\nallow = ['lost']"), &appends, &[part])
            .map(|ran| ran.code(0).stdout("anomaly `lost`"));
    }
}

fn only_a_certain_loss_fails() {
    let [one, two] = [r#""txn":[["w",0,1]]"#, r#""txn":[["w",0,2]]"#];
    let [update, reads_one] = [r#""txn":[["r",0,1],["w",0,2]]"#, r#""txn":[["r",0,1]]"#];
    let [put, missing] = [r#""op":"put","value":1"#, r#""op":"get","output":null"#];
    let [add, empty] = [r#""op":"add","value":1"#, r#""op":"read","output":[]"#];
    let cases: [(&str, &str, &[&str], &str, i32); 10] = [
        ("rw-register", "read-committed", &[one, two], reads_one, 0),
        ("rw-register", "read-committed", &[one, update], reads_one, 1),
        ("rw-register", "serializable", &[one, two], reads_one, 1),
        ("kv", "sequential", &[put], missing, 1),
        ("kv", "sequential", &[put, r#""op":"delete""#], missing, 0),
        ("kv", "sequential", &[put, r#""op":"append","value":2"#], r#""op":"get","output":"12""#, 0),
        ("set", "sequential", &[add], empty, 1),
        ("set", "sequential", &[add, r#""op":"remove","value":1"#], empty, 0),
        ("counter", "sequential", &[add, add], r#""op":"read","output":1"#, 1),
        ("counter", "sequential", &[add, add], r#""op":"read","output":2"#, 0),
    ];
    for (model, level, writes, read, code) in cases {
        printed(&format!("model = '{model}'\nlevel = '{level}'"), writes, &[read]).map(|ran| ran.code(code));
    }
}

fn a_bank_keeps_its_transfers() {
    let [before, after] = [r#""op":"read","output":[5,5]"#, r#""op":"read","output":[3,7]"#];
    for (answer, last, code, text) in [
        (r#","ok":true"#, after, 0, "ok after"),
        (r#","ok":true"#, before, 1, "acknowledged writes are lost"),
        ("", after, 0, "ok after"),
        ("", before, 0, "ok after"),
        (r#","ok":false"#, before, 3, "no write was acknowledged"),
    ] {
        let transfer = format!(r#""op":"transfer","from":0,"to":1,"amount":2{answer}"#);
        printed("workload = 'bank'\ntotal = 10", &[before, &transfer], &[last])
            .map(|ran| ran.code(code).stdout(text));
    }
}

fn unknown_outcomes_are_no_anomalies() {
    let script = r#"while read -r line; do value=${line#*value\":}; value=${value%%[,\}]*}; case $failed$line in
        {*final*) failed=yes; echo '{"error":"timeout"}';;
        *enqueue*) all=$all,$value; echo {};;
        *drain*) echo "{\"output\":[${all#,}]}";;
        *) echo "{\"output\":$value}";;
    esac done"#;
    for (check, code) in [("'total-queue'", 0), ("'echo'", 0), ("'echo'\nforbid = ['unanswered']", 1)] {
        let toml = format!("[[client]]\nname = 'c'\nadapter = ['sh', 'c.sh']\n[check]\nworkload = {check}");
        run(&toml, script).map(|ran| ran.code(code));
    }
}

fn a_drain_is_no_write() {
    printed(
        "workload = 'total-queue'",
        &[r#""op":"enqueue","value":1,"type":"fail""#],
        &[r#""op":"drain","output":[]"#],
    )
    .map(|ran| ran.code(3).stdout("no write was acknowledged"));
}

fn allowed_anomalies_are_reported() {
    let invented = |check| printed(check, &[r#""op":"add","value":1"#], &[r#""op":"read","output":[1,9]"#]);
    let Some(ran) = invented("workload = 'set-full'") else { return };
    ran.code(1).stdout("Jepsen and Maelstrom accept this").stdout("allow = [\"unexpected\"]");
    invented("workload = 'set-full'\nallow = ['unexpected']").unwrap().remark(RemarkKind::AllowedAnomaly);
}

fn default_options_change_no_report() {
    let lines = [r#""op":"put","value":"a (line 1)""#, r#""op":"get","output":null"#];
    let [implicit, explicit] = ["", "level = 'linearizable'\nloose-types = false"].map(|more| {
        let ran = printed(&format!("model = 'kv'\n{more}"), &lines, &lines[1..])?;
        Some(ran.code(1).stdout("NOT LINEARIZABLE").stdout("a (line 1)").out)
    });
    assert_eq!(implicit, explicit);
}
