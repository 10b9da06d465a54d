//! Tests how Antithesis test templates are found and run.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt;

use crate::Test;
use crate::image_files::{ARCHITECTURE, Project, archive};
use crate::shell::RemarkKind;

pub(crate) const TESTS: &[Test] = &[
    ("templates::each_prefix_keeps_its_rules", each_prefix_keeps_its_rules),
    ("templates::any_command_can_fail_the_run", any_command_can_fail_the_run),
    ("templates::a_killed_command_rules_out_finally", a_killed_command_rules_out_finally),
    ("templates::mounts_merge_and_a_run_uses_one_template", mounts_merge_and_a_run_uses_one_template),
    ("templates::those_that_do_not_run_are_named", those_that_do_not_run_are_named),
    ("templates::a_command_that_waits_for_ever_is_killed", a_command_that_waits_for_ever_is_killed),
    ("templates::a_command_can_suspend_the_faults", a_command_can_suspend_the_faults),
];

const COMPOSE: &str = "services:
  api: { image: 'oci:box', command: busybox httpd -f, tmpfs: /opt }
  tests: { image: 'oci:box', command: sh /c.sh, volumes: ['./c.sh:/c.sh'] }
";
const ENTRYPOINT: &str =
    r#"sleep 2; touch /up; echo '{"antithesis_setup":{"status":"complete"}}'; sleep 9999"#;
const SHORT_STORM: &str = "[faults]\nstorm = '3s'";

/// Returns a project whose `tests` service has a test template named `main`. Each item of
/// `commands` is a file name and its script.
fn project(toml: &str, commands: &[[&str; 2]]) -> Option<Project> {
    let project = Project::new(&format!("compose = 'compose.yaml'\n{toml}"), ENTRYPOINT)?;
    let files = Vec::from_iter(commands.iter().map(|[name, script]| {
        [format!("opt/antithesis/test/v1/main/{name}"), format!("#!/bin/sh -e\n{script}")]
    }));
    let entries = Vec::from_iter(files.iter().map(|[path, text]| (path.as_str(), text.as_bytes())));
    project.build(ARCHITECTURE, &serde_json::Value::Null, &[archive(&entries)]);
    project.write("compose.yaml", COMPOSE);
    Some(project)
}

fn a_command_can_suspend_the_faults() {
    let script = "sleep 2; $ANTITHESIS_STOP_FAULTS 5; sleep 1; busybox nc api 80 </dev/null; test ! -O /";
    let Some(project) = project("[faults]", &[["singleton_driver_a", script]]) else { return };
    project.write("compose.yaml", COMPOSE.replace("command: sh", "user: '1234', command: sh"));
    project
        .call("fuzz s.toml --from 1 --seeds 6 -j1")
        .remark(RemarkKind::FaultsSuspended)
        .remark(RemarkKind::TestNodeIsClient)
        .stdout("has suspended the faults (in 6 of 6 runs)");
}

fn a_command_that_waits_for_ever_is_killed() {
    let in_some_runs =
        "[ -e /die ] || busybox od -An -N1 -tu1 /dev/urandom >/die; [ $(cat /die) -gt 64 ] || sleep 999";
    let commands = [["singleton_driver_a", in_some_runs]];
    let Some(project) = project(&format!("deadline = '10s'\n{SHORT_STORM}"), &commands) else { return };
    project.call("fuzz s.toml --from 1 --seeds 10 -j1").remark(RemarkKind::TestCommandKilled);
}

