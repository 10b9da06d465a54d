//! Tests the commands and the changes of members of story files.

use crate::Test;
use crate::executables::{run, story};
use crate::shell::{RemarkKind, call};

pub(crate) const TESTS: &[Test] = &[
    ("actions::commands_are_awaited", commands_are_awaited),
    ("actions::a_command_explains_only_some_exits", a_command_explains_only_some_exits),
    ("actions::random_commands_take_turns_on_their_own_nodes", random_commands_take_turns_on_their_own_nodes),
    ("actions::a_half_done_command_is_completed", a_half_done_command_is_completed),
    ("actions::a_completed_command_must_keep_the_data", a_completed_command_must_keep_the_data),
    ("actions::only_a_command_that_has_begun_is_half_done", only_a_command_that_has_begun_is_half_done),
    (
        "actions::a_command_is_half_done_although_another_server_took_it",
        a_command_is_half_done_although_another_server_took_it,
    ),
    ("actions::a_member_is_replaced", a_member_is_replaced),
    ("actions::a_member_that_quits_has_not_converged", a_member_that_quits_has_not_converged),
    ("actions::a_change_must_finish", a_change_must_finish),
    ("actions::spares_are_no_copies_of_the_data", spares_are_no_copies_of_the_data),
    ("actions::mistakes_are_named", mistakes_are_named),
];

const NODES: &str = "deadline = '30s'\n[[node]]\nname = 'db'\ncount = 3\nready = 'serving'\n\
                     run = ['sh', 'c.sh', '{name}', '{each db}']\n";
const TRACEBACK: &str = r#"printf 'Traceback (most recent call last):\n  File "db.py", line 1, in run\nAssertionError\n' >&2 && exit 1"#;
const SERVER: &str = "echo serving; exec sleep 9999";

/// Returns a story in which `db1` gets one fault of this kind after a second.
fn once(kind: &str, keys: &str) -> String {
    format!("{NODES}{keys}\n[faults]\nsequence = [{{ at = '1s', kind = '{kind}', nodes = ['db1'] }}]")
}

fn commands_are_awaited() {
    let keys = "commands.move = ['sh', '-c', ': >open; sleep 20; rm open']\n\
                [[client]]\nname = 'audit'\nphase = 'final'\non = 'db1'\nrun = 'test ! -e open'";
    let Some(ran) = run(&once("commands", keys), SERVER) else { return };
    ran.code(0).stdout("action move: 1 ok, 0 failed, 0 unknown");
    let endless = |keys| once("commands", &format!("commands.move = 'sleep 999'\n{keys}"));
    run(&endless("[check]\nstrict = false"), SERVER).unwrap().code(0).stdout("`endless = [\"move\"]`");
    run(&endless("endless = 'move'"), SERVER).unwrap().code(0);
    run(&endless(""), SERVER).unwrap().code(2).stdout("`move` of db1 has not finished");
    let folder = story(&once("commands", "commands.move = 'false'"), SERVER).unwrap();
    call(folder.path(), "fuzz s.toml --from 1 --seeds 2").code(3).stdout("the action `move` never succeeded");
    let admin =
        "commands.move = 'true'\n[[node]]\nname = 'admin'\nrun = 'sleep 999'\ncommands.drain = 'true'";
    let toml = format!("{NODES}{admin}\n[faults]\nkinds = ['commands']\nexempt = 'admin'");
    run(&toml, SERVER).unwrap().remark(RemarkKind::ActionOfExemptNodes);
}

/// `move` creates a file and later removes it. `db1` crashes in between, so only its state lists that file until the
/// command is repeated.
fn a_half_done_command_is_completed() {
    let half_done = |last_step: &str, server: &str| {
        let toml = format!(
            "{NODES}state = ['sh', '-c', 'echo files; ls']
            commands.move = ['sh', '-c', ': >open; sleep 2; {last_step}']\n[faults]\nsequence = [
            {{ at = '1s', kind = 'commands', nodes = ['db1'] }}, {{ at = '2s', kind = 'crashes', nodes = ['db1'], for = '1s' }}]"
        );
        run(&toml, server)
    };
    let Some(ran) = half_done("rm open", SERVER) else { return };
    ran.remark(RemarkKind::AgreedAfterRepeat);
    // The run still fails if the repeated command keeps the file, exits with an error, or just stops `db1`.
    let stops = "echo serving; until [ -e stop ]; do sleep 1; done";
    for last_step in ["true", "rm open; false", ": >stop"] {
        half_done(last_step, stops).unwrap().code(2).stdout("have the same state");
    }
}

