//! Runs the correct programs that cause the remarks of a passing result. Other tests have those of the rest of the table.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use stormglass::sim::process::Program;

use crate::Test;
use crate::defaults::store;
use crate::executables::{run, story};
use crate::known::suggested_lines;
use crate::shell::{Finished, RemarkKind, call, command, finish};

pub(crate) const TESTS: &[Test] = &[
    ("remarks::processes_and_threads_end", processes_and_threads_end),
    ("remarks::a_client_shares_the_faults_of_its_node", a_client_shares_the_faults_of_its_node),
    ("remarks::failures_are_known", failures_are_known),
    ("remarks::some_runs_test_less", some_runs_test_less),
    ("remarks::faults_are_left_out", faults_are_left_out),
    ("remarks::a_setup_cannot_resume", a_setup_cannot_resume),
    ("remarks::a_test_needs_its_fault", a_test_needs_its_fault),
    ("remarks::actions_and_states_look_wrong", actions_and_states_look_wrong),
    ("remarks::replicas_are_guessed", replicas_are_guessed),
    ("remarks::a_store_has_parts_that_clients_do_not_use", a_store_has_parts_that_clients_do_not_use),
    ("remarks::the_host_has_other_programs", the_host_has_other_programs),
    ("remarks::the_simulator_has_limits", the_simulator_has_limits),
    ("remarks::earlier_results_are_incomplete", earlier_results_are_incomplete),
    ("remarks::maelstrom_nodes_talk_only_to_clients", maelstrom_nodes_talk_only_to_clients),
];

const NODE: &str = "[[node]]\nname = 'db'\nrun = 'sh c.sh'\nready = 'up'\n";
const SERVER: &str = "echo up; exec sleep 9999";
const CLIENT: &str = "[[client]]\nname = 'c'\nrun = 'sh c.sh'\n";
const PAUSES: &str = "[faults]\nkinds = ['pauses']\nstorm = '2s'\n";

fn once(kind: &str, rest: &str) -> String {
    format!("[faults]\nsequence = [{{ at = '1s', kind = '{kind}', nodes = ['db'], {rest} }}]\n")
}

fn fuzz(toml: &str, script: &str, options: &str) -> Option<Finished> {
    story(toml, script).map(|folder| call(folder.path(), &format!("fuzz s.toml --from 0 -j1 {options}")))
}

fn processes_and_threads_end() {
    let waits =
        "echo up; [ -e seen ] && exec sleep 999; : >seen; echo 'the database is unreachable' >&2; exit 1";
    let Some(ran) = run(&format!("{NODE}restart = '1s'"), waits) else { return };
    ran.remark(RemarkKind::ToleratedExit);
    run(CLIENT, "timeout -s KILL 1 sleep 5; true").unwrap().remark(RemarkKind::ChildEnded);
    let reset = "echo 'Exception in thread \"peer-3\" java.net.SocketException: Connection reset' >&2";
    run(NODE, &format!("{reset}; {SERVER}")).unwrap().remark(RemarkKind::DeadThread);
    let retries = "printf -- '--- FAIL: TestA (0.00s)\\nFAIL\\n--- PASS: TestA (0.00s)\\nPASS\\n'";
    run(CLIENT, retries).unwrap().remark(RemarkKind::RetriedTest);
}

fn a_client_shares_the_faults_of_its_node() {
    let toml = format!(
        "{NODE}[[client]]\nname = 'c'\non = 'db'\nrun = ['sh', '-c', 'for i in 1 2 3 4; do sleep 0.6; echo >>f || exit 1; done']\n\
         [[client]]\nname = 'audit'\nphase = 'final'\nrun = 'true'\n"
    );
    let Some(ran) = run(&(toml.clone() + &once("crashes", "for = '1s'")), SERVER) else { return };
    ran.remark(RemarkKind::DownWithNode);
    let failing = toml + &once("write-errors", "variant = '2', for = '1s'");
    run(&failing, SERVER).unwrap().remark(RemarkKind::ClientSharesFailedDisk);
}

