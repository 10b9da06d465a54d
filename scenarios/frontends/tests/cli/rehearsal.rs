//! Tests the rehearsal, the comparison of a seed with it, and the quoted errors.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use crate::Test;
use crate::executables::story;
use crate::shell::{Finished, RemarkKind, call, command, finish};

pub(crate) const TESTS: &[Test] = &[
    ("rehearsal::each_step_is_shown", each_step_is_shown),
    ("rehearsal::what_works_without_faults_must_work_again", what_works_without_faults_must_work_again),
    ("rehearsal::a_recovery_within_the_deadline_counts", a_recovery_within_the_deadline_counts),
    ("rehearsal::an_action_need_not_be_repeatable", an_action_need_not_be_repeatable),
    ("rehearsal::an_action_may_need_what_another_undoes", an_action_may_need_what_another_undoes),
    ("rehearsal::a_harmful_action_does_not_hide_a_broken_one", a_harmful_action_does_not_hide_a_broken_one),
    ("rehearsal::an_error_with_exit_code_0_is_noticed", an_error_with_exit_code_0_is_noticed),
    ("rehearsal::a_state_may_change_late", a_state_may_change_late),
    ("rehearsal::an_operation_may_use_something_up", an_operation_may_use_something_up),
    ("rehearsal::a_test_that_cannot_work_stops_early", a_test_that_cannot_work_stops_early),
    ("rehearsal::a_state_must_depend_on_the_data", a_state_must_depend_on_the_data),
    ("rehearsal::a_command_may_be_safe_only_in_its_sequence", a_command_may_be_safe_only_in_its_sequence),
    ("rehearsal::an_action_moves_on_and_is_heard", an_action_moves_on_and_is_heard),
    ("rehearsal::commands_get_their_words_files_and_path", commands_get_their_words_files_and_path),
];

const STORY: &str = "deadline = '20s'
[[node]]
name = 'db'
run = 'sh c.sh serve'
ready = 'serving'
commands.compact = 'sh c.sh compact'
env.BROKEN = 'none'
[[client]]
name = 'c'
on = 'db'
adapter = 'sh c.sh adapt'
env.BROKEN = 'none'
[workload]
operations = { list = 20 }
[faults]
kinds = ['crashes', 'commands']
after = '2s'
storm = '5s'
[check]
model = 'kv'
";

const FUZZ: &str = "fuzz s.toml --from 1 --seeds 6 -j1";

fn execute(toml: &str, line: &str) -> Option<Finished> {
    story(toml, include_str!("rehearsal.sh")).map(|folder| call(folder.path(), line))
}