/// `db1` differs since its restart, which is a bug. `repair` would hide that, but it was due while `db1` was down.
fn only_a_command_that_has_begun_is_half_done() {
    let toml = format!(
        "{NODES}state = ['sh', '-c', 'echo files; ls stale || true']\nstatic-state = true
        commands.repair = 'rm -f stale'\n[faults]\nsequence = [
        {{ at = '1s', kind = 'crashes', nodes = ['db1'], for = '2s' }}, {{ at = '2s', kind = 'commands', nodes = ['db1'] }}]"
    );
    let server = format!("[ -e started ] && : >stale; : >started; {SERVER}");
    let Some(ran) = run(&toml, &server) else { return };
    ran.code(2).stdout("have the same state");
}

/// `move` stops midway the first time that `db1` runs it, and then succeeds on `db2`.
fn a_command_is_half_done_although_another_server_took_it() {
    let keys = "state = ['sh', '-c', 'echo files; ls open || true']\nstatic-state = true\ntry-others = 'move'
        commands.move = ['sh', '-c', 'if [ {name} = db1 ] && [ ! -e open ]; then : >open; false; else rm -f open; fi']";
    let Some(ran) = run(&once("commands", keys), SERVER) else { return };
    ran.code(0).stdout("agreed only after the failed action `move` was repeated");
}