fn each_prefix_keeps_its_rules() {
    let script = "test -e /up; name=${0##*/}; echo begin ${name%%_*}; sleep 0.7; echo end ${name%%_*}";
    let names = "first_a first_b parallel_driver_a serial_driver_a singleton_driver_a anytime_a eventually_a finally_a helper_a";
    let commands = Vec::from_iter(names.split(' ').map(|name| [name, script]));
    let Some(project) = project(SHORT_STORM, &commands) else { return };
    let (mut seen, mut has_overlapped) = (BTreeSet::new(), false);
    for seed in 1..60 {
        let log = project.call(&format!("run s.toml --seed {seed} --logs")).code(0).err;
        let (mut begun, mut running) = (Vec::new(), Vec::new());
        for (event, prefix) in log.lines().filter_map(|line| line.split_once("tests: ")?.1.split_once(' ')) {
            if event == "end" {
                running.remove(running.iter().position(|it| *it == prefix).expect(&log));
                continue;
            }
            let only = |list: &[&str], allowed: &str| list.iter().all(|it| allowed.contains(it));
            let is_allowed = match prefix {
                "first" => begun.is_empty(),
                "parallel" => only(&running, "parallel anytime") && !begun.contains(&"singleton"),
                "serial" => only(&running, "anytime") && !begun.contains(&"singleton"),
                "singleton" => only(&running, "anytime") && only(&begun, "first anytime"),
                "anytime" => !running.contains(&"first"),
                "finally" => running.is_empty(),
                // All running commands must have been killed by this point, so forget them. If one
                // still prints "end", the `expect` above fails.
                "eventually" => running.drain(..).all(|it| it != "finally"),
                _ => false,
            };
            assert!(is_allowed, "{prefix} in\n{log}");
            has_overlapped |= prefix == "parallel" && running.contains(&prefix);
            begun.push(prefix);
            running.push(prefix);
        }
        assert!(matches!(begun[..], ["first", .., "eventually" | "finally"]) && running.is_empty(), "{log}");
        seen.extend(begun.into_iter().map(str::to_owned));
        if seen.len() == 7 && has_overlapped {
            project.call("determinism s.toml --from 1 --seeds 2 -j1").code(0);
            return;
        }
    }
    panic!("only these ran: {seen:?}");
}

fn any_command_can_fail_the_run() {
    for name in ["first_x", "anytime_x", "serial_driver_x", "eventually_x", "finally_x"] {
        let Some(project) = project("", &[["parallel_driver_a", "sleep 1"], [name, "exit 7"]]) else {
            return;
        };
        project
            .call("run compose.yaml --seed 1")
            .code(1)
            .stdout(&format!("main/{name}"))
            .stdout("exit code 7");
    }
}

fn a_killed_command_rules_out_finally() {
    let crash = "[faults]\nsequence = [{ at = '1s', kind = 'crashes', nodes = ['tests'], for = '1s' }]";
    for (toml, reason) in [(crash, "no `finally_` command could run"), ("", "did not run to its end")] {
        let commands = [["singleton_driver_a", "sleep 999"], ["finally_a", "exit 1"]];
        let Some(project) = project(toml, &commands) else { return };
        project.run().code(3).stdout(reason);
    }
}

fn mounts_merge_and_a_run_uses_one_template() {
    let Some(project) = project("templates = 'main'", &[["singleton_driver_a", "echo drives"]]) else {
        return;
    };
    project
        .write("compose.yaml", COMPOSE.replace("tmpfs: /opt", "volumes: ['./v1:/opt/antithesis/test/v1']"));
    project.write("v1/main/finally_a", "#!/bin/sh\necho audits");
    project.write("v1/other/anytime_a", "#!/bin/sh\nexit 1");
    project.run().code(64).stderr("`chmod +x` on finally_a");
    for name in ["v1/main/finally_a", "v1/other/anytime_a"] {
        fs::set_permissions(project.path().join(name), fs::Permissions::from_mode(0o755)).unwrap();
    }
    project.run().code(0).stderr("tests: drives").stderr("api: audits");
    project.call("fuzz compose.yaml --from 1 --seeds 30 --fail-fast -j1").code(1).stdout("other/anytime_a");
}

fn those_that_do_not_run_are_named() {
    let Some(project) = project("templates = ['mian']", &[["finally_a", "exit 1"]]) else { return };
    project.run().code(64).stderr("s.toml:2: unknown test template `mian`, did you mean `main`?");
    project.call("run compose.yaml --seed 1").code(64).stderr("needs a command whose name begins");
    project.write("s.toml", "compose = 'compose.yaml'\n[[client]]\nname = 'tests'\nrun = 'busybox true'");
    project.run().remark(RemarkKind::TemplatesSkipped);
}