fn each_step_is_shown() {
    let Some(ran) = execute(&STORY.replace("'crashes'", "'restarts'"), "rehearse s.toml") else { return };
    ran.code(0)
        .stdout(r#"c: {"op":"list"} → {}"#)
        .stdout("action compact on db, again → compacted")
        .stdout("db restarts gracefully → ready")
        .stdout("bin/sleep")
        .stdout("of CPU time")
        .stdout("result: ok. Each step works");
}

fn what_works_without_faults_must_work_again() {
    let Some(ran) = execute(&format!("{STORY}strict = true"), FUZZ) else { return };
    ran.code(0);
    for (name, error) in [("list", "no index"), ("compact", "the lock file exists")] {
        let toml = STORY.replace("none", name);
        execute(&toml, FUZZ).unwrap().code(3).stdout(&format!("`{name}` works without faults")).stdout(error);
        execute(&format!("{toml}partial-outages = 'warn'"), FUZZ).unwrap().code(0).stdout(error);
    }
}

/// Lists fail for 90 s after a restart. This correct test has passed with earlier releases.
fn a_recovery_within_the_deadline_counts() {
    let toml = STORY.replace("none", "slowly").replace(", 'commands'", "").replace("commands.compact", "# ");
    let Some(ran) = execute(&toml.replace("deadline = '20s'", ""), "run s.toml --seed 1") else { return };
    ran.code(0);
    execute(&toml, "run s.toml --seed 1").unwrap().code(3).stdout("no index");
}

fn an_action_need_not_be_repeatable() {
    for command in ["sleep 0.1; mkdir once", "sleep 0.1; rm restarted"] {
        let toml =
            STORY.replace("'sh c.sh compact'", &format!("['sh', '-c', '{command}']")) + "strict = true";
        execute(&toml, FUZZ).map(|ran| ran.code(0).stdout("errors of action compact"));
    }
}

fn an_action_may_need_what_another_undoes() {
    let actions = "commands = { backup = 'touch copy', check = 'cat copy', prune = 'rm -f copy' }";
    let toml = STORY.replace("commands.compact = 'sh c.sh compact'", actions);
    execute(&toml, "fuzz s.toml --from 1 --seeds 12 -j1").map(|ran| ran.code(0));
}

fn a_harmful_action_does_not_hide_a_broken_one() {
    let toml =
        STORY.replace("none", "compact").replace("ready =", "commands.reindex = 'sh c.sh reindex'\nready =");
    execute(&(toml + "strict = true"), FUZZ).map(|ran| ran.code(3).stdout("`compact` works without faults"));
}

fn an_error_with_exit_code_0_is_noticed() {
    let toml = STORY.replace("'sh c.sh compact'", "['sh', '-c', 'echo ERR unknown command; echo try HELP']");
    let Some(ran) = execute(&format!("{toml}strict = false"), FUZZ) else { return };
    ran.remark(RemarkKind::ActionPrintsError).stdout("exits with 0, but prints: ERR unknown command");
    execute(&toml, FUZZ).unwrap().code(3).stdout("despite exit code 0: ERR unknown command");
}

fn a_state_may_change_late() {
    let replicas = "[[node]]\nname = 'replica'\ncount = 2\nstate = 'cat data'\n\
                    run = ['sh', '-c', 'echo old >data; sleep 25; echo new >data; sleep 9999']";
    execute(&format!("{STORY}strict = true\n{replicas}"), "rehearse s.toml")
        .map(|ran| ran.code(0).stdout("after writes → new"));
}

fn an_operation_may_use_something_up() {
    let toml = STORY.replace("list = 20", "lease = 40").replace("'5s'", "'15s'") + "strict = true";
    execute(&toml, FUZZ).map(|ran| ran.remark(RemarkKind::FailsWithoutFaultsToo).stdout("none left"));
}

fn a_test_that_cannot_work_stops_early() {
    let toml = STORY.replace("env.BROKEN = 'none'", "env.ACK = 'stored'");
    let Some(ran) = execute(&toml, "fuzz s.toml --from 1 --seeds 100000 -j1") else { return };
    ran.code(3).stdout("the test cannot work").stdout("only: stored").stdout("rehearse s.toml");
    execute(&toml, "rehearse s.toml").unwrap().code(3).stdout("only: stored");
}

fn a_state_must_depend_on_the_data() {
    let with = |keys: &str, check: &str| {
        let toml = STORY
            .replace("ready =", &format!("count = 2\n{keys}\nready ="))
            .replace("on = 'db'", "on = 'db1'");
        execute(&(toml + check), FUZZ)
    };
    let Some(ran) = with("state = 'echo ERR unknown command'", "") else { return };
    ran.code(3).stdout("ERR unknown command");
    with(r#"state = ['echo', '{"error":"","members":2}']"#, "strict = false").unwrap().code(0);
    with("state = 'echo two members'", "strict = false").unwrap().code(0).stdout("`static-state = true`");
    with("state = 'echo two members'", "").unwrap().code(3).stdout("before and after writes");
    with("state = 'echo two members'\nstatic-state = true", "").unwrap().code(0);
}

fn a_command_may_be_safe_only_in_its_sequence() {
    let toml = "[[node]]\nname = 'db'\ncount = 2\nrun = 'sh c.sh serve'\ncommands.promote = 'echo promoted'\n\
                [[invariant]]\nname = 'one primary'\nline = 'promoted'\none = 'node'\n\
                [faults]\nsequence = [{ at = '1s', kind = 'commands', nodes = 'db1' }]\n[check]\nstrict = true";
    execute(toml, FUZZ).map(|ran| ran.code(0).stdout("in its rehearsal"));
}

fn an_action_moves_on_and_is_heard() {
    let toml = "[[node]]\nname = 'db'\ncount = 2\nrun = 'sh c.sh serve'\ntry-others = 'verify'\n\
                commands.verify = ['sh', '-c', 'test {index} = 2 && echo corrupt']\n\
                [[invariant]]\nname = 'intact'\nline = 'corrupt'\nnever = true\n\
                [faults]\nsequence = [{ at = '1s', kind = 'commands', nodes = 'db1' }]";
    execute(toml, "run s.toml --seed 1").map(|ran| ran.code(1).stdout("intact"));
}

fn commands_get_their_words_files_and_path() {
    let toml = "[settings]\nfile = ['a b.conf']\n[[node]]\nname = 'db'\nrun = 'tool 999'\nfiles = ['data']\n\
                commands.show = 'sh c.sh {address of {name}} {setting file}'\n[faults]\nkinds = ['commands']";
    let script =
        r#"echo $1 $(cat "$2") $(stat -c %a data/empty) $(command -v tool >/dev/null && echo found)"#;
    let Some(folder) = story(toml, script) else { return };
    let (folder, programs) = (folder.path(), tempfile::tempdir().unwrap());
    fs::copy("/bin/sleep", programs.path().join("tool")).unwrap();
    fs::write(folder.join("a b.conf"), "copied").unwrap();
    fs::create_dir_all(folder.join("data/empty")).unwrap();
    fs::set_permissions(folder.join("data/empty"), fs::Permissions::from_mode(0o700)).unwrap();
    let path = format!("{}:/usr/bin:/bin", programs.path().display());
    finish(command(folder, "rehearse s.toml").env("PATH", path)).code(0).stdout("10.0.0.2 copied 700 found");
}