/// `move` fails at first. Its repetition makes the replicas agree, but deletes all values, which the reads must notice.
fn a_completed_command_must_keep_the_data() {
    let toml = "deadline = '10s'\n[[node]]\nname = 'db'\ncount = 2\nrun = 'sleep 9999'
        state = ['sh', '-c', 'echo files; ls open || true']\nstatic-state = true
        commands.move = ['sh', '-c', 'if [ -e open ]; then rm open *.value; else : >open; false; fi']
        [[client]]\nname = 'c'\non = 'db1'\nadapter = 'sh c.sh'\n[workload]\nsteady = true\n[check]\nmodel = 'kv'
        [faults]\nsequence = [{ at = '1s', kind = 'commands', nodes = ['db1'] }]";
    let adapter = r#"while read -r op; do
        key=${op#*\"key\":}; key=${key%%[,\}]*}.value; value=null; [ -e "$key" ] && read -r value <"$key"
        if [ "${op#*put}" = "$op" ]; then echo "{\"output\": $value}"
        else value=${op#*\"value\":}; echo "${value%\}}" >"$key"; echo '{}'; fi
    done"#;
    let Some(ran) = run(toml, adapter) else { return };
    ran.code(1).stdout("NOT LINEARIZABLE");
    run(&toml.replace(" *.value", ""), adapter).unwrap().code(0).stdout("agreed only after");
}

fn a_command_explains_only_some_exits() {
    for (quitters, code) in [("db3", 0), ("db[23]", 3), ("*", 3)] {
        let server = format!("echo serving; case $1 in {quitters}) sleep 5;; *) exec sleep 9999;; esac");
        run(&once("commands", "commands.remove = 'true'"), &server).map(|ran| ran.code(code));
    }
}

fn random_commands_take_turns_on_their_own_nodes() {
    let locking = "['sh', '-c', 'mkdir lock && sleep 2 && rmdir lock']";
    for (limit, overlaps) in [(1, false), (2, true)] {
        let nodes = NODES.replace("count = 3\n", "");
        let toml = format!(
            "{nodes}commands.a = {locking}\ncommands.b = {locking}\n[[node]]\nname = 'other'\nrun = 'sleep 9999'\n\
             [faults]\nkinds = ['commands']\nmax-actions = {limit}"
        );
        let Some(folder) = story(&toml, SERVER) else { return };
        let ran = call(folder.path(), "fuzz s.toml --from 1 --seeds 4 -v")
            .code(0)
            .stdout("action a: ")
            .stdout("action b: ");
        assert_eq!(ran.out.matches(" ok, 0 failed").count() < 2, overlaps, "{}", ran.out);
    }
}

fn a_member_is_replaced() {
    let server = "echo serving with $2, id $ID, files *; : >data; exec sleep 9999";
    let table =
        "[node.membership]\nleave = 'echo {name} out'\njoin = ['echo', 'ID=\"{index}\"']\nspares = 1\n";
    let Some(ran) = run(&once("membership", &format!("{table}start-after-join = true")), server) else {
        return;
    };
    let ran = ran
        .code(0)
        .stderr("db2: db1 out")
        .stderr("db1: serving with db1,db2, id 1, files c.sh\n")
        .stdout("action join: 1 ok");
    assert!(!ran.err.contains("db3: "), "{}", ran.err);
    let keeping = once("membership", &format!("{table}keep-data = true"));
    run(&keeping, server).unwrap().code(0).stderr("db1: serving with db1,db2, id , files c.sh data");
    run(&keeping.replace("['db1']", "['db3']"), server).unwrap().code(0).stderr("db3: serving");
    let folder = story(&format!("{NODES}{table}[faults]"), server).unwrap();
    call(folder.path(), "fuzz s.toml --from 1 --seeds 8 -v").code(0).stdout("action leave: ");
}

fn a_member_that_quits_has_not_converged() {
    for (work, passes) in [("sleep 9999", true), (": >diverged; sleep 1", false)] {
        let toml = format!(
            "{NODES}state = 'ls'\n[node.membership]\nleave = 'true'\njoin = 'true'\n\
             run = ['sh', '-c', 'echo serving; {work}']\n[[client]]\nname = 'c'\nrun = 'sleep 5'\n\
             [faults]\nsequence = [{{ at = '4s', kind = 'membership', command = 'leave', nodes = ['db3'] }}]"
        );
        let Some(ran) = run(&toml, SERVER) else { return };
        assert_eq!(ran.out.contains("checked: the convergence"), passes, "{}", ran.out);
        assert_eq!(ran.out.contains("ok after"), passes, "{}", ran.out);
    }
}

fn a_change_must_finish() {
    let story = |leave| {
        once("membership", &format!("membership = {{ leave = ['sh', '-c', '{leave}'], join = 'true' }}"))
    };
    let Some(ran) = run(&story("echo no quorum; false"), SERVER) else { return };
    ran.code(2).stdout("the action `leave` finishes").stdout("no quorum");
    run(&story("sleep 4"), SERVER).unwrap().code(0);
    // Only the server that leaves may exit, and it must not crash.
    for (server, end, code) in
        [("db1", "exit 1", 0), ("db2", "exit 1", 1), ("db1", TRACEBACK, 1), ("db1", "kill -SEGV $$", 1)]
    {
        let script =
            format!("echo serving; [ $1$(date +%M%S) = {server}0000 ] && sleep 2 && {end}; exec sleep 9999");
        run(&story("sleep 2"), &script).unwrap().code(code);
    }
}

fn spares_are_no_copies_of_the_data() {
    let keys = "membership = { leave = 'true', join = 'true', spares = 2 }\n[faults]\nkinds = ['wipes']\nmax-down = 2";
    let server = format!("[ -e data ] || echo empty; echo 1 >data; {SERVER}");
    let Some(ran) = run(&(NODES.replace("count = 3", "count = 5") + keys), &server) else { return };
    let wiped = (1..=5).filter(|number| ran.err.matches(&format!("db{number}: empty")).count() > 1);
    assert_eq!(wiped.count(), 1, "{}", ran.err);
}

fn mistakes_are_named() {
    for (keys, text) in [
        ("", "needs `membership` in a [[node]]"),
        ("membership = { leave = 'true', join = 'true' }\nfirst.setup = 'true'", "a second cluster"),
        ("membership.leave = 'true'", "`join`"),
        ("membership = { leave = 'true', join = 'true', spares = 3 }", "fewer `spares`"),
    ] {
        run(&once("membership", keys), SERVER).map(|ran| ran.code(64).stderr(text));
    }
}