fn failures_are_known() {
    let Some(folder) = story(NODE, "echo up; echo 'fatal: no licence' >&2; exit 1") else { return };
    let fuzz = |options: &str| call(folder.path(), &format!("fuzz s.toml --from 0 -j1 {options}"));
    fs::write(folder.path().join("known"), "").unwrap();
    fs::write(folder.path().join("known"), suggested_lines(&fuzz("--seeds 2 --known known").code(1)))
        .unwrap();
    fuzz("--seeds 2 --known known").remark(RemarkKind::EndedAtKnownFailure);
    fuzz("--seeds 6 --known known").remark(RemarkKind::DominantFailure);

    fs::write(folder.path().join("c.sh"), "echo up; exit 7").unwrap();
    fuzz("--seeds 2 --json before.json").code(1);
    fs::write(folder.path().join("c.sh"), "echo up; echo 'fatal: no licence' >&2; exit 1").unwrap();
    fuzz("--seeds 2 --known known --compare before.json").remark(RemarkKind::NotTestedAgain);

    fs::write(folder.path().join("c.sh"), SERVER).unwrap();
    fuzz("--seeds 2 --known known").remark(RemarkKind::UnseenKnownFailure);
}

fn some_runs_test_less() {
    let toml = format!(
        "{NODE}count = 2\nenv.SIZE = '{{setting size}}'\nstate = ['sh', '-c', 'echo $SIZE']\n[settings]\nsize = ['', '1', '2']\n\
         [[invariant]]\nline = 'size (?<size>\\d)'\none = 'size'\nrare = true\n"
    );
    let Some(ran) = fuzz(&toml, &format!("echo size $SIZE; {SERVER}"), "--seeds 24") else { return };
    ran.remark(RemarkKind::ConvergenceUnchecked).remark(RemarkKind::InvariantUnmatched);
    let brief = format!(
        "{NODE}[[client]]\nname = 'c'\nrun = 'sleep {{setting work}}'\n[settings]\nwork = [0, 3, 4]\n{}",
        once("pauses", "for = '1s'")
    );
    fuzz(&brief, SERVER, "--seeds 24").unwrap().remark(RemarkKind::UntestedRuns);
}

fn faults_are_left_out() {
    let toml = format!("{NODE}commands.compact = 'true'\n{PAUSES}");
    let Some(ran) = fuzz(&toml, SERVER, "--seeds 2 --strategy rotation --setting size=1") else { return };
    ran.remark(RemarkKind::LeftOutFaults)
        .remark(RemarkKind::KindNotListed)
        .remark(RemarkKind::StrategyUnsuited)
        .remark(RemarkKind::SettingUnused);
}

fn a_setup_cannot_resume() {
    let toml = format!(
        "{NODE}[[client]]\nname = 'schema'\nphase = 'setup'\non = 'db'\nrun = ['sh', '-c', 'mkdir lock && sleep 3 && rmdir lock']\n\
         [faults]\nkinds = ['crashes']\n[conditions]\nstart = 'forming'"
    );
    fuzz(&toml, SERVER, "--seeds 12").map(|ran| ran.remark(RemarkKind::SetupCannotResume));
}

fn a_test_needs_its_fault() {
    let toml = format!(
        "deadline = '5s'\n{NODE}[[client]]\nname = 'audit'\nphase = 'final'\non = 'db'\n\
         run = ['sh', '-c', 'until [ $(wc -l <starts) = 2 ]; do sleep 1; done']\n{}",
        once("crashes", "for = '1s'")
    );
    fuzz(&toml, &format!("echo >>starts; {SERVER}"), "--seeds 2")
        .map(|ran| ran.remark(RemarkKind::FailsInRehearsal));
}

fn actions_and_states_look_wrong() {
    let halts = format!(
        "{NODE}restart = '1s'\ncommands.halt = ['sh', '-c', ': >halt; sleep 99']\n{}",
        once("commands", "")
    );
    let Some(ran) = run(&halts, "echo up; until [ -e halt ]; do sleep 1; done; rm halt") else { return };
    ran.remark(RemarkKind::ActionNeverEnded);
    let toml = format!("{NODE}count = 2\nstate = 'echo error budget: 5'\nstatic-state = true");
    run(&toml, SERVER).unwrap().remark(RemarkKind::StateLooksLikeError);
}

fn replicas_are_guessed() {
    for (names, kind) in [(["db1", "db2", "db3"], true), (["red", "green", "blue"], false)] {
        let nodes = names.map(|name| NODE.replace("'db'", &format!("'{name}'"))).concat();
        let toml = format!(
            "{nodes}[[client]]\nname = 'c'\non = '{}'\nadapter = 'sh c.sh adapter'\n[check]\nworkload = 'unique-ids'\nprogress = '5s'",
            names[0]
        );
        let script = format!(
            "[ $1 ] || {{ {SERVER}; }}; while read op; do echo \"{{\\\"output\\\":$((n += 1))}}\"; done"
        );
        let Some(ran) = run(&toml, &script) else { return };
        if kind {
            ran.remark(RemarkKind::GuessedReplicas)
        } else {
            ran.remark(RemarkKind::UnknownReplicas)
        };
    }
}

fn a_store_has_parts_that_clients_do_not_use() {
    let rest = format!(
        "[[client]]\nname = 'reports'\nphase = 'final'\nrun = 'true'\n[workload]\noperations = {{ compact = 1 }}\n{PAUSES}"
    );
    let Some(folder) = store("", &rest) else { return };
    RemarkKind::NeverSucceeds.assert_in(&call(folder.path(), "rehearse s.toml").code(0).out);
    let admin = "[[node]]\nname = 'admin'\nrun = '/usr/bin/python3 -S c.sh'\nready = 7000\n";
    let client = "[[client]]\nname = 'c'\nrun = ['/usr/bin/python3', '-Sc', \
                  'import socket; s = socket.create_connection((\"db\", 7000)); s.send(b\"{ \\\"op\\\":\\\"get\\\" }\\n\"); s.recv(9)']";
    let toml = format!("{}{admin}{client}\n[faults]\nkinds = []", admin.replace("admin", "db"));
    fs::write(folder.path().join("s.toml"), toml).unwrap();
    call(folder.path(), "run s.toml --seed 1").remark(RemarkKind::IdleServer);
}

fn the_host_has_other_programs() {
    let Some(folder) = story(CLIENT, "colorize || true; uname") else { return };
    let own = folder.path().join("own");
    fs::create_dir(&own).unwrap();
    for name in ["colorize", "uname"] {
        fs::write(own.join(name), "#!/bin/sh\n").unwrap();
        fs::set_permissions(own.join(name), fs::Permissions::from_mode(0o755)).unwrap();
    }
    let ran = finish(
        command(folder.path(), "run s.toml --seed 1").env("PATH", format!("{}:/usr/bin:/bin", own.display())),
    );
    ran.remark(RemarkKind::MissingProgram).remark(RemarkKind::OtherBuild);
}

fn the_simulator_has_limits() {
    if let Err(why) = Program::new("/usr/bin/python3").find() {
        return println!("SKIPPED: {why}");
    }
    let python = NODE.replace("'sh c.sh'", "'/usr/bin/python3 -S c.sh'");
    let script = "import ctypes, select, time\nctypes.CDLL(None).syscall(425, 1, 0)\n\
                  for _ in range(1000): select.select([], [], [], 0)\nprint('up', flush=True)\ntime.sleep(999)";
    run(&python, script).map(|ran| ran.remark(RemarkKind::UnsupportedFeatures).remark(RemarkKind::Throttled));
}

fn earlier_results_are_incomplete() {
    let toml = format!("{CLIENT}env.MODE = '{{setting mode}}'\n[settings]\nmode = ['old', 'new']");
    let Some(folder) = story(&toml, "[ $MODE != old ]") else { return };
    let folder = folder.path();
    call(folder, "fuzz s.toml --from 0 --seeds 1 --setting mode=new --corpus corpus")
        .remark(RemarkKind::MissingInput);
    call(folder, "fuzz s.toml --from 0 --seeds 2 --findings corpus").code(1);
    let toml = fs::read_to_string(folder.join("s.toml")).unwrap();
    fs::write(folder.join("other.toml"), toml.replace("'old'", "'newer'")).unwrap();
    call(folder, "fuzz other.toml --from 0 --seeds 1 --corpus corpus").remark(RemarkKind::FindingNotRun);
    fs::copy(folder.join("other.toml"), folder.join("s.toml")).unwrap();
    let finding = fs::read_dir(folder.join("corpus")).unwrap().flatten().map(|entry| entry.path());
    let finding = finding.filter(|path| path.extension().is_some_and(|it| it == "json")).min().unwrap();
    call(folder, &format!("replay {} --tries 0 -v", finding.display())).remark(RemarkKind::SettingGone);
}

fn maelstrom_nodes_talk_only_to_clients() {
    let echo = r#"while read -r m; do
        echo "$m" | sed 's/"src"/"x"/; s/"dest"/"src"/; s/"x"/"dest"/; s/"msg_id"/"in_reply_to"/; s/,"node_id":.*\]//; s/"type":"\([a-z]*\)"/"type":"\1_ok"/'
        done"#;
    let Some(folder) = story("", &format!("#!/bin/sh\n{echo}")) else { return };
    fs::set_permissions(folder.path().join("c.sh"), fs::Permissions::from_mode(0o755)).unwrap();
    let line = "maelstrom test -w echo --bin ./c.sh --node-count 3 --time-limit 30 --rate 1 --nemesis partition --seed 1";
    call(folder.path(), line).remark(RemarkKind::NoPartitionBlocked);
}
